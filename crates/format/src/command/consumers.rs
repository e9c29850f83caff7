//! The members of a consumer group (KIP-848) as its coordinator keeps them.
//!
//! The state machine of the control plane does not read them: they are the opaque parts of a
//! [`GroupMember`](super::GroupMember). Its first protocol is named after the member's assignor and has a
//! [`ConsumerSubscription`] as metadata; its assignment is a [`ConsumerAssignment`]. A member that speaks the
//! classic protocol has its protocols behind that one, as it sent them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_model::{PartitionId, PartitionIndex, TopicId};

use crate::codec::{ByteReader, DecodeError, Result, put_flag, put_text, put_varint, put_zigzag};

/// The version of both encodings, which is their first byte.
const VERSION: u8 = 1;

/// The fewest bytes of a topic with its partitions.
const TOPIC_BYTES_MIN: usize = 18;

/// The topics that a member wants.
///
/// `version u8 · list of name text · option regex text · option rack text`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerSubscription {
    /// The names of topics, which need not exist.
    pub topics: BTreeSet<Arc<str>>,
    /// All topics whose whole name matches this regular expression.
    pub regex: Option<Arc<str>>,
    /// The client's rack (`client.rack`).
    pub rack: Option<Arc<str>>,
}

/// The partitions of a member.
///
/// ```text
/// version u8 · epoch zigzag · confirmed epoch zigzag · assigned · revoking
/// partitions    list of (topic u128 · list of partition index varint, ascending)
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerAssignment {
    /// The number of the group's assignment that the member has reached. −2: a static member that
    /// will return.
    pub epoch: i32,
    /// The last epoch that the member itself has named. It still has it when it missed a response.
    pub confirmed_epoch: i32,
    /// The partitions that the member may consume.
    pub assigned: BTreeSet<PartitionId>,
    /// The partitions that the member has to give up, and may still consume.
    pub revoking: BTreeSet<PartitionId>,
}

crate::wire_value::wire_struct!(ConsumerSubscription { topics, regex, rack });
crate::wire_value::wire_struct!(ConsumerAssignment { epoch, confirmed_epoch, assigned, revoking });

impl ConsumerSubscription {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_varint(&mut out, self.topics.len() as u64);
        self.topics.iter().for_each(|name| put_text(&mut out, name));
        for text in [&self.regex, &self.rack] {
            put_flag(&mut out, text.is_some());
            text.iter().for_each(|text| put_text(&mut out, text));
        }
        out.into()
    }

    /// Reads the bytes of [`ConsumerSubscription::encode`].
    ///
    /// # Errors
    /// When they are damaged, or of a newer version of Ottla.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut r = ByteReader::new(bytes);
        check_version(&mut r, "version of a subscription")?;
        let mut topics = BTreeSet::new();
        for _ in 0..r.count(1, "subscribed topic count")? {
            topics.insert(r.text("subscribed topic")?.into());
        }
        let regex = read_text(&mut r, "regular expression")?;
        let rack = read_text(&mut r, "rack")?;
        r.finish("subscription")?;
        Ok(Self { topics, regex, rack })
    }
}

impl ConsumerAssignment {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_zigzag(&mut out, i64::from(self.epoch));
        put_zigzag(&mut out, i64::from(self.confirmed_epoch));
        put_partitions(&mut out, &self.assigned);
        put_partitions(&mut out, &self.revoking);
        out.into()
    }

    /// Reads the bytes of [`ConsumerAssignment::encode`].
    ///
    /// # Errors
    /// When they are damaged, or of a newer version of Ottla.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut r = ByteReader::new(bytes);
        check_version(&mut r, "version of an assignment")?;
        let assignment = Self {
            epoch: r.narrow_zigzag("member epoch")?,
            confirmed_epoch: r.narrow_zigzag("confirmed member epoch")?,
            assigned: read_partitions(&mut r)?,
            revoking: read_partitions(&mut r)?,
        };
        r.finish("assignment")?;
        Ok(assignment)
    }
}

fn check_version(r: &mut ByteReader<'_>, what: &'static str) -> Result<()> {
    match r.u8(what)? {
        VERSION => Ok(()),
        0 => Err(DecodeError::Invalid { what, value: 0 }),
        found => {
            let (found, supported) = (found.into(), VERSION.into());
            Err(DecodeError::UnsupportedVersion { what, found, supported })
        }
    }
}

fn read_text(r: &mut ByteReader<'_>, what: &'static str) -> Result<Option<Arc<str>>> {
    Ok(if r.flag(what)? { Some(r.text(what)?.into()) } else { None })
}

fn put_partitions(out: &mut Vec<u8>, partitions: &BTreeSet<PartitionId>) {
    let mut topics: Vec<(TopicId, Vec<i32>)> = Vec::new();
    for PartitionId { topic, index } in partitions {
        match topics.last_mut() {
            Some((last, indexes)) if last == topic => indexes.push(index.0),
            _ => topics.push((*topic, vec![index.0])),
        }
    }
    put_varint(out, topics.len() as u64);
    for (topic, indexes) in topics {
        out.extend_from_slice(&topic.0.to_le_bytes());
        put_varint(out, indexes.len() as u64);
        for index in indexes {
            put_varint(out, u64::from(index.unsigned_abs()));
        }
    }
}

fn read_partitions(r: &mut ByteReader<'_>) -> Result<BTreeSet<PartitionId>> {
    let mut partitions = BTreeSet::new();
    for _ in 0..r.count(TOPIC_BYTES_MIN, "assigned topic count")? {
        let topic = TopicId(r.u128("assigned topic")?);
        for _ in 0..r.count(1, "assigned partition count")? {
            let index = PartitionIndex(r.narrow("assigned partition")?);
            let partition = PartitionId { topic, index };
            if partitions.last().is_some_and(|last| *last >= partition) {
                let (what, value) = ("order of assigned partitions", i128::from(index.0));
                return Err(DecodeError::Invalid { what, value });
            }
            partitions.insert(partition);
        }
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(of: &[(u128, i32)]) -> BTreeSet<PartitionId> {
        let partition = |(topic, index): &(u128, i32)| PartitionId {
            topic: TopicId(*topic),
            index: PartitionIndex(*index),
        };
        of.iter().map(partition).collect()
    }

    fn subscription() -> ConsumerSubscription {
        ConsumerSubscription {
            topics: ["orders".into(), "payments".into()].into(),
            regex: Some("log-.*".into()),
            rack: None,
        }
    }

    fn assignment() -> ConsumerAssignment {
        ConsumerAssignment {
            epoch: -2,
            confirmed_epoch: 7,
            assigned: partitions(&[(1, 0), (1, 300), (2, 5)]),
            revoking: partitions(&[(3, 1)]),
        }
    }

    /// The bytes are in the replicated log: no version of Ottla may write others.
    #[test]
    fn golden_members_are_read_and_written_byte_for_byte() {
        let (subscription, assignment) = (subscription(), assignment());
        let mut written = Vec::new();
        crate::codec::put_bytes(&mut written, &subscription.encode());
        crate::codec::put_bytes(&mut written, &assignment.encode());
        crate::golden::check("consumer_v1.bin", &written);
        assert_eq!(ConsumerSubscription::decode(&subscription.encode()), Ok(subscription));
        assert_eq!(ConsumerAssignment::decode(&assignment.encode()), Ok(assignment));
    }

    #[test]
    fn a_cut_is_an_error_and_a_flip_is_an_error_or_another_value() {
        let (subscription, assignment) = (subscription().encode(), assignment().encode());
        for cut in 0..subscription.len() {
            assert!(ConsumerSubscription::decode(&subscription[..cut]).is_err(), "{cut}");
        }
        for cut in 0..assignment.len() {
            assert!(ConsumerAssignment::decode(&assignment[..cut]).is_err(), "{cut}");
        }
        for bit in 0..assignment.len() * 8 {
            let mut flipped = assignment.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            if let Ok(other) = ConsumerAssignment::decode(&flipped) {
                assert_ne!(other, self::assignment(), "bit {bit}");
            }
        }
    }

    #[test]
    fn a_newer_version_is_named() {
        let mut bytes = assignment().encode().to_vec();
        bytes[0] = 2;
        let error = ConsumerAssignment::decode(&bytes).unwrap_err();
        assert!(error.is_of_another_version(), "{error}");
    }
}
