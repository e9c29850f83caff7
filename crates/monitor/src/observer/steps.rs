//! The inputs of durable steps that have lost records, from their holds and the offsets of their topics.

use std::sync::Arc;

use ottla_control_api::{CallError, ControlPlane, DocumentRead, TypedCalls as _, queries};
use ottla_format::command::DocumentRange;
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnerHead, OwnerKeys, STEP_INPUT_KIND};
use ottla_model::{PartitionIndex, quoted};

use super::commands::command;
use super::topics::{ObservedTopic, ObservedTopics};
use crate::health::Finding;
use crate::limits::FINDINGS_PER_ID_MAX;

/// A finding for each such input. `topics` were surveyed at `time_ms` or later, so they are older than the holds.
pub(super) async fn survey(
    control: &dyn ControlPlane,
    topics: &ObservedTopics,
    time_ms: i64,
) -> Result<Vec<Finding>, CallError> {
    let mut findings = Vec::new();
    let mut after = None;
    while findings.len() < FINDINGS_PER_ID_MAX {
        let read = DocumentRead { range: OwnerKeys("").heads(), after: after.clone() };
        let page = control.ask(queries::documents(vec![read])).await?;
        for entry in page.found.iter().flatten() {
            after = Some(Arc::clone(&entry.key));
            let head =
                OwnerHead::decode(&entry.value).ok().filter(|head| *head.kind == *STEP_INPUT_KIND);
            if let Some((keys, head)) = OwnerKeys::of_head(&entry.key).zip(head) {
                let evidence = losses(control, keys, &head, topics, time_ms).await?;
                findings.extend((!evidence.is_empty()).then(|| finding(keys.0, evidence)));
            }
        }
        if !page.is_cut {
            break;
        }
    }
    Ok(findings)
}

/// A line for each topic that lacks held records.
async fn losses(
    control: &dyn ControlPlane,
    keys: OwnerKeys<'_>,
    head: &OwnerHead,
    topics: &ObservedTopics,
    time_ms: i64,
) -> Result<Vec<String>, CallError> {
    let mut lines = Vec::new();
    for id in &head.held {
        let Some(topic) = topics.names.get(id).and_then(|name| topics.by_name.get(name)) else {
            // Otherwise the topic may be newer than the survey.
            if head.changed.0 < time_ms {
                lines.push("one of its topics is deleted".to_owned());
            }
            continue;
        };
        let read = DocumentRead { range: DocumentRange::Key(keys.hold(*id)), after: None };
        let page = control.ask(queries::documents(vec![read])).await?;
        let hold = page.found.iter().flatten().next().map(|entry| RecordHold::decode(&entry.value));
        lines.extend(hold.and_then(|hold| first_gap(topic, &hold)));
    }
    Ok(lines)
}

fn first_gap(topic: &ObservedTopic, hold: &RecordHold) -> Option<String> {
    (0..).zip(&topic.bounds).find_map(|(index, [log_start, _])| {
        let held = hold.start(PartitionIndex(index)).0;
        let name = &topic.figures.name;
        (held < *log_start).then(|| {
            format!("it needs partition {index} of topic {name} from offset {held}, and that begins at {log_start}")
        })
    })
}

fn finding(id: &str, evidence: Vec<String>) -> Finding {
    let message = format!("records that step input {} needs are deleted", quoted(id));
    let remedy = "expire the steps that have them, or open the input with skip_deleted; delete an unused input";
    Finding::new("step_input_loses_records", None, message, remedy)
        .with_evidence(evidence)
        .with_command(command("source describe", id, "source list"))
        .naming_transactional_id(Some(id))
}
