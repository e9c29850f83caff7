//! The table of rows and the error table, during one turn.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::TableRecord;
use ottla_control_api::topic_configs::TableMode;
use ottla_control_api::view::TopicInfo;
use ottla_iceberg_format::{IcebergError, IcebergResult, IcebergTable};
use ottla_model::TimestampMs;

use crate::folder::TableRole;
use crate::limits::ERROR_SNAPSHOTS_MAX;
use crate::node::TableNode;
use crate::positions::TablePositions;
use crate::rejected::{ListedErrors, error_columns};
use crate::rows::first_columns;
use crate::usage::TableUsage;

pub struct OpenTables {
    pub rows: IcebergTable,
    /// `None` until this turn needs it.
    errors: Option<IcebergTable>,
    usage: Arc<TableUsage>,
}

impl OpenTables {
    /// Creates the table of rows if a topic needs it.
    pub async fn open(
        node: &TableNode,
        record: &TableRecord,
        usage: &Arc<TableUsage>,
        written: Option<(&TopicInfo, TableMode)>,
    ) -> IcebergResult<Option<Self>> {
        let parts = || node.table_parts(record, TableRole::Rows, usage);
        let rows = match (IcebergTable::open(parts()?).await?, written) {
            (Some(rows), _) => rows,
            (None, _) if record.status.committed_at.is_some() => {
                return Err(IcebergError::invalid(
                    "another program has removed the table: drop it here too, and set its mode again",
                ));
            }
            (None, Some((topic, mode))) => {
                let partitions = node.partitions(topic.id).await?;
                let properties = TablePositions::first(topic, &partitions, 0).properties();
                IcebergTable::create(parts()?, &first_columns(mode), properties).await?
            }
            (None, None) => return Ok(None),
        };
        Ok(Some(Self { rows, errors: None, usage: Arc::clone(usage) }))
    }

    pub async fn errors(
        &mut self,
        node: &TableNode,
        record: &TableRecord,
    ) -> IcebergResult<&mut IcebergTable> {
        let parts = || node.table_parts(record, TableRole::Errors, &self.usage);
        let open = match self.errors.take() {
            None => IcebergTable::open(parts()?).await?,
            open => open,
        };
        let errors = match open {
            Some(errors) => errors,
            None => IcebergTable::create(parts()?, &error_columns(), BTreeMap::new()).await?,
        };
        let errors = self.errors.insert(errors);
        errors.keep_snapshots(ERROR_SNAPSHOTS_MAX);
        Ok(errors)
    }

    /// Gives the error table the files that the last commit of rows has listed.
    pub async fn append_errors(
        &mut self,
        node: &TableNode,
        record: &TableRecord,
    ) -> IcebergResult<()> {
        let listed = ListedErrors::of(&self.rows)?;
        // The total of a table from Ottla 0.4.0 begins with the rows that its error table has.
        if listed.files.is_empty() && listed.total_rows().is_some() {
            return Ok(());
        }
        listed.append_to(self.errors(node, record).await?).await
    }

    /// Requires a call of [`Self::append_errors`] since the last commit of rows.
    pub fn note_totals(&self, record: &mut TableRecord) -> IcebergResult<()> {
        let totals = self.rows.totals();
        let status = &mut record.status;
        status.rows = totals.rows;
        status.files = totals.files;
        status.bytes = totals.bytes;
        status.committed_at = totals.last_commit_ms.map(TimestampMs);
        let listed = ListedErrors::of(&self.rows)?;
        if listed.number > 0 {
            let present = self.errors.as_ref().map(|errors| errors.totals().rows);
            status.error_rows = listed.total_rows().or(present.max(status.error_rows));
        }
        Ok(())
    }
}
