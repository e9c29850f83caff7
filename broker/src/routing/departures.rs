//! Partitions whose clients should use another broker.
//!
//! Clients refresh their metadata every five minutes, or after an error. A broker that joins would
//! have nothing to do for minutes, and its zone's clients would stay in other zones. A broker that
//! drains would keep its clients to the end. So a broker refuses requests with
//! NOT_LEADER_OR_FOLLOWER, as Kafka's do when a partition has another leader. Clients then refresh
//! their metadata, and send the request to the leader that it names. Applications see no error.
//!
//! * A drained broker refuses all partitions.
//! * For [`limits::DEPARTURE_WINDOW`] after the brokers have changed, a broker refuses the
//!   partitions that now have another leader in the client's zone. All batches of a partition that
//!   are under way on a connection are therefore refused, or none: the client sends them again in
//!   their order.
//!
//! A connection that is younger than the change is served: its client has fresh metadata, or does
//! not look at it. After the window every partition is served again, so a client that cannot reach
//! the new leader stops for a moment only.
//!
//! Consumers that name their rack, and read from another zone than that, are redirected by their
//! Fetch responses instead (`service::fetch::preferred_replica`).

use std::sync::Arc;

use ottla_control_api::view::TopicInfo;
use tokio::time::Instant;

use super::client_zone::serving_zone;
use super::placement::Placement;
use crate::caller::Caller;
use crate::limits;
use crate::options::BrokerOptions;

/// The partitions that a connection's client should use elsewhere.
pub(crate) enum Departures {
    None,
    All,
    /// The partitions with another leader for clients in this zone.
    Moved(Arc<Placement>, String),
}

impl Departures {
    /// The departures of a connection's client at this moment. The brokers last changed at `since`.
    pub fn of(
        options: &BrokerOptions,
        caller: &Caller,
        placement: Arc<Placement>,
        since: Instant,
    ) -> Self {
        if placement.is_drained() {
            return Self::All;
        }
        if caller.connected < since && Instant::now() < since + limits::DEPARTURE_WINDOW {
            let zone = serving_zone(options, caller, &placement).to_owned();
            // Brokers know a consumer's rack only from its Fetches: its metadata may name another zone.
            if caller.zone.is_empty() || zone == options.az.0 {
                return Self::Moved(placement, zone);
            }
        }
        Self::None
    }

    /// Whether a partition, which exists, is one of them.
    pub fn include(&self, topic: &TopicInfo, index: i32) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::Moved(placement, zone) => !placement.leads(topic, index, zone),
        }
    }
}
