//! The key of a client's shares: of budgets, of turns, of groups' memory, of connections.
//!
//! All addresses of an IPv6 /64 have one share. A host commonly has a whole /64 and can connect
//! from any address in it, so shares per full address would have no bound. A shorter prefix was
//! rejected: a /56 may be a site with many tenants. An IPv4 client on a dual-stack socket has the
//! share of its IPv4 address.
//!
//! Logs and responses have the full address.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The network part of an IPv6 address.
const NETWORK_BITS: u128 = u128::MAX << 64;

/// The owner of a share. Budgets and turns are fair between keys, and only compare them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientKey(IpAddr);

impl ClientKey {
    /// The key of work that no client causes.
    pub const NONE: Self = Self(IpAddr::V4(Ipv4Addr::UNSPECIFIED));

    /// The key of the clients at an address.
    pub const fn of_address(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V4(address) => IpAddr::V4(address),
            IpAddr::V6(address) => {
                IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & NETWORK_BITS))
            }
        })
    }
}

impl fmt::Display for ClientKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(address: &str) -> String {
        ClientKey::of_address(address.parse().unwrap()).to_string()
    }

    #[test]
    fn all_addresses_of_an_ipv6_network_have_one_share() {
        assert_eq!(key("2001:db8:1:2::7"), "2001:db8:1:2::");
        assert_eq!(key("2001:db8:1:2:ffff:ffff:ffff:ffff"), "2001:db8:1:2::");
        assert_eq!(key("2001:db8:1:3::7"), "2001:db8:1:3::");
    }

    #[test]
    fn an_ipv4_address_has_a_share_of_its_own_however_it_is_written() {
        assert_eq!(key("192.0.2.7"), "192.0.2.7");
        assert_eq!(key("::ffff:192.0.2.7"), "192.0.2.7");
        assert_ne!(key("192.0.2.7"), key("192.0.2.8"));
    }
}
