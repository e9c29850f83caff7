//! Raft's settings, and the moments when this node asks for leadership or gives it away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::impls::BasicNode;
use openraft::{Config, SnapshotPolicy};
use ottla_env::Random;
use ottla_model::{AppliedIndex, ClusterId};
use tokio::sync::watch;
use tokio::time::timeout;

use super::founding::is_alone;
use crate::controller::error::StartError;
use crate::controller::leader::leadership::ControllerRole;
use crate::controller::options::ControllerOptions;
use crate::limits::{
    APPEND_ENTRIES_MAX, ELECTION_TIMEOUT_MAX, ELECTION_TIMEOUT_MIN, HEARTBEAT_INTERVAL,
    QUORUM_LOSS_SILENCE, START_PATIENCE,
};
use crate::raft::{ControllerNetwork, LogStore, Raft, StateMachine, StateMachineStore, with_seed};
use crate::raft_log::LogIdentity;

/// Starts Raft over the stores of a controller.
pub(crate) async fn start_raft(
    options: &ControllerOptions,
    identity: LogIdentity,
    store: LogStore,
    state_machine: StateMachineStore,
    random: &Random,
) -> Result<Raft, StartError> {
    let config = raft_config(identity.cluster, options)?;
    let network =
        ControllerNetwork::new(options.peers.clone(), options.voters.clone(), store.notices());
    let start = Raft::new(identity.node, config, network, store, state_machine);
    with_seed(random, Box::pin(start)).await.map_err(failed)
}

fn failed(error: impl ToString) -> StartError {
    StartError::Raft(error.to_string())
}

fn raft_config(cluster: ClusterId, options: &ControllerOptions) -> Result<Arc<Config>, StartError> {
    let ms = |duration: Duration| duration.as_millis() as u64;
    let config = Config {
        cluster_name: cluster.to_string(),
        heartbeat_interval: ms(HEARTBEAT_INTERVAL),
        election_timeout_min: ms(ELECTION_TIMEOUT_MIN),
        election_timeout_max: ms(ELECTION_TIMEOUT_MAX),
        max_payload_entries: APPEND_ENTRIES_MAX,
        enable_pre_vote: Some(true),
        quorum_loss_probe_interval: Some(ms(QUORUM_LOSS_SILENCE)),
        // A follower that lost the end of its log, to a disk that lied or an old copy, gets it again.
        // Otherwise openraft ends the leader for it, which has the entries.
        allow_log_reversion: Some(true),
        // A leader that restarts in its old term has lost the entries that it sent to others and had
        // not synced: it could write other entries under the same log ids.
        enable_leader_restore: Some(false),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_entries),
        // The snapshot schedule purges, one snapshot later.
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    };
    config.validate().map(Arc::new).map_err(failed)
}

/// Elects this node at once when it is the only voter, of a new cluster or by its log, and waits until it
/// leads. `false`, at once: there are others.
pub(crate) async fn elect_only_voter(
    raft: &Raft,
    options: &ControllerOptions,
    machine: &StateMachine,
    role: watch::Receiver<ControllerRole>,
) -> Result<bool, StartError> {
    let own = *raft.node_id();
    if raft.is_initialized().await.map_err(failed)? {
        if !raft.voter_ids().eq([own]) {
            return Ok(false);
        }
        raft.trigger().elect(false).await.map_err(failed)?;
    } else if is_alone(options) {
        let member = options.member_address().map(|member| member.to_string());
        let node = BasicNode { addr: member.unwrap_or_default() };
        raft.initialize(BTreeMap::from([(own, node)])).await.map_err(failed)?;
    } else {
        return Ok(false);
    }
    tokio::select! {
        biased;
        led = until_leading(raft, machine.applied(), role) => led.map(|()| true),
        task = machine.failed() => Err(failed(format!("{task} failed; see the log above"))),
    }
}

async fn until_leading(
    raft: &Raft,
    applied: watch::Receiver<AppliedIndex>,
    mut role: watch::Receiver<ControllerRole>,
) -> Result<(), StartError> {
    let decided = async {
        let is_undecided = |role: &ControllerRole| {
            matches!(role, ControllerRole::Following | ControllerRole::Elected(None))
        };
        let role = role.wait_for(|role| !is_undecided(role)).await;
        role.map_or(ControllerRole::Stopping, |role| role.clone())
    };
    match unless_stalled(decided, applied, START_PATIENCE).await {
        Some(ControllerRole::Elected(Some(error))) => Err(error.into()),
        Some(ControllerRole::Stopping) => Err(failed(reason_of_end(raft))),
        Some(_) => Ok(()),
        None => Err(failed(format!(
            "no Raft entry was applied for {} s, and this node has not become leader with its \
             whole log applied",
            START_PATIENCE.as_secs()
        ))),
    }
}

fn reason_of_end(raft: &Raft) -> String {
    match &raft.metrics().borrow_watched().running_state {
        Ok(()) => "Raft has stopped".to_owned(),
        Err(fatal) => fatal.to_string(),
    }
}

/// Waits for `done`; `None` when no entry was applied for as long as `patience`. A long log on a slow disk
/// has no bound as a whole: a start that is cut off begins again where this one began.
async fn unless_stalled<T>(
    done: impl Future<Output = T>,
    mut applied: watch::Receiver<AppliedIndex>,
    patience: Duration,
) -> Option<T> {
    tokio::pin!(done);
    loop {
        let step = async {
            tokio::select! {
                biased;
                done = &mut done => Some(done),
                // An error means that no further entry will be applied; `patience` ends the wait.
                Ok(()) = applied.changed() => None,
            }
        };
        if let Some(done) = timeout(patience, step).await.ok()? {
            return Some(done);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::time::Instant;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn a_start_may_take_as_long_as_entries_are_applied() {
        let (applied, follows) = watch::channel(AppliedIndex(0));
        let (done, is_done) = oneshot::channel();
        let began = Instant::now();
        let waiting = tokio::spawn(unless_stalled(is_done, follows, PATIENCE));
        for index in 1..=100 {
            tokio::time::advance(PATIENCE * 9 / 10).await;
            applied.send_replace(AppliedIndex(index));
            tokio::task::yield_now().await;
        }
        done.send("led").unwrap();
        assert_eq!(waiting.await.unwrap(), Some(Ok("led")));
        assert!(began.elapsed() > PATIENCE * 80);
    }

    #[tokio::test(start_paused = true)]
    async fn a_start_that_applies_nothing_ends_with_its_patience() {
        let (applied, follows) = watch::channel(AppliedIndex(0));
        let began = Instant::now();
        let waiting = unless_stalled(std::future::pending::<()>(), follows, PATIENCE);
        assert_eq!(waiting.await, None);
        assert_eq!(began.elapsed(), PATIENCE);
        drop(applied);
    }
}
