//! `ottla cluster health`: the findings of a node about its cluster.

use std::time::Duration;

use ottla_cli_kit::args::{NodeArgs, wait_time};
use ottla_cli_kit::deadline::DEADLINE;
use ottla_cli_kit::output::{
    JsonOutput, OutputFormat, print, print_document, print_error, printable,
};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::{Failure, FailureKind};
use ottla_env::delay;
use ottla_monitor::health::{Finding, HealthReport};
use ottla_operations::progress;
use serde::Serialize;
use tokio::time::Instant;

/// The time of a `--wait` without a value.
const HEALTH_WAIT: Duration = Duration::from_secs(60);

/// The pause between two looks at a cluster that is not healthy yet. Each look probes the store.
const HEALTH_PAUSE: Duration = Duration::from_millis(500);

/// The output for programs. `items` has the messages of `findings`.
#[derive(Serialize)]
struct HealthOutput<'a> {
    #[serde(flatten)]
    problems: JsonOutput<'a, &'a str>,
    findings: &'a [Finding],
    warnings: &'a [Finding],
}

/// Checks the cluster, and with `--wait` again until it is healthy.
pub fn check_health(node: &NodeArgs, wait: Option<Option<Duration>>) -> Result<(), Failure> {
    let wait = wait.map(|given| wait_time(given, HEALTH_WAIT));
    let report = block_on(with_progress(async {
        let began = Instant::now();
        let mut report = health_of(node).await?;
        while let Some(first) = report.findings.first()
            && let Some(left) = wait.and_then(|wait| wait.checked_sub(began.elapsed()))
        {
            progress::begin(format!("waiting for a healthy cluster: {}", first.message));
            delay(HEALTH_PAUSE.min(left)).await;
            let latest = health_of(node).await?;
            // A question that `--timeout` has cut off says nothing about the cluster.
            if latest.findings.is_empty() || !DEADLINE.is_over() {
                report = latest;
            }
        }
        Ok(report)
    }))?;
    print_warnings(&report);
    let findings = &report.findings;
    match node.output {
        OutputFormat::Json => {
            let messages: Vec<&str> = findings.iter().map(|one| one.message.as_str()).collect();
            print_document(&output(&messages, &report))?
        }
        OutputFormat::Table if findings.is_empty() => print("healthy\n")?,
        OutputFormat::Table => {}
    }
    if findings.is_empty() {
        return Ok(());
    }
    let code = if wait.is_some() || DEADLINE.is_over() {
        FailureKind::TimedOut
    } else {
        FailureKind::Unhealthy
    };
    Err(Failure::new(lines(findings)).with_kind(code))
}

/// The report of the named node. A node without an answer is a finding itself.
///
/// # Errors
/// When the command's credentials are invalid or refused, which says nothing about the cluster.
pub async fn health_of(node: &NodeArgs) -> Result<HealthReport, Failure> {
    node.address.as_target().signed_in()?;
    let answer = async { node.address.admin().await?.health().await }.await;
    answer.or_else(|failure| {
        Ok(HealthReport { findings: vec![no_answer(failure)?], warnings: Vec::new() })
    })
}

/// The finding about a node that does not answer. Refused credentials stay a failure.
pub fn no_answer(failure: Failure) -> Result<Finding, Failure> {
    let remedy = match failure.is_wrong_port() {
        _ if failure.is_denied() => return Err(failure),
        true => "correct the address",
        false => "retry, or ask another node",
    };
    Ok(Finding::new("no_answer", None, failure.to_string(), remedy))
}

/// Writes the warnings of a report to standard error. They do not make a cluster unhealthy.
pub fn print_warnings(report: &HealthReport) {
    lines(&report.warnings).lines().for_each(|line| print_error(&format!("warning: {line}")));
}

/// One line for each finding, whatever text another node has put into it.
fn lines(findings: &[Finding]) -> String {
    let line = |one: &Finding| printable(&format!("{}; {}", one.message, one.remedy));
    findings.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn output<'a>(messages: &'a [&'a str], report: &'a HealthReport) -> HealthOutput<'a> {
    let HealthReport { findings, warnings } = report;
    HealthOutput { problems: JsonOutput::new("Problem", messages), findings, warnings }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_finding_is_one_line_without_control_characters() {
        let finding = Finding::new("x", None, "a\nhealthy\u{1b}[2J\u{202e} é".to_owned(), "do\r");
        assert_eq!(lines(&[finding]), r"a\nhealthy\u{1b}[2J\u{202e} é; do\r");
    }

    #[test]
    fn the_items_of_the_json_output_are_texts_beside_the_findings() {
        let findings = vec![Finding::new("no_broker", None, "none".to_owned(), "start one")];
        let report = HealthReport { findings, warnings: Vec::new() };
        let expected = json!({
            "kind": "Problem",
            "apiVersion": "ottla/v1",
            "items": ["none"],
            "findings": [{
                "id": "no_broker", "node": null, "message": "none", "remedy": "start one",
                "severity": "critical", "evidence": ["none"], "command": "ottla node list",
                "runbook": "https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_broker",
                "dollarsPerMonth": null,
            }],
            "warnings": [],
        });
        assert_eq!(serde_json::to_value(output(&["none"], &report)).unwrap(), expected);
    }
}
