//! Which results count.

use super::*;

#[test]
fn exactly_one_result_counts() {
    let mut court = started(1);
    let task = court.take_one("a");
    court.succeed(&task, "first");
    court.succeed(&task, "second");
    court.restart();
    court.succeed(&task, "third");
    court.answer(&task, json!({"error": "late"}));
    assert_eq!(court.outputs("a"), ["first"]);
    assert_eq!(court.take_one("b")["inputs"]["a"]["x"], "first");
    assert_eq!(court.committed.progress.stages[0].ignored, 3);
}

#[test]
fn the_result_of_an_aborted_task_does_not_count() {
    let mut court = started(1);
    let first = court.take_one("a");
    court.send("a", &first["task"].to_string(), r#"{"outputs": {"x": 1}}"#);
    court.write();
    let aborted = court.take_one("b");
    court.restart();
    court.succeed(&aborted, "before its stage is ready");
    court.succeed(&first, 1);
    court.succeed(&aborted, "after that");
    assert_eq!(court.outputs("b"), [0; 0]);
    court.complete("b");
    assert_eq!((court.outputs("a"), court.outputs("b")), (vec![json!(1)], vec![json!("b")]));
}

#[test]
fn a_refused_result_ends_its_attempt_and_publishes_nothing() {
    for (result, reason) in [
        (json!({}), "missing the output x"),
        (json!({"outputs": {"x": 1, "y": 2}}), "undeclared output"),
        (json!({"outputs": {"x": "x".repeat(2_000)}}), "exceeds max.message.bytes"),
    ] {
        let mut court = started(1);
        let task = court.take_one("a");
        court.answer(&task, result);
        assert!(court.outputs("a").is_empty() && court.tasks.is_empty());
        let refusal = court.committed.progress.stages[0].last_refusal.clone().unwrap();
        assert!(refusal.message.contains(reason), "{refusal:?}");
        court.pass(1_000);
        let next = court.take_one("a");
        assert!(next["attempt"] == 2 && next["lastError"].as_str().unwrap().contains(reason));
    }
}

#[test]
fn garbage_and_results_in_the_topic_of_another_stage_change_no_instance() {
    let mut court = started(1);
    court.complete("a");
    let task = court.take_one("b");
    let before = court.kept(RUNNING_PARTITION);
    let token = task["task"].as_str().unwrap();
    for key in ["", "b.1.zz.0-0", token, &token.replacen('b', "c", 1)] {
        court.send("c", key, r#"{"outputs": {"x": 1}}"#);
    }
    court.commit();
    assert_eq!(court.kept(RUNNING_PARTITION), before);
    let stage = &court.committed.progress.stages[2];
    assert_eq!((stage.refused, stage.ignored, stage.completed), (3, 1, 0));
}

#[test]
fn a_repeated_error_costs_one_attempt_and_the_back_off_outlasts_a_restart() {
    let mut court = started(1);
    let first = court.take_one("a");
    court.answer(&first, json!({"error": "once"}));
    court.answer(&first, json!({"error": "once"}));
    court.pass(999);
    court.restart();
    court.pass(0);
    assert!(court.tasks.is_empty());
    court.pass(1);
    let second = court.take_one("a");
    court.answer(&first, json!({"error": "once"}));
    assert_eq!(court.counts().running, 1);
    court.answer(&second, json!({"error": "twice"}));
    assert_eq!((court.counts().failed, court.committed.progress.stages[0].failed), (1, 1));
    assert_eq!(court.judge.next_timer(), None);
}

#[test]
fn a_late_success_of_an_earlier_attempt_counts() {
    let mut court = started(1);
    let first = court.take_one("a");
    court.answer(&first, json!({"started": true}));
    court.pass(10_000);
    court.pass(1_000);
    let second = court.take_one("a");
    court.succeed(&first, "first");
    court.succeed(&second, "second");
    assert_eq!(court.outputs("a"), ["first"]);
}
