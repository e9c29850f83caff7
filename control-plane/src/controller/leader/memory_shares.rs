//! The leader's decisions about the namespaces' shares of its memory.
//!
//! A namespace can be beyond its share when the leader first meets it: after an upgrade, a lowered limit, or a move to a
//! smaller controller. Its headroom then begins at the amount that it holds, so its applications keep running. That
//! *base* follows the namespace down to its share, and never up.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::namespace_limits::{CrowdedShare, ShareKind};
use ottla_model::NamespaceName;
use tokio::time::Instant;

use crate::limits::SHARE_REFUSAL_REPORTED;
use crate::state::State;
use crate::state::charges::{MemoryGrowth, MemoryLedger, MemoryUse};
use crate::state::limits::CROWDED_PERCENT;

/// The shares in one term.
#[derive(Debug, Default)]
pub(super) struct MemoryShares {
    /// The last count.
    ledger: Arc<MemoryLedger>,
    /// The namespaces that have asked for memory, as long as they hold any.
    by_namespace: BTreeMap<NamespaceName, ShareHistory>,
}

#[derive(Clone, Copy, Debug)]
struct ShareHistory {
    /// The share for which `base` was taken.
    share: u64,
    base: u64,
    refused_at: Option<Instant>,
}

impl ShareHistory {
    fn has_refused(&self) -> bool {
        self.refused_at.is_some_and(|at| at.elapsed() < SHARE_REFUSAL_REPORTED)
    }
}

impl MemoryShares {
    /// Stores a new count, and forgets the namespaces that are gone.
    pub fn follow(&mut self, ledger: MemoryLedger) {
        let held = ledger.in_shares();
        self.by_namespace.retain(|name, history| held.contains_key(name) || history.has_refused());
        self.ledger = Arc::new(ledger);
    }

    /// The bytes up to which a growth may take its namespace, which held `counted` at a recent count.
    pub fn ceiling(&mut self, growth: &MemoryGrowth, counted: u64) -> u64 {
        let share = growth.share.bytes;
        let first = ShareHistory { share, base: counted.max(share), refused_at: None };
        let history = self.by_namespace.entry(growth.namespace.clone()).or_insert(first);
        if history.share != share {
            *history = first;
        }
        history.base = history.base.min(first.base);
        growth.class.ceiling(share, history.base)
    }

    /// Notes a refusal for the next reports.
    pub fn note_refusal(&mut self, namespace: &NamespaceName) {
        if let Some(history) = self.by_namespace.get_mut(namespace) {
            history.refused_at = Some(Instant::now());
        }
    }

    /// The shares that are nearly used up or exceeded, or that have just refused a command.
    pub fn crowded(&self, state: &State, state_bytes_max: u64) -> Vec<CrowdedShare> {
        let mut all: BTreeMap<_, _> =
            self.ledger.namespaces().map(|(name, charged)| (name, *charged)).collect();
        for name in self.by_namespace.keys() {
            all.entry(name.clone()).or_default();
        }
        let mut crowded = Vec::new();
        for (name, charged) in all {
            let max = state.memory_share(&name, state_bytes_max).bytes;
            let history = self.by_namespace.get(&name).filter(|history| history.share == max);
            let has_refused = history.is_some_and(ShareHistory::has_refused);
            let share = |kind, used| CrowdedShare {
                namespace: name.as_str().into(),
                kind,
                used,
                max,
                has_refused: false,
                parts: BTreeMap::new(),
            };
            let used = charged.in_share();
            if has_refused || used > max / 100 * CROWDED_PERCENT {
                let uses = MemoryUse::ALL.into_iter().filter(|purpose| charged.of(*purpose) > 0);
                let parts =
                    uses.map(|purpose| (purpose.name().to_owned(), charged.of(purpose))).collect();
                crowded.push(CrowdedShare { has_refused, parts, ..share(ShareKind::Memory, used) });
            }
            let producers = charged.of(MemoryUse::Producers);
            crowded.extend((producers > max).then(|| share(ShareKind::Producers, producers)));
        }
        crowded
    }
}
