//! Shortens offers to the records that a worker's response can hold.
//!
//! Every acquisition counts as a delivery. A front end that converts records learns their size only by converting them,
//! so it sees the offers before the control plane does.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_model::{ClientName, Offset, PartitionId, TopicId};

use super::offers::{PreparedOffers, offered_records};
use crate::service::ServiceErrorKind as Kind;
use crate::share::ShareSession;

/// The records of one partition that an acquisition may lock.
pub struct WorkerOffer {
    /// The name of the topic, as the worker has given it.
    pub topic: ClientName,
    /// The partition, under that name.
    pub partition: PartitionId,
    /// The offered offsets.
    pub offsets: Range<Offset>,
    /// The number of the first records that the acquisition is likely to choose from.
    pub records: usize,
    /// The pieces of whole batches, which may begin before the offsets.
    pub batches: Vec<Bytes>,
}

/// The front end's part in an acquisition.
#[async_trait::async_trait]
pub trait OfferSizer: Send + Sync {
    /// For each offer, the offset before which the response can hold all records. `None` fails the acquisition.
    ///
    /// Each attempt calls it, also without offers. The acquired records are among those of the last call.
    async fn ends(&self, offers: Vec<WorkerOffer>) -> Option<Vec<Offset>>;
}

/// A sizer, with the names of its topics.
pub(super) struct OfferSizing {
    pub sizer: Arc<dyn OfferSizer>,
    pub topics: BTreeMap<TopicId, ClientName>,
}

impl OfferSizing {
    pub async fn shorten(&self, session: &ShareSession, prepared: &mut PreparedOffers) {
        let shown = prepared.offers.iter().map(|(id, batches)| {
            let partition = session.named(*id);
            let claim = prepared.claims.iter().find(|(claim, _)| claim.partition.id == *id);
            let (claim, _) = claim.expect("only claimed records are offered");
            WorkerOffer {
                topic: self.topics[&partition.topic].clone(),
                partition,
                offsets: batches.offsets.clone(),
                records: usize::try_from(offered_records(claim)).unwrap_or(usize::MAX),
                batches: batches.all_pieces(),
            }
        });
        let shown: Vec<WorkerOffer> = shown.collect();
        let Some(ends) = self.sizer.ends(shown).await else {
            let failed = prepared.offers.drain(..).map(|(id, _)| (id, Kind::Internal.into()));
            return prepared.errors.extend(failed);
        };
        assert_eq!(ends.len(), prepared.offers.len(), "each offer has an end");
        for ((_, batches), end) in prepared.offers.iter_mut().zip(ends) {
            batches.offsets.end = end.min(batches.offsets.end);
        }
        prepared.offers.retain(|(_, batches)| !batches.offsets.is_empty());
    }
}
