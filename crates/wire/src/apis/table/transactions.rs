//! The entries of the APIs of transactions (KIP-98, KIP-664, KIP-890).

use super::{BOOL, INT8, INT16, INT32, INT64, UUID, api};
use crate::apis::{Api, ApiKey, ApiKind};
use crate::owned::OWNED_VERSION;
use crate::shape::FieldType::{Bytes, Fixed, FixedList, List, Text, TextList};
use crate::shape::Shape;

const TOPIC: Shape = Shape::of(&[
    Text.always(),             // name
    FixedList(INT32).always(), // partitions
]);

pub(super) const ADD_PARTITIONS: Api = api(
    ApiKey::AddPartitionsToTxn,
    "AddPartitionsToTxn",
    (0, 5),
    ApiKind::Call,
    Shape::of(&[
        List(&Shape::of(&[
            Text.always(),         // transactional id
            Fixed(INT64).always(), // producer id
            Fixed(INT16).always(), // producer epoch
            Fixed(BOOL).always(),  // only verify
            List(&TOPIC).always(),
        ]))
        .since(4),
        Text.until(3),         // transactional id
        Fixed(INT64).until(3), // producer id
        Fixed(INT16).until(3), // producer epoch
        List(&TOPIC).until(3),
    ]),
);

pub(super) const ADD_OFFSETS: Api = api(
    ApiKey::AddOffsetsToTxn,
    "AddOffsetsToTxn",
    (0, 4),
    ApiKind::Call,
    Shape::of(&[
        Text.always(),         // transactional id
        Fixed(INT64).always(), // producer id
        Fixed(INT16).always(), // producer epoch
        Text.always(),         // group
    ]),
);

pub(super) const END: Api = api(
    ApiKey::EndTxn,
    "EndTxn",
    (0, 5),
    ApiKind::Call,
    Shape::of(&[
        Text.always(),         // transactional id
        Fixed(INT64).always(), // producer id
        Fixed(INT16).always(), // producer epoch
        Fixed(BOOL).always(),  // commit
    ]),
);

pub(super) const WRITE_MARKERS: Api = api(
    ApiKey::WriteTxnMarkers,
    "WriteTxnMarkers",
    (1, 2),
    ApiKind::Call,
    Shape::of(&[List(&Shape::of(&[
        Fixed(INT64).always(), // producer id
        Fixed(INT16).always(), // producer epoch
        Fixed(BOOL).always(),  // commit
        List(&TOPIC).always(),
        Fixed(INT32).always(), // coordinator epoch
        Fixed(INT8).since(2),  // transaction version
    ]))
    .always()]),
);

pub(super) const OFFSET_COMMIT: Api = api(
    ApiKey::TxnOffsetCommit,
    "TxnOffsetCommit",
    (0, 6),
    ApiKind::Call,
    Shape::of(&[
        Text.always(),         // transactional id
        Text.always(),         // group
        Fixed(INT64).always(), // producer id
        Fixed(INT16).always(), // producer epoch
        Fixed(INT32).since(3), // generation
        Text.since(3),         // member
        Text.since(3),         // instance
        List(&Shape::of(&[
            Text.until(5),        // name
            Fixed(UUID).since(6), // id
            List(&Shape::of(&[
                Fixed(INT32).always(), // partition
                Fixed(INT64).always(), // offset
                Fixed(INT32).since(2), // leader epoch
                Text.always(),         // metadata
            ]))
            .always(),
        ]))
        .always(),
    ]),
);

pub(super) const DESCRIBE: Api = api(
    ApiKey::DescribeTransactions,
    "DescribeTransactions",
    (0, 0),
    ApiKind::Call,
    Shape::of(&[
        TextList.always(), // transactional ids
    ]),
);

pub(super) const LIST: Api = api(
    ApiKey::ListTransactions,
    "ListTransactions",
    (0, 2),
    ApiKind::Call,
    Shape::of(&[
        TextList.always(),         // states
        FixedList(INT64).always(), // producer ids
        Fixed(INT64).since(1),     // least duration
        Text.since(2),             // regular expression
    ]),
);

/// Ottla's [private API](crate::owned), which is not in the table. It has its own key on the wire.
pub const OWNED_API: Api = api(
    ApiKey::EndTxn,
    "OwnedDocuments",
    (OWNED_VERSION, OWNED_VERSION),
    ApiKind::Call,
    Shape::of(&[
        Bytes.always(), // call
    ]),
);
