//! The client of a schema registry with Confluent's API: Ottla's, Confluent's or Karapace.
//!
//! Every request of the API can be repeated without harm. So a request is repeated after a lost
//! connection, a throttle or an election, but not while no server has ever answered.
//! A redirect is not followed, so credentials go only to the given servers.

mod connection;
mod discovery;
mod documents;
mod parsing;
mod requests;
mod url;

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::{Method, Request, Response, StatusCode};
use ottla_model::{NamespaceName, is_loopback, printable};
use ottla_sasl::ClientCredentials;
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::cluster::RetryTimer;
use crate::context::ClientContext;
use crate::credentials::{RegistryClientOptions, TlsClient};
use crate::failure::{Failure, FailureKind};
use crate::http;
use crate::limits::{
    REGISTRY_ANSWER_WITHIN, REGISTRY_REASON_CHARS_MAX, REGISTRY_REQUESTS_MAX, RETRY_TIME_DEFAULT,
};
use connection::RegistryConnection;

pub use discovery::AdvertisedRegistry;
pub use documents::{
    RemoteReference, RemoteSchema, RemoteVerdict, RemoteVersion, VersionChoice, context_prefix,
    qualified_subject,
};
pub use parsing::{ParsedVersion, parse_remote};
pub use requests::{RemoteConfig, RemoteVisibility};
pub use url::RegistryUrl;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// A schema registry; cheap to clone.
#[derive(Clone)]
pub struct RegistryClient(Arc<RegistryEndpoint>);

struct RegistryEndpoint {
    /// Never empty.
    urls: Vec<RegistryUrl>,
    tls: Option<TlsClient>,
    login: RegistryLogin,
    context: Arc<ClientContext>,
    pool: Mutex<RegistryPool>,
}

/// The credentials that a registry gets.
#[derive(Clone)]
enum RegistryLogin {
    Anonymous,
    Own(ClientCredentials),
    /// The login of the context, as an admin listener gets it.
    Inherited,
    /// None, although the context has one. The text says why.
    Withheld(&'static str),
}

#[derive(Default)]
struct RegistryPool {
    /// The position of the URL in use.
    current: usize,
    /// Connections to that URL; at most [`REGISTRY_REQUESTS_MAX`].
    idle: Vec<RegistryConnection>,
    has_answered: bool,
}

/// A request that has failed.
#[derive(Clone, Debug)]
pub struct RegistryFailure {
    /// The HTTP status, if the registry itself has refused the request.
    pub status: Option<u16>,
    /// The registry's `error_code`, such as 40401.
    pub code: Option<u32>,
    /// The error for people.
    pub failure: Failure,
}

impl RegistryFailure {
    /// Whether the registry objects to the content of this request, and may accept others.
    pub fn is_objection(&self) -> bool {
        matches!(self.status, Some(400 | 404 | 409 | 413 | 422))
    }
}

impl From<Failure> for RegistryFailure {
    fn from(failure: Failure) -> Self {
        Self { status: None, code: None, failure }
    }
}

impl From<RegistryFailure> for Failure {
    fn from(refused: RegistryFailure) -> Self {
        refused.failure
    }
}

#[derive(Deserialize)]
struct RemoteErrorBody {
    error_code: u32,
    message: String,
}

impl RegistryClient {
    /// The registry at `urls`. Without credentials of its own, it gets the login of `context`.
    /// `may_inherit` is false if that login was stored for other hosts.
    ///
    /// # Errors
    /// For invalid options, or certificates that cannot be read.
    pub fn new(
        context: &Arc<ClientContext>,
        mut urls: Vec<RegistryUrl>,
        options: &RegistryClientOptions,
        may_inherit: bool,
    ) -> Result<Self, Failure> {
        assert!(!urls.is_empty(), "a parsed list has a URL");
        let security = &context.security;
        for url in &mut urls {
            url.has_tls.get_or_insert(security.admin_tls.is_some());
            security.namespace.name().into_iter().for_each(|namespace| url.enter(namespace));
        }
        let has_tls = urls.iter().any(|url| url.has_tls == Some(true));
        let tls = has_tls.then(|| options.tls(security.admin_tls.as_ref())).transpose()?;
        let is_exposed =
            |url: &RegistryUrl| url.has_tls == Some(false) && !is_loopback(&url.address);
        let in_url = urls.iter().find_map(|url| url.credentials.clone());
        let login = match in_url.or(options.credentials()?) {
            Some(credentials) => RegistryLogin::Own(credentials),
            None if security.login.is_none() => RegistryLogin::Anonymous,
            None if !may_inherit => RegistryLogin::Withheld("the stored login is for other hosts"),
            None if security.admin_tls.is_some() && urls.iter().any(is_exposed) => {
                RegistryLogin::Withheld("the login of a cluster with TLS is not sent over http://")
            }
            None => RegistryLogin::Inherited,
        };
        let context = Arc::clone(context);
        Ok(Self(Arc::new(RegistryEndpoint { urls, tls, login, context, pool: Mutex::default() })))
    }

    /// The same registry within a namespace.
    pub fn within(&self, namespace: &NamespaceName) -> Self {
        let mut urls = self.0.urls.clone();
        urls.iter_mut().for_each(|url| url.enter(namespace));
        Self(Arc::new(RegistryEndpoint {
            urls,
            tls: self.0.tls.clone(),
            login: self.0.login.clone(),
            context: Arc::clone(&self.0.context),
            pool: Mutex::default(),
        }))
    }

    /// The server that gets the next request.
    pub fn url(&self) -> &RegistryUrl {
        &self.0.urls[self.0.pool.lock().current]
    }

    /// Calls the API. `path` is escaped, and has the query.
    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<T, RegistryFailure> {
        let context = &self.0.context;
        let mut retries =
            RetryTimer::lasting(context.deadline.within(RETRY_TIME_DEFAULT), context.note);
        let mut untried = self.0.urls.len();
        loop {
            let authorization = self.authorization().await?;
            let reason = match self.send(method.clone(), path, authorization, body.clone()).await {
                Ok(answer) if matches!(answer.status().as_u16(), 429 | 502..=504) => {
                    self.refusal(&answer).failure
                }
                Ok(answer) if !answer.status().is_success() => return Err(self.refusal(&answer)),
                Ok(answer) => {
                    let body = if answer.body().is_empty() { &b"null"[..] } else { answer.body() };
                    return serde_json::from_slice(body)
                        .map_err(|_| self.foreign(answer.status()).into());
                }
                Err(failure) => {
                    untried = untried.saturating_sub(1);
                    if untried > 0 {
                        continue;
                    }
                    if !self.0.pool.lock().has_answered {
                        return Err(failure.into());
                    }
                    failure
                }
            };
            Box::pin(retries.pause(reason)).await?;
        }
    }

    async fn authorization(&self) -> Result<Option<String>, Failure> {
        let context = &self.0.context;
        let credentials = match (&self.0.login, &context.security.login) {
            (RegistryLogin::Own(credentials), _) => credentials.clone(),
            (RegistryLogin::Inherited, Some(login)) => {
                Box::pin(login.credentials(&context.deadline)).await?
            }
            _ => return Ok(None),
        };
        let refused = || {
            Failure::new("a registry takes no delegation token; log in as a user")
                .with_kind(FailureKind::Denied)
        };
        credentials.http_header().map(Some).ok_or_else(refused)
    }

    /// Makes one attempt. After a failure, the next attempt goes to the next server.
    async fn send(
        &self,
        method: Method,
        path: &str,
        authorization: Option<String>,
        body: Bytes,
    ) -> Result<Response<Bytes>, Failure> {
        let (position, idle) = {
            let mut pool = self.0.pool.lock();
            (pool.current, pool.idle.pop())
        };
        let url = &self.0.urls[position];
        let mut request = http::request(method, &url.address, &format!("{}{path}", url.prefix))
            .header(ACCEPT, format!("{MEDIA_TYPE}, application/json"))
            .header(CONTENT_TYPE, MEDIA_TYPE);
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request.body(Full::new(body)).map_err(Failure::new)?;
        let deadline = &self.0.context.deadline;
        let exchange = Box::pin(self.exchange(url, idle, request));
        let answer = timeout(deadline.within(REGISTRY_ANSWER_WITHIN), exchange).await;
        let answer =
            answer.unwrap_or_else(|_| Err(deadline.no_answer(url, REGISTRY_ANSWER_WITHIN)));
        let mut pool = self.0.pool.lock();
        match answer {
            Ok((answer, connection)) => {
                pool.has_answered = true;
                let has_room = pool.current == position && pool.idle.len() < REGISTRY_REQUESTS_MAX;
                pool.idle.extend((has_room && connection.is_reusable()).then_some(connection));
                Ok(answer)
            }
            Err(failure) => {
                pool.idle.clear();
                pool.current = (position + 1) % self.0.urls.len();
                Err(failure)
            }
        }
    }

    async fn exchange(
        &self,
        url: &RegistryUrl,
        idle: Option<RegistryConnection>,
        request: Request<Full<Bytes>>,
    ) -> Result<(Response<Bytes>, RegistryConnection), Failure> {
        // The server may have closed an idle connection.
        if let Some(mut connection) = idle
            && let Ok(answer) = connection.exchange(request.clone()).await
        {
            return Ok((answer, connection));
        }
        let tls = self.0.tls.as_ref().filter(|_| url.has_tls == Some(true));
        let mut connection = Box::pin(RegistryConnection::open(&url.address, tls)).await?;
        let answer = connection.exchange(request).await.map_err(|error| {
            Failure::new(printable(&format!("{url}: {error:#}")))
                .with_advice("check the port of the schema registry, and whether it needs https://")
        })?;
        Ok((answer, connection))
    }

    fn refusal(&self, answer: &Response<Bytes>) -> RegistryFailure {
        let status = answer.status();
        let error = serde_json::from_slice::<RemoteErrorBody>(answer.body()).ok();
        let reason = error.as_ref().map_or(status.to_string(), |error| {
            printable(&error.message.chars().take(REGISTRY_REASON_CHARS_MAX).collect::<String>())
        });
        let with_place = Failure::new(format!("{}: {}", self.url(), reason.trim_end_matches('.')));
        let failure = match status.as_u16() {
            401 => with_place.with_advice(&self.login_advice()).with_kind(FailureKind::Denied),
            403 => with_place.with_kind(FailureKind::Denied),
            429 | 500.. => with_place,
            _ if error.is_none() => self.foreign(status),
            404 => Failure::new(reason).with_kind(FailureKind::NotFound),
            _ => Failure::new(reason),
        };
        RegistryFailure {
            status: Some(status.as_u16()),
            code: error.map(|error| error.error_code),
            failure,
        }
    }

    fn login_advice(&self) -> String {
        let advice = "pass a user and a password, or basic.auth.user.info in a properties file";
        match &self.0.login {
            RegistryLogin::Anonymous => advice.to_owned(),
            RegistryLogin::Withheld(reason) => format!("{reason}; {advice}"),
            RegistryLogin::Own(_) | RegistryLogin::Inherited => {
                "check the password or the token".to_owned()
            }
        }
    }

    fn foreign(&self, status: StatusCode) -> Failure {
        Failure::of_wrong_port(format!(
            "{} does not answer as a schema registry (HTTP status {status}); check the URL",
            self.url()
        ))
    }
}
