//! The operations that a client may carry out (KIP-430) on a broker without an authorizer: all of the resource's kind,
//! as Kafka's sets of bits.
//!
//! Source: Kafka's `AclEntry.supportedOperations`.

use ottla_model::ResourceType;

/// On a topic: Read, Write, Create, Delete, Alter, Describe, DescribeConfigs and AlterConfigs.
const ON_TOPIC: i32 =
    (1 << 3) | (1 << 4) | (1 << 5) | (1 << 6) | (1 << 7) | (1 << 8) | (1 << 10) | (1 << 11);

/// On a group: Read, Delete, Describe, DescribeConfigs and AlterConfigs.
const ON_GROUP: i32 = (1 << 3) | (1 << 6) | (1 << 8) | (1 << 10) | (1 << 11);

/// On the cluster: Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs and
/// IdempotentWrite.
const ON_CLUSTER: i32 =
    (1 << 5) | (1 << 7) | (1 << 8) | (1 << 9) | (1 << 10) | (1 << 11) | (1 << 12);

/// Kafka's "not asked for".
pub(crate) const NOT_ASKED: i32 = i32::MIN;

/// All operations on a resource. No response has those of the other kinds.
pub(crate) fn all_operations(kind: ResourceType) -> i32 {
    match kind {
        ResourceType::Topic => ON_TOPIC,
        ResourceType::Group => ON_GROUP,
        ResourceType::Cluster => ON_CLUSTER,
        ResourceType::TransactionalId | ResourceType::DelegationToken | ResourceType::User => 0,
    }
}
