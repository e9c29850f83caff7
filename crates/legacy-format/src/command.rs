//! The commands in a log of format 1.
//!
//! ```text
//! command   version u8 · time zigzag · kind u8 · body        version 1 up to kind 13, then 2
//! author    broker zigzag · broker epoch varint
//!
//!  1 Register             broker zigzag · nonce u64 · zone text · host text · port u16
//!  2 Fence, 3 Drain       author
//!  4 Commit               author · frontier varint · objects (see `commit`)
//!  5 Abandon              author · frontier varint · seq varint
//!  6 CreateTopic          id u128 · topic (see `record`)
//!  7 DeleteTopic          id u128
//!  8 CreatePartitions     id u128 · total zigzag
//!  9 AllocateProducerIds  author · count varint
//! 10 CommitOffsets        author · group text · list of (topic u128 · partition zigzag · offset)
//! 11 PutGroup             author · group text · group metadata (see `record`)
//! 12 Tick, 14 AcceptLoss
//! 13 ForgetObjects        list of (id zigzag, as the difference to the one before)
//! 15 ExpireGroups, 16 ExpireProducers   until zigzag
//! ```

use ottla_format::codec::{ByteReader, Result};
use ottla_format::command::{CommittedOffset, GroupMetadata};
use ottla_format::state::{StoredValue, TopicEntry};
use ottla_model::{
    BrokerAuthor, BrokerEpoch, BrokerId, GroupId, ObjectId, PartitionId, PartitionIndex,
    ProcessNonce, TimestampMs, TopicId,
};

use crate::commit::{V1Upload, read_uploads};
use crate::identity::invalid;
use crate::record::{read_group_metadata, read_list, skip_profile};

/// A command without its time.
#[derive(Clone, Debug, PartialEq)]
pub enum V1Command {
    Register(BrokerId, ProcessNonce),
    Fence(BrokerAuthor),
    /// Changes what clients see, and nothing that outlives the process.
    Drain,
    Commit {
        author: BrokerAuthor,
        frontier: u64,
        uploads: Vec<V1Upload>,
    },
    Abandon {
        author: BrokerAuthor,
        frontier: u64,
        seq: u64,
    },
    CreateTopic(TopicId, TopicEntry),
    DeleteTopic(TopicId),
    CreatePartitions(TopicId, i32),
    AllocateProducerIds(BrokerAuthor, u32),
    CommitOffsets(BrokerAuthor, GroupId, Vec<(PartitionId, CommittedOffset)>),
    PutGroup(BrokerAuthor, GroupId, GroupMetadata),
    Tick,
    ForgetObjects(Vec<ObjectId>),
    AcceptLoss,
    ExpireGroups(TimestampMs),
    ExpireProducers(TimestampMs),
}

impl V1Command {
    /// Reads a command that fills `bytes`, and the time that the leader stamped on it.
    pub fn decode(bytes: &[u8]) -> Result<(TimestampMs, Self)> {
        let mut r = ByteReader::new(bytes);
        let version = r.u8("command version")?;
        let time = TimestampMs(r.zigzag("command time")?);
        let kind = r.u8("command kind")?;
        if version != 1 + u8::from(kind > 13) {
            return Err(invalid("command version", version));
        }
        let command = Self::read_body(kind, &mut r)?;
        r.finish("command")?;
        Ok((time, command))
    }

    fn read_body(kind: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Ok(match kind {
            1 => {
                let broker = BrokerId(r.narrow_zigzag("broker id")?);
                let nonce = ProcessNonce(r.u64("nonce")?);
                skip_profile(r)?;
                Self::Register(broker, nonce)
            }
            2 => Self::Fence(read_author(r)?),
            3 => read_author(r).map(|_| Self::Drain)?,
            4 => Self::Commit {
                author: read_author(r)?,
                frontier: r.varint("frontier")?,
                uploads: read_uploads(r)?,
            },
            5 => Self::Abandon {
                author: read_author(r)?,
                frontier: r.varint("frontier")?,
                seq: r.varint("object sequence")?,
            },
            6 => Self::CreateTopic(read_topic_id(r)?, TopicEntry::read_body(1, r)?),
            7 => Self::DeleteTopic(read_topic_id(r)?),
            8 => Self::CreatePartitions(read_topic_id(r)?, r.narrow_zigzag("partition total")?),
            9 => Self::AllocateProducerIds(read_author(r)?, r.narrow("producer id count")?),
            10 => Self::CommitOffsets(read_author(r)?, read_group(r)?, read_list(r, read_offset)?),
            11 => Self::PutGroup(read_author(r)?, read_group(r)?, read_group_metadata(r)?),
            12 => Self::Tick,
            13 => {
                let mut id = 0_u64;
                Self::ForgetObjects(read_list(r, |r| {
                    id = id.wrapping_add(r.zigzag("object id")? as u64);
                    Ok(ObjectId(id))
                })?)
            }
            14 => Self::AcceptLoss,
            15 => Self::ExpireGroups(TimestampMs(r.zigzag("last use")?)),
            16 => Self::ExpireProducers(TimestampMs(r.zigzag("last use")?)),
            _ => return Err(invalid("command kind", kind)),
        })
    }
}

pub fn read_author(r: &mut ByteReader<'_>) -> Result<BrokerAuthor> {
    let broker = BrokerId(r.narrow_zigzag("broker id")?);
    Ok(BrokerAuthor { broker, epoch: BrokerEpoch(r.varint("broker epoch")?) })
}

fn read_topic_id(r: &mut ByteReader<'_>) -> Result<TopicId> {
    r.u128("topic id").map(TopicId)
}

fn read_group(r: &mut ByteReader<'_>) -> Result<GroupId> {
    r.text("group id").map(GroupId::from)
}

fn read_offset(r: &mut ByteReader<'_>) -> Result<(PartitionId, CommittedOffset)> {
    let topic = read_topic_id(r)?;
    let index = PartitionIndex(r.narrow_zigzag("partition index")?);
    Ok((PartitionId { topic, index }, CommittedOffset::read_body(1, r)?))
}

/// Reads a command.
///
/// # Errors
/// When the bytes are not one.
pub fn check_command(bytes: &[u8]) -> Result<()> {
    V1Command::decode(bytes).map(drop)
}
