//! `ottla cluster health`: the findings of a node about its cluster.

use std::time::Duration;

use anyhow::Context as _;
use ottla_env::delay;
use ottla_http::health::Finding;
use serde::Serialize;
use tokio::time::Instant;

use crate::cli::args::NodeArgs;
use crate::exit::{Failure, TIMED_OUT, UNHEALTHY};
use crate::output::{JsonOutput, OutputFormat, print, printable};
use crate::runtime::block_on;

/// The pause between two looks at a cluster that is not healthy yet. Each look probes the store.
const HEALTH_PAUSE: Duration = Duration::from_millis(500);

/// The output for programs. `items` has the messages of `findings`.
#[derive(Serialize)]
struct HealthOutput<'a> {
    #[serde(flatten)]
    problems: JsonOutput<'a, &'a str>,
    findings: &'a [Finding],
}

/// Checks the cluster, for up to `wait` until it is healthy.
pub fn check_health(node: &NodeArgs, wait: Option<Duration>) -> Result<(), Failure> {
    let findings = block_on(async {
        let began = Instant::now();
        loop {
            let findings = findings_of(node).await;
            if findings.is_empty() || wait.is_none_or(|wait| began.elapsed() >= wait) {
                return Ok(findings);
            }
            delay(HEALTH_PAUSE).await;
        }
    })?;
    match node.output {
        OutputFormat::Json => print(&json(&findings)?)?,
        OutputFormat::Table if findings.is_empty() => print("healthy\n")?,
        OutputFormat::Table => {}
    }
    if findings.is_empty() {
        return Ok(());
    }
    let code = if wait.is_some() { TIMED_OUT } else { UNHEALTHY };
    Err(Failure::new(lines(&findings)).with_code(code))
}

/// The findings of the named node. A node without an answer is a finding itself.
pub async fn findings_of(node: &NodeArgs) -> Vec<Finding> {
    let answer = async { node.address.admin().await?.health().await };
    answer.await.unwrap_or_else(|failure| {
        let remedy = "retry, or ask another node";
        vec![Finding::new("no_answer", None, failure.to_string(), remedy)]
    })
}

/// One line for each finding, whatever text another node has put into it.
fn lines(findings: &[Finding]) -> String {
    let line = |one: &Finding| printable(&format!("{}; {}", one.message, one.remedy));
    findings.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn json(findings: &[Finding]) -> Result<String, Failure> {
    let messages: Vec<&str> = findings.iter().map(|one| one.message.as_str()).collect();
    let output = HealthOutput { problems: JsonOutput::new("Problem", &messages), findings };
    let text = serde_json::to_string_pretty(&output).context("cannot encode the output as JSON")?;
    Ok(text + "\n")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_finding_is_one_line_without_control_characters() {
        let finding = Finding::new("x", None, "a\nhealthy\u{1b}[2J\u{202e} é".to_owned(), "do\r");
        assert_eq!(lines(&[finding]), r"a\nhealthy\u{1b}[2J\u{202e} é; do\r");
    }

    #[test]
    fn the_items_of_the_json_output_are_texts_beside_the_findings() {
        let output = json(&[Finding::new("no_broker", None, "none".to_owned(), "start one")]);
        let expected = json!({
            "kind": "Problem",
            "apiVersion": "ottla/v1",
            "items": ["none"],
            "findings": [{"id": "no_broker", "node": null, "message": "none", "remedy": "start one"}],
        });
        assert_eq!(serde_json::from_str::<Value>(&output.unwrap()).unwrap(), expected);
    }
}
