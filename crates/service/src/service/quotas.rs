//! Quotas: their description and change, and the charges of connections and of changes of topics.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::security::{
    QuotaEntity, QuotaKind, SecurityChange, SecurityEntry, SecurityKey, SecuritySnapshot,
};
use ottla_env::compiled_once;
use ottla_format::limits::PARTITIONS_MAX;

use super::{AclOperation, Caller, Service};
use crate::security::quotas::{ConnectionUsage, QuotaMeter, entities};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The partitions that only operators can create, so that their tests and tools work in a full cluster.
pub(super) const OPERATOR_PARTITIONS: usize = 1_000;

/// The checked changes of the quotas of one entity.
pub struct QuotaAlteration {
    /// The clients.
    pub entity: QuotaEntity,
    /// `None` removes the quota.
    pub values: BTreeMap<QuotaKind, Option<f64>>,
}

/// The permission of a caller to change quotas.
pub struct QuotaEditor<'a> {
    service: &'a Service,
    caller: &'a Caller,
}

impl Service {
    /// The quotas of the caller's namespace, with every acknowledged change. Needs DESCRIBE_CONFIGS on that namespace.
    pub async fn stored_quotas(
        &self,
        caller: &Caller,
    ) -> Result<Arc<SecuritySnapshot>, ServiceError> {
        let access = self.access(caller);
        access.namespace(AclOperation::DescribeConfigs)?;
        Ok(self.security.store.current().await?.users_and_quotas_in(&access.scope()))
    }

    /// Checks for ALTER_CONFIGS on the caller's namespace, which validation needs, too.
    pub fn quota_editor<'a>(&'a self, caller: &'a Caller) -> Result<QuotaEditor<'a>, Kind> {
        self.access(caller).namespace(AclOperation::AlterConfigs)?;
        Ok(QuotaEditor { service: self, caller })
    }

    /// The meter of a connection.
    pub fn quota_meter(&self, usage: Arc<ConnectionUsage>) -> QuotaMeter {
        QuotaMeter::new(self.quotas.clone(), usage)
    }

    /// Charges a new connection to its address. Returns its wait; `None` when it must be closed (KIP-612).
    pub fn admit_connection(&self, address: IpAddr) -> Option<Duration> {
        self.quotas.admit_connection(address)
    }

    /// Admits new partitions by the caller's quota. The last ones of the cluster are for operators.
    pub(super) fn admit_partitions(
        &self,
        caller: &Caller,
        partitions: i32,
    ) -> Result<(), ServiceError> {
        let after = self.context.view.partition_count() + partitions.unsigned_abs() as usize;
        if after > PARTITIONS_MAX - OPERATOR_PARTITIONS && !self.access(caller).is_operator() {
            let message = format!(
                "a cluster has at most {PARTITIONS_MAX} partitions, and the last {OPERATOR_PARTITIONS} need ALTER on \
                 the cluster: delete some topics first"
            );
            return Err(ServiceError::new(Kind::PolicyViolation, message));
        }
        self.admit_mutation(caller, partitions)
    }

    /// Charges partitions that are about to be created or deleted (KIP-599).
    pub(super) fn admit_mutation(
        &self,
        caller: &Caller,
        partitions: i32,
    ) -> Result<(), ServiceError> {
        let exceeded = "The throttling quota has been exceeded: controller_mutation_rate. Retry after the throttle time.";
        match self.quotas.admit_mutation(caller, partitions) {
            true => Ok(()),
            false => Err(ServiceError::fixed(Kind::QuotaExceeded, exceeded)),
        }
    }
}

impl QuotaEditor<'_> {
    /// Stores the alterations that passed their check. Returns one result for each, when this broker enforces them.
    #[compiled_once]
    pub async fn alter(
        self,
        checked: Vec<Result<QuotaAlteration, ServiceError>>,
    ) -> Vec<Result<(), ServiceError>> {
        let security = &self.service.security;
        let scope = self.service.access(self.caller).scope();
        let stored = |alteration: QuotaAlteration| {
            let refusal = "A namespace has no quotas of addresses, and names that begin like ~ottla~name~ are reserved";
            let entity =
                scope.stored_quota(&alteration.entity).ok_or_else(|| entities::invalid(refusal))?;
            Ok(QuotaAlteration { entity, ..alteration })
        };
        let checked: Vec<_> = checked.into_iter().map(|checked| checked.and_then(stored)).collect();
        let changes = checked.iter().flatten().flat_map(QuotaAlteration::changes).collect();
        let audited = |alteration: QuotaAlteration| {
            let entry = security
                .audit(self.caller, "AlterClientQuotas")
                .resource("CLIENT_QUOTA", entity_text(&alteration.entity))
                .with_configs("quotas", alteration.value_texts());
            (entry, alteration.values.len())
        };
        let audited: Vec<_> = checked.into_iter().map(|checked| checked.map(audited)).collect();
        let mut stored = self.service.change_security(self.caller, changes).await.into_iter();
        let results = audited.into_iter().map(|audited| {
            let (entry, count) = audited?;
            let errors: Vec<_> = stored.by_ref().take(count).filter_map(Result::err).collect();
            let result = errors.into_iter().next().map_or(Ok(()), |error| Err(error.into()));
            entry.finish(&result);
            result
        });
        let mut results: Vec<_> = results.collect();
        self.service.confirm_changes(results.iter_mut().collect(), None).await;
        results
    }
}

impl QuotaAlteration {
    fn changes(&self) -> impl Iterator<Item = SecurityChange> {
        self.values.iter().map(|(&kind, &value)| {
            let entity = self.entity.clone();
            match value {
                Some(value) => SecurityChange::Put(SecurityEntry::Quota { entity, kind, value }),
                None => SecurityChange::Remove(SecurityKey::Quota { entity, kind }),
            }
        })
    }

    fn value_texts(&self) -> impl Iterator<Item = (&'static str, Option<String>)> {
        self.values.iter().map(|(kind, value)| (kind.name(), value.map(|value| value.to_string())))
    }
}

/// For example `user="alice" client-id=<default>`.
fn entity_text(entity: &QuotaEntity) -> String {
    let parts = entities::parts(entity).map(|(kind, name)| match name {
        Some(name) => format!("{kind}={name:?}"),
        None => format!("{kind}=<default>"),
    });
    parts.collect::<Vec<_>>().join(" ")
}
