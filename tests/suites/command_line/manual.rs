//! The pages that a new user follows on the default ports, as typed.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_tests::versitygw::{ACCESS_KEY, SECRET_KEY};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root, tool};

use super::machine::Machine;
use super::{ottla, run};
use crate::transcript;

/// The listeners of `make run` that the pages use.
const SERVER: &str = "ottla server --registry-listen 127.0.0.1:8081 --rest-listen 127.0.0.1:8082";

/// Pages whose commands need only that node, each with the heading at which they end.
const PAGES: [[&str; 2]; 5] = [
    ["README.md", "## Features"],
    ["docs/operations/topics-and-groups.md", "## Lag"],
    ["docs/operations/key-compaction.md", "## When it runs"],
    ["docs/operations/inline-route.md", "## Write classes"],
    ["docs/operations/transactions.md", "## Finding and ending"],
];

/// The first block in a language after a heading.
fn block<'a>(page: &'a str, heading: &str, language: &str) -> Result<&'a str> {
    let (_, section) = page.split_once(heading).with_context(|| format!("no {heading}"))?;
    let (_, rest) = section.split_once(&format!("```{language}\n")).context("no block")?;
    Ok(rest.split_once("```").context("the block has no end")?.0)
}

#[tokio::test]
async fn the_tour_and_the_first_examples_print_what_they_show() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw", "kcat");
    let scratch = Scratch::new("manual-tour")?;
    let Some(machine) = Machine::start(&scratch).await? else { return Ok(()) };
    std::os::unix::fs::symlink(tool("bin/kcat")?, scratch.path().join("bin/kcat"))?;
    let server = machine.serve("node", SERVER).await?;
    for [path, end] in PAGES {
        let page = fs::read_to_string(root().join(path))?;
        let (beginning, _) = page.split_once(end).with_context(|| format!("{path} lacks {end}"))?;
        for step in transcript::steps(beginning).context(path)? {
            step.check(&machine.run(&step.typed).await?).context(path)?;
        }
    }
    drop((server, machine));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_guide_starts_a_node_on_a_bucket() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("manual-bucket")?;
    let Some(mut machine) = Machine::start(&scratch).await? else { return Ok(()) };
    // The page's settings must name the store by themselves.
    let is_kept = |name: &str| ["PATH", "HOME", "AWS_EC2_METADATA_DISABLED"].contains(&name);
    machine.variables.retain(|(name, _)| is_kept(name));
    let page = fs::read_to_string(root().join("docs/getting-started.md"))?;
    let settings = block(&page, "### MinIO", "toml")?
        .replace("\"ottla\"", &format!("\"{ACCESS_KEY}\""))
        .replace("only-for-this-example", SECRET_KEY);
    fs::write(machine.directory.join("ottla.toml"), settings)?;
    let server = machine.serve("node", block(&page, "## 3. Start", "sh")?).await?;
    let printed = machine.run(&format!("set -e\n{}", block(&page, "## 4. Write", "sh")?)).await?;
    ensure!(printed.contains("first\nsecond\nthird\n"), "{printed}");
    machine.run(&format!("set -e\n{}", block(&page, "list the objects", "sh")?)).await?;
    drop((server, machine));
    scratch.done();
    Ok(())
}

/// The long flags in the first column of a help or of a table.
fn flags(column: &str) -> impl Iterator<Item = &str> {
    let words = column.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
    words.filter(|word| word.starts_with("--") && !["--help", "--version"].contains(word))
}

#[tokio::test]
async fn the_reference_describes_every_flag_of_the_help() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("manual-flags")?;
    let folder = scratch.path().join("docs/reference");
    fs::create_dir_all(&folder)?;
    let mut generator = ottla("docs --write")?;
    generator.current_dir(scratch.path());
    process::run(generator, SOON).await?;
    let reference = fs::read_to_string(folder.join("cli.md"))?;
    let rows = reference.lines().filter(|line| line.starts_with("| `"));
    let described: BTreeSet<&str> =
        rows.filter_map(|row| row.split(" | ").next()).flat_map(flags).collect();

    let mut missing = Vec::new();
    for (_, words) in reference.lines().filter_map(|line| line.split_once("## ottla ")) {
        let (help, _) = run(&format!("{words} --help"), 0).await?;
        let options =
            help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
        let listed = options.filter_map(|line| line.trim().split("  ").next()).flat_map(flags);
        let unknown = listed.filter(|flag| !described.contains(flag));
        missing.extend(unknown.map(|flag| format!("ottla {words} {flag}")));
    }
    ensure!(described.contains("--bootstrap") && missing.is_empty(), "missing: {missing:#?}");
    scratch.done();
    Ok(())
}
