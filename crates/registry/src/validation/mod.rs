//! The topic config `ottla.schema.validation`, and those of Confluent: refuses records that do not fit the topic's schemas.
//!
//! A check has three steps. A first pass over the records collects the schemas that they name. The
//! registry then decides on each schema. A second pass judges each record; at the level `id`, it is
//! needed only to name the records at fault. The passes run off the serving threads, in the
//! caller's turn, and hold one record at a time.
//!
//! Most batches name one schema. So at the level `full`, the first attempt takes the schemas of each
//! batch's first record only, and decompresses the rest once. It can only accept.
//!
//! Attempts use the broker's caches. A refusal that a stale entry may have caused is checked again
//! with the leader, so a schema that another broker has just registered is accepted.

mod limits;
mod permit;
mod records;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::topic_configs::{SchemaChecks, SchemaValidation};
use ottla_model::TopicId;
use ottla_service::{
    BatchRejection, Caller, ClientTopic, SchemaValidator, ServiceError, ServiceErrorKind,
    TopicBatches,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::limits::{PARSED_BYTES_MAX, REMEMBERED_TOPICS_MAX, SUBJECTS_TRUST_TIME};
use self::permit::{Freshness, PermitLookUp, SchemaClaim, SchemaPermit, TopicSubjects};
use self::records::{BatchVerdicts, ClaimScope, ValidationScan};
use crate::call::{Registry, RegistryCall};
use crate::error::{RegistryError, RegistryResult};

/// The validator of one broker.
struct RegistryValidator {
    registry: Registry,
    subjects: Mutex<BTreeMap<TopicId, RememberedSubjects>>,
}

struct RememberedSubjects {
    subjects: Arc<TopicSubjects>,
    trusted_until: Instant,
}

/// Makes the registry's service validate records, for as long as the result is kept.
#[must_use = "the service holds the validator weakly"]
pub fn install_validator(registry: &Registry) -> Arc<dyn SchemaValidator> {
    let validator: Arc<dyn SchemaValidator> =
        Arc::new(RegistryValidator { registry: registry.clone(), subjects: Mutex::default() });
    registry.service().set_schema_validator(&validator);
    validator
}

#[async_trait]
impl SchemaValidator for RegistryValidator {
    async fn validate(
        &self,
        caller: &Caller,
        batches: TopicBatches,
    ) -> Result<Vec<Result<(), BatchRejection>>, ServiceError> {
        let batches = Arc::new(batches);
        let attempt = |scope, freshness| self.attempt(caller, &batches, scope, freshness);
        if batches.topic.settings.schema_validation == SchemaValidation::Full {
            let verdicts = attempt(ClaimScope::FirstRecords, Freshness::Cached).await?;
            if verdicts.results.iter().all(Result::is_ok) {
                return Ok(verdicts.results);
            }
        }
        let verdicts = attempt(ClaimScope::AllRecords, Freshness::Cached).await?;
        if !verdicts.may_be_stale {
            return Ok(verdicts.results);
        }
        Ok(attempt(ClaimScope::AllRecords, Freshness::Current).await?.results)
    }
}

impl RegistryValidator {
    async fn attempt(
        &self,
        caller: &Caller,
        batches: &Arc<TopicBatches>,
        scope: ClaimScope,
        freshness: Freshness,
    ) -> Result<BatchVerdicts, ServiceError> {
        // The right to write the topic covers the look-ups.
        let call = self.registry.call(caller).granted();
        let topic = &batches.topic;
        let subjects = self.subjects_of(&call, topic, freshness).await.map_err(not_stored)?;
        let checks = SchemaChecks::of(&topic.configs);
        let has_key_subject = subjects.has_key_versions;
        let scan = ValidationScan { batches: Arc::clone(batches), checks, has_key_subject, scope };
        let service = self.registry.service();
        let first_pass = scan.clone();
        let claims = service.work_for(caller, move || first_pass.claims()).await?;
        let look_up = PermitLookUp { call: &call, topic, subjects: &subjects, checks, freshness };
        let permits = permits(&look_up, claims.named).await.map_err(not_stored)?;
        let is_decided = topic.settings.schema_validation == SchemaValidation::Id
            && claims.is_complete
            && permits.values().all(|permit| permit.covers_all_records);
        if is_decided {
            let results = batches.batches.iter().map(|_| Ok(())).collect();
            return Ok(BatchVerdicts { results, may_be_stale: false });
        }
        service.work_for(caller, move || scan.verdicts(&permits)).await
    }

    async fn subjects_of(
        &self,
        call: &RegistryCall<'_>,
        topic: &ClientTopic,
        freshness: Freshness,
    ) -> RegistryResult<Arc<TopicSubjects>> {
        let asked = Instant::now();
        if let Some(remembered) = self.subjects.lock().get(&topic.id)
            && freshness == Freshness::Cached
            && asked < remembered.trusted_until
        {
            return Ok(Arc::clone(&remembered.subjects));
        }
        let subjects = Arc::new(TopicSubjects::read(call, topic).await?);
        let mut remembered = self.subjects.lock();
        if remembered.len() >= REMEMBERED_TOPICS_MAX {
            remembered.clear();
        }
        let trusted_until = asked + SUBJECTS_TRUST_TIME;
        remembered.insert(
            topic.id,
            RememberedSubjects { subjects: Arc::clone(&subjects), trusted_until },
        );
        Ok(subjects)
    }
}

/// The permits of as many claims as fit the memory. Records with any other claim are refused.
async fn permits(
    look_up: &PermitLookUp<'_>,
    claims: BTreeSet<SchemaClaim>,
) -> RegistryResult<BTreeMap<SchemaClaim, SchemaPermit>> {
    let mut permits = BTreeMap::new();
    let mut parsed_bytes = 0;
    for claim in claims {
        let permit = match parsed_bytes {
            ..PARSED_BYTES_MAX => look_up.permit(claim).await?,
            _ => SchemaPermit::refused(format!(
                "the request names schemas of over {PARSED_BYTES_MAX} bytes; send smaller batches"
            )),
        };
        parsed_bytes += permit.parsed.as_ref().map_or(0, |schema| schema.memory_bytes());
        permits.insert(claim, permit);
    }
    Ok(permits)
}

/// An error after which clients send the batch again.
fn not_stored(error: RegistryError) -> ServiceError {
    let message = format!("the batch is not stored: its schemas cannot be read: {error}");
    ServiceError::new(ServiceErrorKind::NotStored, message)
}
