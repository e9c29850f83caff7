//! The archive of a running controller, and controllers that are rebuilt from it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::{Query, QueryResult};
use ottla_env::disk::LocalDisk;
use ottla_env::{Random, delay};
use ottla_format::command::CommandBody;
use ottla_model::{AppliedIndex, ArchiveLine, BrokerId, ClusterId};
use ottla_object_io::faults::{FaultStore, WriteFault};
use ottla_object_io::keys::ArchivedSnapshot;
use ottla_object_io::limits::LIST_ENTRIES_MAX;
use ottla_object_io::{Store, StoreOptions, keys, reliable};
use ottla_telemetry::Metrics;
use tokio::time::timeout;

use super::cluster::TestCluster;
use super::harness::{
    TOPIC, commit, commit_many, copy_tree, kill, options, register, restarted, start,
};
use super::owner::bucket;
use crate::archive::{ArchiveError, ArchivedState, LineWriter, read_archive, read_piece};
use crate::controller::start::restored_files::EmptyDirectory;
use crate::controller::{
    ArchiveOptions, BucketOptions, CondemnedDelay, Controller, ControllerOptions,
};
use crate::limits::{
    ARCHIVE_INDEXES_SKIPPED, ARCHIVE_TAIL_PIECES_MAX, HOUSEKEEPING_STEP, TICK_INTERVAL,
};
use crate::raft_log::LogOptions;
use crate::state::State;

const PATIENCE: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_millis(10);

/// Starts a controller that archives.
pub(super) async fn start_archiving(
    options: ControllerOptions,
    store: &Arc<dyn Store>,
    interval: Duration,
) -> Controller {
    let controller = start(options).await.unwrap();
    let random = Random::seeded(1);
    controller.archive_to(ArchiveOptions {
        store: store.clone(),
        interval,
        kept: Duration::ZERO,
        tail_pieces_max: ARCHIVE_TAIL_PIECES_MAX,
        random,
    });
    controller
}

/// Waits until the archive has all entries of a controller that is idle, and reads it.
async fn whole_archive(store: &Arc<dyn Store>, controller: &Controller) -> ArchivedState {
    let state = controller.state();
    let reading = async {
        loop {
            match read_archive(&**store, state.cluster()).await {
                Ok(archived) if archived.next > state.applied().0 => return archived,
                Ok(_) | Err(ArchiveError::Empty(_)) => delay(Duration::from_millis(10)).await,
                Err(error) => panic!("{error}"),
            }
        }
    };
    let archived = timeout(PATIENCE, reading).await.unwrap();
    assert_eq!(archived.state.digest(), controller.digest().1);
    assert_eq!(archived.state.digest(), archived.state.recompute_digest());
    archived
}

#[test]
fn an_archive_can_be_listed_whatever_the_delay_and_keeps_more_while_the_sweep_is_paused() {
    let reach = |interval_ms, kept_s, is_sweep_paused| {
        let (store, random) = (ottla_object_io::memory(), Random::seeded(1));
        let interval = Duration::from_millis(interval_ms);
        let options = ArchiveOptions {
            store,
            interval,
            kept: Duration::from_secs(kept_s),
            tail_pieces_max: ARCHIVE_TAIL_PIECES_MAX,
            random,
        };
        options.reach(&crate::archive::ArchiveListing::default(), is_sweep_paused).as_secs()
    };
    let (day, month) = (24 * 3_600, 30 * 24 * 3_600);
    assert_eq!((reach(750, 600, false), reach(750, day, false)), (600, day));
    // 69 hours: more than a weekend.
    assert_eq!((reach(750, month, false), reach(750, 600, true)), (249_750, 249_750));
    for interval_ms in [1, 100, 750, 1_000, 60_000] {
        let pieces = reach(interval_ms, month, false) * 1_000 / interval_ms;
        assert!(pieces <= LIST_ENTRIES_MAX as u64 / 3, "{pieces} every {interval_ms} ms");
    }
}

async fn pieces(store: &Arc<dyn Store>, cluster: ClusterId) -> Vec<String> {
    let listed = store.list(&keys::archived_log_folder(cluster)).await.unwrap();
    listed.into_iter().map(|object| object.key).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_makes_the_state_and_a_missing_piece_of_it_is_reported() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let controller = start_archiving(options(folder.path()), &store, INTERVAL).await;
    for nonce in 1..=4 {
        commit_many(&controller, nonce, 20).await;
        whole_archive(&store, &controller).await;
    }
    let cluster = controller.cluster_id();
    let written = pieces(&store, cluster).await;
    assert!(written.len() >= 4, "{written:?}");
    delay(Duration::from_millis(100)).await;
    assert_eq!(pieces(&store, cluster).await, written, "an idle leader writes nothing");
    controller.stop().await;

    let (_, missing) = keys::archived_log_at(cluster, &written[2]).unwrap();
    let (_, found) = keys::archived_log_at(cluster, &written[3]).unwrap();
    store.delete(&written[2]).await.unwrap();
    match read_archive(&*store, cluster).await.unwrap_err() {
        ArchiveError::Gap { missing: first, found: next } => {
            assert_eq!((first, next), (missing, found));
        }
        other => panic!("{other}"),
    }
}

#[tokio::test(start_paused = true)]
async fn the_archive_is_a_second_behind_at_most_and_costs_nothing_while_idle() {
    const COMMITS_PER_SECOND: u32 = 10;
    let cluster = TestCluster::new(1);
    let _entered = cluster.network.enter();
    let member = cluster.start(1).await.unwrap();
    let controller = &member.controller;
    let store = FaultStore::new(ottla_object_io::memory(), Random::seeded(1));
    controller.archive_to(ArchiveOptions {
        store: store.clone(),
        // The default of `controller.archive_interval`.
        interval: Duration::from_millis(750),
        kept: Duration::ZERO,
        tail_pieces_max: ARCHIVE_TAIL_PIECES_MAX,
        random: Random::seeded(2),
    });
    commit_many(controller, 1, 1).await;
    let api = controller.api();
    let author = register(&api, 2).await.author;
    let before = store.puts().len();
    for second in 0..10 {
        let applied = controller.state().applied();
        for step in 0..COMMITS_PER_SECOND {
            let seq = u64::from(second * COMMITS_PER_SECOND + step);
            api.commit_objects(commit(author, seq, seq)).await.unwrap();
            delay(Duration::from_secs(1) / COMMITS_PER_SECOND).await;
        }
        api.renew_session(author).await.unwrap();
        let archived = read_archive(&*store, controller.cluster_id()).await.unwrap();
        assert!(archived.next > applied.0, "second {second}");
    }
    let writes = store.puts().len() - before;
    assert!(writes <= 15, "{writes} writes in 10 s");

    // The broker's session ends meanwhile, which is the last change.
    delay(2 * TICK_INTERVAL).await;
    let idle = store.puts().len();
    let applied = controller.state().applied();
    delay(3 * TICK_INTERVAL).await;
    assert!(controller.state().applied() > applied, "no tick was written");
    assert_eq!(store.puts().len(), idle);
    member.stop().await;
}

/// The archived state may need the object: a control plane that is rebuilt from it would lack the records.
#[tokio::test(flavor = "multi_thread")]
async fn a_move_waits_for_the_archive_whatever_its_interval() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let hour = Duration::from_secs(3_600);
    let controller = start_archiving(options(folder.path()), &store, hour).await;
    for nonce in 1..=2 {
        commit_many(&controller, nonce, 5).await;
        let applied = controller.state().applied();
        controller.api().await_archive().await.unwrap();
        assert!(whole_archive(&store, &controller).await.next > applied.0);
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_object_is_deleted_whose_condemnation_is_not_archived() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let faults = FaultStore::new(Arc::clone(&store), Random::seeded(1));
    let condemned_delay = CondemnedDelay { time: Duration::from_millis(10), after_archive: true };
    let options = ControllerOptions { condemned_delay, ..options(folder.path()) };
    let controller = start_archiving(options, &(Arc::clone(&faults) as _), INTERVAL).await;
    commit_many(&controller, 1, 5).await;
    whole_archive(&store, &controller).await;
    let api = controller.api();
    let due = async || api.condemned(10).await.unwrap().due.len();

    faults.set_outage(true);
    assert!(api.delete_topic(TOPIC).await.unwrap());
    delay(4 * HOUSEKEEPING_STEP).await;
    assert_eq!(due().await, 0);
    faults.set_outage(false);
    let is_due = async {
        while due().await < 5 {
            delay(INTERVAL).await;
        }
    };
    timeout(PATIENCE, is_due).await.unwrap();
    let archived = read_archive(&*store, controller.cluster_id()).await.unwrap();
    assert_eq!(archived.state.condemned(archived.state.time(), 10).due.len(), 5);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_that_stops_archives_the_rest_of_its_log() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let hour = Duration::from_secs(3_600);
    let controller = start_archiving(options(folder.path()), &store, hour).await;
    commit_many(&controller, 1, 20).await;
    let state = controller.state();
    controller.stop().await;
    let archived = read_archive(&*store, state.cluster()).await.unwrap();
    assert!(archived.next > state.applied().0);
    assert_eq!(archived.state.digest(), state.digest());
}

#[tokio::test]
async fn a_line_whose_only_snapshot_is_damaged_is_not_an_empty_cluster() {
    let (store, cluster) = (ottla_object_io::memory(), ClusterId(7));
    let applied = AppliedIndex(9);
    let snapshot = ArchivedSnapshot { line: ArchiveLine(1), applied, upload: 0, parts: 1 };
    let key = keys::archived_snapshot(cluster, &snapshot, 0);
    store.put_if_absent(&key, Bytes::from_static(b"damaged")).await.unwrap();
    let read = read_archive(&*store, cluster).await;
    assert!(matches!(read, Err(ArchiveError::Snapshot(_))), "{read:?}");

    // The first line can be whole without it, and a backup is not.
    let first =
        keys::archived_snapshot(cluster, &ArchivedSnapshot { line: ArchiveLine(0), ..snapshot }, 0);
    let backup = ottla_object_io::memory();
    backup.put_if_absent(&first, Bytes::from_static(b"damaged")).await.unwrap();
    let archived = read_archive(&*backup, cluster).await.unwrap();
    assert!(archived.is_outdated(), "{:?}", archived.damaged);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_piece_at_the_end_is_followed_by_a_snapshot() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let controller = start_archiving(options(folder.path()), &store, INTERVAL).await;
    commit_many(&controller, 1, 20).await;
    whole_archive(&store, &controller).await;
    let cluster = controller.cluster_id();
    controller.stop().await;
    let last = pieces(&store, cluster).await.pop().unwrap();
    let mut bytes = store.get(&last).await.unwrap().to_vec();
    bytes[100] ^= 1;
    store.put(&last, Bytes::from(bytes).into()).await.unwrap();
    assert!(matches!(read_archive(&*store, cluster).await, Err(ArchiveError::Damaged { .. })));

    let controller = start_archiving(options(folder.path()), &store, INTERVAL).await;
    let repaired = async {
        while read_archive(&*store, cluster).await.is_err() {
            delay(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, repaired).await.unwrap();
    assert!(whole_archive(&store, &controller).await.snapshot.is_some());
    controller.stop().await;
}

/// Commits until the log on disk does not begin with its first entry any more.
async fn commit_until_purged(controller: &Controller, data_dir: &Path) {
    let first = data_dir.join(format!("controller/raft/{:016x}.log", 0));
    // The nonces differ from those of the tests.
    for nonce in 1_000..1_200 {
        if !first.exists() {
            return;
        }
        commit_many(controller, nonce, 20).await;
        controller.snapshot().await.unwrap();
        delay(Duration::from_millis(600)).await;
    }
    panic!("the log was not purged");
}

/// Writes a snapshot as it is after its upload was cut short.
async fn write_half_snapshot(store: &dyn Store, cluster: ClusterId, applied: AppliedIndex) {
    let snapshot = ArchivedSnapshot { line: ArchiveLine(0), applied, upload: 9, parts: 1 };
    let key = keys::archived_snapshot(cluster, &snapshot, 0);
    assert!(store.put_if_absent(&key, Bytes::from_static(b"half")).await.unwrap());
}

fn with_short_log(data_dir: &Path) -> ControllerOptions {
    let log = LogOptions { segment_bytes: 2_000, ..LogOptions::default() };
    ControllerOptions { log, ..options(data_dir) }
}

/// Even if there is one that was cut short while it was written.
#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_begins_behind_a_purged_log_begins_with_a_snapshot() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let controller = start(with_short_log(folder.path())).await.unwrap();
    commit_until_purged(&controller, folder.path()).await;
    write_half_snapshot(&*store, controller.cluster_id(), controller.state().applied()).await;
    controller.stop().await;
    let controller = start_archiving(with_short_log(folder.path()), &store, INTERVAL).await;
    commit_many(&controller, 3, 5).await;
    let archived = whole_archive(&store, &controller).await;
    assert!(archived.snapshot.is_some());
    controller.stop().await;
}

/// The log before them may be all that a restore can use.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_removed_for_snapshots_that_may_be_damaged() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let controller = start_archiving(with_short_log(folder.path()), &store, INTERVAL).await;
    let cluster = controller.cluster_id();
    for nonce in 1..=2 {
        commit_many(&controller, nonce, 5).await;
        let archived = whole_archive(&store, &controller).await;
        write_half_snapshot(&*store, cluster, AppliedIndex(archived.next - 1)).await;
    }
    controller.stop().await;
    let controller = start(with_short_log(folder.path())).await.unwrap();
    commit_until_purged(&controller, folder.path()).await;
    controller.stop().await;

    let faults = FaultStore::new(Arc::clone(&store), Random::seeded(1));
    faults.set_write_capacity(Some(0));
    let faulty = Arc::clone(&faults) as _;
    let controller = start_archiving(with_short_log(folder.path()), &faulty, INTERVAL).await;
    let folder_of_snapshots = keys::archived_snapshot_folder(cluster);
    let refused = async {
        while !faults.puts().iter().any(|key| key.starts_with(&folder_of_snapshots)) {
            delay(INTERVAL).await;
        }
    };
    timeout(PATIENCE, refused).await.unwrap();
    read_archive(&*store, cluster).await.unwrap();
    faults.set_write_capacity(None);
    assert!(whole_archive(&store, &controller).await.snapshot.is_some());
    controller.stop().await;
}

/// A listing would show a whole one.
#[tokio::test]
async fn a_snapshot_that_the_store_cuts_short_is_deleted() {
    let (store, cluster) = (ottla_object_io::memory(), ClusterId(7));
    let faults = FaultStore::new(Arc::clone(&store), Random::seeded(1));
    let (options, metrics) = (StoreOptions::default(), Metrics::new());
    let reliable = reliable(Arc::clone(&faults) as _, &options, Random::seeded(2), metrics);
    let writer = LineWriter { store: reliable, cluster, line: ArchiveLine(1) };
    let state = State::new(cluster);
    let listed = async || store.list(&keys::archived_snapshot_folder(cluster)).await.unwrap().len();
    faults.script_write(WriteFault::Truncated);
    writer.write_state(&state, 9).await.unwrap_err();
    assert_eq!(listed().await, 0);
    writer.write_state(&state, 9).await.unwrap();
    assert_eq!(listed().await, 1);
}

/// The archive is ahead of such a copy. What it has of the lost time must not come back.
#[tokio::test(flavor = "multi_thread")]
async fn an_older_copy_whose_loss_is_accepted_begins_a_line_of_its_own() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let (data, copy) = (folder.path().join("data"), folder.path().join("copy"));
    let controller = start_archiving(options(&data), &store, INTERVAL).await;
    commit_many(&controller, 1, 5).await;
    whole_archive(&store, &controller).await;
    let kept = kill(controller, &data).await;
    copy_tree(&kept, &copy);
    let controller = start_archiving(options(&data), &store, INTERVAL).await;
    commit_many(&controller, 2, 20).await;
    whole_archive(&store, &controller).await;
    controller.stop().await;

    let controller = start(options(&copy)).await.unwrap();
    controller.accept_loss().await.unwrap();
    let archive = ArchiveOptions {
        store: store.clone(),
        interval: INTERVAL,
        kept: Duration::ZERO,
        tail_pieces_max: ARCHIVE_TAIL_PIECES_MAX,
        random: Random::seeded(2),
    };
    controller.archive_to(archive);
    commit_many(&controller, 3, 5).await;
    let line = ArchiveLine(1);
    let begun = async {
        while read_archive(&*store, controller.cluster_id()).await.unwrap().line != line {
            delay(INTERVAL).await;
        }
    };
    timeout(PATIENCE, begun).await.unwrap();
    assert!(whole_archive(&store, &controller).await.snapshot.is_some());

    // A purge waits until nothing of the old line is left but its end.
    let wanted = controller.state().applied();
    let purged = async {
        loop {
            let answer = controller.api().query(Query::PurgeProgress(wanted)).await.unwrap();
            let QueryResult::PurgeProgress(progress) = answer else { panic!("{answer:?}") };
            if progress.archive_start >= Some(wanted) {
                return;
            }
            // Renewals follow the time in the log.
            controller.api().propose(CommandBody::Tick).await.unwrap();
            delay(10 * INTERVAL).await;
        }
    };
    // The objects of these tests are in no store.
    let own = BucketOptions { has_archive: true, accepted_loss: Some(0), ..bucket(&store, 3) };
    controller.own_bucket(own);
    timeout(PATIENCE, purged).await.unwrap();
    let cluster = controller.cluster_id();
    let pieces = pieces(&store, cluster).await;
    let pieces = pieces.iter().filter_map(|key| keys::archived_log_at(cluster, key));
    let old: Vec<_> = pieces.filter(|(of, _)| *of < line).collect();
    let [(of, first)] = old[..] else { panic!("{old:?}") };
    assert_eq!(read_piece(&*store, cluster, of, first).await.unwrap().entries, []);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuilt_controller_continues_and_the_old_one_ends() {
    let (folder, store) = (tempfile::tempdir().unwrap(), ottla_object_io::memory());
    let (old, new) = (folder.path().join("old"), folder.path().join("new"));
    let controller = start_archiving(options(&old), &store, INTERVAL).await;
    commit_many(&controller, 1, 20).await;
    let mut archived = whole_archive(&store, &controller).await;
    let cluster = controller.cluster_id();

    let line = ArchiveLine(1);
    assert_eq!((archived.line, archived.unused_line), (ArchiveLine(0), line));
    let writer = |line| LineWriter { store: store.clone(), cluster, line };
    let end = writer(archived.line).write_piece(archived.next, Vec::new()).await.unwrap();
    assert_eq!(end.entries, []);
    archived.append(CommandBody::AcceptLoss);
    let last = AppliedIndex(archived.next + ARCHIVE_INDEXES_SKIPPED);
    archived.state.skip_to(last);
    let node = BrokerId(1);
    let directory = EmptyDirectory::open(&LocalDisk::default(), &new, node).unwrap();
    let files = directory.write((node, 77), &archived.state).unwrap();
    writer(line).write_snapshot(&files.snapshots, &files.snapshot, 0).await.unwrap();
    let twice = writer(line).write_snapshot(&files.snapshots, &files.snapshot, 0).await;
    assert!(matches!(twice, Err(ArchiveError::Continued(_))), "{twice:?}");
    files.finish().unwrap();
    let used = EmptyDirectory::open(&LocalDisk::default(), &new, node).unwrap_err().to_string();
    assert!(used.contains("choose an empty --data-dir"), "{used}");

    // Its next write to the archive tells the old leader. A second command would race with that write.
    register(&controller.api(), 2).await;
    let reason = timeout(PATIENCE, controller.failed()).await.unwrap();
    assert!(reason.contains("was restored from its object store"), "{reason}");
    controller.stop().await;

    let controller = start_archiving(options(&new), &store, INTERVAL).await;
    assert_eq!(controller.cluster_id(), cluster);
    assert!(controller.digest().0 > last);
    commit_many(&controller, 3, 20).await;
    let archived = whole_archive(&store, &controller).await;
    assert_eq!((archived.line, archived.snapshot), (line, Some(last)));
    let digest = controller.digest().1;
    controller.stop().await;
    let (controller, after) = restarted(&new).await;
    assert_eq!(after, digest);
    controller.stop().await;

    // An old data directory learns of it at its next term.
    let controller = start_archiving(options(&old), &store, INTERVAL).await;
    timeout(PATIENCE, controller.failed()).await.unwrap();
    controller.stop().await;
}
