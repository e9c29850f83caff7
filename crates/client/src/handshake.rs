//! The TLS handshake with a node, and the advice when it fails.

use ottla_env::net::Socket;
use ottla_model::{HostPort, printable};
use ottla_tls::HandshakeError;

use crate::credentials::TlsClient;
use crate::failure::{Failure, FailureKind};
use crate::ports::PortKind;

const CLIENT_CERTIFICATE: &str =
    "pass a certificate of the node's tls.ca_file with --tls-cert and --tls-key";

/// Encrypts a new connection to a port of this kind, if the command has TLS for it.
pub async fn secured(
    socket: Socket,
    address: &HostPort,
    tls: Option<&TlsClient>,
    expected: PortKind,
) -> Result<Socket, Failure> {
    let Some(tls) = tls else { return Ok(socket) };
    let error = match tls.secure(socket, &address.host).await {
        Ok(socket) => return Ok(socket),
        Err(error) => error,
    };
    let failure = Failure::new(printable(&format!("{address}: {error}")));
    Err(match error {
        HandshakeError::Certificate(_) => failure
            .with_advice(
                "pass the cluster's CA with --tls-ca, and use a host that the certificate names",
            )
            .with_kind(FailureKind::Denied),
        HandshakeError::Refused(alert) => refused_certificate(address, &alert).unwrap_or(failure),
        HandshakeError::TimedOut => failure,
        _ => match Box::pin(PortKind::probe(address, expected)).await {
            Some(found) if found == expected => without_tls(address, expected),
            None | Some(PortKind::Tls) => failure.with_advice("see the node's log"),
            Some(found) => Failure::of_wrong_port(found.instead_of(expected, address)),
        },
    })
}

/// The error, if the reason of a failed first request is an alert about the client's certificate. In TLS 1.3 the alert
/// follows the handshake.
pub fn refused_certificate(address: &HostPort, reason: &str) -> Option<Failure> {
    let text = printable(&format!("{address}: {reason}; {CLIENT_CERTIFICATE}"));
    // A certificate of another authority with the same name has a wrong signature.
    let is_it =
        reason.to_ascii_lowercase().contains("certificate") || reason.contains("DecryptError");
    is_it.then(|| Failure::new(text).with_kind(FailureKind::Denied))
}

fn without_tls(address: &HostPort, kind: PortKind) -> Failure {
    let advice = match kind {
        PortKind::Kafka => {
            "pass the port of a TLS listener, or --security-protocol PLAINTEXT or SASL_PLAINTEXT"
        }
        _ => "give the node tls.certificate_file, or pass -X admin.tls.enabled=false",
    };
    Failure::of_wrong_port(printable(&format!("{address} is a listener without TLS; {advice}")))
}
