//! The checks that a streaming relay repeats.

use ottla_model::human_bytes;
use tokio::sync::Mutex;

use crate::error::{OutboxError, OutboxResult};
use crate::history::{check_origin, origin_on};
use crate::limits::RETAINED_WARNING_BYTES;
use crate::monitor::RelayMonitor;
use crate::options::RelayOptions;
use crate::partitions::check_partitions;
use crate::position::TableOrigin;
use crate::postgres::{DatabaseConnection, connect_to_primary};
use crate::report::SharedSighting;
use crate::setup::DatabaseSetup;
use crate::warnings::warnings_of;

/// The inspections of one session.
pub(crate) struct SessionInspector<'a> {
    pub options: &'a RelayOptions,
    pub origin: TableOrigin,
    pub queries: &'a Mutex<DatabaseConnection>,
    pub sighting: &'a SharedSighting,
    pub monitor: &'a RelayMonitor,
    /// The retained WAL at the last warning about it.
    pub warned_bytes: u64,
}

impl SessionInspector<'_> {
    /// Fails if rows may be missing from the slot, or if another host has become the primary.
    pub async fn inspect(&mut self) -> OutboxResult<DatabaseSetup> {
        let options = self.options;
        if options.database.has_several_hosts()
            && let Ok(primary) = Box::pin(connect_to_primary(&options.database)).await
            && primary.timeline > self.origin.timeline
        {
            return Err(OutboxError::transient(format!("{} is promoted", primary.address)));
        }
        let mut queries = self.queries.lock().await;
        let setup = DatabaseSetup::inspect(&mut queries, options).await?;
        check_origin(&self.origin, &origin_on(self.origin, &setup), options)?;
        let earlier = self.sighting.borrow().memo.clone();
        let memo = check_partitions(&mut queries, &setup.table, earlier.as_ref(), options).await?;
        self.sighting.send_modify(|sighting| {
            sighting.wal_end = Some(setup.server.wal_end);
            sighting.memo = Some(memo);
        });
        self.monitor.note_setup(&setup, warnings_of(&setup, options));
        self.warn_of_retained_wal(setup.retained_bytes().unwrap_or(0));
        Ok(setup)
    }

    fn warn_of_retained_wal(&mut self, retained: u64) {
        self.warned_bytes = retained.min(self.warned_bytes);
        if retained >= self.warned_bytes + RETAINED_WARNING_BYTES {
            let slot = self.options.slot();
            let size = human_bytes(retained);
            tracing::warn!("slot {slot} retains {size} of WAL; see `ottla outbox status`");
            self.warned_bytes = retained;
        }
    }
}
