//! The words that an admin listener and its clients agree on.

/// The value of the header `Upgrade` in a request for a tunnel to a controller.
pub const TUNNEL_PROTOCOL: &str = "ottla-rpc";

/// The header of a request that changes something. No page of another site can make a browser send it.
pub const COMMAND_HEADER: &str = "ottla-command";

/// The name of the broker config that shows the address of its admin port.
pub const ADMIN_LISTEN_CONFIG: &str = "ottla.admin.listen";

/// The characters of the cluster id in a challenge: 36 of its 128 bits.
const REALM_CHARS: usize = 6;

/// The realm of a cluster's admin ports, by which a command checks where it sends a password. The rest of the id stays
/// unknown to strangers: the decoy salts of SCRAM follow from it.
pub fn realm_of(cluster: &str) -> &str {
    cluster.get(..REALM_CHARS).unwrap_or(cluster)
}

/// The header by which an operator's request acts within a namespace.
pub const NAMESPACE_HEADER: &str = "ottla-namespace";

/// The same in the client id of a Kafka request.
pub const NAMESPACE_TAG: &str = "ottla_namespace=";
