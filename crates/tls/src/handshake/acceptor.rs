//! The server's side of the handshakes of one port.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::compiled_once;
use ottla_env::net::Socket;
use ottla_model::ClientKey;
use ottla_telemetry::Metrics;
use rustls::server::NoServerSessionStorage;
use rustls::{Connection, ServerConfig, ServerConnection};

use super::records::{HANDSHAKE, HandshakeRecords};
use super::turns::HandshakeTurns;
use super::verifier::{PeerDemand, PeerVerifier};
use super::{HandshakeError, Secured, alpn, complete, plain, provider};
use crate::x509::PeerUsage;
use crate::{Certificates, ClientAuth, limits};

/// The rules of a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptOptions {
    /// Its label in metrics.
    pub port: &'static str,
    /// The demand for a client certificate.
    pub client_auth: ClientAuth,
    /// The extended key usage that a client's certificate needs, if it has that extension.
    pub usage: PeerUsage,
    /// The application protocols, by preference.
    pub alpn: &'static [&'static str],
    /// The time that a client has for its part of the handshake.
    pub timeout: Duration,
    /// Handshakes per second of one address; 0: no limit.
    pub rate_per_address: u32,
}

impl AcceptOptions {
    /// The default bounds, and no client certificates.
    pub fn new(port: &'static str) -> Self {
        Self {
            port,
            client_auth: ClientAuth::None,
            usage: PeerUsage::Client,
            alpn: &[],
            timeout: limits::HANDSHAKE_TIMEOUT_DEFAULT,
            rate_per_address: limits::HANDSHAKE_RATE_DEFAULT,
        }
    }
}

/// A connection to a port that also serves plaintext.
#[derive(Debug)]
pub enum Accepted {
    /// The client has completed a handshake.
    Tls(Secured),
    /// The client speaks plaintext. All its bytes are still to be read.
    Plain(Socket),
}

/// Accepts TLS on one port. Clones share the rates and turns of addresses.
#[derive(Clone)]
pub struct Acceptor {
    certificates: Arc<Certificates>,
    options: AcceptOptions,
    turns: Arc<HandshakeTurns>,
    metrics: Arc<Metrics>,
}

impl Acceptor {
    /// An acceptor with its own rates and turns. Without an own certificate every handshake fails.
    pub fn new(
        certificates: Arc<Certificates>,
        options: AcceptOptions,
        metrics: Arc<Metrics>,
    ) -> Self {
        let turns = Arc::new(HandshakeTurns::new(options.rate_per_address));
        Self { certificates, options, turns, metrics }
    }

    /// A clone with another demand for client certificates.
    pub fn with_client_auth(&self, client_auth: ClientAuth) -> Self {
        Self { options: AcceptOptions { client_auth, ..self.options.clone() }, ..self.clone() }
    }

    /// A clone with other certificates.
    pub fn with_certificates(&self, certificates: Arc<Certificates>) -> Self {
        Self { certificates, ..self.clone() }
    }

    /// The certificates that it uses.
    pub fn certificates(&self) -> &Arc<Certificates> {
        &self.certificates
    }

    /// Whether a further handshake of this address would be refused for its rate.
    pub fn is_throttling(&self, from: IpAddr) -> bool {
        self.turns.is_exhausted(ClientKey::of_peer(from))
    }

    /// Runs the handshake of a new connection, and counts its outcome.
    #[compiled_once]
    pub async fn accept(&self, socket: Socket, from: IpAddr) -> Result<Secured, HandshakeError> {
        let outcome = match self.sniff(socket, from).await {
            Ok(Accepted::Tls(secured)) => Ok(secured),
            Ok(Accepted::Plain(_)) => Err(HandshakeError::NotTls),
            Err(error) => Err(error),
        };
        self.count(outcome.as_ref().map_or_else(HandshakeError::outcome, |_| "ok"));
        outcome
    }

    /// The same, but a client whose first byte does not begin a handshake stays in plaintext.
    pub async fn accept_or_plain(
        &self,
        socket: Socket,
        from: IpAddr,
    ) -> Result<Accepted, HandshakeError> {
        let outcome = self.sniff(socket, from).await;
        self.count(match &outcome {
            Ok(Accepted::Tls(_)) => "ok",
            Ok(Accepted::Plain(_)) => HandshakeError::NotTls.outcome(),
            Err(error) => error.outcome(),
        });
        outcome
    }

    async fn sniff(&self, socket: Socket, from: IpAddr) -> Result<Accepted, HandshakeError> {
        let bytes_max = match self.options.client_auth {
            ClientAuth::None => limits::HANDSHAKE_BYTES_MAX,
            ClientAuth::Requested | ClientAuth::Required => limits::HANDSHAKE_WITH_CHAIN_BYTES_MAX,
        };
        let mut records = HandshakeRecords::new(socket, self.options.timeout, bytes_max)?;
        match records.first_byte().await? {
            // The box keeps the state of a handshake out of the connection's task.
            HANDSHAKE => Box::pin(self.handshake(records, from)).await.map(Accepted::Tls),
            byte => Ok(Accepted::Plain(plain::with_first_byte(records.into_socket(), byte))),
        }
    }

    async fn handshake(
        &self,
        mut records: HandshakeRecords,
        from: IpAddr,
    ) -> Result<Secured, HandshakeError> {
        let hello = records.next().await?;
        let lane = records.off_the_clock(self.turns.admit(ClientKey::of_peer(from))).await?;
        let demand = PeerDemand::OfClient(self.options.client_auth, self.options.usage);
        let verifier = PeerVerifier::new(self.certificates.trusted(), demand);
        let connection =
            self.connection(verifier.clone()).map_err(|error| HandshakeError::of(error, None))?;
        complete(records, connection, hello, &verifier, Some(&lane)).await
    }

    fn connection(&self, verifier: Arc<PeerVerifier>) -> Result<Box<Connection>, rustls::Error> {
        let missing = || rustls::Error::General("this port has no certificate".to_owned());
        let identity = self.certificates.identity().ok_or_else(missing)?;
        let mut config = ServerConfig::builder_with_details(provider(), self.certificates.time())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(identity.signer.clone());
        config.ignore_client_order = true;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = alpn(self.options.alpn);
        Ok(Box::new(ServerConnection::new(Arc::new(config))?.into()))
    }

    fn count(&self, outcome: &str) {
        self.metrics.security().handshakes.with([self.options.port, outcome]).inc();
    }
}

impl std::fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Acceptor").field("options", &self.options).finish_non_exhaustive()
    }
}
