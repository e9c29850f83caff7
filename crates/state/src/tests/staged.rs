//! Staged extents, and their replacement by uploads and by inline extents.

use ottla_control_api::view::ExtentBytes;
use ottla_control_api::{FindExtents, ObjectStanding};
use ottla_format::checksum::crc32c_of;
use ottla_format::command::*;
use ottla_format::staged::upload_seq;
use ottla_model::*;

use super::fixture::*;
use crate::{LaterCommand, State};

const LENGTH: usize = 100;

fn enabled() -> Fixture {
    let mut fixture = Fixture::at_level(16);
    fixture.apply(switch_inline(true));
    fixture
}

fn bytes_at(offset: i64) -> Vec<u8> {
    vec![offset as u8; LENGTH]
}

/// Commits a flush of one staged batch with two records, and returns its number.
fn stage(fixture: &mut Fixture) -> ObjectSeq {
    let offset = fixture.state.bounds(partition(1, 0)).unwrap().high_watermark.0;
    let bytes =
        BatchBytes::Staged { length: LENGTH as u32, checksum: crc32c_of(&bytes_at(offset)) };
    let flush =
        fixture.flush(vec![InlineBatch { bytes, ..inline_batch(partition(1, 0), 2, 1, offset) }]);
    let seq = flush.seq;
    let reply =
        fixture.apply(CommandBody::CommitInline(CommitInline { holders: vec![1, 2], ..flush }));
    let outcome = ObjectOutcome::Committed([appended(offset)].into());
    assert_eq!(reply, CommandReply::ObjectOutcomes(vec![outcome]));
    seq
}

/// An object with the batches at these offsets, one behind the other.
fn upload(fixture: &Fixture, last_flush: ObjectSeq, offsets: &[i64]) -> CommandBody {
    let batches = offsets.iter().zip(0..).map(|(offset, at)| UploadedBatch {
        partition: partition(1, 0),
        base_offset: Offset(*offset),
        position: BytePosition(60 + at * LENGTH as u64),
    });
    let batches = batches.collect();
    let author = fixture.author;
    CommandBody::CommitUpload(CommitUpload {
        author,
        last_flush,
        attempt: Attempt(0),
        size: 9_000,
        batches,
    })
}

fn unstage(offset: i64, bytes: Option<Vec<u8>>) -> CommandBody {
    let bytes = bytes.map(Into::into);
    CommandBody::UnstageBatches(vec![UnstagedBatch {
        partition: partition(1, 0),
        base_offset: Offset(offset),
        bytes,
    }])
}

/// The extents of the first partition, as text.
fn extents(state: &State) -> Vec<String> {
    let find = FindExtents { partition: partition(1, 0), from: Offset(0), max_bytes: u64::MAX };
    let found = state.find_extents(&find).extents;
    let texts = found.iter().map(|extent| {
        let place = match &extent.bytes {
            ExtentBytes::Object(range) => {
                format!("object {} at {}", range.object.id, range.position.0)
            }
            ExtentBytes::Staged(_) => "staged".to_owned(),
            ExtentBytes::Inline(_) | ExtentBytes::Flushed(..) => "inline".to_owned(),
        };
        format!("{}-{} {} {place}", extent.base_offset, extent.last_offset, extent.length())
    });
    texts.collect()
}

fn standing(fixture: &Fixture, last_flush: ObjectSeq, attempt: u32) -> ObjectStanding {
    let name =
        ObjectName::wal(fixture.author, ProcessNonce(11), upload_seq(last_flush), Attempt(attempt));
    fixture.state.standings(&[name])[0]
}

/// Offsets 0 to 3 and 6 to 7 are uploaded, 4 to 5 are inline, 8 to 9 unstaged, 10 to 11 lost, and 12 to 13 staged.
fn in_all_places() -> Fixture {
    let mut fixture = enabled();
    stage(&mut fixture);
    stage(&mut fixture);
    fixture.apply(CommandBody::CommitInline(fixture.flush(vec![inline_batch(
        partition(1, 0),
        2,
        70,
        4,
    )])));
    let last = stage(&mut fixture);
    (0..3).for_each(|_| _ = stage(&mut fixture));
    fixture.reload();
    fixture.apply(upload(&fixture, last, &[0, 2, 6]));
    fixture.apply(unstage(8, Some(bytes_at(8))));
    fixture.apply(unstage(10, None));
    fixture
}

pub(super) fn staging_log() -> Vec<Command> {
    let mut fixture = in_all_places();
    fixture.trim(partition(1, 0), 14).unwrap();
    fixture.log
}

#[test]
fn an_upload_joins_neighbours_and_the_log_takes_the_rest() {
    let mut fixture = in_all_places();
    let expected = [
        "0-3 200 object 0 at 60",
        "4-5 70 inline",
        "6-7 100 object 0 at 260",
        "8-9 100 inline",
        "10-11 61 inline",
        "12-13 100 staged",
    ];
    assert_eq!(extents(&fixture.state), expected);
    let moved = fixture.state.inline_extents(None, u64::MAX).extents;
    assert_eq!(moved.iter().map(|extent| extent.base_offset.0).collect::<Vec<_>>(), [4, 8, 10]);
    assert_eq!(fixture.state.unstaged_since(), None);
    fixture.delete_topic(1);
    fixture.reload();
    assert_eq!(fixture.state.unstaged_since(), Some(fixture.state.applied()));
}

#[test]
fn other_bytes_other_authors_and_repetitions_change_nothing() {
    let mut fixture = enabled();
    let first = stage(&mut fixture);
    let second = stage(&mut fixture);
    fixture.apply(CommandBody::RegisterBroker(register_with_level(2, 22, 16)));
    let CommandBody::CommitUpload(own) = upload(&fixture, second, &[0, 2]) else { panic!() };
    let author = BrokerAuthor { broker: BrokerId(2), epoch: BrokerEpoch(2) };
    fixture.apply(CommandBody::CommitUpload(CommitUpload { author, ..own.clone() }));
    fixture.apply(CommandBody::CommitUpload(CommitUpload { size: 100, ..own }));
    fixture.apply(upload(&fixture, first, &[2]));
    fixture.apply(unstage(0, Some(bytes_at(1))));
    fixture.apply(unstage(1, None));
    assert_eq!(extents(&fixture.state), ["0-1 100 staged", "2-3 100 staged"]);
    for _ in 0..2 {
        fixture.apply(unstage(0, Some(bytes_at(0))));
        fixture.apply(upload(&fixture, second, &[0, 2]));
        fixture.apply(unstage(2, None));
        assert_eq!(extents(&fixture.state), ["0-1 100 inline", "2-3 100 object 0 at 160"]);
    }
    assert_eq!(fixture.state.objects().len(), 1);
}

#[test]
fn an_extent_with_the_log_start_in_it_is_replaced_too() {
    for is_uploaded in [true, false] {
        let mut fixture = enabled();
        stage(&mut fixture);
        let last = stage(&mut fixture);
        fixture.trim(partition(1, 0), 3).unwrap();
        fixture.apply(if is_uploaded {
            upload(&fixture, last, &[0, 2])
        } else {
            unstage(2, Some(bytes_at(2)))
        });
        let expected = if is_uploaded { "2-3 100 object 0 at 160" } else { "2-3 100 inline" };
        assert_eq!(extents(&fixture.state), [expected]);
    }
}

#[test]
fn an_upload_is_an_orphan_once_it_cannot_replace_anything() {
    let mut fixture = enabled();
    assert_eq!(standing(&fixture, ObjectSeq(0), 0), ObjectStanding::Undecided);
    let first = stage(&mut fixture);
    let second = stage(&mut fixture);
    assert_eq!(standing(&fixture, first, 1), ObjectStanding::Undecided);
    fixture.apply(upload(&fixture, first, &[0]));
    assert_eq!(standing(&fixture, first, 0), ObjectStanding::Committed);
    assert_eq!(standing(&fixture, first, 1), ObjectStanding::Orphan);
    assert_eq!(standing(&fixture, second, 0), ObjectStanding::Undecided);
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    assert_eq!(standing(&fixture, second, 0), ObjectStanding::Orphan);
    fixture.apply(upload(&fixture, second, &[2]));
    assert_eq!(extents(&fixture.state)[1], "2-3 100 staged");
}

#[test]
fn the_sweep_lists_the_bucket_again_when_an_upload_has_become_useless() {
    let mut fixture = enabled();
    let mark = |fixture: &Fixture| fixture.state.condemned(TimestampMs(0), 0).mark;
    let before = mark(&fixture);
    stage(&mut fixture);
    let while_staged = mark(&fixture);
    fixture.apply(unstage(0, Some(bytes_at(0))));
    assert!(![before, while_staged].contains(&mark(&fixture)));
}

#[test]
fn an_earlier_state_gets_its_bytes_from_later_commands() {
    let mut fixture = enabled();
    (0..3).for_each(|_| _ = stage(&mut fixture));
    let mut earlier = fixture.state.clone();
    let last = stage(&mut fixture);
    let uploaded = upload(&fixture, last, &[2, 6]);
    let unstaged = unstage(4, Some(bytes_at(4)));
    let applied = earlier.applied();
    earlier.settle_staged([
        LaterCommand { body: &uploaded, object: Some(ObjectId(7)) },
        LaterCommand { body: &unstaged, object: None },
    ]);
    earlier.check().unwrap();
    assert_eq!(extents(&earlier), ["0-1 61 inline", "2-3 100 object 7 at 60", "4-5 100 inline"]);
    assert_eq!(earlier.applied(), applied);
}
