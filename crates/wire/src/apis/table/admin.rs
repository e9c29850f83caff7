//! The entries of APIs that only operators and their tools use.

use super::{BOOL, INT8, INT16, INT32, INT64, api};
use crate::apis::{Api, ApiKey, ApiKind};
use crate::messages::UnregisterControllerRequest;
use crate::shape::FieldType::{Bytes, Fixed, FixedList, List, OptionalInner, Text, TextList};
use crate::shape::Shape;

/// A topic with numbers of partitions.
const TOPIC_PARTITIONS: Shape = Shape::of(&[
    Text.always(),             // name
    FixedList(INT32).always(), // partitions
]);

/// An ACL, or a filter of ACLs.
const ACL: Shape = Shape::of(&[
    Fixed(INT8).always(), // type of the resource
    Text.always(),        // its name
    Fixed(INT8).always(), // type of the pattern
    Text.always(),        // principal
    Text.always(),        // host
    Fixed(INT8).always(), // operation
    Fixed(INT8).always(), // permission
]);

pub(super) const DESCRIBE_ACLS: Api = call(ApiKey::DescribeAcls, "DescribeAcls", (1, 3), ACL);

pub(super) const CREATE_ACLS: Api =
    call(ApiKey::CreateAcls, "CreateAcls", (1, 3), Shape::of(&[List(&ACL).always()]));

pub(super) const DELETE_ACLS: Api =
    call(ApiKey::DeleteAcls, "DeleteAcls", (1, 3), Shape::of(&[List(&ACL).always()]));

pub(super) const DESCRIBE_CONFIGS: Api = call(
    ApiKey::DescribeConfigs,
    "DescribeConfigs",
    (1, 4),
    Shape::of(&[
        List(&Shape::of(&[
            Fixed(INT8).always(), // kind
            Text.always(),        // name
            TextList.always(),    // names of configs
        ]))
        .always(),
        Fixed(BOOL).always(), // with synonyms
        Fixed(BOOL).since(3), // with documentation
    ]),
);

pub(super) const ALTER_CONFIGS: Api = call(
    ApiKey::AlterConfigs,
    "AlterConfigs",
    (0, 2),
    Shape::of(&[
        List(&Shape::of(&[
            Fixed(INT8).always(), // kind
            Text.always(),        // name
            List(&Shape::of(&[
                Text.always(), // name
                Text.always(), // value
            ]))
            .always(),
        ]))
        .always(),
        Fixed(BOOL).always(), // only check
    ]),
);

pub(super) const ALTER_REPLICA_LOG_DIRS: Api = call(
    ApiKey::AlterReplicaLogDirs,
    "AlterReplicaLogDirs",
    (1, 2),
    Shape::of(&[List(&Shape::of(&[
        Text.always(), // directory
        List(&TOPIC_PARTITIONS).always(),
    ]))
    .always()]),
);

pub(super) const DESCRIBE_LOG_DIRS: Api = call(
    ApiKey::DescribeLogDirs,
    "DescribeLogDirs",
    (1, 5),
    Shape::of(&[List(&TOPIC_PARTITIONS).always()]),
);

pub(super) const DELETE_GROUPS: Api = call(
    ApiKey::DeleteGroups,
    "DeleteGroups",
    (0, 3),
    Shape::of(&[
        TextList.always(), // groups
    ]),
);

pub(super) const ELECT_LEADERS: Api = call(
    ApiKey::ElectLeaders,
    "ElectLeaders",
    (0, 2),
    Shape::of(&[
        Fixed(INT8).since(1), // type of the election
        List(&TOPIC_PARTITIONS).always(),
        Fixed(INT32).always(), // timeout
    ]),
);

pub(super) const INCREMENTAL_ALTER_CONFIGS: Api = call(
    ApiKey::IncrementalAlterConfigs,
    "IncrementalAlterConfigs",
    (0, 1),
    Shape::of(&[
        List(&Shape::of(&[
            Fixed(INT8).always(), // kind
            Text.always(),        // name
            List(&Shape::of(&[
                Text.always(),        // name
                Fixed(INT8).always(), // operation
                Text.always(),        // value
            ]))
            .always(),
        ]))
        .always(),
        Fixed(BOOL).always(), // only check
    ]),
);

pub(super) const ALTER_PARTITION_REASSIGNMENTS: Api = call(
    ApiKey::AlterPartitionReassignments,
    "AlterPartitionReassignments",
    (0, 1),
    Shape::of(&[
        Fixed(INT32).always(), // timeout
        Fixed(BOOL).since(1),  // another number of replicas is allowed
        List(&Shape::of(&[
            Text.always(), // name
            List(&Shape::of(&[
                Fixed(INT32).always(),     // partition
                FixedList(INT32).always(), // brokers
            ]))
            .always(),
        ]))
        .always(),
    ]),
);

pub(super) const LIST_PARTITION_REASSIGNMENTS: Api = call(
    ApiKey::ListPartitionReassignments,
    "ListPartitionReassignments",
    (0, 0),
    Shape::of(&[
        Fixed(INT32).always(), // timeout
        List(&TOPIC_PARTITIONS).always(),
    ]),
);

pub(super) const OFFSET_DELETE: Api = call(
    ApiKey::OffsetDelete,
    "OffsetDelete",
    (0, 0),
    Shape::of(&[
        Text.always(), // group
        List(&Shape::of(&[
            Text.always(), // name
            List(&Shape::of(&[
                Fixed(INT32).always(), // partition
            ]))
            .always(),
        ]))
        .always(),
    ]),
);

pub(super) const DESCRIBE_CLIENT_QUOTAS: Api = call(
    ApiKey::DescribeClientQuotas,
    "DescribeClientQuotas",
    (0, 1),
    Shape::of(&[
        List(&Shape::of(&[
            Text.always(),        // kind of clients
            Fixed(INT8).always(), // type of the match
            Text.always(),        // name
        ]))
        .always(),
        Fixed(BOOL).always(), // for no other kinds
    ]),
);

pub(super) const ALTER_CLIENT_QUOTAS: Api = call(
    ApiKey::AlterClientQuotas,
    "AlterClientQuotas",
    (0, 1),
    Shape::of(&[
        List(&Shape::of(&[
            List(&Shape::of(&[
                Text.always(), // kind of clients
                Text.always(), // name
            ]))
            .always(),
            List(&Shape::of(&[
                Text.always(),         // quota
                Fixed(INT64).always(), // value
                Fixed(BOOL).always(),  // remove it
            ]))
            .always(),
        ]))
        .always(),
        Fixed(BOOL).always(), // only check
    ]),
);

pub(super) const DESCRIBE_USER_SCRAM_CREDENTIALS: Api = call(
    ApiKey::DescribeUserScramCredentials,
    "DescribeUserScramCredentials",
    (0, 0),
    Shape::of(&[List(&Shape::of(&[
        Text.always(), // user
    ]))
    .always()]),
);

pub(super) const ALTER_USER_SCRAM_CREDENTIALS: Api = call(
    ApiKey::AlterUserScramCredentials,
    "AlterUserScramCredentials",
    (0, 0),
    Shape::of(&[
        List(&Shape::of(&[
            Text.always(),        // user
            Fixed(INT8).always(), // mechanism
        ]))
        .always(), // deletions
        List(&Shape::of(&[
            Text.always(),         // user
            Fixed(INT8).always(),  // mechanism
            Fixed(INT32).always(), // iterations
            Bytes.always(),        // salt
            Bytes.always(),        // salted password
        ]))
        .always(),
    ]),
);

pub(super) const DESCRIBE_QUORUM: Api = call(
    ApiKey::DescribeQuorum,
    "DescribeQuorum",
    (0, 2),
    Shape::of(&[List(&Shape::of(&[
        Text.always(), // name
        List(&Shape::of(&[
            Fixed(INT32).always(), // partition
        ]))
        .always(),
    ]))
    .always()]),
);

pub(super) const UPDATE_FEATURES: Api = call(
    ApiKey::UpdateFeatures,
    "UpdateFeatures",
    (0, 2),
    Shape::of(&[
        Fixed(INT32).always(), // timeout
        List(&Shape::of(&[
            Text.always(),         // feature
            Fixed(INT16).always(), // level
            Fixed(BOOL).until(0),  // a lower level is allowed
            Fixed(INT8).since(1),  // type of the change
        ]))
        .always(),
        Fixed(BOOL).since(1), // only check
    ]),
);

pub(super) const DESCRIBE_PRODUCERS: Api = call(
    ApiKey::DescribeProducers,
    "DescribeProducers",
    (0, 0),
    Shape::of(&[List(&TOPIC_PARTITIONS).always()]),
);

pub(super) const UNREGISTER_BROKER: Api = call(
    ApiKey::UnregisterBroker,
    "UnregisterBroker",
    (0, 0),
    Shape::of(&[
        Fixed(INT32).always(), // broker
    ]),
);

pub(super) const UNREGISTER_CONTROLLER: Api = call(
    ApiKey::UnregisterController,
    "UnregisterController",
    (0, 0),
    UnregisterControllerRequest::SHAPE,
);

pub(super) const LIST_CONFIG_RESOURCES: Api = call(
    ApiKey::ListConfigResources,
    "ListConfigResources",
    (0, 1),
    Shape::of(&[
        FixedList(INT8).since(1), // types
    ]),
);

pub(super) const DESCRIBE_TOPIC_PARTITIONS: Api = call(
    ApiKey::DescribeTopicPartitions,
    "DescribeTopicPartitions",
    (0, 0),
    Shape::of(&[
        List(&Shape::of(&[
            Text.always(), // name
        ]))
        .always(),
        Fixed(INT32).always(), // most partitions
        OptionalInner(&Shape::of(&[
            Text.always(),         // name
            Fixed(INT32).always(), // partition
        ]))
        .always(), // where to continue
    ]),
);

const fn call(key: ApiKey, name: &'static str, versions: (i16, i16), shape: Shape) -> Api {
    api(key, name, versions, ApiKind::Call, shape)
}
