//! The two names of everything that a namespace has, and the only conversions between them.
//!
//! A client types and sees a [`ClientName`]. The state, the ACLs, the logs and the metrics have the *stored* name: the
//! prefix of the client's namespace, and then its name. The prefix of `default` is empty.
//!
//! * A client cannot name anything outside its scope, and lists leave that out. An id from outside is unknown.
//! * The members of a group subscribe in the scope of that group.
//! * A name of `default` that begins like a prefix is *reserved*. Its stored form is escaped, so it reaches no namespace.
//!   Clients can use it only in a cluster that had such names before it had namespaces.
//! * `__consumer_offsets` has that name in every scope, and shows the groups of the reader's scope.
//!
//! This module is here because the group coordinator needs it below the service layer.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::Arc;

use ottla_model::{
    AclBinding, AclResource, ClientName, GroupId, NameError, NamespaceName, PatternType, Principal,
    ResourceType, TopicId, TopicName,
};

use crate::initial_offsets_topic;
use crate::security::{AliasEntry, QuotaEntity, QuotaName};
use crate::view::TopicInfo;

/// Stands before the name of a topic outside a group's scope. No topic is stored under it.
const NOWHERE: &str = "~ottla~default~";

/// The principal of an ACL that applies to all users of the resource's namespace.
const EVERYBODY: &str = "User:*";

/// A topic as one client sees it. Its other fields, the id too, are those of the stored topic.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientTopic {
    /// Its name for that client.
    pub name: ClientName,
    stored: Arc<TopicInfo>,
    alias: Option<Arc<AliasEntry>>,
}

impl ClientTopic {
    /// The name of the topic in the state and in metrics. No response has it.
    pub fn stored_name(&self) -> &TopicName {
        &self.stored.name
    }

    /// The stored form of the name that the client uses.
    pub fn used_name(&self) -> &TopicName {
        self.alias.as_ref().map_or(&self.stored.name, |alias| &alias.name)
    }

    /// The id that the client sees. An alias has its own.
    pub fn client_id(&self) -> TopicId {
        self.alias.as_ref().map_or(self.stored.id, |alias| alias.id)
    }

    /// Whether the client uses an alias.
    pub fn is_alias(&self) -> bool {
        self.alias.is_some()
    }

    /// Whether that is an alias of another namespace's topic, which the client can only read.
    pub fn is_shared(&self) -> bool {
        self.alias.as_ref().is_some_and(|alias| {
            NamespaceName::prefix_in(alias.name.as_str())
                != NamespaceName::prefix_in(self.stored.name.as_str())
        })
    }
}

impl Deref for ClientTopic {
    type Target = TopicInfo;

    fn deref(&self) -> &TopicInfo {
        &self.stored
    }
}

/// The names of one namespace. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameScope {
    /// `None`: [`Self::STORED`].
    namespace: Option<NamespaceName>,
    allows_reserved: bool,
}

impl Default for NameScope {
    fn default() -> Self {
        Self::ROOT
    }
}

impl NameScope {
    /// The scope of `default`, whose names are stored as they are typed.
    pub const ROOT: Self =
        Self { namespace: Some(NamespaceName::default_namespace()), allows_reserved: false };

    /// The stored names of all namespaces, for names that come from the state. No client has this scope.
    pub const STORED: Self = Self { namespace: None, allows_reserved: false };

    /// The scope of a namespace.
    pub fn of(namespace: &NamespaceName) -> Self {
        Self { namespace: Some(namespace.clone()), allows_reserved: false }
    }

    /// The same scope, in which clients of `default` can use reserved names or not.
    #[must_use]
    pub fn allowing_reserved(self, allows_reserved: bool) -> Self {
        Self { allows_reserved: allows_reserved && self.is_default(), ..self }
    }

    /// The scope in which a principal names things.
    pub fn of_principal(principal: &Principal) -> Self {
        Self::of_stored(principal.name())
    }

    /// The scope that a stored name belongs to.
    pub fn of_stored(stored: &str) -> Self {
        Self { namespace: Some(NamespaceName::of_stored(stored)), allows_reserved: false }
    }

    /// Its namespace.
    pub fn namespace(&self) -> NamespaceName {
        self.namespace.clone().unwrap_or_default()
    }

    /// Whether its names have no prefix.
    pub fn is_root(&self) -> bool {
        self.prefix().is_empty()
    }

    /// Whether its clients cannot use a name, because it is the stored name of something in another namespace.
    pub fn is_reserved(&self, name: &str) -> bool {
        self.is_default() && !self.allows_reserved && NamespaceName::is_reserved(name)
    }

    /// Whether its clients can use reserved names, whose stored forms differ from the typed ones.
    pub fn allows_reserved(&self) -> bool {
        self.allows_reserved
    }

    /// The stored name of a client's name, which need not be legal.
    pub fn stored<'a>(&self, kind: ResourceType, name: &'a str) -> Cow<'a, str> {
        if !self.is_root() && is_common(kind, name) { name.into() } else { self.guarded(name) }
    }

    /// The name of a resource in ACLs. Unlike the stored name, that of `__consumer_offsets` has the prefix too.
    pub fn guarded<'a>(&self, name: &'a str) -> Cow<'a, str> {
        match self.prefix() {
            "" if self.is_default() => NamespaceName::escaped(name),
            "" => name.into(),
            prefix => format!("{prefix}{name}").into(),
        }
    }

    /// The client's name of a stored one; `None` outside the scope.
    pub fn shown<'a>(&self, kind: ResourceType, stored: &'a str) -> Option<&'a str> {
        if self.is_root() {
            return self.without_prefix(stored);
        }
        if is_common(kind, stored) {
            return Some(stored);
        }
        // No client can type these two.
        self.without_prefix(stored).filter(|name| !name.is_empty() && !is_common(kind, name))
    }

    /// The stored name of a topic.
    ///
    /// # Errors
    /// When the name is illegal.
    pub fn topic_name(&self, name: &str) -> Result<TopicName, NameError> {
        if *self == Self::STORED {
            return TopicName::stored(name);
        }
        let legal = TopicName::new(name)?;
        match self.stored(ResourceType::Topic, name) {
            Cow::Borrowed(_) => Ok(legal),
            Cow::Owned(stored) => TopicName::stored(&stored),
        }
    }

    /// A stored topic as a client sees it; `None` outside the scope.
    pub fn topic(&self, stored: Arc<TopicInfo>) -> Option<ClientTopic> {
        Some(ClientTopic { name: self.shown_topic(&stored.name)?, stored, alias: None })
    }

    /// The topic of an alias as a client sees it; `None` if the alias is outside the scope.
    pub fn alias(&self, alias: &Arc<AliasEntry>, stored: Arc<TopicInfo>) -> Option<ClientTopic> {
        assert_eq!(alias.topic, stored.id, "an alias names its own topic");
        let name = self.shown_topic(&alias.name)?;
        Some(ClientTopic { name, stored, alias: Some(Arc::clone(alias)) })
    }

    /// The name under which the members of a group in this scope can have subscribed to a topic, without its aliases.
    /// No member can type that of a topic from outside.
    pub fn subscribed_name(&self, stored: &TopicName) -> ClientName {
        self.shown_topic(stored).unwrap_or_else(|| format!("{NOWHERE}{stored}").as_str().into())
    }

    /// The stored id of a group. `None` for a reserved name, and for an empty one behind a prefix: no check would find
    /// it empty.
    pub fn group(&self, name: &ClientName) -> Option<GroupId> {
        match self.guarded(name.as_str()) {
            Cow::Borrowed(_) => Some(GroupId(Arc::clone(&name.0))),
            Cow::Owned(_) if self.is_reserved(name.as_str()) || name.as_str().is_empty() => None,
            Cow::Owned(stored) => Some(GroupId(stored.into())),
        }
    }

    /// The stored form of a principal that a client names.
    pub fn stored_principal(&self, principal: &Principal) -> Principal {
        match self.guarded(principal.name()) {
            Cow::Borrowed(_) => principal.clone(),
            Cow::Owned(name) => Principal::parse(&format!("{}:{name}", principal.kind()))
                .expect("the text has a colon"),
        }
    }

    /// A stored principal as a client sees it; `None` outside the scope.
    pub fn shown_principal(&self, stored: &Principal) -> Option<Principal> {
        self.without_prefix(stored.name())?;
        Some(if *self == Self::STORED { stored.clone() } else { stored.local() })
    }

    /// The stored form of a client's ACL. Its wildcards stand for the whole scope.
    pub fn stored_acl(&self, acl: &AclBinding) -> AclBinding {
        let AclResource { kind, pattern, name } = acl.resource.clone();
        let is_wildcard = pattern == PatternType::Literal && *name == *AclBinding::WILDCARD;
        let resource = match is_wildcard && !self.is_root() {
            true => {
                AclResource { kind, pattern: PatternType::Prefixed, name: self.prefix().into() }
            }
            false => AclResource { kind, pattern, name: self.guarded(&name).into() },
        };
        let principal = match acl.principal.as_str() {
            EVERYBODY => acl.principal.clone(),
            _ => self.stored_principal(&acl.principal),
        };
        AclBinding { resource, principal, ..acl.clone() }
    }

    /// A stored ACL as a client sees it; `None` outside the scope.
    pub fn shown_acl(&self, acl: &AclBinding) -> Option<AclBinding> {
        let AclResource { kind, pattern, ref name } = acl.resource;
        let name = self.without_prefix(name)?;
        if self.is_root() && !self.allows_reserved {
            return Some(acl.clone());
        }
        let resource = match name {
            "" => AclResource {
                kind,
                pattern: PatternType::Literal,
                name: AclBinding::WILDCARD.into(),
            },
            name => AclResource { kind, pattern, name: name.into() },
        };
        let principal = match self.is_root() {
            true => self.shown_principal(&acl.principal).unwrap_or_else(|| acl.principal.clone()),
            false => acl.principal.local(),
        };
        Some(AclBinding { resource, principal, ..acl.clone() })
    }

    /// The stored form of the clients of a quota. The prefix alone stands for the default. `None` for a reserved name,
    /// and for an address in a namespace: connections are counted before their login.
    pub fn stored_quota(&self, entity: &QuotaEntity) -> Option<QuotaEntity> {
        if self.is_reserved(entity.scoped_name()) {
            return None;
        }
        if self.is_root() && self.guarded(entity.scoped_name()) == entity.scoped_name() {
            return Some(entity.clone());
        }
        with_scoped_name(entity, |name| match name.as_deref() {
            Some("") => None,
            name => Some(Some(self.guarded(name.unwrap_or_default()).into())),
        })
    }

    /// The clients of a stored quota as a client sees them; `None` outside the scope.
    pub fn shown_quota(&self, stored: &QuotaEntity) -> Option<QuotaEntity> {
        let name = self.without_prefix(stored.scoped_name())?;
        if self.is_root() && name == stored.scoped_name() {
            return Some(stored.clone());
        }
        with_scoped_name(stored, |_| Some((!name.is_empty()).then(|| name.into())))
    }

    fn prefix(&self) -> &str {
        self.namespace.as_ref().map_or("", NamespaceName::prefix)
    }

    fn is_default(&self) -> bool {
        self.namespace.as_ref().is_some_and(NamespaceName::is_default)
    }

    fn without_prefix<'a>(&self, stored: &'a str) -> Option<&'a str> {
        match self.is_default() && NamespaceName::is_reserved(stored) {
            true => NamespaceName::unescaped(stored),
            false => stored.strip_prefix(self.prefix()),
        }
    }

    fn shown_topic(&self, stored: &TopicName) -> Option<ClientName> {
        let name = self.shown(ResourceType::Topic, stored.as_str())?;
        Some(if self.is_root() { ClientName(stored.to_shared()) } else { name.into() })
    }
}

/// Whether a name is stored without a prefix in every scope.
fn is_common(kind: ResourceType, name: &str) -> bool {
    kind == ResourceType::Topic
        && name.starts_with("__")
        && name == initial_offsets_topic().name.as_str()
}

/// The same clients with another [scoped name](QuotaEntity::scoped_name); `None` for an address.
fn with_scoped_name(
    entity: &QuotaEntity,
    replace: impl FnOnce(&QuotaName) -> Option<QuotaName>,
) -> Option<QuotaEntity> {
    Some(match entity {
        QuotaEntity::User(user) => QuotaEntity::User(replace(user)?),
        QuotaEntity::ClientId(client_id) => QuotaEntity::ClientId(replace(client_id)?),
        QuotaEntity::UserAndClientId(user, client_id) => {
            QuotaEntity::UserAndClientId(replace(user)?, client_id.clone())
        }
        QuotaEntity::Ip(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use ottla_model::{AclOperation, AclPermission};

    use super::*;

    #[test]
    fn a_scope_that_allows_reserved_names_stores_them_outside_all_namespaces() {
        let root = NameScope::ROOT.allowing_reserved(true);
        for name in ["~ottla~red~g", "~ottla~default~g", "~ottla~default~~ottla~red~g"] {
            let stored = root.group(&name.into()).unwrap();
            assert!(NamespaceName::of_stored(stored.as_str()).is_default());
            assert_eq!(root.shown(ResourceType::Group, stored.as_str()), Some(name));
            assert_eq!(scope().shown(ResourceType::Group, stored.as_str()), None);
            let rule = acl(PatternType::Prefixed, name, name);
            assert_eq!(root.shown_acl(&root.stored_acl(&rule)), Some(rule));
            let user = QuotaEntity::User(Some(name.into()));
            assert_eq!(root.shown_quota(&root.stored_quota(&user).unwrap()), Some(user));
        }
        assert_eq!(root.shown(ResourceType::Group, "~ottla~red~g"), None);
        assert_eq!(scope().allowing_reserved(true), scope());
    }

    const OFFSETS: &str = "__consumer_offsets";

    fn scope() -> NameScope {
        NameScope::of_stored("~ottla~red~")
    }

    fn acl(pattern: PatternType, name: &str, user: &str) -> AclBinding {
        AclBinding {
            resource: AclResource { kind: ResourceType::Topic, pattern, name: name.into() },
            principal: Principal::user(user),
            host: "*".into(),
            operation: AclOperation::Read,
            permission: AclPermission::Allow,
        }
    }

    #[test]
    fn a_name_comes_back_as_it_was_typed() {
        for kind in [ResourceType::Topic, ResourceType::Group, ResourceType::User] {
            for name in ["orders", "~ottla~red~orders", "~ottla~blue~orders", "*", OFFSETS] {
                let stored = scope().stored(kind, name);
                assert_eq!(scope().shown(kind, &stored), Some(name));
            }
        }
    }

    #[test]
    fn a_name_that_no_client_of_the_scope_can_type_is_not_shown() {
        for stored in
            ["orders", "~ottla~blue~orders", "~ottla~red~", "~ottla~red~__consumer_offsets"]
        {
            assert_eq!(scope().shown(ResourceType::Topic, stored), None, "{stored}");
        }
        assert_eq!(scope().group(&"".into()), None);
        for illegal in ["", ".", "..", &"x".repeat(250)] {
            assert!(scope().topic_name(illegal).is_err(), "{illegal}");
        }
    }

    #[test]
    fn default_can_neither_type_nor_see_the_names_of_a_namespace() {
        let root = NameScope::ROOT;
        assert_eq!(root.shown(ResourceType::Group, "~ottla~red~g"), None);
        assert_eq!(root.shown(ResourceType::Group, "~g"), Some("~g"));
        assert_eq!(root.group(&"~ottla~red~g".into()), None);
        assert!(
            NamespaceName::of_stored(&root.stored(ResourceType::Group, "~ottla~red~g"))
                .is_default()
        );
        assert!(root.stored_principal(&Principal::user("~ottla~red~ada")).is_in_default());
        assert_eq!(
            NameScope::STORED.shown(ResourceType::Group, "~ottla~red~g"),
            Some("~ottla~red~g")
        );
    }

    #[test]
    fn an_acl_covers_nothing_outside_its_scope_and_comes_back_as_it_was_typed() {
        use PatternType::{Literal, Prefixed};
        for (typed, stored) in [
            (acl(Literal, "orders", "ada"), acl(Literal, "~ottla~red~orders", "~ottla~red~ada")),
            (acl(Literal, "*", "*"), acl(Prefixed, "~ottla~red~", "*")),
            (acl(Prefixed, "or", "ada"), acl(Prefixed, "~ottla~red~or", "~ottla~red~ada")),
            (acl(Literal, OFFSETS, "*"), acl(Literal, "~ottla~red~__consumer_offsets", "*")),
        ] {
            assert_eq!(scope().stored_acl(&typed), stored);
            assert_eq!(scope().shown_acl(&stored), Some(typed));
            assert_eq!(NameScope::ROOT.shown_acl(&stored), None);
        }
        for (pattern, name) in [(Literal, "*"), (Prefixed, "~re"), (Literal, OFFSETS)] {
            assert_eq!(scope().shown_acl(&acl(pattern, name, "ada")), None);
        }
    }

    #[test]
    fn a_quota_comes_back_as_it_was_typed_in_its_scope_alone() {
        for typed in [
            QuotaEntity::User(None),
            QuotaEntity::ClientId(Some("app".into())),
            QuotaEntity::UserAndClientId(Some("ada".into()), None),
        ] {
            let stored = scope().stored_quota(&typed).unwrap();
            assert_eq!(scope().shown_quota(&typed), None);
            assert_eq!(scope().shown_quota(&stored), Some(typed));
            assert_eq!(NameScope::ROOT.shown_quota(&stored), None);
            assert_eq!(NameScope::ROOT.stored_quota(&stored), None);
        }
        assert_eq!(scope().stored_quota(&QuotaEntity::Ip(None)), None);
    }
}
