//! The index of the decision records, generated from their file names, titles and statuses.

use std::fmt::Write as _;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use ottla_tests::root;

use super::walk;

const PAGE: &str = "docs/adr/README.md";
const HEADING: &str = "\n## Index\n";
const RENEW: &str =
    "OTTLA_WRITE_GOLDEN=1 cargo test -p ottla-tests --test architecture decision_index";

#[test]
fn the_index_lists_every_decision_record() -> Result<()> {
    let page = root().join(PAGE);
    let wanted = format!("\n<!-- Generated: {RENEW} -->\n\n{}", index()?);
    let text = fs::read_to_string(&page)?;
    let (before, found) = text.split_once(HEADING).context("the page has no index")?;
    if found != wanted && env::var_os("OTTLA_WRITE_GOLDEN").is_some() {
        fs::write(&page, format!("{before}{HEADING}{wanted}"))?;
        return Ok(());
    }
    ensure!(found == wanted, "{PAGE} is stale; renew it with `{RENEW}`");
    Ok(())
}

/// A Markdown list with a link to each record, oldest first.
fn index() -> Result<String> {
    let mut records = Vec::new();
    walk(&root().join("docs/adr"), "md", &mut records)?;
    records.retain(|path| !path.ends_with(PAGE));
    records.sort();
    let mut list = String::new();
    for path in records {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let text = fs::read_to_string(root().join(&path))?;
        let first_line = text.lines().next().unwrap_or_default();
        let title = first_line.strip_prefix("# ").with_context(|| format!("{name}: no title"))?;
        let note = if text.contains("\nStatus: superseded") { " (superseded)" } else { "" };
        writeln!(list, "* [{title}]({name}){note}")?;
    }
    Ok(list)
}
