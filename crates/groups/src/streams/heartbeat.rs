//! StreamsGroupHeartbeat: a member joins, or changes its profile or its offsets. `progress` has the response.
//!
//! Nothing changes before the request is known to be valid.
//!
//! Sources: `GroupMetadataManager.streamsGroupHeartbeat`, `maybeUpdateTopology`, `getOrMaybeCreateStaticStreamsGroupMember`.

use std::time::Duration;

use tokio::time::Instant;
use tracing::{debug, info};

use super::application::StreamsApplication;
use super::assignor::{TaskOffsets, has_finished_warmup};
use super::group::StreamsGroup;
use super::members::StreamsMember;
use super::messages::{ProcessChanges, StreamsHeartbeat, StreamsProfile};
use super::sizes;
use super::tasks::{MemberTasks, all_tasks};
use super::topology::StreamsTopology;
use crate::budget::{Charge, MemoryPriority};
use crate::error::GroupError;
use crate::limits::SUBSCRIPTIONS_BYTES_MAX;
use crate::request::RequestId;
use crate::response::GroupResponse;
use crate::sizes::stored_consumer;

impl StreamsGroup {
    pub(super) fn heartbeat(
        &mut self,
        now: Instant,
        request: RequestId,
        mut heartbeat: StreamsHeartbeat,
    ) {
        self.options = self.parts.configs.of_streams(&self.parts.id, &self.parts.options);
        let accepted = match heartbeat.topology.take() {
            Some(topology) => self.join(now, &heartbeat, topology.normalized()),
            None => self.update_member(&heartbeat),
        };
        if let Err(error) = accepted {
            return self.respond(request, GroupResponse::StreamsHeartbeat(Err(error)));
        }
        self.update_offsets(&mut heartbeat);
        self.limit_warmups(now, &heartbeat.member.member_id);
        if heartbeat.requests_shutdown && self.request_shutdown(&heartbeat.member.member_id) {
            self.member_changed(&heartbeat.member.member_id);
        }
        self.find_small_tasks(now);
        self.assign(now);
        // A first warm-up asks for the ends of the changelogs at once.
        self.find_small_tasks(now);
        self.advance(now, request, &heartbeat);
    }

    /// Adds a member. It holds no tasks, and has the target of its former life if it had one.
    fn join(
        &mut self,
        now: Instant,
        heartbeat: &StreamsHeartbeat,
        topology: StreamsTopology,
    ) -> Result<(), GroupError> {
        let former = self.former_life(heartbeat)?;
        let priority = match (former, self.is_stored) {
            (Some(_), _) => MemoryPriority::Member,
            (None, true) => MemoryPriority::StoredGroup,
            (None, false) => MemoryPriority::NewGroup,
        };
        let first = StreamsProfile {
            topology_epoch: topology.epoch,
            version: heartbeat.version,
            ..StreamsProfile::default()
        };
        let profile = changed_profile(first, &heartbeat.process);
        let charge = self.charge(heartbeat, &profile, former, priority)?;
        let is_same = former.is_some_and(|former| former.profile == profile);
        let former_id = former.map(|former| former.id.clone());
        self.adopt_topology(heartbeat, topology, priority)?;
        if self.is_empty() {
            self.begin_initial_delay(now);
        }
        let member_id = &heartbeat.member.member_id;
        info!(group = %self.parts.id, %member_id, returns = former_id.is_some(), "a member joins");
        let former = former_id.and_then(|id| self.members.remove(&id));
        // A static member may return under the id of another member, which it replaces.
        if self.members.remove(member_id).is_some() || !is_same {
            self.invalidate_targets();
        }
        let target = former.map(|former| former.tasks.target).unwrap_or_default();
        self.members.add(StreamsMember {
            id: member_id.clone(),
            instance_id: heartbeat.instance_id.clone(),
            client_id: heartbeat.client_id.clone(),
            client_host: heartbeat.client_host.clone(),
            rebalance_timeout: Duration::ZERO,
            profile,
            tasks: MemberTasks { target, ..MemberTasks::default() },
            offsets: TaskOffsets::default(),
            session_end: now,
            revocation_end: None,
            warmup_since: None,
            change: self.changes.add(),
            charge,
            offsets_charge: None,
        });
        Ok(())
    }

    /// The member that a joining one replaces: itself before it was fenced, or a static member that is away.
    fn former_life(
        &self,
        heartbeat: &StreamsHeartbeat,
    ) -> Result<Option<&StreamsMember>, GroupError> {
        let roster = &self.members.roster;
        let member_id = &heartbeat.member.member_id;
        let former = match heartbeat.instance_id.as_deref().and_then(|id| roster.static_member(id))
        {
            Some(member) if member.id == *member_id || member.tasks.is_away() => Some(member),
            Some(_) => return Err(GroupError::UnreleasedInstance),
            None => roster.get(member_id),
        };
        let is_full = former.is_none() && roster.len() >= self.parts.options.members_max;
        if is_full { Err(GroupError::GroupFull) } else { Ok(former) }
    }

    /// Makes the topology of a joining member the group's, if it is a new one and no member runs the old one.
    fn adopt_topology(
        &mut self,
        heartbeat: &StreamsHeartbeat,
        topology: StreamsTopology,
        priority: MemoryPriority,
    ) -> Result<(), GroupError> {
        let present = &*self.application.topology;
        let is_stale = topology.epoch < present.epoch && !present.subtopologies.is_empty();
        if is_stale || topology == *present {
            return Ok(());
        }
        if self.members.has_running() {
            return Err(GroupError::TopologyChanged);
        }
        let bytes = sizes::topology(&topology);
        let charge = self.parts.budget.try_charge(heartbeat.client, bytes, priority);
        let charge = charge.map_err(|_| GroupError::NotAvailable)?;
        info!(group = %self.parts.id, epoch = topology.epoch, "a Streams group has a new topology");
        self.application = StreamsApplication::new(topology, charge);
        self.invalidate_targets();
        Ok(())
    }

    /// The first member receives an epoch at once, and its tasks when the others had time to join.
    fn begin_initial_delay(&mut self, now: Instant) {
        self.raise_epoch();
        let delay = self.options.initial_rebalance_delay;
        if !delay.is_zero() {
            self.assignment.delay_end = Some(now + delay);
            self.wake_by(now + delay);
        }
    }

    /// Checks the heartbeat of a present member, and updates its profile.
    fn update_member(&mut self, heartbeat: &StreamsHeartbeat) -> Result<(), GroupError> {
        let member_id = &heartbeat.member.member_id;
        let member = self.members.roster.identify(member_id, heartbeat.instance_id.as_deref())?;
        member.tasks.check_epoch(heartbeat.member.epoch, heartbeat.owned.as_ref())?;
        let configured = &self.application.configured;
        let mut owned = heartbeat.owned.iter().flat_map(all_tasks);
        if self.application.is_ready()
            && owned.any(|task| !configured.contains(task) && !member.tasks.holds(task))
        {
            return Err(GroupError::UnknownTask);
        }
        let profile = changed_profile(member.profile.clone(), &heartbeat.process);
        if profile == member.profile {
            return Ok(());
        }
        let charge = self.charge(heartbeat, &profile, Some(member), MemoryPriority::Member)?;
        let member = self.members.remove(member_id).expect("it was identified above");
        self.members.add(StreamsMember { profile, charge, change: self.changes.add(), ..member });
        self.invalidate_targets();
        Ok(())
    }

    /// Charges a member with its profile. The charge of `former` is released with it.
    fn charge(
        &self,
        heartbeat: &StreamsHeartbeat,
        profile: &StreamsProfile,
        former: Option<&StreamsMember>,
        priority: MemoryPriority,
    ) -> Result<Charge, GroupError> {
        let StreamsHeartbeat { member, instance_id, client_id, client_host, .. } = heartbeat;
        let names =
            [&*member.member_id, instance_id.as_deref().unwrap_or(""), client_id, client_host];
        let bytes = sizes::member(names, profile);
        let stored = |member: &StreamsMember| stored_consumer(member.charge.bytes());
        let others =
            self.members.roster.iter().map(stored).sum::<usize>() - former.map_or(0, stored);
        if others + stored_consumer(bytes) > SUBSCRIPTIONS_BYTES_MAX {
            return Err(GroupError::GroupFull);
        }
        let charge = self.parts.budget.try_charge(heartbeat.client, bytes, priority);
        charge.map_err(|_| GroupError::NotAvailable)
    }

    /// Keeps the task offsets of a heartbeat. They only guide the assignor, so without memory they are dropped.
    fn update_offsets(&mut self, heartbeat: &mut StreamsHeartbeat) {
        if heartbeat.task_offsets.is_none() && heartbeat.task_end_offsets.is_none() {
            return;
        }
        let Some(member) = self.members.roster.get_mut(&heartbeat.member.member_id) else { return };
        let before = std::mem::take(&mut member.offsets);
        let offsets = TaskOffsets {
            offsets: heartbeat.task_offsets.take().unwrap_or(before.offsets),
            end_offsets: heartbeat.task_end_offsets.take().unwrap_or(before.end_offsets),
        };
        member.offsets_charge = None;
        let bytes = sizes::offsets(&offsets);
        let Ok(charge) =
            self.parts.budget.try_charge(heartbeat.client, bytes, MemoryPriority::Member)
        else {
            debug!(group = %self.parts.id, member_id = %member.id, "no memory for task offsets");
            return;
        };
        member.offsets = offsets;
        member.offsets_charge = Some(charge);
        if has_finished_warmup(&member.for_assignor(), &self.options.assignor) {
            self.invalidate_targets();
        }
    }
}

/// A profile after a heartbeat, which names only changes.
fn changed_profile(profile: StreamsProfile, changes: &ProcessChanges) -> StreamsProfile {
    let ProcessChanges { id, rack, endpoint, tags } = changes.clone();
    StreamsProfile {
        process_id: id.unwrap_or(profile.process_id),
        rack: rack.or(profile.rack),
        endpoint: endpoint.or(profile.endpoint),
        tags: tags.unwrap_or(profile.tags),
        ..profile
    }
}
