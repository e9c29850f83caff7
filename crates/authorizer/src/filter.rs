//! The selection of ACLs to list or delete.
//!
//! Sources: Kafka's `ResourcePatternFilter`, `AccessControlEntryFilter`.

use std::sync::Arc;

use ottla_model::{AclBinding, AclOperation, AclPermission, PatternType, ResourceType};

/// The way in which a filter's name selects ACLs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// ACLs with this name and any pattern type.
    #[default]
    Any,
    /// ACLs that cover a resource of this name: literal, wildcard and prefixed ones.
    Match,
    /// ACLs with this name and pattern type.
    Exact(PatternType),
}

/// A filter of ACLs. `None` selects every value, and the default selects every ACL.
///
/// Principal, host and operation are compared as they are stored: `User:*`, `*` and ALL select only themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// The resource type.
    pub kind: Option<ResourceType>,
    /// The resource name.
    pub name: Option<Arc<str>>,
    /// The meaning of `name`.
    pub pattern: PatternFilter,
    /// The principal, in Kafka's notation.
    pub principal: Option<Arc<str>>,
    /// The host.
    pub host: Option<Arc<str>>,
    /// The operation.
    pub operation: Option<AclOperation>,
    /// The effect.
    pub permission: Option<AclPermission>,
}

impl AclFilter {
    /// Whether the filter selects an ACL.
    pub fn matches(&self, acl: &AclBinding) -> bool {
        self.kind.is_none_or(|kind| kind == acl.resource.kind)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
            && self.principal.as_deref().is_none_or(|text| text == acl.principal.as_str())
            && self.host.as_ref().is_none_or(|host| *host == acl.host)
            && self.matches_name(acl.resource.pattern, &acl.resource.name)
    }

    fn matches_name(&self, pattern: PatternType, stored: &str) -> bool {
        let is_same = || self.name.as_deref().is_none_or(|name| name == stored);
        match (self.pattern, pattern) {
            (PatternFilter::Any, _) => is_same(),
            (PatternFilter::Exact(wanted), _) => wanted == pattern && is_same(),
            (PatternFilter::Match, PatternType::Literal) => {
                is_same() || stored == AclBinding::WILDCARD
            }
            (PatternFilter::Match, PatternType::Prefixed) => {
                self.name.as_deref().is_none_or(|name| name.starts_with(stored))
            }
        }
    }
}
