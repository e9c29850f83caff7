//! `ottla sweep run --foreign`: deletes the objects that an accepted loss or a restore has left behind.
//!
//! No node deletes them, because records that were acknowledged can be in them alone. So a person decides.
//!
//! A control plane that was replaced by a restore, and still runs, would call all objects of the new one foreign. The
//! bucket has a height above its log then, from before the first of these objects. The height is read after the listing,
//! and again before each part of the deletes: an answer can take hours.

use std::fmt;

use anyhow::{Error, Result, ensure};
use ottla_object_io::read_heights;
use ottla_storage::limits::SWEEP_NAMES_AT_ONCE;
use ottla_storage::sweep::SweepOptions;
use serde::Serialize;

use super::job_runs::new_sweeper;
use crate::exit::Failure;
use crate::output::{confirm, human_bytes};
use ottla_operations::access::ClusterAccess;

/// The treatment of foreign objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForeignAction {
    /// They are counted.
    Count,
    /// They are deleted if the operator agrees.
    Ask,
    /// They are deleted.
    Delete,
}

/// The result of a sweep of foreign objects.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ForeignRun {
    /// Objects that could be deleted.
    foreign: u64,
    bytes: u64,
    deleted: u64,
    /// Objects that the store did not delete.
    failed: u64,
    /// Further ones, which stay for now.
    waiting: u64,
}

impl fmt::Display for ForeignRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { foreign, bytes, deleted, waiting, .. } = self;
        let bytes = human_bytes(*bytes);
        writeln!(f, "{foreign} foreign objects, {bytes}; {deleted} were deleted")?;
        if *waiting > 0 {
            writeln!(
                f,
                "{waiting} more stay for now: they are younger than sweep.orphan_age, or a broker could still get \
                 their epoch"
            )?;
        }
        Ok(())
    }
}

/// Finds the foreign objects, and deletes them unless they are only counted. Returns what was done, and what went
/// wrong.
///
/// # Errors
/// When the control plane or the store does not answer, when another control plane has replaced this one, or when the
/// operator does not agree.
pub async fn sweep_foreign(
    access: &ClusterAccess,
    options: SweepOptions,
    action: ForeignAction,
) -> Result<(ForeignRun, Vec<String>), Failure> {
    let sweeper = new_sweeper(access, options);
    let found = sweeper.find_foreign().await.map_err(Error::from)?;
    ensure_not_replaced(access).await?;
    let (foreign, bytes, waiting) = (found.names.len() as u64, found.bytes, found.waiting);
    let mut run = ForeignRun { foreign, bytes, deleted: 0, failed: 0, waiting };
    if action == ForeignAction::Count || found.names.is_empty() {
        return Ok((run, Vec::new()));
    }
    if action == ForeignAction::Ask {
        let bytes = human_bytes(bytes);
        let question = format!(
            "This deletes {foreign} objects, {bytes}, that this cluster knows nothing of. Records that were given up \
             with an accepted loss or a restore cannot be had back then."
        );
        confirm(&question, &access.cluster.to_string(), "nothing was deleted")?;
    }
    for names in found.names.chunks(SWEEP_NAMES_AT_ONCE) {
        ensure_not_replaced(access).await?;
        let pass = sweeper.delete_foreign(names).await.map_err(Error::from)?;
        run.deleted += pass.deleted;
        run.failed += pass.failed;
    }
    let failed = run.failed;
    let failures =
        (failed > 0).then(|| format!("the object store did not delete {failed} objects"));
    Ok((run, failures.into_iter().collect()))
}

/// Fails when the bucket has seen a later entry than this control plane has.
async fn ensure_not_replaced(access: &ClusterAccess) -> Result<()> {
    // The heights come first: the cluster's own one grows with the log.
    let heights = read_heights(&*access.store, access.cluster).await?;
    let applied = access.control.applied().await?;
    let highest = heights.last().copied().unwrap_or_default();
    ensure!(
        highest <= applied,
        "this control plane ends at entry {applied}, and the object store has seen entry {highest}: another one has \
         replaced it. Choose that one with --controllers"
    );
    Ok(())
}
