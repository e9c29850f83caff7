//! The aliases and the holds that depend on a topic. The admin API adds the dependents that features know.

use ottla_control_api::topic_configs::HOLD_GROUPS;
use ottla_format::cut::CutKeys;
use ottla_format::hold::RecordHold;
use ottla_format::owned::OwnerKeys;
use ottla_model::{ClientName, NamespaceName, ResourceType};

use super::{AclOperation, Caller, ClientTopic, Service, ServiceError, TopicKey};

/// A topic with its uses.
#[derive(Debug)]
pub struct UsedTopic {
    /// The topic, under the name that the caller has used.
    pub topic: ClientTopic,
    /// All its names in the caller's namespace, whatever the caller's rights on them.
    pub names: Vec<ClientName>,
    /// Its aliases and holds.
    pub uses: Vec<TopicUse>,
}

/// One alias or hold of a topic.
#[derive(Debug, PartialEq, Eq)]
pub struct TopicUse {
    /// Its kind.
    pub kind: TopicUseKind,
    /// `None` if the caller may not see it. A name of another namespace is `NAMESPACE/NAME`.
    pub name: Option<String>,
}

/// The kind of a [`TopicUse`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicUseKind {
    /// Another name of the topic.
    Alias,
    /// A cut that holds records.
    Cut,
    /// A transactional id that holds records.
    TransactionalId,
    /// A group in `ottla.retention.hold.groups`.
    Group,
}

impl Service {
    /// The uses of a topic. Needs DESCRIBE on it. The reader of a shared topic sees only those of its own namespace.
    pub async fn used_topic(&self, caller: &Caller, name: &str) -> Result<UsedTopic, ServiceError> {
        let found = self.describe_topics(caller, vec![TopicKey::Name(name)], false).await.pop();
        let topic = found.expect("a name has a result")?;
        let tables = self.security.store.current().await?;
        let access = self.access(caller);
        let own_name = access.scope().shown(ResourceType::Topic, topic.stored_name().as_str());
        let mut names: Vec<ClientName> = own_name.map(ClientName::from).into_iter().collect();
        let mut uses = Vec::new();
        let mut namespaces = vec![NamespaceName::of_stored(topic.stored_name().as_str())];
        for alias in tables.aliases_of(topic.id) {
            let stored = alias.name.as_str();
            names.extend(access.scope().shown(ResourceType::Topic, stored).map(ClientName::from));
            namespaces.push(NamespaceName::of_stored(stored));
            if alias.name != *topic.used_name() {
                uses.extend(self.shown_use(caller, &topic, TopicUseKind::Alias, stored));
            }
        }
        let holds = self.documents(caller).read(vec![RecordHold::all_of(topic.id)]).await?.concat();
        let now = self.context.clock.now();
        for entry in holds {
            let Some((_, holder)) = RecordHold::parse_key(&entry.key) else { continue };
            if RecordHold::decode(&entry.value).until.is_some_and(|until| until <= now) {
                continue;
            }
            if let Some(cut) = CutKeys::of_holder(holder) {
                let stored = [cut.scope, cut.name].concat();
                uses.extend(self.shown_use(caller, &topic, TopicUseKind::Cut, &stored));
            } else if let Some(OwnerKeys(id)) = OwnerKeys::of_holder(holder)
                // The hold of a namespace ends with its last alias of the topic.
                && namespaces.contains(&NamespaceName::of_stored(id))
            {
                uses.extend(self.shown_use(caller, &topic, TopicUseKind::TransactionalId, id));
            }
        }
        let groups = topic.configs.get(HOLD_GROUPS).filter(|_| !topic.is_shared());
        let groups = groups.into_iter().flat_map(|list| list.split(',')).map(str::trim);
        for group in groups.filter(|group| !group.is_empty()) {
            let stored = access.scope().stored(ResourceType::Group, group);
            uses.extend(self.shown_use(caller, &topic, TopicUseKind::Group, &stored));
        }
        Ok(UsedTopic { topic, names, uses })
    }

    /// A use as the caller sees it; `None` if the caller must not know of it.
    fn shown_use(
        &self,
        caller: &Caller,
        topic: &ClientTopic,
        kind: TopicUseKind,
        stored: &str,
    ) -> Option<TopicUse> {
        let access = self.access(caller).quiet();
        let resource = match kind {
            TopicUseKind::Alias | TopicUseKind::Cut => ResourceType::Topic,
            TopicUseKind::TransactionalId => ResourceType::TransactionalId,
            TopicUseKind::Group => ResourceType::Group,
        };
        let Some(name) = access.scope().shown(resource, stored) else {
            let (namespace, name) = NamespaceName::split(stored);
            let name = self.is_cluster_operator(caller).then(|| format!("{namespace}/{name}"));
            return (!topic.is_shared()).then_some(TopicUse { kind, name });
        };
        // Whoever may describe a topic may describe its cuts.
        let is_shown =
            kind == TopicUseKind::Cut || access.permits(AclOperation::Describe, resource, name);
        Some(TopicUse { kind, name: is_shown.then(|| name.to_owned()) })
    }
}
