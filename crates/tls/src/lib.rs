//! TLS over the sockets of `ottla-env`: certificates, their renewal, and principals.
//!
//! A handshake turns a [`Socket`](ottla_env::net::Socket) into another one, so callers keep their types and
//! simulations can run it. No type of rustls is public.
//!
//! * [`Certificates`] holds the content of the PEM files and follows their changes. Each handshake uses the
//!   newest content. An open connection never notices a renewal.
//! * An [`Acceptor`] serves the handshakes of one port, within bounds on time, bytes and rate.
//! * A [`Connector`] opens connections, and a [`WebConnector`] those to an object store.
//! * [`PrincipalRules`] map the subject of a [`PeerCertificate`] to a principal.
//!
//! A secured socket keeps written bytes until they are flushed.
//!
//! Only a [`WebConnector`] resumes sessions. Kafka's connections last long, and a resumed session would skip the checks of
//! the client's certificate.

mod certificates;
mod files;
mod handshake;
mod limits;
mod principal_rules;
mod socket;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod x509;

pub use certificates::{Certificates, Invalidity};
pub use files::{CertificateError, TlsFiles, TlsPem, pem};
pub use handshake::{
    AcceptOptions, Accepted, Acceptor, Connector, HandshakeError, Secured, ServerCheck,
    WebConnector, looks_like_tls,
};
pub use limits::CONNECTION_BYTES;
pub use ottla_model::ClientAuth;
pub use principal_rules::PrincipalRules;
pub use x509::{PeerCertificate, PeerUsage};
