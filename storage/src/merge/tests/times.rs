//! The time index of a merged object.

use ottla_format::object::TimeIndex;
use ottla_object_io::ReadCause;

use super::*;
use crate::time_index::read_time_index;

/// The name and the time index of a committed object.
async fn indexed(setting: &Setting, commit: &CommitMerge) -> (ObjectName, TimeIndex) {
    let name = ObjectName::merged(JobId::MERGE, LeaseNonce(70), commit.output, commit.attempt);
    let key = keys::object(CLUSTER, &name);
    let read = read_time_index(&*setting.store, &key, commit.size, ReadCause::Merge);
    (name, read.await.unwrap().unwrap())
}

/// Plans the next merge of a committed object.
fn plan_next(setting: &mut Setting, commit: &CommitMerge, name: ObjectName) {
    setting.plan.extents = commit.extents.iter().map(planned).collect();
    setting.plan.inputs = vec![Arc::new(ObjectRef { id: ObjectId(500), name, size: commit.size })];
}

fn planned(extent: &MergedExtent) -> PlannedExtent {
    PlannedExtent {
        partition: extent.partition,
        base_offset: extent.base_offset,
        last_offset: extent.last_offset(),
        max_timestamp: extent.max_timestamp,
        flags: extent.flags,
        input: 0,
        position: extent.position,
        length: extent.length,
    }
}

#[tokio::test(start_paused = true)]
async fn the_times_of_small_extents_outlive_their_merges() {
    let mut setting = Setting::new();
    for _ in 0..40 {
        setting.write(&[0, 1], 1, 20_000, ExtentFlags::NONE).await;
    }
    let mut lease = setting.lease().await;
    setting.merger().merge(&setting.step(), &mut lease).await.unwrap();
    let first = setting.commits().remove(0);
    let (name, index) = indexed(&setting, &first).await;
    assert_eq!(first.extents.len(), 2);
    for extent in &first.extents {
        let start = extent.position.0;
        let range = start..start + u64::from(extent.length);
        let batch = u64::from(extent.length) / 40;
        // The extents of the inputs had times from 2,000 on. Four of them are longer than 64 KiB.
        let part = start + 16 * batch..start + 20 * batch;
        for time in 2_016..=2_019 {
            assert_eq!(index.find(&range, TimestampMs(time)), Some(part.clone()), "{time}");
        }
        assert_eq!(index.find(&range, TimestampMs(2_040)), None);
    }

    plan_next(&mut setting, &first, name);
    setting.merger().merge(&setting.step(), &mut lease).await.unwrap();
    let second = setting.commits().remove(1);
    assert_eq!(indexed(&setting, &second).await.1, index);
}

#[tokio::test(start_paused = true)]
async fn no_time_index_is_read_for_short_extents() {
    let (mut setting, metrics) = Setting::with_metrics();
    for _ in 0..3 {
        setting.write(&[0, 1], 1, 20_000, ExtentFlags::NONE).await;
    }
    let mut lease = setting.lease().await;
    setting.merger().merge(&setting.step(), &mut lease).await.unwrap();
    let first = setting.commits().remove(0);
    let (name, index) = indexed(&setting, &first).await;
    plan_next(&mut setting, &first, name);
    let requests = || metrics.object_store.requests.with(["get", "merge", "ok"]).get();
    let before = requests();
    setting.merger().merge(&setting.step(), &mut lease).await.unwrap();
    assert_eq!(requests() - before, 1, "one for the records");
    let second = setting.commits().remove(1);
    assert_eq!(indexed(&setting, &second).await.1, index);
}

/// An extent expires with its newest record.
#[tokio::test(start_paused = true)]
async fn no_extent_is_joined_with_one_of_a_later_segment() {
    let mut setting = Setting::new();
    for (at, time) in [1_000, 1_999, 2_000, 500, -1, 2_999, 9_000].into_iter().enumerate() {
        setting.write(&[0], 1, 10, ExtentFlags::NONE).await;
        setting.plan.extents[at].max_timestamp = TimestampMs(time);
    }
    let mut lease = setting.lease().await;
    for _ in 0..2 {
        let layout = ottla_control_api::TopicLayout { segment_ms: 1_000, ..Default::default() };
        let step =
            MergeAssignment { topics: [(partition(0).topic, layout)].into(), ..setting.step() };
        setting.merger().merge(&step, &mut lease).await.unwrap();
        let commit = setting.commits().pop().unwrap();
        let extents =
            commit.extents.iter().map(|extent| (extent.base_offset.0, extent.max_timestamp.0));
        assert_eq!(extents.collect::<Vec<_>>(), [(0, 1_999), (2, 2_999), (6, 9_000)]);
        let (name, _) = indexed(&setting, &commit).await;
        plan_next(&mut setting, &commit, name);
    }
}
