//! A group of any kind without a coordinator: the state machine with a manual clock, and a control
//! plane that stores what the test lets it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::GroupState;
use ottla_format::command::{GroupKind, GroupMetadata};
use ottla_model::GroupId;
use tokio::time::Instant;

use crate::action::{GroupAction, StoreReason};
use crate::classic::tests::harness::budget;
use crate::consumer::tests::harness::TestTopics;
use crate::machine::{GroupMachine, GroupParts};
use crate::{
    GroupConfigs, GroupError, GroupOptions, GroupRequest, GroupResponse, RequestId, limits,
};

/// The partitions of the topic `t`.
pub const PARTITIONS: i32 = 4;

/// A state machine with its surroundings.
pub struct TestMachine {
    pub parts: GroupParts,
    pub machine: GroupMachine,
    pub topics: Arc<TestTopics>,
    pub now: Instant,
    pub responses: BTreeMap<RequestId, GroupResponse>,
    pub writes: VecDeque<(StoreReason, GroupMetadata)>,
    pub stored: Option<(GroupKind, GroupMetadata)>,
    last_request: u64,
}

impl TestMachine {
    /// An empty group, in a cluster with the topic `t`.
    pub fn new(options: GroupOptions) -> Self {
        let topics = Arc::new(TestTopics::default());
        topics.set(1, "t", PARTITIONS);
        let budget = budget(limits::GROUPS_BYTES_MAX);
        let configs = Arc::new(GroupConfigs::new(options.consumers));
        let catalog = crate::topic_catalog::GroupTopics {
            catalog: topics.clone(),
            scope: Default::default(),
        };
        let parts = GroupParts { id: GroupId::from("g"), options, configs, budget, catalog };
        let now = Instant::now();
        Self {
            machine: GroupMachine::load(parts.clone(), GroupState::default(), now),
            parts,
            topics,
            now,
            responses: BTreeMap::new(),
            writes: VecDeque::new(),
            stored: None,
            last_request: 0,
        }
    }

    pub fn send(&mut self, request: GroupRequest) -> RequestId {
        self.last_request += 1;
        let id = RequestId(self.last_request);
        let actions = self.machine.handle(self.now, id, request);
        self.record(actions);
        id
    }

    /// Sends a request and lets its writes succeed.
    pub fn ask(&mut self, request: GroupRequest) -> GroupResponse {
        let id = self.send(request);
        self.advance(Duration::ZERO, true);
        self.responses.remove(&id).expect("answered")
    }

    fn record(&mut self, actions: Vec<GroupAction>) {
        for action in actions {
            match action {
                GroupAction::Respond(request, response) => {
                    let before = self.responses.insert(request, response);
                    assert!(before.is_none(), "a second response to {request:?}");
                }
                GroupAction::StoreMetadata(reason, metadata) => {
                    self.writes.push_back((reason, metadata));
                }
                GroupAction::StoreOffsets(request, _) => {
                    self.responses.insert(request, GroupResponse::OffsetCommit(Ok(Vec::new())));
                }
                other => panic!("no member asks for {other:?}"),
            }
        }
    }

    /// Ends the oldest write.
    pub fn finish_write(&mut self, result: Result<(), GroupError>) {
        let Some((reason, metadata)) = self.writes.pop_front() else { return };
        if result.is_ok() {
            self.stored = Some((reason.kind(), metadata));
        }
        let actions = self.machine.metadata_stored(self.now, reason, result);
        self.record(actions);
    }

    /// Advances the clock. Each timer expires at its time.
    pub fn advance(&mut self, duration: Duration, writes_succeed: bool) {
        let end = self.now + duration;
        loop {
            while writes_succeed && !self.writes.is_empty() {
                self.finish_write(Ok(()));
            }
            let Some(due) = self.machine.wake_at().filter(|due| *due <= end) else { break };
            self.now = self.now.max(due);
            let actions = self.machine.expire_timers(self.now);
            self.record(actions);
        }
        self.now = end;
    }

    /// Another coordinator loads the group. Requests that wait are lost.
    pub fn reload(&mut self) {
        self.responses.clear();
        self.writes.clear();
        let (kind, metadata) = self
            .stored
            .clone()
            .map_or_else(Default::default, |(kind, stored)| (kind, Some(stored)));
        let stored = GroupState { kind, metadata, ..GroupState::default() };
        self.machine = GroupMachine::load(self.parts.clone(), stored, self.now);
    }
}
