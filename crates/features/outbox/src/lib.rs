//! The relay of a PostgreSQL outbox table: each committed row once, in commit order.
//!
//! The relay reads a logical replication slot, and appends the inserted rows to an ordered source. A row's position is the
//! LSN of its transaction's commit, and its number in that transaction
//! ([decision](../../../../docs/adr/2027-01-02-the-outbox-follows-the-commit-lsn.md)).
//!
//! # Order of effects
//!
//! 1. The database's synchronous standbys have the rows.
//! 2. Ottla commits the records with their position.
//! 3. The archive has that position, so a restore keeps it.
//! 4. The rows are deleted, if the options say so.
//! 5. The slot is confirmed up to the position.
//!
//! After a crash the slot replays all that is not confirmed. The relay skips the rows up to the stored position, and
//! deletes them again. The slot never passes the stored position, not even while the table is idle. A slot beyond it
//! therefore proves a gap, and stops the relay. Before it skips a row, the relay proves that the slot replays the very
//! transaction that Ottla has.
//!
//! | Module | Task |
//! | --- | --- |
//! | `relay`, `monitor` | sessions and their repetition; the probe and the metrics |
//! | `status`, `rehearsal`, `warnings` | the commands that only look; the rows that would stop a relay; risks |
//! | `first_start`, `existing` | the slot, and the rows that are older than it |
//! | `stream`, `inspector`, `decoder`, `moves` | the loops of a session; its messages as records |
//! | `barrier`, `feedback`, `kept_wal` | the wait for standbys; confirmations that replace no standby; their delay |
//! | `sink`, `refusals`, `report`, `memo` | appends, dead letters, and the note that is stored with them |
//! | `history`, `partitions`, `rivals` | whether the database and the flags continue the stored position |
//! | `setup` | the faults of the database's set-up |
//! | `mapping`, `position`, `options` | a row as a record; values |
//! | `postgres` | addresses, logins and messages of PostgreSQL |

mod barrier;
#[cfg(feature = "cli")]
mod cli;
mod decoder;
mod error;
mod existing;
mod feedback;
mod first_start;
mod history;
mod inspector;
mod kept_wal;
mod limits;
mod mapping;
mod memo;
mod monitor;
mod moves;
mod options;
mod partitions;
mod position;
mod postgres;
mod refusals;
mod rehearsal;
mod relay;
mod report;
mod rivals;
mod setup;
mod sink;
mod status;
mod stream;
mod warnings;

#[cfg(feature = "cli")]
pub use cli::CLI;
pub use error::{OutboxError, OutboxErrorKind};
pub use monitor::RelayMonitor;
pub use options::{ExistingRows, HeaderColumn, OutboxColumns, RelayOptions, TopicTemplate};
pub use postgres::DatabaseAddress;
pub use rehearsal::{PendingTopic, PendingTopics};
pub use relay::run_relay;
pub use status::{CheckedDatabase, RelayStatus};
