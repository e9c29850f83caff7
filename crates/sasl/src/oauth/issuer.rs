//! The issuer's keys in memory, and the task that fetches them.
//!
//! A login never sends a request. It asks the task for one when its key is unknown, and waits for the outcome. The
//! last keys stay in use while the issuer is unreachable.

use std::fs::File;
use std::io::Read as _;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::compiled_once;
use ottla_model::TimestampMs;
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::CounterVec;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout, timeout_at};

use super::options::{KeySource, causes};
use super::{Jwt, OauthOptions, OauthSetupError, SigningKeys};
use crate::attempts::Attempts;
use crate::{Login, LoginError, limits};

#[derive(Default)]
struct FetchedKeys {
    keys: Arc<SigningKeys>,
    /// The start of the last request that has ended.
    requested: Option<Instant>,
    has_failed: bool,
}

pub(crate) struct TokenIssuer {
    pub options: OauthOptions,
    pub client: reqwest::Client,
    source: KeySource,
    fetched: watch::Sender<FetchedKeys>,
    /// A token names an unknown key.
    wanted: Notify,
    refreshes: CounterVec<1>,
}

impl TokenIssuer {
    pub fn new(options: OauthOptions, metrics: &Metrics) -> Result<Self, OauthSetupError> {
        let (client, source) = options.client()?;
        let refreshes = metrics.security().key_refreshes.clone();
        let fetched = watch::Sender::new(FetchedKeys::default());
        Ok(Self { options, client, source, fetched, wanted: Notify::new(), refreshes })
    }

    /// Checks the claims first: a token of another issuer causes no request. `rules` replace those of the settings.
    #[compiled_once]
    pub async fn verify(
        &self,
        (token, rules): (&str, Option<&OauthOptions>),
        now: TimestampMs,
        attempts: &Attempts,
        client: IpAddr,
    ) -> Result<Login, LoginError> {
        let token = Jwt::parse(token)?;
        let login = token.login(rules.unwrap_or(&self.options), now)?;
        let keys = self.keys_for(&token).await?;
        let check = move || match keys.has_signed(&token) {
            true => Ok(login),
            false => Err(LoginError::refused("the token's signature is wrong")),
        };
        attempts.hashed(client, check).await
    }

    async fn keys_for(&self, token: &Jwt) -> Result<Arc<SigningKeys>, LoginError> {
        let (arrival, mut fetched) = (Some(Instant::now()), self.fetched.subscribe());
        let has_key = |fetched: &FetchedKeys| fetched.keys.of_token(token).next().is_some();
        if !has_key(&fetched.borrow()) {
            self.wanted.notify_one();
        }
        // A request that began earlier may lack a key that is new.
        let outcome = fetched.wait_for(|fetched| has_key(fetched) || fetched.requested >= arrival);
        match timeout(limits::KEY_WAIT_MAX, outcome).await {
            Ok(Ok(fetched)) if has_key(&fetched) => Ok(fetched.keys.clone()),
            Ok(Ok(fetched)) if !fetched.has_failed => {
                Err(LoginError::refused("the token's key is not among those of oauth.jwks_url"))
            }
            _ => Err(LoginError::Unavailable("the keys of the token's issuer are not available")),
        }
    }

    /// Never returns.
    #[compiled_once]
    pub async fn keep_keys_fresh(&self) {
        let mut backoff = limits::JWKS_PAUSE_MIN;
        loop {
            let has_failed = self.refresh().await;
            let pause = if has_failed { backoff } else { self.options.refresh_interval };
            backoff = match has_failed {
                true => limits::JWKS_BACKOFF_MAX.min(backoff * 2),
                false => limits::JWKS_PAUSE_MIN,
            };
            let due = Instant::now() + pause;
            ottla_env::delay(limits::JWKS_PAUSE_MIN).await;
            // Either reason leads to a request.
            let _ = timeout_at(due, self.wanted.notified()).await;
        }
    }

    /// Fetches and publishes the keys. Returns whether that failed.
    async fn refresh(&self) -> bool {
        let requested = Some(Instant::now());
        let result = self.fetch().await;
        let (has_failed, had_failed) = (result.is_err(), self.fetched.borrow().has_failed);
        match &result {
            Err(error) if !had_failed => tracing::warn!(
                %error,
                "cannot fetch the keys of oauth.jwks_url; tokens with other than the known keys \
                 fail until a retry succeeds"
            ),
            Err(error) => tracing::debug!(%error, "cannot fetch the keys of oauth.jwks_url"),
            Ok(keys) if keys.is_empty() => {
                tracing::warn!("oauth.jwks_url has no RSA, P-256, P-384 or Ed25519 signing key");
            }
            Ok(_) if had_failed => tracing::info!("fetched the keys of oauth.jwks_url"),
            Ok(_) => {}
        }
        self.refreshes.with([if has_failed { "failed" } else { "ok" }]).inc();
        self.fetched.send_modify(|fetched| {
            let keys = result.map_or_else(|_| fetched.keys.clone(), Arc::new);
            *fetched = FetchedKeys { keys, requested, has_failed };
        });
        has_failed
    }

    async fn fetch(&self) -> Result<SigningKeys, String> {
        let body = match &self.source {
            KeySource::Url(url) => {
                response_body(self.client.get(url.clone())).await.map_err(|error| error.reason)?
            }
            KeySource::File(path) => file_content(path.clone()).await?,
        };
        let no_jwks = "the content is not a JWKS; use the jwks_uri of the issuer's configuration";
        SigningKeys::parse(&body).ok_or_else(|| no_jwks.to_owned())
    }
}

async fn file_content(path: PathBuf) -> Result<Vec<u8>, String> {
    let read = move || {
        let mut bytes = Vec::new();
        let file = File::open(&path).map(|file| file.take(limits::JWKS_BYTES_MAX as u64));
        let read = file.and_then(|mut file| file.read_to_end(&mut bytes));
        read.map(|_| bytes).map_err(|error| format!("cannot read {path:?}: {error}"))
    };
    ottla_env::spawn_blocking(read).await.map_err(|error| error.to_string())?
}

/// A request to the issuer that has no result.
pub(super) struct IssuerFailure {
    /// The issuer's own words, if it has answered.
    pub reason: String,
    /// Whether the issuer has refused the request, so that a repetition is useless.
    pub is_final: bool,
}

/// The body of the issuer's successful response.
pub(super) async fn response_body(
    request: reqwest::RequestBuilder,
) -> Result<Vec<u8>, IssuerFailure> {
    let broken = |error| IssuerFailure { reason: causes(error), is_final: false };
    let mut response = request.send().await.map_err(broken)?;
    let status = response.status();
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(broken)? {
        if body.len() + chunk.len() > limits::JWKS_BYTES_MAX {
            let reason =
                format!("HTTP status {status}, with more than {} bytes", limits::JWKS_BYTES_MAX);
            return Err(IssuerFailure { reason, is_final: false });
        }
        body.extend_from_slice(&chunk);
    }
    if status.is_success() {
        return Ok(body);
    }
    let text = String::from_utf8_lossy(&body);
    let text: String = text.trim().chars().take(limits::REASON_CHARS_MAX).collect();
    Err(IssuerFailure {
        reason: format!("HTTP status {status}: {}", ottla_model::printable(&text)),
        is_final: status.is_client_error() && !matches!(status.as_u16(), 408 | 429),
    })
}
