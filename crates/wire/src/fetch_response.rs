//! The encoder of Fetch responses, which does not copy records.
//!
//! `kafka-protocol` would copy every record into one buffer. This encoder writes the fields between
//! the records into small pieces. The records remain slices of cached objects, beside patched batch
//! headers.
//!
//! The layout is that of Kafka's `FetchResponse.json`, versions 4 to 18. Tests decode each version
//! with `kafka-protocol`.

use bytes::{BufMut, Bytes, BytesMut};
use ottla_model::varint;

/// The lowest version that can be encoded.
pub const VERSION_MIN: i16 = 4;
/// The highest version that can be encoded.
pub const VERSION_MAX: i16 = 18;

/// From this version on lists and bytes have compact lengths, and structs end with tagged fields.
const FLEXIBLE_FROM: i16 = 12;
/// From this version on a response names new leaders, and has their endpoints (KIP-951). Version 12 has the field for
/// the name, but Kafka leaves it empty: kafka-python's consumer raises at a leader whose endpoint it does not know.
const NODES_FROM: i16 = 16;
/// The tags of a partition's `CurrentLeader`, and of the response's `NodeEndpoints`.
const CURRENT_LEADER_TAG: u32 = 1;
const NODES_TAG: u32 = 0;

/// A Fetch response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FetchResponse {
    /// The time that the client pauses before its next request (KIP-219).
    pub throttle_time_ms: i32,
    /// Kafka's error number for the request as a whole (not in versions below 7).
    pub error_code: i16,
    /// The fetch session (KIP-227); 0 for none (not in versions below 7).
    pub session_id: i32,
    /// The topics, in the order of the request.
    pub topics: Vec<FetchTopic>,
    /// The brokers that partitions name as their leaders (not in versions below 16).
    pub nodes: Vec<FetchNode>,
}

/// The endpoint of a broker.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchNode {
    /// Its id.
    pub id: i32,
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// Its rack; empty for none.
    pub rack: String,
}

/// A topic, with the name or id of the request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FetchTopic {
    /// Its name, sent in versions below 13.
    pub name: Bytes,
    /// Its id, sent from version 13 on.
    pub id: u128,
    /// Its partitions, in the order of the request.
    pub partitions: Vec<PartitionResponse>,
}

/// A partition.
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionResponse {
    /// Its number.
    pub index: i32,
    /// Kafka's error number; 0 for none.
    pub error_code: i16,
    /// −1 when not known.
    pub high_watermark: i64,
    /// −1 when not known.
    pub last_stable_offset: i64,
    /// −1 when not known.
    pub log_start_offset: i64,
    /// The producer ids and first offsets of the aborted transactions in the records. Clients that read uncommitted
    /// records get null.
    pub aborted: Option<Vec<(i64, i64)>>,
    /// The broker that the client should fetch from instead of this one; −1 for none.
    pub preferred_read_replica: i32,
    /// The id and the epoch of its new leader (not in versions below 16).
    pub current_leader: Option<(i32, i32)>,
    /// The record batches in pieces.
    pub records: Vec<Bytes>,
}

impl FetchResponse {
    /// The body in pieces. `version` is within [`VERSION_MIN`] and [`VERSION_MAX`].
    pub fn encode(&self, version: i16) -> Vec<Bytes> {
        let mut out = ResponsePieces::new(version >= FLEXIBLE_FROM);
        out.fields.put_i32(self.throttle_time_ms);
        if version >= 7 {
            out.fields.put_i16(self.error_code);
            out.fields.put_i32(self.session_id);
        }
        out.length(self.topics.len());
        for topic in &self.topics {
            topic.encode(version, &mut out);
        }
        if version >= NODES_FROM && !self.nodes.is_empty() {
            out.end_with_tagged_field(NODES_TAG, |field| {
                field.length(self.nodes.len());
                self.nodes.iter().for_each(|node| node.encode(field));
            });
        } else {
            out.end_of_struct();
        }
        out.finish()
    }
}

impl FetchNode {
    pub(crate) fn encode(&self, out: &mut ResponsePieces) {
        out.fields.put_i32(self.id);
        out.length(self.host.len());
        out.fields.put_slice(self.host.as_bytes());
        out.fields.put_i32(self.port.into());
        match self.rack.len() {
            0 => out.null(),
            length => out.length(length),
        }
        out.fields.put_slice(self.rack.as_bytes());
        out.end_of_struct();
    }
}

impl FetchTopic {
    fn encode(&self, version: i16, out: &mut ResponsePieces) {
        if version >= 13 {
            out.fields.put_u128(self.id);
        } else if out.flexible {
            out.length(self.name.len());
            out.fields.put_slice(&self.name);
        } else {
            // The request had the name with the same two-byte length.
            out.fields.put_u16(self.name.len() as u16);
            out.fields.put_slice(&self.name);
        }
        out.length(self.partitions.len());
        for partition in &self.partitions {
            partition.encode(version, out);
        }
        out.end_of_struct();
    }
}

impl PartitionResponse {
    fn encode(&self, version: i16, out: &mut ResponsePieces) {
        out.fields.put_i32(self.index);
        out.fields.put_i16(self.error_code);
        out.fields.put_i64(self.high_watermark);
        out.fields.put_i64(self.last_stable_offset);
        if version >= 5 {
            out.fields.put_i64(self.log_start_offset);
        }
        match &self.aborted {
            Some(aborted) => out.length(aborted.len()),
            None => out.null(),
        }
        for (producer_id, first_offset) in self.aborted.iter().flatten() {
            out.fields.put_i64(*producer_id);
            out.fields.put_i64(*first_offset);
            out.end_of_struct();
        }
        if version >= 11 {
            out.fields.put_i32(self.preferred_read_replica);
        }
        out.records(&self.records);
        match self.current_leader.filter(|_| version >= NODES_FROM) {
            Some((id, epoch)) => out.end_with_tagged_field(CURRENT_LEADER_TAG, |field| {
                field.fields.put_i32(id);
                field.fields.put_i32(epoch);
                field.end_of_struct();
            }),
            None => out.end_of_struct(),
        }
    }
}

/// The encoded fields, and the records between them.
pub(crate) struct ResponsePieces {
    flexible: bool,
    pub(crate) fields: BytesMut,
    done: Vec<Bytes>,
}

impl ResponsePieces {
    pub(crate) fn new(flexible: bool) -> Self {
        Self { flexible, fields: BytesMut::with_capacity(256), done: Vec::new() }
    }

    /// Encodes the length of a list or of bytes. It is far below 2 GiB, which
    /// [`crate::response::Frame`] checks for the whole response.
    pub(crate) fn length(&mut self, length: usize) {
        if self.flexible {
            self.unsigned_varint(length as u32 + 1);
        } else {
            self.fields.put_u32(length as u32);
        }
    }

    /// Encodes a list that is not there.
    pub(crate) fn null(&mut self) {
        match self.flexible {
            true => self.unsigned_varint(0),
            false => self.fields.put_i32(-1),
        }
    }

    fn unsigned_varint(&mut self, value: u32) {
        varint::put(&mut self.fields, value.into());
    }

    pub(crate) fn end_of_struct(&mut self) {
        if self.flexible {
            self.fields.put_u8(0); // no tagged field
        }
    }

    /// Ends a struct of a flexible version with one tagged field, which has no records.
    fn end_with_tagged_field(&mut self, tag: u32, encode: impl FnOnce(&mut Self)) {
        let mut field = Self::new(true);
        encode(&mut field);
        self.unsigned_varint(1);
        self.unsigned_varint(tag);
        self.unsigned_varint(field.fields.len() as u32);
        self.fields.put_slice(&field.fields);
    }

    pub(crate) fn records(&mut self, records: &[Bytes]) {
        self.length(records.iter().map(Bytes::len).sum());
        if records.iter().all(Bytes::is_empty) {
            return;
        }
        self.done.push(self.fields.split().freeze());
        self.done.extend(records.iter().filter(|piece| !piece.is_empty()).cloned());
    }

    pub(crate) fn finish(mut self) -> Vec<Bytes> {
        self.done.push(self.fields.freeze());
        self.done
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::FetchResponse as Decoded;
    use kafka_protocol::protocol::Decodable;

    use super::*;

    fn partition(index: i32, records: &[&'static [u8]]) -> PartitionResponse {
        PartitionResponse {
            index,
            error_code: if index == 2 { 1 } else { 0 },
            high_watermark: 100 + i64::from(index),
            last_stable_offset: 90,
            log_start_offset: 5,
            aborted: (index == 1).then(|| vec![(7, 40), (1 << 40, 41)]),
            preferred_read_replica: index - 1,
            current_leader: (index == 2).then_some((7, 9)),
            records: records.iter().map(|r| Bytes::from_static(r)).collect(),
        }
    }

    #[test]
    fn an_independent_decoder_reads_every_version() {
        let topic = |name: &'static str, id| FetchTopic {
            name: Bytes::from_static(name.as_bytes()),
            id,
            partitions: vec![
                partition(0, &[b"head", b"", &[7; 300]]),
                partition(1, &[]),
                partition(2, &[b""]),
            ],
        };
        let response = FetchResponse {
            throttle_time_ms: 500,
            error_code: 0,
            session_id: 77,
            topics: vec![topic("one", 1), topic("two", u128::MAX)],
            nodes: [(7, "a"), (8, "")]
                .map(|(id, rack)| FetchNode {
                    id,
                    host: "h".repeat(200),
                    port: 9,
                    rack: rack.into(),
                })
                .into(),
        };
        for version in VERSION_MIN..=VERSION_MAX {
            let whole: Vec<u8> = response.encode(version).concat();
            let mut bytes = Bytes::from(whole);
            let decoded = Decoded::decode(&mut bytes, version).unwrap();
            assert!(bytes.is_empty(), "v{version} leaves bytes over");
            let session_id = if version >= 7 { 77 } else { 0 };
            assert_eq!((decoded.session_id, decoded.throttle_time_ms), (session_id, 500));
            let leader = &decoded.responses[0].partitions[2].current_leader;
            let hint = if version >= 16 { (7, 9) } else { (-1, -1) };
            assert_eq!((leader.leader_id.0, leader.leader_epoch), hint);
            let nodes = decoded.node_endpoints.iter();
            let nodes = nodes.map(|n| (n.node_id.0, n.host.len(), n.port, n.rack.as_deref()));
            let sent = [(7, 200, 9, Some("a")), (8, 200, 9, None)];
            assert_eq!(nodes.collect::<Vec<_>>(), sent[..if version >= 16 { 2 } else { 0 }]);
            for (topic, expected) in decoded.responses.iter().zip(&response.topics) {
                if version >= 13 {
                    assert_eq!(topic.topic_id.as_u128(), expected.id);
                } else {
                    assert_eq!(topic.topic.as_bytes(), &expected.name[..]);
                }
                for (p, want) in topic.partitions.iter().zip(&expected.partitions) {
                    assert_eq!((p.partition_index, p.error_code), (want.index, want.error_code));
                    assert_eq!(p.high_watermark, want.high_watermark);
                    assert_eq!(p.last_stable_offset, want.last_stable_offset);
                    let log_start = if version >= 5 { want.log_start_offset } else { -1 };
                    assert_eq!(p.log_start_offset, log_start);
                    let preferred = if version >= 11 { want.preferred_read_replica } else { -1 };
                    assert_eq!(p.preferred_read_replica.0, preferred);
                    let aborted = p.aborted_transactions.as_ref().map(|list| {
                        list.iter().map(|one| (one.producer_id.0, one.first_offset)).collect()
                    });
                    assert_eq!(aborted, want.aborted);
                    assert_eq!(p.records.as_deref(), Some(&want.records.concat()[..]));
                }
            }
            assert_eq!(decoded.responses.len(), 2);
        }
    }

    #[test]
    fn records_are_not_copied() {
        let records = Bytes::from(vec![1; 1000]);
        let response = FetchResponse {
            topics: vec![FetchTopic {
                partitions: vec![PartitionResponse {
                    records: vec![records.clone()],
                    ..partition(0, &[])
                }],
                ..FetchTopic::default()
            }],
            ..FetchResponse::default()
        };
        let pieces = response.encode(17);
        assert!(pieces.iter().any(|piece| piece.as_ptr() == records.as_ptr()));
    }
}
