//! The tables of the page name tests that exist.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::wait::SOON;
use ottla_tests::{process, root};
use tokio::process::Command;

use super::PAGE;

/// The words in backticks that are sentences in snake case. No setting or value has so many parts.
fn named_tests(cell: &str) -> Vec<&str> {
    let is_test = |word: &&str| {
        word.matches('_').count() >= 4
            && word.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    };
    cell.split('`').skip(1).step_by(2).filter(is_test).collect()
}

/// The cells of the table below a heading, by row and without its head.
fn table(heading: &str) -> Vec<Vec<&'static str>> {
    let section = PAGE.lines().skip_while(|line| *line != heading);
    let rows = section.skip_while(|line| !line.starts_with('|'));
    let rows = rows.take_while(|line| line.starts_with('|')).skip(2);
    rows.map(|row| row.trim_matches('|').split('|').collect()).collect()
}

#[test]
fn every_guarantee_names_a_test() {
    for (heading, first_proof) in [("## Delivery", 3), ("## Durability", 1)] {
        let rows = table(heading);
        assert!(rows.len() > 5, "no table below {heading}");
        for row in rows {
            assert_eq!(row.len(), 4, "{row:?}");
            assert!(row[first_proof..].iter().all(|cell| !named_tests(cell).is_empty()), "{row:?}");
        }
    }
}

/// The source of the tests in `crates/features/*/src/tests`.
fn unit_tests_of_features() -> Result<String> {
    let mut source = String::new();
    for feature in fs::read_dir(root().join("crates/features"))? {
        for file in fs::read_dir(feature?.path().join("src/tests")).into_iter().flatten() {
            source += &fs::read_to_string(file?.path())?;
        }
    }
    Ok(source)
}

#[tokio::test]
async fn every_named_test_exists() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut list = Command::new(std::env::current_exe()?);
    list.arg("--list");
    let listed = process::run(list, SOON).await?;
    let paths = listed.lines().filter_map(|line| line.strip_suffix(": test"));
    // A test of both routes is a module with two tests.
    let known: Vec<&str> = paths.flat_map(|path| path.split("::")).collect();
    let of_features = unit_tests_of_features()?;
    let exists = |name: &str| known.contains(&name) || of_features.contains(&format!("fn {name}("));
    let named = PAGE.lines().flat_map(named_tests);
    let missing: Vec<&str> = named.filter(|name| !exists(name)).collect();
    ensure!(missing.is_empty(), "docs/guarantees.md names unknown tests: {missing:?}");
    Ok(())
}
