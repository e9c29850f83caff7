//! The bytes of heads and calls, and the limits of a change.

use ottla_model::{AppliedIndex, Offset, ProducerEpoch, ProducerId, TopicId};

use super::*;
use crate::codec::put_bytes;
use crate::limits::{OWNED_HOLDS_MAX, OWNED_VALUE_BYTES_MAX, OWNED_WRITES_MAX};

const VERSION: OwnedVersion =
    OwnedVersion { revision: AppliedIndex(300), nonce: 1 << 60, losses: 2 };
const PRODUCER: ProducerIdAndEpoch =
    ProducerIdAndEpoch { id: ProducerId(9), epoch: ProducerEpoch(3) };

fn hold(offsets: &[i64]) -> OwnedHold {
    OwnedHold { topic: TopicId(5), offsets: offsets.iter().copied().map(Offset).collect() }
}

fn call_with(change: OwnedChange) -> OwnedCall {
    OwnedCall::Change { id: "id".into(), nonce: 7, producer: Some(PRODUCER), change }
}

fn calls() -> Vec<OwnedCall> {
    let change = OwnedChange::new("source", VERSION).put("a", "value").remove("b");
    vec![
        OwnedCall::Read { id: "id".into(), prefix: "step/".into(), after: Some("step/1".into()) },
        call_with(change.holding(vec![hold(&[0, 500])])),
        OwnedCall::AwaitArchive { id: "id".into(), version: VERSION },
        OwnedCall::List(OwnerQuery { after: "id".into(), kind: "source".into(), key: "a".into() }),
        OwnedCall::Delete("id".into()),
    ]
}

fn answers() -> Vec<OwnedAnswer> {
    let entry = DocumentEntry { key: "a".into(), revision: AppliedIndex(299), value: "v".into() };
    let page = OwnedDocuments {
        version: VERSION,
        kind: "source".into(),
        documents: vec![entry],
        is_cut: true,
    };
    let summary = OwnerSummary {
        id: "id".into(),
        kind: "source".into(),
        changed: TimestampMs(1_000),
        documents: 1,
        bytes: 500,
        held_topics: vec!["orders".into()],
        value: Some("v".into()),
    };
    vec![
        OwnedAnswer::Read(page),
        OwnedAnswer::Changed(Some(OwnedReceipt { version: VERSION, producer: Some(PRODUCER) })),
        OwnedAnswer::Changed(None),
        OwnedAnswer::Archived(true),
        OwnedAnswer::Listed(vec![summary]),
        OwnedAnswer::Deleted,
    ]
}

/// Appends the bytes of a value to a golden file. No cut and no flipped bit may read as that value.
fn pin<T: PartialEq + std::fmt::Debug>(
    file: &mut Vec<u8>,
    value: &T,
    bytes: &[u8],
    decode: fn(&[u8]) -> crate::codec::Result<T>,
) {
    assert_eq!(decode(bytes).as_ref(), Ok(value));
    for length in 0..bytes.len() {
        assert!(decode(&bytes[..length]).is_err(), "{value:?} cut at {length}");
    }
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert_ne!(decode(&flipped).as_ref(), Ok(value), "bit {bit}");
    }
    put_bytes(file, bytes);
}

#[test]
fn golden_heads_keys_and_calls_keep_their_bytes() {
    let head = OwnerHead {
        nonce: 7,
        kind: "source".into(),
        changed: TimestampMs(1_000),
        documents: 1,
        bytes: 500,
        held: [TopicId(5)].into(),
        user: 11,
    };
    let mut file = Vec::new();
    pin(&mut file, &head, &head.encode(), OwnerHead::decode);
    let keys = OwnerKeys("id");
    for key in [keys.head(), keys.document("a"), keys.hold(TopicId(5))] {
        put_bytes(&mut file, key.as_bytes());
    }
    for call in calls() {
        pin(&mut file, &call, &call.encode(), OwnedCall::decode);
    }
    for answer in answers() {
        pin(&mut file, &answer, &answer.encode(), OwnedAnswer::decode);
    }
    crate::golden::check("owned_v1.bin", &file);
}

#[test]
fn no_id_reaches_the_documents_of_another() {
    let ids = ["a", "a\0", "a\0b", "ab", "1\0a"];
    for owner in ids {
        for other in ids {
            let is_found =
                OwnerKeys(other).documents("").contains(&OwnerKeys(owner).document("b\0"));
            assert_eq!(is_found, owner == other, "{owner:?} and {other:?}");
        }
    }
}

#[test]
fn a_change_beyond_a_limit_is_named_and_a_long_list_is_not_read() {
    let empty = || OwnedChange::new("source", VERSION);
    let removals = |count| (0..count).fold(empty(), |change, _| change.remove(""));
    let largest = Bytes::from(vec![0; OWNED_VALUE_BYTES_MAX]);
    let five_values = (0..5).fold(empty(), |change, _| change.put("k", largest.clone()));
    let many_holds = empty().holding(vec![hold(&[]); OWNED_HOLDS_MAX + 1]);
    for (change, what) in [
        (removals(OWNED_WRITES_MAX), None),
        (removals(OWNED_WRITES_MAX + 1), Some("writes")),
        (many_holds.clone(), Some("held topics")),
        (empty().remove(&"k".repeat(257)), Some("bytes in one key")),
        (empty().put("k", vec![0; OWNED_VALUE_BYTES_MAX + 1]), Some("bytes in one value")),
        (five_values, Some("bytes")),
    ] {
        assert_eq!(change.excess().map(|excess| excess.what), what);
    }
    for change in [removals(OWNED_WRITES_MAX + 1), many_holds] {
        assert!(OwnedCall::decode(&call_with(change).encode()).is_err());
    }
}

#[test]
fn a_widened_hold_keeps_the_records_of_both() {
    let mut both = hold(&[5, 1, 9]);
    both.widen(&hold(&[3, 2]).offsets);
    assert_eq!(both, hold(&[3, 1]));
}
