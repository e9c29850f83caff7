//! A question about access, its answer and the reasons.

use std::fmt;
use std::net::IpAddr;

use ottla_model::{AclBinding, AclOperation, Principal, ResourceType};

/// One operation of one client on one resource.
#[derive(Clone, Copy, Debug)]
pub struct AccessQuery<'a> {
    /// The client's identity.
    pub principal: &'a Principal,
    /// The client's groups, whose ACLs apply to it.
    pub groups: &'a [Principal],
    /// The client's address.
    pub host: IpAddr,
    /// The operation.
    pub operation: AclOperation,
    /// The type of the resource.
    pub kind: ResourceType,
    /// The name of the resource. It is never a pattern.
    pub name: &'a str,
}

/// The rule that decides a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessDecision {
    /// Allowed: the principal is a super user.
    SuperUser,
    /// Denied: the node has not loaded the ACLs.
    NotLoaded,
    /// Denied: a DENY matches.
    DeniedByAcl,
    /// Allowed: an ALLOW matches, and no DENY.
    AllowedByAcl,
    /// Allowed: no ACL covers the resource, and `allow.everyone.if.no.acl.found` is set.
    AllowedWithoutAcls,
    /// Denied: no ACL matches.
    NoMatchingAcl,
}

impl AccessDecision {
    /// Whether the operation may proceed.
    pub const fn is_allowed(self) -> bool {
        matches!(self, Self::SuperUser | Self::AllowedByAcl | Self::AllowedWithoutAcls)
    }

    /// Its name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::SuperUser => "super_user",
            Self::NotLoaded => "not_loaded",
            Self::DeniedByAcl => "denied_by_acl",
            Self::AllowedByAcl => "allowed_by_acl",
            Self::AllowedWithoutAcls => "allowed_without_acls",
            Self::NoMatchingAcl => "no_matching_acl",
        }
    }
}

impl fmt::Display for AccessDecision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::SuperUser => "the principal is a super user",
            Self::NotLoaded => "the node has not loaded the ACLs",
            Self::DeniedByAcl => "an ACL denies it",
            Self::AllowedByAcl => "an ACL allows it, and none denies it",
            Self::AllowedWithoutAcls => {
                "no ACL covers the resource, and allow.everyone.if.no.acl.found is set"
            }
            Self::NoMatchingAcl => "no ACL allows it",
        })
    }
}

/// A decision with the ACLs behind it. Each list is sorted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessExplanation {
    /// The decision.
    pub decision: AccessDecision,
    /// The matching DENY ACLs, also if a super user ignores them.
    pub denying: Vec<AclBinding>,
    /// The matching ALLOW ACLs, also if a DENY overrides them.
    pub allowing: Vec<AclBinding>,
    /// The ACLs that match in everything but the host.
    pub other_hosts: Vec<AclBinding>,
}
