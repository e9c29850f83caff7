//! The methods of `proto/ottla.proto`.

use ottla_model::FeatureLevel;

use crate::limits::{CALLS_PER_CONNECTION_MAX, WAITING_CALLS_PER_CONNECTION_MAX};

/// A group of methods that one part of a node answers. Each has a connection of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ServiceKind {
    Raft,
    Control,
    Journal,
    Blocks,
    Health,
    Groups,
    Consumers,
}

impl ServiceKind {
    /// Calls and streams at a time on its connection.
    pub const fn calls_max(self) -> u32 {
        match self {
            Self::Groups | Self::Consumers => WAITING_CALLS_PER_CONNECTION_MAX,
            _ => CALLS_PER_CONNECTION_MAX,
        }
    }
}

/// The first call of a connection.
pub(crate) const HELLO_PATH: &str = "/ottla.v1.Identity/Hello";

/// Defines methods with their services, paths, and names in metrics.
macro_rules! methods {
    ($(#[$meta:meta])* $type:ident {
        $($(#[doc = $doc:literal])+ $method:ident = $service:ident $name:literal,)+
    }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $type {
            $($(#[doc = $doc])+ $method,)+
        }

        impl $type {
            #[cfg(test)]
            const ALL: &[Self] = &[$(Self::$method),+];

            pub(crate) fn at(path: &str) -> Option<Self> {
                $(if path == Self::$method.path() {
                    return Some(Self::$method);
                })+
                None
            }

            pub(crate) const fn path(self) -> &'static str {
                match self {
                    $(Self::$method => {
                        concat!("/ottla.v1.", stringify!($service), "/", stringify!($method))
                    })+
                }
            }

            pub(crate) const fn service(self) -> ServiceKind {
                match self {
                    $(Self::$method => ServiceKind::$service,)+
                }
            }

            /// Its name in metrics.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $(Self::$method => $name,)+
                }
            }
        }
    };
}

methods! {
    /// A method with one request and one reply.
    Method {
        /// The question of the first start: allowed between nodes without a cluster.
        Bootstrap = Raft "bootstrap",
        /// Raft's AppendEntries; without entries a heartbeat.
        AppendEntries = Raft "append_entries",
        /// Raft's RequestVote.
        Vote = Raft "vote",
        /// A piece of a snapshot.
        SnapshotChunk = Raft "snapshot_chunk",
        /// The leader asks a follower to take over.
        TransferLeader = Raft "transfer_leader",
        /// The leader passes its lease of the bucket to the follower that will take over.
        HandOver = Raft "hand_over",
        /// A question or an order about the members of the control plane.
        Quorum = Raft "quorum",
        /// A read-only question to the control plane.
        Query = Control "query",
        /// A question of a broker to another one: whether that has the same fault.
        Witness = Blocks "witness",
        /// A node's report about its own health.
        Report = Health "report",
        /// An operator's request to one node, or to the leader's observer.
        Inspect = Health "inspect",
        /// A client's request about a group, for the broker that coordinates it.
        Forward = Groups "forward",
        /// An HTTP client's request for a consumer instance that the broker may own.
        Instance = Consumers "instance",
    }
}

methods! {
    /// A method with an opening request, and messages in both directions afterwards.
    StreamMethod {
        /// Raft's AppendEntries, each sent without waiting for the reply to the one before.
        Appends = Raft "appends",
        /// The replies to a broker's commands that a follower has before the leader.
        EarlyReplies = Control "early_replies",
        /// Commands for the control plane; their results come in the order of the commands.
        Propose = Control "propose",
        /// Events of the control plane's state.
        Watch = Control "watch",
        /// Batches for a controller's journal; their receipts come in the same order.
        Stage = Journal "stage",
        /// The pieces of a range of an object.
        ReadBlocks = Blocks "read_blocks",
    }
}

impl StreamMethod {
    /// The feature level that a node must know to have this method.
    pub(crate) const fn since(self) -> FeatureLevel {
        match self {
            Self::Appends | Self::EarlyReplies | Self::Stage => FeatureLevel(16),
            Self::Propose | Self::Watch | Self::ReadBlocks => FeatureLevel::NONE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_is_in_the_schema() {
        let schema = include_str!("../proto/ottla.proto");
        let is_declared = |path: &str, signature: &str| {
            let (service, method) = path["/ottla.v1.".len()..].split_once('/').unwrap();
            let (_, after) = schema.split_once(&format!("service {service} {{")).unwrap();
            let (methods, _) = after.split_once("\n}").unwrap();
            methods.contains(&format!("rpc {method}{signature};"))
        };
        assert!(is_declared(HELLO_PATH, "(Node) returns (Node)"));
        for method in Method::ALL {
            assert!(is_declared(method.path(), "(Message) returns (Message)"), "{method:?}");
            assert_eq!(Method::at(method.path()), Some(*method));
        }
        for method in StreamMethod::ALL {
            let signature = "(stream Message) returns (stream Message)";
            assert!(is_declared(method.path(), signature), "{method:?}");
            assert_eq!(StreamMethod::at(method.path()), Some(*method));
        }
        let declared = schema.matches("  rpc ").count();
        assert_eq!(declared, 1 + Method::ALL.len() + StreamMethod::ALL.len());
    }
}
