//! The layer between callers and a back end: verification, retries and hedges of reads, timeouts,
//! accounting.
//!
//! A read is repeated after an error of kind retry or unknown, and after a short response. A slow
//! read gets a hedge, a second request beside it. All attempts together have a deadline, and the
//! [budget](crate::request_budget) of their kind bounds their number. While the store refuses
//! requests, fewer of them run at the same time.
//!
//! A write has one attempt, whose timeout grows with the payload. The stored length is compared with
//! the payload's.

use std::fmt;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::{Either, select};
use ottla_env::{BackOff, Random, delay};
use ottla_model::StorageClass;
use tokio::time::timeout;

use crate::accounting::{Accounting, Operation};
use crate::keys::area;
use crate::limits::{
    HEDGE_AFTER_PER_MIB, LIST_TIME_MAX, READ_ATTEMPTS_MAX, READ_PAUSE_FIRST, READ_PAUSE_MAX,
    READ_TIME_MAX, READ_TIMEOUT, UPLOAD_BYTES_PER_SECOND_MIN, WHOLE_OBJECT_BYTES_MAX,
    WRITE_TIMEOUT,
};
use crate::request_budget::{RequestBudget, RequestBudgets};
use crate::store::delete_each;
use crate::{
    CloudStore, DeleteResults, ListedObject, ListedPart, Payload, PutResult, ReadCause, Store,
    StoreError, StoreErrorKind, keys,
};

pub(crate) struct ReliableStore {
    inner: Arc<dyn Store>,
    hedge_after: Option<Duration>,
    random: Random,
    accounting: Accounting,
    budgets: RequestBudgets,
}

impl ReliableStore {
    pub(crate) fn new(
        inner: Arc<dyn Store>,
        hedge_after: Option<Duration>,
        random: Random,
        accounting: Accounting,
    ) -> Self {
        if let Some(cloud) = inner.cloud() {
            cloud.attach(accounting.metrics(), &random);
        }
        Self { inner, hedge_after, random, accounting, budgets: RequestBudgets::new() }
    }

    /// Repeats an idempotent request after errors that may pass.
    async fn repeated<T, F>(
        &self,
        budget: &RequestBudget,
        key: &str,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        budget.retries.deposit();
        let mut pauses =
            BackOff::between(READ_PAUSE_FIRST, READ_PAUSE_MAX).with_jitter(self.random.clone());
        for attempts in 1.. {
            let error = match attempt().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let is_retriable =
                matches!(error.kind(), StoreErrorKind::Retry | StoreErrorKind::RetryUnknown);
            if !is_retriable || attempts == READ_ATTEMPTS_MAX || !budget.retries.withdraw() {
                return Err(error);
            }
            tracing::debug!(%error, key, attempts, "retry request");
            self.accounting.retried(&error);
            delay(pauses.next_pause()).await;
        }
        unreachable!("the loop ends by returning")
    }

    /// One attempt of a request, with its slot, timeout and accounting. `bytes` returns the bytes
    /// that a success has read.
    async fn attempt<T>(
        &self,
        budget: &RequestBudget,
        (operation, cause, key): (Operation, &'static str, &str),
        limit: Duration,
        request: impl Future<Output = Result<T, StoreError>>,
        bytes: impl FnOnce(&T) -> u64,
    ) -> Result<T, StoreError> {
        let slot = budget.slot().await;
        let in_flight = self.accounting.start(operation, cause);
        let done = with_timeout(key, limit, request).await;
        in_flight.end(&done, bytes);
        self.accounting.at_once(budget.kind, budget.end(slot, &done));
        done
    }

    async fn read_once(
        &self,
        key: &str,
        range: Range<u64>,
        cause: ReadCause,
    ) -> Result<Bytes, StoreError> {
        let length = range.end.saturating_sub(range.start);
        let read = async {
            let bytes = self.inner.get_range(key, range.clone(), cause).await?;
            if bytes.len() as u64 == length {
                Ok(bytes)
            } else {
                let reason =
                    format!("received {} of {length} bytes for range {range:?}", bytes.len());
                Err(StoreError::Unavailable { key: key.to_owned(), reason })
            }
        };
        let request = (Operation::Get, cause.label(), key);
        let budget = self.budgets.reads(cause);
        self.attempt(budget, request, READ_TIMEOUT, read, |bytes| bytes.len() as u64).await
    }

    /// One read, with a hedge when it is slow. The first success wins.
    async fn read_hedged(
        &self,
        key: &str,
        range: Range<u64>,
        cause: ReadCause,
    ) -> Result<Bytes, StoreError> {
        let mut first = pin!(self.read_once(key, range.clone(), cause));
        // No client waits for a merge, and its reads are slow when the store is busy.
        let hedge_after = self.hedge_after.filter(|_| cause != ReadCause::Merge);
        let Some(hedge_after) = hedge_after else { return first.await };
        let mebibytes = range.end.saturating_sub(range.start) >> 20;
        let transfer = HEDGE_AFTER_PER_MIB.saturating_mul(mebibytes.try_into().unwrap_or(u32::MAX));
        if let Ok(done) = timeout(hedge_after.saturating_add(transfer), &mut first).await {
            return done;
        }
        if !self.budgets.reads(cause).try_hedge() {
            return first.await;
        }
        self.accounting.hedged();
        let second = pin!(self.read_once(key, range, cause));
        match select(first, second).await {
            Either::Left((Err(_), other)) => other.await,
            Either::Right((Err(_), other)) => other.await,
            Either::Left((done, _)) | Either::Right((done, _)) => done,
        }
    }
}

/// Applies a timeout to one or all attempts of a request. The outcome is unknown after it.
async fn with_timeout<T>(
    key: &str,
    limit: Duration,
    attempt: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    timeout(limit, attempt).await.unwrap_or_else(|_| Err(StoreError::no_response(key, limit)))
}

/// The time for the bytes of an upload, beside the timeout of its request.
fn upload_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes.min(WHOLE_OBJECT_BYTES_MAX) / UPLOAD_BYTES_PER_SECOND_MIN)
}

impl fmt::Debug for ReliableStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

/// A listing on the network has a timeout for each page, and a bound on their number.
fn list_time_max(store: &dyn Store) -> Duration {
    if store.cloud().is_some() { Duration::MAX } else { LIST_TIME_MAX }
}

#[async_trait]
impl Store for ReliableStore {
    async fn put(&self, key: &str, payload: Payload) -> Result<PutResult, StoreError> {
        let length = payload.length;
        let has_class = payload.class != StorageClass::Standard;
        let request = self.accounting.start(Operation::Put, keys::area(key));
        let write = async {
            let done = self.inner.put(key, payload).await?;
            if done.bytes == length {
                Ok(done)
            } else {
                let reason = format!("the store holds {} of {length} bytes", done.bytes);
                Err(StoreError::Corrupt { key: key.to_owned(), reason })
            }
        };
        let done = with_timeout(key, WRITE_TIMEOUT + upload_time(length), write).await;
        match &done {
            // A store without that class takes all other writes.
            Err(error @ StoreError::Invalid { .. }) if has_class => request.end_as_refused(error),
            _ => request.end(&done, |done| done.bytes),
        }
        done
    }

    async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<bool, StoreError> {
        let length = body.len() as u64;
        let request = self.accounting.start(Operation::Put, keys::area(key));
        let write = self.inner.put_if_absent(key, body);
        let done = with_timeout(key, READ_TIMEOUT + upload_time(length), write).await;
        request.end(&done, |written| if *written { length } else { 0 });
        done
    }

    async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
        cause: ReadCause,
    ) -> Result<Bytes, StoreError> {
        let budget = self.budgets.reads(cause);
        let attempts = self.repeated(budget, key, || self.read_hedged(key, range.clone(), cause));
        with_timeout(key, READ_TIME_MAX, attempts).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        let budget = self.budgets.reads(ReadCause::Inspect);
        let request = (Operation::Get, keys::area(key), key);
        let length = |bytes: &Bytes| bytes.len() as u64;
        let attempts = self.repeated(budget, key, || {
            self.attempt(budget, request, READ_TIMEOUT, self.inner.get(key), length)
        });
        with_timeout(key, READ_TIME_MAX, attempts).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError> {
        let budget = &self.budgets.lists;
        let request = (Operation::List, keys::area(prefix), prefix);
        let limit = list_time_max(&*self.inner);
        self.repeated(budget, prefix, || {
            self.attempt(budget, request, limit, self.inner.list(prefix), |_| 0)
        })
        .await
    }

    async fn list_part(&self, prefix: &str, token: Option<&str>) -> Result<ListedPart, StoreError> {
        let (budget, request) =
            (&self.budgets.lists, (Operation::List, keys::area(prefix), prefix));
        let limit = list_time_max(&*self.inner);
        self.repeated(budget, prefix, || {
            self.attempt(budget, request, limit, self.inner.list_part(prefix, token), |_| 0)
        })
        .await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        let budget = &self.budgets.deletes;
        let request = (Operation::Delete, keys::area(key), key);
        self.repeated(budget, key, || {
            self.attempt(budget, request, READ_TIMEOUT, self.inner.delete(key), |()| 0)
        })
        .await
    }

    fn deletes_at_once(&self) -> usize {
        self.inner.deletes_at_once()
    }

    async fn delete_many(&self, keys: &[String]) -> Result<DeleteResults, StoreError> {
        let at_once = self.inner.deletes_at_once();
        if at_once <= 1 {
            return Ok(delete_each(self, keys).await);
        }
        let mut results = Vec::with_capacity(keys.len());
        for keys in keys.chunks(at_once) {
            // The previous request may have shown that the store has no bulk deletes.
            let ([first, _, ..], 2..) = (keys, self.inner.deletes_at_once()) else {
                results.extend(delete_each(self, keys).await);
                continue;
            };
            let budget = &self.budgets.deletes;
            let request = (Operation::Delete, area(first), &**first);
            let deleted = self.repeated(budget, first, || {
                self.attempt(budget, request, READ_TIMEOUT, self.inner.delete_many(keys), |_| 0)
            });
            match deleted.await {
                Ok(deleted) => results.extend(deleted),
                Err(error)
                    if matches!(error.kind(), StoreErrorKind::Retry | StoreErrorKind::Denied) =>
                {
                    return Err(error);
                }
                // Not every service that is compatible otherwise has this request, and each says so in its own way.
                Err(error) => {
                    tracing::debug!(%error, "delete objects one by one");
                    results.extend(delete_each(self, keys).await);
                }
            }
        }
        Ok(results)
    }

    async fn prepare(&self, folders: &[String]) -> Result<(), StoreError> {
        with_timeout("folders", LIST_TIME_MAX, self.inner.prepare(folders)).await
    }

    fn charges_for_requests(&self) -> bool {
        self.inner.charges_for_requests()
    }

    fn cloud(&self) -> Option<&CloudStore> {
        self.inner.cloud()
    }
}
