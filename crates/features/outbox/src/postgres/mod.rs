//! A client of PostgreSQL with what the relay needs: simple queries, and the stream of a logical slot.

mod address;
mod charset;
mod connection;
mod login;
mod messages;
mod primary;
mod tls;

pub use address::DatabaseAddress;
pub(crate) use connection::{DatabaseConnection, text_of};
pub(crate) use login::{ConnectionPurpose, RELAY_APPLICATION, connect};
pub(crate) use messages::{BINARY_TYPE, ColumnValues, SentColumn, SlotMessage, standby_status};
pub(crate) use postgres_protocol::escape::{escape_identifier, escape_literal};
pub(crate) use primary::{ChosenServer, connect_to_primary};
