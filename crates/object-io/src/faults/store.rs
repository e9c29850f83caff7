//! The store with faults.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use ottla_env::{Random, delay};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::capacity::Capacity;
use super::{FaultRates, ReadFault, WriteFault, WriteLink};
use crate::limits::WRITE_TIMEOUT;
use crate::store::delete_each;
use crate::{
    DeleteResults, ListedObject, ListedPart, Payload, PutResult, ReadCause, Store, StoreError,
};

/// The keys of one request to a store with bulk deletes, as in S3.
const BULK_DELETE_KEYS: usize = 1_000;

/// A store that adds faults to another one. See the module.
pub struct FaultStore {
    inner: Arc<dyn Store>,
    random: Random,
    charges: bool,
    /// Each write on the link holds a clone.
    running_writes: Arc<()>,
    state: Mutex<FaultState>,
}

#[derive(Default)]
struct FaultState {
    rates: FaultRates,
    writes: VecDeque<WriteFault>,
    reads: VecDeque<ReadFault>,
    outage: bool,
    is_full: bool,
    capacity: Option<Capacity>,
    link: WriteLink,
    unreadable: Option<(String, ReadFault)>,
    undeletable: BTreeSet<String>,
    bulk_delete_error: Option<StoreError>,
    late: JoinSet<()>,
    requested_puts: Vec<String>,
    requested_reads: Vec<(String, Range<u64>)>,
}

/// A failure of the whole store, which any request can meet.
enum StoreFailure {
    Refused,
    Denied,
    Silent,
}

impl FaultState {
    fn draw_failure(&mut self, random: &Random) -> Option<StoreFailure> {
        if self.outage {
            Some(StoreFailure::Refused)
        } else if random.chance(self.rates.denied) {
            Some(StoreFailure::Denied)
        } else {
            random.chance(self.rates.silent).then_some(StoreFailure::Silent)
        }
    }
}

impl FaultStore {
    /// Wraps `inner`, at first without faults. `random` draws them.
    pub fn new(inner: Arc<dyn Store>, random: Random) -> Arc<Self> {
        Arc::new(Self {
            charges: inner.charges_for_requests(),
            inner,
            random,
            running_writes: Arc::default(),
            state: Mutex::default(),
        })
    }

    /// As [`FaultStore::new`], for a store whose requests cost money.
    pub fn charging(inner: Arc<dyn Store>, random: Random) -> Arc<Self> {
        Arc::new(Self {
            inner,
            random,
            charges: true,
            running_writes: Arc::default(),
            state: Mutex::default(),
        })
    }

    /// Sets the rates of drawn faults.
    pub fn set_rates(&self, rates: FaultRates) {
        self.state.lock().rates = rates;
    }

    /// Scripts a fault for the next write without one.
    pub fn script_write(&self, fault: WriteFault) {
        self.state.lock().writes.push_back(fault);
    }

    /// Scripts a fault for the next read without one.
    pub fn script_read(&self, fault: ReadFault) {
        self.state.lock().reads.push_back(fault);
    }

    /// Begins (`true`) or ends (`false`) an outage, in which every request is refused.
    pub fn set_outage(&self, outage: bool) {
        self.state.lock().outage = outage;
    }

    /// Refuses (`true`) every write for lack of space, or accepts them again.
    pub fn set_full(&self, is_full: bool) {
        self.state.lock().is_full = is_full;
    }

    /// Sets the number of writes per second; further ones are refused. `None`: no limit.
    pub fn set_write_capacity(&self, per_second: Option<u32>) {
        self.state.lock().capacity = per_second.map(|rate| Capacity::new(rate, Instant::now()));
    }

    /// Sets the link over which objects are written.
    pub fn set_write_link(&self, link: WriteLink) {
        self.state.lock().link = link;
    }

    /// Gives every read of one key a fault; `None` ends that.
    pub fn set_unreadable(&self, unreadable: Option<(String, ReadFault)>) {
        self.state.lock().unreadable = unreadable;
    }

    /// Denies every delete of this key, until [`FaultStore::allow_deletes`].
    pub fn deny_delete(&self, key: String) {
        self.state.lock().undeletable.insert(key);
    }

    /// Allows the deletes that were denied.
    pub fn allow_deletes(&self) {
        self.state.lock().undeletable.clear();
    }

    /// Offers requests that delete many objects, and fails each of them with this error.
    pub fn fail_bulk_deletes(&self, error: StoreError) {
        self.state.lock().bulk_delete_error = Some(error);
    }

    /// Waits until all late writes have arrived.
    pub async fn settle(&self) {
        let mut late = std::mem::take(&mut self.state.lock().late);
        while late.join_next().await.is_some() {}
    }

    /// The keys of all requested writes, in order.
    pub fn puts(&self) -> Vec<String> {
        self.state.lock().requested_puts.clone()
    }

    /// All requested ranged reads, in order.
    pub fn reads(&self) -> Vec<(String, Range<u64>)> {
        self.state.lock().requested_reads.clone()
    }

    /// Empties the lists of [`FaultStore::puts`] and [`FaultStore::reads`], which grow without a bound.
    pub fn forget_requests(&self) {
        let mut state = self.state.lock();
        state.requested_puts = Vec::new();
        state.requested_reads = Vec::new();
    }

    /// Applies the latency and the failures that every request can meet.
    async fn enter(&self, key: &str) -> Result<(), StoreError> {
        let (latency, failure) = {
            let mut state = self.state.lock();
            (state.rates.latency.draw(&self.random), state.draw_failure(&self.random))
        };
        if !latency.is_zero() {
            delay(latency).await;
        }
        match failure {
            None => Ok(()),
            Some(StoreFailure::Refused) => Err(refused(key)),
            Some(StoreFailure::Denied) => Err(denied(key)),
            Some(StoreFailure::Silent) => std::future::pending().await,
        }
    }

    fn check_space(&self, key: &str) -> Result<(), StoreError> {
        if self.state.lock().is_full {
            return Err(StoreError::Full { key: key.to_owned(), reason: "507 (fault)".to_owned() });
        }
        Ok(())
    }

    fn next_write(&self, key: &str) -> Option<WriteFault> {
        let mut state = self.state.lock();
        state.requested_puts.push(key.to_owned());
        if state.capacity.as_mut().is_some_and(|left| !left.take(Instant::now())) {
            return Some(WriteFault::Refused);
        }
        state.writes.pop_front().or_else(|| state.rates.draw_write(&self.random))
    }

    fn next_read(&self, key: &str) -> Option<ReadFault> {
        let mut state = self.state.lock();
        if let Some((_, fault)) = state.unreadable.as_ref().filter(|(broken, _)| broken == key) {
            return Some(*fault);
        }
        state.reads.pop_front().or_else(|| state.rates.draw_read(&self.random))
    }

    async fn read_faulty(
        &self,
        key: &str,
        read: impl Future<Output = Result<Bytes, StoreError>> + Send,
    ) -> Result<Bytes, StoreError> {
        let fault = self.next_read(key);
        self.enter(key).await?;
        match fault {
            None => read.await,
            Some(ReadFault::Refused) => Err(refused(key)),
            Some(ReadFault::Missing) => Err(StoreError::NotFound { key: key.to_owned() }),
            Some(ReadFault::Denied) => Err(denied(key)),
            Some(ReadFault::AnswerLost) => std::future::pending().await,
            Some(ReadFault::Slow(pause)) => {
                delay(pause).await;
                read.await
            }
            Some(ReadFault::Short) => read.await.map(|b| b.slice(..b.len().saturating_sub(1))),
            Some(ReadFault::Corrupt) => read.await.map(|bytes| self.flip_one_bit(&bytes)),
        }
    }

    fn flip_one_bit(&self, bytes: &Bytes) -> Bytes {
        let mut copy = BytesMut::from(&bytes[..]);
        let at = self.random.below(copy.len() as u64) as usize;
        if let Some(byte) = copy.get_mut(at) {
            *byte ^= 1 << self.random.below(8);
        }
        copy.freeze()
    }

    /// Stores a write some time after its error.
    fn store_late(&self, key: &str, payload: Payload, after: std::time::Duration) {
        let (inner, key) = (Arc::clone(&self.inner), key.to_owned());
        self.state.lock().late.spawn(async move {
            delay(after).await;
            if let Err(error) = inner.put(&key, payload).await {
                tracing::debug!(%error, key, "late write");
            }
        });
    }
}

fn refused(key: &str) -> StoreError {
    StoreError::Unavailable { key: key.to_owned(), reason: "503 SlowDown (fault)".to_owned() }
}

fn unknown(key: &str) -> StoreError {
    StoreError::OutcomeUnknown {
        key: key.to_owned(),
        reason: "connection reset (fault)".to_owned(),
    }
}

fn denied(key: &str) -> StoreError {
    StoreError::Denied { key: key.to_owned(), reason: "403 (fault)".to_owned() }
}

/// The first bytes of a payload.
fn first_bytes(payload: &Payload, length: u64) -> Payload {
    let mut left = length as usize;
    let mut chunks = Vec::new();
    for chunk in &payload.chunks {
        let take = chunk.len().min(left);
        chunks.push(chunk.slice(..take));
        left -= take;
    }
    Payload::checksummed(chunks)
}

impl fmt::Debug for FaultStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "faulty {:?}", self.inner)
    }
}

#[async_trait]
impl Store for FaultStore {
    async fn put(&self, key: &str, payload: Payload) -> Result<PutResult, StoreError> {
        let fault = self.next_write(key);
        self.enter(key).await?;
        self.check_space(key)?;
        let link = self.state.lock().link;
        link.transfer(payload.length, &self.running_writes).await;
        match fault {
            None if link.discards => Ok(PutResult { bytes: payload.length }),
            None => self.inner.put(key, payload).await,
            Some(WriteFault::Refused) => Err(refused(key)),
            Some(WriteFault::FailedBefore) => Err(unknown(key)),
            Some(WriteFault::Denied) => Err(denied(key)),
            Some(WriteFault::FailedAfter) => {
                self.inner.put(key, payload).await?;
                Err(unknown(key))
            }
            Some(WriteFault::Truncated) => {
                self.inner.put(key, first_bytes(&payload, payload.length / 2)).await
            }
            Some(WriteFault::Empty) => self.inner.put(key, first_bytes(&payload, 0)).await,
            Some(WriteFault::Late(after)) => {
                self.store_late(key, payload, after);
                Err(unknown(key))
            }
            Some(WriteFault::AnswerLost) => {
                self.inner.put(key, payload).await?;
                std::future::pending().await
            }
            Some(WriteFault::Slow(pause)) => {
                delay(pause).await;
                self.inner.put(key, payload).await
            }
        }
    }

    async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<bool, StoreError> {
        let fault = self.next_write(key);
        self.enter(key).await?;
        self.check_space(key)?;
        match fault {
            None | Some(WriteFault::Slow(_)) => self.inner.put_if_absent(key, body).await,
            Some(WriteFault::Refused) => Err(refused(key)),
            Some(WriteFault::Denied) => Err(denied(key)),
            Some(WriteFault::FailedBefore) => Err(unknown(key)),
            Some(_) => {
                self.inner.put_if_absent(key, body).await?;
                Err(unknown(key))
            }
        }
    }

    async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
        cause: ReadCause,
    ) -> Result<Bytes, StoreError> {
        self.state.lock().requested_reads.push((key.to_owned(), range.clone()));
        self.read_faulty(key, self.inner.get_range(key, range, cause)).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.read_faulty(key, self.inner.get(key)).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError> {
        // The time for a whole listing is long. The clients of stores have a shorter one for each request.
        timeout(WRITE_TIMEOUT, self.enter(prefix))
            .await
            .unwrap_or_else(|_| Err(unknown(prefix)))?;
        self.inner.list(prefix).await
    }

    async fn list_part(&self, prefix: &str, token: Option<&str>) -> Result<ListedPart, StoreError> {
        timeout(WRITE_TIMEOUT, self.enter(prefix))
            .await
            .unwrap_or_else(|_| Err(unknown(prefix)))?;
        self.inner.list_part(prefix, token).await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.enter(key).await?;
        if self.state.lock().undeletable.contains(key) {
            return Err(denied(key));
        }
        self.inner.delete(key).await
    }

    fn deletes_at_once(&self) -> usize {
        if self.state.lock().bulk_delete_error.is_some() { BULK_DELETE_KEYS } else { 1 }
    }

    async fn delete_many(&self, keys: &[String]) -> Result<DeleteResults, StoreError> {
        let error = self.state.lock().bulk_delete_error.clone();
        match error {
            Some(error) => Err(error),
            None => Ok(delete_each(self, keys).await),
        }
    }

    async fn prepare(&self, folders: &[String]) -> Result<(), StoreError> {
        self.inner.prepare(folders).await
    }

    fn charges_for_requests(&self) -> bool {
        self.charges
    }
}
