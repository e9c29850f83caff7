//! A start with damaged files: it rebuilds them where it can, and fails where acknowledged entries
//! would be lost. A node with a state that breaks a promise stops.

use std::time::Duration;

use ottla_format::raft_entry::{Entry, EntryContent, LogId};
use ottla_format::raft_log::{LogFrame, SEGMENT_HEADER_BYTES, SegmentHeader};

use tokio::time::timeout;

use super::harness::{
    KilledController, PARTITION, commit, commit_many, copy_tree, last_segment, options, register,
    restarted, run_and_kill, start,
};
use crate::controller::StartError;

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupted_checkpoint_is_rebuilt() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    commit_many(&controller, 1, 30).await;
    let digest = controller.digest().1;
    controller.stop().await;
    let checkpoint = folder.path().join("controller/checkpoint");
    for entry in std::fs::read_dir(&checkpoint).unwrap() {
        let path = entry.unwrap().path();
        if path.is_file() {
            let mut bytes = std::fs::read(&path).unwrap();
            let step = (bytes.len() / 50).max(1);
            for at in (0..bytes.len()).step_by(step) {
                bytes[at] ^= 0x55;
            }
            std::fs::write(&path, bytes).unwrap();
        }
    }
    let (controller, after) = restarted(folder.path()).await;
    assert_eq!(after, digest);
    controller.stop().await;
}

/// The length of a segment's frames, and the bytes that a further entry appends to them.
fn next_frame(segment: &[u8]) -> (usize, Vec<u8>) {
    let start = SegmentHeader::decode(segment).unwrap().start;
    let (mut at, mut last, mut synced) = (SEGMENT_HEADER_BYTES, None, 0);
    while segment[at..].iter().any(|byte| *byte != 0) {
        let (header, frame, length) = LogFrame::decode(&segment[at..], start + at as u64).unwrap();
        if let LogFrame::Entry(entry) = frame {
            last = Some(entry.id);
        }
        synced = header.synced;
        at += length;
    }
    let last = last.unwrap();
    let id = LogId { index: last.index + 1, ..last };
    let mut out = Vec::new();
    LogFrame::Entry(Entry { id, payload: EntryContent::Blank }).encode(
        start + at as u64,
        synced,
        &mut out,
    );
    (at, out)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tail_torn_at_any_byte_is_dropped_and_all_that_was_acknowledged_is_there() {
    let KilledController { folder: _folder, data_dir, digest, .. } = run_and_kill(false).await;
    std::fs::remove_dir_all(data_dir.join("controller/checkpoint")).unwrap();
    let segment = last_segment(&data_dir);
    let whole = std::fs::read(&segment).unwrap();
    let (frames, next) = next_frame(&whole);
    let garbage: Vec<u8> = (0..5_000u32).map(|at| at as u8).collect();
    let tails = (0..=next.len()).map(|cut| &next[..cut]).chain([garbage.as_slice()]);
    for (at, tail) in tails.enumerate() {
        // Every other one has replaced the zeros that the journal writes ahead.
        let zeros = vec![0; at % 2 * 500];
        std::fs::write(&segment, [&whole[..frames], tail, &zeros].concat()).unwrap();
        let copy = data_dir.with_extension(format!("torn{at}"));
        copy_tree(&data_dir, &copy);
        let (controller, after) = restarted(&copy).await;
        assert_eq!(after, digest, "a tail of {} bytes", tail.len());
        controller.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flipped_bit_in_the_middle_of_the_log_is_refused() {
    let KilledController { folder: _folder, data_dir, .. } = run_and_kill(false).await;
    std::fs::remove_dir_all(data_dir.join("controller/checkpoint")).unwrap();
    let first = data_dir.join("controller/raft").join(format!("{:016x}.log", 0));
    let mut bytes = std::fs::read(&first).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&first, bytes).unwrap();
    let error = start(options(&data_dir)).await.unwrap_err();
    assert!(matches!(error, StartError::Log(_)));
    let error = error.to_string();
    assert!(error.contains("0000000000000000.log is damaged at byte"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_cut_below_the_checkpoint_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    commit_many(&controller, 1, 30).await;
    controller.stop().await;
    let segment = last_segment(folder.path());
    let bytes = std::fs::read(&segment).unwrap();
    std::fs::write(&segment, &bytes[..bytes.len() / 2]).unwrap();
    let error = start(options(folder.path())).await.unwrap_err().to_string();
    assert!(error.contains("damaged"), "{error}");
}

/// Otherwise the entries that were acknowledged after the snapshot would be lost silently.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_log_is_refused_although_a_snapshot_is_there() {
    for vote_is_left in [false, true] {
        let KilledController { folder: _folder, data_dir, .. } = run_and_kill(true).await;
        // A checkpoint is ahead of the snapshot, and would prevent the start by itself.
        std::fs::remove_dir_all(data_dir.join("controller/checkpoint")).unwrap();
        let raft = data_dir.join("controller/raft");
        let vote = std::fs::read(raft.join("vote")).unwrap();
        std::fs::remove_dir_all(&raft).unwrap();
        if vote_is_left {
            std::fs::create_dir(&raft).unwrap();
            std::fs::write(raft.join("vote"), vote).unwrap();
        }
        let error = start(options(&data_dir)).await.unwrap_err().to_string();
        assert!(error.contains("missing"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_promise_of_the_state_ends_the_node_without_another_answer() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    commit_many(&controller, 1, 30).await;
    let (api, digest) = (controller.api(), controller.digest());
    let author = register(&api, 2).await.author;
    controller.break_an_invariant(PARTITION);
    let commit = tokio::spawn(async move { api.commit_objects(commit(author, 0, 0)).await });
    let reason =
        timeout(Duration::from_secs(60), controller.failed()).await.expect("it is noticed");
    // Another task may be the first to end: all that read this state do.
    assert!(reason.ends_with("failed; see the log above"), "{reason}");
    timeout(Duration::from_secs(60), controller.stop()).await.expect("stops");
    assert!(!matches!(commit.await, Ok(Ok(_))), "an answer from a broken state");

    // The wrong state in memory was not written to a checkpoint. The log still leads to the right one.
    let controller = start(options(folder.path())).await.unwrap();
    assert!(controller.digest().0 >= digest.0);
    assert_eq!(controller.state().check(), Ok(()));
    let log_end = controller.state().bounds(PARTITION).unwrap().high_watermark;
    assert_eq!(log_end.0, 310, "30 objects and the one of the commit, each of ten records");
    controller.stop().await;
}
