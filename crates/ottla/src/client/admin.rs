//! Questions of the command line to the admin listener of a node.

use std::time::Duration;

use ottla_env::{delay, net};
use ottla_http::health::{Finding, HealthReport, findings};
use ottla_http::{COMMAND_HEADER, ClusterReport};
use ottla_model::HostPort;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout};

use crate::exit::{Failure, NOT_FOUND, TIMED_OUT};

/// The time for an answer: a node may have to wait for an election.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// The time for which an order is repeated while no controller leads, and the pause between two attempts.
const LEADER_WITHIN: Duration = Duration::from_secs(10);
const LEADER_PAUSE: Duration = Duration::from_millis(250);

/// The time for a sign of life, before the next listener is tried.
const ALIVE_WITHIN: Duration = Duration::from_secs(3);

/// The longest answer. A report of a thousand nodes has a quarter of a megabyte.
const ANSWER_BYTES_MAX: u64 = 16 << 20;

/// A node, by the address of its admin listener.
#[derive(Clone, Debug)]
pub struct NodeClient(pub HostPort);

impl NodeClient {
    /// Asks for the state of the cluster.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn cluster(&self) -> Result<ClusterReport, Failure> {
        let body = self.request("GET", "/cluster").await?;
        serde_json::from_str(&body).map_err(|error| Failure::new(format!("{}: {error}", self.0)))
    }

    /// Asks for the problems of the cluster.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn health(&self) -> Result<Vec<Finding>, Failure> {
        let body = match self.request("GET", "/cluster/health").await {
            // A node of an earlier release knows only controllers and brokers.
            Err(failure) if failure.is_not_found() => {
                return Ok(findings(&self.cluster().await?.into()));
            }
            answer => answer?,
        };
        let report = serde_json::from_str::<HealthReport>(&body);
        Ok(report.map_err(|error| Failure::new(format!("{}: {error}", self.0)))?.findings)
    }

    /// Asks for the metrics, in Prometheus's text format.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn metrics(&self) -> Result<String, Failure> {
        self.request("GET", "/metrics").await
    }

    /// Gives an order: a path such as `quorum/remove/7` or `nodes/drain/11`.
    ///
    /// # Errors
    /// One line that says why it was not executed, or may not have been.
    pub async fn order(&self, order: &str) -> Result<(), Failure> {
        let (path, give_up_at) = (format!("/{order}"), Instant::now() + LEADER_WITHIN);
        // The node answers with this status while the controllers elect a leader.
        while Instant::now() < give_up_at {
            let answer = timeout(ANSWER_TIMEOUT, self.exchange("POST", &path)).await;
            let status = answer.iter().flatten().find_map(|answer| answer.split(' ').nth(1));
            if status != Some("503") {
                return self.body_of(answer).map(drop);
            }
            delay(LEADER_PAUSE).await;
        }
        self.request("POST", &path).await.map(drop)
    }

    /// Whether the listener answers at all.
    pub async fn is_alive(&self) -> bool {
        matches!(timeout(ALIVE_WITHIN, self.request("GET", "/livez")).await, Ok(Ok(_)))
    }

    async fn request(&self, method: &str, path: &str) -> Result<String, Failure> {
        self.body_of(timeout(ANSWER_TIMEOUT, self.exchange(method, path)).await)
    }

    fn body_of(
        &self,
        exchange: Result<std::io::Result<String>, Elapsed>,
    ) -> Result<String, Failure> {
        let failure = |reason: &str| Failure::new(format!("{}: {reason}", self.0));
        let answer = match exchange {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => {
                return Err(failure(&format!(
                    "{error} (is this a node's admin listener? Set it with --admin)"
                )));
            }
            Err(_) => {
                let reason = format!("request timed out after {ANSWER_TIMEOUT:?}");
                return Err(failure(&reason).with_code(TIMED_OUT));
            }
        };
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
        match head.split(' ').nth(1) {
            Some("200") => Ok(body.to_owned()),
            Some("404") => Err(failure(body.trim()).with_code(NOT_FOUND)),
            _ => Err(failure(body.trim())),
        }
    }

    async fn exchange(&self, method: &str, path: &str) -> std::io::Result<String> {
        let HostPort { host, port } = &self.0;
        let mut stream = net::connect_host(host, *port).await?;
        let request = format!(
            "{method} {path} HTTP/1.0\r\nhost: {}\r\n{COMMAND_HEADER}: 1\r\ncontent-length: 0\r\n\r\n",
            self.0
        );
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer).await?;
        Ok(answer)
    }
}
