//! Large groups. The tests count assignments, writes and bytes, not time.

use super::*;
use crate::configs::STREAMS_STANDBY_REPLICAS;
use crate::limits::{GROUP_METADATA_BYTES_MAX, LARGE_ASSIGNMENT_INTERVAL};
use crate::sizes;
use crate::streams::{StreamsGroupState, UserEndpoint};

const MEMBERS: usize = 1_000;
const TASKS: i32 = 10_000;

/// A member that applies each assignment at once.
struct PromptMember {
    id: String,
    epoch: i32,
    owned: TaskRoles,
}

struct LargeGroup {
    group: TestMachine,
    members: Vec<PromptMember>,
}

impl LargeGroup {
    /// All members have their tasks, and each task has two standby copies.
    fn stable() -> Self {
        let group = TestMachine::for_streams();
        group.topics.set(1, "t", TASKS);
        group.topics.set(2, "log", TASKS);
        group.set_config(STREAMS_STANDBY_REPLICAS, "2");
        let mut large = Self { group, members: Vec::new() };
        large.members.extend((0..MEMBERS).map(PromptMember::new));
        large.settle();
        large
    }

    /// Sends a heartbeat of each member. Their writes end after the last one. Returns the number of members that
    /// had to wait for a write.
    fn round(&mut self) -> usize {
        let mut requests = Vec::new();
        for member in &self.members {
            let heartbeat = GroupRequest::StreamsHeartbeat(Box::new(member.heartbeat()));
            requests.push(self.group.send(heartbeat));
        }
        let waiting = requests.len() - self.group.responses.len();
        self.group.advance(LARGE_ASSIGNMENT_INTERVAL, true);
        for (member, request) in self.members.iter_mut().zip(requests) {
            let response = self.group.responses.remove(&request);
            let Some(GroupResponse::StreamsHeartbeat(Ok(progress))) = response else {
                panic!("{response:?}")
            };
            member.epoch = progress.epoch;
            if let Some(assigned) = progress.assigned {
                member.owned = assigned;
            }
        }
        waiting
    }

    /// Returns the number of heartbeats that had to wait for a write until the group was stable.
    fn settle(&mut self) -> usize {
        let mut waiting = 0;
        for _ in 0..10 {
            waiting += self.round();
            if self.group.describe_streams().state == StreamsGroupState::Stable {
                return waiting;
            }
        }
        panic!("the group is not stable");
    }
}

impl PromptMember {
    fn new(number: usize) -> Self {
        Self { id: format!("member-{number:015}"), epoch: 0, owned: TaskRoles::default() }
    }

    fn heartbeat(&self) -> StreamsHeartbeat {
        match self.epoch {
            0 => joining(&self.id),
            epoch => owning(&self.id, epoch, self.owned.clone()),
        }
    }
}

#[test]
fn a_thousand_members_share_their_assignments_and_one_more_moves_few_of_them() {
    let mut large = LargeGroup::stable();
    let epoch = large.group.describe_streams().epoch;
    assert!(epoch <= 3, "{epoch} epochs for a thousand joins in one moment");
    assert!(large.members.iter().all(|member| member.owned.active.len() == 10));
    let (_, stored) = large.group.stored.clone().unwrap();
    let bytes = sizes::metadata(&large.group.parts.id, &stored);
    assert!(bytes < GROUP_METADATA_BYTES_MAX / 8, "{bytes}");

    large.group.reload();
    assert_eq!(large.round(), 0, "the next coordinator writes nothing");
    large.members.push(PromptMember::new(MEMBERS));
    let waiting = large.settle();
    assert!(waiting < MEMBERS / 10, "{waiting} writes");
    let active = large.members.iter().flat_map(|member| &member.owned.active);
    assert_eq!(active.clone().count(), TASKS as usize);
    assert_eq!(active.collect::<BTreeSet<_>>().len(), TASKS as usize);

    let behind = large.members.iter().find(|member| member.epoch == epoch).unwrap();
    let own = behind.owned.active.first().unwrap().partition;
    let foreign = large.members[MEMBERS].owned.active.first().unwrap().partition;
    assert_eq!(large.group.commit_task(&behind.id, epoch, own), Ok(()));
    let refused = large.group.commit_task(&behind.id, epoch, foreign);
    assert_eq!(refused, Err(GroupError::StaleMemberEpoch));
}

#[test]
fn a_large_group_assigns_by_its_timer_and_at_once_when_its_topics_change() {
    let mut group = TestMachine::for_streams();
    group.topics.set(1, "t", TASKS);
    group.topics.set(2, "log", TASKS);
    let endpoint = Some(UserEndpoint { host: "a".into(), port: 1 });
    let process = ProcessChanges { endpoint, ..joining("a").process };
    group.beat(StreamsHeartbeat { process, ..joining("a") }).unwrap();
    assert_eq!(group.told(joining("b")), (2, Some(active(&[]))));
    assert_eq!(group.describe_streams().state, StreamsGroupState::Assigning);
    group.advance(LARGE_ASSIGNMENT_INTERVAL, true);
    assert_eq!(group.describe_streams().members[1].target.active.len(), 5_000);

    group.topics.set(1, "t", 0);
    let endpoints = group.beat(alive("b", 2)).unwrap().endpoints.unwrap();
    assert!(endpoints[0].active.is_empty());
    assert_eq!(group.describe_streams().members[0].target, TaskRoles::default());
}

#[test]
fn a_group_beyond_the_size_of_a_write_is_refused_and_can_be_left() {
    let mut group = TestMachine::for_streams();
    group.topics.set(1, "t", 50_000);
    group.topics.set(2, "log", 50_000);
    let mut topology = topology();
    topology.subtopologies[0].id = "0".repeat(64).into();
    let refused = group.beat(StreamsHeartbeat { topology: Some(topology), ..joining("a") });
    assert_eq!((refused, &group.stored), (Err(GroupError::MetadataTooLarge), &None));
    group.leave_streams(leaving("a"));
    assert_eq!(group.told(joining("a")).1.unwrap().active.len(), 50_000);
}
