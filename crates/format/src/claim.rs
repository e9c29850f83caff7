//! A claim: the statement of a control plane, in the bucket, that its history owns the bucket.
//!
//! ```text
//! magic "OTCM" · version u16 = 1 · cluster u128 · number varint · kind u8 · holder u64 · term varint
//! line varint · log id · flag, then the entry's CRC-32C u32 · next object varint · lease varint (ms)
//! flag, then the directory u128 · address text · list of (broker epoch varint, sequence varint)
//! CRC-32C u32 of all bytes before it
//! ```

use ottla_model::{ArchiveLine, BrokerEpoch, ClusterId, ObjectId, ObjectSeq};

use crate::codec::{
    ByteReader, DecodeError, Result, check_crc, check_version, put_flag, put_text, put_varint,
};
use crate::raft_entry::{Entry, LogId};

/// The first bytes of a claim.
pub const CLAIM_MAGIC: [u8; 4] = *b"OTCM";
/// The only version that is written and read.
pub const CLAIM_VERSION: u16 = 1;

const WHAT: &str = "claim";

/// The statement that a claim makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimKind {
    /// The holder may acknowledge and delete until its lease ends.
    Held = 1,
    /// The holder has acknowledged nothing behind the entry, and needs a new claim before it does.
    Released = 2,
    /// A restore has ended every history of an earlier line.
    Restore = 3,
    /// An accepted loss has ended every history of an earlier line.
    Loss = 4,
}

impl ClaimKind {
    /// Whether the claim ends earlier lines. Of its entry only the index counts.
    pub fn is_fence(self) -> bool {
        matches!(self, Self::Restore | Self::Loss)
    }
}

/// A log entry by id and content. Two copies of a controller can write different entries under one id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryMark {
    /// Its id.
    pub id: LogId,
    /// The CRC-32C of its encoding; `None` for an entry that was purged.
    pub crc: Option<u32>,
}

impl EntryMark {
    /// The mark of an entry.
    pub fn of(entry: &Entry) -> Self {
        let mut encoded = Vec::new();
        entry.encode(&mut encoded);
        Self { id: entry.id, crc: Some(crc32c::crc32c(&encoded)) }
    }

    /// A mark with nothing but an index.
    pub fn at(index: u64) -> Self {
        Self { id: LogId { term: 0, node: 0, index }, crc: None }
    }
}

/// One link of a bucket's chain of claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its place in the chain, from 1.
    pub number: u64,
    /// Its statement.
    pub kind: ClaimKind,
    /// A random number of its writer; a leader draws one for each term.
    pub holder: u64,
    /// The holder's Raft term.
    pub term: u64,
    /// The line of the holder's history.
    pub line: ArchiveLine,
    /// A committed entry, which every continuation of this history has.
    pub entry: EntryMark,
    /// Objects from this number on were committed after the claim.
    pub next_object: ObjectId,
    /// The length of the lease in milliseconds, from a moment before the claim was written.
    pub lease_ms: u32,
    /// The identity of the lock on the holder's data directory, where the system has one.
    pub directory: Option<u128>,
    /// The holder's address for other nodes; may be empty.
    pub address: String,
    /// Uploads that another history may have acknowledged: those of a broker epoch from a sequence on.
    pub doubted: Vec<(BrokerEpoch, ObjectSeq)>,
}

impl Claim {
    /// The encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = CLAIM_MAGIC.to_vec();
        out.extend_from_slice(&CLAIM_VERSION.to_le_bytes());
        out.extend_from_slice(&self.cluster.0.to_le_bytes());
        put_varint(&mut out, self.number);
        out.push(self.kind as u8);
        out.extend_from_slice(&self.holder.to_le_bytes());
        put_varint(&mut out, self.term);
        put_varint(&mut out, self.line.0.into());
        self.entry.id.encode(&mut out);
        put_flag(&mut out, self.entry.crc.is_some());
        out.extend(self.entry.crc.iter().flat_map(|crc| crc.to_le_bytes()));
        put_varint(&mut out, self.next_object.0);
        put_varint(&mut out, self.lease_ms.into());
        put_flag(&mut out, self.directory.is_some());
        out.extend(self.directory.iter().flat_map(|directory| directory.to_le_bytes()));
        put_text(&mut out, &self.address);
        put_varint(&mut out, self.doubted.len() as u64);
        for (epoch, from) in &self.doubted {
            put_varint(&mut out, epoch.0);
            put_varint(&mut out, from.0);
        }
        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes a claim that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut whole = ByteReader::new(bytes);
        let covered = whole.take(bytes.len().saturating_sub(4), WHAT)?;
        check_crc(WHAT, covered, whole.u32(WHAT)?)?;
        let mut reader = ByteReader::new(covered);
        let found = reader.u32(WHAT)?.to_le_bytes();
        if found != CLAIM_MAGIC {
            return Err(DecodeError::BadMagic { what: "a claim", found });
        }
        check_version("the claim", reader.u16(WHAT)?, CLAIM_VERSION)?;
        let claim = Self {
            cluster: ClusterId(reader.u128(WHAT)?),
            number: reader.varint(WHAT)?,
            kind: decode_kind(&mut reader)?,
            holder: reader.u64(WHAT)?,
            term: reader.varint(WHAT)?,
            line: ArchiveLine(reader.narrow(WHAT)?),
            entry: EntryMark {
                id: LogId::decode(&mut reader)?,
                crc: reader.flag(WHAT)?.then(|| reader.u32(WHAT)).transpose()?,
            },
            next_object: ObjectId(reader.varint(WHAT)?),
            lease_ms: reader.narrow(WHAT)?,
            directory: reader.flag(WHAT)?.then(|| reader.u128(WHAT)).transpose()?,
            address: reader.text(WHAT)?.to_owned(),
            doubted: (0..reader.count(2, WHAT)?)
                .map(|_| Ok((BrokerEpoch(reader.varint(WHAT)?), ObjectSeq(reader.varint(WHAT)?))))
                .collect::<Result<_>>()?,
        };
        reader.finish(WHAT)?;
        Ok(claim)
    }
}

fn decode_kind(reader: &mut ByteReader<'_>) -> Result<ClaimKind> {
    let number = reader.u8(WHAT)?;
    let kinds = [ClaimKind::Held, ClaimKind::Released, ClaimKind::Restore, ClaimKind::Loss];
    let kind = kinds.into_iter().find(|kind| *kind as u8 == number);
    kind.ok_or(DecodeError::Invalid { what: "kind of a claim", value: number.into() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_entry::EntryContent;

    fn claim() -> Claim {
        let id = LogId { term: 3, node: 9, index: 41 };
        Claim {
            cluster: ClusterId(0x0123_4567_89ab_cdef << 64 | 5),
            number: 300,
            kind: ClaimKind::Held,
            holder: 0xfeed_f00d,
            term: 3,
            line: ArchiveLine(2),
            entry: EntryMark::of(&Entry { id, payload: EntryContent::Blank }),
            next_object: ObjectId(17),
            lease_ms: 5_000,
            directory: Some(77),
            address: "node-1.example:9093".to_owned(),
            doubted: vec![(BrokerEpoch(4), ObjectSeq(1_000))],
        }
    }

    #[test]
    fn the_golden_claim_is_read_and_written_byte_for_byte() {
        crate::golden::check("claim_v1.bin", &claim().encode());
        let bare =
            Claim { kind: ClaimKind::Loss, entry: EntryMark::at(7), directory: None, ..claim() };
        for claim in [claim(), bare] {
            assert_eq!(Claim::decode(&claim.encode()).unwrap(), claim);
        }
    }

    #[test]
    fn every_cut_and_every_flipped_bit_is_damage() {
        let bytes = claim().encode();
        for cut in 0..bytes.len() {
            assert!(Claim::decode(&bytes[..cut]).is_err(), "cut {cut}");
        }
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(!Claim::decode(&flipped).unwrap_err().is_of_another_version(), "bit {bit}");
        }
    }
}
