//! Deletes of many objects with one request.

use std::panic::AssertUnwindSafe;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore};

use super::classify::classify;
use super::client::checked_path;
use crate::{DeleteResults, StoreError};

/// Deletes as many objects as one request of the client can hold. Returns a result for each key, in order.
pub(super) async fn delete(
    client: &dyn ObjectStore,
    keys: &[String],
) -> Result<DeleteResults, StoreError> {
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
