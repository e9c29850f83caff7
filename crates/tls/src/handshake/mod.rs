//! Handshakes, as a server and as a client.
//!
//! A handshake reads whole records and nothing behind them, so a peer that sends single bytes causes no work. The
//! computations run on threads that may block.

mod acceptor;
mod connector;
mod error;
mod plain;
mod records;
mod turns;
mod verifier;
mod web;

use std::sync::{Arc, LazyLock};

use ottla_env::net::Socket;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::{CipherSuite, Connection};

pub use acceptor::{AcceptOptions, Accepted, Acceptor};
pub use connector::{Connector, ServerCheck};
pub use error::HandshakeError;
pub use records::looks_like_tls;
pub use web::WebConnector;

use crate::x509::PeerCertificate;
use records::HandshakeRecords;
use turns::AddressLane;
use verifier::PeerVerifier;

/// A connection after its handshake.
#[derive(Debug)]
pub struct Secured {
    /// It encrypts and decrypts. Written bytes need a flush.
    pub socket: Socket,
    /// The peer's certificate. The peer has proved that it holds the key.
    pub peer: Option<Arc<PeerCertificate>>,
    /// A value that only the two ends of this connection share (RFC 9266). A proof of a secret that includes it
    /// is worthless on another connection.
    pub binding: [u8; 32],
}

/// The algorithms. AES-128 stands first, because it costs the least.
fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        let mut provider = aws_lc_rs::default_provider();
        provider.cipher_suites.sort_by_key(|suite| match suite.suite() {
            CipherSuite::TLS13_AES_128_GCM_SHA256 => 0,
            _ if suite.tls13().is_some() => 1,
            CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
            | CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 => 2,
            _ => 3,
        });
        Arc::new(provider)
    });
    PROVIDER.clone()
}

fn alpn(protocols: &[&str]) -> Vec<Vec<u8>> {
    protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect()
}

/// Runs a handshake to its end, from the peer's first record. A server computes in the turns of `lane`.
async fn complete(
    mut records: HandshakeRecords,
    mut connection: Box<Connection>,
    mut record: Vec<u8>,
    verifier: &PeerVerifier,
    lane: Option<&AddressLane>,
) -> Result<Secured, HandshakeError> {
    loop {
        let step = async {
            let turn = match lane {
                Some(lane) => Some(lane.turn().await?),
                None => None,
            };
            let work = ottla_env::spawn_blocking(move || {
                let _turn = turn;
                let processed = process(&mut connection, &record);
                (connection, processed)
            });
            work.await.map_err(|error| HandshakeError::Io(error.into()))
        };
        let processed;
        (connection, processed) = records.off_the_clock(step).await?;
        let sent = records.send(&mut connection).await;
        if let Err(error) = processed {
            if lane.is_some() {
                drop(connection);
                records.linger().await;
            }
            return Err(HandshakeError::of(error, verifier.peer().as_deref()));
        }
        sent?;
        if !connection.is_handshaking() {
            break;
        }
        record = records.next().await?;
    }
    let binding = connection
        .export_keying_material([0; 32], b"EXPORTER-Channel-Binding", Some(&[]))
        .map_err(|error| HandshakeError::of(error, None))?;
    let socket = crate::socket::secured(records.into_socket(), *connection);
    Ok(Secured { socket, peer: verifier.peer(), binding })
}

fn process(connection: &mut Connection, mut record: &[u8]) -> Result<(), rustls::Error> {
    while !record.is_empty() {
        match connection.read_tls(&mut record) {
            Ok(0) => return Err(rustls::Error::HandshakeNotComplete),
            Ok(_) => _ = connection.process_new_packets()?,
            Err(error) => return Err(rustls::Error::General(error.to_string())),
        }
    }
    Ok(())
}
