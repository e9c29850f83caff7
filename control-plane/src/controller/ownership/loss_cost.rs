//! The records that an accepted loss gives up, counted for the operator who decides it.
//!
//! A copy lacks the records after it. It also refers to objects that the newer history has merged and deleted, so it
//! loses records from before it as well.

use std::collections::BTreeSet;
use std::fmt;

use ottla_control_api::ObjectStanding;
use ottla_env::compiled_once;
use ottla_model::{ObjectId, ObjectName};
use ottla_object_io::{FolderListing, Store, StoreError, keys};

use crate::archive::{LostChange, read_archive};
use crate::state::State;

/// See the module.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LossCost {
    /// Records that the archive has and the copy lacks; `None`: the archive cannot be read.
    later_records: Option<i64>,
    /// Uploads and merged objects that the copy has not decided.
    later_objects: usize,
    /// Records of the copy whose objects are gone.
    earlier_records: i64,
}

impl LossCost {
    /// Counts it, with a listing of the bucket and a read of the archive.
    #[compiled_once]
    pub async fn count(store: &dyn Store, copy: &State) -> Result<Self, StoreError> {
        let cluster = copy.cluster();
        let listing = FolderListing::new(store, keys::object_folders(cluster));
        let names: Vec<_> = listing.collect(|found| keys::object_name(cluster, &found.key)).await?;
        let is_later = |standing: &ObjectStanding| {
            matches!(standing, ObjectStanding::Undecided | ObjectStanding::Foreign)
        };
        let later_objects = copy.standings(&names).into_iter().filter(is_later).count();
        let archived = read_archive(store, cluster).await.ok();
        Ok(Self {
            later_records: archived.map(|archived| records_after(copy, &archived.state)),
            later_objects,
            earlier_records: records_without_object(copy, &names.into_iter().collect()),
        })
    }
}

/// The sentence about the kinds of change that an accepted loss gives up, without its full stop.
pub fn lost_changes_text() -> String {
    let names: Vec<_> = LostChange::all().into_iter().map(LostChange::name).collect();
    format!("Every change that these files lack is undone: {}", names.join(", "))
}

fn records_after(copy: &State, newest: &State) -> i64 {
    let lacking = newest.all_offsets().map(|partition| {
        let copied = copy.bounds(partition.partition).map_or(0, |bounds| bounds.high_watermark.0);
        (partition.bounds.high_watermark.0 - copied.max(partition.bounds.log_start.0)).max(0)
    });
    lacking.fold(0, i64::saturating_add)
}

fn records_without_object(copy: &State, present: &BTreeSet<ObjectName>) -> i64 {
    let live = copy.objects().iter().filter(|(_, object)| object.references > 0);
    // A repair rebuilds an index object. A pinned object counts with all records that it may have.
    let gone = live.filter(|(_, object)| !object.is_index() && !present.contains(&object.name));
    let gone: Vec<ObjectId> = gone.map(|(id, _)| id).collect();
    let plan = copy.extents_and_indexes_in(&gone);
    let records = plan.extents.iter().map(|extent| {
        let log_start = copy.bounds(extent.partition).map_or(0, |bounds| bounds.log_start.0);
        extent.last_offset.0 + 1 - extent.base_offset.0.max(log_start)
    });
    records.fold(0, i64::saturating_add)
}

impl fmt::Display for LossCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { later_records, later_objects, earlier_records } = self;
        write!(
            f,
            "Continuing from this data directory loses {earlier_records} of its own records, whose \
             objects are not in the object store"
        )?;
        match later_records {
            None | Some(0) if *later_objects == 0 => Ok(()),
            Some(0) => write!(
                f,
                ", and any later records in {later_objects} objects that are unknown to it, which the \
                 archive does not count"
            ),
            Some(records) => write!(
                f,
                ", and at least {records} later records ({later_objects} objects are unknown to it)"
            ),
            None => write!(
                f,
                ", and the later records in {later_objects} objects, which cannot be counted or restored \
                 because the object store has no readable archive"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{Attempt, ClusterId, JobId, JobOutput, LeaseNonce};

    use super::*;

    #[tokio::test]
    async fn records_that_were_merged_after_the_copy_are_no_loss_of_zero() {
        let (store, copy) = (ottla_object_io::memory(), State::new(ClusterId(1)));
        let name = ObjectName::merged(JobId::MERGE, LeaseNonce(9), JobOutput(0), Attempt(0));
        store.put_if_absent(&keys::object(copy.cluster(), &name), "records".into()).await.unwrap();
        let cost = LossCost::count(&*store, &copy).await.unwrap();
        assert!(cost.to_string().contains("later records in 1 objects"), "{cost}");
        let with_stale_archive = LossCost { later_records: Some(0), ..cost }.to_string();
        assert!(with_stale_archive.contains("later records in 1 objects"), "{with_stale_archive}");
    }
}
