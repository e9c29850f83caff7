//! A verified write.
//!
//! A write succeeds only with evidence that the store holds its bytes. The evidence is a checksum that the store is
//! shown to check, or else a read of the object. A response that contradicts the probe falls back to the read.
//!
//! Records get one attempt, because their writers choose a new key and adapt their pace. Other objects have fixed keys.
//! Their write is repeated here after throttling, a conflict or damage. A create that stored damaged bytes owns its key,
//! so the repetition overwrites them.

use std::sync::atomic::Ordering;

use object_store::path::Path;
use object_store::{HeaderMap, PutMode};
use ottla_env::spawn_blocking;

use super::CloudStore;
use super::checksum::UploadChecksum;
use crate::backend::classify::WriteFailure;
use crate::backend::client::checked_path;
use crate::limits::{BUFFERED_BODY_BYTES_MAX, CHECKSUM_INLINE_BYTES_MAX, FIXED_KEY_ATTEMPTS_MAX};
use crate::{Payload, StoreError, StoreErrorKind, keys};

impl CloudStore {
    /// Returns `false` if a create finds its key.
    pub(super) async fn write(
        &self,
        key: &str,
        payload: &Payload,
        mut mode: PutMode,
    ) -> Result<bool, StoreError> {
        let (path, area) = (checked_path(key)?, keys::area(key));
        // A health probe reports each refusal.
        let is_repeated = !matches!(area, "wal" | "merged" | "probe");
        // The error of an attempt that may have had an effect. A later refusal must not hide it.
        let mut with_effect = None;
        for attempt in 1.. {
            let error = match self.write_once(&path, payload, mode.clone()).await {
                Ok(()) => return Ok(true),
                Err(WriteFailure::Exists(_)) => return Ok(false),
                Err(WriteFailure::Conflict(_))
                    if mode == PutMode::Create && self.requests.exists(&path).await =>
                {
                    return Ok(false);
                }
                // A store can refuse a create at its headers and close the connection. The response to a long body is
                // then lost in every attempt.
                Err(WriteFailure::Other(StoreError::OutcomeUnknown { .. }))
                    if mode == PutMode::Create
                        && payload.length > BUFFERED_BODY_BYTES_MAX
                        && self.requests.exists(&path).await =>
                {
                    return Ok(false);
                }
                Err(WriteFailure::Unsupported(error) | WriteFailure::Other(error)) => {
                    return Err(with_effect.unwrap_or(error));
                }
                Err(WriteFailure::Conflict(error) | WriteFailure::Throttled(error)) => error,
                Err(WriteFailure::Overloaded(error)) => with_effect.get_or_insert(error).clone(),
                Err(WriteFailure::RefusedDamage(error)) => {
                    self.damaged_uploads.fetch_add(1, Ordering::Relaxed);
                    error
                }
                Err(WriteFailure::StoredDamage(error)) => {
                    self.damaged_uploads.fetch_add(1, Ordering::Relaxed);
                    mode = PutMode::Overwrite;
                    with_effect.insert(error).clone()
                }
            };
            if !is_repeated || attempt == FIXED_KEY_ATTEMPTS_MAX {
                return Err(with_effect.unwrap_or(error));
            }
            if error.kind() == StoreErrorKind::Corrupt {
                tracing::warn!(%error, "repeating a damaged upload");
            }
            self.requests.count("put", area, Some(&error));
            self.requests.pause(attempt, &error).await;
        }
        unreachable!("the loop ends by returning")
    }

    async fn write_once(
        &self,
        path: &Path,
        payload: &Payload,
        mode: PutMode,
    ) -> Result<(), WriteFailure> {
        let verification = self.verifier.for_upload().await;
        if let Some(checksum) = verification.checksum {
            let value = compute(checksum, payload, path).await?;
            let headers = checksum.request_headers(&value);
            match self.requests.put(path, payload, mode.clone(), headers).await {
                Ok(response) if checksum.is_returned(&value, &response) => return Ok(()),
                // Only Content-MD5, which S3 never returns, can be without evidence in the response.
                Ok(_) if verification.refuses_damage && !verification.is_returned => return Ok(()),
                Ok(_) => {
                    self.verifier.doubt();
                    return self.read_back(path, payload).await;
                }
                // The header may be the cause, and the refusal had no effect.
                Err(WriteFailure::Unsupported(error)) => {
                    self.verifier.doubt();
                    self.requests.count("put", keys::area(path.as_ref()), Some(&error));
                }
                Err(failure) => {
                    let kind = failure.error().kind();
                    if matches!(kind, StoreErrorKind::Corrupt | StoreErrorKind::Denied) {
                        self.verifier.doubt();
                    }
                    return Err(failure);
                }
            }
        }
        self.requests.put(path, payload, mode, HeaderMap::new()).await?;
        self.read_back(path, payload).await
    }

    async fn read_back(&self, path: &Path, payload: &Payload) -> Result<(), WriteFailure> {
        let key = path.to_string();
        match self.requests.read_back(path, payload).await {
            Ok(true) => Ok(()),
            Ok(false) => {
                let reason = "the bytes that were read back differ from those sent".to_owned();
                Err(WriteFailure::StoredDamage(StoreError::Corrupt { key, reason }))
            }
            // The write has had its effect, whatever the kind of the read's error says.
            Err(error) => {
                let reason = format!("it was written, but cannot be read back: {error}");
                Err(WriteFailure::Other(StoreError::OutcomeUnknown { key, reason }))
            }
        }
    }
}

async fn compute(
    checksum: UploadChecksum,
    payload: &Payload,
    path: &Path,
) -> Result<Vec<u8>, WriteFailure> {
    if !checksum.is_computed() || payload.length <= CHECKSUM_INLINE_BYTES_MAX {
        return Ok(checksum.of(payload));
    }
    let payload = payload.clone();
    spawn_blocking(move || checksum.of(&payload)).await.map_err(|error| {
        let (key, reason) = (path.to_string(), error.to_string());
        WriteFailure::Other(StoreError::Internal { key, reason })
    })
}
