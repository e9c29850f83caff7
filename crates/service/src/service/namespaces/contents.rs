//! The contents of a namespace.

use ottla_control_api::TRANSACTION_PAGE;
use ottla_control_api::names::NameScope;
use ottla_control_api::security::SecuritySnapshot;
use ottla_format::owned::OwnerKeys;
use ottla_groups::limits::LIST_PAGE_GROUPS;
use ottla_model::{GroupId, NamespaceName, ResourceType, TransactionalId};

use super::{NamespaceSummary, namespace_named};
use crate::service::{AclOperation, Caller, Service, ServiceError, ServiceErrorKind as Kind};

/// Everything that the deletion of a namespace would remove. The names are those of its clients, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceContents {
    /// The namespace.
    pub summary: NamespaceSummary,
    /// Its topics.
    pub topics: Vec<String>,
    /// The partitions of those.
    pub partitions: u64,
    /// Its aliases. An operator also sees those that other namespaces have of its topics, as `NAMESPACE/ALIAS`.
    pub aliases: Vec<String>,
    /// Its groups.
    pub groups: Vec<String>,
    /// Its transactional ids, with its sources and step endpoints.
    pub transactional_ids: Vec<String>,
    /// Its stored users.
    pub users: Vec<String>,
    /// The subjects of its schemas.
    pub subjects: Vec<String>,
    /// Its Iceberg tables.
    pub tables: Vec<String>,
    /// The number of its ACLs.
    pub acls: usize,
    /// The number of its entities with quotas.
    pub quotas: usize,
    /// The number of its delegation tokens.
    pub tokens: usize,
}

impl Service {
    /// A namespace with its contents. The caller's own one needs DESCRIBE on it, and any other ALTER on the cluster.
    pub async fn describe_namespace(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<NamespaceContents, ServiceError> {
        let access = self.access(caller);
        let name = namespace_named(name)?;
        let allowed = match name == caller.namespace() {
            true => access.namespace(AclOperation::Describe),
            false => access.cluster(AclOperation::Alter),
        };
        allowed.map_err(ServiceError::explained)?;
        let entry = self.current_entry(&name).await?;
        let tables = self.security.store.current().await?;
        self.resolver(caller).refresh(true).await;
        let scope = NameScope::of(&name);
        let topics = self.resolver(caller).stored_topics().into_iter();
        let topics: Vec<_> = topics.filter_map(|topic| scope.topic(topic)).collect();
        let own_aliases = tables.aliases_in(&name).map(|alias| alias.name.as_str());
        let mut aliases = shown_names(&scope, ResourceType::Topic, own_aliases);
        for alias in topics.iter().flat_map(|topic| tables.aliases_of(topic.id)) {
            let (namespace, alias) = NamespaceName::split(alias.name.as_str());
            if namespace != name && self.is_cluster_operator(caller) {
                aliases.push(format!("{namespace}/{alias}"));
            }
        }
        let documents = self.namespace_documents(caller, &name).await?;
        let tokens = tables.tokens().filter_map(|token| scope.shown_principal(&token.owner));
        let tokens = tokens.count();
        Ok(NamespaceContents {
            summary: self.summary(&entry),
            partitions: topics.iter().map(|topic| u64::from(topic.partitions.unsigned_abs())).sum(),
            topics: topics.iter().map(|topic| topic.name.to_string()).collect(),
            aliases,
            users: shown_names(&scope, ResourceType::User, tables.users().map(|user| &**user)),
            subjects: documents.subjects,
            tables: documents.tables,
            acls: count_acls(&tables, &name),
            quotas: count_quotas(&tables, &scope),
            tokens,
            groups: self.groups_in(&name).await?,
            transactional_ids: self.transactional_ids_in(caller, &name).await?,
        })
    }

    async fn groups_in(&self, namespace: &NamespaceName) -> Result<Vec<String>, ServiceError> {
        let scope = NameScope::of(namespace);
        let mut after = (!namespace.is_default()).then(|| GroupId::from(namespace.prefix()));
        let mut names = Vec::new();
        loop {
            let page = self.context.control.groups(after, LIST_PAGE_GROUPS).await?;
            names.extend(shown_names(
                &scope,
                ResourceType::Group,
                page.iter().map(|group| group.id.as_str()),
            ));
            after = page.last().map(|last| last.id.clone());
            if !after.as_ref().is_some_and(|id| id.as_str().starts_with(namespace.prefix())) {
                return Ok(names);
            }
        }
    }

    async fn transactional_ids_in(
        &self,
        caller: &Caller,
        namespace: &NamespaceName,
    ) -> Result<Vec<String>, ServiceError> {
        let scope = NameScope::of(namespace);
        let mut after =
            (!namespace.is_default()).then(|| TransactionalId::from(namespace.prefix()));
        let heads = vec![OwnerKeys(namespace.prefix()).heads()];
        let heads = self.documents(caller).read(heads).await?.concat();
        let owners = heads.iter().filter_map(|head| Some(OwnerKeys::of_head(&head.key)?.0));
        let mut names = shown_names(&scope, ResourceType::TransactionalId, owners);
        while self.check_transactions_enabled().await != Err(Kind::TransactionsDisabled) {
            let page = self.context.control.transactions(after, false).await?;
            names.extend(shown_names(
                &scope,
                ResourceType::TransactionalId,
                page.iter().map(|known| known.id.as_str()),
            ));
            after =
                page.last().filter(|_| page.len() == TRANSACTION_PAGE).map(|last| last.id.clone());
            if !after.as_ref().is_some_and(|id| id.as_str().starts_with(namespace.prefix())) {
                break;
            }
        }
        names.sort();
        names.dedup();
        Ok(names)
    }
}

fn shown_names<'a>(
    scope: &NameScope,
    kind: ResourceType,
    stored: impl Iterator<Item = &'a str>,
) -> Vec<String> {
    stored.filter_map(|name| scope.shown(kind, name)).map(str::to_owned).collect()
}

fn count_acls(tables: &SecuritySnapshot, namespace: &NamespaceName) -> usize {
    tables
        .acls()
        .filter(|acl| NamespaceName::prefix_in(&acl.resource.name) == namespace.prefix())
        .count()
}

fn count_quotas(tables: &SecuritySnapshot, scope: &NameScope) -> usize {
    tables.quotas().filter_map(|(entity, _)| scope.shown_quota(entity)).count()
}
