//! Whether this broker can write to the store.
//!
//! [`StoreAccess`] wraps the broker's store and watches the requests that clients cause anyway. A PUT that is not
//! followed by a successful one raises a *doubt*, and so does a failed read. Refusals, denials and silence are alike.
//! Only a successful PUT ends the doubt. An idle broker has none, and sends nothing.
//!
//! A *probe* is a small PUT under a new key, in a folder of this broker id beside the folders of objects. The same
//! permissions apply to it as to uploads, and neither the sweep nor a restore lists it. [`StoreAccess::clean_up`] empties the
//! folder, so it also deletes probes that arrived late or that a crash left behind.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_env::{Random, compiled_once};
use ottla_model::{BrokerId, ClusterId};
use ottla_object_io::{
    DeleteResults, ListedObject, ListedPart, Payload, PutResult, ReadCause, Store, StoreError,
    StoreErrorKind, keys,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::limits::{
    PROBE_BYTES, PROBE_TIME_MAX, STORE_DOUBT_AFTER, WITNESS_PUT_TIME_MAX, WITNESS_RESULT_AGE_MAX,
};

/// A store that knows whether its writes succeed. See the module.
#[derive(Debug)]
pub struct StoreAccess {
    inner: Arc<dyn Store>,
    probe_folder: String,
    random: Random,
    seen: Mutex<SeenRequests>,
    /// One probe at a time for other brokers.
    witness_turn: Semaphore,
}

#[derive(Debug, Default)]
struct SeenRequests {
    /// The start of the first PUT since the last successful one, or of a failed read.
    unconfirmed_since: Option<Instant>,
    /// The latest evidence for other brokers, with its time: whether a PUT succeeded quickly.
    evidence: Option<(Instant, bool)>,
    /// The folder of probes may have objects.
    has_probes: bool,
}

impl StoreAccess {
    /// Wraps the store of a broker.
    pub fn new(
        inner: Arc<dyn Store>,
        cluster: ClusterId,
        broker: BrokerId,
        random: Random,
    ) -> Arc<Self> {
        let probe_folder = keys::probe_folder(cluster, broker);
        let (seen, witness_turn) = (Mutex::default(), Semaphore::new(1));
        Arc::new(Self { inner, probe_folder, random, seen, witness_turn })
    }

    /// Whether this broker may have lost the store.
    pub fn is_in_doubt(&self) -> bool {
        self.seen().unconfirmed_since.is_some_and(|since| since.elapsed() >= STORE_DOUBT_AFTER)
    }

    /// Writes a probe. Its success ends a doubt, and its failure raises none.
    ///
    /// # Errors
    /// The store's, or an unknown outcome after [`PROBE_TIME_MAX`].
    pub async fn probe(&self) -> Result<(), StoreError> {
        let key = format!("{}/{:016x}", self.probe_folder, self.random.u64());
        let (began, payload) = (Instant::now(), Payload::from(Bytes::from(vec![0; PROBE_BYTES])));
        // Before, for a caller that cancels. After, for a clean-up that ran meanwhile.
        self.seen().has_probes = true;
        let written = timeout(PROBE_TIME_MAX, self.inner.put(&key, payload)).await;
        self.seen().has_probes = true;
        let reason = || format!("no response within {} s", PROBE_TIME_MAX.as_secs());
        written.map_err(|_| StoreError::OutcomeUnknown { key, reason: reason() })??;
        self.put_succeeded(began);
        Ok(())
    }

    /// Deletes this broker's probes, if it wrote any since the last call. After a failure, the call that follows the
    /// next probe deletes them.
    #[compiled_once]
    pub async fn clean_up(&self) {
        if !std::mem::take(&mut self.seen().has_probes) {
            return;
        }
        let deleted = timeout(PROBE_TIME_MAX, async {
            let listed = self.inner.list(&self.probe_folder).await?;
            let keys: Vec<String> = listed.into_iter().map(|object| object.key).collect();
            self.inner.delete_many(&keys).await
        });
        if !matches!(deleted.await, Ok(Ok(results)) if results.iter().all(Result::is_ok)) {
            tracing::debug!(folder = self.probe_folder, "could not delete the probes");
        }
    }

    /// Whether this broker tells another one that the store accepts writes.
    pub(super) async fn vouch(&self) -> bool {
        // An error means that the semaphore is closed, which nobody does.
        let _turn = self.witness_turn.acquire().await;
        let evidence = self.seen().evidence;
        if let Some((_, is_good)) = evidence.filter(|(at, _)| at.elapsed() < WITNESS_RESULT_AGE_MAX)
        {
            return is_good;
        }
        // A broker in doubt probes by itself.
        if self.is_in_doubt() {
            return false;
        }
        let is_good = matches!(timeout(WITNESS_PUT_TIME_MAX, self.probe()).await, Ok(Ok(())));
        self.seen().evidence = Some((Instant::now(), is_good));
        is_good
    }

    fn put_succeeded(&self, began: Instant) {
        let mut seen = self.seen();
        seen.unconfirmed_since = None;
        if began.elapsed() <= WITNESS_PUT_TIME_MAX {
            seen.evidence = Some((Instant::now(), true));
        }
    }

    fn seen(&self) -> MutexGuard<'_, SeenRequests> {
        self.seen.lock()
    }
}

/// A read in flight. It raises a doubt when it fails, or when its caller gives up on it after a long wait.
struct WatchedRead<'a> {
    access: &'a StoreAccess,
    began: Instant,
    /// `None` until it ends.
    has_failed: Option<bool>,
}

impl WatchedRead<'_> {
    fn end(mut self, error: Option<&StoreError>) {
        // The store has responded to a read of a missing or damaged object.
        let is_response = |kind| matches!(kind, StoreErrorKind::NotFound | StoreErrorKind::Corrupt);
        self.has_failed = Some(error.is_some_and(|error| !is_response(error.kind())));
    }
}

impl Drop for WatchedRead<'_> {
    fn drop(&mut self) {
        if self.has_failed.unwrap_or_else(|| self.began.elapsed() >= STORE_DOUBT_AFTER) {
            self.access.seen().unconfirmed_since.get_or_insert(self.began);
        }
    }
}

#[async_trait]
impl Store for StoreAccess {
    async fn put(&self, key: &str, payload: Payload) -> Result<PutResult, StoreError> {
        let began = Instant::now();
        self.seen().unconfirmed_since.get_or_insert(began);
        let written = self.inner.put(key, payload).await?;
        self.put_succeeded(began);
        Ok(written)
    }

    async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<bool, StoreError> {
        self.inner.put_if_absent(key, body).await
    }

    async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
        cause: ReadCause,
    ) -> Result<Bytes, StoreError> {
        let watched = WatchedRead { access: self, began: Instant::now(), has_failed: None };
        let read = self.inner.get_range(key, range, cause).await;
        watched.end(read.as_ref().err());
        read
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.inner.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError> {
        self.inner.list(prefix).await
    }

    async fn list_part(&self, prefix: &str, token: Option<&str>) -> Result<ListedPart, StoreError> {
        self.inner.list_part(prefix, token).await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.inner.delete(key).await
    }

    fn deletes_at_once(&self) -> usize {
        self.inner.deletes_at_once()
    }

    async fn delete_many(&self, keys: &[String]) -> Result<DeleteResults, StoreError> {
        self.inner.delete_many(keys).await
    }

    async fn prepare(&self, folders: &[String]) -> Result<(), StoreError> {
        self.inner.prepare(folders).await
    }

    fn charges_for_requests(&self) -> bool {
        self.inner.charges_for_requests()
    }
}
