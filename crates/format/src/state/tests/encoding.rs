use proptest::prelude::*;

use super::*;

fn encoded(record: &StateRecord) -> (Vec<u8>, Vec<u8>) {
    let mut value = Vec::new();
    record.put_value(&mut value);
    (record.key().to_bytes(), value)
}

#[test]
fn golden_records_are_read_and_written_byte_for_byte() {
    // Named after the version of the snapshots that hold these records, and after the level that
    // the records need.
    for (name, levels) in [
        ("state_v4.bin", 0..=1),
        ("state_v4_level_2.bin", 2..=2),
        ("state_v4_level_3.bin", 3..=3),
        ("state_v4_level_4.bin", 4..=4),
        ("state_v4_level_5.bin", 5..=5),
        ("state_v4_level_6.bin", 6..=6),
        ("state_v4_level_7.bin", 7..=7),
        ("state_v4_level_8.bin", 8..=8),
        ("state_v4_level_9.bin", 9..=9),
        ("state_v4_level_10.bin", 10..=10),
        ("state_v4_level_11.bin", 11..=11),
        ("state_v4_level_12.bin", 12..=12),
        ("state_v4_level_13.bin", 13..=13),
        ("state_v4_level_14.bin", 14..=14),
        ("state_v4_level_15.bin", 15..=15),
        ("state_v4_level_16.bin", 16..=16),
    ] {
        let is_in_file = |record: &StateRecord| {
            let level = feature_level::of_version(record.key().kind().levels(), record.version());
            levels.contains(&level.unwrap().0)
        };
        let samples: Vec<StateRecord> = samples().into_iter().filter(is_in_file).collect();
        let mut written = Vec::new();
        for record in &samples {
            let (key, value) = encoded(record);
            put_bytes(&mut written, &key);
            put_bytes(&mut written, &value);
        }
        golden::check(name, &written);
        let mut golden = ByteReader::new(&written);
        for record in samples {
            let key = golden.bytes("key").unwrap();
            let value = golden.bytes("value").unwrap();
            assert_eq!(StateRecord::decode(key, value).unwrap(), record);
        }
        golden.finish("golden file").unwrap();
    }
}

/// No key has a client's text: a topic or group with thousands of records would repeat it in each.
#[test]
fn keys_are_short_and_have_one_length_per_kind() {
    for record in samples() {
        let key = record.key().to_bytes();
        // That of a pending offset also has the producer and the position of the group.
        let max = if matches!(record, StateRecord::PendingOffset(..)) { 31 } else { 29 };
        assert!(key.len() <= max, "{record:?} has a key of {} bytes", key.len());
    }
}

#[test]
fn keys_round_trip_and_sort_by_kind_and_owner() {
    let keys: Vec<StateKey> = samples().iter().map(StateRecord::key).collect();
    let bytes: Vec<Vec<u8>> = keys.iter().map(StateKey::to_bytes).collect();
    assert!(bytes.is_sorted());
    for (key, bytes) in keys.iter().zip(&bytes) {
        assert_eq!(StateKey::decode(bytes).unwrap(), *key);
    }
}

#[test]
fn a_cut_at_any_byte_is_an_error() {
    for record in samples() {
        let (key, value) = encoded(&record);
        for cut in 0..value.len() {
            assert!(StateRecord::decode(&key, &value[..cut]).is_err(), "{record:?} at {cut}");
        }
        for cut in 0..key.len() {
            assert!(StateKey::decode(&key[..cut]).is_err(), "{record:?} at {cut}");
        }
    }
}

#[test]
fn a_flip_of_any_bit_is_an_error_or_another_record() {
    for record in samples() {
        let (key, value) = encoded(&record);
        for bit in 0..value.len() * 8 {
            let mut flipped = value.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            if let Ok(other) = StateRecord::decode(&key, &flipped) {
                assert_ne!(other, record, "bit {bit}");
            }
        }
    }
}

#[test]
fn a_record_of_an_unknown_kind_is_an_error() {
    let error = StateRecord::decode(&[100, 0, 0], &[]).unwrap_err();
    assert!(matches!(error, DecodeError::Unknown { value: 100, .. }));
}

#[test]
fn every_kind_is_among_the_samples() {
    let samples = samples();
    for kind in StateKeyKind::ALL {
        assert!(samples.iter().any(|sample| sample.key().kind() == kind), "no sample of {kind:?}");
    }
}

#[test]
fn an_unknown_version_is_named() {
    for record in samples() {
        let (key, mut value) = encoded(&record);
        assert_eq!(value[0], record.version());
        value[0] = 9;
        let error = StateRecord::decode(&key, &value).unwrap_err();
        let kind = record.key().kind();
        let (what, supported) = (kind.name(), kind.levels().len() as u16);
        assert_eq!(error, DecodeError::UnsupportedVersion { what, found: 9, supported });
        value[0] = 0;
        let error = StateRecord::decode(&key, &value).unwrap_err();
        assert!(!error.is_of_another_version(), "no version is 0: {error}");
    }
}

#[test]
fn an_empty_or_too_long_chunk_is_an_error() {
    let partition = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
    for length in [0, 257] {
        let record = StateRecord::Extents(partition, Offset(0), (0..length).map(extent).collect());
        let (key, value) = encoded(&record);
        assert!(StateRecord::decode(&key, &value).is_err(), "{length}");
    }
}

#[test]
fn an_extent_by_value_has_some_bytes_and_not_too_many() {
    let partition = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
    let short = EXTENT_INLINE_BYTES_MAX;
    assert_eq!([short, short + 1].map(|length| inline(0, length).version()), [1, 2]);
    let most = LONG_INLINE_BYTES_MAX;
    for (length, is_read) in [(0, false), (1, true), (short, true), (most, true), (most + 1, false)]
    {
        let record = StateRecord::Extents(partition, Offset(0), vec![inline(0, length)]);
        let (key, value) = encoded(&record);
        let read = StateRecord::decode(&key, &value);
        assert_eq!(read.ok(), is_read.then_some(record), "{length}");
    }
}

#[test]
fn a_flag_without_a_name_and_an_offset_that_does_not_fit_are_errors() {
    let partition = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
    let read = |extent: ExtentEntry, change: &dyn Fn(&mut [u8])| {
        let (key, mut value) =
            encoded(&StateRecord::Extents(partition, extent.base_offset, vec![extent]));
        change(&mut value);
        StateRecord::decode(&key, &value)
    };
    // version · count · base · delta · six bytes of time · flags
    assert!(read(extent(0), &|value| assert_eq!(value[10], 0)).is_ok());
    for bit in 5..7 {
        assert!(read(extent(0), &|value| value[10] = 1 << bit).is_err(), "bit {bit}");
    }
    let last = ExtentEntry { base_offset: Offset(i64::MAX - 9), ..extent(0) };
    assert!(read(last.clone(), &|_| ()).is_ok());
    assert!(read(ExtentEntry { last_offset_delta: 10, ..last }, &|_| ()).is_err());
}

#[test]
fn a_producer_remembers_its_last_five_batches() {
    let entry = producer(7);
    let offsets: Vec<i64> = entry.batches().iter().map(|batch| batch.base_offset.0).collect();
    assert_eq!(offsets, [10, 15, 20, 25, 30]);
}

#[test]
fn the_golden_checkpoint_head_is_read_and_written_byte_for_byte() {
    golden::check("checkpoint_head_v4.bin", &head().encode());
    assert_eq!(CheckpointHead::decode(&head().encode()).unwrap(), head());
}

#[test]
fn a_checkpoint_head_with_a_cut_or_a_flip_is_an_error() {
    let bytes = head().encode();
    for cut in 0..bytes.len() {
        assert!(CheckpointHead::decode(&bytes[..cut]).is_err());
    }
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(CheckpointHead::decode(&flipped).is_err(), "bit {bit}");
    }
}

proptest! {
    #[test]
    fn any_bytes_decode_without_panic(
        record in proptest::sample::select(samples()),
        value in proptest::collection::vec(any::<u8>(), 0..120),
    ) {
        let key = record.key().to_bytes();
        if let Ok(other) = StateRecord::decode(&key, &value) {
            prop_assert_eq!(encoded(&other), (key, value));
        }
    }
}
