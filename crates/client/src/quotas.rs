//! The requests about quotas.

use std::collections::BTreeMap;
use std::net::IpAddr;

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use ottla_config::{parse_integer, parse_size};
use serde::Serialize;

use crate::cluster::{ClusterClient, check_code};
use crate::failure::Failure;
use crate::kafka::text;

const VERSION: i16 = 1;

/// Kafka's ways to match a part of an entity.
const MATCH_NAME: i8 = 0;
const MATCH_DEFAULT: i8 = 1;

/// The command that shows the quotas.
pub const LIST: &str = "ottla quota list";

/// Names by their types. `None` is the default entity.
pub type EntityParts = BTreeMap<String, Option<String>>;

/// Quotas of one entity.
#[derive(Clone, Debug, Serialize)]
pub struct QuotaRow {
    /// The clients.
    pub entity: EntityParts,
    /// The limits, by name.
    pub quotas: BTreeMap<String, f64>,
}

/// The entities with these parts. `strict`: and with no other.
pub async fn quotas(
    client: &mut ClusterClient,
    parts: &EntityParts,
    strict: bool,
) -> Result<Vec<QuotaRow>, Failure> {
    let components = parts.iter().map(|(kind, name)| {
        ComponentData::default()
            .with_entity_type(text(kind))
            .with_match_type(if name.is_some() { MATCH_NAME } else { MATCH_DEFAULT })
            .with_match(name.as_deref().map(text))
    });
    let request = DescribeClientQuotasRequest::default().with_components(components.collect());
    let response = client.read(VERSION, &request.with_strict(strict)).await?;
    check_code("cannot read the quotas", response.error_code, &response.error_message)?;
    let rows = response.entries.into_iter().flatten().map(|entry| QuotaRow {
        entity: (entry.entity.into_iter())
            .map(|part| (part.entity_type.to_string(), part.entity_name.map(|it| it.to_string())))
            .collect(),
        quotas: entry.values.into_iter().map(|one| (one.key.to_string(), one.value)).collect(),
    });
    let mut rows: Vec<QuotaRow> = rows.collect();
    rows.sort_by(|a, b| a.entity.cmp(&b.entity));
    Ok(rows)
}

/// The request that sets the quotas of a row, or that deletes them.
pub fn alteration(row: &QuotaRow, remove: bool) -> AlterClientQuotasRequest {
    let entity = row.entity.iter().map(|(kind, name)| {
        EntityData::default()
            .with_entity_type(text(kind))
            .with_entity_name(name.as_deref().map(text))
    });
    let operations = row.quotas.iter().map(|(name, value)| {
        OpData::default().with_key(text(name)).with_value(*value).with_remove(remove)
    });
    let entry = EntryData::default().with_entity(entity.collect()).with_ops(operations.collect());
    AlterClientQuotasRequest::default().with_entries(vec![entry])
}

/// Sends a change of the entity `target`.
pub async fn alter(
    client: &mut ClusterClient,
    target: &str,
    request: &AlterClientQuotasRequest,
) -> Result<(), Failure> {
    let response = client.change(VERSION, request, LIST).await?;
    let result =
        response.entries.first().ok_or_else(|| Failure::new("the broker reports no result"))?;
    check_code(target, result.error_code, &result.error_message)
}

/// The types of the parts of an entity.
pub const TYPES: [&str; 3] = ["user", "client-id", "ip"];

const QUOTAS: [&str; 5] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];

/// Kafka's name of a quota, from any of its spellings.
pub fn quota_name(text: &str) -> Result<String, Failure> {
    let name = text.trim().to_ascii_lowercase().replace(['-', '.'], "_");
    let unknown =
        || Failure::of_usage(&format!("unknown quota {text}; expected {}", QUOTAS.join(", ")));
    QUOTAS.contains(&name.as_str()).then_some(name).ok_or_else(unknown)
}

/// The name of a part of an entity, or the word for its default.
pub fn shown_name(name: Option<&str>) -> &str {
    name.unwrap_or("<default>")
}

/// An entity for people.
pub fn entity_text(parts: &EntityParts) -> String {
    let parts =
        parts.iter().rev().map(|(kind, name)| format!("{kind}={}", shown_name(name.as_deref())));
    parts.collect::<Vec<_>>().join(",")
}

/// Parses `QUOTA=VALUE`.
pub fn assignment(text: &str) -> Result<(String, f64), Failure> {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    let (name, value) = (quota_name(name)?, value.trim().trim_end_matches("/s"));
    let number = match value.parse::<f64>() {
        Err(_) if name.ends_with("byte_rate") => parse_size(value).ok().map(|size| size.0 as f64),
        Err(_) if name.ends_with("percentage") => value.trim_end_matches('%').parse().ok(),
        Err(_) => parse_integer(value).map(|number| number as f64),
        Ok(number) => Some(number),
    };
    match number.filter(|number| number.is_finite() && *number > 0.0) {
        Some(number) => Ok((name, number)),
        None => Err(Failure::of_usage(&format!(
            "{text}: expected a number above 0; `ottla quota delete` removes a limit"
        ))),
    }
}

/// The parts of an entity from `TYPE=NAME` texts and from the types with a default. There may be none.
pub fn entity_parts(names: &[String], defaults: &[String]) -> Result<EntityParts, Failure> {
    let mut parts = EntityParts::new();
    let names = names.iter().map(|part| part.split_once('=').unwrap_or((part, "")));
    let defaults = defaults.iter().map(|kind| (kind.as_str(), None));
    for (kind, name) in names.map(|(kind, name)| (kind, Some(name))).chain(defaults) {
        let kind = match kind.to_ascii_lowercase().replace('_', "-").trim_end_matches('s') {
            "client" => "client-id".to_owned(),
            kind => kind.to_owned(),
        };
        if !TYPES.contains(&kind.as_str()) || name == Some("") {
            return Err(Failure::of_usage(
                "expected --name TYPE=NAME or --default TYPE, with the TYPE user, client-id or ip",
            ));
        }
        let address = name.filter(|_| kind == "ip").and_then(|name| name.parse::<IpAddr>().ok());
        let name = address.map(|address| address.to_string()).or(name.map(str::to_owned));
        if parts.insert(kind, name).is_some() {
            return Err(Failure::of_usage("an entity has each type once; repeat the command"));
        }
    }
    Ok(parts)
}
