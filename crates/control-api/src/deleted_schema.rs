//! The words by which an error of the schema registry names a deletion.

/// Brokers report the errors of clients with their texts. The observer looks for these words, so that its finding blames the
/// deletion and not the client.
#[derive(Clone, Copy, Debug)]
pub struct DeletedSchema;

impl DeletedSchema {
    /// Follows a schema or a version that a soft deletion hides.
    pub const SOFT: &str = "was soft-deleted";

    /// Follows an id or a GUID that may have existed. A permanent deletion leaves no trace.
    pub const PERMANENT: &str = "was deleted permanently, or never imported";
}
