//! The account to which a table's memory is charged. `crate::charges` has the account of every table.

use std::collections::BTreeMap;

use ottla_model::NamespaceName;

use super::State;

/// Names the payer of a table. It has no default, so a table without accounting does not compile.
pub(crate) trait Charged {
    /// The payer.
    const ACCOUNT: Account;
}

/// The payer of a table's memory.
pub(crate) enum Account {
    /// The function charges each entry to its namespace.
    Namespaces(fn(&State, &mut MemoryLedger)),
    /// The table belongs to the cluster itself.
    Cluster {
        /// Why no namespace can make it grow, or what bounds it otherwise.
        reason: &'static str,
    },
}

impl Account {
    /// False for a table of the cluster without a reason.
    pub(crate) const fn is_explained(&self) -> bool {
        match self {
            Self::Namespaces(_) => true,
            Self::Cluster { reason } => !reason.is_empty(),
        }
    }
}

/// The purpose of charged memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryUse {
    /// Topics with their partitions, configs and assigned replicas.
    Topics,
    /// Groups with their members, committed offsets and share partitions.
    Groups,
    /// Transactional ids, and open transactions with their pending offsets.
    Transactions,
    /// Credentials, ACLs, quotas, tokens, aliases and the configs of groups.
    Security,
    /// Stored jobs with their leases.
    Jobs,
    /// The documents of the registry.
    Schemas,
    /// All other documents.
    Documents,
    /// The sequences of idempotent producers.
    Producers,
    /// Extents, inline records, aborted ranges, arrival marks, the progress of key compaction, and tombstones.
    Records,
}

impl MemoryUse {
    /// All of them, each at the index of its discriminant.
    pub const ALL: [Self; 9] = [
        Self::Topics,
        Self::Groups,
        Self::Transactions,
        Self::Security,
        Self::Jobs,
        Self::Schemas,
        Self::Documents,
        Self::Producers,
        Self::Records,
    ];

    /// Its name in findings.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Topics => "topics and their configs",
            Self::Groups => "groups and their offsets",
            Self::Transactions => "transactions",
            Self::Security => "users, ACLs, quotas, aliases and group configs",
            Self::Jobs => "jobs",
            Self::Schemas => "schemas",
            Self::Documents => "positions, holds, tables and cuts",
            Self::Producers => "idempotent producers (outside the share)",
            Self::Records => "the index of records (outside the share)",
        }
    }

    /// Whether it counts against the namespace's share. The cluster's merges and expiry decide the size of the others,
    /// and a namespace must not be refused because those are behind.
    pub const fn is_in_share(self) -> bool {
        !matches!(self, Self::Producers | Self::Records)
    }
}

/// The bytes that are charged to one namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChargedMemory([u64; MemoryUse::ALL.len()]);

impl ChargedMemory {
    /// The bytes for one purpose.
    pub fn of(&self, purpose: MemoryUse) -> u64 {
        self.0[purpose as usize]
    }

    /// The bytes that count against the namespace's share.
    pub fn in_share(&self) -> u64 {
        let counted = MemoryUse::ALL.into_iter().filter(|purpose| purpose.is_in_share());
        counted.map(|purpose| self.of(purpose)).sum()
    }
}

/// The estimated memory of a state, by namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryLedger {
    by_prefix: BTreeMap<String, ChargedMemory>,
    cluster_bytes: u64,
}

impl MemoryLedger {
    /// The namespaces that are charged anything.
    pub fn namespaces(&self) -> impl Iterator<Item = (NamespaceName, &ChargedMemory)> {
        self.by_prefix.iter().map(|(prefix, charged)| (NamespaceName::of_stored(prefix), charged))
    }

    /// The cluster's own entries in the tables of namespaces, such as its topic of events.
    pub fn cluster_bytes(&self) -> u64 {
        self.cluster_bytes
    }

    /// Charges the namespace of a stored name, or with `None` the cluster.
    pub(crate) fn charge(&mut self, stored_name: Option<&str>, purpose: MemoryUse, bytes: u64) {
        let Some(prefix) = stored_name.map(NamespaceName::prefix_in) else {
            self.cluster_bytes += bytes;
            return;
        };
        let charged = match self.by_prefix.get_mut(prefix) {
            Some(charged) => charged,
            None => self.by_prefix.entry(prefix.to_owned()).or_default(),
        };
        charged.0[purpose as usize] += bytes;
    }
}
