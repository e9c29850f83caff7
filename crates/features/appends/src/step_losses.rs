//! The inputs of durable steps whose steps cannot be replayed, from their holds and the offsets of their topics.

use ottla_control_api::CallError;
use ottla_format::command::DocumentRange;
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnerHead, OwnerKeys};
use ottla_model::{PartitionIndex, quoted};
use ottla_monitor::health::Finding;
use ottla_monitor::limits::FINDINGS_PER_ID_MAX;
use ottla_monitor::observer::{FeatureSurvey, SurveyedEnds, suggested_command};

/// A finding for each such input.
pub(super) async fn findings(
    survey: FeatureSurvey<'_>,
    inputs: &[(OwnerKeys<'_>, &OwnerHead)],
) -> Result<Vec<Finding>, CallError> {
    let mut findings = Vec::new();
    for (keys, head) in inputs {
        let evidence = losses(survey, *keys, head).await?;
        findings.extend((!evidence.is_empty()).then(|| finding(keys.0, evidence)));
        if findings.len() == FINDINGS_PER_ID_MAX {
            break;
        }
    }
    Ok(findings)
}

/// A line for each topic that lacks held records.
async fn losses(
    survey: FeatureSurvey<'_>,
    keys: OwnerKeys<'_>,
    head: &OwnerHead,
) -> Result<Vec<String>, CallError> {
    let ranges = head.held.iter().map(|topic| DocumentRange::Key(keys.hold(*topic))).collect();
    let holds = survey.documents(ranges).await?;
    let mut lines = Vec::new();
    for (id, hold) in head.held.iter().zip(holds) {
        let Some(topic) = survey.offsets(*id) else {
            // Otherwise the topic may be newer than the survey.
            if head.changed.0 < survey.time_ms {
                lines.push("one of its topics is deleted".to_owned());
            }
            continue;
        };
        let hold = hold.first().map(|entry| RecordHold::decode(&entry.value));
        lines.extend(hold.and_then(|hold| first_gap(topic, &hold)));
    }
    Ok(lines)
}

fn first_gap(topic: SurveyedEnds<'_>, hold: &RecordHold) -> Option<String> {
    (0..).zip(topic.log_starts()).find_map(|(index, log_start)| {
        let held = hold.start(PartitionIndex(index)).0;
        let name = topic.name;
        (held < log_start).then(|| {
            format!("it needs partition {index} of topic {name} from offset {held}, and that begins at {log_start}")
        })
    })
}

fn finding(id: &str, evidence: Vec<String>) -> Finding {
    let message = format!("records that step input {} needs are deleted", quoted(id));
    let remedy = "expire the steps that have them, or open the input with skip_deleted; delete an unused input";
    Finding::new("step_input_loses_records", None, message, remedy)
        .with_evidence(evidence)
        .with_command(suggested_command("source describe", id, "source list"))
        .naming_transactional_id(Some(id))
}
