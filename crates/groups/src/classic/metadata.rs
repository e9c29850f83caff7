//! The stored part of a group, and a group that begins from it.
//!
//! Stored are the generation, its members as they described themselves, and the assignment: all
//! that members of a stable group rely on. Not stored are waiting requests, pending member ids and
//! a rebalance in progress. So a group moves to its next coordinator as it was before that
//! rebalance. Its members receive "illegal generation" or "unknown member" there, and join again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::GroupState;
use ottla_format::command::{GroupMember, GroupMetadata};
use ottla_model::{ClientKey, GroupId};
use tokio::time::Instant;

use super::group::{ClassicGroup, ClassicGroupState, Existence};
use super::members::Member;
use crate::action::{GroupAction, StoreReason};
use crate::budget::{GroupBudget, NO_CLIENT};
use crate::error::GroupError;
use crate::limits::REBALANCE_TIMEOUT_MAX;
use crate::options::GroupOptions;
use crate::sizes;

/// A timeout of a request or of a stored member. A negative one is zero.
pub(crate) fn duration_of(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// A timeout as it is stored.
pub(crate) fn ms_of(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

/// The client address that a stored member is charged to.
pub(crate) fn client_of(host: &str) -> ClientKey {
    host.trim_start_matches('/').parse().map_or(NO_CLIENT, ClientKey::of_peer)
}

impl ClassicGroup {
    /// The group as it is stored. With members it is stable, and each has a fresh session.
    pub fn load(
        id: GroupId,
        options: GroupOptions,
        budget: GroupBudget,
        stored: GroupState,
        now: Instant,
    ) -> Self {
        let GroupState { metadata, offsets, .. } = stored;
        let mut group = Self::new(id, options, budget);
        if metadata.is_some() || !offsets.is_empty() {
            group.existence = Existence::Stored;
        }
        let Some(metadata) = metadata else { return group };
        group.generation.id = metadata.generation;
        group.generation.protocol_type =
            Some(metadata.protocol_type).filter(|name| !name.is_empty());
        for member in metadata.members {
            let member_id = member.member_id.clone();
            group.members.add(loaded_member(member, &group.budget));
            group.renew_session(now, &member_id);
        }
        if !group.members.is_empty() {
            group.state = ClassicGroupState::Stable;
            group.generation.protocol = metadata.protocol;
            group.generation.leader = metadata.leader;
            let parts = group.members.iter().map(|member| (&member.id, &member.assignment));
            let charge = group.budget.charge(NO_CLIENT, sizes::assignment(parts));
            group.assignment.charge = Some(charge);
        }
        group
    }

    /// The metadata to store, with the assignment that members have.
    pub fn metadata(&self) -> GroupMetadata {
        let members = self.members.iter();
        self.metadata_with(&members.map(|m| (m.id.clone(), m.assignment.clone())).collect())
    }

    /// The metadata to store, with an assignment that members have not received yet.
    pub(super) fn metadata_with(&self, assignment: &BTreeMap<Arc<str>, Bytes>) -> GroupMetadata {
        let stored_member = |member: &Member| GroupMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            session_timeout_ms: ms_of(member.session_timeout),
            rebalance_timeout_ms: ms_of(member.rebalance_timeout),
            protocols: member.protocols.clone(),
            assignment: assignment.get(&member.id).cloned().unwrap_or_default(),
        };
        GroupMetadata {
            generation: self.generation.id,
            protocol_type: self.generation.protocol_type.clone().unwrap_or_else(|| "".into()),
            protocol: self.generation.protocol.clone(),
            leader: self.generation.leader.clone(),
            members: self.members.iter().map(stored_member).collect(),
            application: Bytes::new(),
        }
    }

    /// Continues after a `GroupAction::StoreMetadata` with the outcome of the write.
    pub fn metadata_stored(
        &mut self,
        now: Instant,
        reason: StoreReason,
        result: Result<(), GroupError>,
    ) -> Vec<GroupAction> {
        if result.is_ok() {
            self.existence = Existence::Stored;
        }
        match reason {
            StoreReason::Assignment { generation } => {
                self.assignment_stored(now, generation, result);
            }
            StoreReason::EmptyGroup { leave } => self.empty_group_stored(leave),
            StoreReason::StaticMemberReplaced(replaced) => {
                self.static_member_stored(now, replaced, result);
            }
            // Of the group of another kind that this one follows.
            StoreReason::ConsumerGroup | StoreReason::ShareGroup | StoreReason::StreamsGroup => {}
        }
        self.take_actions()
    }
}

fn loaded_member(member: GroupMember, budget: &GroupBudget) -> Member {
    let client = client_of(&member.client_host);
    let mut loaded = Member {
        charge: budget.charge(client, 0),
        id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        client_host: member.client_host,
        session_timeout: duration_of(member.session_timeout_ms),
        rebalance_timeout: duration_of(member.rebalance_timeout_ms).min(REBALANCE_TIMEOUT_MAX),
        protocols: member.protocols,
        assignment: member.assignment,
        join_request: None,
        sync_request: None,
        is_new: false,
        session_end: None,
    };
    // A present member stays, also without free memory.
    loaded.charge = budget.charge(client, loaded.size().in_memory());
    loaded
}
