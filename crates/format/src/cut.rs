//! A cut as documents of the state, and a split of the range between two cuts.
//!
//! ```text
//! head    1 | summary | memory of all its documents | CRC-32C of the joined parts
//! parts   the list of its topics, divided into documents of 1 MiB
//! split   "OSPL" | 1 | cluster id | list of pieces | CRC-32C u32 of all before
//! ```
//!
//! One command writes all documents of a cut, with its holds. `docs/formats/cuts.md` has the keys and the fields.

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::cut::{ClusterCut, CutSummary, OpenAtCut, PartitionCut, TopicCut};
use ottla_model::{AppliedIndex, Offset, PartitionId};

use crate::checksum::crc32c_of;
use crate::codec::{ByteReader, DecodeError, Result, check_crc, check_version};
use crate::command::{DocumentRange, DocumentWrite};
use crate::hold::RecordHold;
use crate::limits::{CUT_PART_BYTES, DOCUMENT_OVERHEAD_BYTES};
use crate::wire_value::{WireValue, wire_struct};

const VERSION: u8 = 1;
const SPLIT_MAGIC: [u8; 4] = *b"OSPL";

wire_struct!(OpenAtCut { producer, first });
wire_struct!(PartitionCut { log_start, end, open });
wire_struct!(TopicCut { name, id, partitions });
wire_struct!(CutSummary {
    name,
    position,
    created,
    held_until,
    has_all_topics,
    topics,
    partitions,
    open_transactions
});

/// The offsets of topics in one state, under their stored names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetsAtOnce {
    /// The applied index of that state.
    pub position: AppliedIndex,
    /// The topics.
    pub topics: Vec<TopicCut>,
}

wire_struct!(OffsetsAtOnce { position, topics });

/// The keys of one cut.
#[derive(Clone, Copy, Debug)]
pub struct CutKeys<'a> {
    /// The prefix of its creator's names.
    pub scope: &'a str,
    /// Its name, which is legal.
    pub name: &'a str,
}

impl<'a> CutKeys<'a> {
    /// The heads of the cuts of all scopes.
    pub fn all_heads() -> DocumentRange {
        DocumentRange::Prefix("cut\0head\0".into())
    }

    /// The heads of one scope.
    pub fn heads_of(scope: &str) -> DocumentRange {
        DocumentRange::Prefix(CutKeys { scope, name: "" }.head())
    }

    /// The key of its head.
    pub fn head(self) -> Arc<str> {
        format!("cut\0head\0{}\0{}", self.scope, self.name).into()
    }

    /// Its parts, in order.
    pub fn parts(self) -> DocumentRange {
        DocumentRange::Prefix(format!("cut\0part\0{}\0{}\0", self.scope, self.name).into())
    }

    /// Its name as the holder of a [`RecordHold`].
    pub fn holder(self) -> String {
        match self.scope {
            "" => format!("cut {}", self.name),
            scope => format!("cut {scope}/{}", self.name),
        }
    }

    /// The cut that is the holder in the key of a hold.
    pub fn of_holder(holder: &'a str) -> Option<Self> {
        let named = holder.strip_prefix("cut ")?;
        let (scope, name) = named.split_once('/').unwrap_or(("", named));
        Some(Self { scope, name })
    }

    /// All documents of a cut. `holds` is empty, or has one for each topic.
    pub fn writes(self, cut: &ClusterCut, holds: &[RecordHold]) -> Vec<DocumentWrite> {
        let mut body = Vec::new();
        cut.topics.put(&mut body);
        let prefix = self.parts();
        let parts = body.chunks(CUT_PART_BYTES).enumerate().map(|(number, part)| DocumentWrite {
            key: format!("{}{number:04}", prefix.start()).into(),
            value: Some(Bytes::copy_from_slice(part)),
        });
        let holder = self.holder();
        let holds = cut.topics.iter().zip(holds).map(|(topic, hold)| DocumentWrite {
            key: RecordHold::key(topic.id, &holder),
            value: Some(hold.encode()),
        });
        let mut writes: Vec<DocumentWrite> = parts.chain(holds).collect();
        let memory_bytes = written_bytes(&writes) + writes.len() * DOCUMENT_OVERHEAD_BYTES;
        let mut head = vec![VERSION];
        CutHead { summary: cut.summary.clone(), memory_bytes, checksum: crc32c_of(&body) }
            .put(&mut head);
        writes.push(DocumentWrite { key: self.head(), value: Some(head.into()) });
        writes
    }
}

/// The bytes of writes in their command, at most.
pub fn written_bytes(writes: &[DocumentWrite]) -> usize {
    /// Two lengths and a flag.
    const FRAMING_BYTES: usize = 7;
    let bytes = |write: &DocumentWrite| {
        write.key.len() + write.value.as_ref().map_or(0, Bytes::len) + FRAMING_BYTES
    };
    writes.iter().map(bytes).sum()
}

/// The first document of a cut. A list reads no other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CutHead {
    /// The cut without its offsets.
    pub summary: CutSummary,
    /// The memory that its other documents take in a controller.
    pub memory_bytes: usize,
    /// It tells the parts of this cut from those of another with the same name.
    checksum: u32,
}

wire_struct!(CutHead { summary, memory_bytes, checksum });

impl CutHead {
    /// Reads its document.
    pub fn decode(value: &[u8]) -> Result<Self> {
        read_versioned(value, "a cut")
    }

    /// The whole cut.
    pub fn with_parts<'a>(self, parts: impl Iterator<Item = &'a [u8]>) -> Result<ClusterCut> {
        const WHAT: &str = "the topics of a cut";
        let body = parts.collect::<Vec<_>>().concat();
        check_crc(WHAT, &body, self.checksum)?;
        let mut reader = ByteReader::new(&body);
        let topics = Vec::read(&mut reader, WHAT)?;
        reader.finish(WHAT)?;
        Ok(ClusterCut { summary: self.summary, topics })
    }
}

/// A share of the records between two cuts. Its reader needs neither cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CutSplit {
    /// The id of the cluster, as clients see it.
    pub cluster: String,
    /// At most one for each partition.
    pub pieces: Vec<SplitPiece>,
}

wire_struct!(CutSplit { cluster, pieces });

/// Some offsets of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitPiece {
    /// The name of the topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The first offset.
    pub start: Offset,
    /// The offset after the last.
    pub end: Offset,
    /// The records that it leaves out.
    pub earlier: PartitionCut,
    /// The records that it may have.
    pub later: PartitionCut,
}

wire_struct!(SplitPiece { topic, partition, start, end, earlier, later });

impl CutSplit {
    /// Its bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = SPLIT_MAGIC.to_vec();
        bytes.push(VERSION);
        self.put(&mut bytes);
        bytes.extend(crc32c_of(&bytes).to_le_bytes());
        bytes
    }

    /// The reverse of [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        const WHAT: &str = "a split";
        let mut reader = ByteReader::new(bytes);
        let found = reader.u32(WHAT)?.to_le_bytes();
        if found != SPLIT_MAGIC {
            return Err(DecodeError::BadMagic { what: WHAT, found });
        }
        let body = reader.take(reader.remaining().saturating_sub(size_of::<u32>()), WHAT)?;
        check_crc(WHAT, &bytes[..SPLIT_MAGIC.len() + body.len()], reader.u32(WHAT)?)?;
        read_versioned(body, WHAT)
    }
}

fn read_versioned<T: WireValue>(bytes: &[u8], what: &'static str) -> Result<T> {
    let mut reader = ByteReader::new(bytes);
    check_version(what, reader.u8(what)?.into(), VERSION.into())?;
    let value = T::read(&mut reader, what)?;
    reader.finish(what)?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use ottla_model::{PartitionIndex, ProducerId, TimestampMs, TopicId};

    use super::*;
    use crate::limits::{CUT_BYTES_MAX, DOCUMENT_BYTES_MAX};

    const KEYS: CutKeys<'static> = CutKeys { scope: "", name: "c" };

    fn partition() -> PartitionCut {
        let open = vec![OpenAtCut { producer: ProducerId(3), first: Offset(4) }];
        PartitionCut { log_start: Offset(1), end: Offset(5), open }
    }

    fn value(write: &DocumentWrite) -> &[u8] {
        write.value.as_deref().unwrap()
    }

    fn read_back(writes: &[DocumentWrite]) -> Result<ClusterCut> {
        let parts = writes.iter().filter(|write| KEYS.parts().contains(&write.key));
        CutHead::decode(value(writes.last().unwrap()))?.with_parts(parts.map(value))
    }

    #[test]
    fn the_documents_of_a_cut_keep_their_bytes() {
        let summary = CutSummary {
            name: "c".into(),
            position: AppliedIndex(9),
            created: TimestampMs(1),
            held_until: Some(TimestampMs(2)),
            ..CutSummary::default()
        };
        let topic = TopicCut { name: "t".into(), id: TopicId(7), partitions: vec![partition()] };
        let cut = ClusterCut::new(summary, vec![topic]);
        let writes = KEYS.writes(&cut, &[RecordHold::default()]);
        let keys: Vec<String> = writes.iter().map(|write| write.key.replace('\0', "|")).collect();
        let hold = format!("hold|{:032x}|cut c", 7);
        assert_eq!(keys, ["cut|part||c|0000", hold.as_str(), "cut|head||c"]);
        let part = [&[1, 1, b't', 7][..], &[0; 15], &[1, 2, 10, 1, 6, 8]].concat();
        assert_eq!(value(&writes[0]), part);
        assert_eq!(value(&writes[2])[..11], [1, 1, b'c', 9, 2, 1, 4, 0, 1, 1, 1]);
        assert_eq!(read_back(&writes), Ok(cut));
    }

    #[test]
    fn a_cut_of_all_partitions_that_a_cluster_may_have_fits_with_its_holds() {
        let long =
            PartitionCut { log_start: Offset(1 << 39), end: Offset(1 << 40), open: Vec::new() };
        let topics = (0..50_000).map(|id| TopicCut {
            name: format!("{id:040}"),
            id: TopicId(id),
            partitions: vec![long.clone(); 4],
        });
        let cut = ClusterCut::new(CutSummary::default(), topics.collect());
        let hold = RecordHold { offsets: Vec::new(), until: Some(TimestampMs(1 << 41)) };
        let mut writes = KEYS.writes(&cut, &vec![hold; 50_000]);
        assert!(written_bytes(&writes) < CUT_BYTES_MAX);
        assert!(writes.iter().all(|write| value(write).len() <= DOCUMENT_BYTES_MAX));
        assert!(read_back(&writes) == Ok(cut));
        writes.remove(1);
        assert!(matches!(read_back(&writes), Err(DecodeError::BadChecksum { .. })));
    }

    #[test]
    fn a_split_is_read_back_and_every_damage_is_an_error() {
        let piece = SplitPiece {
            topic: "t".into(),
            partition: PartitionId { topic: TopicId(7), index: PartitionIndex(1) },
            start: Offset(2),
            end: Offset(3),
            earlier: PartitionCut::default(),
            later: partition(),
        };
        let split = CutSplit { cluster: "k".into(), pieces: vec![piece] };
        let bytes = split.encode();
        let expected =
            [&b"OSPL\x01\x01k\x01\x01t\x07"[..], &[0; 15], &[2, 4, 6, 0, 0, 0, 2, 10, 1, 6, 8]];
        assert_eq!(bytes[..bytes.len() - 4], expected.concat());
        assert_eq!(CutSplit::decode(&bytes), Ok(split));
        for at in 0..bytes.len() {
            assert!(CutSplit::decode(&bytes[..at]).is_err(), "{at}");
            for bit in 0..8 {
                let mut damaged = bytes.clone();
                damaged[at] ^= 1 << bit;
                assert!(CutSplit::decode(&damaged).is_err(), "{at} {bit}");
            }
        }
    }
}
