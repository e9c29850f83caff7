//! The members of Streams groups (KIP-1071).
//!
//! As in Kafka, a member needs READ on its group, and DESCRIBE on every topic of the topology with which it joins.

use std::time::Duration;

use ottla_env::compiled_once;
use ottla_format::feature_level::STREAMS_GROUPS_FROM;
use ottla_groups::GroupError;
use ottla_groups::streams::topology::{StreamsTopology, TopologyError};
use ottla_groups::streams::{
    StreamsGroupOptions, StreamsHeartbeat, StreamsLeave, StreamsProgress, StreamsStatusKind,
};
use ottla_model::{ClientName, GroupId};

use super::GroupService;
use crate::client_errors::{ClientErrorKey, ErrorPersistence, ErrorResource};
use crate::configs::topic::has_level;
use crate::service::{AclOperation, ServiceError, ServiceErrorKind as Kind};

impl GroupService<'_> {
    /// Joins a Streams group, or renews the session in it. Returns the member's progress when it is stored, and the
    /// options of the group. Missing internal topics are created on behalf of the caller.
    #[compiled_once]
    pub async fn streams_heartbeat(
        self,
        name: ClientName,
        heartbeat: StreamsHeartbeat,
    ) -> Result<(StreamsProgress, StreamsGroupOptions), ServiceError> {
        let group = self.streams_group(name.clone()).await?;
        if let Some(topology) = &heartbeat.topology {
            self.admit_topics(topology)?;
            topology.validate().map_err(refused_topology)?;
        }
        let progress = self.paid_coordinator().streams_heartbeat(&group, heartbeat).await;
        let mut progress = progress.map_err(|error| explained(&name, error))?;
        let options = self.coordinator.streams_options(&group);
        self.attend_to_topics(&group, &mut progress, options.heartbeat_interval).await;
        Ok((progress, options))
    }

    /// Creates missing internal topics. Tells the member and the operators why its group is not ready.
    async fn attend_to_topics(
        self,
        group: &GroupId,
        progress: &mut StreamsProgress,
        heartbeat_interval: Duration,
    ) {
        let status = progress.statuses.iter_mut().find(|status| is_about_topics(status.kind));
        let Some((service, status)) = self.service.zip(status) else { return };
        let caller = self.caller();
        let missing = std::mem::take(&mut progress.missing_topics);
        let mut failure = None;
        if !missing.is_empty() {
            let creation =
                service.create_internal_topics(caller, group, &missing, heartbeat_interval);
            failure = Box::pin(creation).await.map(|reason| format!("Creation failed: {reason}."));
        }
        let key = ClientErrorKey {
            client: caller.into(),
            operation: "StreamsGroupHeartbeat",
            error: "StreamsGroupNotReady".to_owned(),
            resource: ErrorResource::named("group", group.as_str()),
        };
        // A report has only the beginning of a text.
        let cause = failure.as_ref().unwrap_or(&status.detail);
        service.client_errors.note(&key, ErrorPersistence::Refusal, cause);
        if let Some(failure) = failure {
            status.detail = format!("{}; {failure}", status.detail);
        }
    }

    /// Removes a member from a Streams group.
    #[compiled_once]
    pub async fn streams_leave(
        self,
        name: ClientName,
        leave: StreamsLeave,
    ) -> Result<(), ServiceError> {
        let group = self.streams_group(name.clone()).await?;
        let left = self.paid_coordinator().streams_leave(&group, leave).await;
        left.map_err(|error| explained(&name, error))
    }

    /// Checks that the caller may be a member of a Streams group with this topology, and that the cluster has such groups.
    #[compiled_once]
    pub async fn authorize_streams_member(
        self,
        name: ClientName,
        topology: Option<&StreamsTopology>,
    ) -> Result<(), ServiceError> {
        self.streams_group(name).await?;
        topology.map_or(Ok(()), |topology| self.admit_topics(topology))
    }

    async fn streams_group(self, name: ClientName) -> Result<GroupId, ServiceError> {
        let explain = |error| explained(&name, error);
        let group = self.resolver.group(AclOperation::Read, name.clone()).map_err(explain)?;
        self.require_streams_level().await.map_err(explain)?;
        Ok(group)
    }

    /// Refuses Streams groups while a coordinator may be of an earlier release.
    pub(super) async fn require_streams_level(self) -> Result<(), GroupError> {
        let Some(service) = self.service else { return Ok(()) };
        match has_level(&service.context, STREAMS_GROUPS_FROM).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(GroupError::Unsupported),
            Err(_) => Err(GroupError::NotAvailable),
        }
    }

    fn admit_topics(self, topology: &StreamsTopology) -> Result<(), ServiceError> {
        topology.check_topics().map_err(refused_topology)?;
        Ok(self.authorize_topology(topology).map_err(Kind::Group)?)
    }

    /// Checks that the caller may describe every topic of a topology.
    pub(super) fn authorize_topology(self, topology: &StreamsTopology) -> Result<(), GroupError> {
        for topic in topology.topics() {
            let allowed = self.resolver.authorize(AclOperation::Describe, &topic);
            allowed.map_err(|_| GroupError::TopicDenied)?;
        }
        Ok(())
    }
}

fn refused_topology(error: TopologyError) -> ServiceError {
    match error {
        TopologyError::Unsupported(message) => ServiceError::new(Kind::InvalidRequest, message),
        TopologyError::Invalid(message) => ServiceError::new(Kind::InvalidTopology, message),
    }
}

fn is_about_topics(kind: StreamsStatusKind) -> bool {
    matches!(
        kind,
        StreamsStatusKind::MissingSourceTopics
            | StreamsStatusKind::IncorrectlyPartitionedTopics
            | StreamsStatusKind::MissingInternalTopics
    )
}

/// An error with the text that a Streams application logs.
fn explained(group: &ClientName, error: GroupError) -> ServiceError {
    let message = match error {
        GroupError::Denied => String::new(),
        GroupError::GroupNotFound => format!("Group {group} is not a streams group."),
        GroupError::Unsupported => {
            "Streams groups need a higher feature level: run `ottla cluster upgrade finalize`"
                .to_owned()
        }
        _ => error.to_string(),
    };
    ServiceError::new(Kind::Group(error), message)
}
