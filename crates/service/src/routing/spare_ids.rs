//! Further ids of a broker, for a producer that needs more requests in flight.
//!
//! An idempotent librdkafka producer sends one partition per request, and five requests per broker id. With many
//! partitions on the object route, its records queue for seconds. Such a client sees each leader under several ids at one
//! address, and opens a connection to each. `producer_window` recognises it.
//!
//! A client is known by its identity and its topic, so that other producers at its address keep their connections.
//!
//! librdkafka asks for metadata on every new connection, and drops the brokers that a response lacks. So all brokers
//! must agree before they have seen a produce: they ask the control plane's leader. Spare ids do not change the leader
//! epoch. A response without them therefore only takes the client back to the real ids.

use std::collections::BTreeMap;

use ottla_control_api::BrokerInfo;
use ottla_model::{BrokerId, PartitionId, RendezvousKey, TopicId};

use super::placement::balanced::numbered_id;
use super::route::ClientRoute;
use crate::caller::Caller;
use crate::limits::{IDS_OF_BROKER_MAX, IDS_OF_LEADERS_MAX, SPARE_ID_TOPICS_MAX};

/// The spare ids of one client's leaders. The default has none.
#[derive(Debug, Default)]
pub struct SpareIds {
    /// The ids of each broker; the first is its own.
    ids: BTreeMap<BrokerId, Vec<BrokerId>>,
}

impl SpareIds {
    /// Those of the brokers in the client's zone, or of all brokers.
    pub fn new(route: &ClientRoute, listener: &str) -> Self {
        let count = ids_per_broker(route) as i32;
        let ids = leaders(route).filter_map(|broker| {
            let (own, address) = (broker.author.broker, broker.profile.endpoint(listener)?);
            let spare_ids = (1..count).map(|number| numbered_id(address, number));
            Some((own, std::iter::once(own).chain(spare_ids).collect()))
        });
        Self { ids: ids.collect() }
    }

    /// The spare ids of a broker, without its own id.
    pub fn of(&self, broker: BrokerId) -> &[BrokerId] {
        self.ids.get(&broker).map_or(&[], |ids| &ids[1..])
    }

    /// The id under which a broker leads a partition.
    pub fn leader(&self, broker: BrokerId, partition: PartitionId) -> BrokerId {
        self.ids.get(&broker).map_or(broker, |ids| ids[position(partition, ids.len())])
    }
}

fn leaders(route: &ClientRoute) -> impl Iterator<Item = &BrokerInfo> {
    let has_zone = route.placement.serves(&route.zone);
    let brokers = route.placement.brokers().iter();
    brokers.filter(move |broker| !has_zone || broker.profile.az.0 == route.zone)
}

/// The number of ids that each of a client's leaders has with spare ids; at least 1.
pub(crate) fn ids_per_broker(route: &ClientRoute) -> usize {
    (IDS_OF_LEADERS_MAX / leaders(route).count().max(1)).clamp(1, IDS_OF_BROKER_MAX)
}

/// The position of a partition's leader among the ids of its broker.
pub fn position(partition: PartitionId, ids: usize) -> usize {
    let number = partition.topic.0.wrapping_add(partition.index.0 as u128);
    (number % ids as u128) as usize
}

/// The keys under which the leader knows a client of these topics. One of very many topics is known by its identity alone.
pub(crate) fn spare_id_keys(caller: &Caller, topics: &[TopicId], are_needed: bool) -> Vec<u64> {
    let client = client_hash(caller);
    let of_topic =
        |topic: &TopicId| client ^ RendezvousKey::new(topic.0.to_be_bytes()).weight(BrokerId(0));
    let alone = (are_needed || topics.len() > SPARE_ID_TOPICS_MAX).then_some(client);
    topics.iter().take(SPARE_ID_TOPICS_MAX).map(of_topic).chain(alone).collect()
}

/// A hash of all that a broker knows of a new connection's client: its address, principal, client id and library.
pub(crate) fn client_hash(caller: &Caller) -> u64 {
    let Caller { address, principal, client_id, software, .. } = caller;
    let identity = format!("{}\0{principal}\0{client_id}\0{}", address.ip(), software.name);
    RendezvousKey::new(identity.into_bytes()).weight(BrokerId(0))
}
