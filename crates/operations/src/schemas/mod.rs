//! The work on a schema registry: lists, registrations, deletions, and the import of another registry.

mod change;
mod import;
mod level;
mod listing;
mod source_text;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_client::failure::Failure;
use ottla_client::limits::REGISTRY_REQUESTS_MAX;

pub use change::{SchemaRegistration, SubjectDeletion, register_schema};
pub use import::{ImportConflict, ImportOptions, SchemaImportReport, import_registry};
pub use level::SubjectLevel;
pub use listing::{SubjectRow, SubjectVersionRow, list_subjects, list_versions};
pub use source_text::{
    COMPATIBILITY_LEVELS, compatibility_level, read_schema_file, schema_of_text, schema_type,
};

/// Runs requests side by side, and returns their results in order. The first failure ends all.
pub(crate) async fn concurrently<T>(
    requests: impl IntoIterator<Item = impl Future<Output = Result<T, Failure>>>,
) -> Result<Vec<T>, Failure> {
    stream::iter(requests).buffered(REGISTRY_REQUESTS_MAX).try_collect().await
}
