//! The leaders that one client sees, and their epoch.
//!
//! # The leader epoch
//!
//! The control plane raises it by four with each change that moves leaders. All partitions and brokers share it.
//! Clients need it to order answers: Java and librdkafka ignore metadata with a lower epoch than they have seen, and
//! librdkafka 2.4 to 2.6.1 follows only a higher one. It fences nothing, so a request with any epoch is served.
//!
//! A broker sometimes knows better leaders for a client than the others do. It then adds to the epoch:
//!
//! | Added | The broker | Effect |
//! | --- | --- | --- |
//! | 0 | shows what all brokers show | |
//! | 1 | has seen the consumer's rack in a Fetch | brokers that have not seen it do not take the consumer back |
//! | 2 | is cut off | its clients leave before the cluster notices |
//!
//! The next change exceeds their sum. A broker that is not cut off any more asks for one, so that its clients return.
//!
//! Below feature level 9 the epoch is [`LEADER_EPOCH`], because brokers of earlier releases refuse any other. Record
//! batches have that epoch, or [none](super::libraries::record_epoch): no log is ever truncated, so the records of a
//! partition are one epoch.

use std::sync::Arc;

use ottla_control_api::BrokerInfo;
use ottla_control_api::topic_configs::REPLICAS;
use ottla_control_api::view::TopicInfo;
use ottla_model::{Az, BrokerId, HostPort, LEADER_EPOCH, LeaderEpoch};

use super::client_zone::{serving_zone, serving_zone_without_rack};
use super::placement::Placement;
use crate::caller::Caller;
use crate::options::BrokerOptions;

const ADDED_FOR_RACK: i32 = 1;
const ADDED_WHILE_CUT_OFF: i32 = 2;

/// The fields of an endpoint without its texts, and its share of their list's.
const ENDPOINT_FIELDS_BYTES: usize = 24;

/// The brokers at one moment, as the clients of one listener see them.
pub(crate) struct BrokerRoster {
    pub placement: Arc<Placement>,
    /// The cluster's epoch.
    pub epoch: LeaderEpoch,
    /// Whether this broker is cut off, and so has a placement of its own.
    pub is_cut_off: bool,
}

/// The leaders of one client at one moment.
pub struct ClientRoute {
    /// The brokers and their ranks.
    pub placement: Arc<Placement>,
    /// The zone by which they are chosen; empty without one.
    pub zone: String,
    /// The epoch that it sees.
    pub epoch: LeaderEpoch,
    /// Its zone for brokers that have not seen its rack.
    zone_without_rack: String,
    /// Whether [`Self::other_leader`] names only leaders that the last change can have made.
    pub names_only_new_leaders: bool,
    listener: Arc<str>,
}

/// The leader that a client should use instead of this broker (KIP-951).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderHint {
    /// The leader.
    pub broker: BrokerId,
    /// Its epoch.
    pub epoch: LeaderEpoch,
}

/// The address of a broker that a [`LeaderHint`] names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderEndpoint {
    /// The broker.
    pub broker: BrokerId,
    /// Its address for the client's listener.
    pub address: HostPort,
    /// Its zone; may be empty.
    pub zone: Az,
}

impl ClientRoute {
    pub(crate) fn new(options: &BrokerOptions, caller: &Caller, membership: BrokerRoster) -> Self {
        let BrokerRoster { placement, epoch, is_cut_off } = membership;
        let zone = serving_zone(options, caller, &placement).to_owned();
        let zone_without_rack = serving_zone_without_rack(options, caller, &placement).to_owned();
        let is_by_rack = zone != zone_without_rack;
        let added =
            i32::from(is_by_rack) * ADDED_FOR_RACK + i32::from(is_cut_off) * ADDED_WHILE_CUT_OFF;
        let epoch = shown_epoch(epoch, added);
        Self {
            placement,
            zone,
            epoch,
            zone_without_rack,
            names_only_new_leaders: false,
            listener: caller.listener.clone(),
        }
    }

    /// The leader of a partition, which exists, unless it is this broker.
    pub fn other_leader(&self, topic: &TopicInfo, index: i32) -> Option<LeaderHint> {
        let leader = self.placement.topic(topic).leader(index, &self.zone);
        let broker = leader.filter(|leader| *leader != self.placement.own())?;
        let is_assigned = || !topic.assignment.is_empty() || topic.configs.contains_key(REPLICAS);
        let is_named =
            !self.names_only_new_leaders || self.placement.has_joined(broker) || is_assigned();
        is_named.then_some(LeaderHint { broker, epoch: self.epoch })
    }

    /// Whether every broker lists this one among the replicas of a partition, which exists.
    pub fn lists_replica(&self, topic: &TopicInfo, index: i32, broker: BrokerId) -> bool {
        self.placement.topic(topic).state(index, &self.zone_without_rack).replicas.contains(&broker)
    }

    /// An upper bound on the bytes of all endpoints in a response.
    pub fn endpoints_bytes(&self) -> usize {
        let bytes = |one: &BrokerInfo| {
            let host = one.profile.endpoint(&self.listener).map_or(0, |address| address.host.len());
            ENDPOINT_FIELDS_BYTES + host + one.profile.az.0.len()
        };
        self.placement.brokers().iter().map(bytes).sum()
    }

    /// The endpoints of the brokers that are `wanted`, by id.
    pub fn endpoints(&self, wanted: impl Fn(BrokerId) -> bool) -> Vec<LeaderEndpoint> {
        let brokers = self.placement.brokers().iter().filter(|one| wanted(one.author.broker));
        let endpoints = brokers.filter_map(|one| {
            let address = one.profile.endpoint(&self.listener)?.clone();
            let zone = one.profile.az.clone();
            Some(LeaderEndpoint { broker: one.author.broker, address, zone })
        });
        endpoints.collect()
    }
}

fn shown_epoch(of_cluster: LeaderEpoch, added: i32) -> LeaderEpoch {
    match of_cluster > LEADER_EPOCH {
        true => LeaderEpoch(of_cluster.0.saturating_add(added)),
        false => LEADER_EPOCH,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_added_to_the_epoch_that_earlier_releases_demand() {
        assert_eq!(shown_epoch(LEADER_EPOCH, ADDED_WHILE_CUT_OFF), LEADER_EPOCH);
        assert_eq!(shown_epoch(LeaderEpoch(5), ADDED_WHILE_CUT_OFF), LeaderEpoch(7));
    }
}
