//! The stored part of a consumer group, and a group that begins from it.
//!
//! Stored are the members with their subscriptions, and the partitions that each has or is giving up. The
//! assignment is not stored: the next coordinator computes it from what the members have. In a group at
//! rest that is the same one.

use std::sync::Arc;

use ottla_control_api::GroupState;
use ottla_format::codec::DecodeError;
use ottla_format::command::{
    ConsumerAssignment, ConsumerSubscription, GroupKind, GroupMember, GroupMetadata,
};
use tokio::time::Instant;
use tracing::warn;

use super::assignor::Assignor;
use super::group::ConsumerGroup;
use super::heartbeat::rebalance_timeout;
use super::members::ConsumerMember;
use crate::classic::{client_of, duration_of, ms_of};
use crate::embedded::CONSUMER;
use crate::request::ClassicMembership;
use crate::sizes;

impl ConsumerGroup {
    /// Continues with the stored group. Each member has a fresh session.
    pub fn load(mut self, stored: GroupState, now: Instant) -> Self {
        let Some(metadata) = stored.metadata else { return self };
        self.is_stored = true;
        self.epoch = metadata.generation;
        for member in metadata.members {
            let member_id = member.member_id.clone();
            match self.loaded_member(member, now) {
                Ok(member) => self.members.add(member),
                Err(error) => {
                    // It joins again with its next heartbeat.
                    warn!(
                        group = %self.id, %member_id, %error,
                        "cannot decode a stored member; it must rejoin"
                    );
                }
            }
        }
        self.wake_at = self.members.iter().map(ConsumerMember::next_timer).min();
        self.refresh_state();
        self
    }

    fn loaded_member(
        &mut self,
        stored: GroupMember,
        now: Instant,
    ) -> Result<ConsumerMember, DecodeError> {
        let mut protocols = stored.protocols.into_iter();
        let (assignor, subscription) = protocols.next().unwrap_or_default();
        let protocols: Vec<_> = protocols.collect();
        let session_timeout = duration_of(stored.session_timeout_ms);
        let classic =
            (!protocols.is_empty()).then_some(ClassicMembership { session_timeout, protocols });
        let subscription = ConsumerSubscription::decode(&subscription)?;
        let assignment = ConsumerAssignment::decode(&stored.assignment)?;
        if let Some(regex) = &subscription.regex {
            self.subscriptions.add_stored_pattern(regex);
        }
        self.assigned_partitions += assignment.assigned.len();
        let instance_id = stored.instance_id.as_deref().unwrap_or_default();
        let names = [&*stored.member_id, instance_id, &stored.client_id, &stored.client_host];
        // A present member stays, also without free memory.
        let client = client_of(&stored.client_host);
        let bytes = sizes::consumer(names, &subscription);
        let charge =
            self.budget.charge(client, bytes + sizes::classic_membership(classic.as_ref()));
        let mut member = ConsumerMember {
            id: stored.member_id,
            instance_id: stored.instance_id,
            client_id: stored.client_id,
            client_host: stored.client_host,
            rebalance_timeout: rebalance_timeout(stored.rebalance_timeout_ms),
            assignor: Assignor::from_name(&assignor),
            subscription,
            target: assignment.assigned.clone(),
            assignment,
            session_end: now,
            step_end: None,
            change: 0,
            classic,
            viewer: None,
            charge,
        };
        member.renew_session(now, self.options.consumers.session_timeout);
        Ok(member)
    }

    /// The type of its protocol.
    pub fn protocol_type(&self) -> Arc<str> {
        if self.is_shared() { GroupKind::Share.name().into() } else { CONSUMER.into() }
    }

    /// The metadata to store.
    pub fn metadata(&self) -> GroupMetadata {
        let of_group = self.options.consumers.session_timeout;
        let assignor = |member: &ConsumerMember| member.assignor.map_or("", Assignor::name).into();
        let stored_member = |member: &ConsumerMember| GroupMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            session_timeout_ms: ms_of(member.session_timeout(of_group)),
            rebalance_timeout_ms: ms_of(member.rebalance_timeout),
            protocols: std::iter::once((assignor(member), member.subscription.encode()))
                .chain(member.classic.iter().flat_map(|classic| classic.protocols.clone()))
                .collect(),
            assignment: member.assignment.encode(),
        };
        GroupMetadata {
            generation: self.epoch,
            protocol_type: self.protocol_type(),
            protocol: (!self.members.is_empty()).then(|| self.assignor.name().into()),
            leader: None,
            members: self.members.iter().map(stored_member).collect(),
            application: bytes::Bytes::new(),
        }
    }
}
