//! Mutual TLS between nodes.
//!
//! A handshake verifies the peer's chain. [`NodeNames`] then decides whether it is a node's, before any byte of HTTP/2
//! is read or sent. The exchange of identities follows inside TLS, and checks the cluster and the node id.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_env::net::Socket;
use ottla_model::BrokerId;
use ottla_telemetry::Metrics;
use ottla_tls::{
    AcceptOptions, Accepted, Acceptor, Certificates, ClientAuth, Connector, HandshakeError,
    PeerCertificate, PeerUsage, Secured, ServerCheck,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::limits::{CONNECT_TIMEOUT, REFUSED_BYTES_MAX};
use crate::node_names::{NodeNames, PeerSide};

/// The fatal alert `protocol_version`. It shows a plaintext peer that the port has TLS.
const ALERT: &[u8] = b"\x15\x03\x03\x00\x02\x02\x46";

const ALPN: &[&str] = &["h2"];

/// The steps from plaintext to TLS. Nodes in neighbouring steps work together, and the first works with plaintext nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeTlsMode {
    /// The node accepts both, and connects in plaintext.
    Accept,
    /// The node accepts both, and connects with TLS.
    Connect,
    /// The node refuses plaintext.
    Require,
}

/// The certificates of this process, and its rules for those of its peers.
#[derive(Debug)]
pub struct NodeTls {
    mode: NodeTlsMode,
    certificates: Arc<Certificates>,
    connector: Connector,
    names: NodeNames,
}

/// The certificate of a peer that is a node.
#[derive(Clone, Debug)]
pub(crate) struct NodeProof {
    tls: Arc<NodeTls>,
    certificate: Arc<PeerCertificate>,
}

impl NodeProof {
    /// Checks that the peer may use the node id that it claims.
    pub fn check_id(&self, id: BrokerId) -> Result<(), String> {
        self.tls.names.check_id(&self.certificate, id)
    }

    /// The holder of the certificate.
    pub fn principal(&self) -> ottla_model::Principal {
        ottla_model::Principal::user(self.certificate.subject())
    }

    /// Waits until the certificate has expired or is revoked.
    pub async fn until_invalid(&self) {
        let reason = self.tls.certificates.until_invalid(&self.certificate).await;
        let subject = self.certificate.subject();
        tracing::info!(subject, %reason, "closing a connection of another node: its certificate is invalid");
    }
}

impl NodeTls {
    /// # Panics
    /// Without authorities: those of the system sign everybody's certificates.
    pub fn new(mode: NodeTlsMode, certificates: Arc<Certificates>, names: NodeNames) -> Self {
        assert!(certificates.has_authorities(), "nodes trust only the configured authorities");
        let connector = Connector::new(Arc::clone(&certificates), ServerCheck::Chain, ALPN);
        Self { mode, certificates, connector, names }
    }

    /// Its step.
    pub fn mode(&self) -> NodeTlsMode {
        self.mode
    }

    /// Its certificates.
    pub fn certificates(&self) -> &Arc<Certificates> {
        &self.certificates
    }

    /// Checks that nodes with the same rules admit this node under its id.
    ///
    /// # Errors
    /// The reason why they do not.
    pub fn check_own(&self, id: BrokerId) -> Result<(), String> {
        let own = self.certificates.own().ok_or("the node has no certificate")?;
        self.names.check(Some(&own), &own, PeerSide::Called(""))?;
        self.names.check_id(&own, id)
    }

    pub(crate) fn acceptor(&self, metrics: &Arc<Metrics>) -> Acceptor {
        let options = AcceptOptions {
            client_auth: ClientAuth::Required,
            usage: PeerUsage::Server,
            alpn: ALPN,
            timeout: CONNECT_TIMEOUT,
            ..AcceptOptions::new("rpc")
        };
        Acceptor::new(Arc::clone(&self.certificates), options, Arc::clone(metrics))
    }

    /// Admits a caller. `Ok(None)`: it has left without a byte, as a probe does.
    pub(crate) async fn accept(
        self: &Arc<Self>,
        acceptor: &Acceptor,
        socket: Socket,
        from: IpAddr,
    ) -> Result<Option<(Socket, Option<NodeProof>)>, String> {
        match acceptor.accept_or_plain(socket, from).await {
            Ok(Accepted::Tls(secured)) => self.admit(secured, PeerSide::Caller(from)).map(Some),
            Ok(Accepted::Plain(socket)) if self.mode == NodeTlsMode::Require => {
                // A peer that has gone needs no alert.
                let _ = timeout(CONNECT_TIMEOUT, send_alert(socket)).await;
                Err("the peer has no TLS. If it is a node, give it a certificate; to turn TLS on \
                     in a running cluster, start with rpc.tls=accept"
                    .to_owned())
            }
            Ok(Accepted::Plain(socket)) => Ok(Some((socket, None))),
            Err(HandshakeError::Closed) => Ok(None),
            Err(error) => Err(explained(&error)),
        }
    }

    /// Secures a connection to a node, if this step does so.
    pub(crate) async fn connect(
        self: &Arc<Self>,
        socket: Socket,
        host: &str,
    ) -> Result<(Socket, Option<NodeProof>), String> {
        if self.mode == NodeTlsMode::Accept {
            return Ok((socket, None));
        }
        match self.connector.connect(socket, host).await {
            Ok(secured) => self.admit(secured, PeerSide::Called(host)),
            Err(HandshakeError::NotTls | HandshakeError::Closed) => {
                Err("the peer does not accept TLS; if it runs without a certificate, set \
                     rpc.tls=accept here until every node has one"
                    .to_owned())
            }
            Err(error) => Err(explained(&error)),
        }
    }

    fn admit(
        self: &Arc<Self>,
        secured: Secured,
        side: PeerSide<'_>,
    ) -> Result<(Socket, Option<NodeProof>), String> {
        let certificate = secured.peer.ok_or("the peer has no certificate")?;
        self.names.check(self.certificates.own().as_deref(), &certificate, side)?;
        Ok((secured.socket, Some(NodeProof { tls: Arc::clone(self), certificate })))
    }
}

fn explained(error: &HandshakeError) -> String {
    match error {
        HandshakeError::Certificate(_) | HandshakeError::Refused(_) => format!(
            "{error} (a node needs a server certificate from an authority in rpc.ca_file, or else \
             in tls.ca_file)"
        ),
        _ => error.to_string(),
    }
}

/// Sends the alert, and reads on: closing with unread bytes would reset the connection, and lose the alert.
async fn send_alert(mut socket: Socket) -> std::io::Result<u64> {
    socket.write_all(ALERT).await?;
    socket.shutdown().await?;
    tokio::io::copy(&mut socket.take(REFUSED_BYTES_MAX), &mut tokio::io::sink()).await
}
