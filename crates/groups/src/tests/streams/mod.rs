//! Streams groups. Their application has one stateful subtopology, which reads the topic `t`.

mod coordinator;
mod large;
mod members;
mod offsets;
mod random;
mod statuses;
mod stored;

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_format::command::EntityKind;

use super::machine::{PARTITIONS, TestMachine};
use super::offset_commit;
use crate::classic::ms_of;
use crate::classic::tests::harness::CLIENT;
use crate::consumer::tests::harness::REBALANCE;
use crate::streams::assignor::TaskRoles;
use crate::streams::topology::{InternalTopic, StreamsTask, StreamsTopology, Subtopology};
use crate::streams::{
    ProcessChanges, StreamsGroupDescription, StreamsHeartbeat, StreamsLeave, StreamsProgress,
    StreamsStatusKind,
};
use crate::{
    ConsumerEpoch, ConsumerLeave, GroupError, GroupOptions, GroupRequest, GroupResponse,
    OffsetCommit,
};

const ALL: [i32; 4] = [0, 1, 2, 3];

fn topology() -> StreamsTopology {
    let subtopology = Subtopology {
        id: "0".into(),
        source_topics: vec!["t".into()],
        changelog_topics: vec![InternalTopic { name: "log".into(), ..InternalTopic::default() }],
        ..Subtopology::default()
    };
    StreamsTopology { epoch: 0, subtopologies: vec![subtopology] }
}

fn tasks(partitions: &[i32]) -> BTreeSet<StreamsTask> {
    let task = |partition: &i32| StreamsTask { subtopology: "0".into(), partition: *partition };
    partitions.iter().map(task).collect()
}

fn active(partitions: &[i32]) -> TaskRoles {
    TaskRoles { active: tasks(partitions), ..TaskRoles::default() }
}

/// A heartbeat without changes, of a client that needs no warm-up.
fn alive(member_id: &str, epoch: i32) -> StreamsHeartbeat {
    StreamsHeartbeat {
        member: ConsumerEpoch { member_id: member_id.into(), epoch },
        instance_id: None,
        client_id: "app".into(),
        client_host: "/127.0.0.1".into(),
        client: CLIENT,
        version: 0,
        rebalance_timeout_ms: None,
        topology: None,
        process: ProcessChanges::default(),
        owned: None,
        task_offsets: None,
        task_end_offsets: None,
        endpoints_epoch: 0,
        requests_shutdown: false,
    }
}

fn owning(member_id: &str, epoch: i32, owned: TaskRoles) -> StreamsHeartbeat {
    StreamsHeartbeat { owned: Some(owned), ..alive(member_id, epoch) }
}

/// The first heartbeat of a member in a process of its own.
fn joining(member_id: &str) -> StreamsHeartbeat {
    StreamsHeartbeat {
        rebalance_timeout_ms: Some(ms_of(REBALANCE)),
        topology: Some(topology()),
        process: ProcessChanges { id: Some(member_id.into()), ..ProcessChanges::default() },
        ..owning(member_id, 0, TaskRoles::default())
    }
}

fn leaving(member_id: &str) -> StreamsLeave {
    let member = ConsumerLeave { member_id: member_id.into(), instance_id: None, returns: false };
    StreamsLeave { member, requests_shutdown: false }
}

fn kinds(progress: &StreamsProgress) -> Vec<StreamsStatusKind> {
    progress.statuses.iter().map(|status| status.kind).collect()
}

impl TestMachine {
    /// No group yet, in a cluster with all topics and without an initial delay.
    fn for_streams() -> Self {
        let initial_rebalance_delay = Duration::ZERO;
        let group = Self::new(GroupOptions { initial_rebalance_delay, ..GroupOptions::default() });
        group.topics.set(2, "log", PARTITIONS);
        group
    }

    /// `a` has the tasks 0 and 1 since epoch 2, and `b` has the others since epoch 3, which both have reached.
    fn with_two_members() -> Self {
        let mut group = Self::for_streams();
        group.beat(joining("a")).unwrap();
        group.beat(joining("b")).unwrap();
        group.beat(alive("a", 2)).unwrap();
        group.beat(owning("a", 2, active(&[0, 1]))).unwrap();
        assert_eq!(group.told(alive("b", 3)), (3, Some(active(&[2, 3]))));
        group
    }

    fn set_config(&self, name: &str, value: &str) {
        let entity = [(EntityKind::Group, Some("g".to_owned()))].into();
        self.parts
            .configs
            .replace(&[(entity, [(name.to_owned(), value.to_owned())].into())].into());
    }

    fn beat(&mut self, heartbeat: StreamsHeartbeat) -> Result<StreamsProgress, GroupError> {
        match self.ask(GroupRequest::StreamsHeartbeat(Box::new(heartbeat))) {
            GroupResponse::StreamsHeartbeat(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// The epoch and the tasks in the response to a heartbeat.
    fn told(&mut self, heartbeat: StreamsHeartbeat) -> (i32, Option<TaskRoles>) {
        let progress = self.beat(heartbeat).unwrap();
        (progress.epoch, progress.assigned)
    }

    fn leave_streams(&mut self, leave: StreamsLeave) {
        let response = self.ask(GroupRequest::StreamsLeave(leave));
        assert_eq!(response, GroupResponse::ConsumerLeave(Ok(())));
    }

    /// Commits an offset of `t`. No write ends meanwhile.
    fn commit_task(
        &mut self,
        member_id: &str,
        epoch: i32,
        partition: i32,
    ) -> Result<(), GroupError> {
        let commit = OffsetCommit {
            member_id: member_id.into(),
            generation: epoch,
            ..offset_commit(&[(partition, 7)])
        };
        let id = self.send(GroupRequest::OffsetCommit(commit));
        match self.responses.remove(&id) {
            Some(GroupResponse::OffsetCommit(result)) => result.map(drop),
            other => panic!("{other:?}"),
        }
    }

    fn describe_streams(&mut self) -> StreamsGroupDescription {
        match self.ask(GroupRequest::DescribeStreams) {
            GroupResponse::DescribeStreams(result) => result.unwrap(),
            other => panic!("{other:?}"),
        }
    }
}
