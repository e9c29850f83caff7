//! The choice and the read of the records that a fetch offers to the control plane.
//!
//! Records are read, and their memory is reserved, before they are acquired. So an outage of the store uses up no delivery.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_env::compiled_once;
use ottla_format::command::DeliveryCursor;
use ottla_model::{Offset, PartitionId};
use ottla_storage::budget::Reservation;
use ottla_storage::read::ReadError;
use tokio::time::timeout;

use super::request::{ShareFetchOptions, readable};
use super::sizing::OfferSizing;
use crate::limits::{CHANGE_WAIT_MAX, PRESSED_RESPONSE_BYTES};
use crate::service::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::service_error::NamedBy;
use crate::share::limits::{OFFER_BYTES_MAX, OFFER_PARTITIONS_MAX, OFFER_SPARE_RECORDS};
use crate::share::{BatchQuery, LocalPartition, OfferedBatches, RecordClaim, ShareSession};

/// The part of a fetch that stays the same in all its attempts.
pub(super) struct OfferSource {
    pub service: Service,
    pub caller: Caller,
    pub session: Arc<ShareSession>,
    pub wanted: Vec<Arc<LocalPartition>>,
    pub options: ShareFetchOptions,
    /// The version of the ACLs before the request was authorized.
    pub acls: Option<u64>,
    /// `None`: the response has whole batches, as they are stored.
    pub sizing: Option<Box<OfferSizing>>,
}

/// The offers of one attempt.
#[derive(Default)]
pub(super) struct PreparedOffers {
    /// Each with the cursor behind it.
    pub claims: Vec<(RecordClaim, DeliveryCursor)>,
    pub offers: Vec<(PartitionId, OfferedBatches)>,
    pub errors: Vec<(PartitionId, ServiceError)>,
    /// Whether a limit has shortened them, so that a wait would add nothing.
    pub is_truncated: bool,
    pub memory: Option<Reservation>,
}

impl PreparedOffers {
    pub fn bytes(&self) -> usize {
        self.offers.iter().map(|(_, batches)| batches.bytes).sum()
    }
}

/// The records to offer for a claim. Other fetches may acquire the first ones meanwhile.
pub(super) fn offered_records(claim: &RecordClaim) -> i64 {
    claim.ahead + 2 * claim.records + OFFER_SPARE_RECORDS
}

impl OfferSource {
    /// Prepares an attempt. The window of the `acknowledged` partitions, which ascend, may open with it.
    #[compiled_once]
    pub async fn prepare(&self, acknowledged: &[PartitionId]) -> PreparedOffers {
        let errors =
            self.service.refresh_cursors(&self.caller, &self.session.member.0, &self.wanted).await;
        let (budget, client) = (&self.service.context.budgets.responses, self.caller.key());
        let mut prepared = self.read(acknowledged, OFFER_BYTES_MAX).await;
        prepared.memory = budget.try_reserve(client, prepared.bytes());
        if prepared.memory.is_none() && prepared.bytes() > 0 {
            // Nothing is held during the wait. The second read is shorter, so that others get memory, too.
            let bytes = std::mem::take(&mut prepared).bytes().min(budget.total());
            if let Ok(Ok(memory)) = timeout(CHANGE_WAIT_MAX, budget.reserve(client, bytes)).await {
                prepared = self.read(acknowledged, bytes.min(PRESSED_RESPONSE_BYTES)).await;
                prepared.memory = Some(memory);
            }
        }
        if let Some(sizing) = &self.sizing {
            Box::pin(sizing.shorten(&self.session, &mut prepared)).await;
        }
        prepared.errors.extend(errors);
        prepared
    }

    /// The end of the records that the group may see. Before the view follows the partition, a read finds it.
    fn visible_end(&self, id: PartitionId, cursor: &DeliveryCursor) -> Offset {
        match self.service.context.view.followed_bounds(id) {
            Some(bounds) if cursor.is_committed => bounds.last_stable,
            Some(bounds) => bounds.high_watermark,
            None => cursor.until,
        }
    }

    fn claim(&self, acknowledged: &[PartitionId]) -> PreparedOffers {
        let (mut prepared, mut left) =
            (PreparedOffers::default(), i64::from(self.options.records_max));
        let moved = self.service.context.departures(&self.caller);
        for partition in &self.wanted {
            if left == 0 || prepared.claims.len() == OFFER_PARTITIONS_MAX {
                break;
            }
            let Some(cursor) = partition.cursor() else { continue };
            let opened = if acknowledged.binary_search(&partition.id).is_ok() { left } else { 0 };
            let until = self.visible_end(partition.id, &cursor).min(cursor.until.plus(opened));
            let Some(claim) = partition.claim(until.0 - cursor.next.0, left) else { continue };
            // The right may have ended, or the partition may have moved, during the wait.
            match readable(
                self.service.resolver(&self.caller).quiet(),
                self.session.named(partition.id),
            ) {
                Ok(topic)
                    if moved.as_ref().is_some_and(|moved| {
                        moved.route.other_leader(&topic, partition.id.index.0).is_some()
                    }) =>
                {
                    prepared.errors.push((partition.id, Kind::WrongBroker.into()));
                }
                Ok(_) => {
                    left -= claim.records;
                    prepared.claims.push((claim, cursor));
                }
                Err(error) => prepared.errors.push((partition.id, error)),
            }
        }
        prepared
    }

    async fn read(&self, acknowledged: &[PartitionId], bytes_max: usize) -> PreparedOffers {
        let (mut prepared, bytes_max) =
            (self.claim(acknowledged), bytes_max.min(self.options.limits.max_bytes));
        let reads = prepared.claims.iter().map(async |(claim, cursor)| {
            let query = BatchQuery {
                from: cursor.next,
                end: self.visible_end(claim.partition.id, cursor),
                is_committed: cursor.is_committed,
                records: offered_records(claim),
                bytes_max: bytes_max.div_ceil(prepared.claims.len()),
                client: self.caller.key(),
            };
            (query.end, self.service.share.batches(&claim.partition, query).await)
        });
        let (reads, mut bytes): (Vec<_>, _) = (reads.collect(), 0);
        for ((claim, _), (end, read)) in prepared.claims.iter().zip(join_all(reads).await) {
            match read {
                Ok(batches) if batches.offsets.is_empty() => {}
                Ok(batches) if bytes > 0 && bytes + batches.bytes > bytes_max => {
                    prepared.is_truncated = true
                }
                Ok(batches) => {
                    bytes += batches.bytes;
                    prepared.is_truncated |= batches.offsets.end < end;
                    prepared.offers.push((claim.partition.id, batches));
                }
                // Retention has passed the cursor.
                Err(ReadError::OffsetOutOfRange) => claim.partition.doubt(),
                Err(error) => prepared
                    .errors
                    .push((claim.partition.id, Kind::of_read(&error, NamedBy::Id).into())),
            }
        }
        prepared
    }
}
