//! The settings of the issuer, and the HTTP client that follows from them.

use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{Certificate, Client};
use url::{Host, Url};

use crate::limits;

/// The issuer of bearer tokens, and the tokens that count.
#[derive(Clone, Debug)]
pub struct OauthOptions {
    /// The URL of the issuer's keys.
    pub jwks_url: String,
    /// The value of the claim `iss`.
    pub issuer: String,
    /// The claim `aud` has one of these.
    pub audiences: Vec<String>,
    /// The claim with the name of the principal.
    pub principal_claim: String,
    /// The authorities of the URL's certificate, in PEM; `None`: those of the system.
    pub authorities: Option<Vec<u8>>,
    /// Whether the URL may be `http://` beyond loopback.
    pub allow_http: bool,
    /// The interval at which the keys are fetched.
    pub refresh_interval: Duration,
}

/// Why the keys can never be fetched with these options.
#[derive(Debug, thiserror::Error)]
pub enum OauthSetupError {
    /// The URL is invalid, or of another scheme.
    #[error("oauth.jwks_url: expected a URL that begins with https://, without a user or password")]
    Url,
    /// The URL has no TLS.
    #[error(
        "oauth.jwks_url: keys that are fetched without TLS can be forged; use https://, or set \
         oauth.allow_http"
    )]
    Insecure,
    /// The authorities are not certificates.
    #[error("oauth.ca_file: expected certificates in PEM format")]
    Authorities,
    /// The HTTP client cannot be made.
    #[error("cannot set up TLS for oauth.jwks_url: {0}; check oauth.ca_file")]
    Client(String),
}

impl OauthOptions {
    /// Checks the options without sending a request.
    ///
    /// # Errors
    /// The first problem.
    pub fn check(&self) -> Result<(), OauthSetupError> {
        self.client().map(drop)
    }

    /// A URL of the issuer that may be used, and whether it is on loopback.
    pub(super) fn checked_url(&self, url: &str) -> Result<(Url, bool), OauthSetupError> {
        let url = Url::parse(url).map_err(|_| OauthSetupError::Url)?;
        let has_user = !url.username().is_empty() || url.password().is_some();
        if has_user || !matches!(url.scheme(), "http" | "https") {
            return Err(OauthSetupError::Url);
        }
        let is_loopback = match url.host().ok_or(OauthSetupError::Url)? {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(address) => address.is_loopback(),
            Host::Ipv6(address) => address.is_loopback(),
        };
        if !(url.scheme() == "https" || is_loopback || self.allow_http) {
            return Err(OauthSetupError::Insecure);
        }
        Ok((url, is_loopback))
    }

    pub(super) fn client(&self) -> Result<(Client, Url), OauthSetupError> {
        let (url, is_loopback) = self.checked_url(&self.jwks_url)?;
        let has_tls = url.scheme() == "https";
        let mut client = Client::builder()
            .redirect(Policy::none())
            .timeout(limits::JWKS_REQUEST_MAX)
            .pool_max_idle_per_host(0)
            .user_agent("ottla");
        if is_loopback {
            client = client.no_proxy();
        }
        if let Some(pem) = &self.authorities {
            let found = Certificate::from_pem_bundle(pem).ok().filter(|found| !found.is_empty());
            client = client.tls_certs_only(found.ok_or(OauthSetupError::Authorities)?);
        } else if !has_tls {
            // The system may have no authorities.
            client = client.tls_certs_only([]);
        }
        let client = client.build().map_err(|error| OauthSetupError::Client(causes(error)))?;
        Ok((client, url))
    }
}

/// An error with its causes. The URL stays out: its query may have a secret.
pub(super) fn causes(error: reqwest::Error) -> String {
    let error = error.without_url();
    let first: &dyn std::error::Error = &error;
    let chain = std::iter::successors(Some(first), |error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
