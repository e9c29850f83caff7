//! The rules of definitions.

use super::*;

/// `a`, then `b` and `c`, then `d`. Each has the output `x`. `b` needs that of `a`, and `d` those of `b` and `c`.
pub(crate) fn diamond() -> PipelineDefinition {
    let stage = |name, after: &[&str], dependencies: &[&str]| StageDefinition {
        after: after.iter().map(ToString::to_string).collect(),
        dependencies: dependencies.iter().map(ToString::to_string).collect(),
        outputs: vec![StageOutput::new("x")],
        retries: 1,
        timeout_ms: 10_000,
        partitions: 2,
        ..StageDefinition::new(name)
    };
    let stages = vec![
        stage("a", &[], &[]),
        stage("b", &[], &["a.x"]),
        stage("c", &["a"], &[]),
        stage("d", &[], &["b", "c.x"]),
    ];
    PipelineDefinition::new("p", "orders", stages)
}

#[track_caller]
fn assert_refused(change: fn(&mut PipelineDefinition), beginning: &str) {
    let mut definition = diamond();
    change(&mut definition);
    let message = definition.check().unwrap_err().message;
    assert!(message.starts_with(beginning), "{message}");
}

#[test]
fn an_unknown_name_is_refused_with_its_path() {
    assert_eq!(diamond().check(), Ok(()));
    assert_refused(
        |pipeline| pipeline.stages[2].after.push("z".into()),
        "stages[2].after[1]: unknown stage \"z\"; the stages are a, b, c, d",
    );
    assert_refused(
        |pipeline| pipeline.stages[3].dependencies[1] = "c.y".into(),
        "stages[3].dependencies[1]: unknown output \"y\"; stage c has x",
    );
    assert_refused(
        |pipeline| pipeline.stages[1].outputs.clear(),
        "stages[3].dependencies[0]: stage b has no outputs",
    );
}

#[test]
fn a_cycle_is_refused_with_its_stages() {
    const CYCLE: &str = "a cycle, in which each stage waits for the next";
    assert_refused(
        |pipeline| pipeline.stages[0].after.push("d".into()),
        &format!("stages[0]: {CYCLE}: a -> d -> b -> a"),
    );
    assert_refused(
        |pipeline| pipeline.stages[3].dependencies.push("d.x".into()),
        &format!("stages[3]: {CYCLE}: d -> d"),
    );
    // The first stage only waits for the cycle.
    assert_refused(
        |pipeline| {
            pipeline.stages[0].after = vec!["c".into()];
            pipeline.stages[2].after = vec!["c".into()];
        },
        &format!("stages[2]: {CYCLE}: c -> c"),
    );
}

#[test]
fn an_invalid_field_is_refused_with_its_path() {
    assert_refused(|pipeline| pipeline.name = "a.b".into(), "name: \"a.b\" is no name");
    assert_refused(|pipeline| pipeline.source = "pipeline.p.state".into(), "source: names that");
    assert_refused(|pipeline| pipeline.max_running = 0, "maxRunning: it must be from 1");
    assert_refused(|pipeline| pipeline.stages.clear(), "stages: the count must be from 1");
    assert_refused(|pipeline| pipeline.stages[1].name = "a".into(), "stages[1].name: two stages");
    assert_refused(|pipeline| pipeline.stages[1].timeout_ms = u64::MAX, "stages[1].timeout:");
    assert_refused(
        |pipeline| pipeline.stages[1].outputs[0].topic = Some("orders".into()),
        "stages[1].outputs[0].topic: it is the source",
    );
}

#[test]
fn the_back_off_doubles_up_to_its_bound() {
    let stage = StageDefinition::new("a");
    let pauses = [1, 2, 3, 7, u32::MAX].map(|attempt| stage.backoff_after_ms(attempt));
    assert_eq!(pauses, [1_000, 2_000, 4_000, 60_000, 60_000]);
    assert_eq!(StageDefinition { backoff_ms: 90_000, ..stage }.backoff_after_ms(2), 90_000);
}
