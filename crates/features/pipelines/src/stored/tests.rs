//! The stored bytes of version 1 never change.

use std::fmt::Debug;

use ottla_model::TopicId;

use super::*;
use crate::definition::PipelineDefinition;
use crate::definition::tests::diamond;
use crate::limits::{EVENT_DETAILS_MAX, EVENTS_MAX};
use crate::reports::{InstanceEventKind, PipelineNotice};

const KEY: InstanceId = InstanceId { partition: 1, offset: 300, topic: TopicId(7) };

fn progress() -> PipelineProgress {
    let mut progress = PipelineProgress::new(
        TopicId(1),
        TopicPositions { topic: TopicId(2), offsets: vec![3, 4] },
    );
    progress.add_version(&diamond());
    progress
}

fn instance() -> InstanceRecord {
    InstanceRecord::new(1, &PipelineVersion::new(diamond(), &progress()).unwrap(), 1_000)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Checks the bytes of a value, and that no part of them is taken for it.
#[track_caller]
fn assert_stored<T: WireValue + PartialEq + Debug>(value: &T, golden: &str) {
    let bytes = encode(value);
    assert_eq!(hex(&bytes), golden.replace(' ', ""));
    assert_eq!(decode::<T>(&bytes, "value").as_ref(), Ok(value));
    for at in 0..bytes.len() {
        assert!(decode::<T>(&bytes[..at], "value").is_err(), "{at}");
        for bit in 0..8 {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1 << bit;
            assert_ne!(decode::<T>(&flipped, "value").as_ref(), Ok(value));
        }
    }
}

#[test]
fn keys_and_payloads_have_their_golden_bytes() {
    assert_eq!(hex(&KEY.encode()), "02d80407000000000000000000000000000000");
    assert_eq!(payload_key(KEY, None), [&KEY.encode()[..], &[0]].concat());
    assert_eq!(payload_key(KEY, Some(2)), [&KEY.encode()[..], &[1, 2]].concat());
    let source = KeptSource { key: Some(b"k"), json: b"{}" };
    assert_eq!(hex(&source.encode()), "0101016b027b7d");
    assert_eq!(KeptSource::decode(&source.encode()), Some(source));
    let outputs = vec![KeptOutput { index: 2, is_json: true, value: b"1" }];
    let encoded = KeptOutput::encode_all(&outputs);
    assert_eq!(hex(&encoded), "010102010131");
    assert_eq!(KeptOutput::decode_all(&encoded), Some(outputs));
    assert!((0..6).all(|end| KeptOutput::decode_all(&encoded[..end]).is_none()));
    assert!((0..7).all(|end| KeptSource::decode(&source.encode()[..end]).is_none()));
    assert_stored(&WriterMark::Engine(5), "01 01 05");
    assert_stored(&WriterMark::Administrator(5), "01 02 05");
}

#[test]
fn an_instance_has_its_golden_bytes() {
    let mut record = InstanceRecord { source: Some(9), ..instance() };
    let place = TaskPlace { topic: 6, partition: 1, offset: 2, is_started: true };
    let phases = [
        StagePhase::Completed(Some(3)),
        StagePhase::Issued(place),
        StagePhase::Backoff(4),
        StagePhase::Pending,
    ];
    record.stages.iter_mut().zip(phases).for_each(|(stage, phase)| stage.phase = phase);
    record.stages[2] =
        StageRun { attempt: 1, nonce: 8, error: Some("e".into()), ..record.stages[2] };
    record.note(2, InstanceEventKind::Error, Some("e"), 1_005);
    let stages = "04 00050106000000 010306020401000000 0204080108010165 0301000000";
    assert_stored(&record, &format!("01 01 01 d00f 00 0112 {stages} 01 0a040201010165"));
    assert_stored(&vec![StagePhase::Ready, StagePhase::Failed], "01 02 02 06");
    let clock = TaskClock {
        place,
        due: 4,
        holder: 5,
        is_skipped: true,
        is_extended: false,
        is_returned: true,
    };
    assert_stored(&StagePhase::Timed(clock), "01 07 06020401 08 05 01 00 01");
    assert_stored(&LateResult { time: 4, attempt: 2 }, "01 08 02");
}

#[test]
fn the_documents_have_their_golden_bytes() {
    let mut progress = progress();
    progress.stages.truncate(1);
    progress.counts.completed = 5;
    progress.last_loss = Some(PipelineNotice { time: 1, message: "m".into() });
    let id = |number: u8| format!("{number:02x}{}", "00".repeat(15));
    let stage = format!("0161 {}00 000000000000 00", id(0));
    let golden =
        format!("01 01 010100 {} 00 {}020608 000000050000 0102016d 01{stage}", id(1), id(2));
    assert_stored(&progress, &golden);
    let version = r#"{"name":"p","source":"s","eventTypes":["t"],"start":"earliest","format":"json","maxRunning":1,"stages":[{"name":"a","after":[],"dependencies":[],"outputs":[{"name":"x","topic":"o","internal":false}],"retries":2,"backoffMs":3,"maxBackoffMs":4,"timeoutMs":500,"partitions":6}]}"#;
    assert_eq!(
        serde_json::from_str::<PipelineDefinition>(version).unwrap().encode(),
        version.as_bytes()
    );
}

#[test]
fn an_id_may_leave_out_the_present_topic() {
    assert_eq!(InstanceId::parse(&KEY.to_string(), Some(TopicId(8))), Some(KEY));
    assert_eq!(InstanceId::parse("1-300", Some(KEY.topic)), Some(KEY));
    for invalid in ["1-300", "", "1", "1--300", "1-300-AA"] {
        assert_eq!(InstanceId::parse(invalid, None), None, "{invalid}");
    }
}

#[test]
fn a_history_is_bounded() {
    let mut record = instance();
    for time in 0..1_000 {
        record.note(0, InstanceEventKind::Error, Some(&"é".repeat(1_000)), time);
    }
    assert_eq!(record.events.len(), EVENTS_MAX);
    assert_eq!(record.events.iter().flat_map(|event| &event.detail).count(), EVENT_DETAILS_MAX);
    assert!(encode(&record).len() < 4_000);
}

#[test]
fn a_switch_replaces_the_topic_ids_in_the_progress() {
    use ottla_format::owned::{PIPELINE_KIND, with_topic_ids};
    let id = |number: u128| TopicId(number.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
    let with_ids = |first: u128| {
        let mut progress = progress();
        progress.state_topic = id(first);
        progress.source.topic = id(first + 1);
        progress.stages[0].results.topic = id(first + 2);
        encode(&progress)
    };
    let ids = (1..4).map(|old| (id(old), id(old + 10))).collect();
    assert_eq!(with_topic_ids(PIPELINE_KIND, "progress", &with_ids(1), &ids), Some(with_ids(11)));
}
