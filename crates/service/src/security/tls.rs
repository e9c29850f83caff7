//! The TLS of a broker's listeners.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_tls::{Acceptor, Certificates, PrincipalRules};

use crate::options::ListenerOptions;

/// The part that all listeners with TLS share.
#[derive(Debug)]
pub struct ListenerTls {
    /// The certificates, and the bounds on handshakes. Each listener has its own demand for client certificates.
    pub acceptor: Acceptor,
    /// The principals of client certificates.
    pub rules: PrincipalRules,
    /// The certificates of the listeners that have their own, by name. They share the acceptor's authorities.
    pub by_listener: BTreeMap<String, Arc<Certificates>>,
}

impl ListenerTls {
    /// The acceptor with a listener's certificate and its demand for client certificates.
    pub fn acceptor_of(&self, listener: &ListenerOptions) -> Acceptor {
        let acceptor = self.acceptor.with_client_auth(listener.client_auth);
        match self.by_listener.get(&listener.name) {
            Some(own) => acceptor.with_certificates(Arc::clone(own)),
            None => acceptor,
        }
    }
}
