//! Inline flushes, and their extents: stored, counted, shown and released like all others, and moved.

use ottla_control_api::view::{Change, Extent, ExtentBytes, FlushPlace};
use ottla_control_api::{FindExtents, TimestampQuery};
use ottla_format::command::*;
use ottla_format::state::{EXTENT_INLINE_BYTES_MAX, LONG_INLINE_BYTES_MAX, StateRecord};
use ottla_model::*;

use super::fixture::*;
use crate::State;
use crate::limits::EXTENT_PAGE_INLINE_BYTES_MAX;
use crate::records::RecordDigest;
use crate::semantics::{EXTENT_INLINE_OVERHEAD_BYTES, INLINE_BYTES_MAX};

/// `records` records in `length` bytes, all with this timestamp.
fn batches(records: i32, length: usize, time: i64) -> InlineBatch {
    inline_batch(partition(1, 0), records, length, time)
}

/// The inline route is on.
fn enabled() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.apply(switch_inline(true));
    fixture
}

fn decide(fixture: &mut Fixture, flush: CommitInline) -> ObjectOutcome {
    match fixture.apply(CommandBody::CommitInline(flush)) {
        CommandReply::ObjectOutcomes(outcomes) if outcomes.len() == 1 => outcomes[0].clone(),
        other => panic!("{other:?}"),
    }
}

fn append(fixture: &mut Fixture, batch: InlineBatch) -> ObjectOutcome {
    decide(fixture, fixture.flush(vec![batch]))
}

fn committed(outcome: BatchOutcome) -> ObjectOutcome {
    ObjectOutcome::Committed([outcome].into())
}

/// A batch in an object with two records, then 61 bytes by value with three, then one in an object.
fn mixed() -> Fixture {
    let mut fixture = enabled();
    fixture.commit(vec![batch(partition(1, 0), 2, None)]);
    assert_eq!(append(&mut fixture, batches(3, 61, 9_000)), committed(appended(2)));
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    fixture
}

/// Moves these offsets of the first partition into one extent. Returns how many extents are in use.
fn move_range(fixture: &mut Fixture, (first, last): (i64, i64)) -> u32 {
    let acquire =
        AcquireLease { author: fixture.author, job: JobId::MOVE, nonce: Some(LeaseNonce(5)) };
    fixture.apply(CommandBody::AcquireLease(acquire));
    let extents = merged_pieces(partition(1, 0), (Offset(first), Offset(last)), 1);
    let of_merge = CommitMerge { level: 0, ..fixture.merge_command([], extents) };
    let refused = fixture.apply(CommandBody::CommitMove(of_merge.clone()));
    assert_eq!(refused, CommandReply::MergeCommitted(Err(Fenced)), "the merge's lease");
    let lease = fixture.state.lease(JobId::MOVE).unwrap().epoch;
    match fixture.apply(CommandBody::CommitMove(CommitMerge { lease, ..of_merge })) {
        CommandReply::MergeCommitted(Ok(MergeOutcome::Committed { extents })) => extents,
        other => panic!("{other:?}"),
    }
}

fn find(state: &State, from: i64, max_bytes: u64) -> Vec<std::sync::Arc<Extent>> {
    let find = FindExtents { partition: partition(1, 0), from: Offset(from), max_bytes };
    state.find_extents(&find).extents
}

#[test]
fn extents_by_value_have_offsets_like_others_and_are_found_by_each() {
    let fixture = mixed();
    let bounds = fixture.state.bounds(partition(1, 0)).unwrap();
    assert_eq!(bounds.high_watermark, Offset(6));
    let places: Vec<_> = find(&fixture.state, 0, u64::MAX)
        .iter()
        .map(|extent| (extent.base_offset.0, extent.last_offset.0, extent.length()))
        .collect();
    assert_eq!(places, [(0, 1, 100), (2, 4, 61), (5, 5, 100)]);
    for offset in 2..5 {
        let found = find(&fixture.state, offset, 61);
        assert_eq!(found.len(), 1, "their length counts");
        assert_eq!(found[0].bytes, ExtentBytes::Inline(vec![9_000_i64 as u8; 61].into()));
        assert_eq!(
            (found[0].flags, found[0].max_timestamp),
            (ExtentFlags::NONE, TimestampMs(9_000))
        );
    }
}

#[test]
fn extents_by_value_are_found_by_timestamp() {
    let fixture = mixed();
    let found = |query| {
        let page = fixture.state.find_timestamp(partition(1, 0), query);
        page.extents.first().map(|extent| extent.base_offset.0)
    };
    assert_eq!(found(TimestampQuery::AtOrAfter(TimestampMs(5_001))), Some(2));
    assert_eq!(found(TimestampQuery::AtOrAfter(TimestampMs(9_001))), None);
    assert_eq!(found(TimestampQuery::Max), Some(2));
}

#[test]
fn watchers_see_extents_by_value() {
    let mut fixture = enabled();
    let flush = fixture.flush(vec![batches(3, 61, 1), batches(1, 70, 2)]);
    let changes = fixture.changes_of(CommandBody::CommitInline(flush));
    let bounds = fixture.state.bounds(partition(1, 0)).unwrap();
    let extents = find(&fixture.state, 0, u64::MAX);
    assert_eq!(extents.len(), 2);
    let place = |index| FlushPlace { author: fixture.author, seq: ObjectSeq(0), index };
    let extents = (0..)
        .zip(extents)
        .map(|(index, extent)| Extent::clone(&extent).flushed_at(place(index)).into())
        .collect();
    assert_eq!(changes, [Change::Partition { partition: partition(1, 0), bounds, extents }]);
}

#[test]
fn a_flush_with_an_illegal_number_of_bytes_is_declined_whole() {
    for (level, most) in [(14, EXTENT_INLINE_BYTES_MAX), (15, LONG_INLINE_BYTES_MAX)] {
        let mut fixture = Fixture::at_level(level);
        fixture.apply(switch_inline(true));
        for length in [0, most + 1] {
            let flush = fixture.flush(vec![batches(1, 61, 0), batches(1, length, 0)]);
            assert_eq!(decide(&mut fixture, flush), ObjectOutcome::Abandoned);
        }
        let nowhere = inline_batch(partition(9, 0), 1, 61, 0);
        assert_eq!(append(&mut fixture, nowhere), committed(UNKNOWN));
        assert_eq!(append(&mut fixture, batches(1, most, 0)), committed(appended(0)));
        fixture.reload();
        assert_eq!(find(&fixture.state, 0, u64::MAX)[0].length(), most as u64);
    }
}

#[test]
fn flushes_are_declined_until_the_route_is_turned_on_and_stay_declined() {
    let mut fixture = Fixture::new();
    let flush = fixture.flush(vec![batches(1, 61, 0)]);
    assert_eq!(decide(&mut fixture, flush.clone()), ObjectOutcome::Abandoned);
    fixture.apply(switch_inline(true));
    assert_eq!(
        decide(&mut fixture, flush),
        ObjectOutcome::Abandoned,
        "its batches are in an object"
    );
    assert_eq!(append(&mut fixture, batches(1, 61, 0)), committed(appended(0)));
}

#[test]
fn a_repeated_flush_gets_its_outcome_and_a_late_or_fenced_one_stores_nothing() {
    let mut fixture = enabled();
    let first = fixture.flush(vec![batches(1, 61, 0)]);
    assert_eq!(decide(&mut fixture, first.clone()), committed(appended(0)));
    fixture.reload();
    let emptied = CommitInline { batches: Vec::new(), ..first.clone() };
    for again in [first.clone(), emptied] {
        assert_eq!(decide(&mut fixture, again), committed(appended(0)));
    }
    append(&mut fixture, batches(1, 61, 0));
    assert_eq!(decide(&mut fixture, first), ObjectOutcome::BelowFrontier);
    let next = fixture.flush(vec![batches(1, 61, 0)]);
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    assert_eq!(decide(&mut fixture, next), ObjectOutcome::Fenced);
    assert_eq!(fixture.state.size().inline_extents, 2);
}

#[test]
fn a_producers_sequence_holds_across_both_routes() {
    let mut fixture = enabled();
    let inline = |sequence| InlineBatch { producer: producer(7, 0, sequence), ..batches(1, 61, 0) };
    let in_object = |sequence| batch(partition(1, 0), 1, producer(7, 0, sequence));
    assert_eq!(fixture.commit(vec![in_object(0)]), [appended(0)]);
    assert_eq!(append(&mut fixture, inline(0)), committed(duplicate(0)));
    assert_eq!(append(&mut fixture, inline(2)), committed(OUT_OF_ORDER));
    assert_eq!(append(&mut fixture, inline(1)), committed(appended(1)));
    assert_eq!(fixture.commit(vec![in_object(1), in_object(2)]), [duplicate(1), appended(2)]);
}

#[test]
fn the_state_declines_flushes_at_its_bound_until_a_move() {
    let mut fixture = enabled();
    let largest = batches(1, EXTENT_INLINE_BYTES_MAX, 0);
    let most = INLINE_BYTES_MAX as usize / (EXTENT_INLINE_BYTES_MAX + EXTENT_INLINE_OVERHEAD_BYTES);
    let flush = |fixture: &mut Fixture, count| {
        let flush = CommandBody::CommitInline(fixture.flush(vec![largest.clone(); count]));
        fixture.apply_unchecked(flush)
            != CommandReply::ObjectOutcomes(vec![ObjectOutcome::Abandoned])
    };
    assert!(flush(&mut fixture, most));
    assert!(!flush(&mut fixture, 1));
    assert_eq!(move_range(&mut fixture, (0, 0)), 1);
    assert!(flush(&mut fixture, 1));
}

#[test]
fn a_move_replaces_inline_extents_only_and_a_merge_joins_them_with_their_neighbours() {
    let mut fixture = mixed();
    assert_eq!(move_range(&mut fixture, (2, 5)), 0, "offset 5 is in an object");
    assert_eq!(move_range(&mut fixture, (2, 4)), 1);
    assert_eq!(move_range(&mut fixture, (2, 4)), 0, "it is moved");
    assert_eq!((fixture.state.size().inline_bytes, fixture.state.size().inline_extents), (0, 0));
    let inputs: Vec<u64> =
        find(&fixture.state, 0, u64::MAX).iter().map(|e| e.object().unwrap().id.0).collect();
    assert_eq!(inputs, [0, 3, 1]);
    let whole = merged_pieces(partition(1, 0), (Offset(0), Offset(5)), 1);
    assert_eq!(fixture.merge([0, 1, 3], whole), 1);
}

#[test]
fn a_move_replaces_scattered_extents_and_keeps_those_between_them() {
    // Odd offsets are inline, in more than one chunk.
    let scattered = || {
        let mut fixture = enabled();
        for _ in 0..200 {
            fixture.commit_unchecked(vec![batch(partition(1, 0), 1, None)]);
            fixture
                .apply_unchecked(CommandBody::CommitInline(fixture.flush(vec![batches(1, 61, 0)])));
        }
        fixture
    };
    for (log_start, moved_before) in [(0, 399), (1, 399), (100, 399), (0, 201)] {
        let mut fixture = scattered();
        fixture.trim(partition(1, 0), log_start).unwrap();
        assert_eq!(move_range(&mut fixture, (moved_before, moved_before)), 1);
        let piece = |offset| merged_pieces(partition(1, 0), (Offset(offset), Offset(offset)), 1);
        let extents = (1..398).step_by(2).flat_map(piece).collect();
        let lease = fixture.state.lease(JobId::MOVE).unwrap().epoch;
        let command = CommitMerge { lease, level: 0, ..fixture.merge_command([], extents) };
        let inline = fixture.state.size().inline_extents as u32;
        let left = u32::from(moved_before != 399);
        let outcome = MergeOutcome::Committed { extents: inline - left };
        assert_eq!(
            fixture.apply(CommandBody::CommitMove(command)),
            CommandReply::MergeCommitted(Ok(outcome))
        );
        assert_eq!(fixture.state.size().inline_extents as u32, left);
        assert_eq!(find(&fixture.state, log_start, u64::MAX).len() as i64, 400 - log_start);
    }
}

#[test]
fn pages_of_inline_extents_follow_each_other_by_partition_and_offset() {
    let mut fixture = mixed();
    append(&mut fixture, inline_batch(partition(1, 1), 1, 80, 0));
    append(&mut fixture, batches(1, 70, 0));
    fixture.reload();
    let page = |after, bytes_max| {
        let page = fixture.state.inline_extents(after, bytes_max);
        (page.extents.iter().map(|extent| extent.bytes.len()).collect::<Vec<_>>(), page.has_more)
    };
    assert_eq!(page(None, 0), (vec![], true));
    assert_eq!(page(None, 1), (vec![61], true));
    assert_eq!(page(Some((partition(1, 0), Offset(2))), u64::MAX), (vec![70, 80], false));
    assert_eq!(page(Some((partition(1, 1), Offset(0))), 0), (vec![], false));
}

#[test]
fn a_page_of_extents_has_a_bound_for_bytes_by_value() {
    let mut fixture = enabled();
    let most = EXTENT_PAGE_INLINE_BYTES_MAX as usize / EXTENT_INLINE_BYTES_MAX;
    for _ in 0..most + 5 {
        append(&mut fixture, batches(1, EXTENT_INLINE_BYTES_MAX, 0));
    }
    assert_eq!(find(&fixture.state, 0, u64::MAX).len(), most);
    assert_eq!(find(&fixture.state, most as i64, u64::MAX).len(), 5);
}

#[test]
fn bytes_by_value_count_in_the_size_until_they_are_released() {
    let mut fixture = mixed();
    let inline = |state: &State| state.size().inline_bytes;
    let with = fixture.state.size();
    assert_eq!(with.inline_bytes, 61);
    append(&mut fixture, batches(1, 1_000, 0));
    assert_eq!(inline(&fixture.state), 1_061);
    assert!(fixture.state.size().bytes() >= with.bytes() + 1_000);

    fixture.trim(partition(1, 0), 4).unwrap();
    assert_eq!(inline(&fixture.state), 1_061, "the log start lies in the first");
    fixture.trim(partition(1, 0), 5).unwrap();
    fixture.state.check().unwrap();
    assert_eq!(inline(&fixture.state), 1_000);
    fixture.delete_topic(1);
    assert_eq!(inline(&fixture.state), 0);
}

#[test]
fn extents_by_value_keep_no_object_alive() {
    let mut fixture = mixed();
    fixture.trim(partition(1, 0), 2).unwrap();
    fixture.state.check().unwrap();
    let condemned = fixture.state.condemned(TimestampMs(i64::MAX), 10);
    assert_eq!(condemned.due.len(), 1);
}

#[test]
fn a_copy_keeps_its_bytes_by_value_when_the_state_changes() {
    let mut fixture = mixed();
    let copy = fixture.state.clone();
    let shown = find(&copy, 0, u64::MAX);
    fixture.delete_topic(1);
    copy.check().unwrap();
    assert_eq!(find(&copy, 0, u64::MAX), shown);
}

#[test]
fn records_hold_bytes_by_value_and_the_digest_covers_each() {
    let fixture = mixed();
    let state = &fixture.state;
    let loaded = State::from_records(state.identity(), state.records()).unwrap();
    loaded.check().unwrap();
    assert_eq!(find(&loaded, 0, u64::MAX), find(state, 0, u64::MAX));
    let mut of_records = RecordDigest::default();
    for (key, value) in state.records() {
        of_records.add(&StateRecord::decode(&key, &value).unwrap());
    }
    assert_eq!(of_records.sum(), state.digest());

    let digest_with = |batches: InlineBatch| {
        let mut fixture = enabled();
        append(&mut fixture, batches);
        fixture.state.digest()
    };
    let mut changed = batches(3, 61, 9);
    let mut bytes = changed.bytes.carried().unwrap().to_vec();
    bytes[60] ^= 1;
    changed.bytes = bytes.into();
    assert_ne!(digest_with(batches(3, 61, 9)), digest_with(changed));
}

#[test]
fn flushes_in_flight_are_decided_in_order_and_keep_their_outcomes() {
    let mut fixture = enabled();
    let first = fixture.flush(vec![batches(1, 61, 0)]);
    let behind = |follows: u8| CommitInline {
        seq: ottla_model::ObjectSeq(first.seq.0 + u64::from(follows)),
        follows,
        ..first.clone()
    };
    assert_eq!(decide(&mut fixture, behind(1)), ObjectOutcome::NotYet { next: first.seq });
    assert_eq!(decide(&mut fixture, behind(0)), committed(appended(0)));
    assert_eq!(decide(&mut fixture, behind(2)), ObjectOutcome::NotYet { next: first.seq.next() });
    assert_eq!(decide(&mut fixture, behind(1)), committed(appended(1)));
    let emptied = CommitInline { batches: Vec::new(), ..behind(2) };
    assert_eq!(decide(&mut fixture, emptied), ObjectOutcome::Abandoned);
    assert_eq!(decide(&mut fixture, behind(3)), ObjectOutcome::Abandoned, "as its predecessor");
    fixture.reload();
    let repeated = [0, 1, 2, 3].map(|follows| decide(&mut fixture, behind(follows)));
    let declined = ObjectOutcome::Abandoned;
    let stored = [0, 1].map(|offset| committed(appended(offset)));
    assert_eq!(repeated[..], [stored, [declined.clone(), declined]].concat());
    assert_eq!(append(&mut fixture, batches(1, 61, 0)), committed(appended(2)));
    assert_eq!(decide(&mut fixture, behind(3)), ObjectOutcome::BelowFrontier);
}
