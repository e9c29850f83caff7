//! Everything that depends on a topic: its aliases and holds, and the parts of features.

use std::fmt;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_model::printable;
use ottla_service::{TopicUse, TopicUseKind, UsedTopic};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::table::GET_TOPIC_DEPENDENTS;
use super::{ApiCall, ApiResult};

/// The time for which a command waits for the dependents. It works without the admin port, which may be out of reach.
const DEPENDENTS_WAIT: Duration = Duration::from_secs(5);

/// The dependents that one sentence names.
const NAMED_MAX: usize = 10;

/// Finds the dependents that a feature has, as far as the request's user may see them.
pub type DependentsFinder =
    for<'a> fn(&'a ApiCall, &'a UsedTopic) -> BoxFuture<'a, ApiResult<Vec<TopicDependent>>>;

/// One topic.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DependentsQuery {
    /// The topic's name, or that of an alias.
    pub topic: String,
}

/// Something that uses a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TopicDependent {
    /// `alias`, `cut`, `group`, `transactional id`, or the kind of a feature, such as `link`, `pipeline` or `table`.
    pub kind: String,
    /// Null if the user may not see it. A name of another namespace is `NAMESPACE/NAME`.
    pub name: Option<String>,
    /// How it uses the topic, for people.
    pub relation: String,
}

/// The dependents of a topic.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DependentList {
    /// Those of features are first.
    pub items: Vec<TopicDependent>,
}

impl TopicDependent {
    /// `relation` continues a sentence that begins with the kind and the name.
    pub fn new(kind: &str, name: Option<&str>, relation: &str) -> Self {
        Self { kind: kind.to_owned(), name: name.map(str::to_owned), relation: relation.to_owned() }
    }
}

impl fmt::Display for TopicDependent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_deref().unwrap_or("(hidden)");
        f.write_str(&printable(&format!("{} {name} {}", self.kind, self.relation)))
    }
}

impl From<&TopicUse> for TopicDependent {
    fn from(used: &TopicUse) -> Self {
        let holds = "keeps its records from retention and key compaction";
        let (kind, relation) = match used.kind {
            TopicUseKind::Alias => ("alias", "is another name of it"),
            TopicUseKind::Cut => ("cut", holds),
            TopicUseKind::TransactionalId => ("transactional id", holds),
            TopicUseKind::Group => ("group", "keeps its unconsumed records from retention"),
        };
        Self::new(kind, used.name.as_deref(), relation)
    }
}

impl DependentList {
    /// Asks the node that `admin` finds, for a few seconds.
    pub async fn ask(
        admin: impl Future<Output = Result<NodeClient, Failure>>,
        topic: &str,
    ) -> Result<Self, Failure> {
        let query = DependentsQuery { topic: topic.to_owned() };
        let asked = async { admin.await?.ask(GET_TOPIC_DEPENDENTS, &query).await };
        let answer = timeout(DEPENDENTS_WAIT, Box::pin(asked)).await;
        answer.unwrap_or_else(|_| Err(Failure::new("the admin listener does not answer")))
    }

    /// The first of them in one line; `None` without any.
    pub fn in_words(&self) -> Option<String> {
        let mut parts: Vec<String> =
            self.items.iter().take(NAMED_MAX).map(|one| one.to_string()).collect();
        if self.items.len() > NAMED_MAX {
            parts.push(format!("{} more use it", self.items.len() - NAMED_MAX));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

pub(super) async fn get_topic_dependents(
    call: &ApiCall,
    query: DependentsQuery,
) -> ApiResult<DependentList> {
    let (service, caller) = call.caller()?;
    let used = Box::pin(service.used_topic(&caller, &query.topic)).await?;
    let mut items = Vec::new();
    for find in call.shared.features.iter().filter_map(|feature| feature.topic_dependents) {
        items.extend(find(call, &used).await?);
    }
    items.extend(used.uses.iter().map(TopicDependent::from));
    Ok(DependentList { items })
}
