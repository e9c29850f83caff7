//! The relay of a PostgreSQL outbox table: each committed row once, in commit order.
//!
//! The relay reads a logical replication slot, and appends the inserted rows to an ordered source. A row's position is the
//! LSN of its transaction's commit, and its number in that transaction
//! ([decision](../../../../docs/adr/2027-01-02-the-outbox-follows-the-commit-lsn.md)).
//!
//! # Order of effects
//!
//! 1. Ottla commits the records with their position.
//! 2. The archive has that position, so a restore keeps it.
//! 3. The rows are deleted, if the options say so.
//! 4. The slot is confirmed up to the position.
//!
//! After a crash the slot replays all that is not confirmed. The relay skips the rows up to the stored position, and
//! deletes them again. The slot never passes the stored position, not even while the table is idle. A slot beyond it
//! therefore proves a gap, and stops the relay. Before it skips a row, the relay proves that the slot replays the very
//! transaction that Ottla has.
//!
//! | Module | Task |
//! | --- | --- |
//! | `relay`, `status` | sessions and their repetition; the commands that only look |
//! | `first_start`, `existing` | the slot, and the rows that are older than it |
//! | `stream`, `decoder`, `kept_wal` | the loops of a session; its messages as records; the delay of its confirmations |
//! | `sink`, `refusals`, `report` | appends, dead letters, and the status that is stored with them |
//! | `history`, `setup` | whether the database continues the stored position; the faults of its set-up |
//! | `mapping`, `position`, `options` | a row as a record; values |
//! | `postgres` | addresses, logins and messages of PostgreSQL |

#[cfg(feature = "cli")]
mod cli;
mod decoder;
mod error;
mod existing;
mod first_start;
mod history;
mod kept_wal;
mod limits;
mod mapping;
mod options;
mod position;
mod postgres;
mod refusals;
mod relay;
mod report;
mod setup;
mod sink;
mod status;
mod stream;

#[cfg(feature = "cli")]
pub use cli::CLI;
pub use error::{OutboxError, OutboxErrorKind};
pub use options::{ExistingRows, HeaderColumn, OutboxColumns, RelayOptions, TopicTemplate};
pub use postgres::DatabaseAddress;
pub use relay::run_relay;
pub use status::{RelayStatus, check_database, check_skipped_rows, relay_status};
