//! The entries of the table. Versions below the lowest served one are left out of the shapes, which
//! follow Kafka's `*Request.json`.

mod admin;
mod consumers;
mod share;
mod streams;
mod telemetry;
mod tokens;
mod transactions;

pub use self::transactions::OWNED_API;
use super::{Api, ApiKey, ApiKind, Versions};
use crate::shape::FieldType::{Bytes, Fixed, FixedList, Inner, List, Text, TextList};
use crate::shape::Shape;

const BOOL: usize = 1;
const INT8: usize = 1;
const INT16: usize = 2;
const INT32: usize = 4;
const INT64: usize = 8;
const UUID: usize = 16;

/// Every API that is served, by ascending key.
pub const APIS: &[Api] = &[
    Api {
        advertised: Versions { min: 0, max: 13 },
        ..api(
            ApiKey::Produce,
            "Produce",
            (3, 13),
            ApiKind::Produce,
            Shape::of(&[
                Text.always(),         // transactional id
                Fixed(INT16).always(), // acks
                Fixed(INT32).always(), // timeout
                List(&Shape::of(&[
                    Text.until(12),        // name
                    Fixed(UUID).since(13), // id
                    List(&Shape::of(&[
                        Fixed(INT32).always(), // partition
                        Bytes.always(),        // records
                    ]))
                    .always(),
                ]))
                .always(),
            ]),
        )
    },
    api(
        ApiKey::Fetch,
        "Fetch",
        (4, 18),
        ApiKind::Fetch,
        Shape::of(&[
            Fixed(INT32).until(14), // replica id
            Fixed(INT32).always(),  // wait
            Fixed(INT32).always(),  // least bytes
            Fixed(INT32).always(),  // most bytes
            Fixed(INT8).always(),   // isolation
            Fixed(INT32).since(7),  // session id
            Fixed(INT32).since(7),  // session epoch
            List(&Shape::of(&[
                Text.until(12),        // name
                Fixed(UUID).since(13), // id
                List(&FETCH_PARTITION).always(),
            ]))
            .always(),
            List(&Shape::of(&[
                Text.until(12),            // name
                Fixed(UUID).since(13),     // id
                FixedList(INT32).always(), // partitions
            ]))
            .since(7), // forgotten topics
            Text.since(11), // rack
        ])
        .with_tags(&[
            (0, Text.since(12)), // cluster id
            (
                1,
                Inner(&Shape::of(&[
                    Fixed(INT32).always(), // replica id
                    Fixed(INT64).always(), // replica epoch
                ]))
                .since(15),
            ),
        ]),
    ),
    api(
        ApiKey::ListOffsets,
        "ListOffsets",
        (1, 11),
        ApiKind::Call,
        Shape::of(&[
            Fixed(INT32).always(), // replica id
            Fixed(INT8).since(2),  // isolation
            List(&Shape::of(&[
                Text.always(), // name
                List(&Shape::of(&[
                    Fixed(INT32).always(), // partition
                    Fixed(INT32).since(4), // leader epoch
                    Fixed(INT64).always(), // timestamp
                ]))
                .always(),
            ]))
            .always(),
            Fixed(INT32).since(10), // timeout
        ]),
    ),
    api(
        ApiKey::Metadata,
        "Metadata",
        (0, 13),
        ApiKind::Call,
        Shape::of(&[
            List(&Shape::of(&[
                Fixed(UUID).since(10), // id
                Text.always(),         // name
            ]))
            .always(),
            Fixed(BOOL).since(4),      // create topics
            Fixed(BOOL).within(8, 10), // what may be done with the cluster
            Fixed(BOOL).since(8),      // what may be done with the topics
        ]),
    ),
    api(
        ApiKey::OffsetCommit,
        "OffsetCommit",
        (2, 10),
        ApiKind::Call,
        Shape::of(&[
            Text.always(),         // group
            Fixed(INT32).always(), // generation
            Text.always(),         // member
            Text.since(7),         // instance
            Fixed(INT64).until(4), // retention
            List(&Shape::of(&[
                Text.until(9),         // name
                Fixed(UUID).since(10), // id
                List(&Shape::of(&[
                    Fixed(INT32).always(), // partition
                    Fixed(INT64).always(), // offset
                    Fixed(INT32).since(6), // leader epoch
                    Text.always(),         // metadata
                ]))
                .always(),
            ]))
            .always(),
        ]),
    ),
    api(
        ApiKey::OffsetFetch,
        "OffsetFetch",
        (1, 10),
        ApiKind::Call,
        Shape::of(&[
            Text.until(7), // group
            List(&OFFSET_FETCH_TOPIC).until(7),
            List(&Shape::of(&[
                Text.always(),         // group
                Text.since(9),         // member
                Fixed(INT32).since(9), // member epoch
                List(&OFFSET_FETCH_TOPIC).always(),
            ]))
            .since(8),
            Fixed(BOOL).since(7), // only stable offsets
        ]),
    ),
    api(
        ApiKey::FindCoordinator,
        "FindCoordinator",
        (0, 6),
        ApiKind::Call,
        Shape::of(&[
            Text.until(3),        // key
            Fixed(INT8).since(1), // kind
            TextList.since(4),    // keys
        ]),
    ),
    api(
        ApiKey::JoinGroup,
        "JoinGroup",
        (0, 9),
        ApiKind::Rebalance,
        Shape::of(&[
            Text.always(),         // group
            Fixed(INT32).always(), // session timeout
            Fixed(INT32).since(1), // rebalance timeout
            Text.always(),         // member
            Text.since(5),         // instance
            Text.always(),         // protocol type
            List(&Shape::of(&[
                Text.always(),  // name
                Bytes.always(), // metadata
            ]))
            .always(),
            Text.since(8), // reason
        ]),
    ),
    api(
        ApiKey::Heartbeat,
        "Heartbeat",
        (0, 4),
        ApiKind::Call,
        Shape::of(&[
            Text.always(),         // group
            Fixed(INT32).always(), // generation
            Text.always(),         // member
            Text.since(3),         // instance
        ]),
    ),
    api(
        ApiKey::LeaveGroup,
        "LeaveGroup",
        (0, 5),
        ApiKind::Call,
        Shape::of(&[
            Text.always(), // group
            Text.until(2), // member
            List(&Shape::of(&[
                Text.always(), // member
                Text.always(), // instance
                Text.since(5), // reason
            ]))
            .since(3),
        ]),
    ),
    api(
        ApiKey::SyncGroup,
        "SyncGroup",
        (0, 5),
        ApiKind::Rebalance,
        Shape::of(&[
            Text.always(),         // group
            Fixed(INT32).always(), // generation
            Text.always(),         // member
            Text.since(3),         // instance
            Text.since(5),         // protocol type
            Text.since(5),         // protocol
            List(&Shape::of(&[
                Text.always(),  // member
                Bytes.always(), // assignment
            ]))
            .always(),
        ]),
    ),
    api(
        ApiKey::DescribeGroups,
        "DescribeGroups",
        (0, 6),
        ApiKind::Call,
        Shape::of(&[
            TextList.always(),    // groups
            Fixed(BOOL).since(3), // with the allowed operations
        ]),
    ),
    api(
        ApiKey::ListGroups,
        "ListGroups",
        (0, 5),
        ApiKind::Call,
        Shape::of(&[
            TextList.since(4), // states
            TextList.since(5), // types
        ]),
    ),
    api(
        ApiKey::SaslHandshake,
        "SaslHandshake",
        (0, 1),
        ApiKind::Call,
        Shape::of(&[
            Text.always(), // mechanism
        ]),
    ),
    api(
        ApiKey::ApiVersions,
        "ApiVersions",
        (0, 5),
        ApiKind::Call,
        Shape::of(&[
            Text.since(3),         // name of the software
            Text.since(3),         // its version
            Text.since(5),         // cluster id
            Fixed(INT32).since(5), // node id
        ]),
    ),
    api(
        ApiKey::CreateTopics,
        "CreateTopics",
        (2, 7),
        ApiKind::Call,
        Shape::of(&[
            List(&Shape::of(&[
                Text.always(),         // name
                Fixed(INT32).always(), // partitions
                Fixed(INT16).always(), // replication factor
                List(&Shape::of(&[
                    Fixed(INT32).always(),     // partition
                    FixedList(INT32).always(), // brokers
                ]))
                .always(),
                List(&Shape::of(&[
                    Text.always(), // name
                    Text.always(), // value
                ]))
                .always(),
            ]))
            .always(),
            Fixed(INT32).always(), // timeout
            Fixed(BOOL).always(),  // only check
        ]),
    ),
    api(
        ApiKey::DeleteTopics,
        "DeleteTopics",
        (1, 6),
        ApiKind::Call,
        Shape::of(&[
            List(&Shape::of(&[
                Text.always(),        // name
                Fixed(UUID).always(), // id
            ]))
            .since(6),
            TextList.until(5),     // names
            Fixed(INT32).always(), // timeout
        ]),
    ),
    api(
        ApiKey::DeleteRecords,
        "DeleteRecords",
        (0, 2),
        ApiKind::Call,
        Shape::of(&[
            List(&Shape::of(&[
                Text.always(), // name
                List(&Shape::of(&[
                    Fixed(INT32).always(), // partition
                    Fixed(INT64).always(), // offset
                ]))
                .always(),
            ]))
            .always(),
            Fixed(INT32).always(), // timeout
        ]),
    ),
    api(
        ApiKey::InitProducerId,
        "InitProducerId",
        (0, 5),
        ApiKind::Call,
        Shape::of(&[
            Text.always(),         // transactional id
            Fixed(INT32).always(), // transaction timeout
            Fixed(INT64).since(3), // producer id
            Fixed(INT16).since(3), // producer epoch
        ]),
    ),
    api(
        ApiKey::OffsetForLeaderEpoch,
        "OffsetForLeaderEpoch",
        (2, 4),
        ApiKind::Call,
        Shape::of(&[
            Fixed(INT32).since(3), // replica id
            List(&Shape::of(&[
                Text.always(), // name
                List(&Shape::of(&[
                    Fixed(INT32).always(), // partition
                    Fixed(INT32).always(), // known leader epoch
                    Fixed(INT32).always(), // leader epoch asked for
                ]))
                .always(),
            ]))
            .always(),
        ]),
    ),
    transactions::ADD_PARTITIONS,
    transactions::ADD_OFFSETS,
    transactions::END,
    transactions::WRITE_MARKERS,
    transactions::OFFSET_COMMIT,
    admin::DESCRIBE_ACLS,
    admin::CREATE_ACLS,
    admin::DELETE_ACLS,
    admin::DESCRIBE_CONFIGS,
    admin::ALTER_CONFIGS,
    admin::ALTER_REPLICA_LOG_DIRS,
    admin::DESCRIBE_LOG_DIRS,
    api(
        ApiKey::SaslAuthenticate,
        "SaslAuthenticate",
        (0, 2),
        ApiKind::Call,
        Shape::of(&[
            Bytes.always(), // what the mechanism sends
        ]),
    ),
    api(
        ApiKey::CreatePartitions,
        "CreatePartitions",
        (0, 3),
        ApiKind::Call,
        Shape::of(&[
            List(&Shape::of(&[
                Text.always(),         // name
                Fixed(INT32).always(), // partitions
                List(&Shape::of(&[FixedList(INT32).always()])).always(),
            ]))
            .always(),
            Fixed(INT32).always(), // timeout
            Fixed(BOOL).always(),  // only check
        ]),
    ),
    tokens::CREATE,
    tokens::RENEW,
    tokens::EXPIRE,
    tokens::DESCRIBE,
    admin::DELETE_GROUPS,
    admin::ELECT_LEADERS,
    admin::INCREMENTAL_ALTER_CONFIGS,
    admin::ALTER_PARTITION_REASSIGNMENTS,
    admin::LIST_PARTITION_REASSIGNMENTS,
    admin::OFFSET_DELETE,
    admin::DESCRIBE_CLIENT_QUOTAS,
    admin::ALTER_CLIENT_QUOTAS,
    admin::DESCRIBE_USER_SCRAM_CREDENTIALS,
    admin::ALTER_USER_SCRAM_CREDENTIALS,
    admin::DESCRIBE_QUORUM,
    admin::UPDATE_FEATURES,
    api(
        ApiKey::DescribeCluster,
        "DescribeCluster",
        (0, 2),
        ApiKind::Call,
        Shape::of(&[
            Fixed(BOOL).always(), // what may be done with it
            Fixed(INT8).since(1), // kind of endpoints
            Fixed(BOOL).since(2), // fenced brokers too
        ]),
    ),
    admin::DESCRIBE_PRODUCERS,
    admin::UNREGISTER_BROKER,
    transactions::DESCRIBE,
    transactions::LIST,
    consumers::CONSUMER_GROUP_HEARTBEAT,
    consumers::CONSUMER_GROUP_DESCRIBE,
    telemetry::GET_TELEMETRY_SUBSCRIPTIONS,
    telemetry::PUSH_TELEMETRY,
    admin::LIST_CONFIG_RESOURCES,
    admin::DESCRIBE_TOPIC_PARTITIONS,
    share::HEARTBEAT,
    share::DESCRIBE,
    share::FETCH,
    share::ACKNOWLEDGE,
    streams::HEARTBEAT,
    streams::DESCRIBE,
    share::DESCRIBE_OFFSETS,
    share::ALTER_OFFSETS,
    share::DELETE_OFFSETS,
    streams::UPDATE_DESCRIPTION,
    admin::UNREGISTER_CONTROLLER,
];

const fn api(
    key: ApiKey,
    name: &'static str,
    (min, max): (i16, i16),
    kind: ApiKind,
    shape: Shape,
) -> Api {
    let versions = Versions { min, max };
    Api { key, name, served: versions, advertised: versions, kind, shape }
}

const FETCH_PARTITION: Shape = Shape::of(&[
    Fixed(INT32).always(),  // partition
    Fixed(INT32).since(9),  // leader epoch
    Fixed(INT64).always(),  // offset
    Fixed(INT32).since(12), // last fetched epoch
    Fixed(INT64).since(5),  // log start
    Fixed(INT32).always(),  // most bytes
])
.with_tags(&[
    (0, Fixed(UUID).since(17)),  // directory
    (1, Fixed(INT64).since(18)), // high watermark
]);

const OFFSET_FETCH_TOPIC: Shape = Shape::of(&[
    Text.until(9),             // name
    Fixed(UUID).since(10),     // id
    FixedList(INT32).always(), // partitions
]);
