//! An ACL and its parts. The values that only filters have, such as `ANY`, are not among them.
//!
//! Source: Kafka's `org.apache.kafka.common.acl` and `.resource`.

use std::sync::Arc;

use super::{Principal, named};

named! {
    /// The kind of resource that an ACL is about.
    ResourceType {
        /// A topic.
        Topic = "TOPIC", 2;
        /// A group.
        Group = "GROUP", 3;
        /// The cluster, whose name is [`AclResource::CLUSTER_NAME`].
        Cluster = "CLUSTER", 4;
        /// A transactional id.
        TransactionalId = "TRANSACTIONAL_ID", 5;
        /// A delegation token, by its id.
        DelegationToken = "DELEGATION_TOKEN", 6;
        /// A principal, as the owner of delegation tokens.
        User = "USER", 7;
    }
}

named! {
    /// The way in which an ACL's name matches resources.
    PatternType {
        /// The whole name; `*` matches all.
        Literal = "LITERAL", 3;
        /// The beginning of the name.
        Prefixed = "PREFIXED", 4;
    }
}

named! {
    /// The purpose for which a principal names a resource.
    AclOperation {
        /// Every operation; only in an ACL.
        All = "ALL", 2;
        /// Fetch records, or be a member of a group.
        Read = "READ", 3;
        /// Produce records.
        Write = "WRITE", 4;
        /// Create a topic.
        Create = "CREATE", 5;
        /// Delete a topic, its records or a group.
        Delete = "DELETE", 6;
        /// Change a topic or the cluster.
        Alter = "ALTER", 7;
        /// See the resource.
        Describe = "DESCRIBE", 8;
        /// Act as a node of the cluster.
        ClusterAction = "CLUSTER_ACTION", 9;
        /// Read configs.
        DescribeConfigs = "DESCRIBE_CONFIGS", 10;
        /// Change configs.
        AlterConfigs = "ALTER_CONFIGS", 11;
        /// Get a producer id.
        IdempotentWrite = "IDEMPOTENT_WRITE", 12;
        /// Create delegation tokens for a user.
        CreateTokens = "CREATE_TOKENS", 13;
        /// See the delegation tokens of a user.
        DescribeTokens = "DESCRIBE_TOKENS", 14;
        /// Take part in a two-phase commit.
        TwoPhaseCommit = "TWO_PHASE_COMMIT", 15;
    }
}

named! {
    /// The effect of an ACL.
    AclPermission {
        /// It forbids, whatever others allow.
        Deny = "DENY", 2;
        /// It allows.
        Allow = "ALLOW", 3;
    }
}

/// The resources that an ACL is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclResource {
    /// Their kind.
    pub kind: ResourceType,
    /// The meaning of `name`.
    pub pattern: PatternType,
    /// A name, a prefix, or [`AclBinding::WILDCARD`].
    pub name: Arc<str>,
}

impl AclResource {
    /// The name of the only resource of [`ResourceType::Cluster`].
    pub const CLUSTER_NAME: &'static str = "kafka-cluster";
}

/// One ACL. Its value is its identity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclBinding {
    /// The resources.
    pub resource: AclResource,
    /// The principal; `User:*` for all.
    pub principal: Principal,
    /// The client's IP address, or [`Self::WILDCARD`].
    pub host: Arc<str>,
    /// The operation.
    pub operation: AclOperation,
    /// The effect.
    pub permission: AclPermission,
}

impl AclBinding {
    /// The name or host that matches all.
    pub const WILDCARD: &'static str = "*";
}
