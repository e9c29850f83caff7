//! Decisions over a set of ACLs.
//!
//! A decision looks up the patterns that cover its resource, and finds the ACLs of its principal, of its groups and
//! of `User:*` in each by binary search. It reads no ACL of another principal or resource.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use ottla_control_api::security::{SecurityEntry, SecuritySnapshot};
use ottla_model::AclPermission::{Allow, Deny};
use ottla_model::{AclBinding, AclResource, NamespaceName, PatternType, Principal, ResourceType};

use crate::decision::{AccessDecision, AccessExplanation, AccessQuery};
use crate::options::AuthorizerOptions;
use crate::{host, operations};

/// The principal of an ACL that applies to everybody.
static EVERYBODY: LazyLock<Principal> = LazyLock::new(|| Principal::user(AclBinding::WILDCARD));

/// The name with which Kafka probes the defaults for a resource type.
const PROBED_NAME: &str = "hardcode";

/// A decision, and the ACL that makes it.
pub(crate) type DecisionWithAcl<'a> = (AccessDecision, Option<&'a AclBinding>);

/// A set of ACLs that decides queries. Cheap to clone.
#[derive(Clone)]
pub struct AclIndex(pub(crate) Arc<SecuritySnapshot>);

impl FromIterator<AclBinding> for AclIndex {
    fn from_iter<I: IntoIterator<Item = AclBinding>>(acls: I) -> Self {
        Self(Arc::new(acls.into_iter().map(SecurityEntry::Acl).collect()))
    }
}

impl AclIndex {
    /// Decides a query, and lists all ACLs that bear on it.
    pub fn explain(
        &self,
        options: &AuthorizerOptions,
        query: AccessQuery<'_>,
    ) -> AccessExplanation {
        let (mut denying, mut allowing, mut other_hosts) = (Vec::new(), Vec::new(), Vec::new());
        let acls = self.covering(query.kind, query.name).flat_map(|it| of(it, query));
        for acl in acls.filter(|acl| operations::applies(acl, query.operation)) {
            let list = match acl.permission {
                _ if !host::matches(acl, query.host) => &mut other_hosts,
                Deny => &mut denying,
                Allow => &mut allowing,
            };
            list.push(acl.clone());
        }
        [&mut denying, &mut allowing, &mut other_hosts].into_iter().for_each(|list| list.sort());
        let decision = if options.is_super_user(query.principal) {
            AccessDecision::SuperUser
        } else {
            self.decide(options, query).0
        };
        AccessExplanation { decision, denying, allowing, other_hosts }
    }

    /// Decides the query of a principal that is no super user.
    pub(crate) fn decide<'a>(
        &'a self,
        options: &AuthorizerOptions,
        query: AccessQuery<'_>,
    ) -> DecisionWithAcl<'a> {
        if NamespaceName::prefix_in(query.name) != NamespaceName::prefix_in(query.principal.name())
        {
            return (AccessDecision::NoMatchingAcl, None);
        }
        if query.principal.is_visitor() {
            return (AccessDecision::SuperUser, None);
        }
        let (mut allowing, mut is_covered) = (None, false);
        for pattern in self.covering(query.kind, query.name) {
            is_covered = true;
            for acl in of(pattern, query) {
                if operations::applies(acl, query.operation) && host::matches(acl, query.host) {
                    match acl.permission {
                        Deny => return (AccessDecision::DeniedByAcl, Some(acl)),
                        Allow => allowing = allowing.or(Some(acl)),
                    }
                }
            }
        }
        let decision = match allowing {
            Some(_) => AccessDecision::AllowedByAcl,
            None if options.allow_everyone_if_no_acl_found && !is_covered => {
                AccessDecision::AllowedWithoutAcls
            }
            None => AccessDecision::NoMatchingAcl,
        };
        (decision, allowing)
    }

    /// Decides whether a principal that is no super user may perform an operation on at least one resource of a
    /// type, existing or not. The name in the query is ignored.
    ///
    /// Source: Kafka's `Authorizer.authorizeByResourceType`, which ignores implied operations.
    pub(crate) fn decide_any<'a>(
        &'a self,
        options: &AuthorizerOptions,
        query: AccessQuery<'a>,
    ) -> DecisionWithAcl<'a> {
        let AccessQuery { host, operation, kind, .. } = query;
        let namespace = NamespaceName::prefix_in(query.principal.name());
        let name: Cow<'_, str> = match namespace {
            "" => PROBED_NAME.into(),
            _ => format!("{namespace}{PROBED_NAME}").into(),
        };
        let probed = self.decide(options, AccessQuery { name: &name, ..query });
        if probed.0.is_allowed() {
            return probed;
        }
        let is_relevant = |acl: &AclBinding, permission| {
            acl.permission == permission
                && NamespaceName::prefix_in(&acl.resource.name) == namespace
                && operations::names(acl, operation)
                && host::matches(acl, host)
        };
        let own = principals(query).flat_map(|who| self.0.acls_of_principal(who, kind));
        let mut refusal = (AccessDecision::NoMatchingAcl, None);
        for allow in own.filter(|acl| is_relevant(acl, Allow)) {
            let overriding = self
                .covering(kind, &allow.resource.name)
                .flat_map(|pattern| of(pattern, query))
                .find(|acl| is_relevant(acl, Deny) && includes(&acl.resource, &allow.resource));
            match overriding {
                None => return (AccessDecision::AllowedByAcl, Some(allow)),
                Some(deny) if is_wildcard(&deny.resource) => {
                    return (AccessDecision::DeniedByAcl, Some(deny));
                }
                Some(deny) => refusal = (AccessDecision::DeniedByAcl, Some(deny)),
            }
        }
        refusal
    }

    /// The ACLs of each pattern that covers a resource, sorted by principal. No slice is empty. Patterns of `default`
    /// cover nothing of another namespace, whose wildcard is its prefix.
    fn covering<'a>(
        &'a self,
        kind: ResourceType,
        name: &str,
    ) -> impl Iterator<Item = &'a [AclBinding]> {
        let namespace = NamespaceName::prefix_in(name);
        let literal = |name| self.0.acls_of(kind, PatternType::Literal, name);
        let wildcard =
            if name == AclBinding::WILDCARD { &[] } else { literal(AclBinding::WILDCARD) };
        // The prefixes of an escaped name are escaped too, unless they are too short to be reserved.
        let typed = NamespaceName::unescaped(name);
        let of_stored = self.0.acls_of_prefixes(kind, name).filter(move |acls| {
            typed.is_none() || NamespaceName::unescaped(&acls[0].resource.name).is_some()
        });
        let of_typed =
            typed.into_iter().flat_map(move |typed| self.0.acls_of_prefixes(kind, typed));
        let of_typed = of_typed.filter(|acls| !NamespaceName::is_reserved(&acls[0].resource.name));
        let patterns = [literal(name), wildcard].into_iter().chain(of_stored).chain(of_typed);
        patterns.filter(move |acls| {
            acls.first().is_some_and(|acl| acl.resource.name.starts_with(namespace))
        })
    }
}

/// The principals whose ACLs apply to a client.
fn principals(query: AccessQuery<'_>) -> impl Iterator<Item = &Principal> {
    let everybody = Some(&*EVERYBODY).filter(|everybody| *everybody != query.principal);
    std::iter::once(query.principal).chain(query.groups).chain(everybody)
}

/// The ACLs of one pattern that apply to a client.
fn of<'a>(acls: &'a [AclBinding], query: AccessQuery<'_>) -> impl Iterator<Item = &'a AclBinding> {
    principals(query).flat_map(move |principal| {
        let start = acls.partition_point(|acl| acl.principal < *principal);
        acls[start..].iter().take_while(move |acl| acl.principal == *principal)
    })
}

/// Whether a pattern that covers the name of another covers all of its resources.
fn includes(outer: &AclResource, inner: &AclResource) -> bool {
    match outer.pattern {
        PatternType::Literal => is_wildcard(outer) || outer == inner,
        PatternType::Prefixed => !is_wildcard(inner),
    }
}

fn is_wildcard(resource: &AclResource) -> bool {
    resource.pattern == PatternType::Literal && &*resource.name == AclBinding::WILDCARD
}
