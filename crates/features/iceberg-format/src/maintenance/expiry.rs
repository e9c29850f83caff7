//! Drops whole files whose rows are all old, by the upper bounds in their manifests.

use std::collections::{BTreeMap, BTreeSet};

use super::RowExpiry;
use crate::error::{IcebergError, IcebergResult};
use crate::limits::{MANIFESTS_PER_STEP_MAX, REWRITTEN_ENTRIES_MAX};
use crate::manifest::ManifestReading;
use crate::schema::{IcebergType, LeafKind, walk};
use crate::table::{IcebergTable, SnapshotPlan};

#[derive(Debug, Default)]
pub(super) struct ExpiryMemory {
    /// The column's name, and its field id if it is fit.
    column: (String, Option<i32>),
    /// The lowest upper bound in each manifest that was read, by URI. A manifest never changes.
    earliest: BTreeMap<String, i64>,
}

impl IcebergTable {
    /// The field id of the column by which rows expire.
    pub(super) fn expiry_column(&self, expiry: &RowExpiry) -> Option<i32> {
        let mut id = None;
        walk(&self.fields, "", &mut |name, field| {
            if let IcebergType::Leaf(kind) = field.kind
                && name == expiry.column
                && (kind.is_timestamp() || kind == LeafKind::Date)
            {
                id = Some(field.id);
            }
        });
        id
    }

    /// True if it has committed, or has more manifests to read.
    pub(super) async fn expire_rows(
        &mut self,
        expiry: &RowExpiry,
        memory: &mut ExpiryMemory,
    ) -> IcebergResult<bool> {
        let time_column = self.expiry_column(expiry);
        let column = (expiry.column.clone(), time_column);
        if memory.column != column {
            *memory = ExpiryMemory { column, earliest: BTreeMap::new() };
            if time_column.is_none() {
                let name = &expiry.column;
                return Err(IcebergError::invalid(format!(
                    "rows cannot expire: the table has no column {name} of timestamps or dates"
                )));
            }
        }
        if time_column.is_none() {
            return Ok(false);
        }
        let manifests = self.manifests().await?;
        let current: BTreeSet<&String> = manifests.iter().map(|listed| &listed.uri).collect();
        memory.earliest.retain(|uri, _| current.contains(uri));
        let mut plan = SnapshotPlan::default();
        let mut reads = 0;
        let mut rewritten_entries = 0;
        for listed in manifests.iter().rev() {
            let is_young = |earliest: &i64| *earliest >= expiry.before_micros;
            if memory.earliest.get(&listed.uri).is_some_and(is_young)
                || self.rewritable_spec(listed).is_none()
            {
                continue;
            }
            if reads == MANIFESTS_PER_STEP_MAX || rewritten_entries >= REWRITTEN_ENTRIES_MAX {
                break;
            }
            reads += 1;
            let reading = ManifestReading { time_column, ..ManifestReading::default() };
            let entries = self.read_manifest(listed, reading).await?;
            let earliest = entries.iter().filter_map(|entry| entry.newest_time).min();
            memory.earliest.insert(listed.uri.clone(), earliest.unwrap_or(i64::MAX));
            for entry in entries {
                if entry.newest_time.is_some_and(|newest| newest < expiry.before_micros) {
                    plan.removed.insert(entry.uri);
                    if plan.rewritten.insert(listed.uri.clone()) {
                        rewritten_entries += listed.live_files();
                    }
                }
            }
        }
        if plan.removed.is_empty() {
            return Ok(reads == MANIFESTS_PER_STEP_MAX);
        }
        self.commit(&plan).await?;
        Ok(true)
    }
}
