//! A broker learns nothing of a namespace before it knows that its namesake is deleted.
//!
//! Namespaces arrive by the watch of the security tables, which can fall behind the view and the queries. Stored names
//! do not tell a namespace from an earlier one of its name. So the topics of namespaces, and results with their names,
//! wait here until the tables are as new. The caller's next check then finds that its namespace has ended.
//!
//! Commands need no wait: their envelopes name the namespace, and the state machine checks it.
//!
//! A broker that knows no namespace serves no tenant, and waits for nothing.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::security::SecurityStore;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_format::command::{CommandBody, DocumentRange};
use ottla_model::{AppliedIndex, NamespaceName};

/// A control plane whose results about namespaces wait for the broker's security tables.
pub(crate) struct NamespaceOrder {
    pub inner: Arc<dyn ControlPlane>,
    pub tables: SecurityStore,
}

struct OrderedWatch {
    inner: Box<dyn Watch>,
    tables: SecurityStore,
    /// The event that waits for the tables. A cancelled call leaves it here.
    next: Option<WatchEvent>,
}

#[async_trait]
impl ControlPlane for NamespaceOrder {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.inner.propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let is_of_tenants = may_show_tenants(&query);
        let result = self.inner.query(query).await?;
        if is_of_tenants && has_namespaces(&self.tables) {
            self.tables.current().await?;
        }
        Ok(result)
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        let inner = self.inner.watch(start);
        Box::new(OrderedWatch { inner, tables: self.tables.clone(), next: None })
    }

    fn stager(&self) -> Option<Arc<dyn ottla_control_api::FlushStager>> {
        self.inner.stager()
    }
}

#[async_trait]
impl Watch for OrderedWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        if self.next.is_none() {
            self.next = self.inner.next().await;
        }
        let awaited = self.next.as_ref().and_then(entry_with_tenant_topics);
        if let Some(index) = awaited.filter(|_| has_namespaces(&self.tables)) {
            self.tables.reached(index).await;
        }
        self.next.take()
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.inner.change_interest(change);
    }
}

fn has_namespaces(tables: &SecurityStore) -> bool {
    tables.snapshot().is_some_and(|tables| tables.has_namespaces())
}

fn is_of_tenant(stored: &str) -> bool {
    !NamespaceName::prefix_in(stored).is_empty()
}

/// The last log entry of an event that has a topic of a namespace.
fn entry_with_tenant_topics(event: &WatchEvent) -> Option<AppliedIndex> {
    match event {
        WatchEvent::Reset(view) => view
            .topics
            .iter()
            .any(|topic| is_of_tenant(topic.name.as_str()))
            .then_some(view.applied),
        WatchEvent::Changes { applied, changes } => {
            let is_tenant_topic = |change: &Change| match change {
                Change::Topic(topic) => is_of_tenant(topic.name.as_str()),
                _ => false,
            };
            changes.iter().any(is_tenant_topic).then_some(*applied)
        }
        WatchEvent::Security(_) | WatchEvent::Offsets(_) => None,
    }
}

/// Whether a query finds data of a namespace by name, or in a list. A topic's id belongs to one namespace for ever.
fn may_show_tenants(query: &Query) -> bool {
    match query {
        Query::Group(group)
        | Query::GroupMetadata(group)
        | Query::PendingOffsets(group)
        | Query::ShareProgress(group, _)
        | Query::GroupOffsets { group, .. }
        | Query::GroupOffsetPage { group, .. } => is_of_tenant(group.as_str()),
        Query::Transaction(id) => is_of_tenant(id.as_str()),
        // A stored name may be any part of a key.
        Query::Documents(reads) => reads.iter().any(|read| match &read.range {
            DocumentRange::Key(key) => {
                key.match_indices('~').any(|(start, _)| is_of_tenant(&key[start..]))
            }
            DocumentRange::Prefix(_) => true,
        }),
        Query::Groups { .. }
        | Query::GroupsWithMembers { .. }
        | Query::OffsetsTopic(_)
        | Query::Transactions { .. }
        | Query::SurveyTopics(..)
        | Query::SurveyGroups(..)
        | Query::TopicStorage { .. }
        | Query::Jobs
        | Query::MetadataReport
        | Query::NamespaceUsage => true,
        _ => false,
    }
}
