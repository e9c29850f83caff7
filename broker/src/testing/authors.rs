//! I-FENCE in every test of a broker: each of its commands carries its epoch.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_format::command::{CommandBody, CommandKind as Kind};
use ottla_format::feature_level::ENVELOPES_FROM;

/// The kinds that name their broker, or register it.
const WITH_AUTHOR: [Kind; 20] = [
    Kind::FromBroker,
    Kind::RegisterBroker,
    Kind::FenceBroker,
    Kind::DrainBroker,
    Kind::UndrainBroker,
    Kind::StepAside,
    Kind::StepBackIn,
    Kind::CommitObjects,
    Kind::AbandonObject,
    Kind::CommitInline,
    Kind::CommitUpload,
    Kind::AllocateProducerIds,
    Kind::SkipSequences,
    Kind::TakeGroup,
    Kind::PutGroup,
    Kind::CommitOffsets,
    Kind::CommitPendingOffsets,
    Kind::DeleteOffsets,
    Kind::DeleteGroup,
    Kind::ChangeDeliveries,
];

pub struct AuthorsChecked {
    pub inner: Arc<dyn ControlPlane>,
    /// The cluster's level when the broker starts.
    pub level: ottla_model::FeatureLevel,
}

#[async_trait]
impl ControlPlane for AuthorsChecked {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let has_author = WITH_AUTHOR.contains(&command.kind());
        assert!(has_author || self.level < ENVELOPES_FROM, "no epoch in {command:?}");
        self.inner.propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.inner.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.inner.watch(start)
    }
}
