//! Charges the memory of the state to namespaces. This is the only place that does so.
//!
//! | File | Answers |
//! | --- | --- |
//! | `accounts` | who pays for each table |
//! | `weights` | what an entry weighs |
//! | `growth` | what a command would add, and how far beyond the share it may go |
//! | `reserves` | whether documents and stored jobs leave room for other users, operators and the cluster |
//!
//! `apply` knows none of this. The leader counts a copy of the state, and refuses a command before it is proposed. So the
//! rules need no feature level, and a state that is beyond them loads and works.

mod accounts;
mod growth;
mod reserves;
mod weights;

pub use growth::{GrowthClass, MemoryGrowth};

pub use crate::tables::account::{ChargedMemory, MemoryLedger, MemoryUse};

use std::collections::BTreeMap;

use ottla_control_api::namespace_limits::MemoryShare;
use ottla_model::NamespaceName;

use crate::State;
use crate::namespace_usage::HeldAmount;

impl State {
    /// The memory of each namespace. It walks over all tables that namespaces pay for.
    pub fn memory_ledger(&self) -> MemoryLedger {
        let mut ledger = MemoryLedger::default();
        self.charge_tables(&mut ledger);
        ledger
    }

    /// The share of a namespace on a leader with this memory for the state.
    pub fn memory_share(&self, namespace: &NamespaceName, state_bytes_max: u64) -> MemoryShare {
        let unset = BTreeMap::new();
        let limits = self.namespace(namespace).map_or(&unset, |entry| &entry.limits);
        MemoryShare::of(namespace, limits, state_bytes_max)
    }

    /// An estimate of the memory in the shares of all namespaces, without a walk. It is too high rather than too low.
    pub fn rough_memory_in_shares(&self) -> u64 {
        let size = self.size();
        size.bytes() - size.inline_bytes
            + self.topics.config_count() as u64 * weights::CONFIG_BYTES
            + self.documents.memory_bytes() as u64
    }
}

impl MemoryLedger {
    /// The use of each namespace's `metadata.bytes`.
    pub fn in_shares(&self) -> BTreeMap<NamespaceName, HeldAmount> {
        let held = |charged: &ChargedMemory| HeldAmount { count: charged.in_share(), bytes: 0 };
        self.namespaces().map(|(name, charged)| (name, held(charged))).collect()
    }
}
