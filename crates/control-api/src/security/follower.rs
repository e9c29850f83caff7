//! The task that keeps a node's snapshot current: by polls below feature level 10, and by a watch from then on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_env::{Random, compiled_once};
use ottla_format::command::{EntityConfigs, security_in_configs};
use ottla_format::feature_level::SECURITY_TABLES_FROM;
use ottla_model::{AppliedIndex, FeatureLevel};
use tokio::sync::watch;
use tokio::time::timeout;

use super::limits::CONFIGS_POLL;
use super::{SecuritySnapshot, SecurityWatch};
use crate::view::{Change, SecurityPiece, WatchEvent};
use crate::watch::{InterestChange, WatchScope, WatchStart};
use crate::{BackOff, CallError, ControlPlane};

/// The channels between the task and the callers of a store.
#[derive(Default)]
pub(super) struct SecurityFeed {
    snapshots: watch::Sender<Option<Arc<SecuritySnapshot>>>,
    /// The last log entry that the snapshot includes. It is sent after the snapshot.
    applied: watch::Sender<Option<AppliedIndex>>,
    /// The last log entry that a caller waits for.
    awaited: watch::Sender<AppliedIndex>,
    /// Whether the snapshot has an alias. It is set before the snapshot is sent.
    pub has_aliases: AtomicBool,
    /// The same for escaped names.
    pub has_escaped_names: AtomicBool,
}

impl SecurityFeed {
    pub fn subscribe(&self) -> SecurityWatch {
        self.snapshots.subscribe()
    }

    pub fn snapshot(&self) -> Option<Arc<SecuritySnapshot>> {
        self.snapshots.borrow().clone()
    }

    /// Waits for a snapshot that includes a log entry.
    pub async fn reached(&self, index: AppliedIndex) -> Arc<SecuritySnapshot> {
        let mut applied = self.applied.subscribe();
        if *applied.borrow() < Some(index) {
            self.awaited.send_if_modified(|awaited| {
                let is_later = index > *awaited;
                *awaited = index.max(*awaited);
                is_later
            });
        }
        // `self` holds the sender, so the wait cannot fail.
        let _ = applied.wait_for(|applied| *applied >= Some(index)).await;
        self.snapshot().expect("a snapshot is published before its index")
    }

    /// Returns when the control plane has stopped.
    #[compiled_once]
    pub async fn follow(&self, control: &dyn ControlPlane, random: Random) {
        let mut awaited = self.awaited.subscribe();
        let mut back_off = BackOff::new(random);
        loop {
            awaited.mark_unchanged();
            match self.poll(control).await {
                Ok(Some(first)) => return self.watch(control, first).await,
                Ok(None) => {
                    back_off.reset();
                    let _ = timeout(CONFIGS_POLL, awaited.changed()).await;
                }
                Err(CallError::ShuttingDown) => return,
                Err(error) => {
                    tracing::debug!(%error, "could not read users and quotas");
                    ottla_env::delay(back_off.next_pause()).await;
                }
            }
        }
    }

    /// Publishes the credentials and quotas among the configs. From level 10 on, returns the leader's index instead.
    async fn poll(&self, control: &dyn ControlPlane) -> Result<Option<AppliedIndex>, CallError> {
        let applied = control.applied().await?;
        let configs = match control.entity_configs().await {
            Err(CallError::Internal(_)) => None,
            configs => Some(configs?),
        };
        // After the configs: a raise in between would have taken the entries out of them.
        let level = leader_level(control).await?;
        if level >= SECURITY_TABLES_FROM {
            return control.applied().await.map(Some);
        }
        let configs = match configs {
            Some(configs) => configs,
            None if level == FeatureLevel::NONE => EntityConfigs::new(),
            None => {
                return Err(CallError::Internal(
                    "the leader refused to show the configs".to_owned(),
                ));
            }
        };
        let mut polled: SecuritySnapshot =
            security_in_configs(&configs).map(|(.., entry)| entry).collect();
        let present = self.snapshot();
        if present.as_deref() != Some(&polled) {
            polled.succeed(&present.unwrap_or_default());
            self.snapshots.send_replace(Some(Arc::new(polled)));
        }
        self.applied.send_replace(Some(applied));
        Ok(None)
    }

    /// Follows the tables. The watched controller may be behind, so nothing is published before the entry `first`.
    async fn watch(&self, control: &dyn ControlPlane, first: AppliedIndex) {
        let mut watch =
            control.watch(WatchStart { scope: WatchScope::Security, ..WatchStart::default() });
        let mut awaited = self.awaited.subscribe();
        awaited.mark_changed();
        let whole = self.snapshot().as_deref().cloned().unwrap_or_default();
        let mut tables = WatchedTables { whole, partial: None, is_unpublished: false };
        loop {
            let event = tokio::select! {
                biased;
                // Each change is a higher index, for which a caller then waits on the next event.
                Ok(()) = awaited.changed() => {
                    let awaited = Some(first.max(*awaited.borrow_and_update()));
                    watch.change_interest(InterestChange { awaited, ..InterestChange::default() });
                    continue;
                }
                event = watch.next() => event,
            };
            let Some(event) = event else { return };
            if let Some(applied) = tables.apply(event).filter(|applied| *applied >= first) {
                if std::mem::take(&mut tables.is_unpublished) {
                    self.has_aliases.store(tables.whole.has_aliases(), Ordering::Relaxed);
                    self.has_escaped_names
                        .store(tables.whole.has_escaped_names(), Ordering::Relaxed);
                    self.snapshots.send_replace(Some(Arc::new(tables.whole.clone())));
                }
                self.applied.send_replace(Some(applied));
            }
            // A controller in this process has all pieces ready at once.
            tokio::task::yield_now().await;
        }
    }
}

/// The tables as the events of a watch build them.
struct WatchedTables {
    whole: SecuritySnapshot,
    /// The pieces so far of tables that will replace the whole ones.
    partial: Option<SecuritySnapshot>,
    is_unpublished: bool,
}

impl WatchedTables {
    /// Returns the log entry that the whole tables have reached by this event.
    fn apply(&mut self, event: WatchEvent) -> Option<AppliedIndex> {
        match event {
            WatchEvent::Security(SecurityPiece { applied, is_first, is_last, entries }) => {
                if is_first {
                    self.partial = Some(SecuritySnapshot::default());
                }
                self.partial.as_mut()?.extend(entries);
                let mut loaded = self.partial.take_if(|_| is_last)?;
                loaded.succeed(&self.whole);
                (self.whole, self.is_unpublished) = (loaded, true);
                Some(applied)
            }
            WatchEvent::Changes { applied, changes } => {
                // After a break between pieces, another controller may continue from the whole tables.
                self.partial = None;
                for change in changes.iter() {
                    if let Change::Security(change) = change {
                        self.whole.apply(change);
                        self.is_unpublished = true;
                    }
                }
                Some(applied)
            }
            WatchEvent::Reset(_) | WatchEvent::Offsets(_) => None,
        }
    }
}

/// The feature level of the cluster; none with a leader that is too old to tell.
pub(super) async fn leader_level(control: &dyn ControlPlane) -> Result<FeatureLevel, CallError> {
    match control.feature_level().await {
        // A leader that refuses every query is not an old one.
        Err(CallError::Internal(_)) => control.applied().await.map(|_| FeatureLevel::NONE),
        level => level,
    }
}
