//! The topic ids in the documents of step endpoints and pipelines. A mirror has another id than its source, so a switch
//! replaces them. `docs/formats/steps.md` and `docs/formats/pipelines.md` have the layouts.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_model::{TopicId, varint};

use super::{PIPELINE_KIND, STEP_INPUT_KIND, STEP_OUTPUT_KIND};
use crate::codec::{ByteReader, put_text};

const STEPS_VERSION: u8 = 1;
const ID_BYTES: usize = size_of::<u128>();

/// The new id of each topic, by its old one.
pub type NewTopicIds = BTreeMap<TopicId, TopicId>;

/// A document with new topic ids. `None`: a step endpoint uses a topic that has no new id, or its document is unreadable.
pub fn with_topic_ids(kind: &str, key: &str, value: &Bytes, ids: &NewTopicIds) -> Option<Bytes> {
    let rewrite = match (kind, key) {
        (PIPELINE_KIND, "progress") => return Some(pipeline_progress(value, ids)),
        (STEP_INPUT_KIND, "topics") => input_topics,
        (STEP_INPUT_KIND, _) if key.starts_with("step/") => input_step,
        (STEP_OUTPUT_KIND, "topics") => output_topic,
        _ => return Some(value.clone()),
    };
    let mut reader = ByteReader::new(value.strip_prefix(&[STEPS_VERSION])?);
    let mut out = vec![STEPS_VERSION];
    rewrite(&mut reader, ids, &mut out)?;
    (reader.remaining() == 0).then(|| out.into())
}

/// Its ids are in no order, and are random, so no other bytes look like them. An engine treats a topic whose id stays as
/// one that was created again.
fn pipeline_progress(value: &[u8], ids: &NewTopicIds) -> Bytes {
    let mut bytes = value.to_vec();
    for (at, window) in value.array_windows::<ID_BYTES>().enumerate() {
        if let Some(new) = ids.get(&TopicId(u128::from_le_bytes(*window))) {
            bytes[at..at + ID_BYTES].copy_from_slice(&new.0.to_le_bytes());
        }
    }
    bytes.into()
}

fn output_topic(reader: &mut ByteReader<'_>, ids: &NewTopicIds, out: &mut Vec<u8>) -> Option<()> {
    put_text(out, reader.text("topic").ok()?);
    out.extend(new_id(reader, ids)?.0.to_be_bytes());
    copy_numbers(reader, 1, out)
}

fn input_topics(reader: &mut ByteReader<'_>, ids: &NewTopicIds, out: &mut Vec<u8>) -> Option<()> {
    let mut topics = BTreeMap::new();
    for _ in 0..number(reader)? {
        let rest: &mut Vec<u8> = topics.entry(new_id(reader, ids)?).or_default();
        put_text(rest, reader.text("topic").ok()?);
        let partitions = number(reader)?;
        varint::put(rest, partitions);
        copy_numbers(reader, partitions, rest)?;
    }
    put_topics(&topics, out);
    Some(())
}

/// A run names its partition by its place among those of all topics, which are in the order of their ids.
fn input_step(reader: &mut ByteReader<'_>, ids: &NewTopicIds, out: &mut Vec<u8>) -> Option<()> {
    let mut topics = BTreeMap::new();
    let mut old_order = Vec::new();
    for _ in 0..number(reader)? {
        let id = new_id(reader, ids)?;
        let rest: &mut Vec<u8> = topics.entry(id).or_default();
        let partitions = number(reader)?;
        varint::put(rest, partitions);
        for partition in 0..partitions {
            copy_numbers(reader, 2, rest)?;
            old_order.push((id, partition));
        }
    }
    put_topics(&topics, out);
    let mut new_order = old_order.clone();
    new_order.sort_unstable();
    let runs = number(reader)?;
    varint::put(out, runs);
    for _ in 0..runs {
        let partition = old_order.get(usize::try_from(number(reader)?).ok()?)?;
        varint::put(out, new_order.binary_search(partition).ok()? as u64);
        // Its range, its bytes and its count.
        copy_numbers(reader, 4, out)?;
        out.extend(reader.take(size_of::<u64>(), "digest").ok()?);
    }
    Some(())
}

fn put_topics(topics: &BTreeMap<TopicId, Vec<u8>>, out: &mut Vec<u8>) {
    varint::put(out, topics.len() as u64);
    for (id, rest) in topics {
        out.extend(id.0.to_be_bytes());
        out.extend(rest);
    }
}

fn new_id(reader: &mut ByteReader<'_>, ids: &NewTopicIds) -> Option<TopicId> {
    let bytes = reader.take(ID_BYTES, "topic id").ok()?.try_into().ok()?;
    ids.get(&TopicId(u128::from_be_bytes(bytes))).copied()
}

fn number(reader: &mut ByteReader<'_>) -> Option<u64> {
    reader.varint("number").ok()
}

fn copy_numbers(reader: &mut ByteReader<'_>, count: u64, out: &mut Vec<u8>) -> Option<()> {
    for _ in 0..count {
        varint::put(out, number(reader)?);
    }
    Some(())
}
