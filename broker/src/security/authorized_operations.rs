//! The operations that a client may carry out (KIP-430), as Kafka's sets of bits. No authorizer exists:
//! every client may do everything, and a request that asks gets all operations of the resource's kind.
//!
//! Source: Kafka's `AclEntry.supportedOperations`.

/// On a topic: Read, Write, Create, Delete, Alter, Describe, DescribeConfigs and AlterConfigs.
pub(crate) const ON_TOPIC: i32 =
    (1 << 3) | (1 << 4) | (1 << 5) | (1 << 6) | (1 << 7) | (1 << 8) | (1 << 10) | (1 << 11);

/// On a group: Read, Delete, Describe, DescribeConfigs and AlterConfigs.
pub(crate) const ON_GROUP: i32 = (1 << 3) | (1 << 6) | (1 << 8) | (1 << 10) | (1 << 11);

/// On the cluster: Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs and
/// IdempotentWrite.
pub(crate) const ON_CLUSTER: i32 =
    (1 << 5) | (1 << 7) | (1 << 8) | (1 << 9) | (1 << 10) | (1 << 11) | (1 << 12);

/// Kafka's "not asked for".
pub(crate) const NOT_ASKED: i32 = i32::MIN;

/// The operations in a response, when a request may ask for them.
pub(crate) fn if_asked(is_asked: bool, operations: i32) -> i32 {
    if is_asked { operations } else { NOT_ASKED }
}
