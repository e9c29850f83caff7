//! The facts about the state that every proposal needs. They are read without the state's lock, which an apply holds for a
//! whole group of entries.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::state::State;
use crate::state::semantics::{INLINE_BYTES_MAX, inline_bytes_added};

/// The state holds the inline bytes of so many seconds at the cluster's rate, within the bounds of its feature level.
const SECONDS_HELD: u64 = 3;

/// The facts as of the last applied group. They are set before its replies are sent.
#[derive(Debug, Default)]
pub(crate) struct AdmissionFacts {
    inline_fill_percent: AtomicU64,
    has_namespaces: AtomicBool,
    has_large_open_transactions: AtomicBool,
    memory_in_shares: AtomicU64,
}

impl AdmissionFacts {
    pub(super) fn follow(&self, state: &State) {
        let most = INLINE_BYTES_MAX + inline_bytes_added(state.feature_level());
        let of_rate = state.inline_configs().cluster_rate.saturating_mul(SECONDS_HELD);
        let percent = state.inline_weight() * 100 / of_rate.clamp(INLINE_BYTES_MAX, most);
        self.inline_fill_percent.store(percent, Ordering::SeqCst);
        self.has_namespaces.store(state.has_namespace_entries(), Ordering::SeqCst);
        self.has_large_open_transactions
            .store(state.has_large_open_transactions(), Ordering::SeqCst);
        self.memory_in_shares.store(state.rough_memory_in_shares(), Ordering::SeqCst);
    }

    /// The inline bytes of the state, in percent of those that its budget may cause.
    pub(crate) fn inline_fill_percent(&self) -> u64 {
        self.inline_fill_percent.load(Ordering::SeqCst)
    }

    /// See [`State::has_large_open_transactions`].
    pub(crate) fn has_large_open_transactions(&self) -> bool {
        self.has_large_open_transactions.load(Ordering::SeqCst)
    }

    /// See [`State::rough_memory_in_shares`].
    pub(crate) fn memory_in_shares(&self) -> u64 {
        self.memory_in_shares.load(Ordering::SeqCst)
    }

    /// Whether a namespace has an entry.
    pub(crate) fn has_namespaces(&self) -> bool {
        self.has_namespaces.load(Ordering::SeqCst)
    }
}
