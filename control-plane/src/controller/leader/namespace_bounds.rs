//! Refuses commands that would take a namespace beyond a limit on its entries in the state, or beyond its share of the
//! controllers' memory. It also refuses those that would use a reserve of the documents or of the stored jobs.
//!
//! # Upper bounds
//!
//! For each measure the leader keeps its last count, and everything that it has admitted since. Their sum is never too
//! low, so concurrent commands cannot pass a limit together. A command that fits beside it is proposed at once.
//!
//! The sum misses deletions and failed commands. So a command that does not fit waits for a new count, and only that one
//! refuses it. A table that takes long to count is counted at most a tenth of the time.
//!
//! # The ordinary case
//!
//! A command that adds nothing, such as the next commit of a consumer, never waits for a count. In a cluster without
//! namespaces whose state is far below the share of `default`, it does not even read the state.
//!
//! Counters in the state machine were rejected: every table would keep one for each namespace, and every change of a
//! rule would need a feature level.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::namespace_limits::{CrowdedShare, MemoryShare, NamespaceMeasure};
use ottla_control_api::{AppliedCommand, CallError, CallFuture};
use ottla_env::spawn_blocking;
use ottla_format::command::CommandBody;
use ottla_model::{GroupId, NamespaceName, PartitionId};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::memory_shares::MemoryShares;
use crate::controller::ownership::proof::ProofGate;
use crate::controller::proposer::Proposer;
use crate::limits::{
    NAMESPACE_COUNT_AGE_MAX, NAMESPACE_COUNT_CHEAP, NAMESPACE_COUNT_PAUSE_FACTOR,
    ROOMY_COUNT_AGE_MAX,
};
use crate::raft::StateMachine;
use crate::state::State;
use crate::state::charges::{GrowthClass, MemoryGrowth};
use crate::state::limits::TENANT_DOCUMENTS_BYTES_MAX;
use crate::state::namespace_usage::{HeldAmount, NamespaceGrowth, may_grow_namespace};

type HeldAmounts = BTreeMap<NamespaceName, HeldAmount>;

const MEMORY: NamespaceMeasure = NamespaceMeasure::MetadataBytes;

/// The bounds in one term.
#[derive(Debug)]
pub(crate) struct NamespaceBounds {
    machine: StateMachine,
    proposer: Proposer,
    gate: ProofGate,
    /// The leader's memory for the state.
    state_bytes_max: u64,
    /// Without namespaces, no share or reserve refuses the commands of clients while the state is smaller.
    small_state_bytes: u64,
    tallies: Mutex<BTreeMap<NamespaceMeasure, MeasureTally>>,
    /// Locked after `tallies`.
    memory: Mutex<MemoryShares>,
    /// Held during a count of the measure at the same index.
    counting: [tokio::sync::Mutex<()>; NamespaceMeasure::ALL.len()],
}

#[derive(Debug, Default)]
struct MeasureTally {
    counted: Arc<HeldAmounts>,
    /// The begin of that count; `None` before the first.
    began: Option<Instant>,
    /// It serves every caller until then, because it took long.
    kept_until: Option<Instant>,
    /// By commands that the count may lack.
    admitted: HeldAmounts,
}

impl MeasureTally {
    /// Whether the count serves a caller that needs one from this time or later.
    fn is_current(&self, since: Instant) -> bool {
        self.began.is_some_and(|began| began > since)
            || self.kept_until.is_some_and(|until| Instant::now() < until)
    }

    fn is_younger_than(&self, age: Duration) -> bool {
        self.began.is_some_and(|began| began.elapsed() < age)
    }

    fn counted(&self, namespace: &NamespaceName) -> HeldAmount {
        self.counted.get(namespace).copied().unwrap_or_default()
    }

    fn admitted(&self, namespace: &NamespaceName) -> HeldAmount {
        self.admitted.get(namespace).copied().unwrap_or_default()
    }

    fn admit(&mut self, namespace: NamespaceName, added: HeldAmount) {
        if !added.is_zero() {
            let sum = self.admitted.entry(namespace).or_default();
            *sum = sum.plus(added);
        }
    }
}

/// The outcome of one attempt to propose a command.
enum BoundCheck {
    Decided(CallFuture<AppliedCommand>),
    /// The command waits for a count of this measure.
    Uncounted(Box<CommandBody>, NamespaceMeasure),
}

/// Everything that a command would add to namespaces.
struct CommandGrowth {
    entries: Vec<NamespaceGrowth>,
    memory: Vec<MemoryGrowth>,
}

/// The reason why a command is not proposed now.
enum Obstacle {
    Refused(CallError),
    Uncounted(NamespaceMeasure),
}

impl Obstacle {
    /// A transaction is retried: the namespace has room again when others end, and its producer would not survive an error.
    fn refusal(text: String, is_transient: bool) -> Self {
        Self::Refused(if is_transient {
            CallError::Unavailable(text)
        } else {
            CallError::OverLimit(text)
        })
    }

    /// For a command that fits beside the count, but not beside those admitted since. Their entries may be gone again,
    /// as after a transaction or a rebalance, so the caller retries.
    fn undecided() -> Self {
        let reason = "the namespace is near a limit, and its metadata is being counted";
        Self::Refused(CallError::Unavailable(reason.to_owned()))
    }
}

impl NamespaceBounds {
    pub fn new(
        machine: StateMachine,
        proposer: Proposer,
        gate: ProofGate,
        state_bytes_max: u64,
    ) -> Self {
        let default = NamespaceName::default_namespace();
        let share = MemoryShare::of(&default, &BTreeMap::new(), state_bytes_max);
        Self {
            machine,
            proposer,
            gate,
            state_bytes_max,
            small_state_bytes: share.bytes.min(TENANT_DOCUMENTS_BYTES_MAX) / 2,
            tallies: Mutex::default(),
            memory: Mutex::default(),
            counting: Default::default(),
        }
    }

    /// Whether a command must go through [`Self::propose`].
    pub fn applies_to(&self, command: &CommandBody) -> bool {
        match command {
            CommandBody::ChangeDocuments(_) | CommandBody::ChangeJob(_) => true,
            CommandBody::AddToTransaction(_) => {
                self.machine.facts().has_large_open_transactions() && self.may_refuse()
            }
            _ => may_grow_namespace(command) && self.may_refuse(),
        }
    }

    fn may_refuse(&self) -> bool {
        let facts = self.machine.facts();
        facts.has_namespaces() || facts.memory_in_shares() >= self.small_state_bytes
    }

    /// The shares that need attention. Those of memory are as of the last count.
    pub fn crowded_shares(&self, state: &State) -> Vec<CrowdedShare> {
        let mut crowded = self.memory.lock().crowded(state, self.state_bytes_max);
        crowded.extend(state.crowded_reserves(self.state_bytes_max));
        crowded
    }

    /// Proposes a command, or refuses it. Later commands can pass one that waits for a count.
    pub fn propose(
        self: &Arc<Self>,
        proposer: Proposer,
        command: CommandBody,
    ) -> CallFuture<AppliedCommand> {
        let arrival = Instant::now();
        let mut check = self.check(&proposer, command, &[]);
        if let BoundCheck::Decided(applied) = check {
            return applied;
        }
        let bounds = Arc::clone(self);
        Box::pin(async move {
            // Each measure is counted at most once, which ends the loop.
            let mut counted = Vec::new();
            loop {
                match check {
                    BoundCheck::Decided(applied) => return applied.await,
                    BoundCheck::Uncounted(command, measure) => {
                        bounds.held_since(measure, arrival).await?;
                        counted.push(measure);
                        check = bounds.check(&proposer, *command, &counted);
                    }
                }
            }
        })
    }

    /// `counted` are the measures with a count that is current for this command.
    fn check(
        &self,
        proposer: &Proposer,
        command: CommandBody,
        counted: &[NamespaceMeasure],
    ) -> BoundCheck {
        let growth = self.machine.with(|state| {
            if let Some(text) = state.reserve_refusal(&command, self.state_bytes_max) {
                return Err(Obstacle::refusal(text, false));
            }
            let entries = state.namespace_growth(&command);
            let memory = state.memory_growth(&command, &entries, self.state_bytes_max);
            Ok(CommandGrowth { entries, memory })
        });
        // Held until the command is queued: the tick of a count must be behind every command that it has seen admitted.
        let mut tallies = self.tallies.lock();
        match growth.and_then(|growth| self.admit(growth, counted, &mut tallies)) {
            Ok(()) => BoundCheck::Decided(self.gate.propose(proposer, command)),
            Err(Obstacle::Refused(error)) => BoundCheck::Decided(Box::pin(ready(Err(error)))),
            Err(Obstacle::Uncounted(measure)) => BoundCheck::Uncounted(Box::new(command), measure),
        }
    }

    /// Admits the first start offsets of a share group. They arrive later, in a command that many namespaces share, and
    /// that the leader cannot refuse for one of them.
    pub async fn admit_share_start(
        &self,
        group: &GroupId,
        partitions: &[PartitionId],
    ) -> Result<(), CallError> {
        let arrival = Instant::now();
        // Each measure is counted at most once, which ends the loop.
        let mut counted = Vec::new();
        while self.may_refuse() {
            let growth = self.machine.with(|state| {
                let entries = state.share_start_growth(group, partitions);
                let memory = state.share_start_memory(group, &entries, self.state_bytes_max);
                CommandGrowth { entries, memory }
            });
            let admitted = self.admit(growth, &counted, &mut self.tallies.lock());
            match admitted {
                Ok(()) => break,
                Err(Obstacle::Refused(error)) => return Err(error),
                Err(Obstacle::Uncounted(measure)) => {
                    self.held_since(measure, arrival).await?;
                    counted.push(measure);
                }
            }
        }
        Ok(())
    }

    /// Adds a growth to the tallies, unless a limit is in its way.
    fn admit(
        &self,
        CommandGrowth { entries, memory }: CommandGrowth,
        counted: &[NamespaceMeasure],
        tallies: &mut BTreeMap<NamespaceMeasure, MeasureTally>,
    ) -> Result<(), Obstacle> {
        let of_entries = entries.iter().filter(|growth| growth.is_limited()).find_map(|growth| {
            let tally = tallies.entry(growth.measure).or_default();
            entries_obstacle(growth, tally, counted.contains(&growth.measure))
        });
        let obstacle = of_entries.or_else(|| {
            let tally = tallies.entry(MEMORY).or_default();
            let is_counted = counted.contains(&MEMORY);
            memory.iter().find_map(|growth| self.memory_obstacle(growth, tally, is_counted))
        });
        if let Some(obstacle) = obstacle {
            return Err(obstacle);
        }
        if self.machine.facts().has_namespaces() {
            for NamespaceGrowth { namespace, measure, added, .. } in entries {
                tallies.entry(measure).or_default().admit(namespace, added);
            }
        }
        for MemoryGrowth { namespace, bytes, .. } in memory {
            tallies
                .entry(MEMORY)
                .or_default()
                .admit(namespace, HeldAmount { count: bytes, bytes: 0 });
        }
        Ok(())
    }

    fn memory_obstacle(
        &self,
        growth: &MemoryGrowth,
        tally: &MeasureTally,
        is_counted: bool,
    ) -> Option<Obstacle> {
        let MemoryGrowth { namespace, bytes, share, .. } = growth;
        let counted = tally.counted(namespace).count;
        let unsettled = tally.admitted(namespace).count + bytes;
        let is_roomy = counted + unsettled < share.bytes / 2;
        let age_max = if is_roomy { ROOMY_COUNT_AGE_MAX } else { NAMESPACE_COUNT_AGE_MAX };
        if !is_counted && !tally.is_younger_than(age_max) {
            return Some(Obstacle::Uncounted(MEMORY));
        }
        // `default` grows unnoticed up to half of its share.
        let unnoticed = if namespace.is_default() && !is_counted { share.bytes / 2 } else { 0 };
        let upper_bound = counted.max(unnoticed) + unsettled;
        let mut shares = self.memory.lock();
        let ceiling = shares.ceiling(growth, counted);
        if upper_bound <= ceiling {
            None
        } else if !is_counted {
            Some(Obstacle::Uncounted(MEMORY))
        } else if counted + bytes <= ceiling {
            Some(Obstacle::undecided())
        } else {
            shares.note_refusal(namespace);
            let text = share.refusal(namespace, counted, *bytes);
            Some(Obstacle::refusal(text, growth.class == GrowthClass::Transient))
        }
    }

    /// The amounts that namespaces hold, by a count that began after `since` unless counts take long.
    pub async fn held_since(
        &self,
        measure: NamespaceMeasure,
        since: Instant,
    ) -> Result<Arc<HeldAmounts>, CallError> {
        let _counting = self.counting[measure as usize].lock().await;
        let began = Instant::now();
        let admitted = {
            let mut tallies = self.tallies.lock();
            let tally = tallies.entry(measure).or_default();
            if tally.is_current(since) {
                return Ok(Arc::clone(&tally.counted));
            }
            tally.admitted.clone()
        };
        if !admitted.is_empty() {
            // Those commands are applied before this one, or never.
            self.proposer.propose(CommandBody::Tick).await?;
        }
        let state = self.machine.state();
        let count = spawn_blocking(move || {
            let began = Instant::now();
            let ledger = (measure == MEMORY).then(|| state.memory_ledger());
            let counted = match &ledger {
                Some(ledger) => ledger.in_shares(),
                None => state.held_by_namespaces(measure),
            };
            (Arc::new(counted), ledger, began.elapsed())
        });
        let (counted, ledger, took) =
            count.await.map_err(|error| CallError::Unavailable(error.to_string()))?;
        let mut tallies = self.tallies.lock();
        if let Some(ledger) = ledger {
            self.memory.lock().follow(ledger);
        }
        let tally = tallies.entry(measure).or_default();
        tally.admitted.retain(|namespace, amount| {
            *amount = amount.minus(admitted.get(namespace).copied().unwrap_or_default());
            !amount.is_zero()
        });
        tally.counted = Arc::clone(&counted);
        tally.began = Some(began);
        tally.kept_until = (took > NAMESPACE_COUNT_CHEAP)
            .then(|| Instant::now() + took * NAMESPACE_COUNT_PAUSE_FACTOR);
        Ok(counted)
    }
}

fn entries_obstacle(
    growth: &NamespaceGrowth,
    tally: &MeasureTally,
    is_counted: bool,
) -> Option<Obstacle> {
    let upper_bound = tally.counted(&growth.namespace).plus(tally.admitted(&growth.namespace));
    let is_transient =
        growth.measure == NamespaceMeasure::OpenTransactions && growth.added.bytes > 0;
    match growth.refusal_beside(upper_bound) {
        None if is_counted || tally.is_younger_than(NAMESPACE_COUNT_AGE_MAX) => None,
        Some(text) if is_counted => Some(Obstacle::refusal(text, is_transient)),
        _ => Some(Obstacle::Uncounted(growth.measure)),
    }
}
