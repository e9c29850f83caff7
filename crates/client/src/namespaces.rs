//! Namespaces and aliases as the admin listener sends them, and the requests about them.

use std::collections::BTreeMap;

use hyper::Method;
use ottla_env::compiled_once;
use ottla_model::{NamespaceName, counted};
use ottla_monitor::observer::NamespaceFigures;
use schemars::JsonSchema;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::admin::NodeClient;
use crate::failure::Failure;
use crate::http::percent_encoded;
use crate::limits::{API_PAGE_ITEMS, NAMESPACE_DELETION_WITHIN};

/// A namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamespaceRow {
    /// Its name.
    pub name: String,
    /// The cluster id that its clients see. A later namespace of this name has another.
    pub cluster_id: String,
    /// Whether its deletion has begun.
    pub is_deleting: bool,
    /// Its limits by name.
    pub limits: BTreeMap<String, String>,
}

/// The things of one kind in a namespace.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CountedNames {
    /// Their number.
    pub count: usize,
    /// The first thousand names.
    pub names: Vec<String>,
}

/// A namespace with its contents.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamespaceInventory {
    /// The namespace.
    #[serde(flatten)]
    pub namespace: NamespaceRow,
    /// Its topics.
    pub topics: CountedNames,
    /// The number of their partitions.
    pub partitions: u64,
    /// Its aliases.
    pub aliases: CountedNames,
    /// Its groups.
    pub groups: CountedNames,
    /// Its transactional ids.
    pub transactional_ids: CountedNames,
    /// Its users with a password.
    pub users: CountedNames,
    /// Its subjects in the schema registry.
    pub subjects: CountedNames,
    /// Its Iceberg tables.
    pub tables: CountedNames,
    /// The number of its ACLs.
    pub acls: usize,
    /// The number of its quotas.
    pub quotas: usize,
    /// The number of its delegation tokens.
    pub tokens: usize,
    /// The use of its limits, and its cost. Not set until the leader has observed it.
    pub figures: Option<NamespaceFigures>,
}

/// A second name of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AliasRow {
    /// The alias.
    pub name: String,
    /// The topic id that clients see under this name.
    pub id: String,
    /// The topic's own name. Only an operator of the cluster sees that of a shared topic.
    pub topic: Option<String>,
    /// The namespace of a shared topic, likewise.
    pub from: Option<String>,
    /// Whether the topic is another namespace's.
    pub is_read_only: bool,
}

#[derive(Deserialize)]
struct ItemPage<T> {
    items: Vec<T>,
}

impl NamespaceInventory {
    /// The contents in words, such as `2 topics, 6 partitions, 1 user`.
    pub fn in_words(&self) -> String {
        let counts = [
            (self.topics.count as u64, "topic"),
            (self.partitions, "partition"),
            (self.aliases.count as u64, "alias name"),
            (self.groups.count as u64, "group"),
            (self.transactional_ids.count as u64, "transactional id"),
            (self.users.count as u64, "user"),
            (self.subjects.count as u64, "subject"),
            (self.tables.count as u64, "table"),
            (self.acls as u64, "ACL"),
            (self.quotas as u64, "quota"),
            (self.tokens as u64, "delegation token"),
        ];
        let present = counts.into_iter().filter(|(count, _)| *count > 0);
        let words: Vec<String> = present.map(|(count, noun)| counted(count, noun)).collect();
        if words.is_empty() { "nothing".to_owned() } else { words.join(", ") }
    }
}

impl NodeClient {
    /// The namespaces that the user may see. Only an operator of the cluster gets `default`.
    pub async fn namespaces(&self) -> Result<Vec<NamespaceRow>, Failure> {
        self.all_pages("/v1/namespaces").await
    }

    /// A namespace with its contents.
    #[compiled_once]
    pub async fn namespace(&self, name: &NamespaceName) -> Result<NamespaceInventory, Failure> {
        self.get(&format!("/v1/namespace?name={name}")).await
    }

    /// Creates a namespace.
    pub async fn create_namespace(
        &self,
        name: &NamespaceName,
        limits: &BTreeMap<String, String>,
    ) -> Result<NamespaceRow, Failure> {
        self.post("/v1/namespace", &json!({"name": name.as_str(), "limits": limits})).await
    }

    /// Sets limits of a namespace, and removes those without a value.
    #[compiled_once]
    pub async fn alter_namespace(
        &self,
        name: &NamespaceName,
        limits: &BTreeMap<String, Option<String>>,
    ) -> Result<NamespaceRow, Failure> {
        let body = json!({"name": name.as_str(), "limits": limits});
        self.call(Method::PUT, "/v1/namespace", body.to_string()).await
    }

    /// Deletes a namespace with its contents, and no later one of its name.
    pub async fn delete_namespace(&self, namespace: &NamespaceRow) -> Result<(), Failure> {
        let name = percent_encoded(&namespace.name);
        let id = percent_encoded(&namespace.cluster_id);
        let path = format!("/v1/namespace?name={name}&clusterId={id}");
        let patient = self.clone().waiting_up_to(NAMESPACE_DELETION_WITHIN);
        patient.delete::<IgnoredAny>(&path).await.map(drop)
    }

    /// The aliases that the user may see.
    pub async fn aliases(&self) -> Result<Vec<AliasRow>, Failure> {
        self.all_pages("/v1/aliases").await
    }

    /// Gives a topic a second name. `from` is the topic's namespace, if that is another one.
    pub async fn create_alias(
        &self,
        name: &str,
        topic: &str,
        from: Option<&str>,
    ) -> Result<AliasRow, Failure> {
        self.post("/v1/alias", &json!({"name": name, "topic": topic, "from": from})).await
    }

    /// Deletes an alias. Its topic stays.
    pub async fn delete_alias(&self, name: &str) -> Result<(), Failure> {
        let path = format!("/v1/alias?name={}", percent_encoded(name));
        self.delete::<IgnoredAny>(&path).await.map(drop)
    }

    /// Fails unless the node acts within this client's namespace. An earlier release would ignore it.
    #[compiled_once]
    pub async fn confirm_namespace(&self) -> Result<(), Failure> {
        let Some(wanted) = self.namespace.as_ref().filter(|name| !name.is_default()) else {
            return Ok(());
        };
        let session: serde_json::Value = self.get("/v1/session").await?;
        if session["namespace"] == wanted.as_str() {
            return Ok(());
        }
        Err(Failure::new(format!("{} knows no namespaces; upgrade the node", self.address)))
    }

    /// The items of a list of the API, from all its pages.
    pub async fn all_pages<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, Failure> {
        let mut items = Vec::new();
        loop {
            let query = format!("{path}?skip={}&limit={API_PAGE_ITEMS}", items.len());
            let page: ItemPage<T> = self.get(&query).await?;
            let is_last = page.items.len() < API_PAGE_ITEMS;
            items.extend(page.items);
            if is_last {
                return Ok(items);
            }
        }
    }
}
