//! Questions of the command line to the admin listener of a node.

use std::time::Duration;

use ottla_env::net;
use ottla_http::{COMMAND_HEADER, ClusterReport};
use ottla_model::HostPort;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::exit::{Failure, NOT_FOUND, TIMED_OUT};

/// The time for an answer: a node may have to wait for an election.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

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
        self.request("POST", &format!("/{order}")).await.map(drop)
    }

    async fn request(&self, method: &str, path: &str) -> Result<String, Failure> {
        let failure = |reason: &str| Failure::new(format!("{}: {reason}", self.0));
        let exchange = timeout(ANSWER_TIMEOUT, self.exchange(method, path)).await;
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
