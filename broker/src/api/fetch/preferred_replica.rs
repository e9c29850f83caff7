//! The preferred read replica (KIP-392): a consumer moves to a broker of its own zone.
//!
//! Metadata names leaders in the client's zone, as far as that is known. A consumer whose zone only
//! its `client.rack` names shows it with its first Fetch. Others read from another zone while their
//! own has no broker, and their metadata is minutes old when it has one again. Each gets a response
//! without records that names, for each partition, the broker of its zone.
//!
//! How clients react:
//!
//! - A broker that they know: they fetch there until its lease ends, and then ask the leader again.
//!   The lease lasts `metadata.max.age.ms` in Java, and five minutes in librdkafka.
//! - A broker that is not in their metadata, or for Java not among the partition's replicas: they
//!   refresh their metadata, which names the leader in their zone by now, and fetch here meanwhile.
//! - An error or a lost connection there: they return to the leader at once.
//!
//! A connection is redirected once in [`limits::REDIRECT_INTERVAL`]. So a client that cannot follow
//! receives records here.
//!
//! Sources: Kafka's `ReplicaManager.findPreferredReadReplica`, `AbstractFetch.selectReadReplica`;
//! librdkafka's `rd_kafka_fetch_preferred_replica_handle`.

use std::sync::Arc;

use ottla_wire::fetch_response::FetchTopic;
use tokio::time::Instant;
use uuid::Uuid;

use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::routing::client_zone::client_zone;
use crate::routing::placement::Placement;
use crate::{limits, topics};

/// The first version with a preferred replica.
const REPLICA_FROM: i16 = 11;

/// The brokers in a client's zone, while it reads from another one.
pub(super) struct PreferredReplicas {
    placement: Arc<Placement>,
    zone: String,
}

impl PreferredReplicas {
    /// The brokers to which a fetch is redirected; `None` when it is served here.
    pub fn of(context: &Context, connection: &mut ConnectionInfo, version: i16) -> Option<Self> {
        let now = Instant::now();
        let is_early = |last: Instant| now < last + limits::REDIRECT_INTERVAL;
        if version < REPLICA_FROM || connection.redirected.is_some_and(is_early) {
            return None;
        }
        let placement = context.placement(&connection.listener);
        let zone = client_zone(&context.options, connection, &placement)?;
        if zone == context.options.az.0 || !placement.serves(zone) {
            return None;
        }
        let zone = zone.to_owned();
        connection.redirected = Some(now);
        Some(Self { placement, zone })
    }

    /// Names the preferred replica of each partition in a response. Its offsets are "not known": the
    /// client gets them there, and this broker need not ask the leader for them.
    pub fn name_in(&self, context: &Context, topics: &mut [FetchTopic]) {
        for topic in topics {
            let info = topics::by_id(&context.view, Uuid::from_u128(topic.id));
            let Ok(info) = info else { continue };
            let ranked = self.placement.topic(&info);
            for partition in topic.partitions.iter_mut().filter(|p| p.error_code == 0) {
                let nearest = ranked.leader(partition.index, &self.zone);
                partition.preferred_read_replica = nearest.map_or(-1, |broker| broker.0);
                partition.high_watermark = -1;
                partition.last_stable_offset = -1;
                partition.log_start_offset = -1;
            }
        }
    }
}
