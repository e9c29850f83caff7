//! The editor on single batches: transactions, codecs and batches that it cannot read.

use ottla_control_api::topic_configs::TopicCodec;
use ottla_control_api::{PlannedCompaction, TopicLayout};
use ottla_format::marker::marker;
use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch};
use ottla_test_kit::batch::changed;
use ottla_test_kit::keyed::{self, KeyedRecord};
use ottla_wire::batch::{BATCH_HEADER_BYTES, Compression};
use ottla_wire::decompress::{OutputLimits, Scratch};
use ottla_wire::verify::{ReceivedBatch, RecordRules};

use super::super::batches::FinalBatch;
use super::super::cleaner::PartitionCleaner;
use super::super::editor::{BatchEdit, BatchEditor};
use super::super::key_map::KeyMap;
use super::super::outcomes::TransactionOutcome::{self, Aborted, Committed, Unknown};
use super::*;

fn record(key: &str, value: Option<&str>) -> KeyedRecord {
    KeyedRecord {
        time: 1_000,
        key: Some(key.into()),
        value: value.map(Into::into),
        headers: vec![],
    }
}

fn of_producer(producer: i64, records: &[KeyedRecord]) -> Bytes {
    changed(&keyed::encode(records), |bytes| {
        bytes[22] |= 0b1_0000;
        bytes[43..51].copy_from_slice(&producer.to_be_bytes());
        bytes[51..57].fill(0);
    })
}

fn end_of(producer: i64, commits: bool) -> Bytes {
    let producer = ProducerIdAndEpoch { id: ProducerId(producer), epoch: ProducerEpoch(0) };
    marker(producer, commits, TimestampMs(1_000)).to_vec().into()
}

fn at(offset: i64, bytes: &Bytes, outcome: TransactionOutcome) -> FinalBatch {
    let head = batch::patched_header(bytes, Offset(offset), None).unwrap();
    FinalBatch {
        head,
        records: bytes.slice(BATCH_HEADER_BYTES..),
        outcome,
        max_timestamp: TimestampMs(1_000),
        begins_part: true,
    }
}

fn edit(log_start: i64, codec: Option<TopicCodec>) -> BatchEdit {
    let layout = TopicLayout { codec, batch_bytes_max: 1 << 20, ..TopicLayout::default() };
    BatchEdit { partition: partition(0), log_start: Offset(log_start), layout }
}

/// Compacts the batches, and returns the offsets of those that stay.
fn compact(log: &mut Vec<FinalBatch>, dirty_from: i64, expired_until: i64) -> Vec<i64> {
    let (keys, mut editor) =
        (KeyMap::new(100, 1 << 20, &Random::seeded(1)), BatchEditor::default());
    let planned =
        PlannedCompaction { dirty_from: Offset(dirty_from), expired_until: Offset(expired_until) };
    editor.cleaners.insert(partition(0), PartitionCleaner::new(partition(0), planned, &keys));
    editor.keys = Some(keys);
    let _end = editor.note_keys(partition(0), log);
    *log = log.drain(..).filter_map(|batch| editor.edit(&edit(0, None), batch)).collect();
    log.iter().map(|batch| batch.header().base_offset).collect()
}

#[test]
fn aborted_and_open_records_replace_nothing_and_markers_outlast_their_records() {
    let data = |producer, key| of_producer(producer, &[record(key, Some("v"))]);
    let mut log = vec![
        at(0, &data(1, "replaced"), Committed),
        at(1, &data(2, "kept"), Committed),
        at(2, &end_of(1, true), Committed),
        at(3, &end_of(2, true), Committed),
        at(4, &data(1, "kept"), Aborted(Offset(4))),
        at(5, &end_of(1, false), Aborted(Offset(4))),
        at(6, &keyed::encode(&[record("replaced", Some(""))]), Committed),
        at(7, &data(1, "kept"), Unknown),
        at(8, &keyed::encode(&[record("kept", None)]), Committed),
    ];
    assert_eq!(compact(&mut log, 0, 0), [1, 2, 3, 5, 6, 7, 8]);
    assert_eq!(compact(&mut log, 7, 7), [1, 3, 6, 7, 8]);
}

#[test]
fn a_batch_that_cannot_be_read_stays_with_all_later_tombstones() {
    let tombstone = |key| keyed::encode(&[record(key, None)]);
    let malformed = changed(&keyed::encode(&[record("b", Some("v"))]), |bytes| bytes[22] |= 1);
    let mut log = vec![
        at(0, &tombstone("a"), Committed),
        at(1, &malformed, Committed),
        at(2, &tombstone("b"), Committed),
    ];
    assert_eq!(compact(&mut log, 3, 3), [1, 2]);
}

#[test]
fn damaged_records_never_panic() {
    let sound = keyed::encode(&[record("a", Some("1")), record("", None), record("a", Some(""))]);
    for (position, byte) in
        (27..sound.len()).flat_map(|at| [0, 1, 0x7f, 0x80, 0xff].map(|byte| (at, byte)))
    {
        let mut log = vec![at(0, &changed(&sound, |bytes| bytes[position] = byte), Committed)];
        assert_eq!(compact(&mut log, 0, 0), [0]);
        batch::check(&[&log[0].head[..], &log[0].records].concat()).unwrap();
    }
}

#[test]
fn a_cut_batch_keeps_its_codec_and_is_as_valid_as_a_produced_one() {
    use TopicCodec::{Gzip, Lz4, Snappy, Uncompressed, Zstd};
    let records: Vec<_> =
        (0..200).map(|key| record(&key.to_string(), Some(&"v".repeat(1_000)))).collect();
    for (number, codec) in [Uncompressed, Gzip(-1), Snappy, Lz4, Zstd(22)].into_iter().enumerate() {
        let mut editor = BatchEditor::default();
        let packed = editor
            .edit(&edit(0, Some(codec)), at(10, &of_producer(1, &records), Committed))
            .unwrap();
        let cut = editor.edit(&edit(80, None), packed).unwrap();
        let header = cut.header();
        assert_eq!(
            (header.compression().unwrap() as usize, header.base_offset, header.base_sequence),
            (number, 80, 70)
        );
        let sent = [&batch::patched_header(&cut.head, Offset(0), None).unwrap()[..], &cut.records]
            .concat();
        ReceivedBatch::read(sent.into())
            .unwrap()
            .verify(&RecordRules::NONE, OutputLimits::SMALL, &mut Scratch::default())
            .unwrap();

        let same = editor.edit(&edit(0, Some(Uncompressed)), cut).unwrap();
        assert_eq!(same.header(), header, "it has no room to grow");
        editor.growth_left = 1 << 20;
        let plain = editor.edit(&edit(0, Some(Uncompressed)), same).unwrap();
        assert_eq!(plain.header().compression(), Ok(Compression::None));
        assert!(plain.records == keyed::encode(&records[70..])[BATCH_HEADER_BYTES..]);
    }
}
