//! The handle by which the parts of a node read and change the security tables.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_env::{Random, compiled_once};
use ottla_format::command::{CommandBody, CommandReply, NamespaceIdentity, replies};
use ottla_format::feature_level::SECURITY_TABLES_FROM;
use ottla_model::{AppliedIndex, FeatureLevel};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::follower::{SecurityFeed, leader_level};
use super::limits::{CATCH_UP_MAX, CHANGES_PER_COMMAND_MAX, COMMAND_RETRIES_MAX};
use super::{DelegationToken, SecurityChange, SecurityRefusal, SecuritySnapshot, TextTooLong};
use crate::plane::one_each;
use crate::{AppliedCommand, CallError, ControlPlane, retry};

/// The snapshots of a node; `None` until the first one is loaded.
pub type SecurityWatch = watch::Receiver<Option<Arc<SecuritySnapshot>>>;

/// Why a change was not made.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SecurityError {
    /// A text is above its limit; below feature level 10 also all credentials and quotas together.
    #[error(transparent)]
    TooLong(#[from] TextTooLong),
    /// The state machine refused.
    #[error(transparent)]
    Refused(#[from] SecurityRefusal),
    /// The state machine did not reply, and the change may have been made. Or the feature level is too low for it.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// The result of a change: whether it changed anything.
type ChangeResult = Result<bool, SecurityError>;

/// The security tables of a node; see the [module](super). Clones share them. The default is not loaded.
#[derive(Clone, Default)]
pub struct SecurityStore(Arc<SharedSecurity>);

#[derive(Default)]
struct SharedSecurity {
    feed: SecurityFeed,
    plane: OnceLock<FollowedPlane>,
    /// The cluster is known to have feature level 10.
    has_tables: AtomicBool,
}

struct FollowedPlane {
    control: Arc<dyn ControlPlane>,
    random: Random,
}

impl SecurityStore {
    /// Connects the store to a control plane. The future keeps the snapshot current until that stops.
    ///
    /// # Panics
    /// When it is called a second time.
    pub fn follow(
        &self,
        control: Arc<dyn ControlPlane>,
        random: Random,
    ) -> impl Future<Output = ()> + Send + use<> {
        let plane = FollowedPlane { control: Arc::clone(&control), random: random.clone() };
        assert!(self.0.plane.set(plane).is_ok(), "a security store follows one control plane");
        let shared = Arc::clone(&self.0);
        async move { shared.feed.follow(&*control, random).await }
    }

    /// A receiver of the snapshots. It wakes only when an entry may have changed.
    pub fn subscribe(&self) -> SecurityWatch {
        self.0.feed.subscribe()
    }

    /// The present snapshot, which is a moment behind the leader.
    pub fn snapshot(&self) -> Option<Arc<SecuritySnapshot>> {
        self.0.feed.snapshot()
    }

    /// The present snapshot if it has an alias. Without one, this takes no lock.
    pub fn with_aliases(&self) -> Option<Arc<SecuritySnapshot>> {
        self.0.feed.has_aliases.load(Ordering::Relaxed).then(|| self.snapshot())?
    }

    /// Whether clients of `default` can use reserved names. Takes no lock.
    pub fn has_escaped_names(&self) -> bool {
        self.0.feed.has_escaped_names.load(Ordering::Relaxed)
    }

    /// Waits for the first snapshot. The wait has no bound: it lasts as long as the cluster has no leader.
    pub async fn loaded(&self) -> Arc<SecuritySnapshot> {
        self.0.feed.reached(AppliedIndex(0)).await
    }

    /// Waits until the snapshot includes a log entry. The wait has no bound.
    pub async fn reached(&self, index: AppliedIndex) {
        self.0.feed.reached(index).await;
    }

    /// Whether the present snapshot has this very namespace, and its deletion has not begun.
    pub fn is_open(&self, namespace: &NamespaceIdentity) -> bool {
        self.snapshot().is_some_and(|tables| {
            tables.open_namespace(&namespace.name).is_some_and(|entry| entry.id == namespace.id)
        })
    }

    /// A snapshot with every change that any node acknowledged before this call.
    ///
    /// # Errors
    /// Without a leader, and when this node does not catch up in time.
    pub async fn current(&self) -> Result<Arc<SecuritySnapshot>, CallError> {
        let applied = self.plane()?.control.applied().await?;
        timeout(CATCH_UP_MAX, self.0.feed.reached(applied)).await.map_err(|_| {
            CallError::Unavailable("this node's users, ACLs and quotas are out of date".to_owned())
        })
    }

    /// Makes changes in their order, and returns the result of each: whether it changed anything. That is `false` after a
    /// lost reply, and always `true` below feature level 10. A refusal of one change does not stop the others.
    ///
    /// Returns when this node's snapshot shows the changes, or after a bounded wait for that.
    #[compiled_once]
    pub async fn change(&self, changes: Vec<SecurityChange>) -> Vec<Result<bool, SecurityError>> {
        self.change_by(self.plane(), changes).await
    }

    /// The same with commands that take their own way to the control plane, such as those of a client's request.
    #[compiled_once]
    pub async fn change_through(
        &self,
        control: Arc<dyn ControlPlane>,
        changes: Vec<SecurityChange>,
    ) -> Vec<Result<bool, SecurityError>> {
        let plane = self.plane().map(|own| FollowedPlane { control, random: own.random.clone() });
        self.change_by(plane.as_ref().map_err(CallError::clone), changes).await
    }

    /// Removes these delegation tokens, as far as the present snapshot has them.
    ///
    /// # Errors
    /// The first failure.
    pub async fn remove_tokens(
        &self,
        is_ended: impl Fn(&DelegationToken) -> bool,
    ) -> Result<(), SecurityError> {
        let removals = self.snapshot().map(|tables| tables.token_removals(is_ended));
        self.change(removals.unwrap_or_default())
            .await
            .into_iter()
            .try_for_each(|one| one.map(drop))
    }

    async fn change_by(
        &self,
        plane: Result<&FollowedPlane, CallError>,
        changes: Vec<SecurityChange>,
    ) -> Vec<ChangeResult> {
        let checks: Vec<_> = changes.iter().map(SecurityChange::check).collect();
        let checked = changes.into_iter().zip(&checks).filter(|(_, check)| check.is_ok());
        let valid: Vec<_> = checked.map(|(change, _)| change).collect();
        let mut progress = ChangeProgress::default();
        let ended = self.propose_all(plane, &valid, &mut progress).await;
        if let Some(applied) = progress.applied {
            // The changes are made, whether this node sees them in time or not.
            let _ = timeout(CATCH_UP_MAX, self.0.feed.reached(applied)).await;
        }
        if let Err(error) = ended {
            progress.results.resize(valid.len(), Err(error.into()));
        }
        let mut results = progress.results.into_iter();
        let result = |check: Result<(), TextTooLong>| match check {
            Ok(()) => results.next().expect("each valid change has a result"),
            Err(too_long) => Err(too_long.into()),
        };
        checks.into_iter().map(result).collect()
    }

    /// Stops at the first command without a reply.
    async fn propose_all(
        &self,
        plane: Result<&FollowedPlane, CallError>,
        changes: &[SecurityChange],
        progress: &mut ChangeProgress,
    ) -> Result<(), CallError> {
        if changes.is_empty() {
            return Ok(());
        }
        let plane = plane?;
        if !self.0.has_tables.load(Ordering::Relaxed) {
            let deadline = Some(Instant::now() + COMMAND_RETRIES_MAX);
            let level = retry(&plane.random, deadline, || leader_level(&*plane.control)).await?;
            if level < SECURITY_TABLES_FROM {
                return plane.propose_configs(changes, level, progress).await;
            }
            self.0.has_tables.store(true, Ordering::Relaxed);
        }
        for batch in changes.chunks(CHANGES_PER_COMMAND_MAX) {
            let applied = plane.propose(CommandBody::ChangeSecurity(batch.to_vec())).await?;
            let applied = applied.typed::<replies::SecurityChanged>()?;
            progress.results.extend(
                one_each(batch.len(), applied.reply)?.into_iter().map(|result| Ok(result?)),
            );
            progress.applied = Some(applied.index);
        }
        Ok(())
    }

    fn plane(&self) -> Result<&FollowedPlane, CallError> {
        let starting = || CallError::Unavailable("this node is starting".to_owned());
        self.0.plane.get().ok_or_else(starting)
    }
}

/// The changes of a call that have a reply.
#[derive(Default)]
struct ChangeProgress {
    results: Vec<ChangeResult>,
    /// The log entry of the last one.
    applied: Option<AppliedIndex>,
}

impl FollowedPlane {
    async fn propose(&self, command: CommandBody) -> Result<AppliedCommand, CallError> {
        let deadline = Some(Instant::now() + COMMAND_RETRIES_MAX);
        retry(&self.random, deadline, || self.control.propose(command.clone())).await
    }

    /// Proposes changes as those of configs. A state that reaches level 10 meanwhile applies them to its tables.
    async fn propose_configs(
        &self,
        changes: &[SecurityChange],
        level: FeatureLevel,
        progress: &mut ChangeProgress,
    ) -> Result<(), CallError> {
        for change in changes {
            let Some(config) = change.to_config() else {
                let too_low =
                    CallError::FeatureLevel { needed: SECURITY_TABLES_FROM.0, level: level.0 };
                progress.results.push(Err(too_low.into()));
                continue;
            };
            let applied = self.propose(CommandBody::ChangeEntityConfigs(config)).await?;
            progress.results.push(match applied.reply {
                CommandReply::Done => Ok(true),
                CommandReply::TextTooLong(too_long) => Err(too_long.into()),
                other => return Err(CallError::unexpected(&other)),
            });
            progress.applied = Some(applied.index);
        }
        Ok(())
    }
}

impl fmt::Debug for SecurityStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SecurityStore").field(&self.snapshot()).finish()
    }
}
