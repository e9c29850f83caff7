//! `ottla doctor`: the ranked findings about a cluster.

use ottla_admin::api::FindingsQuery;
use ottla_admin::api::table::GET_FINDINGS;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::deadline::DEADLINE;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, counted, print, print_json_with, printable};
use ottla_cli_kit::runtime::block_on;
use ottla_client::admin::NodeClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_monitor::health::{Diagnosis, Finding, HealthVerdict, Severity};

use crate::cli::cluster::no_answer;

/// The examples in the help of `ottla doctor`.
pub const EXAMPLES: &[Examples] = &[("ottla doctor", &["ottla doctor", "ottla doctor -o json"])];

/// Prints the findings, and fails unless all are notices.
pub fn run_doctor(node: &NodeArgs) -> Result<(), Failure> {
    let Diagnosis { verdict, findings } = block_on(async {
        node.address.as_target().signed_in()?;
        let answer = async { diagnose(&node.address.admin().await?).await }.await;
        answer.or_else(|failure| Ok(Diagnosis::ranked(vec![no_answer(failure)?])))
    })?;
    match node.output {
        OutputFormat::Json => print_json_with("Finding", &findings, "verdict", &verdict)?,
        OutputFormat::Table if verdict == HealthVerdict::Healthy => {
            print(&(text(&findings) + "healthy\n"))?
        }
        OutputFormat::Table => print(&text(&findings))?,
    }
    match findings.iter().filter(|one| one.severity != Severity::Notice).count() {
        0 => Ok(()),
        count => {
            let summary =
                format!("{}; begin with {}", counted(count, "problem"), printable(&findings[0].id));
            Err(Failure::new(summary).with_kind(if DEADLINE.is_over() {
                FailureKind::TimedOut
            } else {
                FailureKind::Unhealthy
            }))
        }
    }
}

/// Asks a node, which makes every node probe its store.
pub async fn diagnose(node: &NodeClient) -> Result<Diagnosis, Failure> {
    if let Some(diagnosis) = node.try_ask(GET_FINDINGS, &FindingsQuery { probe: true }).await? {
        return Ok(diagnosis);
    }
    let report = node.health().await?;
    let message =
        "consumers, clients and merges were not checked: this node runs an earlier release";
    let unchecked = Finding::new("not_observed", None, message.to_owned(), "upgrade it");
    Ok(Diagnosis::ranked([report.findings, report.warnings, vec![unchecked]].concat()))
}

/// A paragraph for each problem. Findings of several nodes with one fix share theirs.
pub fn text(findings: &[Finding]) -> String {
    let mut text = String::new();
    for same in findings.chunk_by(|one, next| {
        (&one.id, &one.remedy, &one.command) == (&next.id, &next.remedy, &next.command)
    }) {
        let mut line =
            |label: &str, value: &str| text.push_str(&format!("{label:<10}{}\n", printable(value)));
        let first = &same[0];
        line(&first.severity.name().to_uppercase(), &first.id);
        for one in same {
            line("", &one.message);
            one.evidence
                .iter()
                .filter(|fact| !one.message.ends_with(*fact))
                .for_each(|fact| line("", &format!("- {fact}")));
        }
        if let Some(dollars) =
            same.iter().filter_map(|one| one.dollars_per_month).reduce(|sum, one| sum + one)
        {
            line("  Cost", &format!("${dollars:.2} per month"));
        }
        line("  Fix", &first.remedy);
        line("  Run", &first.command);
        line("  Runbook", &first.runbook);
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_comes_first_and_once_and_no_text_forges_a_line() {
        let finding =
            |(id, message): (&str, &str)| Finding::new(id, None, message.to_owned(), "do");
        let found =
            [("group_stalled", "a\nhealthy"), ("store_denied", "one"), ("store_denied", "two")];
        let text = text(&Diagnosis::ranked(found.map(finding).into()).findings);
        assert!(
            text.starts_with(
                "CRITICAL  store_denied\n          one\n          two\n  Fix     do\n"
            ),
            "{text}"
        );
        assert!(text.contains("WARNING   group_stalled\n          a\\nhealthy\n"), "{text}");
    }
}
