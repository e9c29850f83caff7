//! The quotas of one connection: the wait before each request, and the pause in its response.

use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use ottla_control_api::security::{QuotaKind, SecurityWatch};
use ottla_env::compiled_once;
use ottla_model::{Principal, TopicId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::account::{ExpectedCost, QuotaLimit, QuotaTurn};
use super::ledger::QuotaLedger;
use super::limits;
use super::rate_plan::RatePlan;
use super::rate_ticket::RateTicket;
use super::request_limits::RequestLimits;
use crate::caller::Caller;
use crate::client_errors::ErrorClient;
use crate::limits::THROTTLE_MAX;

/// The quota that a request uses besides `request_percentage`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaDemand {
    /// A produce of this many bytes.
    Produce(usize),
    /// A fetch, whose response is charged.
    Fetch,
    /// A change of topics, which charges itself.
    Mutation,
    /// None.
    Other,
}

/// Admits the requests of one connection.
pub struct QuotaMeter {
    ledger: Arc<QuotaLedger>,
    tables: SecurityWatch,
    /// `None` while there is no quota, and no namespace with a limit on request time.
    revision: Option<QuotaRevision>,
    /// The limits at that revision; `None` until a request needs them.
    limits: Option<ClientLimits>,
    plans: watch::Receiver<Option<Arc<RatePlan>>>,
    /// The rates of namespaces; `None` while there are none.
    plan: Option<Arc<RatePlan>>,
    /// The topics whose guarantees the next request may use.
    topics: Vec<TopicId>,
    usage: Arc<ConnectionUsage>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct QuotaRevision {
    quotas: u64,
    /// `None` while no namespace has a limit on request time.
    namespaces: Option<u64>,
}

struct ClientLimits {
    principal: Principal,
    client_id: Arc<str>,
    request: RequestLimits,
    produce: Option<QuotaLimit>,
    fetch: Option<QuotaLimit>,
    mutation: Option<QuotaLimit>,
}

impl QuotaMeter {
    pub(crate) fn new(ledger: Arc<QuotaLedger>, usage: Arc<ConnectionUsage>) -> Self {
        let tables = ledger.tables.clone();
        let mut plans = ledger.rates.subscribe();
        let plan = plans.borrow_and_update().clone();
        let topics = Vec::new();
        let mut meter =
            Self { ledger, tables, revision: None, limits: None, plans, plan, topics, usage };
        meter.read_tables();
        meter
    }

    /// Whether the cluster has any quota, or any rate of a namespace. Without one, this is all that a request costs: two
    /// atomic loads.
    pub fn has_quotas(&mut self) -> bool {
        if self.tables.has_changed().unwrap_or(false) {
            self.read_tables();
        }
        if self.plans.has_changed().unwrap_or(false) {
            self.plan = self.plans.borrow_and_update().clone();
        }
        self.revision.is_some() || self.plan.is_some()
    }

    /// Names the topics whose guarantees the following requests may use.
    pub fn set_topics(&mut self, topics: Vec<TopicId>) {
        self.topics = topics;
    }

    /// Waits until the caller's quotas allow a request. Returns `None` when none applies to it. Cancel safe.
    #[compiled_once]
    pub async fn admit(&mut self, caller: &Caller, demand: QuotaDemand) -> Option<QuotaTicket> {
        while self.has_quotas() {
            let mut ticket = self.ticket(caller, demand)?;
            tokio::select! {
                biased;
                () = ticket.wait(demand, caller.may_overdraw) => return Some(ticket),
                () = self.until_changed() => {}
            }
        }
        None
    }

    /// Returns whether the quotas have changed.
    fn read_tables(&mut self) -> bool {
        let tables = self.tables.borrow_and_update();
        let revision = tables.as_ref().and_then(|tables| {
            let revisions = tables.revisions();
            let has_percents = !self.ledger.percents.of(tables).is_empty();
            let namespaces = has_percents.then_some(revisions.namespaces);
            (tables.has_quotas() || has_percents)
                .then_some(QuotaRevision { quotas: revisions.quotas, namespaces })
        });
        let has_changed = revision != self.revision;
        if has_changed {
            (self.revision, self.limits) = (revision, None);
            self.usage.charge_to(RequestLimits::default());
        }
        has_changed
    }

    /// Waits for a change of the quotas. A change of other tables must not cost a request its place in the queue.
    async fn until_changed(&mut self) {
        loop {
            tokio::select! {
                biased;
                Ok(()) = self.plans.changed() => {
                    self.plan = self.plans.borrow_and_update().clone();
                    return;
                }
                Ok(()) = self.tables.changed() => {
                    if self.read_tables() {
                        return;
                    }
                }
                else => pending().await,
            }
        }
    }

    fn ticket(&mut self, caller: &Caller, demand: QuotaDemand) -> Option<QuotaTicket> {
        self.limits.take_if(|limits| {
            limits.principal != caller.principal || limits.client_id != caller.client_id
        });
        let limits = self.limits.get_or_insert_with(|| {
            let request = self.ledger.request_limits(caller);
            self.usage.charge_to(request.clone());
            ClientLimits {
                principal: caller.principal.clone(),
                client_id: caller.client_id.clone(),
                request,
                produce: self.ledger.limit_of(caller, QuotaKind::ProducerByteRate),
                fetch: self.ledger.limit_of(caller, QuotaKind::ConsumerByteRate),
                mutation: self.ledger.limit_of(caller, QuotaKind::ControllerMutationRate),
            }
        });
        let demanded = match demand {
            QuotaDemand::Produce(_) => limits.produce.clone(),
            QuotaDemand::Fetch => limits.fetch.clone(),
            QuotaDemand::Mutation => limits.mutation.clone(),
            QuotaDemand::Other => None,
        };
        let rates = self.plan.as_ref().and_then(|plan| {
            RateTicket::new(&self.ledger.rates, plan, caller, demand, &self.topics)
        });
        (!limits.request.is_empty() || demanded.is_some() || rates.is_some()).then(|| QuotaTicket {
            ledger: self.ledger.clone(),
            client: caller.into(),
            usage: self.usage.clone(),
            request: limits.request.clone(),
            demanded,
            rates,
            admitted: Instant::now(),
            has_waited: false,
            expected: None,
        })
    }
}

/// The quotas of one admitted request, until its response is encoded.
pub struct QuotaTicket {
    ledger: Arc<QuotaLedger>,
    client: ErrorClient,
    usage: Arc<ConnectionUsage>,
    request: RequestLimits,
    /// The quota of its [`QuotaDemand`].
    demanded: Option<QuotaLimit>,
    /// The limit and the guarantees of its namespace.
    rates: Option<RateTicket>,
    admitted: Instant,
    /// The metrics have counted it.
    has_waited: bool,
    expected: Option<ExpectedCost>,
}

impl QuotaTicket {
    /// The most record bytes of a fetch, unless its first batch is longer.
    pub fn fetch_bytes_max(&self) -> Option<usize> {
        self.byte_limits().map(QuotaLimit::fetch_bytes_max).min()
    }

    /// Charges the response to a fetch.
    pub fn charge_fetch(&self, bytes: usize) {
        self.byte_limits().for_each(|limit| limit.charge(bytes as f64, self.admitted));
        self.usage.fetched_bytes.store(bytes, Ordering::Relaxed);
        if let Some(rates) = &self.rates {
            rates.count(bytes, self.admitted);
        }
    }

    /// Refunds the bytes of a Produce of this length that never arrived.
    pub fn refund_produce(&self, length: usize, received: usize) {
        for limit in self.byte_limits() {
            debug_assert_eq!(limit.kind(), QuotaKind::ProducerByteRate);
            limit.refund(length as f64, (length - received) as f64, self.admitted);
        }
    }

    /// The pause that the response asks of the client: the longest of its quotas.
    pub fn pause(&self) -> Duration {
        self.usage.charge_so_far();
        let demanded = self.demanded.iter().map(|limit| (limit.pause(), limit.kind().name()));
        let pauses = demanded.chain(self.request.pause());
        let of_namespace = self.rates.as_ref().and_then(RateTicket::pause);
        let Some((pause, quota)) = pauses.chain(of_namespace).max() else { return Duration::ZERO };
        let pause = pause.min(THROTTLE_MAX);
        if !pause.is_zero() && !self.has_waited {
            self.ledger.count_throttle(self.client.clone(), quota, pause);
        }
        pause
    }

    /// The limits that pay for its bytes.
    fn byte_limits(&self) -> impl Iterator<Item = &QuotaLimit> {
        self.demanded.iter().chain(self.rates.iter().flat_map(RateTicket::payers))
    }

    async fn wait(&mut self, demand: QuotaDemand, may_overdraw: bool) {
        self.wait_for_quotas(demand, may_overdraw).await;
        let Some(rates) = &mut self.rates else { return };
        let began = Instant::now();
        let delayed_by = rates.wait(demand, &self.usage).await;
        self.admitted = Instant::now();
        if let Some(quota) = delayed_by {
            self.has_waited = true;
            self.ledger.count_throttle(self.client.clone(), quota, began.elapsed());
        }
    }

    async fn wait_for_quotas(&mut self, demand: QuotaDemand, may_overdraw: bool) {
        let Self {
            ledger, client, usage, request, demanded, admitted, has_waited, expected, ..
        } = self;
        let mut note = |name: &'static str, turn: &QuotaTurn<'_>| {
            let began = std::mem::replace(admitted, Instant::now());
            if turn.has_waited {
                *has_waited = true;
                ledger.count_throttle(client.clone(), name, began.elapsed());
            }
        };
        for (limit, name) in request.iter() {
            usage.charge_so_far();
            note(name, &limit.turn().await);
        }
        // A client that knows KIP-599 is refused instead.
        let waits = demand != QuotaDemand::Mutation || may_overdraw;
        let Some(limit) = demanded.as_ref().filter(|_| waits) else { return };
        let turn = limit.turn().await;
        note(limit.kind().name(), &turn);
        match demand {
            QuotaDemand::Produce(bytes) => limit.charge(bytes as f64, Instant::now()),
            QuotaDemand::Fetch => {
                *expected = usage.fetch_cost(limit).map(|cost| limit.expect(cost))
            }
            QuotaDemand::Mutation => *expected = Some(limit.expect(limits::UNKNOWN_COST_MAX)),
            QuotaDemand::Other => {}
        }
    }
}

/// The measurements of one connection, which both of its halves make.
#[derive(Debug, Default)]
pub struct ConnectionUsage {
    /// The length of its last fetch response; 0 before the first.
    fetched_bytes: AtomicUsize,
    /// Whether `timer` has a limit.
    is_timed: AtomicBool,
    /// Its limits on request time, and the time since which its task has run without a charge.
    timer: Mutex<Option<(RequestLimits, Instant)>>,
}

impl ConnectionUsage {
    /// Charges the time that threads spend in `work` to the connection's `request_percentage`. Waits are free.
    pub fn timed<F: Future + Unpin>(&self, mut work: F) -> impl Future<Output = F::Output> + Unpin {
        poll_fn(move |context| {
            if self.is_timed.load(Ordering::Relaxed)
                && let Some((_, since)) = &mut *self.timer.lock()
            {
                *since = Instant::now();
            }
            let polled = Pin::new(&mut work).poll(context);
            self.charge_so_far();
            polled
        })
    }

    fn charge_to(&self, limits: RequestLimits) {
        self.charge_so_far();
        self.is_timed.store(!limits.is_empty(), Ordering::Relaxed);
        *self.timer.lock() = (!limits.is_empty()).then(|| (limits, Instant::now()));
    }

    /// Charges the running poll of [`Self::timed`] up to now.
    fn charge_so_far(&self) {
        if self.is_timed.load(Ordering::Relaxed)
            && let Some((limits, since)) = &mut *self.timer.lock()
        {
            let now = Instant::now();
            limits.charge(now - std::mem::replace(since, now), now);
        }
    }

    /// The expected cost of the next fetch. Without it, all connections of an account would read at once. An idle
    /// consumer expects next to nothing, and one within its quota delays nobody.
    pub(super) fn fetch_cost(&self, limit: &QuotaLimit) -> Option<Duration> {
        match self.fetched_bytes.load(Ordering::Relaxed) {
            0 => Some(limit.cost(limits::FIRST_FETCH_BYTES as f64).min(limits::UNKNOWN_COST_MAX)),
            bytes => limit.is_strict().then(|| limit.cost(bytes as f64).min(limits::FETCH_SLICE)),
        }
    }
}
