//! The client's side of a handshake with a web server, such as an object store.

use std::io;
use std::sync::Arc;

use ottla_env::net::Socket;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, Connection};
use rustls_platform_verifier::Verifier;

use super::records::HandshakeRecords;
use super::{HandshakeError, alpn, process, provider};
use crate::limits;

/// Opens connections for HTTP/1.1. It verifies servers as HTTP clients do: by the rules and the authorities of the operating
/// system. It resumes sessions, because web servers close their connections often. Cheap to clone.
#[derive(Clone, Debug)]
pub struct WebConnector(Arc<ClientConfig>);

impl WebConnector {
    /// A connector that also trusts the authorities in a PEM text. Reads those of the system, and so blocks.
    ///
    /// # Errors
    /// When the text is invalid, or there is no authority at all.
    pub fn new(further_authorities: &str) -> io::Result<Self> {
        let roots = CertificateDer::pem_slice_iter(further_authorities.as_bytes());
        let roots: Vec<_> = roots.collect::<Result<_, _>>().map_err(io::Error::other)?;
        let verifier = if roots.is_empty() {
            Verifier::new(provider())
        } else {
            Verifier::new_with_extra_roots(roots, provider())
        };
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier.map_err(io::Error::other)?))
            .with_no_client_auth();
        config.alpn_protocols = alpn(&["http/1.1"]);
        Ok(Self(Arc::new(config)))
    }

    /// Runs the handshake with `host`, a name or an address. Written bytes then need a flush.
    pub async fn connect(&self, socket: Socket, host: &str) -> Result<Socket, HandshakeError> {
        let refused = |error: rustls::Error| HandshakeError::Protocol(error.to_string());
        let name = ServerName::try_from(host.to_owned()).map_err(|_| {
            HandshakeError::Protocol(format!("{host:?} is not a host name or address"))
        })?;
        let client = ClientConnection::new(Arc::clone(&self.0), name).map_err(refused)?;
        let mut connection = Box::new(Connection::from(client));
        let time = limits::HANDSHAKE_TIMEOUT_DEFAULT;
        let mut records = HandshakeRecords::new(socket, time, limits::SERVER_HANDSHAKE_BYTES_MAX)?;
        records.send(&mut connection).await?;
        records.first_byte().await?;
        while connection.is_handshaking() {
            let processed = process(&mut connection, &records.next().await?);
            // It may be an alert.
            let sent = records.send(&mut connection).await;
            processed.map_err(refused)?;
            sent?;
        }
        Ok(crate::socket::secured(records.into_socket(), *connection))
    }
}
