//! The interface between `ottla apply` and the kinds of lists that features add to its files.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use serde::de::DeserializeOwned;
use serde_yaml_ng::{Deserializer, Mapping};

use super::lists::{DocumentKeys, ReadList};
use super::manifest::{Declared, DeclaredTopic, Manifest};
use super::plan::PlanLine;

/// The kinds that features add, in the order of their lists in an export.
pub type Resources = Arc<[&'static dyn Resource]>;

/// One kind of list: it reads entries, compares them with a cluster, and returns the changes.
#[async_trait(?Send)]
pub trait Resource: Sync {
    /// The key of its list, which is [`ResourceEntry::KEY`].
    fn key(&self) -> &'static str;

    /// The place of its changes in a plan.
    fn phase(&self) -> ResourcePhase;

    /// Gives the short spellings in an entry their one form.
    fn rewrite(&self, _entry: &mut Mapping) {}

    /// Reads its lists from a document, with [`DocumentKeys::read`].
    fn read(
        &self,
        keys: &DocumentKeys,
        document: Deserializer<'_>,
    ) -> Result<Vec<ReadList>, serde_yaml_ng::Error>;

    /// The changes from the cluster to the declared list. It is called only for a list with entries, or with `--prune`.
    async fn plan(&self, survey: ResourceSurvey<'_>) -> Result<ResourcePlan, Failure>;

    /// The same for a namespace that does not exist yet, in which no broker can check anything.
    fn plan_in_new_namespace(&self, _declared: &Declared) -> ResourcePlan {
        ResourcePlan::default()
    }

    /// Whether a declared entry creates this topic, which then needs no entry in `topics`.
    fn creates_topic(&self, _declared: &Declared, _topic: &str) -> bool {
        false
    }

    /// Whether `--prune` leaves an undeclared topic to this kind. `present` has all topics of the namespace.
    fn keeps_topic(
        &self,
        _declared: &Declared,
        _topic: &str,
        _present: &BTreeMap<String, DeclaredTopic>,
    ) -> bool {
        false
    }

    /// Whether the files declare the writer of mirrors that has this name. `--prune` then keeps its former mirrors.
    fn declares_mirror_writer(&self, _declared: &Declared, _writer: &str) -> bool {
        false
    }

    /// Whether the namespace with the topics of this manifest may have entries. Otherwise an export asks for none.
    fn may_have_entries(&self, _manifest: &Manifest) -> bool {
        true
    }

    /// Adds the entries of the client's namespace to a manifest, with [`Manifest::set_list`].
    async fn export(&self, admin: NodeClient, manifest: &mut Manifest) -> Result<(), Failure>;

    /// Whether an export that has failed in this way deserves a warning.
    async fn is_missed(
        &self,
        _client: &mut ClusterClient,
        _manifest: &Manifest,
        _failure: &Failure,
    ) -> Result<bool, Failure> {
        Ok(true)
    }
}

/// The place of a kind's changes among those of topics, users, ACLs, quotas and schemas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourcePhase {
    /// The kind belongs to the whole cluster, and may write topics. It is added after the new topics and ACLs, and deleted before
    /// the old ones. Its list stands only at the top of a file.
    AmongTopics,
    /// The kind needs topics and aliases. It is deleted before all their changes, and added after them. Each namespace has a list.
    AroundTopics,
}

/// An entry as a file spells it.
pub trait ResourceEntry: DeserializeOwned + 'static {
    /// The key of its list.
    const KEY: &'static str;

    /// The checked form, which [`Declared::list`] returns.
    type Declared: Any;

    /// Its name, which no other entry of its namespace may have.
    fn name(&self) -> &str;

    /// Checks it. The files that it names are relative to `directory`.
    fn declared(self, directory: &Path) -> Result<Self::Declared, String>;
}

/// The sources of a kind's plan. Both clients are within the namespace of the lists.
pub struct ResourceSurvey<'a> {
    /// A broker.
    pub client: &'a mut ClusterClient,
    /// An admin listener.
    pub admin: &'a NodeClient,
    /// The lists of the namespace.
    pub declared: &'a Declared,
    /// Whether the plan deletes what is not declared.
    pub prunes: bool,
    /// False if the cluster is known to have every declared topic.
    pub may_lack_topics: bool,
}

/// The changes of one kind in one namespace.
#[derive(Default)]
pub struct ResourcePlan {
    /// Creations and updates, in their order.
    pub additions: Vec<Box<dyn ResourceChange>>,
    /// Deletions, in their order.
    pub deletions: Vec<Box<dyn ResourceChange>>,
    /// The reasons why the files cannot be applied.
    pub errors: Vec<String>,
    /// Remarks for the user.
    pub notes: Vec<String>,
    /// The topics that are going to be mirrors. The plan leaves their entries alone.
    pub pending_mirrors: BTreeSet<String>,
    /// The name of an entry that begins to copy schemas with their ids. The plan then refuses new schemas.
    pub schema_importer: Option<String>,
}

/// One change of a [`ResourcePlan`].
#[async_trait(?Send)]
pub trait ResourceChange {
    /// Its lines in a plan.
    fn lines(&self) -> Vec<PlanLine>;

    /// Whether it creates this topic. An alias of the topic then follows it.
    fn creates_topic(&self, _topic: &str) -> bool {
        false
    }

    /// Makes the change. `admin` is within its namespace.
    async fn run(&self, admin: &NodeClient) -> Result<(), Failure>;
}
