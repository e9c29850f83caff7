//! Snapshots on real and simulated disks.

use ottla_env::disk::{Disk as _, DiskFault, LocalDisk, MemoryDisk, PowerLoss};
use ottla_format::command::{Command, CommandBody, CreateTopic};
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_model::{AppliedIndex, ClusterId, SOFTWARE_VERSION, TimestampMs, TopicId, TopicName};

use super::*;

const CLUSTER: ClusterId = ClusterId(0xc1);

/// A state with this many topics, each a command.
fn state(topics: u64) -> State {
    let mut state = State::new(CLUSTER);
    for at in 1..=topics {
        let body = CommandBody::CreateTopic(CreateTopic {
            id: TopicId(u128::from(at)),
            name: TopicName::new(&format!("topic-{at}")).unwrap(),
            partitions: 3,
            replication_factor: 1,
            configs: Default::default(),
        });
        state.apply(AppliedIndex(at), &Command { time: TimestampMs(at as i64), body });
    }
    state
}

fn on_disk() -> (tempfile::TempDir, Snapshots) {
    let folder = tempfile::tempdir().unwrap();
    let directory = LocalDisk::default().open_directory(folder.path()).unwrap();
    (folder, Snapshots::new(directory, CLUSTER))
}

fn names(folder: &tempfile::TempDir) -> Vec<String> {
    let files = std::fs::read_dir(folder.path()).unwrap();
    let mut names: Vec<_> =
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_snapshot_comes_back_with_state_digest_and_meta() {
    let (_folder, snapshots) = on_disk();
    // More than one block of records.
    let written = state(6_000);
    let info = snapshots.write(&written, b"where the log stood").unwrap();
    assert_eq!(info.identity, written.identity());
    assert!(info.length > 2 * ottla_format::snapshot::SNAPSHOT_BLOCK_BYTES as u64);
    let (info_found, state) = snapshots.open().unwrap().newest.unwrap();
    assert_eq!(info_found, info);
    assert_eq!(info_found.meta, b"where the log stood");
    assert_eq!(state.identity(), written.identity());
    state.check().unwrap();
}

#[test]
fn an_empty_directory_has_no_snapshot() {
    let (_folder, snapshots) = on_disk();
    assert!(snapshots.open().unwrap().newest.is_none());
}

#[test]
fn the_newest_two_are_kept_and_unfinished_files_removed() {
    let (folder, snapshots) = on_disk();
    std::fs::write(folder.path().join("snapshot-00000000000000000009.tmp"), b"half").unwrap();
    std::fs::write(folder.path().join("notes.txt"), b"not ours").unwrap();
    for topics in [1, 2, 3] {
        snapshots.write(&state(topics), b"").unwrap();
    }
    let kept =
        ["notes.txt", "snapshot-00000000000000000002.snap", "snapshot-00000000000000000003.snap"];
    assert_eq!(names(&folder), kept);
}

#[test]
fn a_damaged_snapshot_is_named_and_the_one_before_it_is_used() {
    let (folder, snapshots) = on_disk();
    snapshots.write(&state(1), b"").unwrap();
    let newest = folder.path().join(snapshots.write(&state(2), b"").unwrap().name);
    let whole = std::fs::read(&newest).unwrap();
    let mut damages: Vec<Vec<u8>> = (0..whole.len()).map(|cut| whole[..cut].to_vec()).collect();
    for byte in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[byte] ^= 0x10;
        damages.push(flipped);
    }
    for damaged in damages {
        std::fs::write(&newest, damaged).unwrap();
        // The header's checksum detects a flip in the cluster id: never a foreign cluster.
        let found = snapshots.open().unwrap();
        assert_eq!(found.damaged.len(), 1);
        assert_eq!(found.newest.unwrap().0.identity.applied, AppliedIndex(1));
    }
}

#[test]
fn the_snapshot_of_another_cluster_is_refused() {
    let (folder, snapshots) = on_disk();
    snapshots.write(&state(1), b"").unwrap();
    let directory = LocalDisk::default().open_directory(folder.path()).unwrap();
    let error = Snapshots::new(directory, ClusterId(0xc2)).open().unwrap_err();
    assert!(matches!(error, SnapshotError::ForeignCluster { found: CLUSTER, .. }));
}

/// Power fails at every single operation of a second write: the first snapshot or the second is
/// there and whole, and a snapshot that was reported as written is there.
#[test]
fn power_loss_at_any_moment_leaves_a_whole_snapshot() {
    let undisturbed = MemoryDisk::default();
    let snapshots = |disk: &MemoryDisk| Snapshots::new(disk.directory("snapshots"), CLUSTER);
    snapshots(&undisturbed).write(&state(1), b"").unwrap();
    let first = undisturbed.operations();
    snapshots(&undisturbed).write(&state(2), b"").unwrap();

    for at in first..=undisturbed.operations() {
        for seed in 0..20 {
            let disk = MemoryDisk::with_fault(at, DiskFault::PowerLoss);
            snapshots(&disk).write(&state(1), b"").unwrap();
            let written = snapshots(&disk).write(&state(2), b"").is_ok();
            let found = snapshots(&disk.after(PowerLoss::Random(seed))).open().unwrap();
            assert!(found.damaged.is_empty(), "crash at {at}: {:?}", found.damaged);
            let applied = found.newest.unwrap().0.identity.applied;
            assert!(applied == AppliedIndex(2) || !written, "reported and lost, crash at {at}");
        }
    }
}

/// The files that a later version of Ottla leaves in a cluster whose level was raised.
#[test]
fn a_snapshot_of_a_level_that_is_not_known_is_refused_and_stays() {
    let (folder, snapshots) = on_disk();
    let mut newer = state(3);
    let level = FeatureLevel(NEWEST.0 + 1);
    let body = CommandBody::RaiseFeatureLevel { to: level };
    newer.apply(AppliedIndex(4), &Command { time: TimestampMs(4), body });
    let name = snapshot_name(AppliedIndex(4));
    file::write(&*snapshots.directory, &name, &newer, b"meta").unwrap();
    let error = snapshots.open().unwrap_err();
    assert!(matches!(error, SnapshotError::OtherVersion { .. }), "{error}");
    let line = error.to_string();
    assert!(line.contains(&format!("feature level {level}")), "{line}");
    assert!(line.ends_with(&format!("(written by ottla {SOFTWARE_VERSION})")), "{line}");
    assert_eq!(names(&folder), [name]);
}

#[test]
fn a_pinned_snapshot_stays_until_its_last_pin_is_gone() {
    let (folder, snapshots) = on_disk();
    let first = snapshots.write(&state(1), b"").unwrap();
    let pins = [snapshots.pin(AppliedIndex(1)), snapshots.pin(AppliedIndex(1))];
    for at in 2..6 {
        snapshots.write(&state(at), b"").unwrap();
    }
    assert_eq!(snapshots.oldest_pinned(), Some(AppliedIndex(1)));
    assert!(names(&folder).contains(&first.name));
    let piece = snapshots.read(&first, 4, 9).unwrap();
    assert_eq!(piece, std::fs::read(folder.path().join(&first.name)).unwrap()[4..13]);
    assert!(snapshots.read(&first, first.length, 9).unwrap().is_empty());
    drop(pins);
    snapshots.write(&state(6), b"").unwrap();
    assert_eq!(names(&folder).len(), SNAPSHOTS_KEPT);
}

#[test]
fn snapshots_are_written_at_the_same_time() {
    let (folder, snapshots) = on_disk();
    std::thread::scope(|threads| {
        let write = |topics: u64| {
            let snapshots = &snapshots;
            threads.spawn(move || {
                let state = state(topics);
                (0..20).try_for_each(|_| snapshots.write(&state, b"").map(drop))
            })
        };
        for writing in [write(300), write(301)] {
            writing.join().unwrap().unwrap();
        }
    });
    assert_eq!(names(&folder).len(), 2);
}
