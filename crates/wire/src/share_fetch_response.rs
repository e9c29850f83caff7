//! The encoder of ShareFetch responses, which does not copy records. Versions 1 and 2 have the same layout.

use bytes::{BufMut, Bytes};

use crate::fetch_response::{FetchNode, ResponsePieces};

/// A response without an error of the whole request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SharedRecords {
    /// The duration of the locks.
    pub lock_ms: i32,
    /// Those of a topic are adjacent.
    pub partitions: Vec<SharedPartitionData>,
    /// The brokers that partitions name as their leaders.
    pub nodes: Vec<FetchNode>,
}

/// A partition of that response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SharedPartitionData {
    /// The id of its topic.
    pub topic: u128,
    /// Its number.
    pub index: i32,
    /// The error codes of the fetch and of the acknowledgements, each with a message that may be empty.
    pub errors: [(i16, Bytes); 2],
    /// The id and the epoch of its new leader.
    pub leader: (i32, i32),
    /// The record batches in pieces.
    pub records: Vec<Bytes>,
    /// First offset, last offset and delivery count.
    pub acquired: Vec<(i64, i64, i16)>,
}

impl SharedRecords {
    /// The body in pieces.
    pub fn encode(&self, throttle_time_ms: i32) -> Vec<Bytes> {
        let mut out = ResponsePieces::new(true);
        out.fields.put_i32(throttle_time_ms);
        out.fields.put_i16(0);
        out.null();
        out.fields.put_i32(self.lock_ms);
        let topics = || self.partitions.chunk_by(|one, next| one.topic == next.topic);
        out.length(topics().count());
        for partitions in topics() {
            out.fields.put_u128(partitions[0].topic);
            out.length(partitions.len());
            partitions.iter().for_each(|partition| partition.encode(&mut out));
            out.end_of_struct();
        }
        out.length(self.nodes.len());
        self.nodes.iter().for_each(|node| node.encode(&mut out));
        out.end_of_struct();
        out.finish()
    }
}

impl SharedPartitionData {
    fn encode(&self, out: &mut ResponsePieces) {
        out.fields.put_i32(self.index);
        for (code, message) in &self.errors {
            out.fields.put_i16(*code);
            match message.len() {
                0 => out.null(),
                length => out.length(length),
            }
            out.fields.put_slice(message);
        }
        out.fields.put_i32(self.leader.0);
        out.fields.put_i32(self.leader.1);
        out.end_of_struct();
        out.records(&self.records);
        out.length(self.acquired.len());
        for (first, last, count) in &self.acquired {
            out.fields.put_i64(*first);
            out.fields.put_i64(*last);
            out.fields.put_i16(*count);
            out.end_of_struct();
        }
        out.end_of_struct();
    }
}
