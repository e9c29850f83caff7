//! A share consumer that draws its verdicts, and notes everything in a history.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use ottla_env::{Clock, Random, delay};
use parking_lot::{Mutex, MutexGuard};

use super::LOCK_MS;
use super::history::{DeliveryHistory, RecordPlace, SeenDelivery};
use super::requests::{ACCEPT, REJECT, RELEASE, SessionRequests, TypedOffsets};
use crate::keyed;

/// Every worker releases the multiples of this offset, so they reach the delivery limit.
const POISON: i64 = 37;

/// A worker's connection.
#[async_trait]
pub trait ShareLink: Send {
    /// Sends a request of version 1.
    async fn call(&mut self, request: ShareFetchRequest) -> io::Result<ShareFetchResponse>;

    /// Passes the time between two requests. Returns whether the worker continues.
    async fn rest(&mut self) -> bool;
}

/// See the module. Clones share their history.
#[derive(Clone, Debug)]
pub struct QueueWorker {
    history: Arc<Mutex<DeliveryHistory>>,
    random: Random,
    clock: Clock,
}

/// Acquired records, each with the position of its delivery in the history.
type HeldRecords = BTreeMap<RecordPlace, usize>;

impl QueueWorker {
    /// One with an empty history.
    pub fn new(random: Random, clock: Clock) -> Self {
        Self { history: Arc::default(), random, clock }
    }

    /// The history of all workers.
    pub fn history(&self) -> MutexGuard<'_, DeliveryHistory> {
        self.history.lock()
    }

    /// Runs one session until its first error, its close or a crash. No other session may have its member id.
    pub async fn work(
        &self,
        mut link: impl ShareLink,
        mut session: SessionRequests,
    ) -> io::Result<()> {
        let (random, mut held) = (&self.random, HeldRecords::new());
        loop {
            let (requested, is_last) = (self.clock.now().0, session.epoch < 0);
            let request = session.fetch(random.below(20) as i32, &self.acknowledge(&held));
            let response = link.call(request.with_max_wait_ms(500)).await?;
            held = self.receive(&response, requested, &held);
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            if let Some(code) = partitions
                .map(|one| one.error_code)
                .chain([response.error_code])
                .find(|code| *code != 0)
            {
                return Err(io::Error::other(format!("share fetch: error {code}")));
            }
            if is_last || random.chance(0.03) {
                return Ok(());
            }
            if random.chance(0.01) {
                delay(Duration::from_millis(random.below(2 * LOCK_MS))).await;
            }
            if !link.rest().await || random.chance(0.03) {
                session.epoch = -1;
                held.retain(|_, _| random.chance(0.5));
            }
        }
    }

    fn acknowledge(&self, held: &HeldRecords) -> Vec<TypedOffsets> {
        let mut history = self.history();
        let verdicts = held.iter().map(|(&place @ (partition, offset), &at)| {
            let kind = match self.random.below(25) {
                _ if offset % POISON == 0 => RELEASE,
                0 => REJECT,
                1..4 => RELEASE,
                _ => ACCEPT,
            };
            history.deliveries.entry(place).or_default()[at].acknowledged =
                Some((self.clock.now().0, kind));
            (partition, offset..offset + 1, kind)
        });
        verdicts.collect()
    }

    fn receive(
        &self,
        response: &ShareFetchResponse,
        requested: i64,
        sent: &HeldRecords,
    ) -> HeldRecords {
        let (mut history, received, mut held) =
            (self.history(), self.clock.now().0, HeldRecords::new());
        for found in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let (partition, code) = (found.partition_index, found.acknowledge_error_code);
            let is_definite = code == 0 || code == ResponseError::InvalidRecordState.code();
            for (place, at) in sent.iter().filter(|(place, _)| is_definite && place.0 == partition)
            {
                history.deliveries.entry(*place).or_default()[*at].answered =
                    Some((received, code == 0));
            }
            let mut records = BTreeMap::from_iter(keyed::decode(
                found.records.as_deref().unwrap_or_default(),
                &mut 0,
            ));
            for range in &found.acquired_records {
                for offset in range.first_offset..=range.last_offset {
                    let (count, value) =
                        (range.delivery_count, records.remove(&offset).and_then(|one| one.value));
                    let all = history.deliveries.entry((partition, offset)).or_default();
                    held.insert((partition, offset), all.len());
                    all.push(SeenDelivery {
                        count,
                        value,
                        requested,
                        received,
                        ..SeenDelivery::default()
                    });
                }
            }
        }
        held
    }
}
