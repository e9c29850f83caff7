//! When the time-out of a task runs. The tasks of a round alternate between two partitions, and begin in the second.

use super::*;

const TIMEOUT_MS: i64 = 10_000;

impl Court {
    /// Shows the same in both partitions of the first stage.
    fn see(&mut self, lane: LaneSighting) {
        let members = u32::from(matches!(lane.holder, Some(TaskHolder::Member(_))));
        self.judge.observe(0, &StageSighting { members, lanes: vec![lane; 2] });
    }

    fn see_member(&mut self, id: &str) {
        self.see(LaneSighting {
            holder: Some(TaskHolder::Member(id.into())),
            ..LaneSighting::default()
        });
    }

    fn see_locks(&mut self, below: i64) {
        let holder = Some(TaskHolder::Locks(below));
        self.see(LaneSighting { holder, passed: Some(0), log_start: 0 });
    }

    /// The instances that wait for their next attempt.
    fn retrying(&self) -> u64 {
        self.committed.progress.stages[0].retrying
    }

    fn unserved_since(&self) -> Option<i64> {
        self.judge.stage_health()[0].1.unserved_since
    }
}

#[test]
fn a_stage_without_workers_is_reported_and_uses_no_attempt() {
    let mut court = started(4);
    for _ in 0..3 {
        court.see(LaneSighting::default());
        court.pass(100 * TIMEOUT_MS);
    }
    assert_eq!((court.retrying(), court.take("a").len(), court.unserved_since()), (0, 4, Some(0)));
    court.see_member("m");
    assert_eq!(court.unserved_since(), None);
}

#[test]
fn a_task_that_its_group_has_passed_times_out_also_after_a_restart() {
    let mut court = started(4);
    court.restart();
    court.see(LaneSighting { passed: Some(1), ..LaneSighting::default() });
    court.pass(TIMEOUT_MS - 1);
    assert_eq!((court.retrying(), court.judge.stage_health()[0].1.working), (0, 2));
    court.pass(1);
    assert_eq!(court.retrying(), 2);
}

#[test]
fn a_backlog_of_a_busy_member_does_not_time_out() {
    let mut court = started(8);
    let tasks = court.take("a");
    // It finishes one partition before it begins the other.
    for task in tasks.iter().step_by(2).chain(tasks.iter().skip(1).step_by(2)) {
        court.see_member("m");
        court.pass(TIMEOUT_MS - 1);
        assert_eq!(court.retrying(), 0);
        court.succeed(task, 1);
    }
}

#[test]
fn a_silent_member_times_out_on_its_next_tasks_and_on_those_that_it_skips() {
    let mut court = started(8);
    court.see_member("m");
    court.pass(TIMEOUT_MS / 2);
    court.see_member("m");
    court.pass(TIMEOUT_MS / 2);
    assert_eq!(court.retrying(), 2);

    let mut court = started(8);
    let tasks = court.take("a");
    court.succeed(&tasks[2], 1);
    court.see_member("m");
    court.succeed(&tasks[4], 1);
    court.pass(TIMEOUT_MS);
    assert_eq!(court.retrying(), 1);
}

#[test]
fn tasks_that_an_answering_share_worker_has_prefetched_do_not_time_out() {
    let mut court = started(8);
    let tasks = court.take("a");
    for task in tasks.iter().step_by(2).chain(tasks.iter().skip(1).step_by(2)) {
        // The second answer is that of a repeated delivery.
        for _ in 0..2 {
            court.see_locks(4);
            court.pass(TIMEOUT_MS - 1);
            assert_eq!(court.retrying(), 0);
            court.succeed(task, 1);
        }
    }
}

#[test]
fn a_silent_share_worker_times_out_on_its_first_tasks_while_others_answer_later_ones() {
    let mut court = started(8);
    court.take("a");
    court.see_locks(4);
    court.pass(TIMEOUT_MS - 1);
    court.start(json!("later"));
    court.commit();
    court.complete("a");
    court.see_locks(4);
    court.pass(1);
    assert_eq!(court.retrying(), 2);
}

#[test]
fn a_task_at_the_delivery_limit_has_a_whole_time_out() {
    let mut court = started(2);
    court.see_locks(1);
    court.pass(TIMEOUT_MS - 1);
    court.see(LaneSighting { passed: Some(1), ..LaneSighting::default() });
    court.pass(TIMEOUT_MS - 1);
    assert_eq!(court.retrying(), 0);
    court.pass(1);
    assert_eq!(court.retrying(), 2);
}

#[test]
fn a_worker_that_leaves_or_releases_its_locks_costs_no_attempt() {
    for holder in [TaskHolder::Member("m".into()), TaskHolder::Locks(1)] {
        let mut court = started(2);
        let held = LaneSighting { holder: Some(holder), passed: Some(0), log_start: 0 };
        court.see(held.clone());
        court.pass(TIMEOUT_MS - 1);
        court.see(LaneSighting { holder: None, ..held.clone() });
        court.pass(100 * TIMEOUT_MS);
        assert_eq!(court.retrying(), 0);
        court.see(held);
        court.pass(TIMEOUT_MS);
        assert_eq!(court.retrying(), 2);
    }
}

#[test]
fn a_reader_without_a_group_has_the_tasks_before_one_that_it_answers() {
    let mut court = started(6);
    let tasks = court.take("a");
    court.succeed(&tasks[2], 1);
    court.see(LaneSighting::default());
    court.pass(TIMEOUT_MS);
    assert_eq!(court.retrying(), 1);
}

#[test]
fn a_report_of_the_start_renews_the_time_out_and_so_does_a_restart() {
    let mut court = started(1);
    let task = court.take_one("a");
    for _ in 0..2 {
        court.answer(&task, json!({"started": true}));
        court.pass(TIMEOUT_MS - 1);
    }
    court.restart();
    court.pass(TIMEOUT_MS - 1);
    assert_eq!(court.retrying(), 0);
    court.pass(1);
    assert_eq!(court.retrying(), 1);
}

#[test]
fn a_task_that_its_topic_has_lost_is_written_again_as_the_same_attempt() {
    let mut court = started(4);
    let tasks = court.take("a");
    court.see(LaneSighting { log_start: 1, passed: Some(1), holder: None });
    court.pass(TIMEOUT_MS);
    assert_eq!(court.take("a"), tasks[..2]);
    court.restart_with(|targets| targets.topics[targets.tasks[&0]].id = TopicId(9));
    court.commit();
    assert_eq!(court.take("a"), tasks);
    assert_eq!((court.retrying(), court.committed.progress.stages[0].issued), (0, 4));
}
