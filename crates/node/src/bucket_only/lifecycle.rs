//! Log starts that follow a lifecycle rule of the bucket (`controller.lifecycle_age`).
//!
//! The owner lists the objects with records. Those that have the age, or are gone, count as expired, and each partition
//! begins behind its last record in one. A store deletes hours after the age, so readers rarely meet a missing object.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_env::delay;
use ottla_model::{ClusterId, ObjectId, ObjectName};
use ottla_object_io::{
    FolderListing, LifecycleAction, ReadCause, Store, StoreError, StoreErrorKind, keys,
};
use tokio::time::Instant;

use super::upkeep::UpkeepParts;
use crate::limits::{
    LIFECYCLE_INTERVAL_MAX, LIFECYCLE_LISTINGS_AT_ONCE, LIFECYCLE_STEP, RULES_WAIT,
};
use crate::start_context::StartContext;
use crate::start_error::NodeStartError;

/// Refuses a rule that would delete the state with the records. Only some stores show their rules.
pub(super) async fn refuse_expiring_state(
    context: &StartContext<'_>,
    store: &dyn Store,
    cluster: ClusterId,
) -> Result<(), NodeStartError> {
    let cloud = store.cloud().filter(|_| context.options.controller.lifecycle_age.is_some());
    let Some(cloud) = cloud else { return Ok(()) };
    let rules = cloud.rules(RULES_WAIT).await.unwrap_or_default();
    let root = match rules.prefix.as_str() {
        "" => cluster.to_string(),
        prefix => format!("{prefix}/{cluster}"),
    };
    let of_state = [format!("{root}/archive/"), format!("{root}/height/")];
    let mut deleting = rules.lifecycle.iter().filter(|rule| rule.action == LifecycleAction::Delete);
    let overlaps = |rule: &str, folder: &str| folder.starts_with(rule) || rule.starts_with(folder);
    match deleting.find(|rule| of_state.iter().any(|folder| overlaps(&rule.prefix, folder))) {
        Some(rule) => Err(NodeStartError::StateExpires { rule: rule.id.clone(), root }),
        None => Ok(()),
    }
}

pub(super) struct LifecycleFollower<'a> {
    pub parts: &'a UpkeepParts,
    pub age: Duration,
}

impl LifecycleFollower<'_> {
    /// The time between two listings.
    pub fn interval_ms(&self) -> i64 {
        (self.age / 4).min(LIFECYCLE_INTERVAL_MAX).as_millis() as i64
    }

    /// Follows the rule in each interval, and when a reader has missed an object.
    pub async fn run(&self) {
        let mut listed = Instant::now();
        loop {
            delay(LIFECYCLE_STEP).await;
            let missed = self.parts.control.take_missing_objects().await.unwrap_or_default();
            if !missed.is_empty() || listed.elapsed().as_millis() as i64 >= self.interval_ms() {
                self.follow().await;
                listed = Instant::now();
            }
        }
    }

    pub async fn follow(&self) {
        let expired = match self.expired_objects().await {
            Ok(expired) => expired,
            Err(error) => return tracing::warn!(%error, "cannot look for expired objects"),
        };
        loop {
            let trims = self.parts.machine.state().trims_through(&expired);
            if trims.is_empty() {
                return;
            }
            match self.parts.control.trim_partitions(trims).await {
                Ok(results) if results.iter().any(Result::is_ok) => {}
                failed => return tracing::warn!(?failed, "cannot trim expired records"),
            }
        }
    }

    async fn expired_objects(&self) -> Result<BTreeSet<ObjectId>, StoreError> {
        let sweep = &self.parts.sweep;
        // Before the listing, which then has every one of them that exists.
        let state = self.parts.machine.state();
        let live = state.objects().iter().filter(|(_, object)| object.references > 0);
        let mut unlisted: BTreeMap<ObjectName, ObjectId> =
            live.map(|(id, object)| (object.name, id)).collect();
        let folders: BTreeSet<String> =
            unlisted.keys().map(|name| keys::object_folder(sweep.cluster, name)).collect();
        let list = |folder| FolderListing::new(&*sweep.store, [folder]).collect::<_, Vec<_>>(Some);
        let listings: Vec<_> = folders.into_iter().map(list).collect();
        let mut listings = stream::iter(listings).buffered(LIFECYCLE_LISTINGS_AT_ONCE);
        // One wrong clock expires nothing: the store has confirmed replicated time.
        let now = state.append_time().min(sweep.clock.now());
        let written_until = now.0.saturating_sub(self.age.as_millis() as i64);
        let mut expired = BTreeSet::new();
        while let Some(listed) = listings.try_next().await? {
            for object in listed {
                let name = keys::object_name(sweep.cluster, &object.key);
                let id = name.and_then(|name| unlisted.remove(&name));
                expired.extend(id.filter(|_| object.modified_ms <= written_until));
            }
        }
        // No decision rests on a listing alone.
        for (name, id) in unlisted {
            let key = keys::object(sweep.cluster, &name);
            match sweep.store.get_range(&key, 0..1, ReadCause::Inspect).await {
                Err(error) if error.kind() == StoreErrorKind::NotFound => drop(expired.insert(id)),
                found => drop(found?),
            }
        }
        Ok(expired)
    }
}
