//! The records that a fetch may lock. They are rendered first, so a fetch locks only what its response holds.

use std::cell::Cell;

use ottla_http_server::{HttpError, HttpResult};
use ottla_model::Offset;
use ottla_service::budgets::Reservation;
use ottla_service::{Caller, OfferSizer, WorkerOffer};
use ottla_wire::batch;
use parking_lot::Mutex;

use crate::errors::{KAFKA_ERROR, failure};
use crate::limits::{PAGE_BYTES_MAX, QUEUE_RECORD_OVERHEAD_BYTES, QUEUE_RECORDS_MAX};
use crate::reading::{
    CollectedRecord, ReadPosition, RecordCollector, RecordStyle, RenderState, RenderedRecords,
    render, reserve_page,
};
use crate::state::RestBackend;

/// The JSON of the candidates. The rest of a page is for their receipts.
const CANDIDATE_BYTES_MAX: usize =
    PAGE_BYTES_MAX - QUEUE_RECORDS_MAX as usize * QUEUE_RECORD_OVERHEAD_BYTES;

/// Renders the offers of one fetch, and keeps the result of the last attempt.
pub struct CandidateRenderer {
    backend: RestBackend,
    caller: Caller,
    style: RecordStyle,
    last: Mutex<Option<HttpResult<CandidatePage>>>,
}

/// All records of the shortened offers.
pub struct CandidatePage {
    /// One for each offer.
    pub positions: Vec<ReadPosition>,
    pub rendered: RenderedRecords,
    pub memory: Reservation,
    /// Whether an offer had further records.
    pub is_shortened: bool,
    /// The error of a first batch that cannot be read. The batch stays on offer, so that its delivery limit ends it.
    pub damage: Option<HttpError>,
}

/// The records of the offers, up to the limits of a page.
struct CollectedOffers {
    records: Vec<CollectedRecord>,
    /// By offer: the offset behind its collected records.
    ends: Vec<Offset>,
    damage: Option<HttpError>,
}

impl CandidateRenderer {
    pub fn new(backend: &RestBackend, caller: &Caller, style: RecordStyle) -> Self {
        Self { backend: backend.clone(), caller: caller.clone(), style, last: Mutex::default() }
    }

    /// The page of the last attempt; `None` if that had no offer.
    pub fn take_page(&self) -> HttpResult<Option<CandidatePage>> {
        self.last.lock().take().transpose()
    }

    /// The page of some offers, and the end of each offer in it.
    async fn render_offers(
        &self,
        offers: Vec<WorkerOffer>,
    ) -> HttpResult<(CandidatePage, Vec<Offset>)> {
        let Self { backend, caller, style, .. } = self;
        let position_of = |offer: &WorkerOffer| ReadPosition {
            topic: offer.topic.clone(),
            partition: offer.partition,
            offset: offer.offsets.start,
        };
        let positions: Vec<ReadPosition> = offers.iter().map(position_of).collect();
        let offered_ends: Vec<Offset> = offers.iter().map(|offer| offer.offsets.end).collect();
        let mut memory = reserve_page(backend, caller, PAGE_BYTES_MAX).await?;
        let CollectedOffers { records, mut ends, damage } =
            backend.convert(caller, None, move || collect(&offers)).await;
        let mut rendered =
            render(backend, caller, &positions, records, *style, CANDIDATE_BYTES_MAX).await?;
        rendered.records.retain(|record| {
            let is_reached = !matches!(record.state, RenderState::Unreached);
            if !is_reached {
                ends[record.source] = ends[record.source].min(record.offset);
            }
            is_reached
        });
        // The acquisition takes a while, and other fetches wait for this budget.
        memory.resize(rendered.shrink_to_fit());
        let is_shortened = ends != offered_ends;
        Ok((CandidatePage { positions, rendered, memory, is_shortened, damage }, ends))
    }
}

#[async_trait::async_trait]
impl OfferSizer for CandidateRenderer {
    async fn ends(&self, offers: Vec<WorkerOffer>) -> Option<Vec<Offset>> {
        *self.last.lock() = None;
        if offers.is_empty() {
            return Some(Vec::new());
        }
        let (page, ends) = match self.render_offers(offers).await {
            Ok((page, ends)) => (Ok(page), Some(ends)),
            Err(error) => (Err(error), None),
        };
        *self.last.lock() = Some(page);
        ends
    }
}

fn collect(offers: &[WorkerOffer]) -> CollectedOffers {
    let mut collector = RecordCollector::new(usize::MAX, usize::MAX, CANDIDATE_BYTES_MAX);
    let mut ends: Vec<Offset> = offers.iter().map(|offer| offer.offsets.start).collect();
    let mut damage = None;
    for (source, offer) in offers.iter().enumerate() {
        if collector.is_full() {
            break;
        }
        let Err(reason) = collect_offer(source, offer, &mut collector, &mut ends[source]) else {
            continue;
        };
        // The records before a damaged batch are delivered. A later fetch begins with it.
        if collector.records.is_empty() {
            damage = Some(failure(KAFKA_ERROR, format!("cannot read a batch: {reason}")));
            let first = offer.batches.first().and_then(|head| batch::parse_head(head).ok());
            ends[source] = first.map_or(offer.offsets.end, |header| end_of(&header));
            break;
        }
    }
    CollectedOffers { records: collector.records, ends, damage }
}

/// Adds the first records of an offer, and moves `end` behind them.
fn collect_offer(
    source: usize,
    offer: &WorkerOffer,
    collector: &mut RecordCollector,
    end: &mut Offset,
) -> Result<(), String> {
    let records_left = Cell::new(offer.records);
    let first_surplus = Cell::new(None);
    let is_wanted = |offset: Offset| {
        if !offer.offsets.contains(&offset) {
            return false;
        }
        match records_left.get().checked_sub(1) {
            Some(left) => records_left.set(left),
            None => first_surplus.set(first_surplus.get().or(Some(offset))),
        }
        first_surplus.get().is_none()
    };
    for walked in batch::walk(&offer.batches.concat()) {
        let (header, batch) = walked.map_err(|error| error.to_string())?;
        let count_before = collector.records.len();
        let first_unfit = collector.add_batch(source, batch, is_wanted).map_err(|error| {
            collector.records.truncate(count_before);
            error.to_string()
        })?;
        if let Some(first_missing) = first_unfit.or(first_surplus.get()) {
            *end = first_missing;
            return Ok(());
        }
        *end = end_of(&header);
    }
    *end = offer.offsets.end;
    Ok(())
}

/// The offset behind a batch.
fn end_of(header: &batch::BatchHeader) -> Offset {
    Offset(header.base_offset.saturating_add(i64::from(header.last_offset_delta) + 1))
}
