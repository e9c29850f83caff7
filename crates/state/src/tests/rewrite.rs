//! Trims and merges; log, checkpoint and snapshot lead to the same state.

use std::collections::BTreeMap;

use ottla_env::Random;
use ottla_format::command::*;
use ottla_format::state::ObjectStatus;
use ottla_model::*;

use super::fixture::*;
use crate::State;
use crate::changed_records::RecordChange;

/// One step of a history. It can be repeated on another state.
#[derive(Clone, Debug)]
enum Step {
    Commit { partition: PartitionId, batches: usize },
    Inline { partition: PartitionId, fill: u8 },
    Trim { partition: PartitionId, to: i64 },
    Merge { inputs: Vec<u64>, extents: Vec<MergedExtent> },
    DeleteAndCreate,
}

const PARTITIONS: i32 = 2;

impl Step {
    fn random(random: &Random, fixture: &Fixture, topic: u128) -> Self {
        let partition = partition(topic, random.below(PARTITIONS as u64) as i32);
        let state = fixture.state.topics.partition(partition).unwrap();
        let extents: Vec<_> = state.extents().iter().cloned().collect();
        let next = state.bounds().high_watermark;
        match random.below(12) {
            10.. => Self::Inline { partition, fill: random.below(256) as u8 },
            0..5 => Self::Commit { partition, batches: 1 + random.below(40) as usize },
            5..8 if !extents.is_empty() => {
                let from = random.below(extents.len() as u64) as usize;
                let until = (from + random.below(300) as usize).min(extents.len() - 1);
                let range = (extents[from].base_offset, extents[until].last_offset());
                let objects = extents[from..=until].iter().filter_map(|extent| extent.object());
                let mut inputs: Vec<u64> = objects.map(|object| object.0).collect();
                inputs.sort_unstable();
                let extents = merged_pieces(partition, range, 1 + random.below(4) as i64);
                Self::Merge { inputs, extents }
            }
            8 => Self::Trim { partition, to: random.below(next.0 as u64 + 1) as i64 },
            9 if random.chance(0.2) => Self::DeleteAndCreate,
            _ => Self::Commit { partition, batches: 300 },
        }
    }

    fn perform(&self, fixture: &mut Fixture, topic: &mut u128) {
        match self {
            Self::Commit { partition, batches } => {
                // Each batch has an object of its own, so that neighbours do not share an extent.
                for _ in 0..*batches {
                    let commit = vec![batch(*partition, 2, None)];
                    fixture.commit_unchecked(commit);
                }
            }
            Self::Inline { partition, fill } => {
                let (records, length) = (1 + i32::from(fill % 5), 1 + usize::from(*fill));
                let batch = inline_batch(*partition, records, length, i64::from(*fill));
                fixture.apply_unchecked(switch_inline(true));
                fixture.apply_unchecked(CommandBody::CommitInline(fixture.flush(vec![batch])));
                assert!(fixture.state.size().inline_bytes > 0);
            }
            Self::Trim { partition, to } => drop(fixture.trim(*partition, *to).unwrap()),
            Self::Merge { inputs, extents } => {
                fixture.merge(inputs.iter().copied(), extents.clone());
            }
            Self::DeleteAndCreate => {
                fixture.delete_topic(*topic);
                *topic += 1;
                fixture.create_topic(*topic, "again", PARTITIONS).unwrap();
            }
        }
    }
}

/// A checkpoint as it is on disk.
#[derive(Default)]
struct CheckpointRecords(BTreeMap<Vec<u8>, Vec<u8>>);

impl CheckpointRecords {
    fn update(&mut self, state: &mut State) {
        let (copy, dirty) = state.cut_checkpoint();
        copy.changed_records(&dirty, &mut |change| match change {
            RecordChange::Put((key, value)) => drop(self.0.insert(key, value)),
            RecordChange::Remove(key) => drop(self.0.remove(&key)),
            RecordChange::RemovePrefix(prefix) => {
                self.0.retain(|key, _| !key.starts_with(&prefix));
            }
        });
    }
}

#[test]
fn log_checkpoint_and_snapshot_lead_to_the_same_state_after_trims_and_merges() {
    for seed in 0..12 {
        let random = Random::seeded(seed);
        let (mut fixture, mut topic) = (Fixture::new(), 1);
        let (mut replayed, mut replayed_topic) = (Fixture::new(), 1);
        let mut stored = CheckpointRecords::default();
        for step in 0..60 {
            let next = Step::random(&random, &fixture, topic);
            let before = fixture.state.clone();
            next.perform(&mut fixture, &mut topic);
            fixture.state.check().unwrap_or_else(|e| panic!("seed {seed}, {step}, {next:?}: {e}"));
            crate::invariants::forward(&before, &fixture.state).unwrap();
            before.check().unwrap();
            next.perform(&mut replayed, &mut replayed_topic);
            if random.chance(0.3) {
                stored.update(&mut fixture.state);
                let records = stored.0.iter();
                let loaded = State::from_records(fixture.state.identity(), records).unwrap();
                loaded.check().unwrap();
                assert_eq!(loaded.digest(), fixture.state.recompute_digest());
            }
        }
        let state = &fixture.state;
        assert_eq!(replayed.state.digest(), state.digest(), "seed {seed}");
        let snapshot = State::from_records(state.identity(), state.records()).unwrap();
        snapshot.check().unwrap();
        assert_eq!(snapshot.digest(), state.digest());
    }
}

/// The bounds and extents of the first partition: base offset, last offset and object.
fn extents(state: &State) -> (i64, Vec<(i64, i64, u64)>) {
    let partition = state.topics.partition(partition(1, 0)).unwrap();
    let extent = |e: &ottla_format::state::ExtentEntry| {
        (e.base_offset.0, e.last_offset().0, e.object().unwrap().0)
    };
    (partition.bounds().log_start.0, partition.extents().iter().map(extent).collect())
}

/// Three objects with ten records each, in the first partition.
fn with_three_objects() -> Fixture {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.commit(vec![batch(partition(1, 0), 10, None)]);
    }
    fixture
}

fn pieces(range: (i64, i64), count: i64) -> Vec<MergedExtent> {
    merged_pieces(partition(1, 0), (Offset(range.0), Offset(range.1)), count)
}

fn live(state: &State) -> Vec<u64> {
    let objects = state.objects().iter();
    objects.filter(|(_, o)| o.status == ObjectStatus::Live).map(|(id, _)| id.0).collect()
}

#[test]
fn a_trim_may_end_inside_an_extent_and_releases_only_what_ends_before_it() {
    let mut fixture = with_three_objects();
    let id = partition(1, 0);
    assert_eq!(fixture.trim(id, 15), Ok(Offset(15)));
    assert_eq!(live(&fixture.state), [1, 2]);
    assert_eq!(fixture.trim(id, 3), Ok(Offset(15)), "never back");
    let behind = TrimRefusal::BehindEnd { end: Offset(30) };
    assert_eq!(fixture.trim(id, 31), Err(behind));
    assert_eq!(fixture.trim(partition(1, 9), 1), Err(TrimRefusal::UnknownPartition));
    assert_eq!(fixture.trim(id, 30), Ok(Offset(30)));
    let empty = fixture.state.bounds(id).unwrap();
    assert_eq!((empty.log_start, empty.high_watermark), (Offset(30), Offset(30)));
    assert!(live(&fixture.state).is_empty());
    assert_eq!(fixture.commit(vec![batch(id, 1, None)]).len(), 1);
}

#[test]
fn a_merge_replaces_the_extents_that_it_read() {
    let mut fixture = with_three_objects();
    assert_eq!(fixture.merge([0, 1], pieces((0, 19), 1)), 1);
    assert_eq!(extents(&fixture.state), (0, vec![(0, 19, 3), (20, 29, 2)]));
    assert_eq!(live(&fixture.state), [2, 3]);
    let name = ObjectName::merged(JobId::MERGE, MERGE_NONCE, JobOutput(0), Attempt(1));
    let merged = *fixture.state.objects().get(ObjectId(3)).unwrap();
    assert_eq!((merged.name, merged.level, merged.references), (name, 1, 1));
}

#[test]
fn a_merge_that_does_not_fit_leaves_the_partition_as_it_is() {
    let mut fixture = with_three_objects();
    let before = extents(&fixture.state);
    let misfits = [
        (vec![0, 1], pieces((0, 18), 1), "ends inside an extent"),
        (vec![0, 1], pieces((1, 19), 1), "begins inside an extent"),
        (vec![0], pieces((0, 19), 1), "an object was not read"),
        (vec![0, 1, 2], pieces((0, 39), 1), "more than the partition has"),
        (vec![0], merged_pieces(partition(9, 0), (Offset(0), Offset(9)), 1), "no such topic"),
        (vec![], vec![], "without extents"),
    ];
    for (inputs, misfit, why) in misfits {
        assert_eq!(fixture.merge(inputs, misfit), 0, "{why}");
        assert_eq!(extents(&fixture.state), before, "{why}");
        assert_eq!(live(&fixture.state), [0, 1, 2], "{why}");
    }
}

/// Retention is always at work while a merge reads its objects.
#[test]
fn a_merge_of_records_that_were_trimmed_meanwhile_takes_the_rest() {
    // What the merge brings, where the log starts, and what the partition has in the end.
    let cases = [
        (1, 5, vec![(0, 19, 3), (20, 29, 2)]),
        (1, 12, vec![(0, 19, 3), (20, 29, 2)]),
        (4, 5, vec![(5, 9, 3), (10, 14, 3), (15, 19, 3), (20, 29, 2)]),
        (4, 12, vec![(10, 14, 3), (15, 19, 3), (20, 29, 2)]),
        (4, 17, vec![(15, 19, 3), (20, 29, 2)]),
        (4, 20, vec![(20, 29, 2)]),
        (4, 30, vec![]),
    ];
    for (count, log_start, expected) in cases {
        let mut fixture = with_three_objects();
        fixture.trim(partition(1, 0), log_start).unwrap();
        fixture.merge([0, 1], pieces((0, 19), count));
        assert_eq!(extents(&fixture.state), (log_start, expected), "{count} from {log_start}");
    }
}

#[test]
fn an_output_is_decided_once_and_with_it_all_lower_ones() {
    let mut fixture = with_three_objects();
    let first = fixture.merge_command([0, 1], pieces((0, 19), 1));
    let second = fixture.merge_command([2], pieces((20, 29), 1));
    let decided = CommandReply::MergeCommitted(Ok(MergeOutcome::DecidedEarlier));
    fixture.apply(CommandBody::CommitMerge(second.clone()));
    let before = extents(&fixture.state);
    for late in [second, first] {
        assert_eq!(fixture.apply(CommandBody::CommitMerge(late)), decided);
        assert_eq!(extents(&fixture.state), before);
    }
}

#[test]
fn a_merge_under_a_lease_that_is_over_changes_nothing() {
    let mut fixture = with_three_objects();
    let late = fixture.merge_command([0, 1], pieces((0, 19), 1));
    let release = ReleaseLease { job: JobId::MERGE, lease: late.lease };
    fixture.apply(CommandBody::ReleaseLease(release));
    let before = extents(&fixture.state);
    let fenced = CommandReply::MergeCommitted(Err(Fenced));
    assert_eq!(fixture.apply(CommandBody::CommitMerge(late.clone())), fenced);
    fixture.merge_command([], vec![]);
    assert_eq!(fixture.apply(CommandBody::CommitMerge(late)), fenced, "with a newer lease, too");
    assert_eq!(extents(&fixture.state), before);
}
