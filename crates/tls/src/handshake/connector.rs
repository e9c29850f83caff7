//! The client's side of a handshake.

use std::sync::{Arc, OnceLock};

use ottla_env::net::Socket;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Connection};

use super::records::HandshakeRecords;
use super::verifier::{PeerDemand, PeerVerifier};
use super::{HandshakeError, Secured, alpn, complete, provider};
use crate::x509::{TrustedPeers, server_name};
use crate::{Certificates, limits};

/// The checks of a server's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerCheck {
    /// Its chain, and that it names the host.
    Name,
    /// Only its chain. The caller may apply a rule of its own to [`Secured::peer`].
    Chain,
    /// None: the connection is encrypted, but anybody may be at its other end.
    None,
}

/// Opens TLS connections. It presents the own certificate when a server asks for one. Without a CA file it trusts
/// the authorities of the operating system. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Connector {
    certificates: Arc<Certificates>,
    check: ServerCheck,
    alpn: &'static [&'static str],
}

impl Connector {
    /// A connector that offers the application protocols `alpn`.
    pub fn new(
        certificates: Arc<Certificates>,
        check: ServerCheck,
        alpn: &'static [&'static str],
    ) -> Self {
        Self { certificates, check, alpn }
    }

    /// Runs the handshake with `host`, a name or an address.
    ///
    /// In TLS 1.3 the server verifies the client afterwards. Its refusal fails the first read, with an error that
    /// holds [`HandshakeError::Refused`].
    pub async fn connect(&self, socket: Socket, host: &str) -> Result<Secured, HandshakeError> {
        // The box keeps the state of a handshake out of the caller's task.
        Box::pin(self.handshake(socket, host)).await
    }

    async fn handshake(&self, socket: Socket, host: &str) -> Result<Secured, HandshakeError> {
        let name = server_name(host).ok_or_else(|| {
            HandshakeError::Protocol(format!("{host:?} is not a host name or address"))
        })?;
        let connector = self.clone();
        let (mut connection, verifier) = ottla_env::spawn_blocking(move || connector.begin(name))
            .await
            .map_err(|error| HandshakeError::Io(error.into()))?
            .map_err(|error| HandshakeError::of(error, None))?;
        let (time, bytes_max) =
            (limits::HANDSHAKE_TIMEOUT_DEFAULT, limits::SERVER_HANDSHAKE_BYTES_MAX);
        let mut records = HandshakeRecords::new(socket, time, bytes_max)?;
        records.send(&mut connection).await?;
        records.first_byte().await?;
        let hello = records.next().await?;
        complete(records, connection, hello, &verifier, None).await
    }

    /// Makes the keys of the hello, and may read the system's authorities. Blocks.
    fn begin(
        &self,
        name: ServerName<'static>,
    ) -> Result<(Box<Connection>, Arc<PeerVerifier>), rustls::Error> {
        static SYSTEM: OnceLock<Arc<TrustedPeers>> = OnceLock::new();
        let system = || SYSTEM.get_or_init(|| Arc::new(TrustedPeers::of_system())).clone();
        let trusted =
            self.certificates.trusted().or_else(|| (self.check != ServerCheck::None).then(system));
        let verifier = PeerVerifier::new(trusted, PeerDemand::OfServer(self.check));
        let builder = ClientConfig::builder_with_details(provider(), self.certificates.time())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let mut config = match self.certificates.identity() {
            Some(identity) => builder.with_client_cert_resolver(identity.signer.clone()),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        config.alpn_protocols = alpn(self.alpn);
        Ok((Box::new(ClientConnection::new(Arc::new(config), name)?.into()), verifier))
    }
}
