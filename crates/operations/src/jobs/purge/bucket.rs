//! The places in the bucket that no partition refers to.

use std::sync::Arc;
use std::time::Duration;

use ottla_archive::ArchiveListing;
use ottla_control_api::ObjectStanding;
use ottla_env::Clock;
use ottla_format::archive::ARCHIVE_HEADER_BYTES;
use ottla_model::{ObjectName, TimestampMs};
use ottla_object_io::limits::BUCKET_RULES_TIME_MAX;
use ottla_object_io::{BucketRules, FolderListing, ListedObject, StoreError, keys};
use ottla_storage::sweep::{SweepError, SweepOptions, SweepParts, Sweeper};

use crate::access::ClusterAccess;
use crate::error::OperationError;
use crate::progress;

/// The uploads that were in the bucket at the start of a purge, and can still be committed.
pub(super) struct PendingUploads(Vec<ObjectName>);

impl PendingUploads {
    pub async fn list(access: &ClusterAccess) -> Result<Self, OperationError> {
        progress::begin("listing the bucket");
        let mut pending = Vec::new();
        let mut folders = FolderListing::new(&*access.store, keys::object_folders(access.cluster));
        while let Some(entries) = folders.next().await.map_err(cannot_list)? {
            let names =
                entries.iter().filter_map(|entry| keys::object_name(access.cluster, &entry.key));
            let mut listed = Self(names.collect());
            listed.are_decided(access).await?;
            pending.extend(listed.0);
        }
        Ok(Self(pending))
    }

    /// Forgets the decided ones. Returns whether none is left.
    pub async fn are_decided(&mut self, access: &ClusterAccess) -> Result<bool, OperationError> {
        let mut standings = access.standings(&self.0).await?.into_iter();
        self.0.retain(|_| standings.next() == Some(ObjectStanding::Undecided));
        Ok(self.0.is_empty())
    }

    /// The line about those that were undecided before the rewrite.
    pub fn remaining(&self) -> Option<String> {
        let first = self.0.first()?;
        let count = self.0.len();
        Some(format!(
            "{count} uploads in flight, such as {first}, may hold deleted records: repeat the purge"
        ))
    }
}

/// Returns a line for each kind of object that stays.
pub(super) async fn delete_orphans(
    access: &ClusterAccess,
    sweep: SweepOptions,
) -> Result<Vec<String>, OperationError> {
    let parts = SweepParts {
        cluster: access.cluster,
        store: Arc::clone(&access.store),
        control: Arc::clone(&access.control) as Arc<_>,
        // No object is young by this clock, however far ahead the store's is.
        clock: Clock::manual(TimestampMs(i64::MAX)),
        metrics: Arc::clone(&access.metrics),
    };
    let sweeper = Sweeper::new(parts, SweepOptions { orphan_age: Duration::ZERO, ..sweep });
    let pass = sweeper.sweep_orphans().await?;
    if pass.missing > 0 {
        return Err(SweepError::ObjectsMissing(pass.missing).into());
    }
    let folder = keys::damaged_folder(access.cluster);
    let damaged = list(access, &folder).await?;
    let left = [
        (pass.orphans - pass.deleted, "orphans", "run `ottla sweep run`".to_owned()),
        (
            pass.foreign,
            "foreign objects",
            "list them with `ottla object orphans`, and run `ottla sweep run --foreign`".to_owned(),
        ),
        (damaged.len() as u64, "copies of damaged objects", format!("delete {folder}/ by hand")),
    ];
    let left = left.into_iter().filter(|(count, ..)| *count > 0);
    Ok(left
        .map(|(count, what, advice)| format!("{count} {what} may hold deleted records: {advice}"))
        .collect())
}

/// The line about archive objects that the leader's renewal has not covered: those of other lines, or all if it
/// writes no archive.
pub(super) async fn old_archive(
    access: &ClusterAccess,
    has_archive: bool,
) -> Result<Option<String>, OperationError> {
    let cluster = access.cluster;
    let mut renewed = None;
    if has_archive {
        let listing = ArchiveListing::read(&*access.store, cluster).await.map_err(cannot_list)?;
        renewed = listing.newest_line();
    }
    let pieces = list(access, &keys::archived_log_folder(cluster)).await?;
    // A piece without entries only ends its line.
    let pieces = pieces.iter().filter(|piece| piece.size != ARCHIVE_HEADER_BYTES as u64);
    let pieces =
        pieces.filter_map(|piece| Some((keys::archived_log_at(cluster, &piece.key)?.0, piece)));
    let parts = list(access, &keys::archived_snapshot_folder(cluster)).await?;
    let parts = parts
        .iter()
        .filter_map(|part| Some((keys::archived_snapshot_at(cluster, &part.key)?.0.line, part)));
    let mut old = pieces.chain(parts).filter(|(line, _)| Some(*line) != renewed);
    let Some((line, first)) = old.next() else { return Ok(None) };
    let count = 1 + old.count();
    let cause = if has_archive {
        "they are from before a restore or an accepted loss, so repeat the purge later".to_owned()
    } else {
        format!("the leader writes no archive, so delete {cluster}/archive/ by hand")
    };
    Ok(Some(format!(
        "{count} objects of the metadata archive, such as {} of line {}, may hold deleted records: {cause}",
        first.key, line.0
    )))
}

/// A line for each setting by which the bucket keeps deleted objects.
pub(super) async fn kept_versions(access: &ClusterAccess) -> Vec<String> {
    let Some(cloud) = access.store.cloud() else { return Vec::new() };
    progress::begin("reading the bucket's settings");
    cloud.rules(BUCKET_RULES_TIME_MAX).await.as_ref().map(lines_of_rules).unwrap_or_default()
}

fn lines_of_rules(rules: &BucketRules) -> Vec<String> {
    let mut lines = Vec::new();
    if rules.keeps_versions || rules.has_suspended_versions {
        lines.push(
            "noncurrent versions may hold deleted records, because the bucket has or had \
             versioning: expire them with a lifecycle rule"
                .to_owned(),
        );
    }
    if !rules.soft_delete.is_zero() {
        let days = rules.soft_delete.as_secs().div_ceil(24 * 3_600);
        lines.push(format!("the bucket's soft delete keeps deleted records for {days} more days"));
    }
    let hidden = rules.hidden.iter().filter(|hidden| hidden.may_keep_deleted_objects());
    lines.extend(hidden.map(|hidden| {
        format!("old versions may hold deleted records: {hidden}. Allow that request")
    }));
    lines
}

async fn list(access: &ClusterAccess, folder: &str) -> Result<Vec<ListedObject>, OperationError> {
    let listing = FolderListing::new(&*access.store, [folder.to_owned()]);
    listing.collect(Some).await.map_err(cannot_list)
}

fn cannot_list(error: StoreError) -> OperationError {
    OperationError::Store("list the bucket".to_owned(), error)
}

#[cfg(test)]
mod tests {
    use ottla_object_io::HiddenRules;

    use super::*;

    #[test]
    fn a_bucket_that_may_keep_deleted_objects_is_reported() {
        let none = BucketRules::default;
        let hiding = |setting, reason: &str| {
            let hidden = vec![HiddenRules { setting, reason: reason.to_owned() }];
            BucketRules { hidden, ..none() }
        };
        for (rules, expected) in [
            (none(), None),
            (BucketRules { keeps_versions: true, ..none() }, Some("versioning")),
            (BucketRules { has_suspended_versions: true, ..none() }, Some("versioning")),
            (
                BucketRules { soft_delete: Duration::from_secs(90_000), ..none() },
                Some("2 more days"),
            ),
            (hiding("versioning", "AccessDenied"), Some("AccessDenied")),
            (hiding("versioning", "NotImplemented: no versions"), None),
            (hiding("lifecycle rules", "AccessDenied"), None),
        ] {
            let lines = lines_of_rules(&rules);
            assert_eq!(lines.len(), expected.iter().len(), "{rules:?}");
            assert!(lines.concat().contains(expected.unwrap_or_default()), "{lines:?}");
        }
    }
}
