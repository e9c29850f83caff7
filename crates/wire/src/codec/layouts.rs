//! The messages of Kafka 4.3.1 that `kafka-protocol` lacks, from their published schemas.

use kafka_protocol::messages::ApiKey;

use super::LayoutPart::{self, Added, Fixed, List, Numbers, RemovedText};
use super::{ACQUIRE_MODE, IS_RENEWAL, LAG, LOCK_MS, TOPIC_ID};

/// The parts of a structure. A message without any has the layout of its previous version.
pub(super) type MessageLayout = &'static [LayoutPart];

const TEXT: LayoutPart = Numbers(1);

/// Topic id; partition; first offset, last offset and types.
const ACKNOWLEDGED: LayoutPart =
    List(&[Fixed(16), List(&[Fixed(4), List(&[Fixed(16), Numbers(1)])])]);

pub(super) fn of_request(key: ApiKey, version: i16) -> Option<MessageLayout> {
    Some(match (key, version) {
        (ApiKey::ListOffsets, 11) | (ApiKey::DescribeShareGroupOffsets, 1) => &[],
        (ApiKey::OffsetCommit, 10) => &[
            TEXT,
            Fixed(4),
            TEXT,
            TEXT,
            List(&[RemovedText, Added(TOPIC_ID), List(&[Fixed(16), TEXT])]),
        ],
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
    const START_OFFSETS: LayoutPart = List(&[Fixed(16), Added(LAG), Fixed(2), TEXT]);
    Some(match (key, version) {
        (ApiKey::ListOffsets, 11) | (ApiKey::ShareFetch, 2) => &[],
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
