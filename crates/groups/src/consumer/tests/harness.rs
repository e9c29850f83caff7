//! The state machine with a manual clock, topics that a test changes, and a control plane that stores what
//! the test lets it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{GroupState, PartitionBounds};
use ottla_format::command::{GroupKind, GroupMetadata};
use ottla_model::{GroupId, Offset, PartitionId, PartitionIndex, TopicId, TopicName};
use ottla_test_kit::values::topic;
use tokio::time::Instant;

use crate::action::GroupAction;
use crate::classic::tests::harness::{CLIENT, budget};
use crate::consumer::ConsumerGroup;
use crate::topic_catalog::GroupTopics;
use crate::{
    ConsumerEpoch, ConsumerHeartbeat, ConsumerLeave, ConsumerProgress, GroupError, GroupOptions,
    GroupRequest, GroupResponse, RequestId, TopicCatalog, limits,
};

/// The rebalance timeout of all members.
pub const REBALANCE: Duration = Duration::from_secs(60);

/// The topics of a cluster.
#[derive(Default)]
pub struct TestTopics(
    Mutex<(u64, BTreeMap<TopicName, Arc<TopicInfo>>)>,
    Mutex<BTreeMap<PartitionId, PartitionBounds>>,
);

impl TestTopics {
    /// Makes the ends of a changelog's partitions known.
    pub fn set_ends(&self, id: u128, ends: &[i64]) {
        for (index, end) in (0..).zip(ends.iter().copied().map(Offset)) {
            let partition = PartitionId { topic: TopicId(id), index: PartitionIndex(index) };
            let bounds =
                PartitionBounds { log_start: Offset(0), high_watermark: end, last_stable: end };
            self.1.lock().unwrap().insert(partition, bounds);
        }
    }

    /// Creates or changes a topic; removes one without partitions.
    pub fn set(&self, id: u128, name: &str, partitions: i32) {
        let mut topics = self.0.lock().unwrap();
        topics.0 += 1;
        let key = TopicName::new(name).unwrap();
        if partitions == 0 {
            topics.1.remove(&key);
        } else {
            topics.1.insert(key, topic(id, name, partitions));
        }
    }
}

impl TopicCatalog for TestTopics {
    fn revision(&self) -> u64 {
        self.0.lock().unwrap().0
    }

    fn topic(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        self.0.lock().unwrap().1.get(name).cloned()
    }

    fn topics(&self) -> Vec<Arc<TopicInfo>> {
        self.0.lock().unwrap().1.values().cloned().collect()
    }

    fn changelog_bounds(&self, partition: PartitionId) -> Option<PartitionBounds> {
        self.1.lock().unwrap().get(&partition).copied()
    }
}

/// A state machine with its surroundings.
pub struct TestConsumers {
    pub machine: ConsumerGroup,
    pub topics: Arc<TestTopics>,
    pub now: Instant,
    pub responses: BTreeMap<RequestId, GroupResponse>,
    /// The write in flight.
    pub writing: Option<GroupMetadata>,
    /// The last metadata that the control plane stored.
    pub stored: Option<GroupMetadata>,
    /// Writes that ended, or were lost with their coordinator.
    pub writes: usize,
    last_request: u64,
}

fn machine(topics: &Arc<TestTopics>, options: GroupOptions) -> ConsumerGroup {
    let budget = budget(limits::GROUPS_BYTES_MAX);
    ConsumerGroup::new(
        GroupId::from("g"),
        options,
        budget,
        GroupTopics { catalog: topics.clone(), scope: Default::default() },
        false,
    )
}

impl TestConsumers {
    /// An empty group, in a cluster with the topic `t` of this many partitions.
    pub fn new(partitions: i32) -> Self {
        Self::with(partitions, GroupOptions::default())
    }

    pub fn with(partitions: i32, options: GroupOptions) -> Self {
        let topics = Arc::new(TestTopics::default());
        topics.set(1, "t", partitions);
        Self {
            machine: machine(&topics, options),
            topics,
            now: Instant::now(),
            responses: BTreeMap::new(),
            writing: None,
            stored: None,
            writes: 0,
            last_request: 0,
        }
    }

    /// Another coordinator loads the group. Requests that wait are lost.
    pub fn reload(&mut self) {
        self.responses.clear();
        self.writes += usize::from(self.writing.take().is_some());
        let kind = GroupKind::Consumer;
        let stored = GroupState { kind, metadata: self.stored.clone(), ..GroupState::default() };
        self.machine = machine(&self.topics, GroupOptions::default()).load(stored, self.now);
    }

    pub fn send(&mut self, request: GroupRequest) -> RequestId {
        self.last_request += 1;
        let id = RequestId(self.last_request);
        let actions = self.machine.handle(self.now, id, request);
        self.record(actions);
        id
    }

    fn record(&mut self, actions: Vec<GroupAction>) {
        for action in actions {
            match action {
                GroupAction::Respond(request, response) => {
                    let before = self.responses.insert(request, response);
                    assert!(before.is_none(), "a second response to {request:?}");
                }
                GroupAction::StoreMetadata(_, metadata) => {
                    assert!(self.writing.replace(metadata).is_none(), "two writes in flight");
                }
                GroupAction::StoreOffsets(request, _)
                | GroupAction::StorePendingOffsets(request, ..) => {
                    self.responses.insert(request, GroupResponse::OffsetCommit(Ok(Vec::new())));
                }
                GroupAction::Delete(..) => panic!("no test of the state machine asks for it"),
            }
        }
    }

    /// Ends the write in flight.
    pub fn finish_write(&mut self, result: Result<(), GroupError>) {
        let Some(metadata) = self.writing.take() else { return };
        self.writes += 1;
        if result.is_ok() {
            self.stored = Some(metadata);
        }
        let actions = self.machine.metadata_stored(self.now, result);
        self.record(actions);
    }

    /// Advances the clock. Each timer expires at its time, and each write succeeds.
    pub fn advance(&mut self, duration: Duration) {
        let end = self.now + duration;
        while let Some(due) = self.machine.wake_at().filter(|due| *due <= end) {
            self.advance_without_writes(due.max(self.now) - self.now);
            self.finish_writes();
        }
        self.now = end;
    }

    /// Advances the clock. Timers expire, and writes stay in flight.
    pub fn advance_without_writes(&mut self, duration: Duration) {
        let end = self.now + duration;
        while let Some(due) = self.machine.wake_at().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            let actions = self.machine.expire_timers(self.now);
            self.record(actions);
        }
        self.now = end;
    }

    fn finish_writes(&mut self) {
        while self.writing.is_some() {
            self.finish_write(Ok(()));
        }
    }

    /// Sends a heartbeat, lets its writes succeed, and returns the response.
    pub fn heartbeat(
        &mut self,
        heartbeat: ConsumerHeartbeat,
    ) -> Result<ConsumerProgress, GroupError> {
        let request = self.send(GroupRequest::ConsumerHeartbeat(heartbeat));
        self.finish_writes();
        match self.responses.remove(&request) {
            Some(GroupResponse::ConsumerHeartbeat(result)) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Joins with a subscription to `t`.
    pub fn join(&mut self, member_id: &str) -> ConsumerProgress {
        self.heartbeat(joining(member_id)).unwrap()
    }

    /// A heartbeat that says which partitions of `t` the member has.
    pub fn report(&mut self, id: &str, epoch: i32, owned: &[i32]) -> ConsumerProgress {
        let owned = Some(partitions(owned));
        self.heartbeat(ConsumerHeartbeat { owned, ..alive(id, epoch) }).unwrap()
    }

    pub fn leave(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        returns: bool,
    ) -> Result<(), GroupError> {
        let (member_id, instance_id) = (member_id.into(), instance_id.map(Into::into));
        let leave = ConsumerLeave { member_id, instance_id, returns };
        let request = self.send(GroupRequest::ConsumerLeave(leave));
        self.finish_writes();
        match self.responses.remove(&request) {
            Some(GroupResponse::ConsumerLeave(result)) => result,
            other => panic!("{other:?}"),
        }
    }
}

/// Partitions of the topic `t`.
pub fn partitions(of: &[i32]) -> BTreeSet<PartitionId> {
    let id = |index: &i32| PartitionId { topic: TopicId(1), index: PartitionIndex(*index) };
    of.iter().map(id).collect()
}

/// The first heartbeat of a member that subscribes to `t`.
pub fn joining(member_id: &str) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        rebalance_timeout_ms: Some(REBALANCE.as_millis() as i32),
        topics: Some(["t".into()].into()),
        owned: Some(BTreeSet::new()),
        ..alive(member_id, 0)
    }
}

/// A heartbeat without any news.
pub fn alive(member_id: &str, epoch: i32) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        member: ConsumerEpoch { member_id: member_id.into(), epoch },
        instance_id: None,
        client_id: "app".into(),
        client_host: "/127.0.0.1".into(),
        client: CLIENT,
        rack: None,
        rebalance_timeout_ms: None,
        topics: None,
        regex: None,
        assignor: None,
        owned: None,
        classic: None,
        viewer: None,
    }
}
