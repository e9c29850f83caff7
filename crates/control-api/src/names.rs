//! The two names of a topic, a group or a transactional id, and the only conversions between them.
//!
//! A client types and sees a [`ClientName`]. The state, the ACLs, the logs and the metrics have the *stored* name: the
//! prefix of the client's [`NameScope`], and then its name. By default every client has the root scope, whose prefix
//! is empty.
//!
//! * A client cannot name anything outside its scope, and lists leave that out. An id from outside is unknown.
//! * The members of a group subscribe in the scope of that group.
//! * `__consumer_offsets` has that name in every scope, and shows the groups of the reader's scope.
//! * Users, quotas, brokers and the cluster have one name.
//!
//! This module is here because the group coordinator needs it below the service layer.

use std::borrow::Cow;
use std::fmt::Debug;
use std::ops::Deref;
use std::sync::Arc;

use ottla_model::{
    AclBinding, AclResource, ClientName, GroupId, NameError, PatternType, Principal, ResourceType,
    TopicName,
};

use crate::initial_offsets_topic;
use crate::view::TopicInfo;

/// Assigns scopes. All nodes of a cluster need the same one, and its answers never change.
pub trait NameResolver: Debug + Send + Sync {
    /// The scope in which a user names things.
    fn scope_of_user(&self, user: &Principal) -> NameScope;

    /// The scope that a stored group belongs to.
    fn scope_of_group(&self, group: &GroupId) -> NameScope;
}

/// The resolver of a node. The default gives everybody the root scope. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct NameScopes(Option<Arc<dyn NameResolver>>);

impl NameScopes {
    /// The scopes that a resolver assigns.
    pub fn new(resolver: impl NameResolver + 'static) -> Self {
        Self(Some(Arc::new(resolver)))
    }

    /// The scope in which a user names things.
    pub fn of_user(&self, user: &Principal) -> NameScope {
        self.0.as_ref().map_or(NameScope::ROOT, |resolver| resolver.scope_of_user(user))
    }

    /// The scope that a stored group belongs to.
    pub fn of_group(&self, group: &GroupId) -> NameScope {
        self.0.as_ref().map_or(NameScope::ROOT, |resolver| resolver.scope_of_group(group))
    }
}

/// A topic as one client sees it. Its other fields are those of the stored topic.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientTopic {
    /// Its name for that client.
    pub name: ClientName,
    stored: Arc<TopicInfo>,
}

impl ClientTopic {
    /// Its name in the state, in ACLs and in metrics. No response has it.
    pub fn stored_name(&self) -> &TopicName {
        &self.stored.name
    }
}

impl Deref for ClientTopic {
    type Target = TopicInfo;

    fn deref(&self) -> &TopicInfo {
        &self.stored
    }
}

/// The names that begin with one prefix. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameScope(Option<Arc<str>>);

impl NameScope {
    /// The scope of all names, which are stored as they are typed.
    pub const ROOT: Self = Self(None);

    /// The scope of the names that begin with `prefix`, which has the characters of a topic's name.
    pub fn new(prefix: &TopicName) -> Self {
        Self(Some(prefix.to_shared()))
    }

    /// Whether it is [`Self::ROOT`].
    pub fn is_root(&self) -> bool {
        self.0.is_none()
    }

    /// The stored name of a client's name, which need not be legal.
    pub fn stored<'a>(&self, kind: ResourceType, name: &'a str) -> Cow<'a, str> {
        match self.prefix_of(kind, name) {
            Some(prefix) => format!("{prefix}{name}").into(),
            None => name.into(),
        }
    }

    /// The client's name of a stored one; `None` outside the scope.
    pub fn shown<'a>(&self, kind: ResourceType, stored: &'a str) -> Option<&'a str> {
        let Some(prefix) = self.prefix_of(kind, stored) else { return Some(stored) };
        let name = stored.strip_prefix(prefix)?;
        // No client can type these two.
        (!name.is_empty() && self.prefix_of(kind, name).is_some()).then_some(name)
    }

    /// The stored name of a topic.
    ///
    /// # Errors
    /// When the name is illegal, by itself or behind the prefix.
    pub fn topic_name(&self, name: &str) -> Result<TopicName, NameError> {
        let legal = TopicName::new(name)?;
        match self.stored(ResourceType::Topic, name) {
            Cow::Borrowed(_) => Ok(legal),
            Cow::Owned(stored) => TopicName::new(&stored),
        }
    }

    /// A stored topic as a client sees it; `None` outside the scope.
    pub fn topic(&self, stored: Arc<TopicInfo>) -> Option<ClientTopic> {
        let name = match self.is_root() {
            true => ClientName(stored.name.to_shared()),
            false => self.shown(ResourceType::Topic, stored.name.as_str())?.into(),
        };
        Some(ClientTopic { name, stored })
    }

    /// The name under which the members of a group in this scope can have subscribed to a topic. They cannot consume
    /// one from outside, so any name will do for it.
    pub fn subscribed_name(&self, stored: &TopicName) -> ClientName {
        self.shown(ResourceType::Topic, stored.as_str()).unwrap_or(stored.as_str()).into()
    }

    /// The stored id of a group. `None` for an empty name behind a prefix: no check would find it empty.
    pub fn group(&self, name: &ClientName) -> Option<GroupId> {
        match self.stored(ResourceType::Group, name.as_str()) {
            Cow::Borrowed(_) => Some(GroupId(Arc::clone(&name.0))),
            Cow::Owned(stored) => (!name.as_str().is_empty()).then(|| GroupId(stored.into())),
        }
    }

    /// The stored form of a client's ACL. Its wildcard stands for the whole scope.
    pub fn stored_acl(&self, acl: &AclBinding) -> AclBinding {
        let AclResource { kind, pattern, name } = &acl.resource;
        let is_wildcard = *pattern == PatternType::Literal && **name == *AclBinding::WILDCARD;
        let (pattern, name) = match self.prefix_of(*kind, "") {
            Some(prefix) if is_wildcard => (PatternType::Prefixed, prefix.into()),
            Some(prefix) if *pattern == PatternType::Prefixed => {
                (*pattern, format!("{prefix}{name}").into())
            }
            _ => (*pattern, self.stored(*kind, name).into()),
        };
        AclBinding { resource: AclResource { kind: *kind, pattern, name }, ..acl.clone() }
    }

    /// A stored ACL as a client sees it; `None` outside the scope.
    pub fn shown_acl(&self, acl: &AclBinding) -> Option<AclBinding> {
        let AclResource { kind, pattern, name } = &acl.resource;
        let (pattern, name) = match (self.prefix_of(*kind, ""), pattern) {
            (None, _) => return Some(acl.clone()),
            (Some(prefix), PatternType::Prefixed) => match name.strip_prefix(prefix)? {
                "" => (PatternType::Literal, AclBinding::WILDCARD),
                rest => (*pattern, rest),
            },
            (Some(_), PatternType::Literal) => {
                (*pattern, self.shown(*kind, name).filter(|name| *name != AclBinding::WILDCARD)?)
            }
        };
        let resource = AclResource { kind: *kind, pattern, name: name.into() };
        Some(AclBinding { resource, ..acl.clone() })
    }

    /// The prefix, unless the name is the same in every scope.
    fn prefix_of(&self, kind: ResourceType, name: &str) -> Option<&str> {
        self.0.as_deref().filter(|_| match kind {
            ResourceType::Topic => name != initial_offsets_topic().name.as_str(),
            ResourceType::Group | ResourceType::TransactionalId => true,
            ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => false,
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{AclOperation, AclPermission};

    use super::*;

    const OFFSETS: &str = "__consumer_offsets";

    fn scope() -> NameScope {
        NameScope::new(&TopicName::new("red-").unwrap())
    }

    fn acl(kind: ResourceType, pattern: PatternType, name: &str) -> AclBinding {
        AclBinding {
            resource: AclResource { kind, pattern, name: name.into() },
            principal: Principal::user("ada"),
            host: "*".into(),
            operation: AclOperation::Read,
            permission: AclPermission::Allow,
        }
    }

    #[test]
    fn a_name_comes_back_as_it_was_typed() {
        for kind in [ResourceType::Topic, ResourceType::Group, ResourceType::User] {
            for name in ["orders", "red-orders", "*", OFFSETS] {
                let stored = scope().stored(kind, name);
                assert_eq!(scope().shown(kind, &stored), Some(name));
            }
        }
    }

    #[test]
    fn a_name_that_no_client_of_the_scope_can_type_is_not_shown() {
        for stored in ["blue-orders", "red-", "red-__consumer_offsets"] {
            assert_eq!(scope().shown(ResourceType::Topic, stored), None, "{stored}");
        }
        assert_eq!(scope().group(&"".into()), None);
        for illegal in ["", ".", "..", &"x".repeat(246)] {
            assert!(scope().topic_name(illegal).is_err(), "{illegal}");
        }
    }

    #[test]
    fn an_acl_covers_nothing_outside_its_scope_and_comes_back_as_it_was_typed() {
        use PatternType::{Literal, Prefixed};
        for (typed, stored) in [
            ((Literal, "orders"), (Literal, "red-orders")),
            ((Literal, "*"), (Prefixed, "red-")),
            ((Prefixed, "or"), (Prefixed, "red-or")),
            ((Literal, OFFSETS), (Literal, OFFSETS)),
            ((Prefixed, OFFSETS), (Prefixed, "red-__consumer_offsets")),
        ] {
            let typed = acl(ResourceType::Topic, typed.0, typed.1);
            let stored = acl(ResourceType::Topic, stored.0, stored.1);
            assert_eq!(scope().stored_acl(&typed), stored);
            assert_eq!(scope().shown_acl(&stored), Some(typed));
        }
        for (pattern, name) in [(Literal, "*"), (Prefixed, "re"), (Literal, "red-*")] {
            assert_eq!(scope().shown_acl(&acl(ResourceType::Group, pattern, name)), None);
        }
    }
}
