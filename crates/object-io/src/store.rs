//! The contract between Ottla and an object store.

use std::fmt;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};

use crate::limits::SINGLE_DELETES_AT_ONCE;
use crate::{CloudStore, Payload, StoreError};

/// An object store: writes of whole objects under new keys, ranged reads, listings and deletes.
///
/// Keys are relative to the store's prefix: ASCII letters, digits, `.`, `_`, `-` and `/`, with no
/// empty component (see [`crate::keys`]).
///
/// A store from [`crate::open`] retries and hedges reads, and verifies their length. [`Store::put`]
/// is one attempt, because the next attempt needs a key of its own.
#[async_trait]
pub trait Store: Send + Sync + fmt::Debug + 'static {
    /// Writes an object in one attempt. After `Ok` the store durably holds exactly the payload's
    /// bytes; length and checksum are verified. After an error of kind [`RetryUnknown`] the object
    /// may exist, or appear later.
    ///
    /// The key must be new. A failed attempt counts as a use of its key.
    ///
    /// [`RetryUnknown`]: crate::StoreErrorKind::RetryUnknown
    async fn put(&self, key: &str, payload: Payload) -> Result<PutResult, StoreError>;

    /// Writes a small object unless its key exists. Returns `false` if it existed; the object is
    /// unchanged then, and may be from an earlier attempt without a response. After an error with an unknown outcome, a read of the key shows the winner.
    async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<bool, StoreError>;

    /// Reads all bytes of a range, or fails.
    async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
        cause: ReadCause,
    ) -> Result<Bytes, StoreError>;

    /// Reads a whole object of at most [`crate::limits::WHOLE_OBJECT_BYTES_MAX`].
    async fn get(&self, key: &str) -> Result<Bytes, StoreError>;

    /// Lists the objects in the folder `prefix`, in the order of their keys. More than
    /// [`crate::limits::LIST_ENTRIES_MAX`] are an error. A listing may be stale or incomplete, so
    /// no decision relies on it alone.
    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError>;

    /// A part of a listing of any length, from the token of the previous part on. [`crate::FolderListing`] follows the
    /// tokens. A store without pages returns all at once.
    async fn list_part(
        &self,
        prefix: &str,
        _token: Option<&str>,
    ) -> Result<ListedPart, StoreError> {
        Ok(ListedPart { objects: self.list(prefix).await?, next: None })
    }

    /// Deletes an object. Deleting a missing one succeeds.
    async fn delete(&self, key: &str) -> Result<(), StoreError>;

    /// How many objects one request deletes.
    fn deletes_at_once(&self) -> usize {
        1
    }

    /// Deletes objects, with as few requests as the store allows. Returns a result for each key, in
    /// their order. After an error no result is known, and the call can be repeated.
    async fn delete_many(&self, keys: &[String]) -> Result<DeleteResults, StoreError> {
        Ok(delete_each(self, keys).await)
    }

    /// Creates folders where the store has real ones. That makes the first write into each as cheap
    /// as later ones; correctness does not need it.
    async fn prepare(&self, folders: &[String]) -> Result<(), StoreError>;

    /// Whether requests cost money. The write path sends more and smaller objects to a store
    /// without charges.
    fn charges_for_requests(&self) -> bool;

    /// The bucket below this store; `None` for a directory, for memory and in simulations.
    fn cloud(&self) -> Option<&CloudStore> {
        None
    }
}

/// The results of a call that deletes many objects.
pub type DeleteResults = Vec<Result<(), StoreError>>;

/// Deletes objects with a request for each.
pub(crate) async fn delete_each<S: Store + ?Sized>(store: &S, keys: &[String]) -> DeleteResults {
    let deletes: Vec<_> = keys.iter().map(|key| store.delete(key)).collect();
    stream::iter(deletes).buffered(SINGLE_DELETES_AT_ONCE).collect().await
}

/// The result of a verified write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PutResult {
    /// The length of the stored object.
    pub bytes: u64,
}

/// A part of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedPart {
    /// Its objects, in the order of their keys.
    pub objects: Vec<ListedObject>,
    /// The token of the next part; `None` at the end.
    pub next: Option<String>,
}

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedObject {
    /// Its key.
    pub key: String,
    /// Its length in bytes.
    pub size: u64,
    /// The store's time of the write, in milliseconds since the Unix epoch.
    pub modified_ms: i64,
}

/// The reason of a read. Metrics count requests by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReadCause {
    /// A fetch near the end of its partition.
    Tail,
    /// A fetch of older data, with its read-ahead.
    CatchUp,
    /// A look-up of a record by its timestamp.
    Timestamp,
    /// An inspection of an object.
    Inspect,
    /// A merge of objects.
    Merge,
}

impl ReadCause {
    /// The cause as metrics show it.
    pub fn label(self) -> &'static str {
        match self {
            Self::Tail => "tail",
            Self::CatchUp => "catch_up",
            Self::Timestamp => "timestamp",
            Self::Inspect => "inspect",
            Self::Merge => "merge",
        }
    }
}
