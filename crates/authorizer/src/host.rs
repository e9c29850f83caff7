//! The host of an ACL as an address, or as a network (KIP-1276).
//!
//! Kafka compares the text with Java's spelling of the client's address, so a DENY for `::1` never matches there.
//! Here every spelling of an address matches, and an IPv4 address equals its IPv4-mapped IPv6 form.

use std::net::IpAddr;

use ottla_model::{AclBinding, AddressBlock};

/// Whether an ACL with this host can match a client: the host is `*`, an IP address or a CIDR block.
///
/// Brokers store names too, as Kafka does.
pub fn is_matchable_host(host: &str) -> bool {
    host == AclBinding::WILDCARD || address(host).is_some() || network(host).is_some()
}

/// Whether an ACL's host stands for a client.
pub(crate) fn matches(acl: &AclBinding, client: IpAddr) -> bool {
    let client = client.to_canonical();
    &*acl.host == AclBinding::WILDCARD
        || address(&acl.host) == Some(client)
        || network(&acl.host).is_some_and(|network| network.contains(client))
}

/// A block of IPv4-mapped addresses is none: clients are compared in their IPv4 form.
fn network(host: &str) -> Option<AddressBlock> {
    let (first, _) = host.split_once('/')?;
    let first: IpAddr = first.parse().ok()?;
    host.parse().ok().filter(|_| first == first.to_canonical())
}

fn address(host: &str) -> Option<IpAddr> {
    let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    // Java appends the interface to a link-local address.
    let bare = match bare.split_once('%') {
        Some((address, _)) if address.contains(':') => address,
        _ => bare,
    };
    bare.parse().ok().as_ref().map(IpAddr::to_canonical)
}
