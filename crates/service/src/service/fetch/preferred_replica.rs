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
//! - A broker that is not in their metadata, or for Java and kafka-python not among the partition's replicas: they
//!   fetch here again. In the latter case they get NOT_LEADER_OR_FOLLOWER, with that broker as the leader (KIP-951). Its epoch
//!   is higher than that of brokers that have not seen the rack (`routing::route`).
//! - An error or a lost connection there: they return to the leader at once.
//!
//! A consumer with a rack is redirected up to [`limits::REDIRECTS_MAX`] times, and any other once. Its connection is
//! then served for [`limits::REDIRECT_INTERVAL`]. So a client that cannot follow receives records here.
//!
//! Sources: Kafka's `ReplicaManager.findPreferredReadReplica`, `AbstractFetch.selectReadReplica`;
//! librdkafka's `rd_kafka_fetch_preferred_replica_handle`.

use ottla_control_api::view::TopicInfo;
use ottla_storage::read::FetchPartitions;
use tokio::time::Instant;

use super::FetchOutcome;
use super::plan::ResponseTopics;
use crate::context::Context;
use crate::limits;
use crate::routing::client_zone::serving_zone;
use crate::routing::libraries::reads_only_from_replicas;
use crate::routing::route::ClientRoute;
use crate::service::Caller;

/// The recent redirects of one channel.
#[derive(Debug, Default)]
pub(in crate::service) struct Redirects {
    count: u32,
    last: Option<Instant>,
}

impl Redirects {
    /// Their number. It begins anew after [`limits::REDIRECT_INTERVAL`] without one.
    fn recent(&self, now: Instant) -> u32 {
        let is_recent = self.last.is_some_and(|last| now < last + limits::REDIRECT_INTERVAL);
        if is_recent { self.count } else { 0 }
    }
}

/// The brokers in a client's zone, while it reads from another one.
pub(super) struct PreferredReplicas {
    pub route: ClientRoute,
    /// The client was redirected a moment ago.
    pub is_repeated: bool,
    /// It has ignored those that are not among the replicas.
    needs_replicas: bool,
}

impl PreferredReplicas {
    /// The brokers to which a fetch is redirected; `None` when it is served here.
    pub fn of(
        context: &Context,
        caller: &Caller,
        redirects: &mut Redirects,
        (topics, partitions): (&ResponseTopics, &FetchPartitions),
    ) -> Option<Self> {
        let now = Instant::now();
        let recent = redirects.recent(now);
        if recent >= if caller.zone.is_empty() { 1 } else { limits::REDIRECTS_MAX } {
            return None;
        }
        let membership = context.membership(&caller.listener);
        let zone = serving_zone(&context.options, caller, &membership.placement);
        if zone == context.options.az.0 || !membership.placement.serves(zone) {
            return None;
        }
        let route = ClientRoute::new(&context.options, caller, membership);
        // An operator may have assigned them to this broker.
        if !topics.has_other_leaders(partitions, &route) {
            return None;
        }
        *redirects = Redirects { count: recent + 1, last: Some(now) };
        let is_repeated = recent > 0;
        let needs_replicas = is_repeated && reads_only_from_replicas(&caller.software);
        Some(Self { route, is_repeated, needs_replicas })
    }

    /// The redirect of a partition, which exists. A client can return from a replica, but not from a leader.
    pub fn outcome(&self, topic: &TopicInfo, index: i32) -> FetchOutcome {
        let is_listed = |broker| self.route.lists_replica(topic, index, broker);
        match self.route.other_leader(topic, index) {
            Some(hint) if self.needs_replicas && !is_listed(hint.broker) => {
                FetchOutcome::Moved(hint)
            }
            hint => FetchOutcome::Redirected(hint.map(|hint| hint.broker)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_are_counted_anew_after_the_interval() {
        let last = Instant::now();
        let redirects = Redirects { count: limits::REDIRECTS_MAX, last: Some(last) };
        assert_eq!(redirects.recent(last + limits::REDIRECT_INTERVAL / 2), limits::REDIRECTS_MAX);
        assert_eq!(redirects.recent(last + limits::REDIRECT_INTERVAL), 0);
    }
}
