//! The broker's part in `__ottla_events` and `__ottla_metrics`: it reserves their names, and writes the metrics.
//!
//! Both count as internal, so no client writes, grows, trims or deletes them. The state machine writes the events.

use bytes::Bytes;
use ottla_control_api::{ClusterTopic, OpError, TopicCommands as _};
use ottla_env::compiled_once;
use ottla_format::command::{CreateTopic, CreateTopicRefusal};
use ottla_model::{NamespaceName, TopicId};
use tokio::time::Instant;

use super::{AclOperation, Caller, Service, ServiceError, ServiceErrorKind as Kind, TopicKey};
use crate::configs::topic::has_level;
use crate::late_requests::deadlines::retry;
use crate::limits::CHANGE_WAIT_MAX;

/// Refuses a client's name for a new topic or alias that readers would take for the cluster's own.
pub(super) fn check_not_reserved(typed: &str) -> Result<(), ServiceError> {
    let Some(topic) = ClusterTopic::reserving(typed) else { return Ok(()) };
    let switch = match topic {
        ClusterTopic::Events => "the broker config ottla.events.enable=true",
        ClusterTopic::Metrics => "the setting monitoring.metrics_topic_interval",
    };
    let name = topic.name();
    let message = format!("Only the cluster creates '{name}': turn it on with {switch}.");
    Err(ServiceError::new(Kind::InvalidTopic, message))
}

impl Service {
    /// The namespaces that have readers: `default`, and all others that are not being deleted.
    pub fn open_namespaces(&self) -> Vec<NamespaceName> {
        let mut open = vec![NamespaceName::default_namespace()];
        if let Some(snapshot) = self.security().store.snapshot() {
            let tenants = snapshot
                .namespaces()
                .filter(|entry| !entry.is_deleting && !entry.name.is_default());
            open.extend(tenants.map(|entry| entry.name.clone()));
        }
        open
    }

    /// Whether this broker drains, has stepped aside, or is not registered.
    pub fn is_drained(&self) -> bool {
        let own = self.context.options.node_id;
        let brokers = self.context.view.brokers();
        !brokers.iter().any(|broker| broker.author.broker == own && !broker.draining)
    }

    /// Stores batches in order in a namespace's `__ottla_metrics`. Creates that topic if it is missing.
    ///
    /// # Errors
    /// The first failure. Later batches are not sent.
    #[compiled_once]
    pub async fn write_metrics(
        &self,
        namespace: &NamespaceName,
        batches: Vec<Bytes>,
    ) -> Result<(), ServiceError> {
        let own = self.without_acls();
        let caller = own.own_caller("ottla-metrics");
        let caller = Caller { principal: caller.principal.within(namespace), ..caller };
        let topic = own.metrics_topic(&caller, namespace).await?;
        if !ClusterTopic::has_id(topic) {
            let message = "a topic from an earlier release has the name __ottla_metrics: delete it";
            return Err(ServiceError::fixed(Kind::TopicExists, message));
        }
        for bytes in batches {
            let batch = super::AddressedBatch { topic: TopicKey::Id(topic), partition: 0, bytes };
            own.produce_own(&caller, batch).await?;
        }
        Ok(())
    }

    async fn metrics_topic(
        &self,
        caller: &Caller,
        namespace: &NamespaceName,
    ) -> Result<TopicId, ServiceError> {
        let context = &*self.context;
        let resolver = self.resolver(caller);
        let key = TopicKey::Name(ClusterTopic::Metrics.name());
        if let Ok(topic) = resolver.topic(AclOperation::Write, key) {
            return Ok(topic.id);
        }
        if !has_level(context, ClusterTopic::LEVEL).await? {
            let message = "this needs a higher feature level: run `ottla cluster upgrade finalize`";
            return Err(ServiceError::fixed(Kind::Unsupported, message));
        }
        let command = CreateTopic {
            id: ClusterTopic::new_id(context.random.u128()),
            name: ClusterTopic::Metrics.stored_name(namespace),
            partitions: 1,
            replication_factor: 1,
            configs: ClusterTopic::Metrics.configs(),
        };
        let control = self.control_for(caller);
        let deadline = Instant::now() + CHANGE_WAIT_MAX;
        let create = || control.create_topic(command.clone());
        let id = match retry(&context.random, deadline, create).await {
            Ok(id) | Err(OpError::Refused(CreateTopicRefusal::Exists(id))) => id,
            Err(OpError::Refused(refusal)) => return Err(refusal.into()),
            Err(OpError::Call(error)) => return Err(error.into()),
        };
        resolver.catch_up(true).await;
        Ok(id)
    }
}
