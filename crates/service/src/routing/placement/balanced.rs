//! The brokers that clients see through load balancers.
//!
//! A client cannot choose among the brokers behind one address. So it sees them as one *virtual* broker, whose id
//! follows from the address. Brokers may then join and leave without a change of the client's brokers, leaders or
//! coordinators. Any of them serves the partitions, and `forwarding` takes requests about groups to their coordinator.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use ottla_control_api::BrokerInfo;
use ottla_model::{Az, BrokerId, Endpoint, HostPort, RendezvousKey};

use crate::options::ListenerOptions;

/// The lowest virtual id: above the automatic ones.
const FIRST_ID: i32 = 1_000_000_000;

/// The number of virtual ids. Java's client names a coordinator by `i32::MAX - id`, which must be no broker's id.
const IDS: u64 = 70_000_000;

const _: () = assert!(FIRST_ID + (IDS as i32) < i32::MAX / 2);

/// The id of the virtual broker at an address. Two addresses with one id are one broker, which is still correct.
pub(crate) fn virtual_id(address: &HostPort) -> BrokerId {
    numbered_id(address, 0)
}

/// The same for one of several virtual brokers at an address.
pub(crate) fn numbered_id(address: &HostPort, number: i32) -> BrokerId {
    let hash = RendezvousKey::new(address.to_string().into_bytes()).weight(BrokerId(number));
    BrokerId(FIRST_ID + (hash % IDS) as i32)
}

/// Whether an id is in the range of virtual brokers.
pub fn is_virtual(id: BrokerId) -> bool {
    (FIRST_ID..FIRST_ID + IDS as i32).contains(&id.0)
}

/// The virtual broker at a listener's fallback address. It leads nothing. A client whose other brokers are all gone gets
/// the new ones from it.
pub(super) fn fallback_broker(own: &BrokerInfo, listener: &ListenerOptions) -> Option<BrokerInfo> {
    let (mut broker, address) = (own.clone(), listener.fallback.clone()?);
    broker.author.broker = virtual_id(&address);
    let profile = Arc::make_mut(&mut broker.profile);
    profile.az = Az::default();
    profile.endpoints = [Endpoint { listener: listener.name.clone(), address }].into();
    Some(broker)
}

/// The virtual brokers of a listener, by id. Each drains when all its brokers do, and has their zone if they share one.
pub(super) fn virtual_brokers(brokers: &[BrokerInfo], listener: &str) -> Vec<BrokerInfo> {
    let mut by_id: BTreeMap<BrokerId, BrokerInfo> = BTreeMap::new();
    for broker in brokers {
        let Some(address) = broker.profile.endpoint(listener) else { continue };
        match by_id.entry(virtual_id(address)) {
            Entry::Vacant(entry) => {
                let id = *entry.key();
                entry.insert(broker.clone()).author.broker = id;
            }
            Entry::Occupied(entry) => {
                let shown = entry.into_mut();
                shown.draining &= broker.draining;
                if shown.profile.az != broker.profile.az {
                    Arc::make_mut(&mut shown.profile).az = Az::default();
                }
            }
        }
    }
    by_id.into_values().collect()
}
