//! The records of a snapshot or checkpoint of format 1, and the digest over them.
//!
//! ```text
//! key (numbers big-endian)                        value
//! 01                                              time zigzag · next broker epoch varint
//!                                                 · next object varint · next producer id zigzag
//! 02 topic u128                                   topic *
//! 03 topic u128 · partition u32                   partition *
//! 04 topic u128 · partition u32 · chunk u64       list of extent
//! 05 topic u128 · partition u32 · producer u64    producer *
//! 06 chunk u64                                    list of (slot u8 · object)
//! 07 broker u32                                   broker
//! 08 broker u32 · sequence u64                    outcome *
//! 09 group                                        group metadata
//! 0a length u32 · group · topic u128 · partition u32   committed offset *
//! 0b                                              deleted topics *
//! 0c group                                        idle since zigzag
//! ```
//!
//! A value with `*` is the body of version 1 of today's value. The digest is the sum of a hash of
//! each entry; an extent or object counts by itself, with its own number in place of the chunk's.

use std::sync::Arc;

use ottla_format::codec::{ByteReader, DecodeError, Result};
use ottla_format::command::{CommittedOffset, GroupMember, GroupMetadata, ObjectOutcome};
use ottla_format::state::{
    ExtentEntry, ExtentLocation, KeyPart, ObjectEntry, ObjectStatus, PartitionEntry, ProducerEntry,
    StoredValue, TopicEntry,
};
use ottla_model::{
    Attempt, BrokerEpoch, BrokerId, BytePosition, ExtentFlags, GroupId, ObjectId, ObjectName,
    ObjectSeq, Offset, PartitionId, ProcessNonce, ProducerId, TimestampMs, TopicId,
};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::command::read_author;
use crate::identity::invalid;
use crate::limits::CHUNK_LENGTH;
use crate::state::{V1Broker, V1Counters, V1Partition, V1State};

const DIGEST_SEED: u64 = 0x6f74_746c_615f_3031;

/// Builds a state from its records. An owner comes before its records, as in the order of keys.
#[derive(Debug, Default)]
pub struct V1Loader {
    state: V1State,
    digest: u128,
}

impl V1Loader {
    /// Adds the next record.
    pub fn load(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        let (mut k, mut v) = (ByteReader::new(key), ByteReader::new(value));
        match k.u8("record kind")? {
            4 => self.load_extents(key, &mut k, &mut v)?,
            6 => self.load_objects(key, &mut k, &mut v)?,
            kind => {
                load_entry(&mut self.state, kind, &mut k, &mut v)?;
                self.add_to_digest(&[key], value);
            }
        }
        k.finish("record key")?;
        v.finish("record value")
    }

    /// Adds the records that fill `bytes`, each as `key bytes · value bytes`.
    pub fn load_all(&mut self, bytes: &[u8]) -> Result<()> {
        let mut r = ByteReader::new(bytes);
        while r.remaining() > 0 {
            self.load(r.bytes("record key")?, r.bytes("record value")?)?;
        }
        Ok(())
    }

    /// The state at `applied`, if the records have the digest that was stored with them.
    pub fn finish(self, applied: u64, digest: u128) -> Result<V1State> {
        if self.digest != digest {
            return Err(invalid("state digest", digest as u64));
        }
        Ok(V1State { applied, ..self.state })
    }

    fn load_extents(
        &mut self,
        key: &[u8],
        k: &mut ByteReader<'_>,
        v: &mut ByteReader<'_>,
    ) -> Result<()> {
        let (id, chunk) = (PartitionId::read_key(k)?, u64::read_key(k)?);
        let first = partition(&mut self.state, id)?.extents.len() as u64;
        if chunk.checked_mul(CHUNK_LENGTH as u64) != Some(first) {
            return Err(invalid("chunk of extents", chunk));
        }
        let entries = read_list(v, |v| with_bytes(v, read_extent))?;
        for (number, (extent, bytes)) in (first..).zip(entries) {
            self.add_to_digest(&[without_number(key), &number.to_be_bytes()], bytes);
            partition(&mut self.state, id)?.extents.push(extent);
        }
        Ok(())
    }

    fn load_objects(
        &mut self,
        key: &[u8],
        k: &mut ByteReader<'_>,
        v: &mut ByteReader<'_>,
    ) -> Result<()> {
        let chunk = u64::read_key(k)?;
        let first = chunk.checked_mul(CHUNK_LENGTH as u64);
        let first = first.ok_or_else(|| invalid("chunk of objects", chunk))?;
        for _ in 0..v.count(1, "objects of a chunk")? {
            let number = first + u64::from(v.u8("object slot")?);
            let (object, bytes) = with_bytes(v, read_object)?;
            self.add_to_digest(&[without_number(key), &number.to_be_bytes()], bytes);
            self.state.objects.insert(ObjectId(number), object);
        }
        Ok(())
    }

    fn add_to_digest(&mut self, key: &[&[u8]], value: &[u8]) {
        let mut entry = key.concat();
        let key_length = entry.len() as u32;
        entry.extend(value);
        entry.extend(key_length.to_le_bytes());
        self.digest = self.digest.wrapping_add(xxh3_128_with_seed(&entry, DIGEST_SEED));
    }
}

/// The key of a chunk without the chunk's number.
fn without_number(key: &[u8]) -> &[u8] {
    key.split_last_chunk::<8>().map_or(key, |(owner, _)| owner)
}

/// Loads a record that is a single entry.
fn load_entry(
    state: &mut V1State,
    kind: u8,
    k: &mut ByteReader<'_>,
    v: &mut ByteReader<'_>,
) -> Result<()> {
    match kind {
        1 => {
            state.counters = V1Counters {
                time: TimestampMs(v.zigzag("replicated time")?),
                next_broker_epoch: v.varint("next broker epoch")?,
                next_object: v.varint("next object")?,
                next_producer_id: v.zigzag("next producer id")?,
            }
        }
        2 => state.insert_topic(TopicId::read_key(k)?, TopicEntry::read_body(1, v)?),
        3 => {
            let PartitionEntry { log_start, next_offset, .. } = PartitionEntry::read_body(1, v)?;
            let loaded = V1Partition { log_start, next_offset, ..V1Partition::default() };
            state.partitions.insert(PartitionId::read_key(k)?, loaded);
        }
        5 => {
            let (id, producer) = (PartitionId::read_key(k)?, ProducerId::read_key(k)?);
            let entry = ProducerEntry::read_body(1, v)?;
            partition(state, id)?.producers.insert(producer, entry);
            state.producer_uses.insert((entry.last_use, id, producer));
        }
        7 => drop(state.brokers.insert(BrokerId::read_key(k)?, read_broker(v)?)),
        // Outcomes answer the repeated commands of a process, and that has ended.
        8 => {
            k.take(12, "key of an outcome")?;
            ObjectOutcome::read_body(1, v)?;
        }
        9 => {
            let group = state.groups.entry(read_group_key(k, k.remaining())?).or_default();
            group.metadata = Some(Arc::new(read_group_metadata(v)?));
        }
        10 => {
            let length = k.u32("group id length")?.swap_bytes() as usize;
            let group = state.groups.entry(read_group_key(k, length)?).or_default();
            group.offsets.insert(PartitionId::read_key(k)?, CommittedOffset::read_body(1, v)?);
        }
        11 => state.deleted_topics = Vec::read_body(1, v)?,
        12 => {
            let group = state.groups.entry(read_group_key(k, k.remaining())?).or_default();
            group.idle_since = Some(TimestampMs(v.zigzag("idle since")?));
        }
        _ => return Err(invalid("record kind", kind)),
    }
    Ok(())
}

fn partition(state: &mut V1State, id: PartitionId) -> Result<&mut V1Partition> {
    state.partitions.get_mut(&id).ok_or_else(|| invalid("partition of a record", id.index.0))
}

fn read_group_key(k: &mut ByteReader<'_>, length: usize) -> Result<GroupId> {
    let what = "group id";
    let id = std::str::from_utf8(k.take(length, what)?);
    id.map(GroupId::from).map_err(|_| DecodeError::NotUtf8 { what })
}

/// A value, and the bytes that it was read from.
fn with_bytes<'a, T>(
    r: &mut ByteReader<'a>,
    read: fn(&mut ByteReader<'_>) -> Result<T>,
) -> Result<(T, &'a [u8])> {
    let mut start = r.clone();
    let value = read(r)?;
    Ok((value, start.take(start.remaining() - r.remaining(), "entry")?))
}

/// A list. A claimed count reserves no memory.
pub fn read_list<'a, T>(
    r: &mut ByteReader<'a>,
    mut read: impl FnMut(&mut ByteReader<'a>) -> Result<T>,
) -> Result<Vec<T>> {
    (0..r.count(1, "length of a list")?).map(|_| read(r)).collect()
}

/// `base offset zigzag · last less base varint · object varint · position varint · length varint
/// · largest timestamp zigzag · has log-append time u8`
fn read_extent(r: &mut ByteReader<'_>) -> Result<ExtentEntry> {
    let base_offset = r.zigzag("extent base offset")?;
    let last_offset_delta: u32 = r.narrow("extent last offset")?;
    if base_offset.checked_add(i64::from(last_offset_delta) + 1).is_none() {
        return Err(invalid("extent base offset", base_offset));
    }
    let location = ExtentLocation::Object {
        object: ObjectId(r.varint("extent object")?),
        position: BytePosition(r.varint("extent position")?),
        length: r.narrow("extent length")?,
    };
    let max_timestamp = TimestampMs(r.zigzag("extent timestamp")?);
    let is_stamped = r.flag("extent timestamp type")?;
    let flags = if is_stamped { ExtentFlags::LOG_APPEND_TIME } else { ExtentFlags::NONE };
    let base_offset = Offset(base_offset);
    Ok(ExtentEntry { base_offset, last_offset_delta, max_timestamp, flags, location })
}

/// `author · nonce u64 · sequence varint · attempt varint · size varint · live bytes varint
/// · references varint · option condemned at zigzag`
fn read_object(r: &mut ByteReader<'_>) -> Result<ObjectEntry> {
    let (author, nonce) = (read_author(r)?, ProcessNonce(r.u64("object nonce")?));
    let seq = ObjectSeq(r.varint("object sequence")?);
    Ok(ObjectEntry {
        name: ObjectName::wal(author, nonce, seq, Attempt(r.narrow("object attempt")?)),
        size: r.varint("object size")?,
        live_bytes: r.varint("object live bytes")?,
        references: r.narrow("object references")?,
        status: match r.flag("object status")? {
            false => ObjectStatus::Live,
            true => ObjectStatus::Condemned { at: TimestampMs(r.zigzag("condemned at")?) },
        },
        level: 0,
        dead_since: ObjectEntry::UNTRACKED,
    })
}

/// `epoch varint · nonce u64 · profile · status u8 · next varint · frontier varint
/// · list of replaced nonce u64`
fn read_broker(r: &mut ByteReader<'_>) -> Result<V1Broker> {
    const FENCED: u8 = 2;
    let epoch = BrokerEpoch(r.varint("broker epoch")?);
    let nonce = ProcessNonce(r.u64("broker nonce")?);
    skip_profile(r)?;
    Ok(V1Broker {
        epoch,
        nonce,
        is_fenced: r.u8("broker status")? == FENCED,
        next: r.varint("next object sequence")?,
        frontier: r.varint("frontier")?,
        replaced: read_list(r, |r| r.u64("replaced nonce").map(ProcessNonce))?,
    })
}

/// `zone text · host text · port u16`. The next registration brings a new one.
pub fn skip_profile(r: &mut ByteReader<'_>) -> Result<()> {
    r.text("zone")?;
    r.text("host")?;
    r.u16("port").map(drop)
}

/// ```text
/// generation zigzag · protocol type text · option protocol text · option leader text · list of member
/// member    id text · option instance text · client id text · client host text · session timeout zigzag
///           · rebalance timeout zigzag · list of (protocol text · metadata bytes) · assignment bytes
/// ```
pub fn read_group_metadata(r: &mut ByteReader<'_>) -> Result<GroupMetadata> {
    Ok(GroupMetadata {
        generation: r.narrow_zigzag("generation")?,
        protocol_type: r.text("protocol type")?.into(),
        protocol: read_optional_text(r, "protocol")?,
        leader: read_optional_text(r, "group leader")?,
        members: read_list(r, read_member)?,
        application: Vec::new().into(),
    })
}

fn read_member(r: &mut ByteReader<'_>) -> Result<GroupMember> {
    Ok(GroupMember {
        member_id: r.text("member id")?.into(),
        instance_id: read_optional_text(r, "instance id")?,
        client_id: r.text("client id")?.into(),
        client_host: r.text("client host")?.into(),
        session_timeout_ms: r.narrow_zigzag("session timeout")?,
        rebalance_timeout_ms: r.narrow_zigzag("rebalance timeout")?,
        protocols: read_list(r, |r| {
            Ok((r.text("protocol")?.into(), r.bytes("protocol metadata")?.to_vec().into()))
        })?,
        assignment: r.bytes("assignment")?.to_vec().into(),
    })
}

fn read_optional_text(r: &mut ByteReader<'_>, what: &'static str) -> Result<Option<Arc<str>>> {
    Ok(if r.flag(what)? { Some(r.text(what)?.into()) } else { None })
}

/// Loads records, each as `key bytes · value bytes`.
///
/// # Errors
/// When the bytes are not records of one state.
pub fn check_records(bytes: &[u8]) -> Result<()> {
    V1Loader::default().load_all(bytes)
}
