//! The key of a client's shares: of budgets, of turns, of groups' memory, of connections.
//!
//! All addresses of an IPv6 /64 have one share. A host commonly has a whole /64 and can connect
//! from any address in it, so shares per full address would have no bound. A shorter prefix was
//! rejected: a /56 may be a site with many tenants. An IPv4 client on a dual-stack socket has the
//! share of its IPv4 address.
//!
//! In Kubernetes, one /64 may hold all pods of a node or a subnet. `kafka.ipv6_prefix_length` changes
//! the prefix for the whole process, because all its ports must agree on what one host is.
//!
//! Each authenticated principal at an address has its own share, so tenants behind one proxy do not
//! wait for each other. The principal alone was rejected as a key: a fleet of hosts with one user
//! would have the share of one host.
//!
//! The administrator of a namespace can create any number of users. So a key also names its namespace, which has a share
//! above those of its clients. `default` has none: its users are the operator's, and may be the whole cluster.
//!
//! Logs and responses have the full address.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::atomic::{AtomicU16, Ordering};

use crate::{NamespaceName, Principal};

/// The leading bits of an IPv6 address that name a host, unless a setting says otherwise.
const IPV6_PREFIX_LENGTH_DEFAULT: u16 = 64;

/// The same in this process.
static IPV6_PREFIX_LENGTH: AtomicU16 = AtomicU16::new(IPV6_PREFIX_LENGTH_DEFAULT);

/// The constants of FNV-1a, a hash that is the same in every process.
const HASH_BASIS: u32 = 0x811c_9dc5;
const HASH_PRIME: u32 = 0x0100_0193;

/// The owner of a share. Budgets and turns are fair between keys, and only compare them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientKey {
    address: IpAddr,
    /// A hash of the principal; 0 for none. Two principals with one hash only have one share.
    principal: u32,
    /// A hash of the principal's namespace; 0 for `default`.
    namespace: u32,
}

impl ClientKey {
    /// The key of work that no client causes.
    pub const NONE: Self = Self::of_address(IpAddr::V4(Ipv4Addr::UNSPECIFIED));

    /// Sets the leading bits of an IPv6 address that name a host. A node calls it before it listens.
    pub fn set_ipv6_prefix_length(length: u16) {
        assert!((1..=128).contains(&length), "an IPv6 address has 128 bits");
        IPV6_PREFIX_LENGTH.store(length, Ordering::Relaxed);
    }

    /// The key of the anonymous clients that connect from an address.
    pub fn of_peer(address: IpAddr) -> Self {
        Self::within(address, IPV6_PREFIX_LENGTH.load(Ordering::Relaxed))
    }

    /// [`Self::of_peer`] for constants: it ignores [`Self::set_ipv6_prefix_length`].
    pub const fn of_address(address: IpAddr) -> Self {
        Self::within(address, IPV6_PREFIX_LENGTH_DEFAULT)
    }

    const fn within(address: IpAddr, ipv6_prefix_length: u16) -> Self {
        let network_bits = u128::MAX << (128 - ipv6_prefix_length);
        let address = match address.to_canonical() {
            IpAddr::V4(address) => IpAddr::V4(address),
            IpAddr::V6(address) => {
                IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & network_bits))
            }
        };
        Self { address, principal: 0, namespace: 0 }
    }

    /// The key of a principal's clients at the same address.
    #[must_use]
    pub fn with_principal(self, principal: &Principal) -> Self {
        let mix = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(HASH_PRIME);
        let namespace = match NamespaceName::prefix_in(principal.name()) {
            "" => 0,
            prefix => prefix.bytes().fold(HASH_BASIS, mix).max(1),
        };
        let principal = match principal.is_anonymous() && principal.is_in_default() {
            true => 0,
            false => principal.as_str().bytes().fold(HASH_BASIS, mix),
        };
        Self { principal, namespace, ..self }
    }

    /// The key that all clients of its namespace have in common; `None` in `default`.
    pub fn of_namespace(self) -> Option<Self> {
        (self.namespace != 0).then_some(Self { namespace: self.namespace, ..Self::NONE })
    }

    /// The key of its namespace, or in `default` its own.
    #[must_use]
    pub fn tenant(self) -> Self {
        self.of_namespace().unwrap_or(self)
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

    #[test]
    fn the_prefix_length_decides_which_ipv6_peers_are_one_host() {
        let peer = |address: &str| ClientKey::of_peer(address.parse().unwrap()).to_string();
        assert_eq!(peer("2001:db8:1:2:3::7"), "2001:db8:1:2::");
        for (length, host) in
            [(128, "2001:db8:1:2:3::7"), (80, "2001:db8:1:2:3::"), (48, "2001:db8:1::")]
        {
            ClientKey::set_ipv6_prefix_length(length);
            assert_eq!(peer("2001:db8:1:2:3::7"), host);
            assert_eq!(peer("::ffff:192.0.2.7"), "192.0.2.7");
        }
    }
}
