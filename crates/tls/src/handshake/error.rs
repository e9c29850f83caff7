//! The failures of a handshake, in words for an operator.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};
use tokio::time::error::Elapsed;

use crate::x509::{PeerCertificate, date};

/// A failed handshake. The connection is closed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The peer's first bytes are not TLS.
    #[error("the peer speaks plaintext, and this end expects TLS")]
    NotTls,
    /// The peer closed the connection before its first byte: a probe, or a plaintext server.
    #[error("the peer closed the connection before the TLS handshake; it may expect plaintext")]
    Closed,
    /// The peer stalled.
    #[error("the TLS handshake timed out")]
    TimedOut,
    /// The peer sent too many bytes or records.
    #[error("the TLS handshake is too long")]
    TooLong,
    /// The peer's address has too many handshakes waiting.
    #[error("too many TLS handshakes from this address; see tls.handshakes_per_address")]
    Throttled,
    /// This end refuses the peer's certificate, or its absence.
    #[error("{0}")]
    Certificate(String),
    /// The peer sent an alert.
    #[error("{0}")]
    Refused(String),
    /// The ends have no version or algorithm in common, or the peer broke the protocol.
    #[error("TLS failed: {0}")]
    Protocol(String),
    /// The socket failed.
    #[error("the TLS handshake failed: {0}")]
    Io(#[from] io::Error),
}

impl HandshakeError {
    /// `peer` is the certificate that the peer presented.
    pub(crate) fn of(error: Error, peer: Option<&PeerCertificate>) -> Self {
        match (error, peer) {
            (Error::InvalidCertificate(error), Some(peer)) => Self::Certificate(format!(
                "the peer's certificate {:?} {}",
                peer.subject(),
                flaw(&error, peer)
            )),
            (Error::InvalidCertificate(error), None) => {
                Self::Certificate(format!("the peer's certificate is invalid: {error}"))
            }
            (Error::NoCertificatesPresented, _) => Self::Certificate(
                "the peer sent no certificate, and one from a trusted authority is required"
                    .to_owned(),
            ),
            (Error::AlertReceived(alert), _) => {
                Self::Refused(format!("the peer {} (TLS alert {alert:?})", complaint(alert)))
            }
            (Error::PeerIncompatible(reason), _) => Self::Protocol(format!(
                "the peer needs TLS 1.2 or 1.3 with ECDHE, and AES-GCM or ChaCha20 ({reason:?})"
            )),
            (error, _) => Self::Protocol(error.to_string()),
        }
    }

    /// Its label in metrics.
    pub fn outcome(&self) -> &'static str {
        match self {
            Self::NotTls => "plaintext",
            Self::Closed | Self::Io(_) => "closed",
            Self::TimedOut => "timeout",
            Self::Throttled => "throttled",
            Self::Certificate(_) => "certificate",
            Self::Refused(_) => "refused",
            Self::TooLong | Self::Protocol(_) => "protocol",
        }
    }
}

fn flaw(error: &CertificateError, peer: &PeerCertificate) -> String {
    match error {
        CertificateError::UnknownIssuer => {
            format!(
                "is not trusted: no chain leads from its issuer {:?} to a trusted CA",
                peer.issuer()
            )
        }
        CertificateError::Expired => format!("expired on {}", date(peer.not_after())),
        CertificateError::NotValidYet => {
            format!("is not valid before {}; check the clocks", date(peer.not_before()))
        }
        CertificateError::Revoked => "is revoked".to_owned(),
        CertificateError::InvalidPurpose => {
            let missing = if peer.may_serve() { "clientAuth" } else { "serverAuth" };
            format!("lacks the extended key usage {missing}")
        }
        CertificateError::NotValidForNameContext { expected, presented } => format!(
            "is not valid for {}; its subject alternative names are {presented:?}",
            expected.to_str()
        ),
        CertificateError::BadSignature => "is not trusted: a signature does not match".to_owned(),
        CertificateError::Other(reason) => reason.to_string(),
        error => format!("is invalid: {error}"),
    }
}

fn complaint(alert: AlertDescription) -> &'static str {
    match alert {
        AlertDescription::CertificateRequired => "requires a client certificate",
        AlertDescription::UnknownCA => "does not trust the authority of our certificate",
        AlertDescription::CertificateExpired => {
            "refuses our certificate as expired or not yet valid"
        }
        AlertDescription::CertificateRevoked => "refuses our certificate as revoked",
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate => {
            "refuses our certificate; check its authority, host names and key usage"
        }
        _ => "refuses the connection",
    }
}

impl From<Elapsed> for HandshakeError {
    fn from(_: Elapsed) -> Self {
        Self::TimedOut
    }
}

impl From<HandshakeError> for io::Error {
    fn from(error: HandshakeError) -> Self {
        let kind = match &error {
            HandshakeError::Io(error) => error.kind(),
            HandshakeError::Closed => io::ErrorKind::UnexpectedEof,
            HandshakeError::TimedOut => io::ErrorKind::TimedOut,
            _ => io::ErrorKind::InvalidData,
        };
        Self::new(kind, error)
    }
}
