//! Refuses commands that would take a namespace beyond a limit on its entries in the state.
//!
//! # Upper bounds
//!
//! For each measure the leader keeps its last count, and everything that it has admitted since. Their sum is never too
//! low, so concurrent commands cannot pass a limit together. A command that fits beside it is proposed at once.
//!
//! The sum misses deletions and failed commands. So a command that does not fit waits for a new count, and only that one
//! refuses it. A table that takes long to count is counted at most a tenth of the time.
//!
//! Counters in the state machine were rejected: every table would keep one for each namespace, and every change of a
//! rule would need a feature level.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::namespace_limits::NamespaceMeasure;
use ottla_control_api::{AppliedCommand, CallError, CallFuture};
use ottla_env::spawn_blocking;
use ottla_format::command::CommandBody;
use ottla_model::NamespaceName;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::controller::ownership::proof::ProofGate;
use crate::controller::proposer::Proposer;
use crate::limits::{NAMESPACE_COUNT_AGE_MAX, NAMESPACE_COUNT_CHEAP, NAMESPACE_COUNT_PAUSE_FACTOR};
use crate::raft::StateMachine;
use crate::state::namespace_usage::{HeldAmount, NamespaceGrowth, may_grow_namespace};

type HeldAmounts = BTreeMap<NamespaceName, HeldAmount>;

/// The bounds in one term.
#[derive(Debug)]
pub(crate) struct NamespaceBounds {
    machine: StateMachine,
    proposer: Proposer,
    gate: ProofGate,
    tallies: Mutex<BTreeMap<NamespaceMeasure, MeasureTally>>,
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

    fn is_recent(&self) -> bool {
        self.began.is_some_and(|began| began.elapsed() < NAMESPACE_COUNT_AGE_MAX)
    }

    fn upper_bound(&self, namespace: &NamespaceName) -> HeldAmount {
        let amount = |amounts: &HeldAmounts| amounts.get(namespace).copied().unwrap_or_default();
        amount(&self.counted).plus(amount(&self.admitted))
    }
}

/// The outcome of one attempt to propose a command.
enum BoundCheck {
    Decided(CallFuture<AppliedCommand>),
    /// The command waits for a count of this measure.
    Uncounted(Box<CommandBody>, NamespaceMeasure),
}

impl NamespaceBounds {
    pub fn new(machine: StateMachine, proposer: Proposer, gate: ProofGate) -> Self {
        Self { machine, proposer, gate, tallies: Mutex::default(), counting: Default::default() }
    }

    /// Whether a command must go through [`Self::propose`].
    pub fn applies_to(&self, command: &CommandBody) -> bool {
        may_grow_namespace(command) && self.machine.facts().has_namespaces()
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
        let growth = self.machine.with(|state| state.namespace_growth(&command));
        // Held until the command is queued: the tick of a count must be behind every command that it has seen admitted.
        let mut tallies = self.tallies.lock();
        for growth in growth.iter().filter(|growth| growth.is_limited()) {
            let tally = tallies.entry(growth.measure).or_default();
            let is_counted = counted.contains(&growth.measure);
            match growth.refusal_beside(tally.upper_bound(&growth.namespace)) {
                None if is_counted || tally.is_recent() => {}
                Some(text) if is_counted => {
                    return BoundCheck::Decided(Box::pin(ready(Err(CallError::OverLimit(text)))));
                }
                _ => return BoundCheck::Uncounted(Box::new(command), growth.measure),
            }
        }
        for NamespaceGrowth { namespace, measure, added, .. } in growth {
            if !added.is_zero() {
                let admitted = tallies.entry(measure).or_default().admitted.entry(namespace);
                let sum = admitted.or_default();
                *sum = sum.plus(added);
            }
        }
        BoundCheck::Decided(self.gate.propose(proposer, command))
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
            (Arc::new(state.held_by_namespaces(measure)), began.elapsed())
        });
        let (counted, took): (_, Duration) =
            count.await.map_err(|error| CallError::Unavailable(error.to_string()))?;
        let mut tallies = self.tallies.lock();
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
