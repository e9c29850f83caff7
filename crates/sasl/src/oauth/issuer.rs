//! The issuer's keys in memory, and the task that fetches them.
//!
//! A login never sends a request. It asks the task for one when its key is unknown, and waits for the outcome. The
//! last keys stay in use while the issuer is unreachable.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_model::TimestampMs;
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::CounterVec;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout, timeout_at};
use url::Url;

use super::options::causes;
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
    url: Url,
    fetched: watch::Sender<FetchedKeys>,
    /// A token names an unknown key.
    wanted: Notify,
    refreshes: CounterVec<1>,
}

impl TokenIssuer {
    pub fn new(options: OauthOptions, metrics: &Metrics) -> Result<Self, OauthSetupError> {
        let (client, url) = options.client()?;
        let refreshes = metrics.security().key_refreshes.clone();
        let fetched = watch::Sender::new(FetchedKeys::default());
        Ok(Self { options, client, url, fetched, wanted: Notify::new(), refreshes })
    }

    /// Checks the claims first: a token of another issuer causes no request. `rules` replace those of the settings.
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
        let body = response_body(self.client.get(self.url.clone())).await?;
        let no_jwks = "the response is not a JWKS; use the jwks_uri of the issuer's configuration";
        SigningKeys::parse(&body).ok_or_else(|| no_jwks.to_owned())
    }
}

/// The body of the issuer's successful response.
pub(super) async fn response_body(request: reqwest::RequestBuilder) -> Result<Vec<u8>, String> {
    let mut response = request.send().await.map_err(causes)?;
    if !response.status().is_success() {
        return Err(format!("HTTP status {}", response.status()));
    }
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(causes)? {
        if body.len() + chunk.len() > limits::JWKS_BYTES_MAX {
            return Err(format!("the response has more than {} bytes", limits::JWKS_BYTES_MAX));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}
