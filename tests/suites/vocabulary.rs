//! One word per thing, as far as a test can check it: the name of an exported type has one meaning in the
//! whole product, and the names in the glossary exist.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use ottla_tests::root;

use super::sources;

/// The product's types whose first line passes a filter, by name, with the files that they are in.
fn types(is_wanted: fn(&&str) -> bool) -> Result<BTreeMap<String, BTreeSet<String>>> {
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in sources()? {
        let place = path.to_string_lossy();
        let is_product = ["crates/", "broker/src", "storage/src", "control-plane/src"]
            .iter()
            .any(|folder| place.starts_with(folder));
        let only_for_tests = ["test", "/examples/"].iter().any(|part| place.contains(part));
        // The library presents the types of other crates under the same names.
        let is_facade = [
            "crates/ottla/src/facade/",
            "crates/library/src/",
            "crates/features/steps/src/blocking.rs",
        ]
        .iter()
        .any(|folder| place.starts_with(folder));
        // A section of the settings is named after the part that it configures.
        let has_sections = place.starts_with("crates/config/src/settings/");
        if !is_product || only_for_tests || is_facade || has_sections {
            continue;
        }
        let source = std::fs::read_to_string(root().join(&path))?;
        let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for name in product.lines().filter(is_wanted).filter_map(type_name) {
            found.entry(name.to_owned()).or_default().insert(place.clone().into_owned());
        }
    }
    Ok(found)
}

/// The name of the type that a line of formatted source begins.
fn type_name(line: &str) -> Option<&str> {
    // A public type may be indented, inside a macro.
    let item = match line.trim_start().strip_prefix("pub") {
        Some(rest) if rest.starts_with('(') => rest.split_once(") ")?.1,
        Some(rest) => rest.trim_start(),
        None => line,
    };
    let keywords = ["struct ", "enum ", "trait ", "type "];
    let name = keywords.iter().find_map(|keyword| item.strip_prefix(keyword))?;
    name.split(|c: char| !c.is_alphanumeric()).next().filter(|name| !name.is_empty())
}

#[test]
fn the_name_of_an_exported_type_has_one_meaning() -> Result<()> {
    let exported = types(|line| line.trim_start().starts_with("pub "))?;
    let several: BTreeMap<_, _> =
        exported.into_iter().filter(|(_, places)| places.len() > 1).collect();
    ensure!(several.is_empty(), "say in the name which one it is: {several:#?}");
    Ok(())
}

#[test]
fn the_glossary_names_types_that_exist() -> Result<()> {
    let types = types(|_| true)?;
    let glossary = std::fs::read_to_string(root().join("docs/glossary.md"))?;
    let mut named = 0;
    for row in glossary.lines().filter(|line| line.starts_with("| **")) {
        let in_code = row.rsplit('|').nth(1).context("a row without columns")?;
        for name in in_code.split('`').skip(1).step_by(2) {
            ensure!(types.contains_key(name), "docs/glossary.md: no type is called {name}\n{row}");
            named += 1;
        }
    }
    ensure!(named > 20, "the glossary names only {named} types");
    Ok(())
}
