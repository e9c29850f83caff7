//! Members of a consumer group that crash, and members that only restart.

use super::*;

/// A consumer group with one member at a time, which commits after each task.
struct Crew {
    court: Court,
    committed: [i64; 2],
    member: u32,
    /// The results that a crash loses, because the producer has not sent them. Their offsets are not committed.
    is_buffered: bool,
    reports_start: bool,
    /// The member leaves cleanly, before the engine has seen it.
    is_unseen: bool,
}

impl Crew {
    /// One stage, whose worker crashes on the value `"poison"`.
    fn new(values: impl IntoIterator<Item = Value>) -> Self {
        let mut definition = diamond();
        definition.stages.truncate(1);
        let mut court = Court::new(definition);
        values.into_iter().for_each(|value| court.start(value));
        court.commit();
        Self {
            court,
            committed: [0; 2],
            member: 0,
            is_buffered: false,
            reports_start: false,
            is_unseen: false,
        }
    }

    fn look(&mut self, is_present: bool) {
        let id: Arc<str> = self.member.to_string().into();
        let lanes = (0..).zip(self.committed).map(|(partition, committed)| LaneSighting {
            log_start: 0,
            end: self.court.logs.get(&("a.tasks".to_owned(), partition)).map_or(0, Vec::len) as i64,
            passed: (committed > 0).then_some(committed),
            holder: is_present.then(|| TaskHolder::Member(id.clone())),
        });
        let lanes = lanes.collect();
        let consumers = is_present.then_some(id).into_iter().collect();
        let generation = self.member.cast_signed();
        self.court.judge.observe(
            0,
            &StageSighting { members: is_present.into(), consumers, generation, lanes },
        );
        self.court.pass(1_000);
        for (partition, offset) in
            self.court.judge.take_skips().into_iter().flat_map(|skip| skip.offsets)
        {
            self.committed[partition as usize] = offset;
        }
    }

    /// The member answers all tasks that it can read. Returns whether it has crashed.
    fn work(&mut self) -> bool {
        let mut done = Vec::new();
        let mut has_crashed = false;
        'partitions: for partition in 0..2 {
            let records = self.court.records("a.tasks", partition as i32);
            for record in
                records.into_iter().filter(|record| record.offset >= self.committed[partition])
            {
                let task: Value = serde_json::from_slice(&record.value.unwrap()).unwrap();
                if self.reports_start {
                    self.court.answer(&task, json!({"started": true}));
                }
                has_crashed = task["source"]["value"] == "poison";
                if has_crashed {
                    break 'partitions;
                }
                done.push((partition, record.offset, task));
            }
        }
        for (partition, offset, task) in
            done.into_iter().filter(|_| !(has_crashed && self.is_buffered))
        {
            self.court.succeed(&task, 1);
            self.committed[partition] = offset + 1;
        }
        has_crashed
    }

    /// Returns the crashes until all instances have ended.
    fn run(&mut self) -> u32 {
        for _ in 0..200 {
            let has_crashed = self.work();
            if has_crashed && self.is_unseen {
                self.look(false);
            } else {
                self.look(true);
            }
            self.member += u32::from(has_crashed);
            if self.court.counts().running == 0 {
                break;
            }
        }
        self.member
    }
}

#[test]
fn a_record_that_crashes_its_workers_uses_its_attempts_and_fails_alone() {
    let modes =
        [(false, false, false), (true, false, false), (false, true, false), (true, false, true)];
    for (is_buffered, reports_start, is_unseen) in modes {
        for (before, after) in [(0, 0), (5, 5), (90, 20)] {
            let values = (0..before)
                .map(Value::from)
                .chain([json!("poison")])
                .chain((0..after).map(Value::from));
            let mut crew = Crew { is_buffered, reports_start, is_unseen, ..Crew::new(values) };
            let crashes = crew.run();
            let case =
                format!("{before} {is_buffered} {reports_start} {is_unseen}: {crashes} crashes");
            let expected = PipelineCounts {
                failed: 1,
                completed: before + after,
                ..PipelineCounts::default()
            };
            assert_eq!(crew.court.counts(), expected, "{case}");
            let AttemptCounts { errors, timed_out, .. } = crew.court.judge.attempts;
            assert!(errors + timed_out == 2 && crashes < 25, "{case}: {errors} + {timed_out}");
            assert!(!crew.work(), "{case}: the record still blocks its partition");
        }
    }
}

#[test]
fn restarts_of_workers_use_no_attempt() {
    for instances in [1, 50] {
        let mut crew = Crew::new((0..instances).map(Value::from));
        for _ in 0..5 {
            crew.look(true);
            crew.member += 1;
        }
        crew.court.restart();
        crew.run();
        assert_eq!(crew.court.counts().completed, instances);
        assert!(crew.court.tasks.iter().all(|task| task["attempt"] == 1));
    }
}

#[test]
fn the_second_member_that_leaves_with_the_same_tasks_is_reported() {
    let mut crew = Crew::new([json!("poison")]);
    for lost in 0..3 {
        crew.look(true);
        assert_eq!(crew.court.judge.stage_health()[0].1.lost_workers, lost);
        crew.member += 1;
    }
}

#[test]
fn a_rebalance_takes_no_task_back() {
    let mut court = started(4);
    let consumers: std::collections::BTreeSet<Arc<str>> = ["m".into(), "n".into()].into();
    for id in consumers.iter().cycle().take(20) {
        let lane = LaneSighting {
            holder: Some(TaskHolder::Member(id.clone())),
            end: 3,
            ..LaneSighting::default()
        };
        let consumers = consumers.clone();
        court.judge.observe(
            0,
            &StageSighting { members: 2, consumers, generation: 0, lanes: vec![lane; 2] },
        );
        court.pass(5_000);
    }
    assert_eq!(
        (court.take("a").len(), court.retrying(), court.judge.take_skips()),
        (4, 0, Vec::new())
    );
}

#[test]
fn the_record_of_an_ended_attempt_is_skipped_and_blames_no_other() {
    let mut crew = Crew::new([json!("poison")]);
    let task = crew.court.take_one("a");
    crew.court.answer(&task, json!({"error": "no", "retry": false}));
    crew.court.restart();
    (0..2).for_each(|number| crew.court.start(json!(number)));
    crew.court.commit();
    crew.run();
    assert_eq!((crew.court.counts().completed, crew.court.judge.attempts.errors), (2, 0));
}

/// The member commits all that it has prefetched, and leaves.
fn close_with_prefetched(crew: &mut Crew) {
    crew.look(true);
    for (partition, committed) in (0..).zip(&mut crew.committed) {
        *committed =
            crew.court.logs.get(&("a.tasks".to_owned(), partition)).map_or(0, Vec::len) as i64;
    }
    crew.member += 1;
    crew.look(false);
}

#[test]
fn tasks_that_a_member_commits_as_it_leaves_return_without_an_attempt() {
    let mut crew = Crew::new((0..10).map(Value::from));
    let tasks = crew.court.take("a");
    close_with_prefetched(&mut crew);
    // Its producer still had this result.
    crew.court.succeed(&tasks[0], 1);
    crew.court.restart();
    crew.court.pass(crate::limits::RETURN_GRACE_MS);
    assert_eq!((crew.court.take("a"), crew.court.retrying()), (tasks[1..].to_vec(), 0));
}

#[test]
fn a_record_whose_worker_closes_its_consumer_as_it_crashes_uses_its_attempts() {
    let mut crew = Crew::new([json!("poison")]);
    for _ in 0..4 {
        assert_eq!(crew.court.counts().failed, 0);
        close_with_prefetched(&mut crew);
        crew.court.pass(timeouts::TIMEOUT_MS);
        crew.court.pass(timeouts::TIMEOUT_MS);
    }
    assert_eq!(crew.court.counts().failed, 1);
}

#[test]
fn a_task_whose_locks_keep_ending_is_reported_until_its_result() {
    let mut court = started(1);
    let lane = |holder| LaneSighting { holder, passed: Some(0), ..LaneSighting::default() };
    for lost in 1..3 {
        court.see_each(vec![lane(Some(TaskHolder::Locks(1))); 2]);
        court.see_each(vec![lane(None); 2]);
        let health = court.judge.stage_health().remove(0).1;
        assert!(health.lost_workers == lost && health.suspect.is_some(), "{health:?}");
    }
    court.complete("a");
    assert_eq!(court.judge.stage_health()[0].1.lost_workers, 0);
}

#[test]
fn a_partition_that_no_member_knows_gets_no_task() {
    let mut court = started(0);
    let held =
        LaneSighting { holder: Some(TaskHolder::Member("m".into())), ..LaneSighting::default() };
    court.see_each(vec![held, LaneSighting::default()]);
    (0..4).for_each(|number| court.start(json!(number)));
    court.commit();
    assert_eq!(court.records("a.tasks", 0).len(), 4);
}
