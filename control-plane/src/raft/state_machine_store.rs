//! openraft's view of the replicated state and its snapshots.
//!
//! Apply is synchronous and holds the state's lock for a bounded group of entries. A snapshot is
//! written from a copy, while entries are applied. Before it is written, all its entries are durable
//! in the log. Otherwise a crash could leave a log that ends below its own snapshot, which looks like
//! damage.

use std::io;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use ottla_env::spawn_blocking;
use ottla_format::codec::check_feature_level;
use ottla_format::command::{Command, CommandBody};
use ottla_format::feature_level::FeatureLevel;
use ottla_format::raft_entry::{AppliedPosition, LogId, Membership};
use ottla_model::AppliedIndex;
use ottla_telemetry::Metrics;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::time::Instant;

use super::command_counters::CommandCounters;
use super::state_gauges::StateGauges;
use super::state_machine::StateMachine;
use super::types::{TypeConfig, applied_position, log_id, membership, raft_applied};
use crate::limits::APPLY_GROUP;
use crate::raft_log::RaftLog;
use crate::snapshot::{SnapshotError, SnapshotInfo, SnapshotPin, Snapshots};
use crate::state::State;

/// A snapshot that was read back. Its file stays as long as this.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    snapshots: Snapshots,
    info: SnapshotInfo,
    _pin: Arc<SnapshotPin>,
}

impl SnapshotFile {
    /// Its identity and length.
    pub fn info(&self) -> &SnapshotInfo {
        &self.info
    }

    /// The snapshots that it is one of.
    pub fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// At most `length` bytes of the file, from `offset` on. Blocks.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>, SnapshotError> {
        self.snapshots.read(&self.info, offset, length)
    }
}

/// openraft's `RaftStateMachine`.
#[derive(Debug)]
pub struct StateMachineStore {
    machine: StateMachine,
    log: RaftLog,
    snapshots: Snapshots,
    metrics: Arc<Metrics>,
    commands: CommandCounters,
    gauges: StateGauges,
    newest: NewestSnapshot,
    level_max: FeatureLevel,
}

/// The cluster has a feature level that this node must not know.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "the cluster has feature level {level}, but this node's node.feature_level_max is {max}: \
     remove that setting"
)]
pub struct AboveLevelMax {
    level: FeatureLevel,
    max: FeatureLevel,
}

impl AboveLevelMax {
    /// Compares the cluster's level with the highest one of this node.
    ///
    /// # Errors
    /// When it is higher.
    pub fn check(level: FeatureLevel, max: FeatureLevel) -> Result<(), Self> {
        if level <= max { Ok(()) } else { Err(Self { level, max }) }
    }
}

impl StateMachineStore {
    /// `newest` is the newest snapshot on disk. The node ends when the cluster's feature level rises above
    /// `level_max`.
    pub fn new(
        machine: StateMachine,
        log: RaftLog,
        snapshots: Snapshots,
        newest: Option<SnapshotInfo>,
        metrics: Arc<Metrics>,
        level_max: FeatureLevel,
    ) -> Self {
        let newest = NewestSnapshot(Arc::new(Mutex::new(newest)));
        let commands = CommandCounters::new(&metrics);
        let gauges = StateGauges::new(&metrics);
        Self { machine, log, snapshots, metrics, commands, gauges, newest, level_max }
    }

    /// Applies a group of entries under one hold of the lock, publishes their changes, then sends the
    /// replies.
    fn apply_group(&self, group: Vec<EntryToApply>) {
        let _reports_panic = self.machine.guard_apply();
        let began = Instant::now();
        let mut replies = Vec::with_capacity(group.len());
        let mut changes = Vec::with_capacity(group.len());
        let applied = {
            let mut inner = self.machine.lock();
            for EntryToApply { id, payload, responder } in group {
                let index = AppliedIndex(id.index);
                if !payload.is_tick(&inner.state) {
                    inner.last_non_tick = index;
                }
                let reply = match payload {
                    DecodedPayload::Blank => {
                        inner.state.skip_to(index);
                        None
                    }
                    DecodedPayload::Membership(membership) => {
                        inner.state.skip_to(index);
                        inner.position.membership_id = Some(id);
                        inner.position.membership = membership;
                        None
                    }
                    DecodedPayload::Command(command) => {
                        let applied = inner.state.apply(index, &command);
                        self.commands.count(command.body.content().kind());
                        if let CommandBody::CommitInline(flush) = &command.body {
                            inner.inline_bytes += flush.carried_bytes() as u64;
                        }
                        changes.push((index, applied.changes));
                        if responder.is_none() {
                            self.machine.early_replies().offer(id, &command.body, &applied.reply);
                        }
                        Some(applied.reply)
                    }
                };
                inner.position.last = Some(id);
                replies.push((responder, reply));
            }
            self.gauges.set(&inner.state);
            self.machine.facts().follow(&inner.state);
            inner.state.applied()
        };
        self.machine.publish(applied, changes);
        self.metrics.raft.apply_seconds.time(began.elapsed());
        for (responder, reply) in replies {
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
    }
}

struct EntryToApply {
    id: LogId,
    payload: DecodedPayload,
    responder: Option<openraft::storage::ApplyResponder<TypeConfig>>,
}

enum DecodedPayload {
    Blank,
    Membership(Membership),
    Command(Arc<Command>),
}

impl DecodedPayload {
    /// Whether it is a tick, which an idle cluster writes too, or as good as one.
    fn is_tick(&self, state: &State) -> bool {
        let Self::Command(command) = self else { return false };
        match command.body.content() {
            CommandBody::Tick
            | CommandBody::ConfirmCondemned { .. }
            | CommandBody::RecordCatchUp { .. } => true,
            // Consumers repeat their offsets every few seconds.
            CommandBody::CommitOffsets(commit) => state.has_offsets_of(commit),
            _ => false,
        }
    }
}

fn decode(
    (entry, responder): EntryResponder<TypeConfig>,
    level_max: FeatureLevel,
) -> io::Result<EntryToApply> {
    let payload = match &entry.payload {
        EntryPayload::Blank => DecodedPayload::Blank,
        EntryPayload::Membership(raft) => DecodedPayload::Membership(membership(raft)),
        EntryPayload::Normal(encoded) => {
            let command = encoded.command()?;
            check_raised_level(&command, level_max)?;
            DecodedPayload::Command(command)
        }
    };
    Ok(EntryToApply { id: log_id(&entry.log_id), payload, responder })
}

/// Refuses a raise to a feature level that this node does not know. The error ends the node, which could
/// not read what follows.
fn check_raised_level(command: &Command, max: FeatureLevel) -> io::Result<()> {
    let CommandBody::RaiseFeatureLevel { to } = command.body else { return Ok(()) };
    check_feature_level(to).map_err(io::Error::other)?;
    AboveLevelMax::check(to, max).map_err(io::Error::other)
}

impl RaftStateMachine<TypeConfig> for StateMachineStore {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogIdOf<TypeConfig>>, StoredMembershipOf<TypeConfig>), io::Error> {
        raft_applied(&self.machine.position())
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut groups = entries.ready_chunks(APPLY_GROUP);
        while let Some(group) = groups.next().await {
            let decoded: io::Result<Vec<EntryToApply>> =
                group.into_iter().map(|entry| decode(entry?, self.level_max)).collect();
            self.apply_group(decoded?);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let (state, position) = self.machine.snapshot();
        SnapshotBuilder {
            state,
            position,
            log: self.log.clone(),
            snapshots: self.snapshots.clone(),
            metrics: self.metrics.clone(),
            newest: self.newest.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let mut position = applied_position(meta.last_log_id, &meta.last_membership);
        position.installed = position.last;
        let load = move || snapshot.snapshots.load(&snapshot.info.name);
        let (_, mut state) = run_blocking(load).await?;
        AboveLevelMax::check(state.feature_level(), self.level_max).map_err(io::Error::other)?;
        self.log.barrier().await?;
        let info = write_snapshot(&self.snapshots, state.clone(), &position).await?;
        tracing::info!(
            snapshot = info.name,
            bytes = info.length,
            "installed a snapshot from the leader"
        );
        self.metrics.raft.installed_snapshots.inc();
        self.newest.set(info);
        // The checkpoint has other records. Its writer may look at the new state at once.
        state.lost_checkpoint();
        self.machine.replace(state, position);
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, SnapshotFile>>, io::Error> {
        self.newest.get().map(|info| raft_snapshot(&self.snapshots, info)).transpose()
    }
}

/// The newest snapshot; shared with the builder, which replaces it.
#[derive(Clone, Debug)]
struct NewestSnapshot(Arc<Mutex<Option<SnapshotInfo>>>);

impl NewestSnapshot {
    fn get(&self) -> Option<SnapshotInfo> {
        self.0.lock().clone()
    }

    /// Keeps the later one: a snapshot may be installed while an earlier one is still written.
    fn set(&self, info: SnapshotInfo) {
        let mut newest = self.0.lock();
        let is_later = |known: &SnapshotInfo| known.identity.applied > info.identity.applied;
        if !newest.as_ref().is_some_and(is_later) {
            *newest = Some(info);
        }
    }
}

/// Writes a snapshot of a copy of the state.
#[derive(Debug)]
pub struct SnapshotBuilder {
    state: State,
    position: AppliedPosition,
    log: RaftLog,
    snapshots: Snapshots,
    metrics: Arc<Metrics>,
    newest: NewestSnapshot,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotFile>, io::Error> {
        self.log.barrier().await?;
        let info = write_snapshot(&self.snapshots, self.state.clone(), &self.position).await?;
        tracing::info!(snapshot = info.name, bytes = info.length, "wrote a snapshot");
        self.metrics.raft.snapshots.inc();
        self.newest.set(info.clone());
        raft_snapshot(&self.snapshots, info)
    }
}

async fn write_snapshot(
    snapshots: &Snapshots,
    state: State,
    position: &AppliedPosition,
) -> io::Result<SnapshotInfo> {
    let (snapshots, meta) = (snapshots.clone(), position.encode());
    run_blocking(move || snapshots.write(&state, &meta)).await
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await.map_err(io::Error::other)?.map_err(io::Error::other)
}

/// A snapshot as openraft's, with the log id and membership from its meta.
pub(super) fn raft_snapshot(
    snapshots: &Snapshots,
    info: SnapshotInfo,
) -> io::Result<SnapshotOf<TypeConfig, SnapshotFile>> {
    let position = AppliedPosition::decode(&info.meta)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let (last_log_id, last_membership) = raft_applied(&position)?;
    Ok(SnapshotOf::<TypeConfig, SnapshotFile> {
        meta: SnapshotMetaOf::<TypeConfig> { last_log_id, last_membership },
        snapshot: SnapshotFile {
            _pin: Arc::new(snapshots.pin(info.identity.applied)),
            snapshots: snapshots.clone(),
            info,
        },
    })
}

#[cfg(test)]
mod tests {
    use ottla_model::TimestampMs;

    use super::*;

    #[test]
    fn a_tick_is_told_from_every_other_entry() {
        let command =
            |body| DecodedPayload::Command(Arc::new(Command { time: TimestampMs(1), body }));
        let state = State::new(ottla_model::ClusterId(1));
        assert!(command(CommandBody::Tick).is_tick(&state));
        assert!(!command(CommandBody::AcceptLoss).is_tick(&state));
        assert!(!DecodedPayload::Blank.is_tick(&state));
    }
}
