//! The wait for the database's synchronous standbys.
//!
//! A slot sends a commit as soon as the primary has flushed it. A promotion would lose that commit, and with it the stored
//! position. So the relay commits an empty transaction of its own before it stores a position. PostgreSQL acknowledges that
//! commit when its standbys have all earlier WAL, by whichever rule `synchronous_standby_names` has. This needs no right.

use std::pin::pin;

use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use crate::error::OutboxResult;
use crate::limits::IDLE_INTERVAL;
use crate::options::RelayOptions;
use crate::position::{CommitMark, Lsn};
use crate::postgres::{
    ConnectionPurpose, DatabaseAddress, DatabaseConnection, RELAY_APPLICATION, connect,
    escape_literal, text_of,
};
use crate::sink::RelaySink;

/// Only a commit that has written WAL waits. The rollback hides the message from the readers of other slots.
const EMPTY_COMMIT: &str = "
BEGIN; SET LOCAL synchronous_commit = on; SAVEPOINT hidden;
SELECT pg_current_wal_flush_lsn(), current_setting('synchronous_standby_names'), pg_logical_emit_message(true, 'ottla', '');
ROLLBACK TO hidden; COMMIT";

/// Its first two columns, for a database that has had no synchronous standby.
const WITHOUT_COMMIT: &str =
    "SELECT pg_current_wal_flush_lsn(), current_setting('synchronous_standby_names')";

const WAITING: &str = "waiting for the database's synchronous standby, which lacks the next rows";

/// A connection for those commits. They can wait for hours, so they share it with no other query.
pub(crate) struct StandbyBarrier {
    connection: Mutex<DatabaseConnection>,
    statements: String,
    /// The standbys have the WAL up to here.
    replicated: watch::Sender<Lsn>,
    /// Whether `synchronous_standby_names` was set when it was last read.
    is_synchronous: watch::Sender<bool>,
}

impl StandbyBarrier {
    /// Connects, and ends the commit of an earlier session. A server process that waits does not notice a closed connection.
    pub async fn open(server: &DatabaseAddress, options: &RelayOptions) -> OutboxResult<Self> {
        let mut connection = connect(server, ConnectionPurpose::Queries).await?;
        let label = format!("/* {} */", options.slot());
        let earlier = format!(
            "FROM pg_stat_activity WHERE usename = session_user AND wait_event = 'SyncRep' \
             AND starts_with(query, {})",
            escape_literal(&label)
        );
        if connection.exists(&format!("SELECT {earlier}")).await? {
            connection.query(&format!("SELECT pg_terminate_backend(pid) {earlier}")).await?;
        }
        let statements = label + EMPTY_COMMIT;
        Ok(Self {
            connection: Mutex::new(connection),
            statements,
            replicated: watch::Sender::default(),
            is_synchronous: watch::Sender::default(),
        })
    }

    /// Waits until the standbys have all WAL up to a mark that the server has sent. The relay's status says so meanwhile.
    ///
    /// Returns `synchronous_standby_names`, unless an earlier commit has covered the mark.
    pub async fn pass(
        &self,
        mark: CommitMark,
        sink: &mut RelaySink<'_>,
    ) -> OutboxResult<Option<String>> {
        if mark <= CommitMark::before(*self.replicated.borrow()) {
            return Ok(None);
        }
        let mut commit = pin!(self.commit());
        loop {
            let outcome = timeout(IDLE_INTERVAL, &mut commit).await.ok();
            let failure = outcome.is_none().then(|| WAITING.to_owned());
            sink.sighting.send_modify(|sighting| sighting.failure = failure);
            if let Some(outcome) = outcome {
                return outcome.map(Some);
            }
            tracing::warn!("{WAITING}");
            sink.report().await?;
        }
    }

    /// Waits until the standbys have all present WAL. Returns `synchronous_standby_names`.
    pub async fn commit(&self) -> OutboxResult<String> {
        let mut connection = self.connection.lock().await;
        loop {
            let commits = *self.is_synchronous.borrow();
            let rows = match commits {
                true => connection.long_query(&self.statements).await?,
                false => connection.query(WITHOUT_COMMIT).await?,
            };
            let names: String = text_of(&rows, 1)?;
            self.is_synchronous.send_replace(!names.is_empty());
            if commits || names.is_empty() {
                self.replicated.send_replace(text_of(&rows, 0)?);
                return Ok(names);
            }
        }
    }
}

/// Whether a value of `synchronous_standby_names` lets the relay's own connection count as a standby.
pub(crate) fn lists_relay(names: &str) -> bool {
    names.contains('*') || names.to_ascii_lowercase().contains(&format!("\"{RELAY_APPLICATION}\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_or_its_own_name_lists_the_relay() {
        for names in ["*", "ANY 2 (a, *)", "\"*\"", "FIRST 1 (\"Ottla Outbox\", b)"] {
            assert!(lists_relay(names), "{names}");
        }
        for names in ["", "ottla, outbox", "ANY 1 (a, b)"] {
            assert!(!lists_relay(names), "{names}");
        }
    }
}
