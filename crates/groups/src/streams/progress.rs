//! The response to an accepted heartbeat: the member's next tasks, and its statuses.

use tokio::time::Instant;

use super::group::StreamsGroup;
use super::members::{StreamsStep, TASK_OFFSETS_VERSION};
use super::messages::{
    StreamsHeartbeat, StreamsProfile, StreamsProgress, StreamsStatus, StreamsStatusKind,
};
use crate::consumer::rebalance_timeout;
use crate::request::RequestId;
use crate::response::GroupResponse;

impl StreamsGroup {
    /// Moves a member towards its target, and responds when that is stored.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        request: RequestId,
        heartbeat: &StreamsHeartbeat,
    ) {
        let member_id = &heartbeat.member.member_id;
        let owned = heartbeat.owned.as_ref();
        let step = match self.members.roster.get(member_id) {
            Some(member) if self.is_reconciled(member) => StreamsStep::default(),
            _ => self.members.reconcile(member_id, self.epoch, owned),
        };
        if step.is_moved {
            self.member_changed(member_id);
        }
        let member = self.members.roster.get_mut(member_id).expect("the heartbeat was accepted");
        member.tasks.confirmed_epoch = heartbeat.member.epoch;
        if let Some(timeout) = heartbeat.rebalance_timeout_ms {
            member.rebalance_timeout = rebalance_timeout(timeout);
        }
        member.renew_session(now, self.options.session_timeout);
        let endpoints = self.endpoint_information();
        let member = self.members.roster.get(member_id).expect("the heartbeat was accepted");
        // A client reports its tasks after a failed request, whose response may have had others.
        let is_behind = owned.is_some_and(|owned| *owned != member.tasks.assigned);
        let is_told = heartbeat.joins() || step.is_reassigned || is_behind;
        let progress = StreamsProgress {
            epoch: member.tasks.epoch,
            assigned: is_told.then(|| member.tasks.assigned.clone()),
            statuses: self.statuses(&member.profile, heartbeat.version),
            endpoints_epoch: endpoints.epoch,
            endpoints: (endpoints.epoch != heartbeat.endpoints_epoch).then_some(endpoints.entries),
            // They are created with the member's rights, so only those of its own topology.
            missing_topics: match member.profile.topology_epoch == self.application.topology.epoch {
                true => self.application.configured.missing_topics.clone(),
                false => Vec::new(),
            },
        };
        let change = member.change;
        self.wake_by(member.next_timer());
        let response = GroupResponse::StreamsHeartbeat(Ok(progress));
        self.actions
            .extend(self.changes.respond_with_assignment(change, request, member_id, response));
    }

    /// The statuses of a member, in Kafka's order. `version`: that of its request.
    fn statuses(&self, profile: &StreamsProfile, version: i16) -> Vec<StreamsStatus> {
        let mut statuses = Vec::new();
        let topology_epoch = self.application.topology.epoch;
        if profile.topology_epoch < topology_epoch {
            let detail = format!(
                "The member has topology epoch {}, and the group has {topology_epoch}.",
                profile.topology_epoch
            );
            statuses.push(StreamsStatus { kind: StreamsStatusKind::StaleTopology, detail });
        }
        if self.assignment.delay_end.is_some() {
            let detail = "The group waits for more members (streams.initial.rebalance.delay.ms).";
            let kind = StreamsStatusKind::AssignmentDelayed;
            statuses.push(StreamsStatus { kind, detail: detail.to_owned() });
        }
        statuses.extend(self.application.configured.status.as_ref().map(StreamsStatus::from));
        if let Some(member_id) = &self.application.shutdown_by {
            let detail = format!("Member {member_id} requested the shutdown of the application.");
            statuses.push(StreamsStatus { kind: StreamsStatusKind::ShutdownApplication, detail });
        }
        let required = self.options.rack_aware_tags.iter().map(String::as_str);
        let missing: Vec<&str> =
            required.filter(|tag| profile.tags.iter().all(|(key, _)| key != tag)).collect();
        // An earlier client fails on a status that it does not know.
        if version >= TASK_OFFSETS_VERSION && !missing.is_empty() {
            let detail = format!(
                "The member lacks tags of streams.rack.aware.assignment.tags: {}. \
                 Set client.tag.<tag> in the application.",
                missing.join(", ")
            );
            statuses.push(StreamsStatus { kind: StreamsStatusKind::MissingClientTags, detail });
        }
        statuses
    }
}
