//! The TLS of a broker's listeners.

use ottla_tls::{Acceptor, PrincipalRules};

/// The part that all listeners with TLS share.
#[derive(Debug)]
pub struct ListenerTls {
    /// The certificates, and the bounds on handshakes. Each listener has its own demand for client certificates.
    pub acceptor: Acceptor,
    /// The principals of client certificates.
    pub rules: PrincipalRules,
}
