//! The schemas of a manifest: their entries, their export, and their plan.
//!
//! An entry declares that a live version of a subject has this schema. Ids and version numbers are
//! the registry's own, so `version` in an entry only orders the entries and lets references name it.

mod entry;
mod export;
mod plan;

pub use entry::{DeclaredSchemas, SchemaEntry};
pub use export::export_schemas;
pub use plan::SchemaPlan;
