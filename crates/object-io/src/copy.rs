//! Copies of whole objects from one store into another.
//!
//! Two S3 buckets, or two prefixes of one, of the same service: the service copies by itself, and no byte of the
//! object passes this process. When it refuses, when no checksum shows the copy to be whole, and between all other
//! stores, the object is read and written here.
//!
//! A copy has a fixed key, unlike other writes: every attempt writes the same bytes, so a late one does no harm.
//!
//! A continued restore keeps every object of the right length. So a failed copy removes what it may have written, unless
//! that is shown to be whole, or cannot be copied again.

use std::fmt;
use std::sync::Arc;

use ottla_env::{BackOff, Random, delay};

use crate::backend::ServerCopies;
use crate::limits::{
    COPY_ATTEMPTS_MAX, COPY_READ_BYTES, FIRST_PROBE_WAIT_MAX, READ_PAUSE_FIRST, READ_PAUSE_MAX,
};
use crate::{Payload, ReadCause, Store, StoreError, StoreErrorKind, StoreOptions, StoreUrl, keys};

/// One of the two stores of a copy.
#[derive(Clone)]
pub struct StoreAt {
    /// Its place.
    pub url: StoreUrl,
    /// The store.
    pub store: Arc<dyn Store>,
}

impl fmt::Debug for StoreAt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the store {}", self.url)
    }
}

/// Copies objects from one store into another.
#[derive(Debug)]
pub struct ObjectCopier {
    from: StoreAt,
    to: StoreAt,
    by_service: Option<ServerCopies>,
    random: Random,
}

impl ObjectCopier {
    /// A copier between two stores that have the same options.
    pub fn new(from: StoreAt, to: StoreAt, options: &StoreOptions, random: Random) -> Self {
        let by_service = ServerCopies::between(&from.url, &to.url, &options.s3);
        Self { from, to, by_service, random }
    }

    /// Copies an object of `bytes` bytes to its new key. Returns whether the service did it by itself.
    ///
    /// # Errors
    /// [`StoreErrorKind::NotFound`] when it is not in the first store. After another error the copy can be
    /// repeated.
    pub async fn copy(&self, from: &str, to: &str, bytes: u64) -> Result<bool, StoreError> {
        let mut is_doubtful = false;
        if let (Some(copies), Some(cloud)) = (&self.by_service, self.to.store.cloud()) {
            let verification = cloud.verification(FIRST_PROBE_WAIT_MAX).await.unwrap_or_default();
            match Box::pin(copies.copy((from, to), &verification)).await {
                Ok(true) => return Ok(true),
                Ok(false) => is_doubtful = true,
                Err(reason) => tracing::debug!(from, reason, "the service did not copy an object"),
            }
        }
        let (error, crc32c) = match read(&*self.from.store, from, bytes).await {
            Ok(payload) => match self.write(to, &payload, &mut is_doubtful).await {
                Ok(()) => return Ok(false),
                Err(error) => (error, Some(payload.crc32c)),
            },
            Err(error) => (error, None),
        };
        if is_doubtful {
            Box::pin(self.discard((from, to), bytes, crc32c)).await;
        }
        Err(error)
    }

    /// Removes a copy that no write has verified. `crc32c` is that of the original, if it was read.
    async fn discard(&self, (from, to): (&str, &str), bytes: u64, crc32c: Option<u32>) {
        let is_missing = |error: &StoreError| error.kind() == StoreErrorKind::NotFound;
        match (read(&*self.to.store, to, bytes).await.map(|copy| copy.crc32c), crc32c) {
            (Err(error), _) if is_missing(&error) => return,
            (Ok(found), Some(expected)) if found == expected => return,
            (Ok(_), Some(_)) => {}
            // It may be whole. Another run may have finished the restore with it, or it may be the last one.
            _ => {
                let original = self.from.store.get_range(from, 0..1, ReadCause::Inspect).await;
                if original.is_err_and(|error| is_missing(&error))
                    || self.to.store.get(keys::MARKER).await.is_ok()
                {
                    tracing::warn!(
                        key = to,
                        "keeping an unverified copy that may be needed; check it with `ottla object verify`"
                    );
                    return;
                }
            }
        }
        if let Err(error) = self.to.store.delete(to).await {
            tracing::warn!(%error, "cannot delete a copy that may be damaged; delete it by hand");
        }
    }

    /// Sets `is_doubtful` when a failed attempt may have left an object.
    async fn write(
        &self,
        to: &str,
        payload: &Payload,
        is_doubtful: &mut bool,
    ) -> Result<(), StoreError> {
        let mut pauses =
            BackOff::between(READ_PAUSE_FIRST, READ_PAUSE_MAX).with_jitter(self.random.clone());
        for attempts in 1.. {
            let Err(error) = self.to.store.put(to, payload.clone()).await else { return Ok(()) };
            let may_have_effect =
                matches!(error.kind(), StoreErrorKind::RetryUnknown | StoreErrorKind::Corrupt);
            *is_doubtful |= may_have_effect;
            let may_pass = may_have_effect || error.kind() == StoreErrorKind::Retry;
            if !may_pass || attempts == COPY_ATTEMPTS_MAX {
                return Err(error);
            }
            delay(pauses.next_pause()).await;
        }
        unreachable!("the loop ends by returning")
    }
}

async fn read(store: &dyn Store, key: &str, bytes: u64) -> Result<Payload, StoreError> {
    let mut chunks = Vec::new();
    let mut position = 0;
    while position < bytes {
        let end = bytes.min(position + COPY_READ_BYTES);
        chunks.push(store.get_range(key, position..end, ReadCause::Inspect).await?);
        position = end;
    }
    Ok(Payload::checksummed(chunks))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[tokio::test]
    async fn an_object_is_copied_whole_and_a_missing_one_is_reported() {
        let store = || StoreAt { url: StoreUrl::Memory, store: crate::memory() };
        let (from, to) = (store(), store());
        let length = COPY_READ_BYTES as usize + 5;
        let body: Bytes = (0..length).map(|at| (at % 251) as u8).collect::<Vec<_>>().into();
        from.store.put("a/1", Payload::from(body.clone())).await.unwrap();
        let options = StoreOptions::default();
        let copier = ObjectCopier::new(from, to.clone(), &options, Random::seeded(1));
        for _ in 0..2 {
            assert!(!copier.copy("a/1", "b/2", length as u64).await.unwrap());
            assert_eq!(to.store.get("b/2").await.unwrap(), body);
        }
        let missing = copier.copy("a/2", "b/3", 5).await.unwrap_err();
        assert_eq!(missing.kind(), StoreErrorKind::NotFound);
    }
}
