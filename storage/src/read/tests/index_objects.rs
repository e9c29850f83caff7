//! Reads of extents that only an index object lists.

use ottla_control_api::{MergeConfigs, MergeMode, TimestampQuery};
use ottla_format::command::{ChangeEntityConfigs, ChangeTopicConfigs, CommandBody, EntityKind};
use ottla_model::{ExtentFlags, Offset, TimestampMs, TopicId};
use ottla_object_io::faults::ReadFault;

use super::rewrites::{Compactor, record};

const RECORDS: i64 = 36;

/// The record that is later than all others.
const LATE: i64 = 4;

fn configure(compactor: &Compactor, configs: &[(&str, &str)]) {
    let changes = configs.iter().map(|(name, value)| (name.to_string(), Some(value.to_string())));
    let change = ChangeTopicConfigs {
        topic: TopicId(1),
        changes: changes.collect(),
        expected: Default::default(),
    };
    compactor.world.control.apply(CommandBody::ChangeTopicConfigs(change)).unwrap();
}

/// Two partitions, each with one indexed extent. Key compaction has finished their objects, and has removed every third
/// record. The records of each of three segments are a long extent in the first partition.
async fn indexed() -> Compactor {
    let mut compactor = Compactor::new().await;
    let changes = [(MergeConfigs::LARGE_FROM.to_owned(), Some("0".to_owned()))].into();
    let change = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
    compactor.world.control.apply(CommandBody::ChangeEntityConfigs(change)).unwrap();
    const WEEK_MS: i64 = 7 * 86_400_000;
    for offset in 0..RECORDS {
        let time = offset / 12 * WEEK_MS + offset;
        let key = if offset % 3 == 0 { offset + 1 } else { offset };
        for (index, bytes) in [(0, 700_000), (1, 10)] {
            let time = if (index, offset) == (1, LATE) { WEEK_MS - 1 } else { time };
            compactor.write(index, vec![record(time, key, Some("v".repeat(bytes)))]).await;
        }
    }
    compactor.compact().await;
    assert!(
        compactor.extents().await.iter().all(|extent| extent.flags.contains(ExtentFlags::LONG))
    );
    let year = (52 * WEEK_MS).to_string();
    configure(
        &compactor,
        &[("cleanup.policy", "delete"), ("retention.ms", "-1"), ("segment.ms", &year)],
    );
    compactor.run(MergeMode::Now, 100).await;
    let [extent] = &compactor.extents().await[..] else { panic!("several extents") };
    assert!(extent.flags.contains(ExtentFlags::INDEXED));
    compactor
}

#[tokio::test(start_paused = true)]
async fn all_partitions_are_read_with_one_request_for_their_index_object() {
    let compactor = indexed().await;
    let index = compactor.extents().await[0].object().unwrap().name.to_string();
    compactor.world.store.script_read(ReadFault::Short);
    compactor.world.view.reached(compactor.world.control.publish_changes(vec![])).await.unwrap();
    assert!(compactor.world.fetch(&[(0, 20)]).await[0].error.is_some(), "damaged in transit");
    let before = compactor.world.store.reads().len();
    for (index, max_bytes) in [(0, 1 << 20), (1, 1), (1, 1 << 20)] {
        assert!(
            compactor.read(index, max_bytes).await == compactor.histories[index as usize].latest()
        );
    }
    for offset in [35, 0, 12, 23] {
        let expected = if offset % 3 == 0 { offset + 1 } else { offset };
        assert_eq!(compactor.fetch(0, &mut offset.clone(), 1).await[0].0, expected);
    }
    let reads = compactor.world.store.reads().split_off(before);
    assert_eq!(reads.iter().filter(|(key, _)| key.ends_with(&index)).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn look_ups_by_time_find_the_same_records_before_and_after_an_opening() {
    let mut compactor = indexed().await;
    compactor.trim(0, 14);
    compactor.trim(1, LATE + 1);
    let week_ms = 7 * 86_400_000;
    let at = |time| TimestampQuery::AtOrAfter(TimestampMs(time));
    for is_open in [false, true] {
        for (index, query, offset) in [
            (0, at(0), Some(14)),
            (0, at(week_ms + 21), Some(22)),
            (0, at(week_ms + 24), Some(25)),
            (0, TimestampQuery::Max, Some(35)),
            (0, at(3 * week_ms), None),
            // The late record is deleted.
            (1, at(week_ms - 5), Some(13)),
        ] {
            let found = compactor.world.look_up(index, query).await.unwrap();
            assert_eq!(
                found.map(|(found, _)| found),
                offset.map(Offset),
                "{query:?}, open: {is_open}"
            );
        }
        assert!(compactor.read(0, 1 << 20).await == compactor.histories[0].latest());
        compactor.run(MergeMode::Purge(TimestampMs(i64::MAX)), 100).await;
        assert_eq!(compactor.extents().await[0].base_offset, Offset(14));
    }
}
