//! The entries of the APIs of consumer groups (KIP-848).

use super::{BOOL, INT32, UUID, api};
use crate::apis::{Api, ApiKey, ApiKind};
use crate::shape::FieldType::{Fixed, FixedList, List, Text, TextList};
use crate::shape::Shape;

pub(super) const CONSUMER_GROUP_HEARTBEAT: Api = api(
    ApiKey::ConsumerGroupHeartbeat,
    "ConsumerGroupHeartbeat",
    (0, 1),
    ApiKind::Call,
    Shape::of(&[
        Text.always(),         // group
        Text.always(),         // member
        Fixed(INT32).always(), // member epoch
        Text.always(),         // instance
        Text.always(),         // rack
        Fixed(INT32).always(), // rebalance timeout
        TextList.always(),     // names of topics
        Text.since(1),         // regular expression
        Text.always(),         // assignor
        List(&Shape::of(&[
            Fixed(UUID).always(),      // topic
            FixedList(INT32).always(), // partitions
        ]))
        .always(),
    ]),
);

pub(super) const CONSUMER_GROUP_DESCRIBE: Api = api(
    ApiKey::ConsumerGroupDescribe,
    "ConsumerGroupDescribe",
    (0, 1),
    ApiKind::Call,
    Shape::of(&[
        TextList.always(),    // groups
        Fixed(BOOL).always(), // with the allowed operations
    ]),
);
