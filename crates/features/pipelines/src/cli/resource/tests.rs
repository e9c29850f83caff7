//! Pipelines in files, without a cluster.

use std::path::Path;

use super::*;

fn declared(text: &str) -> Result<Declared, String> {
    let mut declared = Declared::new([&PipelineResource as &dyn Resource].into());
    declared.add_text(text, Path::new("")).map(|()| declared)
}

/// The pipeline `p` with these stages.
fn with_stages(stages: &str) -> Result<PipelineDefinition, String> {
    let declared = declared(&format!("pipelines: [{{name: p, source: t, stages: [{stages}]}}]"))?;
    Ok(declared.list::<PipelineEntry>().unwrap()["p"].clone())
}

#[test]
fn short_spellings_mean_the_same_and_an_export_reads_back() {
    let long = "{name: a, outputs: [{name: x}, {name: '110'}], timeout: 90s, retries: 10, backoff: 0s}, \
                {name: b, after: [a], dependencies: [a.x], outputs: [{name: y, internal: true}]}";
    let short = "{name: a, outputs: [x, 110], timeout: 1m30s, retries: 1e1, backoff: 0, x-note: 1}, \
                 {name: b, after: a, dependencies: a.x, outputs: [{name: y, internal: yes}]}";
    let definition = with_stages(long).unwrap();
    assert_eq!(with_stages(short).unwrap(), definition);
    assert_eq!(definition.stages[0].timeout_ms, 90_000);
    let mut manifest = Manifest::default();
    manifest.set_list(&[PipelineEntry::from(definition.clone())]).unwrap();
    for text in [ottla_operations::apply::yaml(&manifest).unwrap(), json!(manifest).to_string()] {
        assert_eq!(
            declared(&text).unwrap().list::<PipelineEntry>().unwrap()["p"],
            definition,
            "{text}"
        );
    }
}

#[test]
fn an_error_has_the_path_of_its_key() {
    for (stages, expected) in [
        ("{name: a}, {name: b, after: [c]}", "pipelines[0]: stages[1].after[0]: unknown stage"),
        ("{name: a, after: [b]}, {name: b, after: [a]}", "a -> b -> a"),
        ("{name: a, timeout: 5}", "pipelines[0]: stages[0].timeout: "),
        ("{name: a, timeout: forever}", "pipelines[0]: stages[0].timeout: "),
        ("{name: a, retries: -1}", "pipelines[0].stages[0]"),
        ("{name: a, outputs: [x], befor: [b]}", "pipelines[0].stages[0]: unknown field `befor`"),
        ("{name: a, outputs: [{name: x, topic: pipeline.q.state}]}", "name another topic"),
        ("{name: a, after: }", "pipelines[0].stages[0].after has no value"),
    ] {
        let error = with_stages(stages).unwrap_err();
        assert!(error.contains(expected), "{stages}: {error}");
    }
}

#[test]
fn a_plan_names_each_changed_key_and_stage() {
    let old = with_stages("{name: a, retries: 5}, {name: b}").unwrap();
    let mut new = with_stages("{name: c}, {name: a, after: [c]}").unwrap();
    new.max_running = 7;
    let expected = [
        "maxRunning: (default) -> 7",
        "stage c: added",
        "stage a: after: (default) -> [c]",
        "stage a: retries: 5 -> (default)",
        "stage b: removed",
    ];
    assert_eq!(differences(&old, &new), expected);
}

#[test]
fn a_pipeline_follows_the_one_that_creates_its_source() {
    let text = "pipelines:
      - {name: a, source: pipeline.b.s.out.x, stages: [{name: s}]}
      - {name: b, source: t, stages: [{name: s, outputs: [x]}]}";
    let declared = declared(text).unwrap();
    let plan = PipelineResource.plan_in_new_namespace(&declared);
    let lines = plan.additions.iter().flat_map(|change| change.lines());
    assert!(lines.map(|line| line.name).eq(["b", "a"]));
    assert_eq!(plan.errors, ["pipeline b needs topic t"]);
}
