//! The parts of keys. Numbers are big-endian, so that one range holds all records of an owner.

use ottla_model::{
    BrokerId, GroupNumber, JobId, ObjectSeq, Offset, PartitionId, PartitionIndex, ProducerId,
    TopicId,
};

use crate::codec::{ByteReader, Result};

/// A part of a [`StateKey`](super::StateKey), of fixed length. No text is one: clients choose texts,
/// and the parts that keys repeat must be short.
pub trait KeyPart: Sized {
    /// Appends its bytes.
    fn put_key(&self, out: &mut Vec<u8>);

    /// Reads it.
    fn read_key(r: &mut ByteReader<'_>) -> Result<Self>;
}

macro_rules! key_numbers {
    ($($type:ident),*) => {
        $(impl KeyPart for $type {
            #[inline]
            fn put_key(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            fn read_key(r: &mut ByteReader<'_>) -> Result<Self> {
                r.array("state key").map(Self::from_be_bytes)
            }
        })*
    };
}

macro_rules! key_newtypes {
    ($($type:ident),*) => {
        $(impl KeyPart for $type {
            #[inline]
            fn put_key(&self, out: &mut Vec<u8>) {
                self.0.put_key(out);
            }

            fn read_key(r: &mut ByteReader<'_>) -> Result<Self> {
                KeyPart::read_key(r).map(Self)
            }
        })*
    };
}

key_numbers!(u16, i32, i64, u64, u128);
key_newtypes!(BrokerId, GroupNumber, JobId, ObjectSeq, Offset, PartitionIndex, ProducerId, TopicId);

impl KeyPart for PartitionId {
    #[inline]
    fn put_key(&self, out: &mut Vec<u8>) {
        self.topic.put_key(out);
        self.index.put_key(out);
    }

    fn read_key(r: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self { topic: KeyPart::read_key(r)?, index: KeyPart::read_key(r)? })
    }
}
