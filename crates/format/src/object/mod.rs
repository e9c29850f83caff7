//! Objects: record batches of many partitions with an index.
//!
//! A WAL object holds one sealed buffer of a broker. A merged object is an output of a merge. They
//! differ in the header, which names the origin, and in the headers of their batches.
//!
//! ```text
//! object   = header · data · footer · trailer
//!
//! header     60 bytes; see [`ObjectHeader`]
//!
//! data       record batches in runs: all batches of one partition next to each other; runs in the
//!            order of (topic id, partition). A WAL object has batches as received, in the order of
//!            arrival; a merged object has them with final headers, in the order of their offsets,
//!            and behind them its time index as one more run (see [`TimeIndex`])
//!
//! footer     run count           varint
//!            run × count:
//!              topic id          u128
//!              partition         varint
//!              position          varint  first byte in the object
//!              length            varint  bytes
//!              records           varint
//!              batches           varint
//!              checksum          u32     CRC-32C of the run's bytes
//!              producer count    varint  idempotent producers, in order of (id, epoch)
//!              producer × count: id varint, epoch varint, first sequence varint,
//!                                last sequence varint
//!            checksum            u32  CRC-32C of the footer up to here
//!
//! trailer    0  footer position  u64
//!            8  footer length    u32  checksum included
//!           12  checksum         u32  CRC-32C of bytes 0..12
//!           16  magic            4    "OTWE"
//! ```
//!
//! **All attempts have the same bytes.** The header has the object's origin, which readers compare
//! with the extent's object, and not the attempt. Therefore the payload is laid out once, and all
//! attempts share it.
//!
//! **No second pass over the records.** A batch already has the CRC-32C of its bytes from 21 on,
//! verified at its arrival. The encoder hashes only the first 21 bytes and joins the checksums
//! ([`crc32c_join`]). That yields the checksum of each run, and that of the whole object, which
//! verifies the store's response. Short batches are read, because that costs less than a join.
//!
//! **Self-describing.** Header, footer and the headers of the batches have everything that a commit
//! has. Therefore the index can be rebuilt, and `ottla object inspect` needs nothing but the
//! object. The runs include dead bytes of refused or left-out batches: only the control plane knows
//! which batches were stored.

mod extent_index;
mod header;
mod time_index;

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_model::{
    BatchProducer, BytePosition, PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    TopicId,
};

use crate::checksum::crc32c_join;
use crate::codec::{ByteReader, DecodeError, Result, check_crc, put_varint};
pub use extent_index::{ExtentIndex, ExtentIndexEncoder, IndexedObject};
pub use header::{OBJECT_HEADER_BYTES, ObjectHeader};
pub use time_index::{TimeIndex, TimeIndexEntry};

/// Length of the trailer, which a reader fetches first to find the footer.
pub const OBJECT_TRAILER_BYTES: usize = 20;
/// The first byte of a batch that the batch's own CRC covers.
pub const BATCH_CRC_FROM: usize = 21;

/// The topic of the runs that have no records. Topic ids are random, so no topic has this one.
const NO_TOPIC: TopicId = TopicId(u128::MAX);

const TRAILER_MAGIC: [u8; 4] = *b"OTWE";
/// The fewest bytes of a run in the footer. A damaged count is checked against it.
const RUN_BYTES_MIN: usize = 16 + 5 + 4 + 1;
/// The length from which joining a batch's own CRC is cheaper than reading the batch. Hardware
/// reads some ten bytes in a nanosecond, and a join takes a few hundred nanoseconds.
const JOIN_BYTES_MIN: usize = 4096;
/// The fewest bytes of a producer in the footer.
const PRODUCER_BYTES_MIN: usize = 4;

/// One partition's batches in an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// The partition.
    pub partition: PartitionId,
    /// First byte in the object.
    pub position: BytePosition,
    /// Length in bytes.
    pub length: u64,
    /// The number of records.
    pub records: u64,
    /// The number of batches.
    pub batches: u32,
    /// CRC-32C of the run's bytes.
    pub checksum: u32,
    /// The idempotent producers in it, in order of id and epoch.
    pub producers: Vec<ProducerRange>,
}

/// The sequences of one idempotent producer in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerRange {
    /// The producer.
    pub id: ProducerId,
    /// Its epoch.
    pub epoch: ProducerEpoch,
    /// The base sequence of its first batch in the run.
    pub first: Sequence,
    /// The sequence of the last record of its last batch in the run.
    pub last: Sequence,
}

/// The facts about a batch that the encoder needs besides its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSummary {
    /// Its number of records, 1 or more.
    pub records: u32,
    /// The CRC-32C in its header, which covers its bytes from [`BATCH_CRC_FROM`] on. The caller has
    /// verified it.
    pub crc: u32,
    /// Its producer, when it is idempotent.
    pub producer: Option<BatchProducer>,
}

/// The bytes around the batches of an object. The object is `header`, then the batches in the order
/// in which the encoder got them, then `tail`.
#[derive(Clone, Debug)]
pub struct EncodedObject {
    /// The header's bytes.
    pub header: Bytes,
    /// Footer and trailer.
    pub tail: Bytes,
    /// Length of the whole object in bytes.
    pub length: u64,
    /// CRC-32C of the whole object.
    pub crc32c: u32,
}

/// Builds header, footer and checksums of an object, without copying its batches.
#[derive(Debug)]
pub struct ObjectEncoder {
    header: [u8; OBJECT_HEADER_BYTES],
    position: u64,
    checksum: u32,
    run_count: u64,
    footer: Vec<u8>,
    open: Option<OpenRun>,
}

/// The run of the last batch, which the next one may continue.
#[derive(Debug)]
struct OpenRun {
    partition: PartitionId,
    position: u64,
    records: u64,
    batches: u32,
    checksum: u32,
    producers: BTreeMap<(ProducerId, ProducerEpoch), (Sequence, Sequence)>,
}

impl ObjectEncoder {
    /// An object without batches.
    pub fn new(header: &ObjectHeader) -> Self {
        let header = header.encode();
        Self {
            checksum: crc32c::crc32c(&header),
            header,
            position: OBJECT_HEADER_BYTES as u64,
            run_count: 0,
            footer: Vec::new(),
            open: None,
        }
    }

    /// Adds the next batch and returns its position.
    ///
    /// # Panics
    /// When a partition follows a higher one, or a batch is shorter than [`BATCH_CRC_FROM`]. The
    /// caller has sorted and verified the batches.
    pub fn push(
        &mut self,
        partition: PartitionId,
        batch: &[u8],
        summary: BatchSummary,
    ) -> BytePosition {
        self.push_in_pieces(partition, (batch, &[]), summary)
    }

    /// The same for a batch in two pieces. The first has [`BATCH_CRC_FROM`] bytes at least.
    ///
    /// # Panics
    /// As [`Self::push`].
    pub fn push_in_pieces(
        &mut self,
        partition: PartitionId,
        (head, rest): (&[u8], &[u8]),
        summary: BatchSummary,
    ) -> BytePosition {
        if self.open.as_ref().is_none_or(|run| run.partition != partition) {
            self.begin_run(partition);
        }
        let position = self.position;
        self.position += (head.len() + rest.len()) as u64;
        let run = self.open.as_mut().expect("a run was begun above");
        run.checksum = append_batch(run.checksum, (head, rest), summary.crc);
        run.records += u64::from(summary.records);
        run.batches += 1;
        if let Some(producer) = summary.producer {
            let first = producer.base_sequence;
            let last = first.plus(summary.records.saturating_sub(1) as i32);
            run.producers
                .entry((producer.id, producer.epoch))
                .and_modify(|range| range.1 = last)
                .or_insert((first, last));
        }
        BytePosition(position)
    }

    fn begin_run(&mut self, partition: PartitionId) {
        if let Some(previous) = self.open.take() {
            assert!(previous.partition < partition, "runs are added in order of their partitions");
            self.end_run(&previous);
        }
        self.open = Some(OpenRun {
            partition,
            position: self.position,
            records: 0,
            batches: 0,
            checksum: 0,
            producers: BTreeMap::new(),
        });
    }

    fn end_run(&mut self, run: &OpenRun) {
        self.run_count += 1;
        let length = self.position - run.position;
        self.checksum = crc32c_join(self.checksum, run.checksum, length);
        let out = &mut self.footer;
        out.extend_from_slice(&run.partition.topic.0.to_le_bytes());
        put_varint(out, u64::from(run.partition.index.0 as u32));
        put_varint(out, run.position);
        put_varint(out, length);
        put_varint(out, run.records);
        put_varint(out, u64::from(run.batches));
        out.extend_from_slice(&run.checksum.to_le_bytes());
        put_varint(out, run.producers.len() as u64);
        for ((id, epoch), (first, last)) in &run.producers {
            put_varint(out, id.0 as u64);
            put_varint(out, u64::from(epoch.0 as u16));
            put_varint(out, u64::from(first.0 as u32));
            put_varint(out, u64::from(last.0 as u32));
        }
    }

    /// Replaces the header, for a writer that names an object after its batches.
    pub fn set_header(&mut self, header: &ObjectHeader) {
        let header = header.encode();
        let covered = self.open.as_ref().map_or(self.position, |run| run.position);
        let change = crc32c::crc32c(&self.header) ^ crc32c::crc32c(&header);
        self.checksum ^= crc32c_join(change, 0, covered - OBJECT_HEADER_BYTES as u64);
        self.header = header;
    }

    /// Ends the object.
    pub fn finish(mut self) -> EncodedObject {
        if let Some(last) = self.open.take() {
            self.end_run(&last);
        }
        let footer_position = self.position;
        let mut tail = Vec::with_capacity(self.footer.len() + 10 + 4 + OBJECT_TRAILER_BYTES);
        put_varint(&mut tail, self.run_count);
        tail.extend_from_slice(&self.footer);
        let checksum = crc32c::crc32c(&tail);
        tail.extend_from_slice(&checksum.to_le_bytes());

        let mut trailer = [0; 12];
        trailer[0..8].copy_from_slice(&footer_position.to_le_bytes());
        trailer[8..12].copy_from_slice(&(tail.len() as u32).to_le_bytes());
        tail.extend_from_slice(&trailer);
        tail.extend_from_slice(&crc32c::crc32c(&trailer).to_le_bytes());
        tail.extend_from_slice(&TRAILER_MAGIC);

        EncodedObject {
            header: Bytes::copy_from_slice(&self.header),
            length: footer_position + tail.len() as u64,
            crc32c: crc32c_join(self.checksum, crc32c::crc32c(&tail), tail.len() as u64),
            tail: tail.into(),
        }
    }
}

/// The checksum of a run with one more batch, whose own CRC is `crc`. Only a short batch is read to
/// its end.
fn append_batch(run: u32, (head, rest): (&[u8], &[u8]), crc: u32) -> u32 {
    let (uncovered, covered) = head.split_at(BATCH_CRC_FROM);
    if head.len() + rest.len() < JOIN_BYTES_MIN {
        return crc32c::crc32c_append(crc32c::crc32c_append(run, head), rest);
    }
    crc32c_join(crc32c::crc32c_append(run, uncovered), crc, (covered.len() + rest.len()) as u64)
}

/// The place of an object's footer, from the last [`OBJECT_TRAILER_BYTES`] bytes of the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectTrailer {
    /// First byte of the footer, which follows the last byte of data.
    pub footer_position: BytePosition,
    /// Length of the footer in bytes.
    pub footer_length: u32,
}

impl ObjectTrailer {
    /// Decodes the last bytes of an object of `object_length` bytes.
    pub fn decode(bytes: &[u8], object_length: u64) -> Result<Self> {
        let mut reader = ByteReader::new(bytes);
        let covered = reader.take(12, "object trailer")?;
        let checksum = reader.u32("object trailer checksum")?;
        let magic = reader.take(4, "object trailer magic")?;
        reader.finish("object trailer")?;
        if magic != TRAILER_MAGIC {
            return Err(bad_magic("an object's end", magic));
        }
        check_crc("object trailer", covered, checksum)?;
        let mut reader = ByteReader::new(covered);
        let position = reader.u64("footer position")?;
        let footer_length = reader.u32("footer length")?;
        let end = position.checked_add(u64::from(footer_length) + OBJECT_TRAILER_BYTES as u64);
        if position < OBJECT_HEADER_BYTES as u64 || end != Some(object_length) {
            return Err(invalid("footer position", position));
        }
        Ok(Self { footer_position: BytePosition(position), footer_length })
    }

    /// Decodes the footer, whose place the trailer gives. The runs are in order and fill the
    /// object's data without a gap. The last one may be the time index ([`Run::is_time_index`]).
    pub fn decode_footer(&self, bytes: &[u8]) -> Result<Vec<Run>> {
        let mut reader = ByteReader::new(bytes);
        let covered = reader.take(bytes.len().saturating_sub(4), "object footer")?;
        check_crc("object footer", covered, reader.u32("object footer checksum")?)?;

        let mut reader = ByteReader::new(covered);
        let count = reader.count(RUN_BYTES_MIN, "run count")?;
        let mut runs: Vec<Run> = Vec::with_capacity(count);
        let mut data_end = OBJECT_HEADER_BYTES as u64;
        for _ in 0..count {
            let run = decode_run(&mut reader)?;
            if runs.last().is_some_and(|previous| previous.partition >= run.partition) {
                return Err(invalid("run's partition", run.partition.index.0));
            }
            if run.position.0 != data_end {
                return Err(invalid("run position", run.position.0));
            }
            data_end = data_end
                .checked_add(run.length)
                .ok_or_else(|| invalid("run length", run.length))?;
            runs.push(run);
        }
        reader.finish("object footer")?;
        if data_end != self.footer_position.0 {
            return Err(invalid("end of the last run", data_end));
        }
        Ok(runs)
    }
}

fn decode_run(reader: &mut ByteReader<'_>) -> Result<Run> {
    let topic = TopicId(reader.u128("run's topic id")?);
    let index = PartitionIndex(reader.narrow("run's partition")?);
    let position = BytePosition(reader.varint("run position")?);
    let length = reader.varint("run length")?;
    let records = reader.varint("run's records")?;
    let batches: u32 = reader.narrow("run's batches")?;
    if batches == 0 || records < u64::from(batches) {
        return Err(invalid("run's batches", batches));
    }
    let checksum = reader.u32("run checksum")?;
    let count = reader.count(PRODUCER_BYTES_MIN, "run's producer count")?;
    let mut producers = Vec::with_capacity(count);
    for _ in 0..count {
        producers.push(ProducerRange {
            id: ProducerId(reader.narrow("producer id")?),
            epoch: ProducerEpoch(reader.narrow("producer epoch")?),
            first: Sequence(reader.narrow("producer's first sequence")?),
            last: Sequence(reader.narrow("producer's last sequence")?),
        });
    }
    let partition = PartitionId { topic, index };
    Ok(Run { partition, position, length, records, batches, checksum, producers })
}

/// Decodes a whole object and verifies every byte. Returns the runs with records: an index object has none.
pub fn decode_object(bytes: &[u8]) -> Result<(ObjectHeader, Vec<Run>)> {
    let (header, mut runs) = decode_all_runs(bytes)?;
    runs.retain(|run| run.partition.topic != NO_TOPIC);
    Ok((header, runs))
}

fn decode_all_runs(bytes: &[u8]) -> Result<(ObjectHeader, Vec<Run>)> {
    let header = ObjectHeader::decode(bytes)?;
    let (body, trailer) =
        bytes.split_last_chunk::<OBJECT_TRAILER_BYTES>().ok_or(DecodeError::Truncated {
            what: "object trailer",
            needed: OBJECT_TRAILER_BYTES,
            remaining: bytes.len(),
        })?;
    let trailer = ObjectTrailer::decode(trailer, bytes.len() as u64)?;
    let mut reader = ByteReader::new(body);
    let data = reader.take(trailer.footer_position.0 as usize, "object data")?;
    let runs = trailer.decode_footer(reader.take(reader.remaining(), "object footer")?)?;
    let mut reader = ByteReader::new(data);
    reader.take(OBJECT_HEADER_BYTES, "object header")?;
    for run in &runs {
        check_crc("run", reader.take(run.length as usize, "run")?, run.checksum)?;
    }
    Ok((header, runs))
}

fn bad_magic(what: &'static str, magic: &[u8]) -> DecodeError {
    let mut found = [0; 4];
    found.iter_mut().zip(magic).for_each(|(slot, byte)| *slot = *byte);
    DecodeError::BadMagic { what, found }
}

fn invalid(what: &'static str, value: impl Into<i128>) -> DecodeError {
    DecodeError::Invalid { what, value: value.into() }
}

#[cfg(test)]
mod tests;
