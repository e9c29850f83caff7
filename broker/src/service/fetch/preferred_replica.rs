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

use ottla_control_api::view::TopicInfo;
use ottla_model::BrokerId;
use tokio::time::Instant;

use crate::context::Context;
use crate::limits;
use crate::routing::client_zone::client_zone;
use crate::routing::placement::Placement;
use crate::service::{Caller, ClientChannel};

/// The brokers in a client's zone, while it reads from another one.
pub(super) struct PreferredReplicas {
    placement: Arc<Placement>,
    zone: String,
}

impl PreferredReplicas {
    /// The brokers to which a fetch is redirected; `None` when it is served here.
    pub fn of(context: &Context, caller: &Caller, channel: &mut ClientChannel) -> Option<Self> {
        let now = Instant::now();
        let is_early = |last: Instant| now < last + limits::REDIRECT_INTERVAL;
        if channel.redirected.is_some_and(is_early) {
            return None;
        }
        let placement = context.placement(&caller.listener);
        let zone = client_zone(&context.options, caller, &placement)?;
        if zone == context.options.az.0 || !placement.serves(zone) {
            return None;
        }
        let zone = zone.to_owned();
        channel.redirected = Some(now);
        Some(Self { placement, zone })
    }

    /// The preferred replica of each partition of a topic, by its index.
    pub fn of_topic(&self, topic: &TopicInfo) -> impl Fn(i32) -> Option<BrokerId> + use<'_> {
        let ranked = self.placement.topic(topic);
        move |index| ranked.leader(index, &self.zone)
    }
}
