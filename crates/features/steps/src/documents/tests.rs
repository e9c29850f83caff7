use std::fmt::Debug;

use super::*;

const TOPIC: TopicId = TopicId(0xab);
const TOPIC_HEX: &str = "000000000000000000000000000000ab";
const TALLY: RecordTally = RecordTally { count: 3, digest: 0x0102_0304_0506_0708 };

/// Checks the released bytes of a value, and that damaged ones never panic.
fn check<T: StepDocument + Debug + PartialEq>(value: &T, golden: &str) {
    let bytes = value.encode();
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, golden.replace(' ', ""));
    assert_eq!(&T::decode(&bytes).unwrap(), value);
    for length in 0..bytes.len() {
        assert!(T::decode(&bytes[..length]).is_err(), "cut at {length}");
    }
    for bit in 0..8 * bytes.len() {
        let mut damaged = bytes.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert_ne!(T::decode(&damaged).ok().as_ref(), Some(value), "bit {bit}");
    }
}

#[test]
fn heads_topics_and_tallies_keep_their_bytes() {
    check(&EndpointHead { epoch: 9, steps: 300..302 }, "01 0000000000000009 ac02 02");
    check(&TALLY, "01 03 0102030405060708");
    let topic = RangeTopic { name: "t".into(), id: TOPIC, client_id: TOPIC, partitions: 4 };
    check(&topic, &format!("01 0174 {TOPIC_HEX} 04"));
    let topics = InputTopics::from([(
        TOPIC,
        TopicStarts { name: "t".into(), client_id: TOPIC, starts: vec![0, 7] },
    )]);
    check(&topics, &format!("01 01 {TOPIC_HEX} 0174 02 00 07"));
}

#[test]
fn a_recorded_step_keeps_its_bytes() {
    let partition = |index| PartitionId { topic: TOPIC, index: PartitionIndex(index) };
    let step = RecordedStep {
        ends: [(partition(0), 5), (partition(2), 15)].into(),
        runs: vec![StepRun { partition: partition(2), offsets: 10..14, bytes: 99, tally: TALLY }],
    };
    check(&step, &format!("01 01 {TOPIC_HEX} 02 0005 020f 01 01 0a04 63 03 0102030405060708"));
    check(&RecordedStep::default(), "01 00 00");
}

#[test]
fn the_keys_of_steps_sort_by_number() {
    assert_eq!(step_key(255), "step/00000000000000ff");
    assert!(step_key(15) < step_key(16));
    assert_eq!(step_of_key(&step_key(300)), Some(300));
    assert_eq!(step_of_key(HEAD_KEY), None);
}

#[test]
fn a_switch_replaces_the_topic_ids_also_if_that_changes_their_order() {
    use ottla_format::owned::{STEP_INPUT_KIND, STEP_OUTPUT_KIND, with_topic_ids};
    let documents = |first: TopicId, second: TopicId| {
        let partition = |topic, index| PartitionId { topic, index: PartitionIndex(index) };
        let run = |partition| StepRun { partition, offsets: 1..4, bytes: 999, tally: TALLY };
        let partitions = [partition(first, 0), partition(second, 1), partition(first, 3)];
        let step = RecordedStep {
            ends: partitions.into_iter().zip(200..).collect(),
            runs: partitions.map(run).into(),
        };
        let starts = |name: &str, id| {
            (id, TopicStarts { name: name.into(), client_id: id, starts: vec![0, 700] })
        };
        let output = RangeTopic { name: "t".into(), id: first, client_id: first, partitions: 4 };
        [
            (STEP_INPUT_KIND, step_key(1), step.encode()),
            (
                STEP_INPUT_KIND,
                TOPICS_KEY.into(),
                InputTopics::from([starts("a", first), starts("b", second)]).encode(),
            ),
            (STEP_OUTPUT_KIND, TOPICS_KEY.into(), output.encode()),
        ]
    };
    let ids = [(TopicId(1), TopicId(9)), (TopicId(2), TopicId(8))].into();
    let before = documents(TopicId(1), TopicId(2));
    for ((kind, key, value), (.., wanted)) in
        before.into_iter().zip(documents(TopicId(9), TopicId(8)))
    {
        assert_eq!(with_topic_ids(kind, &key, &value.clone().into(), &ids), Some(wanted.into()));
        assert_eq!(with_topic_ids(kind, &key, &value.clone().into(), &BTreeMap::new()), None);
        for length in 0..value.len() {
            assert_eq!(with_topic_ids(kind, &key, &value[..length].to_vec().into(), &ids), None);
        }
    }
}
