//! Addresses of nodes, and the profile that a broker registers with.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;
use std::sync::Arc;

use crate::broker::Az;
use crate::feature_level::FeatureLevel;

/// The version of this build of Ottla, as files and other nodes get it.
pub const SOFTWARE_VERSION: &str = env!("CARGO_PKG_VERSION");

/// A host, by name or address, and a port.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// Name or address; an IPv6 address without its brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl HostPort {
    /// An address of a host and a port.
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        Self { host: host.into(), port }
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// A text is no host and port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotHostPort;

impl FromStr for HostPort {
    type Err = NotHostPort;

    fn from_str(text: &str) -> Result<Self, NotHostPort> {
        let (host, port) = text.rsplit_once(':').ok_or(NotHostPort)?;
        let port = port.parse().ok().filter(|port| *port != 0).ok_or(NotHostPort)?;
        let bracketed = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let host = match bracketed {
            Some(address) => address.parse::<Ipv6Addr>().map_err(|_| NotHostPort)?.to_string(),
            None => host.to_owned(),
        };
        let illegal = |c: char| c.is_whitespace() || matches!(c, '/' | '[' | ']' | '@');
        let is_legal = !host.is_empty() && !host.contains(illegal);
        let is_name = bracketed.is_some() || !host.contains(':');
        if is_legal && is_name { Ok(Self { host, port }) } else { Err(NotHostPort) }
    }
}

/// The address of a broker for the clients of one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name, as in Kafka's `listeners`. A client of a listener gets only the
    /// endpoints of that listener.
    pub listener: String,
    /// The address that clients connect to.
    pub address: HostPort,
}

/// Whether a text can name a listener: letters, digits, `_` and `-` behind a letter.
pub fn is_listener_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'))
}

/// The zone, addresses and software of a registered process. They are fixed at its registration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerProfile {
    /// The availability zone.
    pub az: Az,
    /// The addresses for clients, one per listener. A process without any serves no clients: it leads
    /// no partition, coordinates no group, and Kafka's metadata does not show it.
    pub endpoints: Arc<[Endpoint]>,
    /// The address for the other nodes of the cluster.
    pub internal: HostPort,
    /// The version of Ottla.
    pub software: String,
    /// The newest feature level that this version knows. [`FeatureLevel::NONE`]: it did not say.
    pub feature_level: FeatureLevel,
}

impl BrokerProfile {
    /// The address for the clients of a listener; `None` when it has no such listener.
    pub fn endpoint(&self, listener: &str) -> Option<&HostPort> {
        let found = self.endpoints.iter().find(|endpoint| endpoint.listener == listener);
        found.map(|endpoint| &endpoint.address)
    }

    /// Whether clients may be sent to it.
    pub fn serves_clients(&self) -> bool {
        !self.endpoints.is_empty()
    }

    /// Whether it said that it does not know a feature level.
    pub fn is_too_old_for(&self, level: FeatureLevel) -> bool {
        self.feature_level != FeatureLevel::NONE && self.feature_level < level
    }
}

/// Whether the address means the machine of its user.
pub fn is_loopback(address: &HostPort) -> bool {
    let is_loopback = address.host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback());
    let last_label = address.host.trim_end_matches('.').rsplit('.').next();
    is_loopback || last_label.is_some_and(|label| label.eq_ignore_ascii_case("localhost"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_address_is_shown_in_brackets() {
        assert_eq!(HostPort::new("::1", 9092).to_string(), "[::1]:9092");
        assert_eq!(HostPort::new("a.example", 1).to_string(), "a.example:1");
        assert_eq!("[::1]:9092".parse(), Ok(HostPort::new("::1", 9092)));
        assert_eq!("::1:9092".parse::<HostPort>(), Err(NotHostPort));
    }

    #[test]
    fn an_endpoint_is_found_by_its_listener() {
        let endpoint = |listener: &str, port| {
            let address = HostPort::new("b", port);
            Endpoint { listener: listener.to_owned(), address }
        };
        let endpoints = [endpoint("INSIDE", 1), endpoint("OUTSIDE", 2)].into();
        let profile = BrokerProfile { endpoints, ..BrokerProfile::default() };
        assert_eq!(profile.endpoint("OUTSIDE"), Some(&HostPort::new("b", 2)));
        assert_eq!(profile.endpoint("outside"), None);
    }
}
