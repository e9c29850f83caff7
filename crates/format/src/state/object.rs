//! A committed object.

use ottla_model::{
    Attempt, BrokerAuthor, BrokerEpoch, BrokerId, JobId, JobOutput, LeaseNonce, ObjectId,
    ObjectName, ObjectOrigin, ObjectSeq, ProcessNonce, TimestampMs,
};

use super::CHUNK_LENGTH;
use crate::codec::{ByteReader, DecodeError, Result, put_varint, put_zigzag};
use crate::stored_value::{StoredValue, put_value};

/// Whether extents refer to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectStatus {
    /// At least one extent refers to it.
    Live,
    /// No extent refers to it, and none ever will. It may be deleted from the bucket when every
    /// cached reference has expired.
    Condemned {
        /// The replicated time at which it lost its last extent.
        at: TimestampMs,
    },
}

/// An object in the state.
///
/// `origin u8 · of a WAL object: broker zigzag, broker epoch varint, nonce u64, sequence varint
/// · of a merged one: job varint, nonce u64, output varint · attempt varint · size varint
/// · live bytes varint · references varint · status u8 · [condemned at zigzag] · from version 2: level u8
/// · from version 3: dead since zigzag`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectEntry {
    /// Its name, which determines its key in the bucket.
    pub name: ObjectName,
    /// Length in bytes.
    pub size: u64,
    /// The bytes that extents refer to, in the state or in index objects. 0 for an index object.
    pub live_bytes: u64,
    /// The number of extents that refer to it, and of index objects that pin it.
    pub references: u32,
    /// Live exactly while `references` is not 0.
    pub status: ObjectStatus,
    /// How many merges its records have been through; 0 for an object that a broker wrote. An index object has an
    /// [`index_level`](super::index_level).
    pub level: u8,
    /// The replicated time since which it may hold records that no partition serves from it. Objects of level 0 may from
    /// their commit on. See also [`Self::ALL_LIVE`] and [`Self::UNTRACKED`].
    pub dead_since: TimestampMs,
}

/// The memory of an object in a controller, its slot included.
const _: () = assert!(size_of::<(u8, ObjectEntry)>() <= 128);

/// The number of the chunk that holds an object, and the object's slot in it.
pub fn object_chunk_and_slot(object: ObjectId) -> (u64, u8) {
    (object.0 / CHUNK_LENGTH as u64, (object.0 % CHUNK_LENGTH as u64) as u8)
}

/// The object in a slot of a chunk. Saturates: a damaged record can claim any chunk.
pub fn object_in_slot(chunk: u64, slot: u8) -> ObjectId {
    ObjectId(chunk.saturating_mul(CHUNK_LENGTH as u64).saturating_add(u64::from(slot)))
}

/// The fewest bytes of an object, its slot included.
pub(super) const OBJECT_BYTES_MIN: usize = 17;

const WAL: u8 = 0;
const MERGED: u8 = 1;

const LIVE: u8 = 0;
const CONDEMNED: u8 = 1;

impl ObjectEntry {
    /// The `dead_since` of an object without dead records.
    pub const ALL_LIVE: TimestampMs = TimestampMs(i64::MAX);

    /// The `dead_since` of an object that was committed below feature level 13.
    pub const UNTRACKED: TimestampMs = TimestampMs(i64::MIN);

    /// Whether it is an index object.
    pub fn is_index(&self) -> bool {
        super::is_index_level(self.level)
    }

    /// Whether an index object may list its extents. A pin has 32 bits of bytes.
    pub fn can_be_pinned(&self) -> bool {
        self.level > 0 && !self.is_index() && self.size <= u64::from(u32::MAX)
    }

    /// Appends the entry's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

impl StoredValue for ObjectEntry {
    fn version(&self) -> u8 {
        if self.dead_since == Self::UNTRACKED { 1 + u8::from(self.level > 0) } else { 3 }
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        put_name(out, &self.name);
        put_varint(out, self.size);
        put_varint(out, self.live_bytes);
        put_varint(out, u64::from(self.references));
        match self.status {
            ObjectStatus::Live => out.push(LIVE),
            ObjectStatus::Condemned { at } => {
                out.push(CONDEMNED);
                put_zigzag(out, at.0);
            }
        }
        if version >= 2 {
            out.push(self.level);
        }
        if version >= 3 {
            put_zigzag(out, self.dead_since.0);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let name = read_name(r)?;
        let size = r.varint("object size")?;
        let live_bytes = r.varint("object live bytes")?;
        let references = r.narrow("object references")?;
        let status = match r.u8("object status")? {
            LIVE => ObjectStatus::Live,
            CONDEMNED => ObjectStatus::Condemned { at: TimestampMs(r.zigzag("condemned at")?) },
            other => {
                let value = i128::from(other);
                return Err(DecodeError::Invalid { what: "object status", value });
            }
        };
        let level = if version < 2 { 0 } else { r.u8("object level")? };
        let dead_since =
            if version < 3 { Self::UNTRACKED } else { TimestampMs(r.zigzag("dead since")?) };
        Ok(Self { name, size, live_bytes, references, status, level, dead_since })
    }
}

fn put_name(out: &mut Vec<u8>, name: &ObjectName) {
    match name.origin {
        ObjectOrigin::Wal { author: BrokerAuthor { broker, epoch }, nonce, seq } => {
            out.push(WAL);
            put_zigzag(out, i64::from(broker.0));
            put_varint(out, epoch.0);
            out.extend_from_slice(&nonce.0.to_le_bytes());
            put_varint(out, seq.0);
        }
        ObjectOrigin::Merged { job, nonce, output } => {
            out.push(MERGED);
            put_varint(out, job.0);
            out.extend_from_slice(&nonce.0.to_le_bytes());
            put_varint(out, u64::from(output.0));
        }
    }
    put_varint(out, u64::from(name.attempt.0));
}

fn read_name(r: &mut ByteReader<'_>) -> Result<ObjectName> {
    let origin = match r.u8("object origin")? {
        WAL => {
            let broker = BrokerId(r.narrow_zigzag("object broker")?);
            let epoch = BrokerEpoch(r.varint("object broker epoch")?);
            ObjectOrigin::Wal {
                author: BrokerAuthor { broker, epoch },
                nonce: ProcessNonce(r.u64("object nonce")?),
                seq: ObjectSeq(r.varint("object sequence")?),
            }
        }
        MERGED => ObjectOrigin::Merged {
            job: JobId(r.varint("object job")?),
            nonce: LeaseNonce(r.u64("object nonce")?),
            output: JobOutput(r.narrow("object output")?),
        },
        other => {
            let value = i128::from(other);
            return Err(DecodeError::Invalid { what: "object origin", value });
        }
    };
    Ok(ObjectName { origin, attempt: Attempt(r.narrow("object attempt")?) })
}
