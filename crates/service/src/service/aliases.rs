//! Aliases: second names of topics. The resolver has the rules of their use.
//!
//! The rights on an alias give access to its topic, so only the administrator of the topic's namespace creates one.

use std::sync::Arc;

use ottla_control_api::names::NameScope;
use ottla_control_api::security::{
    AliasEntry, SecurityChange, SecurityEntry, SecurityError, SecurityKey, SecurityRefusal,
};
use ottla_model::{ClientName, NamespaceName, ResourceType, TopicId, TopicName};
use tokio::time::Instant;

use super::namespaces::namespace_named;
use super::resolver::{Resolver, is_internal};
use super::{
    Access, AclOperation, Caller, ClientTopic, DescribedConfig, Service, ServiceError,
    ServiceErrorKind as Kind, TopicKey, random_uuid,
};
use crate::configs::values::{SOURCE_DEFAULT, STRING};
use crate::limits::CHANGE_WAIT_MAX;

/// The beginning of the names of topics that Ottla or Kafka keep for themselves.
const INTERNAL_PREFIX: &str = "__";

/// An alias to create in the caller's namespace.
#[derive(Clone, Copy, Debug)]
pub struct NewAlias<'a> {
    /// Its name.
    pub name: &'a str,
    /// The name of its topic.
    pub topic: &'a str,
    /// The namespace of that topic; `None` for the caller's.
    pub topic_namespace: Option<&'a str>,
}

/// An alias as a caller sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedAlias {
    /// Its name.
    pub name: ClientName,
    /// The topic id that clients see under it.
    pub id: TopicId,
    /// The name of its topic. Only operators of the cluster see that of another namespace.
    pub topic: Option<ClientName>,
    /// That other namespace, for operators of the cluster.
    pub topic_namespace: Option<NamespaceName>,
    /// Whether the topic is of another namespace.
    pub is_read_only: bool,
}

/// The names of a topic in its own namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamesOfTopic {
    /// The name with which it was created.
    pub own: ClientName,
    /// Its aliases, at least one.
    pub aliases: Vec<ClientName>,
}

/// The configs of a topic under the name that is used. Another namespace sees only those that Kafka has too.
pub(super) fn configs_under_name(
    topic: &ClientTopic,
    mut configs: Vec<DescribedConfig>,
) -> Vec<DescribedConfig> {
    if !topic.is_alias() {
        return configs;
    }
    let mut own_name = NamespaceName::split(topic.stored_name().as_str()).1;
    if topic.is_shared() {
        configs.retain(|config| !config.name.starts_with("ottla."));
        own_name = "";
    }
    configs.push(DescribedConfig {
        name: "ottla.alias.of".into(),
        value: own_name.to_owned(),
        source: SOURCE_DEFAULT,
        inherited: None,
        name_of_brokers: None,
        value_type: STRING,
        documentation: "The topic of this alias; empty if it is of another namespace.",
    });
    configs
}

fn invalid(message: &'static str) -> ServiceError {
    ServiceError::fixed(Kind::InvalidRequest, message)
}

impl Service {
    /// Gives a topic a second name. Needs ALTER on the caller's namespace, and on the cluster for a topic of another
    /// one. An equal alias is no error.
    pub async fn create_alias(
        &self,
        caller: &Caller,
        new: NewAlias<'_>,
    ) -> Result<DescribedAlias, ServiceError> {
        let resolver = self.resolver(caller).for_namespace(AclOperation::Alter);
        let resolver = resolver.map_err(ServiceError::explained)?;
        let owner = new.topic_namespace.map_or(Ok(caller.namespace()), namespace_named)?;
        if owner != caller.namespace() && !self.is_cluster_operator(caller) {
            let message = "only an operator of the cluster shares a topic with another namespace";
            return Err(ServiceError::fixed(Kind::ClusterDenied, message));
        }
        self.check_namespaces_enabled().await?;
        let name = resolver.access.scope().topic_name(new.name)?;
        let target = NameScope::of(&owner).topic_name(new.topic)?;
        if [new.name, new.topic].iter().any(|name| name.starts_with(INTERNAL_PREFIX)) {
            return Err(invalid(
                "neither an alias nor its topic can have a name that begins with __",
            ));
        }
        super::cluster_topics::check_not_reserved(new.name)?;
        let alias = self.alias_entry(resolver, name, &target).await?;
        let audit = resolver
            .access
            .audit("CreateAlias", ResourceType::Topic, new.name)
            .with("topic", &target);
        let put = SecurityChange::Put(SecurityEntry::Alias(Arc::clone(&alias)));
        let created = self.change_one(caller, put).await.map_err(|error| match error {
            SecurityError::Refused(SecurityRefusal::NameTaken) => {
                let message = format!(
                    "a topic or another alias has the name '{}', or differs only by '.' and '_'",
                    new.name
                );
                ServiceError::new(Kind::DuplicateResource, message)
            }
            error => error.into(),
        });
        audit.finish(&created);
        self.confirmed(created).await?;
        let topic = resolver.behind(&alias).ok_or(Kind::UnknownTopic)?;
        Ok(self.described_alias(caller, topic))
    }

    /// The aliases that the caller may describe, in order of their names.
    pub async fn list_aliases(&self, caller: &Caller) -> Result<Vec<DescribedAlias>, ServiceError> {
        self.security.store.current().await?;
        let resolver = self.resolver(caller).or_namespace(AclOperation::Alter);
        resolver.refresh(false).await;
        let aliases = resolver.all_aliases(AclOperation::Describe).into_iter();
        Ok(aliases.map(|alias| self.described_alias(caller, alias)).collect())
    }

    /// Deletes an alias. Its topic stays. Needs DELETE on the alias, or ALTER on the caller's namespace.
    pub async fn delete_alias(&self, caller: &Caller, name: &str) -> Result<(), ServiceError> {
        let resolver = self.resolver(caller).or_namespace(AclOperation::Alter);
        resolver.authorize(AclOperation::Delete, name).map_err(ServiceError::explained)?;
        self.catch_up_for_change(Instant::now() + CHANGE_WAIT_MAX).await?;
        let found = resolver.granted().topic(AclOperation::Describe, TopicKey::Name(name));
        let mut deleted = match found.ok().filter(ClientTopic::is_alias) {
            Some(alias) => self.remove_alias(resolver.access, "DeleteAlias", &alias).await,
            None => Err(ServiceError::new(
                Kind::ResourceNotFound,
                format!("The alias '{name}' does not exist."),
            )),
        };
        self.confirm_deletions(vec![&mut deleted], None).await;
        deleted
    }

    /// All names of the topic that has this one, whatever the caller's rights. `None` unless the topic is of the caller's
    /// namespace, and has an alias there.
    pub fn names_of_topic(&self, caller: &Caller, name: &str) -> Option<NamesOfTopic> {
        let resolver = self.resolver(caller).granted();
        let tables = resolver.access.aliases()?;
        let named = resolver.topic(AclOperation::Describe, TopicKey::Name(name)).ok()?;
        let own = resolver.topic(AclOperation::Describe, TopicKey::Id(named.id)).ok()?;
        let aliases = tables.aliases_of(own.id).filter_map(|alias| resolver.behind(alias));
        let aliases: Vec<ClientName> = aliases.map(|alias| alias.name).collect();
        (!aliases.is_empty()).then_some(NamesOfTopic { own: own.name, aliases })
    }

    /// Removes an alias that the caller may delete.
    pub(super) async fn remove_alias(
        &self,
        access: Access<'_>,
        action: &'static str,
        alias: &ClientTopic,
    ) -> Result<(), ServiceError> {
        let audit = access.audit(action, ResourceType::Topic, alias.name.as_str());
        let audit = audit.with("alias_of", alias.stored_name());
        let removal = SecurityChange::Remove(SecurityKey::Alias(alias.used_name().clone()));
        let removed = self.change_one(access.caller(), removal).await;
        audit.finish(&removed);
        Ok(removed.map(drop)?)
    }

    /// Checks that no alias prevents the deletion of a topic, if that exists. Needs the right to delete it.
    pub async fn check_unaliased(&self, caller: &Caller, name: &str) -> Result<(), ServiceError> {
        let resolver = self.resolver(caller).or_namespace(AclOperation::Delete);
        resolver.authorize(AclOperation::Delete, name).map_err(ServiceError::explained)?;
        match resolver.granted().topic(AclOperation::Describe, TopicKey::Name(name)) {
            Ok(topic) if !topic.is_alias() => self.check_has_no_alias(resolver, &topic).await,
            _ => Ok(()),
        }
    }

    /// Refuses the deletion of a topic that its own namespace still knows under another name. After a renaming, the old
    /// name looks unused.
    pub(super) async fn check_has_no_alias(
        &self,
        resolver: Resolver<'_>,
        topic: &ClientTopic,
    ) -> Result<(), ServiceError> {
        let Some(tables) = resolver.access.aliases() else { return Ok(()) };
        if tables.aliases_of(topic.id).all(|alias| resolver.behind(alias).is_none()) {
            return Ok(());
        }
        // Another broker may have deleted them a moment ago.
        let tables = self.security.store.current().await?;
        if tables.aliases_of(topic.id).all(|alias| resolver.behind(alias).is_none()) {
            return Ok(());
        }
        let message = "the topic has an alias, which would lose its records too: delete that first (`ottla alias list`)";
        Err(ServiceError::fixed(Kind::PolicyViolation, message))
    }

    /// The alias of a topic with this name: the present one, or else a new one.
    async fn alias_entry(
        &self,
        resolver: Resolver<'_>,
        name: TopicName,
        target: &TopicName,
    ) -> Result<Arc<AliasEntry>, ServiceError> {
        let tables = self.security.store.current().await?;
        if tables.alias(target).is_some() {
            return Err(invalid("an alias cannot point to an alias: name its topic"));
        }
        self.catch_up_for_change(Instant::now() + CHANGE_WAIT_MAX).await?;
        let Some(topic) = resolver.stored_topic(target).filter(|topic| !is_internal(topic)) else {
            let shown = NamespaceName::split(target.as_str()).1;
            return Err(ServiceError::new(
                Kind::UnknownTopic,
                format!("The topic '{shown}' does not exist."),
            ));
        };
        let present = tables.alias(&name).filter(|alias| alias.topic == topic.id).cloned();
        let id = TopicId(random_uuid(self.random()).as_u128());
        Ok(present.unwrap_or_else(|| Arc::new(AliasEntry { name, id, topic: topic.id })))
    }

    fn described_alias(&self, caller: &Caller, alias: ClientTopic) -> DescribedAlias {
        let (namespace, topic) = NamespaceName::split(alias.stored_name().as_str());
        let is_read_only = alias.is_shared();
        let is_shown = !is_read_only || self.is_cluster_operator(caller);
        DescribedAlias {
            id: alias.client_id(),
            topic: is_shown.then(|| topic.into()),
            topic_namespace: (is_shown && is_read_only).then_some(namespace),
            is_read_only,
            name: alias.name,
        }
    }
}
