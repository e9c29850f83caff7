use ottla_model::AppliedIndex;

use super::*;

const CLUSTER: ClusterId = ClusterId(1);

fn listed(key: String) -> ListedObject {
    ListedObject { key, size: 10, modified_ms: 0 }
}

/// An archive with these pieces, and these snapshots: line, applied index, how many parts of two.
fn listing(pieces: &[(u32, u64)], snapshots: &[(u32, u64, u32)]) -> ArchiveListing {
    let pieces = pieces
        .iter()
        .map(|(line, first)| listed(keys::archived_log(CLUSTER, ArchiveLine(*line), *first)));
    let parts = snapshots.iter().flat_map(|(line, applied, parts)| {
        let (line, applied) = (ArchiveLine(*line), AppliedIndex(*applied));
        let snapshot = ArchivedSnapshot { line, applied, upload: 7, parts: 2 };
        (0..*parts).map(move |part| listed(keys::archived_snapshot(CLUSTER, &snapshot, part)))
    });
    let (pieces, parts): (Vec<_>, Vec<_>) = (pieces.collect(), parts.collect());
    ArchiveListing::new(CLUSTER, &pieces, &parts)
}

#[test]
fn a_line_counts_once_it_has_a_whole_snapshot() {
    assert_eq!(listing(&[], &[]).newest_line(), None);
    assert_eq!(listing(&[], &[]).unused_line(), ArchiveLine(0));
    let new = listing(&[(0, 0)], &[]);
    assert_eq!((new.newest_line(), new.unused_line()), (Some(ArchiveLine(0)), ArchiveLine(1)));
    let cut_off = listing(&[(0, 0)], &[(1, 100, 1)]);
    assert_eq!(cut_off.newest_line(), Some(ArchiveLine(0)));
    assert_eq!(cut_off.unused_line(), ArchiveLine(2));
    assert_eq!(listing(&[(0, 0)], &[(1, 100, 2)]).newest_line(), Some(ArchiveLine(1)));
}

#[test]
fn a_restore_reads_the_piece_with_the_next_entry_and_all_later_ones() {
    let listing = listing(&[(0, 0), (0, 10), (0, 20), (1, 15)], &[(0, 12, 2)]);
    let line = ArchiveLine(0);
    assert_eq!(listing.pieces_from(line, 0), [0, 10, 20]);
    assert_eq!(listing.pieces_from(line, 13), [10, 20]);
    assert_eq!(listing.pieces_from(line, 20), [20]);
    assert_eq!(listing.tail(line), LogTail { pieces: 2, bytes: 20, snapshot_bytes: 20 });
    assert_eq!(listing.last_piece(line), Some(20));
}

#[test]
fn two_snapshots_stay_with_the_log_between_them_and_the_end_of_older_lines() {
    let pieces = [(0, 0), (0, 10), (0, 20), (1, 100), (1, 110), (1, 120), (1, 130)];
    let snapshots = [(0, 12, 2), (1, 99, 2), (1, 115, 2), (1, 125, 1), (1, 131, 2)];
    let all = listing(&pieces, &snapshots);
    let unneeded = all.unneeded(CLUSTER, ArchiveLine(1), Duration::ZERO);
    let of_line = |line: u32, firsts: &[u64]| -> Vec<String> {
        firsts.iter().map(|at| keys::archived_log(CLUSTER, ArchiveLine(line), *at)).collect()
    };
    let pieces: Vec<_> = unneeded.iter().filter(|key| key.contains("/log/")).cloned().collect();
    assert_eq!(pieces, [of_line(0, &[0, 10]), of_line(1, &[100])].concat());
    assert_eq!(unneeded.len() - pieces.len(), 4, "two snapshots of two parts: {unneeded:?}");
    let one = listing(&[(0, 0), (0, 10)], &[(0, 12, 2)]);
    assert_eq!(one.unneeded(CLUSTER, ArchiveLine(0), Duration::ZERO), [] as [String; 0]);
}

#[test]
fn every_end_of_an_older_line_stays() {
    let line = ArchiveLine(0);
    let piece = |first, bytes| {
        let key = keys::archived_log(CLUSTER, line, first);
        ListedObject { key, size: bytes, modified_ms: 0 }
    };
    let end = ARCHIVE_HEADER_BYTES as u64;
    let pieces = [piece(0, end + 1), piece(10, end + 1), piece(20, end), piece(25, end)];
    let snapshot = |applied| {
        let (line, applied) = (ArchiveLine(1), AppliedIndex(applied));
        let snapshot = ArchivedSnapshot { line, applied, upload: 7, parts: 1 };
        listed(keys::archived_snapshot(CLUSTER, &snapshot, 0))
    };
    let all = ArchiveListing::new(CLUSTER, &pieces, &[snapshot(99), snapshot(110)]);
    let unneeded = all.unneeded(CLUSTER, ArchiveLine(1), Duration::ZERO);
    assert_eq!(unneeded, [0, 10].map(|first| keys::archived_log(CLUSTER, line, first)));
}

#[test]
fn a_line_begins_with_its_oldest_object_and_the_first_one_has_no_begin() {
    let mut parts = Vec::new();
    for (line, part, modified_ms) in [(0, 0, 10), (1, 0, 30), (1, 1, 40)] {
        let (line, applied) = (ArchiveLine(line), AppliedIndex(9));
        let snapshot = ArchivedSnapshot { line, applied, upload: 7, parts: 2 };
        let key = keys::archived_snapshot(CLUSTER, &snapshot, part);
        parts.push(ListedObject { key, size: 10, modified_ms });
    }
    let key = keys::archived_log(CLUSTER, ArchiveLine(1), 10);
    let piece = ListedObject { key, size: 90, modified_ms: 50 };
    let listing = ArchiveListing::new(CLUSTER, &[piece], &parts);
    let begins = [0, 1, 2].map(|line| listing.line_begin(ArchiveLine(line)));
    assert_eq!(begins, [None, Some(TimestampMs(30)), None]);
}

/// Pieces at 0, 10, 20 and so on, and a snapshot behind every third one.
fn written_in_order() -> ArchiveListing {
    in_order(12, 3)
}

/// Pieces at 0, 10, 20 and so on up to the last one, and a snapshot behind every `apart` of them, each written
/// at the time of its first or last entry.
fn in_order(last: u64, apart: u64) -> ArchiveListing {
    let piece = |first: u64| {
        let key = keys::archived_log(CLUSTER, ArchiveLine(0), first);
        ListedObject { key, size: 10, modified_ms: first as i64 }
    };
    let snapshot = |applied: u64| {
        let snapshot = ArchivedSnapshot {
            line: ArchiveLine(0),
            applied: AppliedIndex(applied),
            upload: 7,
            parts: 1,
        };
        let key = keys::archived_snapshot(CLUSTER, &snapshot, 0);
        ListedObject { key, size: 10, modified_ms: applied as i64 }
    };
    let pieces: Vec<_> = (0..=last).map(|piece_at| piece(piece_at * 10)).collect();
    let snapshots = (1..=last / apart).map(|at| snapshot(at * apart * 10 - 1));
    let snapshots: Vec<_> = snapshots.collect();
    ArchiveListing::new(CLUSTER, &pieces, &snapshots)
}

#[test]
fn an_archive_is_read_as_it_was_at_a_time() {
    let line = ArchiveLine(0);
    let then = written_in_order().at(TimestampMs(75));
    assert_eq!(then.snapshots(line).next().map(|snapshot| snapshot.applied.0), Some(59));
    assert_eq!(then.pieces_from(line, 60), [60, 70]);
    assert_eq!(then.written(), TimestampMs(70));
    assert_eq!(written_in_order().begin(), Some(TimestampMs(0)));
    assert_eq!(written_in_order().at(TimestampMs(-1)).newest_line(), None);
}

#[test]
fn only_entries_and_whole_snapshots_tell_the_time_of_a_line() {
    let line = ArchiveLine(1);
    let piece = |first, bytes, modified_ms| {
        let key = keys::archived_log(CLUSTER, line, first);
        ListedObject { key, size: bytes, modified_ms }
    };
    let part = |part, modified_ms| {
        let snapshot = ArchivedSnapshot { line, applied: AppliedIndex(9), upload: 0, parts: 2 };
        let key = keys::archived_snapshot(CLUSTER, &snapshot, part);
        ListedObject { key, size: 10, modified_ms }
    };
    let written = |pieces: &[ListedObject], parts: &[ListedObject]| {
        ArchiveListing::new(CLUSTER, pieces, parts).log_written(line).0
    };
    let end = piece(20, ARCHIVE_HEADER_BYTES as u64, 90);
    assert_eq!(written(&[piece(10, 81, 50), end.clone()], &[part(0, 60), part(1, 61)]), 50);
    assert_eq!(written(std::slice::from_ref(&end), &[part(0, 60), part(1, 61)]), 61);
    assert_eq!(written(&[end], &[part(0, 60)]), 0);
}

#[test]
fn every_state_of_the_time_that_is_kept_stays_in_the_archive() {
    let all = written_in_order();
    for (kept, first_left) in [(0, 90), (31, 90), (32, 60), (61, 60), (62, 30), (92, 0)] {
        let unneeded = all.unneeded(CLUSTER, ArchiveLine(0), Duration::from_millis(kept));
        let first = (0..=12)
            .map(|at| at * 10)
            .find(|at| !unneeded.contains(&keys::archived_log(CLUSTER, ArchiveLine(0), *at)));
        assert_eq!(first, Some(first_left), "{kept} ms: {unneeded:?}");
    }
}

/// The snapshots that stay in an archive with one every 10 ms, for ten seconds.
fn snapshots_left(kept_ms: u64) -> Vec<u64> {
    let (all, line) = (in_order(1_000, 1), ArchiveLine(0));
    let kept = Duration::from_millis(kept_ms);
    let (unneeded, crowded) = (all.unneeded(CLUSTER, line, kept), all.crowded(line, kept));
    let is_left = |snapshot: &&ArchivedSnapshot| {
        !crowded.contains(snapshot)
            && !unneeded.contains(&keys::archived_snapshot(CLUSTER, snapshot, 0))
    };
    all.snapshots(line).filter(is_left).map(|snapshot| snapshot.applied.0).collect()
}

#[test]
fn of_many_snapshots_in_the_time_that_is_kept_only_some_stay() {
    let left = snapshots_left(2_400);
    assert_eq!((left[0], left[1], left.last()), (9_999, 9_989, Some(&7_599)), "{left:?}");
    assert!((20..=27).contains(&left.len()), "{left:?}");
    assert!(left.windows(2).all(|pair| pair[0] - pair[1] <= 110), "{left:?}");
    // The archive is younger than the time.
    assert_eq!(snapshots_left(1_000_000), [9_999, 9_989, 9]);
}

#[test]
fn the_start_of_an_archive_waits_for_older_lines() {
    let start = |pieces, snapshots| listing(pieces, snapshots).start(ArchiveLine(1)).0;
    assert_eq!(start(&[(1, 110)], &[(1, 115, 2)]), 110);
    assert_eq!(start(&[(1, 110)], &[(1, 99, 1), (1, 115, 2)]), 99);
    assert_eq!(start(&[(0, 20), (1, 110)], &[(1, 115, 2)]), 0, "its last piece has entries");
    assert_eq!(start(&[(0, 10), (0, 20), (1, 110)], &[(1, 115, 2)]), 0);
    assert_eq!(start(&[(0, 20), (1, 110)], &[(0, 12, 2), (1, 115, 2)]), 0);
}

#[test]
fn a_large_snapshot_is_written_again_after_as_many_bytes_of_log() {
    let snapshot_bytes = 2 * ARCHIVE_TAIL_BYTES_MAX;
    let tail = LogTail { pieces: 100, bytes: ARCHIVE_TAIL_BYTES_MAX, snapshot_bytes };
    assert!(!tail.is_long(100));
    assert!(LogTail { snapshot_bytes: 1, ..tail }.is_long(1_000));
    assert!(LogTail { bytes: snapshot_bytes, ..tail }.is_long(100));
    assert!(LogTail { pieces: 200, ..tail }.is_long(100));
}

#[test]
fn the_newest_whole_backup_never_expires() {
    let backups = listing(&[], &[(0, 12, 2), (1, 99, 1), (1, 115, 2), (1, 125, 1)]);
    let expired =
        |kept| backups.expired_snapshots(kept).map(|old| old.applied.0).collect::<Vec<_>>();
    assert_eq!(expired(Duration::ZERO), [12, 99]);
    assert!(expired(Duration::from_secs(1)).is_empty());
}

#[test]
fn the_time_of_the_last_pieces_needs_so_many() {
    let piece = |first: u64| ListedObject {
        modified_ms: (1_000 * first).try_into().unwrap(),
        ..listed(keys::archived_log(CLUSTER, ArchiveLine(0), first))
    };
    let listing = ArchiveListing::new(CLUSTER, &[1, 3, 7].map(piece), &[]);
    let seconds = [0, 1, 2, 3, 4].map(|count| Some(listing.time_of_last(count)?.as_secs()));
    assert_eq!(seconds, [None, Some(0), Some(4), Some(6), None]);
}
