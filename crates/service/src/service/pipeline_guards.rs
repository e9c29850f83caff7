//! The state of a pipeline that only its own operations may change.
//!
//! An engine works with its owner's rights on whatever it finds in its documents and its state topic. WRITE on the
//! transactional id only allows a pause, and WRITE on the state topic a retry. So the generic operations on documents,
//! transactions and topics refuse that state.

use std::collections::BTreeMap;

use ottla_control_api::view::TopicInfo;
use ottla_format::owned::{OwnedChange, PIPELINE_KIND, PipelineNames};
use ottla_model::{NamespaceName, TopicName, TransactionalId};

use super::{Service, ServiceError, ServiceErrorKind as Kind};

const USE_COMMANDS: &str = "the documents of a pipeline change only through its commands: \
                            see `ottla apply` and `ottla pipeline`";

/// Whether a topic could have the instances of a pipeline, by its stored name.
pub(super) fn may_be_pipeline_state(topic: &TopicName) -> bool {
    PipelineNames::of_state_topic(NamespaceName::split(topic.as_str()).1).is_some()
}

impl Service {
    /// Whether a transactional id has the documents of a pipeline. Only an id of that form costs a query.
    pub(super) async fn is_pipeline(&self, id: &TransactionalId) -> Result<bool, ServiceError> {
        if PipelineNames::of_transactional_id(NamespaceName::split(id.as_str()).1).is_none() {
            return Ok(false);
        }
        Ok(*Box::pin(self.owned_kind(id)).await? == *PIPELINE_KIND)
    }

    /// Whether a topic has the instances of a pipeline.
    pub(super) async fn is_pipeline_state(&self, topic: &TopicName) -> Result<bool, ServiceError> {
        let (namespace, name) = NamespaceName::split(topic.as_str());
        let Some(pipeline) = PipelineNames::of_state_topic(name) else {
            return Ok(false);
        };
        let id = format!("{}{}", namespace.prefix(), pipeline.transactional_id());
        self.is_pipeline(&TransactionalId::from(&*id)).await
    }

    /// Refuses a client's change that would make or alter the documents of a pipeline.
    ///
    /// A pipeline that is created after this check has a version which the change does not expect.
    pub(super) async fn check_client_change(
        &self,
        id: &TransactionalId,
        change: &OwnedChange,
    ) -> Result<(), ServiceError> {
        if *change.kind == *PIPELINE_KIND {
            return Err(ServiceError::fixed(Kind::PolicyViolation, USE_COMMANDS));
        }
        self.check_is_no_pipeline(id).await
    }

    pub(super) async fn check_is_no_pipeline(
        &self,
        id: &TransactionalId,
    ) -> Result<(), ServiceError> {
        match self.is_pipeline(id).await? {
            true => Err(ServiceError::fixed(Kind::PolicyViolation, USE_COMMANDS)),
            false => Ok(()),
        }
    }

    /// Refuses a `cleanup.policy` that would delete the instances of a pipeline. A hold cannot keep them, because it
    /// would also stop their key compaction.
    pub(super) async fn check_pipeline_state(
        &self,
        topic: &TopicInfo,
        after: &BTreeMap<String, String>,
    ) -> Result<(), ServiceError> {
        const POLICY: &str = "cleanup.policy";
        let policy = after.get(POLICY);
        if policy == topic.configs.get(POLICY)
            || policy.is_some_and(|policy| policy.trim() == "compact")
            || !self.is_pipeline_state(&topic.name).await?
        {
            return Ok(());
        }
        let message = "the topic has the instances of a pipeline, so its cleanup.policy must stay compact; \
                       see `ottla pipeline discard` and `ottla pipeline delete`";
        Err(ServiceError::fixed(Kind::PolicyViolation, message))
    }
}
