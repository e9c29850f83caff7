//! When the time-out of a task runs. The tasks of a round alternate between two partitions, and begin in the second.

use super::*;

pub(super) const TIMEOUT_MS: i64 = 10_000;

impl Court {
    /// Shows the same in both partitions of the first stage.
    fn see(&mut self, lane: LaneSighting) {
        self.see_each(vec![lane; 2]);
    }

    pub(super) fn see_each(&mut self, lanes: Vec<LaneSighting>) {
        let mut sighting = StageSighting { lanes, ..StageSighting::default() };
        if let Some(TaskHolder::Member(id)) = &sighting.lanes[0].holder {
            sighting.members = 1;
            sighting.consumers.insert(id.clone());
        }
        self.judge.observe(0, &sighting);
    }

    pub(super) fn see_member(&mut self, id: &str) {
        self.see(LaneSighting {
            holder: Some(TaskHolder::Member(id.into())),
            ..LaneSighting::default()
        });
    }

    fn see_locks(&mut self, below: i64) {
        let holder = Some(TaskHolder::Locks(below));
        self.see(LaneSighting { holder, passed: Some(0), ..LaneSighting::default() });
    }

    /// The instances that wait for their next attempt.
    pub(super) fn retrying(&self) -> u64 {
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
        let held =
            LaneSighting { holder: Some(holder), passed: Some(0), ..LaneSighting::default() };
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
fn a_report_of_the_start_renews_the_time_out_and_so_does_a_restart_below_level_16() {
    let mut court = started(1);
    court.judge.stores_clocks = false;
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
    court.see(LaneSighting { log_start: 1, passed: Some(1), ..LaneSighting::default() });
    court.pass(TIMEOUT_MS);
    assert_eq!(court.take("a"), tasks[..2]);
    court.restart_with(|targets| targets.topics[targets.tasks[&0]].id = TopicId(9));
    court.commit();
    assert_eq!(court.take("a"), tasks);
    assert_eq!((court.retrying(), court.committed.progress.stages[0].issued), (0, 4));
}

#[test]
fn a_new_judge_continues_each_time_out() {
    let begins: [fn(&mut Court); 4] = [
        |court| court.see_member("m"),
        |court| court.see_locks(1),
        |court| court.see(LaneSighting { passed: Some(1), ..LaneSighting::default() }),
        |court| {
            court.take("a").iter().for_each(|task| court.answer(task, json!({"started": true})))
        },
    ];
    for begin in begins {
        let mut court = started(1);
        begin(&mut court);
        for _ in 0..4 {
            assert_eq!(court.retrying(), 0);
            court.commit();
            court.restart();
            begin(&mut court);
            court.pass(TIMEOUT_MS / 4);
        }
        assert_eq!(court.retrying(), 1);
    }
}

#[test]
fn a_time_out_that_ends_in_an_outage_is_extended_once_and_stops_with_its_member() {
    for (member, retrying) in [("m", 1), ("successor", 0)] {
        let mut court = started(1);
        court.see_member("m");
        court.commit();
        for (member, retrying) in [("m", 0), (member, retrying)] {
            court.judge.now.wall += 100 * TIMEOUT_MS;
            court.restart();
            court.see_member(member);
            court.pass(1);
            assert_eq!(court.retrying(), retrying);
        }
    }
}

#[test]
fn the_tasks_behind_one_that_has_timed_out_are_only_prefetched() {
    let looks: [fn(&mut Court); 2] = [|court| court.see_member("m"), |court| court.see_locks(6)];
    for look in looks {
        let mut court = started(12);
        let tasks = court.take("a");
        for _ in 0..10 {
            look(&mut court);
            court.pass(TIMEOUT_MS);
        }
        assert_eq!(court.judge.attempts.timed_out, 2, "the first of each partition");
        tasks.iter().for_each(|task| court.succeed(task, 1));
        assert_eq!(court.outputs("a").len(), 12);
    }
}

#[test]
fn a_member_that_is_known_to_have_one_task_has_no_other() {
    let by_start = |court: &mut Court, task: &Value| court.answer(task, json!({"started": true}));
    let by_time = |court: &mut Court, _: &Value| court.see_member("m");
    for take in [by_start, by_time] {
        let mut court = started(1);
        let task = court.take_one("a");
        take(&mut court, &task);
        (1..5).for_each(|number| court.start(json!(number)));
        court.commit();
        for _ in 0..5 {
            court.see_member("m");
            court.pass(TIMEOUT_MS);
        }
        assert_eq!(court.judge.attempts.timed_out, 1);
        assert!(court.judge.stage_health()[0].1.overdue_since.is_some());
    }
}

#[test]
fn results_of_other_workers_do_not_renew_the_time_out_of_a_lock_for_ever() {
    let mut court = started(40);
    let tasks = court.take("a");
    let locks = |start| LaneSighting {
        passed: Some(start),
        holder: Some(TaskHolder::Locks(start + 1)),
        ..LaneSighting::default()
    };
    // One worker hangs in the second partition. Another answers each task of the first one twice.
    for (start, task) in (0..8).zip(tasks.iter().skip(1).step_by(2)) {
        court.see_each(vec![locks(start), locks(0)]);
        court.pass(TIMEOUT_MS / 4);
        court.succeed(task, 1);
        court.succeed(task, 1);
    }
    assert_eq!(court.judge.attempts.timed_out, 1);
}
