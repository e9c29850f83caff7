//! The entries of the APIs of share groups (KIP-932).

use super::{BOOL, INT8, INT32, INT64, UUID, api};
use crate::apis::{Api, ApiKey, ApiKind};
use crate::shape::FieldType::{Bytes, Fixed, FixedList, List, Text, TextList};
use crate::shape::Shape;

pub(super) const HEARTBEAT: Api = api(
    ApiKey::ShareGroupHeartbeat,
    "ShareGroupHeartbeat",
    (1, 1),
    ApiKind::Call,
    Shape::of(&[
        Text.always(),         // group
        Text.always(),         // member
        Fixed(INT32).always(), // member epoch
        Text.always(),         // rack
        TextList.always(),     // names of topics
    ]),
);

pub(super) const DESCRIBE: Api = api(
    ApiKey::ShareGroupDescribe,
    "ShareGroupDescribe",
    (1, 1),
    ApiKind::Call,
    Shape::of(&[
        TextList.always(),    // groups
        Fixed(BOOL).always(), // with the allowed operations
    ]),
);

const ACKNOWLEDGED_TOPIC: Shape = Shape::of(&[
    Fixed(UUID).always(), // id
    List(&Shape::of(&[
        Fixed(INT32).always(), // partition
        List(&Shape::of(&[
            Fixed(INT64).always(), // first offset
            Fixed(INT64).always(), // last offset
            Bytes.always(),        // types, one byte each
        ]))
        .always(),
    ]))
    .always(),
]);

pub(super) const FETCH: Api = api(
    ApiKey::ShareFetch,
    "ShareFetch",
    (1, 2),
    ApiKind::Fetch,
    Shape::of(&[
        Text.always(),         // group
        Text.always(),         // member
        Fixed(INT32).always(), // session epoch
        Fixed(INT32).always(), // wait
        Fixed(INT32).always(), // least bytes
        Fixed(INT32).always(), // most bytes
        Fixed(INT32).always(), // most records
        Fixed(INT32).always(), // batch size
        Fixed(INT8).since(2),  // acquire mode
        Fixed(BOOL).since(2),  // renews locks
        List(&ACKNOWLEDGED_TOPIC).always(),
        List(&Shape::of(&[
            Fixed(UUID).always(),      // id
            FixedList(INT32).always(), // partitions
        ]))
        .always(), // forgotten topics
    ]),
);

pub(super) const ACKNOWLEDGE: Api = api(
    ApiKey::ShareAcknowledge,
    "ShareAcknowledge",
    (1, 2),
    ApiKind::Call,
    Shape::of(&[
        Text.always(),         // group
        Text.always(),         // member
        Fixed(INT32).always(), // session epoch
        Fixed(BOOL).since(2),  // renews locks
        List(&ACKNOWLEDGED_TOPIC).always(),
    ]),
);

pub(super) const DESCRIBE_OFFSETS: Api = api(
    ApiKey::DescribeShareGroupOffsets,
    "DescribeShareGroupOffsets",
    (0, 1),
    ApiKind::Call,
    Shape::of(&[List(&Shape::of(&[
        Text.always(), // group
        List(&Shape::of(&[
            Text.always(),             // topic
            FixedList(INT32).always(), // partitions
        ]))
        .always(),
    ]))
    .always()]),
);

pub(super) const ALTER_OFFSETS: Api = api(
    ApiKey::AlterShareGroupOffsets,
    "AlterShareGroupOffsets",
    (0, 0),
    ApiKind::Call,
    Shape::of(&[
        Text.always(), // group
        List(&Shape::of(&[
            Text.always(), // topic
            List(&Shape::of(&[
                Fixed(INT32).always(), // partition
                Fixed(INT64).always(), // start offset
            ]))
            .always(),
        ]))
        .always(),
    ]),
);

pub(super) const DELETE_OFFSETS: Api = api(
    ApiKey::DeleteShareGroupOffsets,
    "DeleteShareGroupOffsets",
    (0, 0),
    ApiKind::Call,
    Shape::of(&[
        Text.always(),                               // group
        List(&Shape::of(&[Text.always()])).always(), // topics
    ]),
);
