//! The stored bytes of endpoints. `docs/formats/steps.md` describes them.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ottla_format::codec::{ByteReader, DecodeError, check_version, put_text};
use ottla_library::ranges::RangeTopic;
use ottla_model::{PartitionId, PartitionIndex, TopicId, varint};

use crate::limits::PARTITIONS_MAX;
use crate::tally::RecordTally;

const VERSION: u8 = 1;

/// The key of an [`EndpointHead`].
pub(crate) const HEAD_KEY: &str = ottla_format::owned::STEP_HEAD_KEY;
/// The key of an input's [`InputTopics`], or of an output's [`RangeTopic`].
pub(crate) const TOPICS_KEY: &str = "topics";
/// The beginning of the key of a [`RecordedStep`], or of the [`RecordTally`] of an output's step.
pub(crate) const STEP_PREFIX: &str = "step/";

pub(crate) fn step_key(step: u64) -> String {
    format!("{STEP_PREFIX}{step:016x}")
}

pub(crate) fn step_of_key(key: &str) -> Option<u64> {
    u64::from_str_radix(key.strip_prefix(STEP_PREFIX)?, 16).ok()
}

/// The value of a document, which begins with a version.
pub(crate) trait StepDocument: Sized {
    fn put(&self, out: &mut Vec<u8>);

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, DecodeError>;

    fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        self.put(&mut out);
        out
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        const WHAT: &str = "document of an endpoint";
        let mut reader = ByteReader::new(bytes);
        check_version(WHAT, reader.u8(WHAT)?.into(), VERSION.into())?;
        let value = Self::read(&mut reader)?;
        reader.finish(WHAT)?;
        Ok(value)
    }
}

/// The owner of an endpoint, and its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndpointHead {
    /// Random, so that neither a restore nor a deletion repeats it.
    pub epoch: u64,
    /// The unexpired steps that an input has recorded. An output has an empty range at its first unexpired step.
    pub steps: Range<u64>,
}

impl StepDocument for EndpointHead {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend(self.epoch.to_be_bytes());
        varint::put(out, self.steps.start);
        varint::put(out, self.steps.end - self.steps.start);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, DecodeError> {
        let epoch = read_fixed(reader, "epoch").map(u64::from_be_bytes)?;
        let steps = read_range(reader, "steps")?;
        Ok(Self { epoch, steps: steps.start as u64..steps.end as u64 })
    }
}

impl StepDocument for RangeTopic {
    fn put(&self, out: &mut Vec<u8>) {
        put_text(out, &self.name);
        out.extend(self.id.0.to_be_bytes());
        varint::put(out, self.partitions as u64);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, DecodeError> {
        let name = reader.text("topic")?.into();
        let id = read_topic_id(reader)?;
        Ok(Self { name, id, client_id: id, partitions: reader.narrow("partitions")? })
    }
}

impl StepDocument for RecordTally {
    fn put(&self, out: &mut Vec<u8>) {
        varint::put(out, self.count);
        out.extend(self.digest.to_be_bytes());
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, DecodeError> {
        let count = reader.varint("records")?;
        Ok(Self { count, digest: read_fixed(reader, "digest").map(u64::from_be_bytes)? })
    }
}

/// A topic of an input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicStarts {
    pub name: Arc<str>,
    /// The [id in requests](RangeTopic::client_id) of that name. It is not stored: each opening looks it up.
    pub client_id: TopicId,
    /// The offset of each partition before the first unexpired step. Further partitions begin at 0.
    pub starts: Vec<i64>,
}

pub(crate) type InputTopics = BTreeMap<TopicId, TopicStarts>;

impl StepDocument for InputTopics {
    fn put(&self, out: &mut Vec<u8>) {
        varint::put(out, self.len() as u64);
        for (id, topic) in self {
            out.extend(id.0.to_be_bytes());
            put_text(out, &topic.name);
            varint::put(out, topic.starts.len() as u64);
            topic.starts.iter().for_each(|start| varint::put(out, *start as u64));
        }
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, DecodeError> {
        let mut topics = Self::new();
        for _ in 0..reader.count(1, "topics")? {
            let id = read_topic_id(reader)?;
            let name = reader.text("topic")?.into();
            let starts = (0..reader.count(1, "partitions")?).map(|_| reader.narrow("offset"));
            let starts = starts.collect::<Result<_, _>>()?;
            topics.insert(id, TopicStarts { name, client_id: id, starts });
        }
        Ok(topics)
    }
}

/// Records of one partition that were fed one after the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StepRun {
    pub partition: PartitionId,
    /// From its first record to behind its last one.
    pub offsets: Range<i64>,
    /// An estimate, by which a replay sizes its fetches.
    pub bytes: u64,
    pub tally: RecordTally,
}

/// A step of an input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordedStep {
    /// The next offset of each partition in which it has advanced, be it only over markers and aborted records.
    pub ends: BTreeMap<PartitionId, i64>,
    /// Its records, in order. `ends` has the partition of each run.
    pub runs: Vec<StepRun>,
}

impl StepDocument for RecordedStep {
    fn put(&self, out: &mut Vec<u8>) {
        let partitions: Vec<PartitionId> = self.ends.keys().copied().collect();
        let topics = || partitions.chunk_by(|left, right| left.topic == right.topic);
        varint::put(out, topics().count() as u64);
        for of_topic in topics() {
            out.extend(of_topic[0].topic.0.to_be_bytes());
            varint::put(out, of_topic.len() as u64);
            for partition in of_topic {
                varint::put(out, partition.index.0 as u64);
                varint::put(out, self.ends[partition] as u64);
            }
        }
        varint::put(out, self.runs.len() as u64);
        for run in &self.runs {
            let place = partitions.binary_search(&run.partition).expect("each run has an end");
            varint::put(out, place as u64);
            varint::put(out, run.offsets.start as u64);
            varint::put(out, (run.offsets.end - run.offsets.start) as u64);
            varint::put(out, run.bytes);
            run.tally.put(out);
        }
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, DecodeError> {
        let mut step = Self::default();
        for _ in 0..reader.count(1, "topics")? {
            let topic = read_topic_id(reader)?;
            for _ in 0..reader.count(1, "partitions")? {
                let index = PartitionIndex(read_below(reader, PARTITIONS_MAX, "partition")? as i32);
                step.ends.insert(PartitionId { topic, index }, reader.narrow("offset")?);
            }
        }
        let partitions: Vec<PartitionId> = step.ends.keys().copied().collect();
        for _ in 0..reader.count(1, "runs")? {
            step.runs.push(StepRun {
                partition: partitions[read_below(reader, partitions.len(), "partition of a run")?],
                offsets: read_range(reader, "offsets")?,
                bytes: reader.varint("bytes")?,
                tally: RecordTally::read(reader)?,
            });
        }
        Ok(step)
    }
}

fn read_fixed<const N: usize>(
    reader: &mut ByteReader<'_>,
    what: &'static str,
) -> Result<[u8; N], DecodeError> {
    Ok(reader.take(N, what)?.try_into().expect("the slice has this length"))
}

fn read_topic_id(reader: &mut ByteReader<'_>) -> Result<TopicId, DecodeError> {
    read_fixed(reader, "topic id").map(u128::from_be_bytes).map(TopicId)
}

fn read_below(
    reader: &mut ByteReader<'_>,
    bound: usize,
    what: &'static str,
) -> Result<usize, DecodeError> {
    let number: usize = reader.narrow(what)?;
    (number < bound).then_some(number).ok_or(DecodeError::Invalid { what, value: number as i128 })
}

/// Reads a start and a length.
fn read_range(reader: &mut ByteReader<'_>, what: &'static str) -> Result<Range<i64>, DecodeError> {
    let start: i64 = reader.narrow(what)?;
    let length: i64 = reader.narrow(what)?;
    let end =
        start.checked_add(length).ok_or(DecodeError::Invalid { what, value: length.into() })?;
    Ok(start..end)
}
