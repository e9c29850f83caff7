//! Points: the read by which the link of another cluster copies this one consistently, and their arrival at a link.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_control_api::{OpError, TypedCalls as _, commands, queries};
use ottla_env::compiled_once;
use ottla_format::command::{CopyPoint, Fenced, JobChange, JobDefinition, WorkOwner};
use ottla_format::feature_level::POINTS_FROM;
use ottla_format::limits::TRANSACTIONAL_ID_BYTES_MAX;
use ottla_format::owned::PIPELINE_KIND;
use ottla_format::point::{ClusterPoint, PointQuery};
use ottla_model::{AclOperation, JobId, ResourceType, TopicId};

use super::documents::repeat_call;
use super::{Caller, MirrorService, Service, ServiceError, ServiceErrorKind as Kind};
use crate::configs::topic::has_level;

impl Service {
    /// A page of the present point, with the topics, groups and transactional ids that the caller may describe.
    ///
    /// `None` below the feature level of points, for a caller of another namespace than `default`, and for a point that is
    /// too large.
    #[compiled_once]
    pub async fn read_point(
        &self,
        caller: &Caller,
        query: &PointQuery,
    ) -> Result<Option<ClusterPoint>, ServiceError> {
        if query.after.len() > TRANSACTIONAL_ID_BYTES_MAX {
            return Err(ServiceError::fixed(Kind::InvalidRequest, "the last id is too long"));
        }
        if !caller.namespace().is_default() || !has_level(&self.context, POINTS_FROM).await? {
            return Ok(None);
        }
        let ask = || self.context.control.ask(queries::point(query.clone()));
        let Some(mut point) = repeat_call(self.random(), ask).await? else { return Ok(None) };
        let access = self.access(caller);
        let is_shown = |kind, name: &str| access.permits(AclOperation::Describe, kind, name);
        let hidden =
            point.topics.extract_if(.., |topic| !is_shown(ResourceType::Topic, &topic.name));
        point.has_hidden_topics = hidden.filter(|topic| !topic.name.starts_with("__")).count() > 0;
        let topics: BTreeSet<TopicId> = point.topics.iter().map(|topic| topic.id).collect();
        point
            .aliases
            .retain(|(name, topic)| topics.contains(topic) && is_shown(ResourceType::Topic, name));
        point.groups.retain_mut(|copy| {
            copy.offsets.retain(|partition, _| topics.contains(&partition.topic));
            !copy.offsets.is_empty() && is_shown(ResourceType::Group, copy.group.as_str())
        });
        point.deleted_owners.retain(|(id, _)| is_shown(ResourceType::TransactionalId, id));
        let owners = point.owners.len();
        point.owners.retain(|owner| is_shown(ResourceType::TransactionalId, &owner.id));
        point.has_hidden_owners = point.owners.len() < owners;
        // The next page begins behind an id, which must not tell the caller a hidden name.
        if point.next_page.is_some() {
            point.next_page = point.owners.last().map(|owner| owner.id.clone());
            point.has_hidden_owners |= point.next_page.is_none();
        }
        Ok(Some(point))
    }
}

impl MirrorService {
    /// Commits a point, or a part of it. `false`: this call has not stored all of it.
    pub async fn copy_point(&self, command: CopyPoint) -> Result<bool, OpError<Fenced>> {
        let control = &self.unrestricted().0.context.control;
        let applied = self.call(|| control.apply(commands::copy_point(command.clone())));
        applied.await?.reply.map_err(OpError::Refused)
    }

    /// Creates the job of a pipeline that a switch has brought here, for its owner at the source.
    pub async fn create_pipeline_job(
        &self,
        id: &str,
        owner: WorkOwner,
    ) -> Result<JobId, ServiceError> {
        let (service, caller) = self.unrestricted();
        let definition = JobDefinition {
            kind: PIPELINE_KIND.into(),
            name: id.into(),
            spec: Bytes::new(),
            owner: Some(owner),
        };
        service.change_job(caller, "CreateJob", JobChange::Create(definition.into())).await
    }
}
