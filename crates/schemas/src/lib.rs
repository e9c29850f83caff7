//! Avro, Protobuf and JSON Schema: parsing, compatibility, and the records that a schema describes.
//!
//! This crate does no I/O and reads no clock. A caller passes the text of every referenced schema,
//! so a reference never causes a request or opens a file. Work is counted in steps of a
//! [`WorkBudget`], so every broker accepts and refuses the same input.

mod budget;
mod error;
mod format;
mod incompatibility;
pub mod json;
pub mod limits;
mod payload;

pub use budget::{BudgetExceeded, WorkBudget};
pub use error::{PayloadError, SchemaError};
pub use format::{ReferencedSchema, SchemaFormat};
pub use incompatibility::Incompatibility;
pub use payload::{EncodedPayload, SchemaKey, SchemaPayload};
