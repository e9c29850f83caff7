//! The two messages of `proto/ottla.proto`.
//!
//! A schema compiler would cost more build time than these few lines save. The tests compare them
//! with the schema and with the bytes that released versions send.

use bytes::Bytes;

/// An encoded value.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Message {
    #[prost(bytes = "bytes", tag = "1")]
    pub value: Bytes,
}

/// `Node` in the schema: a node as its peers know it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct NodeMessage {
    #[prost(int32, tag = "1")]
    pub node_id: i32,
    /// 16 bytes; empty while the node belongs to no cluster.
    #[prost(bytes = "bytes", tag = "2")]
    pub cluster_id: Bytes,
    #[prost(string, tag = "3")]
    pub software_version: String,
    /// The newest feature level that the node supports; 0 if it reports none.
    #[prost(uint32, tag = "4")]
    pub feature_level: u32,
    /// A random number of the process; 0 if it reports none.
    #[prost(uint64, tag = "5")]
    pub process: u64,
    /// Empty if it reports none.
    #[prost(string, tag = "6")]
    pub zone: String,
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;

    #[test]
    fn the_schema_has_exactly_these_fields() {
        let schema = include_str!("../proto/ottla.proto");
        let (_, messages) = schema.split_once("message Message {").unwrap();
        let fields: Vec<&str> =
            messages.lines().filter_map(|line| line.trim().strip_suffix(';')).collect();
        let expected = [
            "bytes value = 1",
            "int32 node_id = 1",
            "bytes cluster_id = 2",
            "string software_version = 3",
            "uint32 feature_level = 4",
            "uint64 process = 5",
            "string zone = 6",
        ];
        assert_eq!(fields, expected);
    }

    #[test]
    fn messages_have_the_protobuf_encoding_of_the_schema() {
        let message = Message { value: Bytes::from_static(b"ab") };
        assert_eq!(message.encode_to_vec(), b"\x0a\x02ab");
        let node = NodeMessage {
            node_id: 300,
            cluster_id: Bytes::from_static(b"c"),
            software_version: "0.2.0".to_owned(),
            feature_level: 7,
            process: 0,
            zone: String::new(),
        };
        assert_eq!(node.encode_to_vec(), b"\x08\xac\x02\x12\x01c\x1a\x050.2.0\x20\x07");
        assert!(NodeMessage { process: 9, ..node }.encode_to_vec().ends_with(b"\x20\x07\x28\x09"));
    }
}
