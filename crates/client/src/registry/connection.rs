//! A connection to a registry that carries one request after another.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::{self, Connection, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use ottla_env::net::{self, Socket};
use ottla_model::{HostPort, printable};
use ottla_tls::HandshakeError;

use crate::credentials::TlsClient;
use crate::failure::{Failure, FailureKind};
use crate::limits::REGISTRY_ANSWER_BYTES_MAX;

/// It needs no task: a request drives it.
pub struct RegistryConnection {
    sender: SendRequest<Full<Bytes>>,
    driver: Connection<TokioIo<Socket>, Full<Bytes>>,
    is_closed: bool,
}

impl RegistryConnection {
    pub async fn open(address: &HostPort, tls: Option<&TlsClient>) -> Result<Self, Failure> {
        let failed = |reason: &dyn std::fmt::Display| {
            Failure::new(printable(&format!(
                "cannot connect to the schema registry at {address}: {reason}"
            )))
        };
        let connected = net::connect_host(&address.host, address.port).await;
        let mut socket = connected.map_err(|error| failed(&error))?;
        if let Some(tls) = tls {
            socket = tls.secure(socket, &address.host).await.map_err(|error| match error {
                HandshakeError::Certificate(_) => failed(&error)
                    .with_advice(
                        "pass the registry's CA, and use a host that the certificate names",
                    )
                    .with_kind(FailureKind::Denied),
                _ => failed(&error).with_advice("a registry without TLS needs a URL with http://"),
            })?;
        }
        let (sender, driver) =
            http1::handshake(TokioIo::new(socket)).await.map_err(|error| failed(&error))?;
        Ok(Self { sender, driver, is_closed: false })
    }

    pub fn is_reusable(&self) -> bool {
        !self.is_closed
    }

    /// Sends a request and reads its whole answer. The caller bounds the time.
    pub async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> anyhow::Result<Response<Bytes>> {
        let sender = &mut self.sender;
        let mut reading = Box::pin(async move {
            sender.ready().await?;
            let (head, body) = sender.send_request(request).await?.into_parts();
            let body = Limited::new(body, REGISTRY_ANSWER_BYTES_MAX).collect().await;
            let body = body.map_err(|error| anyhow::anyhow!(error))?.to_bytes();
            Ok(Response::from_parts(head, body))
        });
        let ended = tokio::select! {
            biased;
            answer = &mut reading => return answer,
            ended = &mut self.driver => ended,
        };
        self.is_closed = true;
        // The end of the answer may have arrived together with the end of the connection.
        let answer =
            futures_util::FutureExt::now_or_never(tokio::task::coop::unconstrained(reading));
        answer.unwrap_or_else(|| {
            Err(ended
                .err()
                .map_or_else(|| anyhow::anyhow!("the connection was closed"), Into::into))
        })
    }
}
