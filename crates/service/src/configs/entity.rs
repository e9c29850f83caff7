//! The stored configs of brokers and subscriptions; below feature level 15 also those of groups.

use ottla_authorizer::AuditEntry;
use ottla_control_api::{ControlPlane, OpError};
use ottla_format::command::{ChangeEntityConfigs, EntityConfigs, EntityKind, entity_configs_bytes};
use ottla_format::feature_level::EXPECTED_CONFIGS_FROM;
use ottla_format::limits::ENTITY_CONFIGS_BYTES_MAX;
use tokio::time::Instant;

use super::topic::has_level;
use super::values::ConfigChanges;
use crate::context::Context;
use crate::late_requests::deadlines::retry;
use crate::limits;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The configs of brokers leave room for the pauses of jobs, which an operator's command stores directly.
const BROKERS_BYTES_MAX: usize = ENTITY_CONFIGS_BYTES_MAX - 4 * 1024;

/// All other configs leave room for those of brokers.
const OTHERS_BYTES_MAX: usize = ENTITY_CONFIGS_BYTES_MAX / 4 * 3;

/// A change of the configs of a resource other than a topic.
#[derive(Debug, Default)]
pub(crate) struct EntityChange {
    pub changes: ConfigChanges,
    /// The present values of the lists whose words it edits.
    pub expected: ConfigChanges,
}

/// The end of one attempt at a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EditOutcome {
    Done,
    /// Another change came first, so this one must be computed again.
    Outdated,
}

impl EditOutcome {
    /// Writes the audit entry of an attempt, unless another attempt follows.
    pub fn audit(result: &Result<Self, ServiceError>, entry: AuditEntry) {
        match result {
            Ok(Self::Outdated) => entry.discard(),
            _ => entry.finish(result),
        }
    }
}

/// The configs of all brokers and clients.
pub(crate) async fn set_configs(context: &Context) -> Result<EntityConfigs, Kind> {
    let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
    let ask = || context.control.entity_configs();
    let found = retry(&context.random, deadline, ask).await;
    found.map_err(|error| Kind::of_change(&error))
}

/// Changes configs of a broker or of clients, and waits until they are stored.
pub(crate) async fn change_entity(
    context: &Context,
    control: &dyn ControlPlane,
    mut command: ChangeEntityConfigs,
) -> Result<EditOutcome, ServiceError> {
    if !command.expected.is_empty() && !has_level(context, EXPECTED_CONFIGS_FROM).await? {
        command.expected.clear();
    }
    check_room(set_configs(context).await?, &command)?;
    let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
    let call = || control.change_entity_configs(command.clone());
    match retry(&context.random, deadline, call).await {
        Ok(true) => {
            // Otherwise the next look has it.
            let _ = context.read_cluster_settings().await;
            Ok(EditOutcome::Done)
        }
        Ok(false) => Ok(EditOutcome::Outdated),
        Err(OpError::Refused(too_long)) => {
            Err(ServiceError::new(Kind::PolicyViolation, too_long.to_string()))
        }
        Err(OpError::Call(error)) => Err(error.into()),
    }
}

fn check_room(mut all: EntityConfigs, command: &ChangeEntityConfigs) -> Result<(), ServiceError> {
    let before = entity_configs_bytes(&all);
    let configs = all.entry(command.entity.clone()).or_default();
    for (name, value) in &command.changes {
        match value {
            Some(value) => drop(configs.insert(name.clone(), value.clone())),
            None => drop(configs.remove(name)),
        }
    }
    let is_of_brokers = command.entity.keys().eq([&EntityKind::Broker]);
    let max = if is_of_brokers { BROKERS_BYTES_MAX } else { OTHERS_BYTES_MAX };
    if entity_configs_bytes(&all) <= max.max(before) {
        return Ok(());
    }
    let remedy = match command.entity.contains_key(&EntityKind::Group) {
        true => {
            "delete some, or run `ottla cluster upgrade finalize` to give groups their own table"
        }
        false => "delete some first",
    };
    let message =
        format!("the configs of all brokers and clients would exceed {max} bytes: {remedy}");
    Err(ServiceError::new(Kind::PolicyViolation, message))
}
