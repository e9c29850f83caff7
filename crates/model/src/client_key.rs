//! The key of a client's shares: of budgets, of turns, of groups' memory, of connections.
//!
//! All addresses of an IPv6 /64 have one share. A host commonly has a whole /64 and can connect
//! from any address in it, so shares per full address would have no bound. A shorter prefix was
//! rejected: a /56 may be a site with many tenants. An IPv4 client on a dual-stack socket has the
//! share of its IPv4 address.
//!
//! Each authenticated principal at an address has its own share, so tenants behind one proxy do not
//! wait for each other. The principal alone was rejected as a key: a fleet of hosts with one user
//! would have the share of one host.
//!
//! Logs and responses have the full address.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::Principal;

/// The network part of an IPv6 address.
const NETWORK_BITS: u128 = u128::MAX << 64;

/// The constants of FNV-1a, a hash that is the same in every process.
const HASH_BASIS: u32 = 0x811c_9dc5;
const HASH_PRIME: u32 = 0x0100_0193;

/// The owner of a share. Budgets and turns are fair between keys, and only compare them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientKey {
    address: IpAddr,
    /// A hash of the principal; 0 for none. Two principals with one hash only have one share.
    principal: u32,
}

impl ClientKey {
    /// The key of work that no client causes.
    pub const NONE: Self = Self::of_address(IpAddr::V4(Ipv4Addr::UNSPECIFIED));

    /// The key of the anonymous clients at an address.
    pub const fn of_address(address: IpAddr) -> Self {
        let address = match address.to_canonical() {
            IpAddr::V4(address) => IpAddr::V4(address),
            IpAddr::V6(address) => {
                IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & NETWORK_BITS))
            }
        };
        Self { address, principal: 0 }
    }

    /// The key of a principal's clients at the same address.
    #[must_use]
    pub fn with_principal(self, principal: &Principal) -> Self {
        let mix = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(HASH_PRIME);
        let principal = match principal.is_anonymous() {
            true => 0,
            false => principal.as_str().bytes().fold(HASH_BASIS, mix),
        };
        Self { principal, ..self }
    }
}

impl fmt::Display for ClientKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(f)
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

    #[test]
    fn each_authenticated_principal_at_an_address_has_its_own_share() {
        let [here, there] = [7, 8].map(|host| ClientKey::of_address([192, 0, 2, host].into()));
        let [alice, bob] = ["alice", "bob"].map(Principal::user);
        assert_eq!(here.with_principal(&Principal::anonymous()), here);
        assert_eq!(here.with_principal(&alice), here.with_principal(&alice));
        for other in [here, here.with_principal(&bob), there.with_principal(&alice)] {
            assert_ne!(here.with_principal(&alice), other);
        }
    }
}
