//! `ottla topic purge`: removes the bytes of all records that are deleted by now.
//!
//! | They can be in | The purge |
//! | --- | --- |
//! | partitions whose retention has not trimmed them yet | waits a moment, and reports these |
//! | records that a cut, a pipeline or an input of steps holds | reports the holder |
//! | inline extents | moves these into an object |
//! | the dirty part of a compacted partition | compacts it, and reports a part that has to wait |
//! | its clean part: batches that cannot be rewritten, and the last tombstone | reads it, and reports these |
//! | uploads in flight | waits a moment, and reports these |
//! | live objects | rewrites these without them |
//! | condemned objects | waits for the sweep, and reports one that has stalled |
//! | the archive | has the leader renew it, waits, and reports older objects |
//! | orphans | deletes these, whatever their age |
//! | foreign objects, copies of damaged objects, versions of objects | reports these |
//!
//! The verdict rests on a check after each step, and never on the end of the step alone.
//!
//! It deletes no record that a consumer could still rely on, so it is harmless on the wrong cluster.

mod bucket;
mod holds;
mod topics;
mod waits;

use std::time::Duration;

use ottla_control_api::{DocumentRead, MergeMode, TableRecord, TypedCalls as _, queries};
use ottla_format::feature_level::{DOCUMENTS_FROM, REWRITES_FROM};
use ottla_model::{AppliedIndex, BrokerAuthor, JobId, TopicId, TopicName};
use ottla_storage::sweep::SweepOptions;

use self::bucket::PendingUploads;
use self::topics::TopicSurvey;
use self::waits::{tick, until_deleted, until_staged_are_uploaded, within_a_moment};
use super::MergeRun;
use super::local_merges::{LocalMerges, move_inline};
use crate::access::ClusterAccess;
use crate::error::OperationError;
use crate::lease::as_compactor;
use crate::progress;

/// The scope of a purge, and the settings of its cluster.
#[derive(Clone, Debug)]
pub struct PurgeOptions {
    /// The topics whose key compaction and retention it covers.
    pub topics: Vec<(TopicId, TopicName)>,
    /// The settings of the sweep.
    pub sweep: SweepOptions,
    /// `sweep.condemned_delay`
    pub condemned_delay: Duration,
}

/// The result of a purge.
#[derive(Debug)]
pub struct PurgeReport {
    /// Its rewrites.
    pub rewrites: MergeRun,
    /// The tombstones that stay in its topics, with their keys.
    pub tombstones: u64,
    /// Those of its topics in which a tombstone deletes nothing.
    pub uncompacted_topics: Vec<TopicName>,
    /// The Iceberg tables that have files. They are append-only, and keep the records that a topic has deleted.
    pub tables: Vec<TopicName>,
    /// The pipelines that read its topics. Their tasks and their state have copies of records.
    pub pipelines: Vec<String>,
    /// A line for each place that may still have deleted records.
    pub remaining: Vec<String>,
}

/// Purges the cluster.
///
/// # Errors
/// When the purge cannot begin, or the control plane or the store does not answer. It can be repeated.
pub async fn purge_all(
    access: &ClusterAccess,
    options: &PurgeOptions,
) -> Result<PurgeReport, OperationError> {
    check_purgeable(access).await?;
    let mut uploads = PendingUploads::list(access).await?;
    let rewriting = async |author| Box::pin(rewrite(access, author, options, &mut uploads)).await;
    let mut report = as_compactor(access, JobId::MERGE, rewriting).await?;
    report.remaining.extend(uploads.remaining());
    let deleted = until_deleted(access, options).await?;
    report.remaining.extend(deleted.stalled);
    progress::begin("listing the bucket and deleting orphans");
    report.remaining.extend(bucket::delete_orphans(access, options.sweep).await?);
    report.remaining.extend(bucket::old_archive(access, deleted.has_archive).await?);
    report.remaining.extend(bucket::kept_versions(access).await);
    Ok(report)
}

/// Removes the deleted records from all live objects.
async fn rewrite(
    access: &ClusterAccess,
    author: BrokerAuthor,
    options: &PurgeOptions,
    uploads: &mut PendingUploads,
) -> Result<PurgeReport, OperationError> {
    tick(access, AppliedIndex(0)).await?;
    let wanted = TopicSurvey::take(access, &options.topics).await?;
    move_inline(access, author).await?;
    let mut merges = LocalMerges::begin(access, author).await?;

    progress::begin("waiting for transactions, retention and uploads");
    // An extent that ends in a later transaction is not cleanable before that ends.
    let moved = TopicSurvey::take(access, &options.topics).await?;
    within_a_moment(access, async || {
        let present = TopicSurvey::take(access, &options.topics).await?;
        let are_decided = uploads.are_decided(access).await?;
        Ok(are_decided && present.is_trimmed_for(&wanted) && present.is_stable_for(&moved))
    })
    .await?;
    until_staged_are_uploaded(access).await?;

    progress::begin("compacting keys");
    merges.run(MergeMode::Compact(options.topics.iter().map(|(id, _)| *id).collect())).await?;
    let reached = TopicSurvey::take(access, &options.topics).await?;
    progress::begin("rewriting objects");
    merges.run(MergeMode::Purge(tick(access, AppliedIndex(0)).await?.1.time)).await?;

    progress::begin("checking compacted topics");
    let holds = holds::remaining_holds(access, &options.topics, &wanted).await?;
    let verdict = reached.judge(access, &wanted, &holds.topics).await?;
    Ok(PurgeReport {
        rewrites: merges.result(),
        tombstones: verdict.tombstones,
        uncompacted_topics: reached.uncompacted_topics(),
        tables: stored_tables(access).await?,
        pipelines: holds.pipelines,
        remaining: [merges.into_failures(), verdict.remaining, holds.lines].concat(),
    })
}

/// The names of the tables, also of dropped ones whose files may remain.
async fn stored_tables(access: &ClusterAccess) -> Result<Vec<TopicName>, OperationError> {
    let mut names = Vec::new();
    let mut read = DocumentRead { range: TableRecord::all(), after: None };
    let mut has_more = access.control.feature_level().await? >= DOCUMENTS_FROM;
    while has_more {
        let page = access.control.ask(queries::documents(vec![read.clone()])).await?;
        for entry in page.found.iter().flatten() {
            names.extend(TableRecord::decode(&entry.value).map(|record| record.name));
            read.after = Some(entry.key.clone());
        }
        has_more = page.is_cut;
    }
    names.sort();
    names.dedup();
    Ok(names)
}

async fn check_purgeable(access: &ClusterAccess) -> Result<(), OperationError> {
    let obstacle = if access.stopped.is_some() {
        "a purge needs a running cluster: start the node".to_owned()
    } else if access.control.feature_level().await? < REWRITES_FROM {
        format!(
            "a purge needs feature level {}: upgrade all nodes, then raise the level",
            REWRITES_FROM.0
        )
    } else if access.control.is_paused(JobId::SWEEP).await? {
        "the sweep is paused, so nothing leaves the bucket: run `ottla sweep resume`".to_owned()
    } else {
        return Ok(());
    };
    Err(OperationError::Refused(obstacle))
}
