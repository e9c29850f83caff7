//! The operations of each resource type, and those that an ACL covers.
//!
//! Sources: Kafka's `AclEntry.supportedOperations`, `StandardAuthorizerData.findResult`.

use ottla_model::AclOperation::{
    All, Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
    DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
};
use ottla_model::{AclBinding, AclOperation, AclPermission, ResourceType};

/// The operations that requests perform on resources of a type.
pub const fn supported_operations(kind: ResourceType) -> &'static [AclOperation] {
    match kind {
        ResourceType::Topic => {
            &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
        }
        ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Cluster => &[
            Create,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
        ResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
        ResourceType::DelegationToken => &[Describe],
        ResourceType::User => &[CreateTokens, DescribeTokens],
    }
}

/// Whether an ACL names an operation, or ALL.
pub(crate) fn names(acl: &AclBinding, operation: AclOperation) -> bool {
    acl.operation == operation || acl.operation == All
}

/// Whether an ACL applies to an operation: it names it, or allows one that implies it.
pub(crate) fn applies(acl: &AclBinding, operation: AclOperation) -> bool {
    let is_implied = matches!(
        (acl.operation, operation),
        (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
    );
    names(acl, operation) || (is_implied && acl.permission == AclPermission::Allow)
}
