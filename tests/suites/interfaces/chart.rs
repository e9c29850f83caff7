//! The values of the Helm chart, and their schema.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::listing::{Listing, below};
use super::schema::{SchemaComparison, Writer, compact};
use super::{check, read};

const VALUES: &str = "deploy/helm/ottla/values.yaml";
const SCHEMA: &str = "deploy/helm/ottla/values.schema.json";

/// The path and the type of each default. The file has each value as JSON on the line of its key.
fn values(text: &str) -> Result<Listing> {
    let mut listing = Listing::default();
    // The paths of the maps around a line.
    let mut parents = vec![String::new()];
    for line in text.lines() {
        let entry = line.trim_start();
        if entry.is_empty() || entry.starts_with('#') {
            continue;
        }
        let (key, value) = entry.split_once(':').with_context(|| format!("no key in {line}"))?;
        parents.truncate(1 + (line.len() - entry.len()) / 2);
        let path = below(parents.last().context("no parent")?, key);
        let value = if value.is_empty() { json!({}) } else { serde_json::from_str(value)? };
        listing.add_json("values", &path, &value);
        parents.push(path);
    }
    Ok(listing)
}

/// A new value must not be required: `helm upgrade --reuse-values` does not add its default.
fn schema_breaks(released: &str, present: &str) -> Result<Vec<String>> {
    let released: Value = serde_json::from_str(released)?;
    let present: Value = serde_json::from_str(present)?;
    SchemaComparison::new(&released, &present, Writer::User).breaks("", &released, &present)
}

#[test]
fn the_chart_keeps_its_values() -> Result<()> {
    values(&read(VALUES)?)?.check("chart/values.txt")
}

#[test]
fn the_schema_of_the_chart_accepts_released_values() -> Result<()> {
    let present = compact(&serde_json::from_str(&read(SCHEMA)?)?);
    check("chart/values.schema.json", &present, schema_breaks)
}

#[test]
fn a_renamed_value_is_named() -> Result<()> {
    let text = read(VALUES)?;
    let renamed = values(&text.replace("azureAccount:", "account:"))?;
    assert_eq!(
        values(&text)?.missing_in(&renamed),
        ["values: objectStore.azureAccount is missing"]
    );
    let schema = read(SCHEMA)?;
    assert_eq!(
        schema_breaks(&schema, &schema.replace("\"azureAccount\"", "\"account\""))?,
        ["objectStore.azureAccount is missing", "objectStore.account is now required"]
    );
    Ok(())
}
