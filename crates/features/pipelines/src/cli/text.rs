//! Pipelines and instances, for people.

use ottla_cli_kit::output::{counted, print, print_rows, printable, table};
use ottla_client::failure::Failure;
use ottla_model::TimestampMs;
use ottla_node::utc;
use serde::Serialize;
use serde_json::json;

use crate::{InstanceStageState, PipelineInstance, PipelineNotice, PipelineStatus, StageStatus};

pub fn print_pipelines(pipelines: &[PipelineStatus]) -> Result<(), Failure> {
    let heads =
        ["PIPELINE", "STATE", "SOURCE", ">VERSION", ">LAG", ">RUNNING", ">FAILED", ">COMPLETED"];
    let row = |status: &PipelineStatus| {
        [
            status.definition.name.clone(),
            word(status.state),
            status.definition.source.clone(),
            status.version.to_string(),
            status.source_lag.map_or("-".to_owned(), |lag| lag.to_string()),
            status.counts.running.saturating_add(status.counts.queued).to_string(),
            status.counts.failed.to_string(),
            status.counts.completed.to_string(),
        ]
    };
    print_rows(heads, pipelines.iter().map(row))
}

pub fn print_pipeline(status: &PipelineStatus) -> Result<(), Failure> {
    let PipelineStatus { definition, counts, .. } = status;
    let earlier: Vec<String> = status.earlier_versions.iter().map(u32::to_string).collect();
    let instances = format!(
        "{} running (at most {}), {} queued, {} failed, {} completed",
        counts.running, definition.max_running, counts.queued, counts.failed, counts.completed
    );
    let records = |count: u64| (count > 0).then(|| counted(count, "record"));
    let mut facts = vec![
        ("Pipeline", Some(definition.name.clone())),
        ("State", Some(word(status.state))),
        ("Error", status.error.clone()),
        ("Version", Some(status.version.to_string())),
        ("Earlier versions", listed(&earlier)),
        ("Source", Some(definition.source.clone())),
        ("Event types", listed(&definition.event_types)),
        ("Lag", status.source_lag.map(|lag| counted(lag, "record"))),
        ("Instances", Some(instances)),
        ("Filtered", records(counts.filtered)),
        ("Lost", records(counts.lost)),
        ("Last loss", status.last_loss.as_ref().map(dated)),
        ("Owner", status.owner.clone()),
        ("Broker", status.broker.map(|broker| broker.to_string())),
    ];
    for stage in &status.stages {
        let name = &stage.name;
        let unserved = |since| format!("stage {name}, since {}", time(since));
        let refusal = |notice| format!("stage {name}, {}", dated(notice));
        facts.push(("No workers", stage.unserved_since.map(unserved)));
        facts.push(("Last refusal", stage.last_refusal.as_ref().map(refusal)));
    }
    print_facts(facts)?;
    let heads = [
        "STAGE",
        "AFTER",
        ">WAITING",
        ">WORKING",
        ">RETRYING",
        ">FAILED",
        ">COMPLETED",
        ">WORKERS",
    ];
    let row = |stage: &StageStatus| {
        let declared = definition.stages.iter().find(|declared| declared.name == stage.name);
        let after = declared.map_or("(removed)".to_owned(), |stage| stage.predecessors().join(","));
        [
            stage.name.clone(),
            if after.is_empty() { "-".to_owned() } else { after },
            stage.waiting.to_string(),
            stage.working.to_string(),
            stage.retrying.to_string(),
            stage.failed.to_string(),
            stage.completed.to_string(),
            stage.workers.to_string(),
        ]
    };
    print_rows(heads, status.stages.iter().map(row))
}

pub fn print_instances(instances: &[PipelineInstance]) -> Result<(), Failure> {
    let heads = ["INSTANCE", "STATE", ">VERSION", ">RUN", "UPDATED", "STAGES", "ERROR"];
    let row = |instance: &PipelineInstance| {
        let active = instance.stages.iter().filter(|stage| {
            !matches!(stage.state, InstanceStageState::Pending | InstanceStageState::Completed)
        });
        let states: Vec<String> =
            active.clone().map(|stage| format!("{} {}", stage.name, word(stage.state))).collect();
        [
            instance.id.clone(),
            word(instance.state),
            instance.version.to_string(),
            instance.run.to_string(),
            time(instance.updated),
            listed(&states).unwrap_or("-".to_owned()),
            active.clone().find_map(|stage| stage.error.clone()).unwrap_or_default(),
        ]
    };
    print_rows(heads, instances.iter().map(row))
}

pub fn print_instance(instance: &PipelineInstance) -> Result<(), Failure> {
    let record = format!("partition {}, offset {}", instance.partition, instance.offset);
    print_facts(vec![
        ("Instance", Some(instance.id.clone())),
        ("State", Some(word(instance.state))),
        ("Source record", Some(record)),
        ("Version", Some(instance.version.to_string())),
        ("Run", Some(instance.run.to_string())),
        ("Started", Some(time(instance.started))),
    ])?;
    let stages = instance.stages.iter().map(|stage| {
        let error = stage.error.clone().unwrap_or_default();
        [stage.name.clone(), word(stage.state), stage.attempts.to_string(), error]
    });
    print_rows(["STAGE", "STATE", ">ATTEMPTS", "ERROR"], stages)?;
    print("\n")?;
    let events = instance.history.iter().map(|event| {
        let attempt = if event.attempt == 0 { "-".to_owned() } else { event.attempt.to_string() };
        let detail = event.detail.clone().unwrap_or_default();
        [time(event.time), event.stage.clone(), word(event.kind), attempt, detail]
    });
    print_rows(["TIME", "STAGE", "EVENT", ">ATTEMPT", "DETAIL"], events)
}

/// Prints the facts that have a value, and an empty line.
fn print_facts(facts: Vec<(&str, Option<String>)>) -> Result<(), Failure> {
    let line =
        |(name, value): (&str, Option<String>)| Some([format!("{name}:"), printable(&value?)]);
    print(&(table(&facts.into_iter().filter_map(line).collect::<Vec<_>>()) + "\n"))
}

/// The name of a state in JSON.
fn word(state: impl Serialize) -> String {
    json!(state).as_str().unwrap_or_default().to_owned()
}

fn listed(items: &[String]) -> Option<String> {
    (!items.is_empty()).then(|| items.join(", "))
}

fn time(milliseconds: i64) -> String {
    utc(TimestampMs(milliseconds))
}

fn dated(notice: &PipelineNotice) -> String {
    format!("{}: {}", time(notice.time), notice.message)
}
