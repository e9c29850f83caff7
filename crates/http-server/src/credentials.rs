//! The checks of a client that all HTTP ports share, the admin listener included: TLS, certificates and refusals.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::StatusCode;
use ottla_env::net::Socket;
use ottla_model::Principal;
use ottla_sasl::LoginError;
use ottla_telemetry::Metrics;
use ottla_tls::{
    AcceptOptions, Accepted, Acceptor, Certificates, ClientAuth, HandshakeError, PeerCertificate,
    PeerUsage, PrincipalRules,
};

/// HTTPS, and client certificates as credentials.
#[derive(Clone)]
pub struct HttpTls {
    /// The node's certificate, and the authorities of clients.
    pub certificates: Arc<Certificates>,
    /// The bounds of handshakes.
    pub accept: AcceptOptions,
    /// The principals of certificates.
    pub rules: PrincipalRules,
}

impl HttpTls {
    /// The handshakes of one port. One with logins asks for a client certificate, if the node can verify it.
    pub fn acceptor(&self, has_logins: bool, metrics: &Arc<Metrics>) -> Acceptor {
        let asks = has_logins && self.certificates.has_authorities();
        let options = AcceptOptions {
            client_auth: if asks { ClientAuth::Requested } else { ClientAuth::None },
            // A node's own certificate may lack clientAuth. `principal_of` checks the usage.
            usage: PeerUsage::Either,
            alpn: &["http/1.1"],
            ..self.accept.clone()
        };
        Acceptor::new(Arc::clone(&self.certificates), options, Arc::clone(metrics))
    }

    /// The user that a client certificate names.
    pub fn principal_of(&self, certificate: &PeerCertificate) -> Option<Principal> {
        self.rules.principal(certificate.subject()).filter(|_| certificate.may_be_client())
    }
}

/// The other end of a connection.
#[derive(Clone, Debug)]
pub struct HttpPeer {
    /// Its address.
    pub address: IpAddr,
    /// Whether it speaks TLS.
    pub is_encrypted: bool,
    /// Its certificate, with a verified chain.
    pub certificate: Option<Arc<PeerCertificate>>,
}

impl HttpPeer {
    /// Runs the handshake of a new connection. The first byte tells HTTPS from HTTP.
    pub async fn accept(
        acceptor: Option<&Acceptor>,
        socket: Socket,
        address: IpAddr,
    ) -> Result<(Socket, Self), HandshakeError> {
        let accepted = match acceptor {
            Some(acceptor) => acceptor.accept_or_plain(socket, address).await?,
            None => Accepted::Plain(socket),
        };
        Ok(match accepted {
            Accepted::Tls(secured) => {
                (secured.socket, Self { address, is_encrypted: true, certificate: secured.peer })
            }
            Accepted::Plain(socket) => {
                (socket, Self { address, is_encrypted: false, certificate: None })
            }
        })
    }

    /// Whether its bytes cross a network as plaintext.
    pub fn is_exposed(&self) -> bool {
        !self.is_encrypted && !self.address.is_loopback()
    }
}

/// The refusal of a client that has not authenticated.
#[derive(Clone, Debug)]
pub struct GateRefusal {
    /// The status of the response.
    pub status: StatusCode,
    /// The reason in the audit log; `None` if the client is not at fault.
    pub reason: Option<&'static str>,
    /// The text for the client.
    pub text: String,
}

impl GateRefusal {
    fn new(status: StatusCode, reason: &'static str, text: impl Into<String>) -> Self {
        Self { status, reason: Some(reason), text: text.into() }
    }

    pub(crate) fn unknown_host(text: String) -> Self {
        Self::new(StatusCode::FORBIDDEN, "unknown_host", text)
    }

    pub(crate) fn cross_site() -> Self {
        Self::new(StatusCode::FORBIDDEN, "cross_site", "pages of other sites cannot use this port")
    }

    /// A credential has crossed a network without the encryption that the node offers.
    pub fn without_tls() -> Self {
        let text = "this node accepts credentials only over HTTPS: use https:// on this port";
        Self::new(StatusCode::FORBIDDEN, "credential_without_tls", text)
    }

    /// The request has no credential.
    pub fn no_credential() -> Self {
        let text = "this request needs a credential: a user and a password (such as \
                    security.bootstrap_user), a bearer token, or a client certificate";
        Self::new(StatusCode::UNAUTHORIZED, "no_credential", text)
    }

    /// The credential is wrong.
    pub fn invalid_credential(text: &str) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "invalid_credential", text)
    }

    /// The client's certificate names no user.
    pub fn unmapped_certificate() -> Self {
        Self::invalid_credential(
            "this certificate is no client's, or tls.principal_mapping_rules has no rule for it",
        )
    }

    /// The check of a password or token has failed. The text does not say which part was wrong.
    pub fn of_login(error: &LoginError) -> Self {
        match error {
            LoginError::Unavailable(reason) => Self {
                status: StatusCode::SERVICE_UNAVAILABLE,
                reason: None,
                text: format!("this node cannot check the credential: {reason}"),
            },
            LoginError::Refused(_) | LoginError::Malformed(_) => {
                Self::invalid_credential("invalid credentials")
            }
        }
    }
}
