//! The requests about quotas.

use std::collections::BTreeMap;

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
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
