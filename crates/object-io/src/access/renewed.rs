//! Credentials that change while the process runs.
//!
//! Credentials with an expiry are renewed ahead of it. For the others, the source is asked again every
//! [`CREDENTIAL_CHECK_EVERY`]. When the source fails, requests continue with the last credentials: they are
//! still valid for minutes, or the store refuses them. So an outage of the source costs nothing until they
//! expire.
//!
//! One request at a time asks the source. The others wait for it only if they have no valid credentials. A
//! slow source's answer is not lost: the next request continues to wait for it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use object_store::{CredentialProvider, RetryConfig};
use ottla_env::{Clock, spawn_blocking};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::time::{Instant, timeout};

use super::error_chain;
use crate::limits::{
    CREDENTIAL_ATTEMPT_TIME_MAX, CREDENTIAL_CHECK_EVERY, CREDENTIAL_LIFETIME_MAX,
    CREDENTIAL_RENEWAL_AHEAD, CREDENTIAL_RENEWAL_PAUSE_MIN, CREDENTIAL_RETRIES_MAX,
    CREDENTIAL_TIMEOUT,
};

/// A source of credentials of type `C`, as `object_store` takes it.
pub(super) type CredentialSource<C> = Arc<dyn CredentialProvider<Credential = C>>;

type SourceAnswer<C> = BoxFuture<'static, Result<IssuedCredentials<C>, String>>;

/// There are no credentials, so no request was sent.
#[derive(Debug, Error)]
#[error("no credentials from {source_name}: {reason}")]
pub(crate) struct MissingCredentials {
    source_name: &'static str,
    reason: String,
}

/// The answer of a source.
pub(super) struct IssuedCredentials<C> {
    credentials: Arc<C>,
    expiry: Option<Instant>,
}

impl<C> IssuedCredentials<C> {
    /// Credentials whose source knows no expiry.
    pub(super) fn lasting(credentials: C) -> Self {
        Self { credentials: Arc::new(credentials), expiry: None }
    }

    pub(super) fn valid_for(credentials: C, lifetime: Duration) -> Self {
        let expiry = Instant::now() + lifetime.min(CREDENTIAL_LIFETIME_MAX);
        Self { credentials: Arc::new(credentials), expiry: Some(expiry) }
    }

    pub(super) fn valid_until(credentials: C, expiry: SystemTime) -> Self {
        let now = Duration::from_millis(Clock::system().now().0.try_into().unwrap_or(0));
        let expiry = expiry.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self::valid_for(credentials, expiry.saturating_sub(now))
    }

    /// The time until the expiry; `None` after it, or without one.
    fn remaining(&self) -> Option<Duration> {
        let remaining = self.expiry?.saturating_duration_since(Instant::now());
        (!remaining.is_zero()).then_some(remaining)
    }

    fn is_expired(&self) -> bool {
        self.expiry.is_some() && self.remaining().is_none()
    }

    /// The time until the source is asked again, after an answer or a failure.
    fn pause(&self, has_failed: bool) -> Duration {
        let Some(remaining) = self.remaining() else { return CREDENTIAL_CHECK_EVERY };
        let pause = match has_failed {
            true => CREDENTIAL_CHECK_EVERY.min(remaining / 2),
            false => remaining - CREDENTIAL_RENEWAL_AHEAD.min(remaining / 2),
        };
        pause.max(CREDENTIAL_RENEWAL_PAUSE_MIN)
    }
}

/// A derived implementation would need a `C` that is `Clone`.
impl<C> Clone for IssuedCredentials<C> {
    fn clone(&self) -> Self {
        Self { credentials: Arc::clone(&self.credentials), expiry: self.expiry }
    }
}

/// Credentials of type `C`. See the module.
struct RenewedCredentials<C> {
    name: &'static str,
    source: Box<dyn Fn() -> SourceAnswer<C> + Send + Sync>,
    /// The last credentials, and when the source is asked again.
    known: Mutex<Option<(IssuedCredentials<C>, Instant)>>,
    /// Held by the request that asks the source. It keeps a pending answer, and when that was asked for.
    asking: tokio::sync::Mutex<Option<(SourceAnswer<C>, Instant)>>,
}

/// Credentials that `source` issues. `name` is the source's in errors.
pub(super) fn renewed<C, F>(
    name: &'static str,
    source: impl Fn() -> F + Send + Sync + 'static,
) -> CredentialSource<C>
where
    C: Send + Sync + 'static,
    F: Future<Output = Result<IssuedCredentials<C>, String>> + Send + 'static,
{
    let source = Box::new(move || source().boxed());
    Arc::new(RenewedCredentials { name, source, known: <_>::default(), asking: <_>::default() })
}

/// Credentials of a source of `object_store`, which answers from memory until they are about to expire.
pub(super) fn renewed_from<C: Send + Sync + 'static>(
    name: &'static str,
    source: &CredentialSource<C>,
) -> CredentialSource<C> {
    let source = Arc::clone(source);
    renewed(name, move || {
        let source = Arc::clone(&source);
        async move {
            let credentials = source.get_credential().await.map_err(|e| error_chain(&e))?;
            Ok(IssuedCredentials { credentials, expiry: None })
        }
    })
}

/// The retries of a source of `object_store`.
pub(super) fn source_retries() -> RetryConfig {
    RetryConfig {
        max_retries: CREDENTIAL_RETRIES_MAX,
        retry_timeout: CREDENTIAL_TIMEOUT,
        ..RetryConfig::default()
    }
}

/// A store's client sends each request once. A repeated write needs a new key, which only its caller can
/// choose, and reads are retried in the layer above.
pub(super) fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// Reads files without blocking the thread.
pub(super) async fn read_files<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    spawn_blocking(read).await.map_err(|error| error.to_string())?
}

impl<C> RenewedCredentials<C> {
    /// The last credentials, and whether it is time to ask the source.
    fn known(&self) -> Option<(IssuedCredentials<C>, bool)> {
        let known = self.known.lock().clone();
        known.map(|(issued, due)| (issued, due <= Instant::now()))
    }

    fn remember(&self, issued: IssuedCredentials<C>, has_failed: bool) -> Arc<C> {
        let (credentials, due) =
            (Arc::clone(&issued.credentials), Instant::now() + issued.pause(has_failed));
        *self.known.lock() = Some((issued, due));
        credentials
    }

    async fn ask(
        &self,
        pending: &mut Option<(SourceAnswer<C>, Instant)>,
    ) -> Result<IssuedCredentials<C>, MissingCredentials> {
        pending.take_if(|(_, asked)| asked.elapsed() >= CREDENTIAL_ATTEMPT_TIME_MAX);
        let (answer, _) = pending.get_or_insert_with(|| ((self.source)(), Instant::now()));
        let answer = match timeout(CREDENTIAL_TIMEOUT, answer).await {
            Ok(answer) => {
                *pending = None;
                answer
            }
            Err(_) => Err(format!("no response within {} s", CREDENTIAL_TIMEOUT.as_secs())),
        };
        answer.map_err(|reason| MissingCredentials { source_name: self.name, reason })
    }
}

impl<C> fmt::Debug for RenewedCredentials<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "credentials from {}", self.name)
    }
}

#[async_trait]
impl<C: Send + Sync + 'static> CredentialProvider for RenewedCredentials<C> {
    type Credential = C;

    async fn get_credential(&self) -> object_store::Result<Arc<C>> {
        let mut pending = match self.known() {
            Some((known, false)) => return Ok(known.credentials),
            Some((known, true)) if !known.is_expired() => match self.asking.try_lock() {
                Ok(pending) => pending,
                Err(_) => return Ok(known.credentials),
            },
            _ => self.asking.lock().await,
        };
        // Another request may have asked in the meantime.
        let known = match self.known() {
            Some((known, false)) => return Ok(known.credentials),
            known => known,
        };
        match (self.ask(&mut pending).await, known) {
            (Ok(issued), _) => Ok(self.remember(issued, false)),
            (Err(error), Some((known, _))) => {
                tracing::warn!(
                    %error,
                    "cannot refresh the object store credentials; using the previous ones"
                );
                Ok(self.remember(known, true))
            }
            (Err(error), None) => {
                Err(object_store::Error::Generic { store: "credentials", source: Box::new(error) })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use ottla_env::delay;
    use tokio::time::advance;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    /// A source whose credentials are the number of the question. It fails for the `failing` numbers.
    fn counting(
        lifetime: Duration,
        slow: Duration,
        failing: &'static [u32],
    ) -> CredentialSource<u32> {
        let asked = AtomicU32::new(0);
        renewed("a test", move || {
            let number = asked.fetch_add(1, Ordering::Relaxed) + 1;
            async move {
                delay(slow).await;
                match failing.contains(&number) {
                    true => Err("away".to_owned()),
                    false => Ok(IssuedCredentials::valid_for(number, lifetime)),
                }
            }
        })
    }

    async fn after(time: Duration, source: &CredentialSource<u32>) -> u32 {
        advance(time).await;
        *source.get_credential().await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn credentials_are_kept_until_shortly_before_their_expiry() {
        let source = counting(HOUR, Duration::ZERO, &[2]);
        let second = Duration::from_secs(1);
        assert_eq!(after(second, &source).await, 1);
        assert_eq!(after(HOUR - CREDENTIAL_RENEWAL_AHEAD - second, &source).await, 1);
        assert_eq!(after(second * 2, &source).await, 1, "lost in an outage");
        assert_eq!(after(second, &source).await, 1, "asked too often");
        assert_eq!(after(CREDENTIAL_CHECK_EVERY, &source).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn short_lived_credentials_are_renewed_after_half_their_life() {
        let source = counting(Duration::from_secs(8), Duration::ZERO, &[]);
        assert_eq!(after(Duration::ZERO, &source).await, 1);
        assert_eq!(after(Duration::from_secs(3), &source).await, 1);
        assert_eq!(after(Duration::from_secs(2), &source).await, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_source_is_asked_once_and_delays_one_request() {
        let source = counting(HOUR, CREDENTIAL_TIMEOUT * 3 / 2, &[]);
        let error = source.get_credential().await.unwrap_err().to_string();
        assert!(error.contains("no credentials from a test: no response"), "{error}");
        assert_eq!(after(Duration::ZERO, &source).await, 1);

        advance(HOUR - CREDENTIAL_RENEWAL_AHEAD).await;
        let mut asking = source.get_credential();
        assert!((&mut asking).now_or_never().is_none());
        assert_eq!(*source.get_credential().now_or_never().unwrap().unwrap(), 1);
        drop(asking);
        assert_eq!(after(CREDENTIAL_CHECK_EVERY, &source).await, 2);
    }
}
