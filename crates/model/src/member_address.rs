//! The address of a controller as Raft's membership has it, in the form of `--controllers`:
//! `3@10.0.0.3:9093`. Entries from before there were several controllers have no node id.

use std::fmt;
use std::str::FromStr;

use crate::{BrokerId, HostPort, NotHostPort};

/// A controller's node id and address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// The operator's number of the node, if it is known.
    pub node: Option<BrokerId>,
    /// Its address for the other nodes of the cluster.
    pub address: HostPort,
}

impl fmt::Display for MemberAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            Some(node) => write!(f, "{node}@{}", self.address),
            None => self.address.fmt(f),
        }
    }
}

impl FromStr for MemberAddress {
    type Err = NotHostPort;

    fn from_str(text: &str) -> Result<Self, NotHostPort> {
        let (node, address) = match text.split_once('@') {
            Some((node, address)) => (Some(node.parse().map_err(|_| NotHostPort)?), address),
            None => (None, text),
        };
        Ok(Self { node: node.map(BrokerId), address: address.parse()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_members_address_has_its_node_id_when_that_is_known() {
        for text in ["3@10.0.0.3:9093", "3@[::1]:9093", "controller-3:9093"] {
            assert_eq!(text.parse::<MemberAddress>().unwrap().to_string(), text);
        }
        for wrong in ["", "3@", "x@a:1", "a"] {
            assert!(wrong.parse::<MemberAddress>().is_err(), "{wrong:?}");
        }
    }
}
