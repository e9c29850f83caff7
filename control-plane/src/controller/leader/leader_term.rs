//! One term of a leader: the tasks and values that only a leader has. They begin with the term and end with
//! it, so that nothing of an old term acts in a later one.
//!
//! The clock begins with the state's time, not with the time that this node had in mind as a follower: its
//! machine may be a day ahead of the last leader's. Replicated time then passes at most at twice real speed,
//! and no producer, group or condemned object expires because the leader changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::type_config::alias::CommittedLeaderIdOf;
use ottla_control_api::{CallError, JobHostRoster, KnownObject, MISSING_OBJECTS_MAX};
use ottla_model::{ObjectId, TimestampMs};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::applied_times::AppliedTimes;
use super::archiver::archive;
use super::confirmations::Confirmations;
use super::housekeeper::Housekeeper;
use super::inline_budget::InlineBudget;
use super::namespace_bounds::NamespaceBounds;
use super::namespace_reports::NamespaceAccounting;
use super::sessions::Sessions;
use super::spare_id_clients::SpareIdClients;
use super::state_pressure::StatePressure;
use super::time_witnesses::TimeWitnesses;
use super::unstager::Unstager;
use crate::controller::options::{CondemnedDelay, ControllerOptions};
use crate::controller::ownership::keeper::Keeper;
use crate::controller::ownership::proof::ProofGate;
use crate::controller::parts::ControllerParts;
use crate::controller::proposer::{Proposer, TermEnd};
use crate::controller::replicated_clock::ReplicatedClock;
use crate::limits::SPARE_ID_KEYS_MAX;
use crate::raft::TypeConfig;
use crate::state::State;
use crate::state::merge_plan::MergeScheduler;

/// See the module.
#[derive(Debug)]
pub(crate) struct LeaderTerm {
    pub proposer: Proposer,
    pub gate: ProofGate,
    pub confirmations: Confirmations,
    pub pressure: StatePressure,
    pub inline: InlineBudget,
    pub namespaces: NamespaceAccounting,
    /// A request holds the lock while it plans, off the threads that serve.
    pub merges: Arc<tokio::sync::Mutex<MergeScheduler>>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub job_hosts: Mutex<JobHostRoster>,
    applied: Arc<Mutex<AppliedTimes>>,
    clock: Arc<Mutex<ReplicatedClock>>,
    /// The reason for its end, for callers whose commands were not proposed.
    end: watch::Sender<Option<CallError>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    /// Objects with records that brokers did not find in the store.
    missing: Mutex<BTreeSet<ObjectId>>,
    spare_id_clients: Mutex<SpareIdClients>,
}

impl LeaderTerm {
    /// Starts the tasks of a leader whose state includes everything from before its term.
    pub fn start(
        parts: &ControllerParts,
        leader: CommittedLeaderIdOf<TypeConfig>,
        options: &ControllerOptions,
    ) -> Self {
        let ControllerParts { machine, clock, vital, .. } = parts;
        let now = Instant::now();
        let (end, ended) = watch::channel(None);
        let clock = machine.with(|state| ReplicatedClock::new(clock.clone(), state, now));
        let clock = Arc::new(Mutex::new(clock));
        let sessions = Arc::new(Mutex::new(Sessions::new(options.session, now)));
        let CondemnedDelay { time: delay, after_archive } = options.condemned_delay;
        let applied =
            machine.with(|state| AppliedTimes::new(delay, state.sweep_times().confirmed()));
        let applied = Arc::new(Mutex::new(applied));
        let (proposer, proposing) = Proposer::start(parts, leader, clock.clone(), ended.clone());
        let (pressure, merges) = (
            StatePressure::new(options.state_bytes_max, Arc::clone(&parts.metrics)),
            Arc::default(),
        );
        let housekeeper = Housekeeper {
            pressure: pressure.clone(),
            node: options.node_id,
            machine: machine.clone(),
            proposer: proposer.clone(),
            sessions: sessions.clone(),
            clock: clock.clone(),
            applied: applied.clone(),
            archived: after_archive.then(|| parts.archive.archived()),
            offsets_retention: options.offsets_retention,
        };
        let gate = ProofGate::new(parts, options.node_id, (leader.term, leader.node_id));
        let leased = gate.clone();
        let lease_left = Box::new(move || leased.commit_time_left());
        parts.notices.begin_term(gate.leader, machine.clone(), lease_left);
        let address = options.address.as_ref().map(ToString::to_string).unwrap_or_default();
        let keeper = Keeper::new(parts, gate.clone(), address);
        let witnesses = TimeWitnesses {
            parts: parts.clone(),
            gate: gate.clone(),
            proposer: proposer.clone(),
            clock: clock.clone(),
            peers: options.peers.clone(),
        };
        let tasks = vec![
            proposing,
            vital.spawn("the witnesses of time", witnesses.run(ended.clone())),
            vital.spawn("the housekeeper", housekeeper.run(ended.clone())),
            vital.spawn("the unstager", Unstager::new(parts, proposer.clone()).run(ended.clone())),
            vital.spawn("the archiver", use_bucket(parts.clone(), gate.clone(), keeper, ended)),
        ];
        let bounds = NamespaceBounds::new(
            machine.clone(),
            proposer.clone(),
            gate.clone(),
            options.state_bytes_max,
        );
        Self {
            namespaces: NamespaceAccounting::new(bounds),
            proposer,
            gate,
            confirmations: Confirmations::new(parts),
            inline: InlineBudget::new(machine.clone()),
            pressure,
            merges,
            job_hosts: Mutex::default(),
            sessions,
            applied,
            clock,
            end,
            tasks: Mutex::new(tasks),
            missing: Mutex::default(),
            spare_id_clients: Mutex::default(),
        }
    }

    /// Whether [`SpareIdClients::has_spare_ids`] holds for one of the keys.
    pub fn has_spare_ids(&self, keys: &[u64], are_needed: bool) -> bool {
        let mut spare_id_clients = self.spare_id_clients.lock();
        let now = Instant::now();
        let keys = keys.iter().take(SPARE_ID_KEYS_MAX);
        keys.filter(|key| spare_id_clients.has_spare_ids(**key, are_needed, now)).count() > 0
    }

    /// The last time of condemnation whose objects have stayed for as long as they have to.
    pub fn condemned_until(&self) -> Option<TimestampMs> {
        // The time that a command would be stamped with: it passes while nothing is written.
        let now = self.clock().observe(Instant::now());
        let mut applied = self.applied.lock();
        applied.due_before(now).map(|before| TimestampMs(before.0.saturating_sub(1)))
    }

    /// Remembers an object that a broker did not find.
    pub fn report_missing(&self, object: ObjectId) {
        let mut missing = self.missing.lock();
        if missing.len() < MISSING_OBJECTS_MAX {
            missing.insert(object);
        }
    }

    /// Forgets the reported objects, and returns those that have records in a state.
    pub fn take_missing_objects(&self, state: &State) -> Vec<KnownObject> {
        let missing = std::mem::take(&mut *self.missing.lock());
        let known = missing.into_iter().filter_map(|id| state.known_object(id));
        known.filter(|object| object.extents > 0).collect()
    }

    /// The replicated clock of this term.
    pub fn clock(&self) -> MutexGuard<'_, ReplicatedClock> {
        self.clock.lock()
    }

    /// Ends the tasks. Commands that were not proposed yet are answered with `reason`.
    pub async fn end(&self, reason: CallError) {
        self.end.send_replace(Some(reason));
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for task in tasks {
            // A task that panicked has nothing left to stop.
            let _ = task.await;
        }
    }
}

/// Claims the bucket and writes the archive. The claim outlasts the archiver, whose last write needs its lease.
async fn use_bucket(parts: ControllerParts, gate: ProofGate, mut keeper: Keeper, ended: TermEnd) {
    tokio::select! {
        biased;
        never = keeper.run() => match never {},
        () = archive(&parts, &gate, ended) => {}
    }
    keeper.end().await;
}
