//! The old state is the one that 0.1.0 had, from whichever of its files it is read.

use std::fs;

use ottla_format::raft_entry::{Entry, EntryContent, LogId};
use ottla_format::raft_log::LogFrame;

use super::fixture::{ENDINGS, Fixture, LOG};
use crate::checkpoint::read_checkpoint;
use crate::identity::V1Identity;

/// The checkpoint of a clean stop is the state that 0.1.0 itself made of the whole log.
#[test]
fn the_replay_of_the_whole_log_gives_the_state_that_the_release_computed() {
    let data = Fixture::new("stopped");
    let identity = V1Identity::decode(&fs::read(data.path("controller/identity")).unwrap());
    let (tree, copy) = (data.path("controller/checkpoint"), data.path("copy"));
    let theirs = read_checkpoint(&tree, &copy, identity.unwrap().cluster).unwrap().unwrap();
    assert!(theirs.topics.len() > 5 && theirs.groups.len() > 3 && theirs.applied > 250);
    data.remove_checkpoint();
    data.snapshots().iter().for_each(|name| fs::remove_file(data.path(name)).unwrap());
    assert_eq!(data.recover().unwrap(), theirs);
}

#[test]
fn damaged_snapshots_and_a_damaged_checkpoint_are_bypassed() {
    for ending in ENDINGS {
        let data = Fixture::new(ending);
        let whole = data.recover().unwrap();
        data.edit("controller/checkpoint/db", |bytes| bytes.fill(0x5a));
        assert_eq!(data.recover().unwrap(), whole);
        for snapshot in data.snapshots().iter().rev() {
            data.edit(snapshot, |bytes| bytes[500] ^= 1);
            assert_eq!(data.recover().unwrap(), whole, "{snapshot}");
        }
    }
}

/// Appends frames that say nothing about synced bytes.
fn append(log: &mut Vec<u8>, frames: &[LogFrame]) {
    for frame in frames {
        frame.encode(log.len() as u64, 0, log);
    }
}

fn id(index: u64) -> LogId {
    LogId { term: 9, node: 1, index }
}

/// An entry that accepts a loss, which shows in the producer ids.
fn loss(index: u64) -> LogFrame {
    LogFrame::Entry(Entry { id: id(index), payload: EntryContent::Command(vec![2, 0, 14].into()) })
}

#[test]
fn a_torn_or_voided_entry_is_not_applied_and_a_whole_one_is() {
    let data = Fixture::new("killed");
    let before = data.recover().unwrap();
    let (last, log) = (before.applied, fs::read(data.path(LOG)).unwrap());
    let mut longer = log.clone();
    append(&mut longer, &[loss(last + 1)]);
    for cut in [log.len() + 1, log.len() + 32, longer.len() - 1] {
        fs::write(data.path(LOG), &longer[..cut]).unwrap();
        assert_eq!(data.recover().unwrap(), before, "cut at {cut}");
    }
    fs::write(data.path(LOG), &longer).unwrap();
    let ids = data.recover().unwrap().counters.next_producer_id;
    assert_eq!(ids, before.counters.next_producer_id + (1 << 32));
    data.edit(LOG, |log| append(log, &[LogFrame::Truncated(Some(id(last)))]));
    assert_eq!(data.recover().unwrap(), before);
}

#[test]
fn a_log_continues_in_its_next_segment_whose_header_may_be_torn() {
    let data = Fixture::new("stopped");
    let before = data.recover().unwrap();
    let log = fs::read(data.path(LOG)).unwrap();
    let start = log.len() as u64;
    let mut segment = [&log[..32], &start.to_le_bytes()].concat();
    segment.extend(crc32c::crc32c(&segment).to_le_bytes());
    loss(before.applied + 1).encode(start + 44, 0, &mut segment);
    let next = data.path(&format!("controller/raft/{start:016x}.log"));
    fs::write(&next, &segment[..20]).unwrap();
    assert_eq!(data.recover().unwrap(), before);
    fs::write(&next, &segment).unwrap();
    let both = data.recover().unwrap();
    assert_eq!(both.applied, before.applied + 1);

    // Only the checkpoint reaches the second segment.
    fs::remove_file(data.path(LOG)).unwrap();
    assert_eq!(data.recover().unwrap(), both);
    data.remove_checkpoint();
    let error = data.recover().unwrap_err().to_string();
    assert!(error.contains("no snapshot reaches it"), "{error}");
}
