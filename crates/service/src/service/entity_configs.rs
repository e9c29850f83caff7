//! The change of the configs of brokers and subscriptions, and its repetition for every resource but a topic.

use std::collections::BTreeMap;

use ottla_authorizer::AuditEntry;
use ottla_format::command::{ChangeEntityConfigs, ConfigEntity};
use ottla_model::{AclResource, ResourceType};
use tokio::time::Instant;

use super::configs::{ConfigResource, ResourceKind, with_changes};
use super::group_configs::group_of;
use super::{Access, Caller, Service};
use crate::configs::entity::{self, EditOutcome, EntityChange};
use crate::configs::values::ConfigChanges;
use crate::configs::{broker, client_metrics};
use crate::context::Context;
use crate::late_requests::deadlines::has_passed;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};
use crate::{limits, pushed_metrics};

/// A resource other than a topic or a group.
pub(super) enum NamedEntity<'a> {
    Broker(&'a str),
    ClientMetrics(&'a str),
}

impl<'a> NamedEntity<'a> {
    pub(super) fn of(
        ConfigResource { kind, name }: ConfigResource<'a>,
    ) -> Result<Self, ServiceError> {
        match kind {
            ResourceKind::BROKER => Ok(Self::Broker(name)),
            ResourceKind::CLIENT_METRICS => Ok(Self::ClientMetrics(name)),
            ResourceKind(other) => Err(unknown_resource(other)),
        }
    }

    fn stored(&self) -> ConfigEntity {
        match self {
            Self::Broker(name) => broker::entity(name),
            Self::ClientMetrics(name) => pushed_metrics::entity(name),
        }
    }

    fn audit(&self, access: Access<'_>, action: &'static str) -> AuditEntry {
        let of_cluster = || access.audit(action, ResourceType::Cluster, AclResource::CLUSTER_NAME);
        match self {
            Self::Broker("") => of_cluster().with("broker", "all"),
            Self::Broker(name) => of_cluster().with("broker", name),
            Self::ClientMetrics(name) => of_cluster().with("client_metrics", name),
        }
    }

    async fn checked(
        &self,
        context: &Context,
        changes: ConfigChanges,
    ) -> Result<ConfigChanges, ServiceError> {
        match self {
            Self::Broker(name) => broker::checked(context, name, changes).await,
            Self::ClientMetrics(name) => client_metrics::checked(context, name, changes).await,
        }
    }
}

impl Service {
    /// Changes configs that the caller may change, of a resource other than a topic. `compute` makes the change from
    /// the configs that are set, and does so again when another change has come first.
    pub(super) async fn alter_entity(
        &self,
        caller: &Caller,
        action: &'static str,
        resource: ConfigResource<'_>,
        validate_only: bool,
        compute: impl Fn(&BTreeMap<String, String>) -> Result<EntityChange, ServiceError>,
    ) -> Result<(), ServiceError> {
        let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
        while !has_passed(deadline) {
            let outcome = if resource.kind == ResourceKind::GROUP {
                let id = group_of(&self.access(caller).scope(), resource.name)?;
                self.alter_group(caller, action, id, validate_only, &compute).await?
            } else {
                let named = NamedEntity::of(resource)?;
                self.alter_named(caller, action, named, validate_only, &compute).await?
            };
            if outcome == EditOutcome::Done {
                return Ok(());
            }
        }
        Err(Kind::TimedOut.into())
    }

    async fn alter_named(
        &self,
        caller: &Caller,
        action: &'static str,
        named: NamedEntity<'_>,
        validate_only: bool,
        compute: impl FnOnce(&BTreeMap<String, String>) -> Result<EntityChange, ServiceError>,
    ) -> Result<EditOutcome, ServiceError> {
        let context = &*self.context;
        let entity = named.stored();
        let before = entity::set_configs(context).await?.remove(&entity).unwrap_or_default();
        let EntityChange { changes, expected } = compute(&before)?;
        // A refused config may be a secret of Kafka's, so only a valid change reaches the audit log.
        let checked = named.checked(context, changes.clone()).await?;
        if validate_only {
            return Ok(EditOutcome::Done);
        }
        let entry = with_changes(named.audit(self.access(caller), action), &before, &changes);
        let outcome = if checked.is_empty() {
            Ok(EditOutcome::Done)
        } else {
            let command = ChangeEntityConfigs { entity, changes: checked, expected };
            entity::change_entity(context, &self.control_for(caller), command).await
        };
        EditOutcome::audit(&outcome, entry);
        outcome
    }
}

/// A request names something that has no configs here.
fn unknown_resource(kind: i8) -> ServiceError {
    let message = format!(
        "resource type {kind}: only topics (2), brokers (4), client metrics (16) and groups (32) have configs"
    );
    ServiceError::new(Kind::InvalidRequest, message)
}
