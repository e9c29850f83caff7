//! The things that a namespace uses, and that its limits bound.

use ottla_format::wire_value::wire_enum;

/// Something that is counted for each namespace. Its name is that of its hard limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NamespaceMeasure {
    /// Produced bytes per second.
    ProduceRate,
    /// Fetched bytes per second.
    FetchRate,
    /// Connections to Kafka listeners.
    Connections,
    /// The bytes of records.
    StoredBytes,
    /// The partitions of topics.
    Partitions,
    /// The replicas that were assigned by hand.
    AssignedReplicas,
    /// Groups of any kind.
    Groups,
    /// The partitions of share groups.
    SharePartitions,
    /// Transactional ids.
    TransactionalIds,
    /// Open transactions.
    OpenTransactions,
    /// SCRAM credentials.
    Credentials,
    /// ACLs.
    Acls,
    /// The values of quotas.
    Quotas,
    /// Delegation tokens.
    Tokens,
    /// Groups with configs.
    GroupConfigs,
    /// Second names of topics.
    Aliases,
    /// The bytes that it takes of each controller's memory. Version 0.4.0 cannot decode it, so it is only in a
    /// [`MetadataReport`](super::MetadataReport).
    MetadataBytes,
}

wire_enum!(NamespaceMeasure, "measure of a namespace", {
    1 ProduceRate,
    2 FetchRate,
    3 Connections,
    4 StoredBytes,
    5 Partitions,
    6 AssignedReplicas,
    7 Groups,
    8 SharePartitions,
    9 TransactionalIds,
    10 OpenTransactions,
    11 Credentials,
    12 Acls,
    13 Quotas,
    14 Tokens,
    15 GroupConfigs,
    16 Aliases,
    17 MetadataBytes,
});

impl NamespaceMeasure {
    /// All of them, in order.
    pub const ALL: [Self; 17] = [
        Self::ProduceRate,
        Self::FetchRate,
        Self::Connections,
        Self::StoredBytes,
        Self::Partitions,
        Self::AssignedReplicas,
        Self::Groups,
        Self::SharePartitions,
        Self::TransactionalIds,
        Self::OpenTransactions,
        Self::Credentials,
        Self::Acls,
        Self::Quotas,
        Self::Tokens,
        Self::GroupConfigs,
        Self::Aliases,
        Self::MetadataBytes,
    ];

    /// The name of its hard limit. Released names never change.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProduceRate => "produce.bytes.per.second",
            Self::FetchRate => "fetch.bytes.per.second",
            Self::Connections => "connections",
            Self::StoredBytes => "stored.bytes",
            Self::Partitions => "partitions",
            Self::AssignedReplicas => "assigned.replicas",
            Self::Groups => "groups",
            Self::SharePartitions => "share.partitions",
            Self::TransactionalIds => "transactional.ids",
            Self::OpenTransactions => "open.transactions",
            Self::Credentials => "credentials",
            Self::Acls => "acls",
            Self::Quotas => "quotas",
            Self::Tokens => "tokens",
            Self::GroupConfigs => "group.configs",
            Self::Aliases => "aliases",
            Self::MetadataBytes => "metadata.bytes",
        }
    }

    /// The meaning and the effect of its hard limit.
    pub(super) fn doc(self) -> &'static str {
        match self {
            Self::ProduceRate => "Produced bytes per second at all brokers. Producers wait.",
            Self::FetchRate => "Fetched bytes per second at all brokers. Consumers wait.",
            Self::Connections => "Kafka connections to all brokers. Further ones are closed.",
            Self::StoredBytes => "The bytes of stored records. At the limit, produces are refused.",
            Self::Partitions => "The partitions of all topics.",
            Self::AssignedReplicas => "The replicas that are assigned by hand.",
            Self::Groups => "Consumer groups and share groups, with or without members.",
            Self::SharePartitions => {
                "The partitions of all share groups. Beyond the limit, new groups are refused."
            }
            Self::TransactionalIds => "Transactional ids, until they expire.",
            Self::OpenTransactions => {
                "Open transactions. Beyond the limit, new transactional ids are refused."
            }
            Self::Credentials => "SCRAM credentials: one for each user and mechanism.",
            Self::Acls => "ACLs.",
            Self::Quotas => "The values of client quotas.",
            Self::Tokens => "Delegation tokens.",
            Self::GroupConfigs => "Groups with configs of their own.",
            Self::Aliases => "Aliases of topics.",
            Self::MetadataBytes => {
                "The memory of its metadata in each controller. At the limit, new entries are refused."
            }
        }
    }

    /// Whether it is a rate of bytes.
    pub fn is_rate(self) -> bool {
        matches!(self, Self::ProduceRate | Self::FetchRate)
    }

    /// Whether its values may have a unit of bytes.
    pub fn counts_bytes(self) -> bool {
        self.is_rate() || matches!(self, Self::StoredBytes | Self::MetadataBytes)
    }
}
