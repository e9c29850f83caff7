//! A controller: starts its parts in order, and stops them in the reverse.
//!
//! # Start
//!
//! lock and identity, which a first start finds or makes · newest snapshot · checkpoint, if it
//! is ahead of the snapshot · the log, which must reach back to the state and not end below it · openraft, which
//! applies what was known to be committed.
//!
//! The only voter then elects itself, and its start returns when it leads. Its log's rest is committed by its
//! first entry as the leader. One of several voters returns at once: [`Controller::until_caught_up`] waits until
//! it has what the others have, and [`Controller::leader`] says who leads.
//!
//! # Stop
//!
//! A leader hands over to the follower with the most entries, so that nobody waits for an election · no more
//! calls · openraft · watches · a last checkpoint · the log's writer, with everything durable · the lock. Being
//! killed instead loses nothing; the next start replays a few seconds more.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::WaitError;
use ottla_control_api::ControlPlane;
use ottla_env::{Clock, Random, VitalTasks, compiled_once, spawn_blocking};
use ottla_format::feature_level::FeatureLevel;
use ottla_format::raft_entry::{LogId, Membership};
use ottla_model::{AppliedIndex, ClusterId};
use ottla_telemetry::Metrics;
use tokio::time::Instant;

use super::founding::find_or_make_identity;
use super::open_files::{OpenedFiles, open_files};
use super::serve_others::{open_journal, serve_others};
use super::start_raft::{elect_only_voter, start_raft};
use super::tasks::ControllerTasks;
use crate::archive::bucket_log::BucketLog;
use crate::checkpoint::CheckpointWriter;
use crate::controller::archive_control::ArchiveControl;
use crate::controller::bucket_control::BucketControl;
use crate::controller::data_dir::DataDirectory;
use crate::controller::error::StartError;
use crate::controller::leader::leadership::ControllerRole;
use crate::controller::local::LocalControlPlane;
use crate::controller::options::ControllerOptions;
use crate::controller::parts::ControllerParts;
use crate::controller::staging_control::StagingControl;
use crate::limits::{
    LOCK_PAUSE, LOCK_WAIT_MAX, READ_INDEX_PAUSE, SNAPSHOT_ASKED_AGAIN, SNAPSHOT_DEADLINE,
};
use crate::raft::messages::introduction::Introduction;
use crate::raft::state_machine_store::AboveLevelMax;
use crate::raft::{
    LoanReceiver, LogStore, MemberAddress, QuorumService, Raft, RaftProgress, RaftServer,
    StateMachine, StateMachineStore,
};
use crate::raft_log::{LogWriter, RaftLog};

/// A controller whose files are open and read, before it writes anything.
#[derive(Debug)]
pub struct OpenedController {
    options: ControllerOptions,
    random: Random,
    metrics: Arc<Metrics>,
    vital: VitalTasks,
    introduction: Introduction,
    pub(crate) files: OpenedFiles,
    /// An entry that the cluster is known to have had.
    pub(crate) height: AppliedIndex,
    /// Takes the place of the disk.
    pub(crate) bucket_log: Option<BucketLog>,
}

/// A running controller.
#[derive(Debug)]
pub struct Controller {
    cluster: ClusterId,
    pub(crate) raft: Raft,
    pub(crate) log: RaftLog,
    pub(crate) machine: StateMachine,
    pub(crate) control: Arc<LocalControlPlane>,
    raft_server: RaftServer,
    quorum: QuorumService,
    pub(crate) tasks: ControllerTasks,
    /// Notices when one of the tasks, or the checkpoint's, panics.
    vital: VitalTasks,
    /// `None` on a disk that has no place for it.
    checkpoint: Option<CheckpointWriter>,
    writer: LogWriter,
    /// Unlocked last.
    _directory: DataDirectory,
}

impl Controller {
    /// Opens and starts a controller. The only voter leads when this returns.
    ///
    /// # Errors
    /// One line for the person who starts it. Nothing is left running.
    pub async fn start(
        options: ControllerOptions,
        clock: Clock,
        random: Random,
        metrics: Arc<Metrics>,
    ) -> Result<Self, StartError> {
        OpenedController::open(options, &random, metrics).await?.start(clock).await
    }

    /// The control plane for the other parts of this process.
    pub fn api(&self) -> Arc<dyn ControlPlane> {
        self.control.clone()
    }

    /// Tells at any time whether this controller leads.
    pub fn leadership(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        let role = self.control.role.clone();
        Box::new(move || matches!(*role.borrow(), ControllerRole::Leading(_)))
    }

    /// The leader, as far as this controller knows. Its address is the one for other nodes.
    pub fn leader(&self) -> Option<MemberAddress> {
        self.control.leader()
    }

    /// Waits until this controller has applied everything that was committed before this call. That needs a
    /// leader, and takes as long as there is none: the caller sets the bound.
    #[compiled_once]
    pub async fn until_caught_up(&self) {
        self.until_holds(self.until_led().await).await;
        self.raft.runtime_config().elect(true);
    }

    /// Waits until both the state and the log have reached an entry.
    pub(crate) async fn until_holds(&self, index: AppliedIndex) {
        // The sender lives as long as this controller.
        let _ = self.machine.applied().wait_for(|applied| *applied >= index).await;
        while self.is_log_behind_snapshot() {
            ottla_env::delay(READ_INDEX_PAUSE).await;
        }
    }

    /// Raft installs a leader's snapshot first, and purges the log up to it later. In between, the log lacks entries
    /// that the state has, like that of a clone.
    fn is_log_behind_snapshot(&self) -> bool {
        self.machine.position().installed.is_some_and(|installed| {
            self.log.ends().1.is_none_or(|last| last.index < installed.index)
        })
    }

    /// Waits until a leader answers, and returns the last entry that was committed by then.
    #[compiled_once]
    pub async fn until_led(&self) -> AppliedIndex {
        loop {
            if let Some(committed) = self.control.read_index().await {
                return committed;
            }
            ottla_env::delay(READ_INDEX_PAUSE).await;
        }
    }

    /// Questions and orders about the members of the control plane, which the leader answers.
    pub fn quorum(&self) -> &QuorumService {
        &self.quorum
    }

    /// The cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.cluster
    }

    /// How far the state is, and its digest there. Nodes at the same index have the same digest.
    pub fn digest(&self) -> (AppliedIndex, u128) {
        self.machine.with(|state| (state.applied(), state.digest()))
    }

    /// The nodes of the control plane, by their Raft ids, with the addresses they are reached at.
    pub fn membership(&self) -> Membership {
        self.machine.position().membership
    }

    /// The entries that this controller has reached in Raft's log, for checks and inspection.
    pub fn progress(&self) -> RaftProgress {
        RaftProgress::of(&self.raft, &self.log, &self.machine)
    }

    /// The ids of the log's entries from an index on, that of the last purged one included.
    pub fn log_ids(&self, from: u64) -> Vec<LogId> {
        self.log.ids(from)
    }

    /// The state as it changes, for checks that cannot reach the controller itself.
    pub fn state_machine(&self) -> StateMachine {
        self.machine.clone()
    }

    /// A copy of the state, for checks and inspection.
    pub fn state(&self) -> crate::state::State {
        self.machine.state()
    }

    /// Breaks an invariant of the state, which the next commit to the partition notices.
    #[cfg(test)]
    pub(crate) fn break_an_invariant(&self, partition: ottla_model::PartitionId) {
        self.machine.break_an_invariant(partition);
    }

    /// Writes a snapshot now, and waits until it was read back and the log can be purged up to it.
    ///
    /// # Errors
    /// When the node has stopped, or the snapshot does not get done in time.
    pub async fn snapshot(&self) -> Result<(), StartError> {
        let raft = |error: String| StartError::Raft(error);
        let upto = self.machine.position().last.map(|id| id.index);
        let began = Instant::now();
        loop {
            // Raft ignores this while it writes an older one: then it is asked for once more.
            self.raft.trigger().snapshot().await.map_err(|fatal| raft(fatal.to_string()))?;
            let written = self
                .raft
                .wait(Some(SNAPSHOT_ASKED_AGAIN))
                .metrics(|m| m.snapshot.map(|id| id.index) >= upto, "a snapshot")
                .await;
            match written {
                Ok(_) => return Ok(()),
                Err(WaitError::Timeout(..)) if began.elapsed() < SNAPSHOT_DEADLINE => {}
                Err(error) => return Err(raft(error.to_string())),
            }
        }
    }

    /// Puts a command into the log as if another leader had.
    #[cfg(test)]
    pub(crate) async fn propose_unchecked(
        &self,
        body: ottla_format::command::CommandBody,
    ) -> Result<(), ottla_control_api::CallError> {
        self.control.propose(body).await.map(|_| ())
    }

    /// Waits until the controller has failed by itself (a disk that is full or broken, a defect), and
    /// returns the reason. The process should exit then. Pends for ever otherwise.
    #[compiled_once]
    pub async fn failed(&self) -> String {
        tokio::select! {
            biased;
            reason = self.log.until_given_up() => reason,
            // Raft says the same in more words.
            fatal = self.raft_failed() => self.log.failure().unwrap_or(fatal),
            task = self.machine.failed() => format!("{task} failed; see the log above"),
            task = self.vital.failed() => format!("{task} failed; see the log above"),
            reason = self.tasks.archive.until_diverged() => reason,
        }
    }

    async fn raft_failed(&self) -> String {
        // The role follows the end of Raft. Raft's own channels change with every append, and would wake this thread.
        drop(self.tasks.role().wait_for(|role| matches!(role, ControllerRole::Stopping)).await);
        match &self.raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "Raft has shut down".to_owned(),
        }
    }

    async fn elect_only_voter(
        &self,
        options: &ControllerOptions,
        (last, height): (AppliedIndex, AppliedIndex),
    ) -> Result<(), StartError> {
        if last < height {
            // Raft shows its voters from its first answer on.
            let answer = self.raft.is_initialized().await;
            answer.map_err(|fatal| StartError::Raft(fatal.to_string()))?;
            if self.raft.voter_ids().eq([*self.raft.node_id()]) {
                return Err(StartError::OlderCopy { last, height });
            }
        }
        let role = self.tasks.role();
        if !elect_only_voter(&self.raft, options, &self.machine, role).await? {
            return Ok(());
        }
        let (applied, digest, feature_level) =
            self.machine.with(|state| (state.applied(), state.digest(), state.feature_level()));
        tracing::info!(
            cluster = %self.cluster,
            applied = applied.0,
            feature_level = feature_level.0,
            digest = format_args!("{digest:032x}"),
            "the control plane is ready"
        );
        Ok(())
    }

    /// Stops, and waits only briefly for the archive. Calls in flight end with "shutting down" or an unknown outcome.
    pub async fn stop(self) {
        self.tasks.loans.close();
        self.hand_over().await;
        self.end().await;
    }

    /// Ends without handing over.
    pub(crate) async fn end(self) {
        self.tasks.stop().await;
        self.raft_server.close();
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
        self.machine.close_watches();
        if let Some(checkpoint) = self.checkpoint {
            checkpoint.stop().await;
        }
        self.writer.stop().await;
    }
}

impl OpenedController {
    /// Locks the data directory and reads what is in it.
    ///
    /// # Errors
    /// One line for the person who starts it. Nothing is left running.
    #[compiled_once]
    pub async fn open(
        options: ControllerOptions,
        random: &Random,
        metrics: Arc<Metrics>,
    ) -> Result<Self, StartError> {
        let vital = VitalTasks::default();
        let directory = lock(&options).await?;
        let (directory, identity) = find_or_make_identity(directory, &options, random).await?;
        let opening = {
            let (log, metrics, vital) = (options.log, metrics.clone(), vital.clone());
            spawn_blocking(move || open_files(directory, identity, log, metrics, &vital))
        };
        let files = opening.await.map_err(|error| StartError::Raft(error.to_string()))??;
        if let Err(error) = check_levels(&options, files.state.feature_level()) {
            close(&options, files.writer).await;
            return Err(error);
        }
        let introduction = Introduction {
            node: identity.node,
            raft_id: identity.raft_id,
            cluster: Some(identity.cluster),
            has_log: files.position.last.is_some() || files.log.ends().1.is_some(),
        };
        options.raft_server.introduce(introduction);
        let random = random.clone();
        let height = AppliedIndex(0);
        Ok(Self { options, random, metrics, vital, introduction, files, height, bucket_log: None })
    }

    /// The cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.files.identity.cluster
    }

    /// The last entry that the files hold, applied or not.
    pub fn last_entry(&self) -> AppliedIndex {
        AppliedIndex(self.files.last_entry)
    }

    /// Closes the files again, unchanged.
    pub async fn close(self) {
        close(&self.options, self.files.writer).await;
    }

    /// Starts Raft. The only voter leads when this returns; one of several may not have found the others yet.
    ///
    /// # Errors
    /// One line for the person who starts it. Nothing is left running.
    pub fn start(self, clock: Clock) -> BoxFuture<'static, Result<Controller, StartError>> {
        // A large future. In this form it is compiled here, and not again in each program that starts a controller.
        Box::pin(self.start_parts(clock))
    }

    async fn start_parts(self, clock: Clock) -> Result<Controller, StartError> {
        let Self { options, random, metrics, vital, introduction, files, height, bucket_log } =
            self;
        let last = AppliedIndex(files.last_entry);
        let OpenedFiles { directory, identity, state, position, log, writer, .. } = files;
        let OpenedFiles { snapshots, receiver, newest, checkpoint, last_claim, .. } = files;
        let machine = StateMachine::new(state, position);
        let store = LogStore::new(log.clone(), identity).with_bucket(bucket_log.clone(), &machine);
        let notices = store.notices();
        let schedule = (snapshots.clone(), log.segments_filled());
        let state_machine = StateMachineStore::new(
            machine.clone(),
            log.clone(),
            snapshots,
            newest,
            metrics.clone(),
            options.feature_level_max,
        );
        let starting = Box::pin(start_raft(&options, identity, store, state_machine, &random));
        let raft = match starting.await {
            Ok(raft) => raft,
            Err(error) => {
                close(&options, writer).await;
                return Err(error);
            }
        };
        // Until it has caught up.
        raft.runtime_config().elect(last >= height);
        let start = |copy| CheckpointWriter::start(copy, machine.clone(), log.clone(), &vital);
        let checkpoint = checkpoint.map(start);
        let (journals, journal) =
            open_journal(&options, (&directory, files.has_journal), &introduction, random);
        let parts = ControllerParts {
            staging: StagingControl::new(raft.clone(), machine.clone()),
            loans: LoanReceiver::new(clock.clone(), log.clone()),
            journals,
            raft,
            machine,
            log,
            clock,
            metrics,
            vital,
            archive: ArchiveControl::new(bucket_log),
            bucket: BucketControl::new(directory.clone(), last.0, last_claim),
            notices,
        };
        let quorum = serve_others(&options.raft_server, &parts, introduction, receiver, height);
        let tasks = ControllerTasks::start(&parts, &options, introduction, schedule, journal);
        let control = Arc::new(LocalControlPlane::new(&parts, tasks.role(), options.peers.clone()));
        quorum.hand_over_with(Arc::<LocalControlPlane>::downgrade(&control));
        let ControllerParts { raft, machine, log, vital, .. } = parts;

        let controller = Controller {
            cluster: identity.cluster,
            raft,
            log,
            machine,
            control,
            raft_server: options.raft_server.clone(),
            quorum,
            tasks,
            vital,
            checkpoint,
            writer,
            _directory: directory,
        };
        if let Err(error) = controller.elect_only_voter(&options, (last, height)).await {
            controller.stop().await;
            return Err(error);
        }
        Ok(controller)
    }
}

/// Checks that this node knows the cluster's feature level, and the one that the cluster shall get.
fn check_levels(options: &ControllerOptions, present: FeatureLevel) -> Result<(), StartError> {
    let max = options.feature_level_max;
    AboveLevelMax::check(present, max)?;
    match options.first_term.raise_feature_level_to.filter(|level| *level > max) {
        Some(level) => Err(StartError::UnknownFeatureLevel { level, max }),
        None => Ok(()),
    }
}

/// Closes the files of a controller that does not start.
async fn close(options: &ControllerOptions, writer: LogWriter) {
    options.raft_server.close();
    writer.stop().await;
}

/// Opens and locks the data directory. A process that was just killed may hold the lock for a moment.
async fn lock(options: &ControllerOptions) -> Result<DataDirectory, StartError> {
    let give_up_at = Instant::now() + LOCK_WAIT_MAX;
    loop {
        let (disk, path) = (options.disk.clone(), options.data_dir.clone());
        let opening = spawn_blocking(move || DataDirectory::open(&*disk, &path)).await;
        match opening.map_err(|error| StartError::Raft(error.to_string()))? {
            Err(StartError::Locked { .. }) if Instant::now() < give_up_at => {
                ottla_env::delay(LOCK_PAUSE).await;
            }
            opened => return opened,
        }
    }
}
