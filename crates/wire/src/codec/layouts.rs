//! The versions of Kafka 4.4.0 that Ottla maps to the previous ones, from their published schemas.

use super::LayoutPart::{self, Added, AddedText, Fixed, List, Numbers, RemovedText};
use super::{
    ACQUIRE_MODE, CLUSTER_ID, ERROR_MESSAGE, IS_CORDONED, IS_RENEWAL, LAG, LOCK_MS, NODE_ID,
    TOPIC_ID, TRANSACTION_VERSION,
};
use crate::apis::ApiKey;

/// The parts of a structure. A message without any has the layout of its previous version.
pub(super) type MessageLayout = &'static [LayoutPart];

const TEXT: LayoutPart = Numbers(1);

/// Topic id; partition; first offset, last offset and types.
const ACKNOWLEDGED: LayoutPart =
    List(&[Fixed(16), List(&[Fixed(4), List(&[Fixed(16), Numbers(1)])])]);

/// Topic; partition, offset, leader epoch and metadata.
const COMMITTED: LayoutPart = List(&[RemovedText, Added(TOPIC_ID), List(&[Fixed(16), TEXT])]);

pub(super) fn of_request(key: ApiKey, version: i16) -> Option<MessageLayout> {
    Some(match (key, version) {
        (ApiKey::ListOffsets, 11)
        | (ApiKey::DescribeShareGroupOffsets, 1)
        | (ApiKey::DescribeLogDirs, 5)
        | (ApiKey::DeleteGroups, 3) => &[],
        (ApiKey::ApiVersions, 5) => &[TEXT, TEXT, AddedText(CLUSTER_ID), Added(NODE_ID)],
        (ApiKey::WriteTxnMarkers, 2) => {
            &[List(&[Fixed(11), List(&[TEXT, Numbers(4)]), Fixed(4), Added(TRANSACTION_VERSION)])]
        }
        (ApiKey::TxnOffsetCommit, 6) => &[TEXT, TEXT, Fixed(14), TEXT, TEXT, COMMITTED],
        (ApiKey::OffsetCommit, 10) => &[TEXT, Fixed(4), TEXT, TEXT, COMMITTED],
        (ApiKey::OffsetFetch, 10) => &[
            List(&[TEXT, TEXT, Fixed(4), List(&[RemovedText, Added(TOPIC_ID), Numbers(4)])]),
            Fixed(1),
        ],
        (ApiKey::ShareFetch, 2) => &[
            TEXT,
            TEXT,
            Fixed(24),
            Added(ACQUIRE_MODE),
            Added(IS_RENEWAL),
            ACKNOWLEDGED,
            List(&[Fixed(16), Numbers(4)]),
        ],
        (ApiKey::ShareAcknowledge, 2) => &[TEXT, TEXT, Fixed(4), Added(IS_RENEWAL), ACKNOWLEDGED],
        _ => return None,
    })
}

pub(super) fn of_response(key: ApiKey, version: i16) -> Option<MessageLayout> {
    const LEADER: LayoutPart = LayoutPart::Inner(&[Fixed(8)]);
    const NODES: LayoutPart = List(&[Fixed(4), TEXT, Fixed(4), TEXT]);
    const SIZES: LayoutPart = List(&[TEXT, List(&[Fixed(21)])]);
    const START_OFFSETS: LayoutPart = List(&[Fixed(16), Added(LAG), Fixed(2), TEXT]);
    Some(match (key, version) {
        (ApiKey::ListOffsets, 11)
        | (ApiKey::ShareFetch, 2)
        | (ApiKey::ApiVersions, 5)
        | (ApiKey::WriteTxnMarkers, 2) => &[],
        (ApiKey::TxnOffsetCommit, 6) => {
            &[Fixed(4), List(&[RemovedText, Added(TOPIC_ID), List(&[Fixed(6)])])]
        }
        (ApiKey::DescribeLogDirs, 5) => {
            &[Fixed(6), List(&[Fixed(2), TEXT, SIZES, Fixed(16), Added(IS_CORDONED)])]
        }
        (ApiKey::DeleteGroups, 3) => &[Fixed(4), List(&[TEXT, Fixed(2), AddedText(ERROR_MESSAGE)])],
        (ApiKey::ShareAcknowledge, 2) => &[
            Fixed(6),
            TEXT,
            Added(LOCK_MS),
            List(&[Fixed(16), List(&[Fixed(6), TEXT, LEADER])]),
            NODES,
        ],
        (ApiKey::DescribeShareGroupOffsets, 1) => {
            &[Fixed(4), List(&[TEXT, List(&[TEXT, Fixed(16), START_OFFSETS]), Fixed(2), TEXT])]
        }
        _ => return None,
    })
}
