//! The copy of quotas. Each limit of each entity is an entry of its own.

use std::collections::BTreeMap;

use kafka_protocol::messages::DescribeClientQuotasRequest;
use ottla_control_api::security::{QuotaEntity, QuotaKind};
use ottla_model::{AclOperation, NamespaceName, printable};
use ottla_service::security::quotas::entities;
use ottla_service::{Caller, QuotaAlteration, Service, ServiceError};

use super::ExtrasTarget;
use super::ledger::{CopyLedger, EntryChanges};
use crate::error::{LinkError, LinkResult, RESERVED_NAME};
use crate::limits::ENTRIES_PER_CALL;
use crate::source::{SourceCluster, check_source_code};

type QuotaKey = (QuotaEntity, QuotaKind);

/// One round. Returns a line for each quota that cannot be copied.
pub async fn copy(source: &mut SourceCluster, target: ExtrasTarget<'_>) -> LinkResult<Vec<String>> {
    let service = target.service_of(&source.link);
    let caller = target.mirrors.unrestricted().1;
    require_quota_rights(service, caller)?;
    let ledger = CopyLedger::<QuotaKey, f64>::open(target, "quota").await?;
    let (wanted, mut problems) = read(source).await?;
    let mut here = BTreeMap::new();
    for (entity, quotas) in service.stored_quotas(caller).await?.quotas() {
        here.extend(quotas.iter().map(|(kind, value)| ((entity.clone(), kind), value)));
    }
    let changes = EntryChanges::plan(&wanted, &here, &ledger.copied);
    ledger.prepare(&changes).await?;

    let own = "it has another value here: remove that to follow the source";
    problems.extend(changes.conflicts.iter().map(|key| line(key, own)));
    let removals = changes.removals.into_iter().map(|key| (key, None));
    let puts = changes.puts.into_iter().map(|(key, value)| (key, Some(value)));
    let edits: Vec<(QuotaKey, Option<f64>)> = removals.chain(puts).collect();
    for part in edits.chunks(ENTRIES_PER_CALL) {
        let alterations = part.iter().map(|((entity, kind), value)| {
            Ok(QuotaAlteration { entity: entity.clone(), values: [(*kind, *value)].into() })
        });
        let alterations = alterations.collect();
        let editor = service.quota_editor(caller).map_err(ServiceError::from)?;
        for ((key, _), result) in part.iter().zip(editor.alter(alterations).await) {
            problems.extend(result.err().map(|error| line(key, &error.to_string())));
        }
    }
    Ok(problems)
}

/// Fails unless the link's owner could read and change the quotas by hand.
fn require_quota_rights(service: &Service, caller: &Caller) -> LinkResult<()> {
    let right = AclOperation::AlterConfigs;
    service.access(caller).cluster(right).map_err(|_| {
        LinkError::invalid(format!("{} lacks {right} on this cluster: grant it", caller.principal))
    })
}

/// The quotas of the source, and a line for each that Ottla refuses.
async fn read(source: &mut SourceCluster) -> LinkResult<(BTreeMap<QuotaKey, f64>, Vec<String>)> {
    // A filter without components matches all entities.
    let response = source.call(None, 0..=1, &DescribeClientQuotasRequest::default()).await?;
    check_source_code("the link needs DESCRIBE_CONFIGS on its cluster", response.error_code)?;
    let entries = response.entries.ok_or(LinkError::of_source("a response lacks the quotas"))?;
    let mut quotas = BTreeMap::new();
    let mut problems = Vec::new();
    for entry in &entries {
        let parts =
            entry.entity.iter().map(|part| (&*part.entity_type, part.entity_name.as_deref()));
        for limit in &entry.values {
            if parts.clone().any(|(_, name)| name.is_some_and(NamespaceName::is_reserved)) {
                problems.push(named(parts.clone(), &limit.key, RESERVED_NAME));
                continue;
            }
            let checked = entities::entity(parts.clone()).and_then(|entity| {
                let kind = entities::kind(&entity, &limit.key)?;
                Ok(((entity, kind), entities::value(kind, limit.value)?))
            });
            match checked {
                Ok((key, value)) => drop(quotas.insert(key, value)),
                Err(error) => problems.push(named(parts.clone(), &limit.key, &error.to_string())),
            }
        }
    }
    // The source has no order, and each change of the lines is stored.
    problems.sort();
    Ok((quotas, problems))
}

fn line((entity, kind): &QuotaKey, reason: &str) -> String {
    named(entities::parts(entity).map(|(kind, name)| (kind as &str, name)), kind.name(), reason)
}

fn named<'a>(
    entity: impl Iterator<Item = (&'a str, Option<&'a str>)>,
    quota: &str,
    reason: &str,
) -> String {
    let parts = entity.map(|(kind, name)| format!("{kind} {:.200}", name.unwrap_or("<default>")));
    printable(&format!("quota {quota} of {}: {reason}", parts.collect::<Vec<_>>().join(", ")))
}
