//! The state machine with a manual clock, and requests with valid fields.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::GroupState;
use ottla_format::command::GroupMetadata;
use ottla_model::{ClientKey, GroupId};
use ottla_telemetry::Metrics;
use tokio::time::Instant;

use crate::action::{GroupAction, StoreReason};
use crate::classic::{ClassicGroup, ClassicGroupState};
use crate::{
    GroupBudget, GroupError, GroupOptions, GroupRequest, GroupResponse, Heartbeat, JoinGroup,
    JoinGroupError, JoinedGroup, LeaveGroup, LeaveResults, LeavingMember, MemberAssignment,
    OffsetCommit, RequestId, SyncGroup, limits,
};

pub const SESSION: Duration = Duration::from_secs(10);
pub const REBALANCE: Duration = Duration::from_secs(60);

/// The address of all clients.
pub const CLIENT: ClientKey = ClientKey::of_address(IpAddr::V4(Ipv4Addr::LOCALHOST));

/// A budget of its own.
pub fn budget(bytes: usize) -> GroupBudget {
    GroupBudget::new(bytes, Metrics::new().memory.bytes.with(["groups"]))
}

/// The actions of a group that a test has not looked at yet.
#[derive(Debug, Default)]
pub struct Output {
    pub joins: BTreeMap<RequestId, Result<JoinedGroup, JoinGroupError>>,
    pub syncs: BTreeMap<RequestId, Result<MemberAssignment, GroupError>>,
    pub leaves: BTreeMap<RequestId, Result<LeaveResults, GroupError>>,
    pub heartbeats: BTreeMap<RequestId, Result<(), GroupError>>,
    pub refused_commits: BTreeMap<RequestId, GroupError>,
    pub commits: Vec<RequestId>,
    pub stores: Vec<(StoreReason, GroupMetadata)>,
}

/// A state machine with its clock, its budget and its output.
pub struct TestGroup {
    pub machine: ClassicGroup,
    pub budget: GroupBudget,
    pub now: Instant,
    pub output: Output,
    last_request: u64,
}

impl TestGroup {
    pub fn new() -> Self {
        Self::with(GroupOptions::default())
    }

    pub fn with(options: GroupOptions) -> Self {
        Self::within(options, budget(limits::GROUPS_BYTES_MAX))
    }

    /// A group with this budget.
    pub fn within(options: GroupOptions, budget: GroupBudget) -> Self {
        let machine = ClassicGroup::new(GroupId::from("g"), options, budget.clone());
        Self::of(machine, budget, Instant::now())
    }

    fn of(machine: ClassicGroup, budget: GroupBudget, now: Instant) -> Self {
        Self { machine, budget, now, output: Output::default(), last_request: 0 }
    }

    /// The group at its next coordinator, which loads this metadata.
    pub fn reloaded(&self, metadata: GroupMetadata) -> Self {
        self.reloaded_within(metadata, budget(limits::GROUPS_BYTES_MAX))
    }

    /// The group at its next coordinator, which has this budget.
    pub fn reloaded_within(&self, metadata: GroupMetadata, budget: GroupBudget) -> Self {
        let stored = GroupState { metadata: Some(metadata), ..GroupState::default() };
        let (id, options) = (GroupId::from("g"), GroupOptions::default());
        let machine = ClassicGroup::load(id, options, budget.clone(), stored, self.now);
        Self::of(machine, budget, self.now)
    }

    pub fn state(&self) -> ClassicGroupState {
        self.machine.state()
    }

    pub fn request(&mut self, request: GroupRequest) -> RequestId {
        self.last_request += 1;
        let id = RequestId(self.last_request);
        let actions = self.machine.handle(self.now, id, request);
        self.record(actions);
        id
    }

    fn record(&mut self, actions: Vec<GroupAction>) {
        for action in actions {
            match action {
                GroupAction::Respond(request, response) => self.record_response(request, response),
                GroupAction::StoreMetadata(reason, metadata) => {
                    self.output.stores.push((reason, metadata));
                }
                GroupAction::StoreOffsets(request, _)
                | GroupAction::StorePendingOffsets(request, ..) => {
                    self.output.commits.push(request)
                }
                GroupAction::Delete(..) => panic!("no test of the state machine asks for it"),
            }
        }
    }

    fn record_response(&mut self, request: RequestId, response: GroupResponse) {
        let output = &mut self.output;
        let is_first = match response {
            GroupResponse::JoinGroup(result) => output.joins.insert(request, result).is_none(),
            GroupResponse::SyncGroup(result) => output.syncs.insert(request, result).is_none(),
            GroupResponse::LeaveGroup(result) => output.leaves.insert(request, result).is_none(),
            GroupResponse::Heartbeat(result) => output.heartbeats.insert(request, result).is_none(),
            GroupResponse::OffsetCommit(result) => {
                output.refused_commits.insert(request, result.unwrap_err()).is_none()
            }
            GroupResponse::Describe(_)
            | GroupResponse::Delete(_)
            | GroupResponse::ConsumerHeartbeat(_)
            | GroupResponse::ConsumerLeave(_)
            | GroupResponse::CheckConsumer(_)
            | GroupResponse::DescribeConsumers(_)
            | GroupResponse::StreamsHeartbeat(_)
            | GroupResponse::DescribeStreams(_) => {
                panic!("no test of the state machine asks for it")
            }
        };
        assert!(is_first, "a second response to {request:?}");
    }

    /// Advances the clock. Each timer expires at its time.
    pub fn advance(&mut self, duration: Duration) {
        let end = self.now + duration;
        while let Some(due) = self.machine.wake_at().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            let actions = self.machine.expire_timers(self.now);
            self.record(actions);
        }
        self.now = end;
    }

    /// Ends the oldest write of metadata with `result`.
    pub fn finish_store(&mut self, result: Result<(), GroupError>) -> GroupMetadata {
        let (reason, metadata) = self.output.stores.remove(0);
        let actions = self.machine.metadata_stored(self.now, reason, result);
        self.record(actions);
        metadata
    }

    pub fn join(&mut self, join: JoinGroup) -> RequestId {
        self.request(GroupRequest::JoinGroup(join))
    }

    /// Joins as a client does, which receives its id first. Returns the id and the waiting join.
    pub fn join_in_two_steps(&mut self, name: &str) -> (Arc<str>, RequestId) {
        let first = self.join(new_member(name));
        let refused = self.output.joins.remove(&first).unwrap().unwrap_err();
        assert_eq!(refused.error, GroupError::MemberIdRequired);
        let second = self.join(member(&refused.member_id));
        (refused.member_id, second)
    }

    pub fn joined(&mut self, request: RequestId) -> JoinedGroup {
        self.output.joins.remove(&request).expect("answered").expect("joined")
    }

    pub fn join_error(&mut self, request: RequestId) -> JoinGroupError {
        self.output.joins.remove(&request).expect("answered").expect_err("refused")
    }

    pub fn sync(&mut self, member_id: &str, generation: i32, parts: &[(&str, &str)]) -> RequestId {
        self.request(GroupRequest::SyncGroup(sync(member_id, generation, parts)))
    }

    pub fn synced(&mut self, request: RequestId) -> Result<MemberAssignment, GroupError> {
        self.output.syncs.remove(&request).expect("answered")
    }

    pub fn heartbeat(&mut self, member_id: &str, generation: i32) -> Result<(), GroupError> {
        self.heartbeat_as(member_id, None, generation)
    }

    pub fn heartbeat_as(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<(), GroupError> {
        let request = self.request(GroupRequest::Heartbeat(Heartbeat {
            member_id: member_id.into(),
            instance_id: instance_id.map(Into::into),
            generation,
        }));
        self.output.heartbeats.remove(&request).expect("answered at once")
    }

    pub fn leave(&mut self, member_id: &str, instance_id: Option<&str>) -> RequestId {
        let leaving = LeavingMember {
            member_id: member_id.into(),
            instance_id: instance_id.map(Into::into),
            reason: None,
        };
        self.request(GroupRequest::LeaveGroup(LeaveGroup {
            members: vec![leaving],
            client: CLIENT,
        }))
    }

    pub fn commit(&mut self, member_id: &str, generation: i32) -> Result<(), GroupError> {
        let request = self.request(GroupRequest::OffsetCommit(OffsetCommit {
            member_id: member_id.into(),
            instance_id: None,
            generation,
            supports_group_id_not_found: false,
            offsets: BTreeMap::new(),
            response_bytes: 0,
            client: CLIENT,
            transaction: None,
        }));
        match self.output.refused_commits.remove(&request) {
            Some(error) => Err(error),
            None => {
                assert_eq!(self.output.commits.pop(), Some(request));
                Ok(())
            }
        }
    }

    /// A stable group of these members in generation 1. The assignment of each is its id, and the
    /// first leads.
    pub fn stable(names: &[&str]) -> (Self, Vec<Arc<str>>) {
        let mut group = Self::new();
        let joins: Vec<_> = names.iter().map(|name| group.join_in_two_steps(name)).collect();
        group.advance(Duration::from_secs(6));
        let ids: Vec<_> = joins.iter().map(|(id, _)| id.clone()).collect();
        for (_, request) in joins {
            group.joined(request);
        }
        let parts: Vec<_> = ids.iter().map(|id| (&**id, &**id)).collect();
        for id in &ids {
            group.sync(id, 1, &parts);
        }
        group.finish_store(Ok(()));
        assert_eq!(group.state(), ClassicGroupState::Stable);
        group.output = Output::default();
        (group, ids)
    }
}

pub fn protocols(names: &[&str]) -> Vec<(Arc<str>, Bytes)> {
    names.iter().map(|name| ((*name).into(), Bytes::copy_from_slice(name.as_bytes()))).collect()
}

/// A join without an id by a client named `name`.
pub fn new_member(name: &str) -> JoinGroup {
    JoinGroup {
        member_id: "".into(),
        instance_id: None,
        client_id: name.into(),
        client_host: "/127.0.0.1".into(),
        client: CLIENT,
        session_timeout_ms: SESSION.as_millis() as i32,
        rebalance_timeout_ms: REBALANCE.as_millis() as i32,
        protocol_type: "consumer".into(),
        protocols: protocols(&["range"]),
        requires_known_member_id: true,
        supports_skipping_assignment: true,
        reason: None,
        new_member_id: format!("{name}-1").into(),
        viewer: None,
    }
}

/// A join under an id.
pub fn member(member_id: &str) -> JoinGroup {
    JoinGroup { member_id: member_id.into(), ..new_member(member_id) }
}

/// A join of a static member without an id; `run` differs between its restarts.
pub fn static_member(instance_id: &str, run: u32) -> JoinGroup {
    JoinGroup {
        instance_id: Some(instance_id.into()),
        new_member_id: format!("{instance_id}-{run}").into(),
        ..new_member(instance_id)
    }
}

pub fn sync(member_id: &str, generation: i32, parts: &[(&str, &str)]) -> SyncGroup {
    let part =
        |(id, part): &(&str, &str)| (Arc::from(*id), Bytes::copy_from_slice(part.as_bytes()));
    SyncGroup {
        member_id: member_id.into(),
        instance_id: None,
        generation,
        protocol_type: Some("consumer".into()),
        protocol: Some("range".into()),
        assignments: parts.iter().map(part).collect(),
        client: CLIENT,
    }
}
