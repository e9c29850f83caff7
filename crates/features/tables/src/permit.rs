//! Decides whether a table may read its topic now: by the rights of its owner, and by the room of its namespace.
//!
//! A namespace at its `stored.bytes` cannot produce, but its tables continue. Otherwise a table's hold would keep the topic from
//! being trimmed, and the namespace could never get below its limit. A table can be far larger than its records, though. So
//! the tables stop when their files alone are far beyond the limit, which no trim could cure.

use std::collections::BTreeMap;

use ottla_control_api::topic_configs::TopicWork;
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{TypedCalls as _, queries};
use ottla_model::{NamespaceName, human_bytes};
use ottla_service::{ActingOwner, ServiceErrorKind};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{PERMIT_INTERVAL, TABLE_OVERSHOOT_BYTES_MIN};
use crate::node::TableNode;

/// The client id of a table's owner, for quotas.
const CLIENT_ID: &str = "ottla-table";

/// Why a table reads nothing now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The reason is its failure.
    Denied(String),
    /// The node has not loaded the users and ACLs yet.
    Unknown,
}

/// The size of the tables of each namespace with a limit, as of a recent query.
#[derive(Default)]
pub struct RecentTableBytes(Mutex<BTreeMap<NamespaceName, (Instant, u64)>>);

/// The size of a namespace's tables at which they stop.
fn table_bytes_max(limit: u64) -> u64 {
    limit.saturating_add(limit.max(TABLE_OVERSHOOT_BYTES_MIN))
}

impl TableNode {
    /// The owner as which the table of a topic reads now; `None` for a table from before tables had owners.
    pub fn owner(&self, topic: &TopicInfo) -> Result<Option<ActingOwner>, Refusal> {
        let owner = self.parts.authority.owner_of(TopicWork::Table, topic, CLIENT_ID);
        owner.map_err(|error| match error.kind {
            ServiceErrorKind::TimedOut => Refusal::Unknown,
            _ => Refusal::Denied(error.to_string()),
        })
    }

    /// Checks the owner and the room of the namespace.
    pub async fn permit(&self, topic: &TopicInfo) -> Result<(), Refusal> {
        self.owner(topic)?;
        let namespace = NamespaceName::of_stored(topic.name.as_str());
        let Some(limit) = self.parts.authority.stored_bytes_limit(&namespace) else {
            return Ok(());
        };
        let max = table_bytes_max(limit);
        if self.table_bytes(&namespace).await < max {
            return Ok(());
        }
        Err(Refusal::Denied(format!(
            "the tables of namespace {namespace} have more than {}, far beyond its limit stored.bytes={limit}: drop \
             tables, let rows expire with ottla.iceberg.retention.ms, or ask the cluster's operator to raise the limit",
            human_bytes(max)
        )))
    }

    /// The last known size stays while the leader does not answer.
    async fn table_bytes(&self, namespace: &NamespaceName) -> u64 {
        let known = self.table_bytes.0.lock().get(namespace).copied();
        if let Some((_, bytes)) = known.filter(|(at, _)| at.elapsed() < PERMIT_INTERVAL) {
            return bytes;
        }
        let query = queries::storage_charges(Some(vec![namespace.as_str().into()]));
        let bytes = match self.parts.control.ask(query).await {
            Ok(charges) => charges.get(namespace.as_str()).map_or(0, |own| own.table_bytes),
            Err(_) => known.map_or(0, |(_, bytes)| bytes),
        };
        let mut recent = self.table_bytes.0.lock();
        recent.retain(|_, (at, _)| at.elapsed() < PERMIT_INTERVAL * 100);
        recent.insert(namespace.clone(), (Instant::now(), bytes));
        bytes
    }
}
