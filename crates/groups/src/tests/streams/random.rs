//! Streams groups in random schedules. Members join, leave, die, and revoke late; responses are lost; writes fail;
//! coordinators are replaced. For any schedule, as the members themselves see it:
//!
//! - a task is active in one member, and a process has it in one member
//! - a member is never fenced, and can commit its tasks but no task of another member
//! - left alone, the members run all tasks soon, and the next coordinator changes nothing

use std::collections::BTreeMap;

use ottla_env::Random;

use super::*;
use crate::RequestId;
use crate::configs::STREAMS_STANDBY_REPLICAS;
use crate::streams::StreamsGroupState;

const RUNS: u64 = 30;
const STEPS: usize = 300;
const THREADS: u64 = 5;
const PROCESSES: u64 = 3;

/// A stream thread, as Kafka's client behaves.
#[derive(Debug, Default)]
struct TestThread {
    id: String,
    process: String,
    version: i16,
    epoch: i32,
    owned: TaskRoles,
    /// Its last assignment. One that revokes tasks is not applied at once.
    assigned: TaskRoles,
    /// The tasks of its last request, unless that failed.
    reported: Option<TaskRoles>,
    request: Option<RequestId>,
}

fn of_all_roles(roles: &TaskRoles) -> BTreeSet<StreamsTask> {
    &(&roles.active | &roles.standby) | &roles.warmup
}

impl TestThread {
    fn heartbeat(&mut self) -> StreamsHeartbeat {
        if self.epoch == 0 {
            let mut heartbeat = StreamsHeartbeat { version: self.version, ..joining(&self.id) };
            heartbeat.process.id = Some(self.process.as_str().into());
            return heartbeat;
        }
        let is_new = self.reported.replace(self.owned.clone()).as_ref() != Some(&self.owned);
        let caught_up: BTreeMap<_, _> =
            self.owned.warmup.iter().map(|task| (task.clone(), 9)).collect();
        StreamsHeartbeat {
            owned: is_new.then(|| self.owned.clone()),
            task_offsets: Some(caught_up.clone()),
            task_end_offsets: Some(caught_up),
            ..alive(&self.id, self.epoch)
        }
    }

    fn receive(&mut self, result: Result<StreamsProgress, GroupError>) {
        match result {
            Ok(progress) => {
                self.epoch = progress.epoch;
                self.assigned = progress.assigned.unwrap_or_else(|| self.assigned.clone());
                let keeps_all = self.owned.active.is_subset(&self.assigned.active)
                    && of_all_roles(&self.owned).is_subset(&of_all_roles(&self.assigned));
                if keeps_all {
                    self.owned = self.assigned.clone();
                }
            }
            Err(GroupError::UnknownMember) => {
                self.epoch = 0;
                self.owned = TaskRoles::default();
                self.assigned = TaskRoles::default();
                self.reported = None;
            }
            Err(GroupError::NotAvailable) => self.reported = None,
            Err(error) => panic!("{error} for {self:?}"),
        }
    }
}

struct StreamsSchedule {
    group: TestMachine,
    threads: Vec<TestThread>,
    random: Random,
    started: u64,
}

impl StreamsSchedule {
    fn new_thread(&mut self) -> TestThread {
        self.started += 1;
        TestThread {
            id: format!("thread-{}", self.started),
            process: format!("process-{}", self.random.below(PROCESSES)),
            version: self.random.below(2) as i16,
            ..TestThread::default()
        }
    }

    fn send(&mut self, index: usize) {
        let thread = &mut self.threads[index];
        if thread.request.is_none() {
            let request = GroupRequest::StreamsHeartbeat(Box::new(thread.heartbeat()));
            thread.request = Some(self.group.send(request));
        }
    }

    fn receive(&mut self, index: usize) {
        let thread = &mut self.threads[index];
        let response = thread.request.and_then(|request| self.group.responses.remove(&request));
        if let Some(GroupResponse::StreamsHeartbeat(result)) = response {
            thread.request = None;
            thread.receive(result);
        }
    }

    fn disconnect(&mut self, index: usize) {
        self.threads[index].request = None;
        self.threads[index].reported = None;
    }

    fn reload(&mut self) {
        self.group.reload();
        (0..self.threads.len()).for_each(|index| self.disconnect(index));
    }

    fn step(&mut self) {
        let index = self.random.below(THREADS) as usize;
        match self.random.below(100) {
            0..28 => self.send(index),
            28..56 => self.receive(index),
            56..66 => self.threads[index].owned = self.threads[index].assigned.clone(),
            66..84 => self.group.finish_write(Ok(())),
            84..86 => self.group.finish_write(Err(GroupError::NotAvailable)),
            86..88 => {
                // A write that fails may have been stored.
                if let Some((reason, metadata)) = self.group.writes.front() {
                    self.group.stored = Some((reason.kind(), metadata.clone()));
                }
                self.group.finish_write(Err(GroupError::NotAvailable));
            }
            88..91 => self.disconnect(index),
            91..93 => self.reload(),
            93..97 => self.group.advance(Duration::from_secs(self.random.below(20)), false),
            ending => {
                let next = self.new_thread();
                let ended = std::mem::replace(&mut self.threads[index], next);
                if ending > 97 {
                    self.group.send(GroupRequest::StreamsLeave(leaving(&ended.id)));
                }
            }
        }
    }

    fn check(&mut self, seed: u64) {
        let is_member = |thread: &&TestThread| self.group.machine.has_member(&thread.id);
        let members: Vec<&TestThread> = self.threads.iter().filter(is_member).collect();
        let mut active = BTreeSet::new();
        let mut in_processes = BTreeSet::new();
        for thread in &members {
            for task in of_all_roles(&thread.owned) {
                assert!(in_processes.insert((&thread.process, task)), "seed {seed}: {members:#?}");
            }
            for task in &thread.owned.active {
                assert!(active.insert(task), "seed {seed}: {members:#?}");
                for other in &self.threads {
                    let result = self.group.commit_task(&other.id, other.epoch, task.partition);
                    assert_eq!(result.is_ok(), other.id == thread.id, "seed {seed}: {other:?}");
                }
            }
        }
    }

    /// All threads send heartbeats and revoke in time, for some minutes.
    fn settle(&mut self, seed: u64) {
        for _ in 0..30 {
            for index in 0..self.threads.len() {
                self.send(index);
                self.group.advance(Duration::from_secs(1), true);
                self.receive(index);
                self.threads[index].owned = self.threads[index].assigned.clone();
            }
            self.check(seed);
        }
    }
}

#[test]
fn a_task_has_one_owner_in_any_schedule() {
    for seed in 0..RUNS {
        let group = TestMachine::for_streams();
        group.set_config(STREAMS_STANDBY_REPLICAS, &(seed % 3).to_string());
        let random = Random::seeded(seed);
        let mut schedule = StreamsSchedule { group, threads: Vec::new(), random, started: 0 };
        schedule.threads = (0..THREADS).map(|_| schedule.new_thread()).collect();
        for _ in 0..STEPS {
            schedule.step();
            schedule.check(seed);
        }
        schedule.settle(seed);
        let settled = schedule.group.describe_streams();
        assert_eq!(settled.state, StreamsGroupState::Stable, "seed {seed}: {settled:#?}");
        let running = schedule.threads.iter().flat_map(|thread| thread.owned.active.clone());
        assert_eq!(running.collect::<BTreeSet<_>>(), tasks(&ALL), "seed {seed}");
        schedule.reload();
        schedule.send(0);
        assert!(schedule.group.writes.is_empty(), "seed {seed}");
    }
}
