//! The quotas of callers without a Kafka connection: HTTP, background work, and other code in this process.
//!
//! A connection waits before it receives a frame, and charges its own requests. For every other caller, `produce` and
//! `fetch` do both by themselves, so no front end can forget it. A front end that holds a shared turn during an operation
//! asks for [`Service::quota_pause`] first.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::namespace_limits::RecordFlow;
use ottla_control_api::security::QuotaKind;
use ottla_env::compiled_once;
use ottla_model::TopicId;
use ottla_storage::client_work::WorkAccount;
use tokio::time::{Instant, timeout};

use super::traffic::TrafficMeter;
use super::{AclOperation, Caller, PartitionsOf, Service, TopicKey};
use crate::security::quotas::{QuotaDemand, QuotaMeter, QuotaTicket};

/// The least time that a fetch waits for its quota. The running fetches of its user may delay it for half of that.
const FETCH_ADMISSION_MIN: Duration = Duration::from_millis(100);

/// Long work looks up its limits on request time again after this time, so that a new limit reaches a running job.
const REQUEST_LIMITS_LIFE: Duration = Duration::from_secs(1);

/// The use that a caller is about to make of its quotas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaUse {
    /// Only time.
    Request,
    /// Time, and fetched bytes.
    Read,
    /// Time, and produced bytes.
    Write,
}

/// The quotas of one fetch.
pub(super) struct FetchMeter {
    service: Service,
    meter: QuotaMeter,
    caller: Caller,
}

impl FetchMeter {
    /// Waits for the caller's turn. The error is the pause that remains after `wait_max`.
    #[compiled_once]
    pub async fn admit(
        mut self: Box<Self>,
        wait_max: Duration,
    ) -> Result<Option<QuotaTicket>, Duration> {
        let Self { service, meter, caller } = &mut *self;
        let admitted = meter.admit(caller, QuotaDemand::Fetch);
        let admitted = timeout(wait_max.max(FETCH_ADMISSION_MIN), admitted).await;
        admitted.map_err(|_| service.quota_pause(caller, QuotaUse::Read).max(FETCH_ADMISSION_MIN))
    }
}

impl Service {
    /// The time after which the caller's quotas and its namespace's limits allow a use; zero if they do now.
    pub fn quota_pause(&self, caller: &Caller, wanted: QuotaUse) -> Duration {
        let of_requests = self.quotas.request_pause(caller);
        let (kind, flow) = match wanted {
            QuotaUse::Request => return of_requests,
            QuotaUse::Read => (QuotaKind::ConsumerByteRate, RecordFlow::Fetch),
            QuotaUse::Write => (QuotaKind::ProducerByteRate, RecordFlow::Produce),
        };
        let of_bytes = self.quotas.pause(caller, kind);
        of_requests.max(of_bytes).max(self.quotas.namespace_pause(caller, flow))
    }

    /// The bytes that the caller's quota and its namespace's limit allow it to produce in a time. `None`: it has neither.
    pub fn produce_allowance(&self, caller: &Caller, time: Duration) -> Option<usize> {
        self.quotas.produce_rate(caller).map(|rate| (rate * time.as_secs_f64()) as usize)
    }

    /// Waits for the quotas of several produces at once, and charges their bytes. Returns the caller for these produces,
    /// which then wait for no quota. So a transaction does not time out between them.
    pub async fn prepay_produces(
        &self,
        caller: &Caller,
        topics: &[TopicId],
        bytes: usize,
    ) -> Caller {
        let written = topics.iter().map(|topic| TopicKey::Id(*topic));
        let written: Vec<PartitionsOf<TopicKey<'_>, Bytes>> =
            written.map(|topic| PartitionsOf::new(topic, [])).collect();
        self.meter_produce(caller, &written, bytes).await;
        Caller { is_metered_by_service: false, ..caller.clone() }
    }

    /// Charges the time that threads spend in `work` to the caller's `request_percentage` and to its namespace's
    /// `request.percent`. Waits are free.
    pub async fn timed<T>(&self, caller: &Caller, work: impl Future<Output = T>) -> T {
        let mut time = self.quotas.request_time(caller);
        let mut found_at = Instant::now();
        let mut work = pin!(work);
        poll_fn(|context| {
            if found_at.elapsed() >= REQUEST_LIMITS_LIFE {
                time = self.quotas.request_time(caller);
                found_at = Instant::now();
            }
            time.charge(|| work.as_mut().poll(context))
        })
        .await
    }

    /// Runs work whose cost the caller chooses: off the serving threads, in its turn, and at its expense.
    pub async fn work_for<T: Send + 'static>(
        &self,
        caller: &Caller,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.work_account(caller).run(work).await
    }

    pub(super) fn work_account(&self, caller: &Caller) -> WorkAccount {
        self.context.groups.work().of(
            &caller.principal,
            caller.key(),
            self.quotas.request_time(caller),
        )
    }

    /// Waits until the caller may produce these bytes, and charges them.
    pub(super) async fn meter_produce(
        &self,
        caller: &Caller,
        topics: &[PartitionsOf<TopicKey<'_>, Bytes>],
        bytes: usize,
    ) {
        let Some(mut meter) = self.own_meter(caller) else { return };
        if self.traffic.has_guaranteed_topics() {
            let resolver = self.resolver(caller).quiet();
            let written =
                topics.iter().map(|named| resolver.topic(AclOperation::Write, named.topic));
            meter.set_topics(written.flatten().map(|topic| topic.id).collect());
        }
        Box::pin(meter.admit(caller, QuotaDemand::Produce(bytes))).await;
    }

    pub(super) fn meter_fetch(
        &self,
        caller: &Caller,
        traffic: &TrafficMeter,
    ) -> Option<Box<FetchMeter>> {
        let mut meter = self.own_meter(caller)?;
        meter.set_topics(traffic.guaranteed_topics());
        Some(Box::new(FetchMeter { service: self.clone(), meter, caller: caller.clone() }))
    }

    /// `None` if the service does not meter the caller, or the cluster has no quota.
    fn own_meter(&self, caller: &Caller) -> Option<QuotaMeter> {
        let mut meter =
            caller.is_metered_by_service.then(|| self.quota_meter(Default::default()))?;
        meter.has_quotas().then_some(meter)
    }
}
