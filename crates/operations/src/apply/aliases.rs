//! Aliases in a manifest, and their changes in one namespace.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::namespaces::AliasRow;
pub use ottla_client::topics::ALIAS_OF_CONFIG;
use ottla_client::topics::{TopicPlacement, configs};
use ottla_model::{NamespaceName, TopicName};
use serde::{Deserialize, Serialize};

use super::manifest::Declared;
use super::plan::PlanLine;

const IS_AN_ALIAS: &str = "is an alias itself; name its topic";

/// An alias.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredAlias {
    pub name: String,
    pub topic: String,
    /// The namespace of a shared topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// One change of an alias.
#[derive(Debug, PartialEq, Eq)]
pub enum AliasStep {
    Create(DeclaredAlias),
    Delete(String),
}

/// The changes of the aliases in one namespace.
#[derive(Debug, Default)]
pub struct AliasChanges {
    pub deletions: Vec<AliasStep>,
    pub additions: Vec<AliasStep>,
    pub errors: Vec<String>,
}

impl DeclaredAlias {
    /// Checks its names.
    pub fn checked(self) -> Result<Self, String> {
        TopicName::new(&self.name).map_err(|error| format!("name: {error}"))?;
        TopicName::new(&self.topic).map_err(|error| format!("topic: {error}"))?;
        let from = self.from.as_deref().map(NamespaceName::new).transpose();
        from.map_err(|error| format!("from: {error}"))?;
        Ok(self)
    }

    /// The entry of a present alias. `None`: its topic is hidden, so only an operator can declare it.
    pub fn of_row(row: AliasRow) -> Option<Self> {
        Some(Self { name: row.name, topic: row.topic?, from: row.from })
    }

    fn target(&self) -> String {
        match &self.from {
            Some(from) => format!("topic {} in namespace {from}", self.topic),
            None => format!("topic {}", self.topic),
        }
    }
}

impl AliasChanges {
    /// Compares the declared aliases of `namespace` with the present ones.
    pub fn new(
        declared: &Declared,
        namespace: &NamespaceName,
        present: Vec<AliasRow>,
        prunes: bool,
    ) -> Self {
        let mut changes = Self::default();
        let Some(wanted) = &declared.aliases else { return changes };
        let present = present.into_iter().map(|row| (row.name.clone(), DeclaredAlias::of_row(row)));
        let mut present: BTreeMap<String, Option<DeclaredAlias>> = present.collect();
        let present_names: BTreeSet<String> = present.keys().cloned().collect();
        let is_alias = |name: &String| {
            wanted.contains_key(name) || (present_names.contains(name) && !declared.has_topic(name))
        };
        for (name, alias) in wanted {
            let mut alias = alias.clone();
            alias.from.take_if(|from| *from == namespace.as_str());
            if alias.from.is_none() && is_alias(&alias.topic) {
                changes.errors.push(format!("alias {name}: {} {IS_AN_ALIAS}", alias.topic));
                continue;
            }
            let prunes_topics = prunes && alias.from.is_none() && declared.topics.is_some();
            if prunes_topics && !declared.creates_topic(&alias.topic) {
                let target = alias.target();
                changes.errors.push(format!(
                    "alias {name} needs {target}; declare it, or --prune deletes it"
                ));
            }
            match present.remove(name) {
                None => {}
                Some(None) => continue,
                Some(Some(old)) if old == alias => continue,
                Some(Some(_)) if prunes => changes.deletions.push(AliasStep::Delete(name.clone())),
                Some(Some(old)) => changes.errors.push(format!(
                    "alias {name} names {}; delete it first, or pass --prune",
                    old.target()
                )),
            }
            changes.additions.push(AliasStep::Create(alias));
        }
        let others = present.into_values().flatten().filter(|_| prunes);
        changes.deletions.extend(others.map(|old| AliasStep::Delete(old.name)));
        changes
    }
}

impl AliasStep {
    /// Whether it shares a topic of another namespace.
    pub fn shares_a_topic(&self) -> bool {
        matches!(self, Self::Create(alias) if alias.from.is_some())
    }

    /// The reason why a new alias would lack its topic in another namespace. `declared` has all files.
    pub async fn missing_shared_topic(
        &self,
        client: &ClusterClient,
        declared: &Declared,
        prunes: bool,
    ) -> Option<String> {
        let Self::Create(alias) = self else { return None };
        let owner = NamespaceName::new(alias.from.as_ref()?).ok()?;
        let of_command = client.context().security.namespace.name().cloned().unwrap_or_default();
        let entry = declared.namespaces.as_ref().map(|namespaces| namespaces.get(&owner));
        let lists = match owner == of_command {
            true => Some(declared),
            false => entry.flatten().map(|namespace| &namespace.contents),
        };
        if lists.is_some_and(|lists| lists.has_topic(&alias.topic)) {
            return None;
        }
        let needs = format!("alias {} needs {}", alias.name, alias.target());
        let is_pruned = match lists {
            Some(lists) => lists.topics.is_some() && !lists.creates_topic(&alias.topic),
            None => entry.is_some(),
        };
        if prunes && is_pruned {
            return Some(format!("{needs}; declare it, or --prune deletes it"));
        }
        let found = async {
            let mut inside = client.within(&owner).await?;
            TopicPlacement::read(&mut inside, &alias.topic).await?;
            match configs(&mut inside, &alias.topic).await?.contains_key(ALIAS_OF_CONFIG) {
                true => Err(Failure::new(format!("it {IS_AN_ALIAS}"))),
                false => Ok(()),
            }
        };
        Box::pin(found).await.err().map(|reason| format!("{needs}: {reason}"))
    }

    /// Its line in a plan.
    pub fn line(&self) -> PlanLine {
        let line = |action, name: &String, detail| PlanLine {
            action,
            kind: "alias",
            name: name.clone(),
            detail,
        };
        match self {
            Self::Create(alias) => line("create", &alias.name, format!("of {}", alias.target())),
            Self::Delete(name) => line("delete", name, "its topic stays".to_owned()),
        }
    }

    /// Makes the change. `admin` is within the alias's namespace.
    pub async fn run(&self, admin: &NodeClient) -> Result<(), Failure> {
        match self {
            Self::Create(DeclaredAlias { name, topic, from }) => {
                admin.create_alias(name, topic, from.as_deref()).await.map(drop)
            }
            Self::Delete(name) => admin.delete_alias(name).await,
        }
    }
}
