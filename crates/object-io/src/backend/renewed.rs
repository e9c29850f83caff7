//! Credentials that change while the process runs.
//!
//! The source is asked again every [`CREDENTIAL_CHECK_EVERY`] seconds; most sources answer from
//! memory until their credentials are about to expire. When the source fails, requests continue
//! with the last credentials: they are still valid for minutes, or the store refuses them. So an
//! outage of the source costs nothing until they expire. One request at a time asks the source, and
//! others do not wait for it, except for the first credentials.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use object_store::{ClientOptions, CredentialProvider, RetryConfig};
use ottla_env::spawn_blocking;
use thiserror::Error;
use tokio::time::{Instant, timeout};

use crate::limits::{CREDENTIAL_CHECK_EVERY, CREDENTIAL_RETRIES_MAX, CREDENTIAL_TIMEOUT};

/// There are no credentials, so no request was sent.
#[derive(Debug, Error)]
#[error("no credentials from {source_name}: {reason}")]
pub(super) struct MissingCredentials {
    source_name: &'static str,
    reason: String,
}

/// Credentials of type `C`. See the module.
pub(super) struct RenewedCredentials<C> {
    store: &'static str,
    name: &'static str,
    source: Arc<dyn CredentialProvider<Credential = C>>,
    known: Mutex<Option<KnownCredentials<C>>>,
    /// Held by the request that asks the source.
    asking: tokio::sync::Mutex<()>,
}

struct KnownCredentials<C> {
    credentials: Arc<C>,
    /// When the source was asked last, with or without success.
    checked: Instant,
}

/// The options of connections to a source.
pub(super) fn source_connection(allow_http: bool) -> ClientOptions {
    ClientOptions::new().with_timeout(CREDENTIAL_TIMEOUT).with_allow_http(allow_http)
}

/// The retries of a client that asks a source.
pub(super) fn source_retries() -> RetryConfig {
    RetryConfig {
        max_retries: CREDENTIAL_RETRIES_MAX,
        retry_timeout: CREDENTIAL_TIMEOUT,
        ..RetryConfig::default()
    }
}

/// Reads the credentials of a source that has them in files. It does not block the thread.
pub(super) async fn read_files<C: Send + 'static>(
    store: &'static str,
    read: impl FnOnce() -> Result<C, String> + Send + 'static,
) -> object_store::Result<Arc<C>> {
    let read = spawn_blocking(read).await;
    let result = read.map_err(|error| error.to_string()).and_then(|read| read);
    let failed = |reason: String| object_store::Error::Generic { store, source: reason.into() };
    result.map(Arc::new).map_err(failed)
}

impl<C: Send + Sync + 'static> RenewedCredentials<C> {
    /// Credentials of a source. Errors name the store and the source.
    pub(super) fn new(
        store: &'static str,
        name: &'static str,
        source: Arc<dyn CredentialProvider<Credential = C>>,
    ) -> Self {
        Self { store, name, source, known: Mutex::default(), asking: tokio::sync::Mutex::default() }
    }

    fn known(&self) -> Option<KnownCredentials<C>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn remember(&self, credentials: &Arc<C>) {
        let known =
            KnownCredentials { credentials: Arc::clone(credentials), checked: Instant::now() };
        *self.known.lock().unwrap_or_else(PoisonError::into_inner) = Some(known);
    }

    async fn ask(&self) -> Result<Arc<C>, MissingCredentials> {
        let reason = match timeout(CREDENTIAL_TIMEOUT, self.source.get_credential()).await {
            Ok(Ok(credentials)) => return Ok(credentials),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {} s", CREDENTIAL_TIMEOUT.as_secs()),
        };
        Err(MissingCredentials { source_name: self.name, reason })
    }
}

impl<C> KnownCredentials<C> {
    fn is_fresh(&self) -> bool {
        self.checked.elapsed() < CREDENTIAL_CHECK_EVERY
    }
}

/// A derived implementation would need a `C` that is `Clone`.
impl<C> Clone for KnownCredentials<C> {
    fn clone(&self) -> Self {
        Self { credentials: Arc::clone(&self.credentials), checked: self.checked }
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
        let _asking = match self.known() {
            Some(known) if known.is_fresh() => return Ok(known.credentials),
            Some(known) => match self.asking.try_lock() {
                Ok(asking) => asking,
                Err(_) => return Ok(known.credentials),
            },
            None => self.asking.lock().await,
        };
        // Another request may have asked in the meantime.
        let known = self.known();
        if let Some(known) = known.as_ref().filter(|known| known.is_fresh()) {
            return Ok(Arc::clone(&known.credentials));
        }
        match (self.ask().await, known) {
            (Ok(credentials), _) => {
                self.remember(&credentials);
                Ok(credentials)
            }
            (Err(error), Some(known)) => {
                tracing::warn!(
                    %error,
                    "cannot refresh the object store credentials; using the previous ones"
                );
                self.remember(&known.credentials);
                Ok(known.credentials)
            }
            (Err(error), None) => {
                Err(object_store::Error::Generic { store: self.store, source: Box::new(error) })
            }
        }
    }
}
