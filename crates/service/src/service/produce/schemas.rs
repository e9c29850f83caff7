//! The hook for `ottla.schema.validation`. The registry implements it, and the node installs it.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;

use super::check::{BatchRejection, CheckedTopic};
use crate::late_requests::deadlines::timeout_at;
use crate::limits::{RECORD_ERRORS_MAX, SCHEMA_VALIDATION_TIME_MAX};
use crate::service::{Caller, ClientTopic, Service};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// Checks records against the schemas of their topic.
#[async_trait]
pub trait SchemaValidator: Send + Sync {
    /// One result for each batch, in order. An error fails all batches.
    async fn validate(
        &self,
        caller: &Caller,
        batches: TopicBatches,
    ) -> Result<Vec<Result<(), BatchRejection>>, ServiceError>;
}

/// The batches of one request for a topic with `ottla.schema.validation`.
#[derive(Clone, Debug)]
pub struct TopicBatches {
    /// The topic, which the caller may write.
    pub topic: ClientTopic,
    /// Whole batches that have passed all other checks.
    pub batches: Vec<Bytes>,
    /// The records that the rejection of one batch names at most.
    pub refused_max: usize,
    /// The time after which nobody waits for the result.
    pub deadline: Instant,
}

impl Service {
    /// Installs the validator, once. Its owner keeps it alive: it may hold this service. Without
    /// one, batches that need it get an error after which they are sent again.
    pub fn set_schema_validator(&self, validator: &Arc<dyn SchemaValidator>) {
        self.schema_validator.get_or_init(|| Arc::downgrade(validator));
    }
}

/// Rejects the batches that the validator refuses. `validated` has positions in `checked`.
pub(super) async fn validate(
    service: &Service,
    caller: &Caller,
    validated: Vec<(usize, ClientTopic)>,
    checked: &mut [CheckedTopic],
) {
    let deadline = Instant::now() + SCHEMA_VALIDATION_TIME_MAX;
    let partitions: usize = checked.iter().map(|topic| topic.partitions.len()).sum();
    let refused_max = (RECORD_ERRORS_MAX / partitions.max(1)).max(1);
    for (position, topic) in validated {
        let partitions = checked[position].partitions.iter_mut();
        let valid: Vec<_> =
            partitions.map(|(_, batch)| batch).filter(|batch| batch.is_ok()).collect();
        let appends = valid.iter().filter_map(|batch| batch.as_ref().ok());
        let batches = appends.map(|append| append.batch.bytes().clone()).collect();
        let request = TopicBatches { topic, batches, refused_max, deadline };
        match verdicts(service, caller, request).await {
            Ok(verdicts) => {
                assert_eq!(verdicts.len(), valid.len(), "each batch has a verdict");
                for (batch, verdict) in valid.into_iter().zip(verdicts) {
                    if let Err(rejection) = verdict {
                        *batch = Err(rejection);
                    }
                }
            }
            Err(error) => valid.into_iter().for_each(|batch| *batch = Err(error.clone().into())),
        }
    }
}

async fn verdicts(
    service: &Service,
    caller: &Caller,
    request: TopicBatches,
) -> Result<Vec<Result<(), BatchRejection>>, ServiceError> {
    let not_stored = |message| ServiceError::fixed(Kind::NotStored, message);
    let validator = (service.schema_validator.get().and_then(Weak::upgrade))
        .ok_or_else(|| not_stored("the batch is not stored: schema validation is not running"))?;
    let verdicts = timeout_at(request.deadline, validator.validate(caller, request)).await;
    verdicts.map_err(|_| not_stored("the batch is not stored: schema validation has timed out"))?
}
