//! Questions of the command line to the admin listener of a node.

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use hyper::header::{AUTHORIZATION, CONNECTION, UPGRADE, WWW_AUTHENTICATE};
use hyper::http::request::Builder;
use hyper::upgrade::Upgraded;
use ottla_env::{compiled_once, delay, net};
use ottla_model::admin_port::{COMMAND_HEADER, NAMESPACE_HEADER, TUNNEL_PROTOCOL};
use ottla_model::{HostPort, NamespaceName, printable};
use ottla_monitor::ClusterReport;
use ottla_monitor::health::{HealthReport, findings};
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::context::ClientContext;
use crate::credentials::LOGIN_FLAGS;
use crate::failure::{Failure, FailureKind};
use crate::handshake::{refused_certificate, secured};
use crate::http::{self, HttpAnswer, percent_encoded};
use crate::ports::PortKind;
use crate::wrong_port::wrong_port;

/// The beginning of the error of a node whose API lacks a path.
const UNKNOWN_OPERATION: &str = "no such operation";

/// The time for an answer: a node may have to wait for an election.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// The time for which an order is repeated while no controller leads, and the pause between two attempts.
const LEADER_WITHIN: Duration = Duration::from_secs(10);
const LEADER_PAUSE: Duration = Duration::from_millis(250);

/// The time for a sign of life, before the next listener is tried.
const ALIVE_WITHIN: Duration = Duration::from_secs(3);

/// The part of a refusal that an error repeats. A node's longest one names every silent controller.
const REASON_CHARS_MAX: usize = 4_000;

const CHECK_THE_PORT: &str = "check that it is a node's admin port (--admin)";

/// A node, by the address of its admin listener.
#[derive(Clone, Debug)]
pub struct NodeClient {
    /// Its admin listener.
    pub address: HostPort,
    context: Arc<ClientContext>,
    /// The namespace that operations of the API act within. `None`: that of the user.
    pub(crate) namespace: Option<NamespaceName>,
    /// The time for an answer, unless the command has a timeout.
    answer_within: Duration,
}

/// Whether an answer has the form of a node's refusal: one of its statuses, and a sentence that is no markup.
fn is_refusal(answer: &HttpAnswer) -> bool {
    let body = String::from_utf8_lossy(&answer.body);
    let is_sentence = body.starts_with(char::is_alphanumeric) && body.ends_with('\n');
    matches!(answer.status, Some(401 | 403 | 409 | 429 | 500 | 502 | 503)) && is_sentence
}

impl NodeClient {
    /// The node with this admin listener.
    pub fn new(context: &Arc<ClientContext>, address: HostPort) -> Self {
        let namespace = context.security.namespace.name().cloned();
        Self { address, context: Arc::clone(context), namespace, answer_within: ANSWER_TIMEOUT }
    }

    /// The same node, for operations within a namespace.
    pub fn within(&self, namespace: &NamespaceName) -> Self {
        Self { namespace: Some(namespace.clone()), ..self.clone() }
    }

    /// The same node, for operations that take longer than others.
    pub fn waiting_up_to(self, answer_within: Duration) -> Self {
        Self { answer_within, ..self }
    }

    /// Asks for the state of the cluster.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    #[compiled_once]
    pub async fn cluster(&self) -> Result<ClusterReport, Failure> {
        self.read(&self.exchange(Method::GET, "/cluster").await?, from_json).await
    }

    /// Asks for the id of the cluster, without the login. A node that demands one tells only its realm.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn cluster_id(&self) -> Result<String, Failure> {
        let answer = self.send(self.request(Method::GET, "/cluster")).await?;
        let challenges = answer.headers.get_all(WWW_AUTHENTICATE).iter();
        let mut realms = challenges
            .filter_map(|one| one.to_str().ok()?.split_once("realm=\"")?.1.split('"').next());
        match realms.next() {
            Some(cluster) => Ok(cluster.to_owned()),
            None => Ok(self.read(&answer, from_json::<ClusterReport>).await?.cluster),
        }
    }

    /// Asks for the problems of the cluster.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn health(&self) -> Result<HealthReport, Failure> {
        match self.report::<HealthReport>("/cluster/health").await? {
            Some(report) => Ok(report.completed()),
            // A node of an earlier release knows only controllers and brokers.
            None => {
                let findings = findings(&self.cluster().await?.into());
                Ok(HealthReport { findings, warnings: Vec::new() })
            }
        }
    }

    /// Asks for a report. `None`: the node runs a release without it.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn report<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Failure> {
        let answer = self.exchange(Method::GET, path).await?;
        match answer.status {
            Some(404) => Ok(None),
            _ => self.read(&answer, from_json).await.map(Some),
        }
    }

    /// Calls an operation of the API. `None`: the node runs a release without it.
    ///
    /// # Errors
    /// One line that says why there is no result.
    pub async fn try_call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<Option<T>, Failure> {
        let mut request = self.request(method, path);
        if let Some(namespace) = &self.namespace {
            request = request.header(NAMESPACE_HEADER, namespace.as_str());
        }
        let mut answer = self.send_body(self.with_login(request).await?, body).await?;
        if answer.status != Some(200) {
            let error =
                serde_json::from_slice::<serde_json::Value>(&answer.body).unwrap_or_default();
            match error["message"].as_str() {
                Some(message) if answer.status == Some(400) => {
                    return Err(Failure::of_usage(&printable(message)));
                }
                Some(message) if message.starts_with(UNKNOWN_OPERATION) => {
                    let advice = "the node runs an earlier release: upgrade the cluster";
                    answer.body = format!("{UNKNOWN_OPERATION}; {advice}\n").into_bytes();
                }
                Some(message) => answer.body = format!("{message}\n").into_bytes(),
                None if answer.status == Some(404) => return Ok(None),
                None => {}
            }
        }
        self.read(&answer, from_json).await.map(Some)
    }

    /// The same, for a command that no earlier release can serve.
    pub async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<T, Failure> {
        let missing = || {
            Failure::new(format!(
                "{} has no /v1; upgrade the node, or {CHECK_THE_PORT}",
                self.address
            ))
        };
        self.try_call(method, path, body).await?.ok_or_else(missing)
    }

    /// The same, for a read.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        self.call(Method::GET, path, String::new()).await
    }

    /// The same, for an operation with a body.
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &serde_json::Value,
    ) -> Result<T, Failure> {
        self.call(Method::POST, path, body.to_string()).await
    }

    /// The same, for one that replaces something.
    pub async fn put<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &serde_json::Value,
    ) -> Result<T, Failure> {
        self.call(Method::PUT, path, body.to_string()).await
    }

    /// The same, for a deletion.
    pub async fn delete<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        self.call(Method::DELETE, path, String::new()).await
    }

    /// Asks for the metrics, in Prometheus's text format.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    #[compiled_once]
    pub async fn metrics(&self) -> Result<String, Failure> {
        let answer = self.exchange(Method::GET, "/metrics").await?;
        self.read(&answer, |body| body.contains("ottla_").then(|| body.to_owned())).await
    }

    /// Gives an order: a path such as `quorum/remove/7` or `nodes/drain/11`.
    ///
    /// # Errors
    /// One line that says why it was not executed, or may not have been.
    #[compiled_once]
    pub async fn order(&self, order: &str) -> Result<(), Failure> {
        let path = format!("/{order}");
        let give_up_at = Instant::now() + self.context.deadline.within(LEADER_WITHIN);
        loop {
            let answer = self.exchange(Method::POST, &path).await?;
            // The node answers with this status while the controllers elect a leader.
            let is_electing = answer.status == Some(503);
            if is_electing && Instant::now() + LEADER_PAUSE < give_up_at {
                delay(LEADER_PAUSE).await;
                continue;
            }
            let done = self.read(&answer, |body| body.starts_with("done").then_some(())).await;
            return match is_electing && self.context.deadline.timeout().is_some() {
                true => done.map_err(|failure| failure.with_kind(FailureKind::TimedOut)),
                false => done,
            };
        }
    }

    /// Opens a stream to the RPC port of a controller. `None`: this node has no tunnels.
    ///
    /// # Errors
    /// One line that says why it is refused.
    #[compiled_once]
    pub async fn tunnel(&self, node: &HostPort) -> Result<Option<Upgraded>, Failure> {
        let path = format!("/tunnel/{}", percent_encoded(&node.to_string()));
        let request = self.request(Method::POST, &path);
        let request = request.header(CONNECTION, "upgrade").header(UPGRADE, TUNNEL_PROTOCOL);
        let mut answer = self.send(self.with_login(request).await?).await?;
        match answer.upgraded.take() {
            None if answer.status != Some(404) => self.read(&answer, |_| None).await,
            stream => Ok(stream.map(Mutex::into_inner)),
        }
    }

    /// Whether the listener answers at all.
    #[compiled_once]
    pub async fn is_alive(&self) -> bool {
        // The next listener needs a part of `--timeout` too.
        let within = ALIVE_WITHIN.min(self.context.deadline.within(Duration::MAX) / 2);
        let answer = timeout(within, self.send(self.request(Method::GET, "/livez"))).await;
        matches!(answer, Ok(Ok(answer)) if answer.status == Some(200))
    }

    /// Succeeds if the node is ready. It needs no login.
    ///
    /// # Errors
    /// The node's reason, or why there is no answer.
    #[compiled_once]
    pub async fn readiness(&self) -> Result<(), Failure> {
        let answer = self.send(self.request(Method::GET, "/readyz")).await?;
        self.read(&answer, |body| body.starts_with("ready").then_some(())).await
    }

    /// The value in the body of a successful answer.
    async fn read<T>(
        &self,
        answer: &HttpAnswer,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<T, Failure> {
        let (status, body) = (answer.status, String::from_utf8_lossy(&answer.body));
        if let Some(value) = (status == Some(200)).then(|| parse(&body)).flatten() {
            return Ok(value);
        }
        let security = &self.context.security;
        let mismatch = match (&security.admin_tls, &answer.error) {
            _ if is_refusal(answer) => None,
            (Some(_), Some(reason)) if status.is_none() => {
                refused_certificate(&self.address, reason)
            }
            (Some(_), _) => None,
            (None, _) => {
                Box::pin(wrong_port(&self.address, PortKind::Admin, &answer.foreign)).await
            }
        };
        if let Some(failure) = mismatch {
            return Err(failure);
        }
        let reason = match status {
            None if answer.foreign.is_empty() => {
                format!("the connection was closed; {CHECK_THE_PORT}")
            }
            None => format!("the answer is not HTTP; {CHECK_THE_PORT}"),
            Some(200) => {
                "the answer cannot be read; use the ottla of the node's release".to_owned()
            }
            Some(status) if body.trim().is_empty() => format!("HTTP status {status}"),
            Some(_) => printable(&body.trim().chars().take(REASON_CHARS_MAX).collect::<String>()),
        };
        let failure = Failure::new(format!("{}: {reason}", self.address));
        Err(match status {
            Some(401) if security.login.is_none() => {
                failure.with_advice(LOGIN_FLAGS).with_kind(FailureKind::Denied)
            }
            Some(401) => failure
                .with_advice("check the password or the token")
                .with_kind(FailureKind::Denied),
            Some(403) => failure.with_kind(FailureKind::Denied),
            Some(404) => failure.with_kind(FailureKind::NotFound),
            _ => failure,
        })
    }

    /// Adds the command's login, if it has one.
    async fn with_login(&self, request: Builder) -> Result<Builder, Failure> {
        let Some(login) = &self.context.security.login else { return Ok(request) };
        let header =
            login.credentials(&self.context.deadline).await?.http_header().ok_or_else(|| {
                Failure::new("admin listeners take no delegation token; log in as a user")
                    .with_kind(FailureKind::Denied)
            })?;
        Ok(request.header(AUTHORIZATION, header))
    }

    fn request(&self, method: Method, path: &str) -> Builder {
        http::request(method, &self.address, path).header(COMMAND_HEADER, "1")
    }

    async fn exchange(&self, method: Method, path: &str) -> Result<HttpAnswer, Failure> {
        self.send(self.with_login(self.request(method, path)).await?).await
    }

    async fn send(&self, request: Builder) -> Result<HttpAnswer, Failure> {
        self.send_body(request, String::new()).await
    }

    async fn send_body(&self, request: Builder, body: String) -> Result<HttpAnswer, Failure> {
        let exchange = async {
            let HostPort { host, port } = &self.address;
            let socket = net::connect_host(host, *port).await.map_err(|error| {
                Failure::new(printable(&format!("cannot connect to {}: {error}", self.address)))
                    .with_advice(
                        "start a node with `ottla server`, or name a running one with --admin",
                    )
            })?;
            let tls = self.context.security.admin_tls.as_ref();
            let socket = secured(socket, &self.address, tls, PortKind::Admin).await?;
            Ok(http::send(socket, request, body).await)
        };
        let answer =
            timeout(self.context.deadline.within(self.answer_within), Box::pin(exchange)).await;
        answer.unwrap_or_else(|_| {
            Err(self.context.deadline.no_answer(&self.address, self.answer_within))
        })
    }
}

fn from_json<T: DeserializeOwned>(body: &str) -> Option<T> {
    serde_json::from_str(body).ok()
}
