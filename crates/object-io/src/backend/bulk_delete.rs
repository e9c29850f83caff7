//! Deletes of many objects with one request.
//!
//! Not every compatible service has DeleteObjects, and each says so in its own way. A store lacks it if it refuses that
//! request and accepts a single delete.

use std::panic::AssertUnwindSafe;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::classify::classify;
use super::client::checked_path;
use crate::limits::BULK_DELETES_RETRIED_AFTER;
use crate::{DeleteResults, Store, StoreError, StoreErrorKind};

/// A client that sends DeleteObjects, for as long as the store accepts it.
pub(super) struct BulkDeletes {
    client: Box<dyn ObjectStore>,
    refused_at: Mutex<Option<Instant>>,
}

impl BulkDeletes {
    pub(super) fn new(client: impl ObjectStore) -> Self {
        Self { client: Box::new(client), refused_at: Mutex::default() }
    }

    pub(super) fn is_usable(&self) -> bool {
        self.refused_at.lock().is_none_or(|refused| refused.elapsed() >= BULK_DELETES_RETRIED_AFTER)
    }

    /// Deletes the objects. An error of kind `Invalid` tells the caller to delete them one by one.
    pub(super) async fn delete(
        &self,
        keys: &[String],
        single: &dyn Store,
    ) -> Result<DeleteResults, StoreError> {
        let deleted = delete(&*self.client, keys).await;
        let (Err(error), Some(key)) = (&deleted, keys.first()) else { return deleted };
        let may_pass = matches!(error.kind(), StoreErrorKind::Retry | StoreErrorKind::RetryUnknown);
        if may_pass || single.delete(key).await.is_err() {
            return deleted;
        }
        if self.refused_at.lock().replace(Instant::now()).is_none() {
            tracing::info!(%error, "the store refuses DeleteObjects; deleting objects one by one");
        }
        Err(StoreError::Invalid { key: key.clone(), reason: error.to_string() })
    }
}

/// Deletes as many objects as one request of the client can hold. Returns a result for each key, in order.
async fn delete(client: &dyn ObjectStore, keys: &[String]) -> Result<DeleteResults, StoreError> {
    let paths = keys.iter().map(|key| checked_path(key)).collect::<Result<Vec<Path>, _>>()?;
    let Some(first) = paths.first() else { return Ok(Vec::new()) };
    let locations = stream::iter(paths.clone()).map(Ok).boxed();
    let request = client.delete_stream(locations).collect::<Vec<_>>();
    // The client panics when the answer names a key that it did not send.
    let Ok(deleted) = AssertUnwindSafe(request).catch_unwind().await else {
        let reason = "the answer names an object that was not to be deleted".to_owned();
        return Err(StoreError::OutcomeUnknown { key: first.to_string(), reason });
    };
    if deleted.len() != paths.len() {
        let failed = deleted.into_iter().find_map(Result::err);
        let error = failed.map(|error| classify(first, &with_path(error, first)));
        return Err(error.unwrap_or_else(|| StoreError::OutcomeUnknown {
            key: first.to_string(),
            reason: "the response does not list every object".to_owned(),
        }));
    }
    let result = |(path, deleted): (&Path, Result<Path, Error>)| match deleted {
        Ok(_) => Ok(()),
        // Some services report an object that is gone already.
        Err(error) if error.to_string().contains("NoSuchKey") => Ok(()),
        Err(error) => Err(classify(path, &error)),
    };
    Ok(paths.iter().zip(deleted).map(result).collect())
}

/// The error with one path. That of a refused request names all objects.
fn with_path(error: Error, path: &Path) -> Error {
    let path = path.to_string();
    match error {
        Error::NotFound { source, .. } => Error::NotFound { path, source },
        Error::PermissionDenied { source, .. } => Error::PermissionDenied { path, source },
        Error::Unauthenticated { source, .. } => Error::Unauthenticated { path, source },
        Error::AlreadyExists { source, .. } => Error::AlreadyExists { path, source },
        Error::Precondition { source, .. } => Error::Precondition { path, source },
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_of_a_refused_request_names_one_object() {
        let keys: Vec<String> = (0..1_000).map(|at| format!("cluster/wal/{at}")).collect();
        let (path, first) = (keys.join(","), Path::from("cluster/wal/0"));
        let refused = Error::PermissionDenied { path, source: "AccessDenied".into() };
        let text = classify(&first, &with_path(refused, &first)).to_string();
        assert!(text.contains("AccessDenied") && text.len() < 400, "{text}");
    }
}
