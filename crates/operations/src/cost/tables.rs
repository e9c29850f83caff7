//! The storage of Iceberg tables, from the reports of their writers.

use std::collections::BTreeMap;

use ottla_control_api::{DocumentRead, TableRecord, TypedCalls as _, queries};
use ottla_format::feature_level::DOCUMENTS_FROM;
use ottla_model::TopicName;

use super::{CostLine, GIB, TABLE_CAUSE};
use crate::access::ControlAccess;
use crate::error::OperationError;

/// One line for each name of a table with files. It includes the dropped tables of that name.
pub(super) async fn stored_tables(access: &ControlAccess) -> Result<Vec<CostLine>, OperationError> {
    let mut by_name: BTreeMap<TopicName, u64> = BTreeMap::new();
    let mut read = DocumentRead { range: TableRecord::all(), after: None };
    let mut has_more = access.control.feature_level().await? >= DOCUMENTS_FROM;
    while has_more {
        let page = access.control.ask(queries::documents(vec![read.clone()])).await?;
        for entry in page.found.iter().flatten() {
            read.after = Some(entry.key.clone());
            let Some(table) = TableRecord::decode(&entry.value) else { continue };
            let bytes = by_name.entry(table.name.clone()).or_default();
            *bytes = bytes.saturating_add(table.stored_bytes());
        }
        has_more = page.is_cut;
    }
    let line = |(name, bytes): (TopicName, u64)| CostLine {
        item: "storage",
        cause: format!("{TABLE_CAUSE}{name}"),
        per_month: bytes as f64 / GIB,
        cost: 0.0,
    };
    Ok(by_name.into_iter().filter(|(_, bytes)| *bytes > 0).map(line).collect())
}
