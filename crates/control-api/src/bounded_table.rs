//! The tables of the state that refuse entries when they are full.

use std::fmt;

use ottla_format::command::SecurityTable;
use ottla_format::wire_value::{wire_enum, wire_struct};

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundedTable {
    /// The partitions of all topics.
    Partitions,
    /// The replicas that were assigned by hand.
    AssignedReplicas,
    /// Transactional ids.
    TransactionalIds,
    /// The partitions and offsets of open transactions.
    OpenTransactions,
    /// The partitions of all share groups.
    SharePartitions,
    /// Their unfinished ranges of records.
    DeliveryRanges,
    /// The configs of brokers, and below feature level 15 of groups.
    BrokerConfigs,
    /// One of the tables that every node follows.
    Security(SecurityTable),
    /// Documents, which hold the schema registry.
    Documents,
    /// The documents of transactional ids, as far as the namespace with the most can still add some.
    OwnedDocuments,
}

wire_enum!(BoundedTable, "bounded table", {
    1 Partitions,
    2 AssignedReplicas,
    3 TransactionalIds,
    4 OpenTransactions,
    5 SharePartitions,
    6 DeliveryRanges,
    7 BrokerConfigs,
    8 Security(table),
    9 Documents,
    10 OwnedDocuments,
});

impl BoundedTable {
    /// All of them. A revocation is never refused.
    pub const ALL: [Self; 16] = [
        Self::Partitions,
        Self::AssignedReplicas,
        Self::TransactionalIds,
        Self::OpenTransactions,
        Self::SharePartitions,
        Self::DeliveryRanges,
        Self::BrokerConfigs,
        Self::Security(SecurityTable::Credentials),
        Self::Security(SecurityTable::Acls),
        Self::Security(SecurityTable::Quotas),
        Self::Security(SecurityTable::Tokens),
        Self::Security(SecurityTable::GroupConfigs),
        Self::Security(SecurityTable::Namespaces),
        Self::Security(SecurityTable::Aliases),
        Self::Documents,
        Self::OwnedDocuments,
    ];
}

impl fmt::Display for BoundedTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Partitions => "partitions",
            Self::AssignedReplicas => "assigned replicas",
            Self::TransactionalIds => "transactional ids",
            Self::OpenTransactions => "open transactions",
            Self::SharePartitions => "share partitions",
            Self::DeliveryRanges => "unfinished records of share groups",
            Self::BrokerConfigs => "broker configs",
            Self::Documents => "schemas",
            Self::OwnedDocuments => "sources, steps and pipelines",
            Self::Security(table) => return table.fmt(f),
        })
    }
}

/// A table that is near its bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrowdedTable {
    /// The table.
    pub table: BoundedTable,
    /// The used part of its bound.
    pub percent: u64,
    /// The principal or the prefix of names with the most entries, and its part of the table's content in percent.
    pub main_user: Option<(String, u64)>,
}

wire_struct!(CrowdedTable { table, percent, main_user });
