//! The section of docs/reference/differences.md with all known differences.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use ottla_tests::root;

use super::{KNOWN, KNOWN_WITH_ACLS};

const PAGE: &str = "docs/reference/differences.md";
const HEADING: &str = "\n## Answers that differ\n";
const RENEW: &str =
    "OTTLA_WRITE_GOLDEN=1 cargo test -p ottla-tests --test suites differences::documentation";

#[test]
fn the_page_lists_every_known_difference() -> Result<()> {
    let page = root().join(PAGE);
    let list = |file| points(&fs::read_to_string(root().join(file))?);
    let wanted = format!(
        "\n<!-- Generated from {KNOWN} and {KNOWN_WITH_ACLS}: {RENEW} -->\n\n\
         Kafka's value is before the arrow, Ottla's behind it.\n\n{}\n### With authorization\n\n{}",
        list(KNOWN)?,
        list(KNOWN_WITH_ACLS)?
    );
    let text = fs::read_to_string(&page)?;
    let (before, found) = text.split_once(HEADING).context("the section is not there")?;
    if found != wanted && env::var_os("OTTLA_WRITE_GOLDEN").is_some() {
        fs::write(&page, format!("{before}{HEADING}{wanted}"))?;
        return Ok(());
    }
    ensure!(found == wanted, "{PAGE} is stale; renew it with `{RENEW}`");
    Ok(())
}

/// The list of differences in Markdown: a point for each reason, with the questions below it.
fn points(known: &str) -> Result<String> {
    let mut section = String::new();
    // The first paragraph describes the file.
    let paragraphs = known.split("\n\n").skip(1).map(str::lines);
    for lines in paragraphs {
        let (reason, answers): (Vec<&str>, Vec<&str>) =
            lines.partition(|line| line.starts_with('#'));
        let reason = reason.iter().map(|line| line.trim_start_matches(['#', ' ']));
        writeln!(section, "* {}", reason.collect::<Vec<_>>().join(" "))?;
        let mut questions: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for answer in answers {
            let (place, values) = answer.split_once(": ").context("no values")?;
            let (question, field) = place.rsplit_once(' ').context("no field")?;
            // The path to a field is for the test.
            let field = field.rsplit_once("].").map_or(field, |(_, field)| field);
            let difference = format!("`{field}` {}", values.replace(" | ", " → "));
            questions.entry(question).or_default().insert(difference);
        }
        for (question, differences) in questions {
            let (api, question) = question.split_once(' ').context("no question")?;
            let differences: Vec<String> = differences.into_iter().collect();
            writeln!(section, "  * {api}, {question}: {}", differences.join(", "))?;
        }
    }
    Ok(section)
}
