use proptest::prelude::*;

use super::*;

fn encoded(command: &Command) -> Vec<u8> {
    let mut out = Vec::new();
    command.encode(&mut out);
    out
}

#[test]
fn golden_commands_are_read_and_written_byte_for_byte() {
    // Each file has the commands that need its level.
    for (name, levels) in [
        ("commands_v1.bin", 0..=1),
        ("commands_v2.bin", 2..=2),
        ("commands_v3.bin", 3..=3),
        ("commands_v4.bin", 4..=4),
        ("commands_v5.bin", 5..=5),
        ("commands_v6.bin", 6..=6),
        ("commands_v8.bin", 8..=8),
        ("commands_v9.bin", 9..=9),
        ("commands_v10.bin", 10..=10),
        ("commands_v11.bin", 11..=11),
        ("commands_v12.bin", 12..=12),
        ("commands_v13.bin", 13..=13),
        ("commands_v14.bin", 14..=14),
        ("commands_v15.bin", 15..=15),
        ("commands_v16.bin", 16..=16),
    ] {
        let is_in_file = |command: &Command| levels.contains(&command.body.needed_level().0);
        let samples: Vec<Command> = samples().into_iter().filter(is_in_file).collect();
        let mut written = Vec::new();
        for command in &samples {
            put_bytes(&mut written, &encoded(command));
        }
        crate::golden::check(name, &written);
        let mut golden = ByteReader::new(&written);
        for command in samples {
            let bytes = golden.bytes("command").unwrap();
            assert_eq!(Command::decode(bytes).unwrap(), command);
        }
        golden.finish("golden file").unwrap();
    }
}

#[test]
fn every_kind_is_among_the_samples_and_has_a_level() {
    let samples = samples();
    for kind in CommandKind::ALL {
        assert!(samples.iter().any(|sample| sample.body.kind() == kind), "no sample of {kind:?}");
    }
    for sample in samples {
        assert!(sample.body.needed_level() <= feature_level::NEWEST, "{sample:?}");
    }
}

#[test]
fn a_cut_at_any_byte_is_an_error() {
    for command in samples() {
        let bytes = encoded(&command);
        for cut in 0..bytes.len() {
            assert!(Command::decode(&bytes[..cut]).is_err(), "{command:?} cut at {cut}");
        }
    }
}

/// The checksum of the log's frame detects flips. The codec still never panics on one, and no
/// command has two encodings.
#[test]
fn a_flip_of_any_bit_is_an_error_or_another_command() {
    for command in samples() {
        let bytes = encoded(&command);
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            if let Ok(other) = Command::decode(&flipped) {
                assert_ne!(other, command, "bit {bit}");
            }
        }
    }
}

#[test]
fn a_kind_or_version_of_a_newer_ottla_is_named() {
    let error_of = |kind: u8, version: u8| {
        let mut bytes = encoded(&samples()[0]);
        (bytes[0], bytes[1]) = (kind, version);
        let error = Command::decode(&bytes).unwrap_err();
        assert_eq!(Command::check_known(&bytes).as_ref(), Err(&error));
        error
    };
    assert_eq!(error_of(200, 1), DecodeError::Unknown { what: "command kind", value: 200 });
    let newer = DecodeError::UnsupportedVersion { what: "register_broker", found: 3, supported: 2 };
    assert_eq!(error_of(1, 3), newer);
    assert!(error_of(200, 1).is_of_another_version() && error_of(1, 3).is_of_another_version());
    assert!(!error_of(1, 0).is_of_another_version(), "no version is 0");
}

#[test]
fn a_raise_beyond_what_this_version_knows_is_named() {
    let raise = |to| {
        encoded(&Command {
            time: TimestampMs(0),
            body: CommandBody::RaiseFeatureLevel { to: FeatureLevel(to) },
        })
    };
    let newest = feature_level::NEWEST.0;
    assert_eq!(Command::check_known(&raise(newest)), Ok(()));
    let error = Command::check_known(&raise(newest + 1)).unwrap_err();
    assert_eq!(error, DecodeError::FeatureLevel { level: FeatureLevel(newest + 1) });
    assert!(error.is_of_another_version());
}

#[test]
fn a_command_is_read_in_the_version_that_it_is_written_in_and_no_other() {
    for command in samples() {
        let mut bytes = encoded(&command);
        let own = bytes[1];
        for other in (0..=own + 2).filter(|version| *version != own) {
            bytes[1] = other;
            assert!(Command::decode(&bytes).is_err(), "{command:?} as version {other}");
        }
    }
}

#[test]
fn a_claimed_count_reserves_no_memory() {
    let mut bytes = vec![CommandKind::CommitObjects as u8, 1, 0, 2, 1, 0];
    put_varint(&mut bytes, u64::from(u32::MAX));
    assert!(matches!(Command::decode(&bytes), Err(DecodeError::Truncated { .. })));
}

#[test]
fn a_steady_producers_batch_takes_a_dozen_bytes() {
    let batches: Vec<_> = (0..100)
        .map(|at| batch(partition(0xa, 0), 64 + at * 1_000, Some(at as i32 * 10)))
        .collect();
    let object = CommitObject { seq: ObjectSeq(0), attempt: Attempt(0), size: 100_064, batches };
    let commit =
        CommitObjects { author: author(1, 1), frontier: ObjectSeq(0), objects: vec![object] };
    let body = CommandBody::CommitObjects(commit);
    let bytes = encoded(&Command { time: TimestampMs(0), body });
    assert!(bytes.len() < 100 * 12, "{} bytes", bytes.len());
}

fn any_batch() -> impl Strategy<Value = CommitBatch> {
    let producer = (any::<i64>(), any::<i16>(), any::<i32>()).prop_map(|(id, epoch, sequence)| {
        BatchProducer {
            id: ProducerId(id),
            epoch: ProducerEpoch(epoch),
            base_sequence: Sequence(sequence),
        }
    });
    let place = (0u128..3, -1i32..3, any::<u64>(), any::<u32>());
    (place, any::<i32>(), any::<i64>(), proptest::option::of(producer)).prop_map(
        |((topic, index, position, length), delta, timestamp, producer)| CommitBatch {
            partition: partition(topic, index),
            position: BytePosition(position),
            length,
            last_offset_delta: delta,
            max_timestamp: TimestampMs(timestamp),
            producer,
            transaction: None,
        },
    )
}

fn any_commit() -> impl Strategy<Value = CommitObjects> {
    let object =
        (any::<u64>(), any::<u32>(), any::<u64>(), proptest::collection::vec(any_batch(), 0..8))
            .prop_map(|(seq, attempt, size, batches)| CommitObject {
                seq: ObjectSeq(seq),
                attempt: Attempt(attempt),
                size,
                batches,
            });
    (any::<i32>(), any::<u64>(), any::<u64>(), proptest::collection::vec(object, 0..4)).prop_map(
        |(broker, epoch, frontier, objects)| CommitObjects {
            author: author(broker, epoch),
            frontier: ObjectSeq(frontier),
            objects,
        },
    )
}

proptest! {
    #[test]
    fn any_commit_round_trips(time in any::<i64>(), commit in any_commit()) {
        let body = CommandBody::CommitObjects(commit);
        let command = Command { time: TimestampMs(time), body };
        prop_assert_eq!(Command::decode(&encoded(&command)).unwrap(), command);
    }

    #[test]
    fn any_object_ids_round_trip(ids in proptest::collection::vec(any::<u64>(), 0..9)) {
        let objects = ids.into_iter().map(ObjectId).collect();
        let body = CommandBody::ForgetObjects(ForgetObjects { objects, lease: None });
        let command = Command { time: TimestampMs(0), body };
        prop_assert_eq!(Command::decode(&encoded(&command)).unwrap(), command);
    }

    #[test]
    fn any_bytes_decode_without_panic(
        kind in 0u8..50,
        version in 1u8..3,
        rest in proptest::collection::vec(any::<u8>(), 0..200),
    ) {
        let mut bytes = vec![kind, version, 0];
        bytes.extend(rest);
        if let Ok(command) = Command::decode(&bytes) {
            // Each accepted encoding is the canonical one.
            prop_assert_eq!(Command::decode(&encoded(&command)).unwrap(), command);
        }
    }
}
