//! Valid results that come after their stage has ended.

use super::timeouts::TIMEOUT_MS;
use super::*;

/// Instances whose first stage has failed by a time-out, with their tasks.
fn timed_out(instances: i64, max_running: u32) -> (Court, Vec<Value>) {
    let mut definition = PipelineDefinition { max_running, ..diamond() };
    definition.stages[0].retries = 0;
    let mut court = Court::new(definition);
    (0..instances).for_each(|number| court.start(json!(number)));
    court.commit();
    let tasks = court.take("a");
    tasks.iter().for_each(|task| court.answer(task, json!({"started": true})));
    court.pass(TIMEOUT_MS);
    assert_eq!(court.counts().failed, instances as u64);
    (court, tasks)
}

fn late_events(court: &Court, partition: i32) -> usize {
    let records = court.kept(partition).into_values();
    let events = records
        .flat_map(|value| stored::decode::<InstanceRecord>(&value, "instance").unwrap().events);
    events.filter(|event| event.kind == InstanceEventKind::Refused).count()
}

#[test]
fn a_late_result_revives_its_failed_instance_within_the_bound() {
    let (mut court, tasks) = timed_out(2, 1);
    court.restart();
    court.answer(&tasks[0], json!({"error": "late"}));
    assert_eq!(court.counts().failed, 2);
    for task in tasks.iter().chain(&tasks) {
        court.succeed(task, "late");
    }
    assert_eq!(court.outputs("a"), ["late", "late"]);
    assert_eq!(
        court.counts(),
        PipelineCounts { running: 1, queued: 1, ..PipelineCounts::default() }
    );
    assert!(
        court.kept(FAILED_PARTITION).is_empty() && court.committed.progress.stages[0].failed == 0
    );
    for _ in 0..2 {
        ["b", "c", "d"].into_iter().for_each(|stage| court.complete(stage));
        court.restart();
        court.judge.admit_queued();
        court.commit();
    }
    assert_eq!(court.counts().completed, 2);
}

#[test]
fn a_late_result_counts_while_another_branch_runs_and_in_the_round_of_the_failure() {
    let mut court = started(1);
    court.complete("a");
    for stage in ["b", "c"] {
        let task = court.take_one(stage);
        court.send(stage, &task["task"].to_string(), r#"{"error": "no", "retry": false}"#);
        court.succeed(&task, stage);
    }
    court.complete("d");
    assert_eq!(court.counts(), PipelineCounts { completed: 1, ..PipelineCounts::default() });
}

#[test]
fn a_result_that_cannot_count_is_in_the_history() {
    let (mut court, tasks) = timed_out(1, 1);
    // As after a failure by an operator, or in 0.4.0.
    let (key, value) = court.kept(FAILED_PARTITION).pop_first().unwrap();
    let mut record: InstanceRecord = stored::decode(&value, "instance").unwrap();
    record.stages[0].nonce = 0;
    let store = |court: &mut Court, partition, record: &InstanceRecord| {
        let value = Some(stored::encode(record));
        let stored = NewRecord { key: Some(key.clone()), value, ..NewRecord::default() };
        court.logs.get_mut(&("state".to_owned(), partition)).unwrap().push(Some(stored));
        court.restart();
    };
    store(&mut court, FAILED_PARTITION, &record);
    (0..2).for_each(|_| court.succeed(&tasks[0], "late"));
    assert_eq!((late_events(&court, FAILED_PARTITION), court.outputs("a").len()), (1, 0));

    record.retry(court.committed.present(), None, 0);
    court.committed.progress.counts.failed = 0;
    store(&mut court, RUNNING_PARTITION, &record);
    court.succeed(&tasks[0], "of the first run");
    assert_eq!((late_events(&court, RUNNING_PARTITION), court.outputs("a").len()), (1, 0));

    court.judge.admit_queued();
    court.commit();
    ["a", "b", "c", "d"].into_iter().for_each(|stage| court.complete(stage));
    court.succeed(&tasks[0], "after the end");
    let note = court.records("history", 0).remove(1).key.unwrap();
    assert!(InstanceId::decode(&note).is_none(), "0.4.0 must skip it");
    assert_eq!(stored::payload_owner(&note), Some((InstanceId::decode(&key).unwrap(), Some(0))));
}

#[test]
fn duplicate_results_of_completed_instances_cause_one_scan_of_the_failed_ones() {
    let (mut court, _) = timed_out(1, 10);
    let mut answered = Vec::new();
    for number in 1..10 {
        court.start(json!(number));
        court.commit();
        answered.push(court.tasks[0].clone());
        ["a", "b", "c", "d"].into_iter().for_each(|stage| court.complete(stage));
    }
    answered.iter().for_each(|task| court.succeed(task, "again"));
    assert_eq!((court.reads, court.counts().failed), (1, 1));
}
