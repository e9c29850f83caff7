//! The way of one produce or fetch through the rates of its namespace.
//!
//! A request first waits for the hard limit. While the spare rate is limited, it then waits for whichever comes first: a
//! guarantee of its topics, that of its namespace, or the spare rate. So a request beyond a guarantee never delays the
//! following ones for longer than the guarantee would.
//!
//! Each namespace has one request in the queue of the spare rate. More connections gain nothing against other namespaces.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, select_all};
use ottla_control_api::namespace_limits::RecordFlow;
use ottla_env::compiled_once;
use ottla_model::TopicId;
use tokio::time::Instant;

use super::account::{ExpectedCost, QuotaAccount, QuotaLimit};
use super::meter::{ConnectionUsage, QuotaDemand};
use super::overload::SpareRate;
use super::rate_plan::{NamespaceRates, RatePlan, SpareQueue};
use super::shared_rate::SharedRate;
use crate::caller::Caller;

/// The name of the wait for the spare rate, in metrics and findings.
const OVERLOAD_LABEL: &str = "overload";

/// The name of the wait for a hard limit.
pub(super) fn limit_label(flow: RecordFlow) -> &'static str {
    match flow {
        RecordFlow::Produce => "namespace_produce_rate",
        RecordFlow::Fetch => "namespace_fetch_rate",
    }
}

/// See the module.
pub(super) struct RateTicket {
    flow: RecordFlow,
    limit: Option<Arc<SharedRate>>,
    of_topics: Vec<Arc<SharedRate>>,
    of_namespace: Option<Arc<SharedRate>>,
    /// `None` in a cluster without guarantees.
    spare: Option<Arc<SpareRate>>,
    /// `None` while the spare rate is unlimited.
    queue: Option<SpareQueue>,
    /// The accounts that have admitted it.
    turns: Vec<PassedTurn>,
    /// Whether a topic's guarantee has admitted it. Its bytes are then charged to the namespace's guarantee as well.
    is_paid_by_topic: bool,
}

/// The admission of a request by one account.
struct PassedTurn {
    limit: QuotaLimit,
    has_waited: bool,
    _expected: Option<ExpectedCost>,
}

impl RateTicket {
    /// `None` if no rate applies to the request.
    pub fn new(
        rates: &NamespaceRates,
        plan: &RatePlan,
        caller: &Caller,
        demand: QuotaDemand,
        topics: &[TopicId],
    ) -> Option<Self> {
        let flow = match demand {
            QuotaDemand::Produce(_) => RecordFlow::Produce,
            QuotaDemand::Fetch => RecordFlow::Fetch,
            QuotaDemand::Mutation | QuotaDemand::Other => return None,
        };
        let namespace = caller.namespace();
        let limit = plan.limit_of(&namespace, flow);
        let spare = plan.has_guarantees.then(|| Arc::clone(&rates.spare[flow as usize]));
        let is_limited = spare.as_ref().is_some_and(|spare| spare.is_limited());
        (limit.is_some() || spare.is_some()).then(|| Self {
            flow,
            limit,
            of_topics: topics.iter().filter_map(|topic| plan.of_topic(*topic, flow)).collect(),
            of_namespace: plan.guarantee_of(&namespace, flow),
            spare,
            queue: is_limited.then(|| plan.queue_of(namespace, flow)),
            turns: Vec::new(),
            is_paid_by_topic: false,
        })
    }

    /// Waits until the request may begin, and charges a produce. Returns the name of the rate that has delayed it.
    #[compiled_once]
    pub async fn wait(
        &mut self,
        demand: QuotaDemand,
        usage: &ConnectionUsage,
    ) -> Option<&'static str> {
        let mut delayed_by = None;
        if let Some(limit) = &self.limit {
            let turn = pass(&limit.account, demand, usage).await;
            delayed_by = turn.has_waited.then_some(limit_label(self.flow));
            self.turns.push(turn);
        }
        if let (Some(spare), Some(queue)) = (&self.spare, &self.queue) {
            let mut ways: Vec<BoxFuture<'_, PassedTurn>> = Vec::new();
            for guarantee in self.of_topics.iter().chain(&self.of_namespace) {
                ways.push(Box::pin(pass(&guarantee.account, demand, usage)));
            }
            ways.push(Box::pin(async {
                let _first_of_namespace = queue.lock().await;
                pass(&spare.account, demand, usage).await
            }));
            let (turn, way, others) = select_all(ways).await;
            drop(others);
            self.is_paid_by_topic = way < self.of_topics.len();
            delayed_by = delayed_by.or(turn.has_waited.then_some(OVERLOAD_LABEL));
            self.turns.push(turn);
        }
        if let QuotaDemand::Produce(bytes) = demand {
            self.count(bytes, Instant::now());
        }
        delayed_by
    }

    /// The limits that have admitted the request.
    pub fn payers(&self) -> impl Iterator<Item = &QuotaLimit> {
        self.turns.iter().map(|turn| &turn.limit)
    }

    /// Counts the bytes of the request, which its [payers](Self::payers) have been charged.
    pub fn count(&self, bytes: usize, began: Instant) {
        self.limit.iter().chain(&self.of_namespace).for_each(|rate| rate.used.add(bytes));
        self.of_topics.iter().for_each(|rate| rate.used.add(bytes.div_ceil(self.of_topics.len())));
        if let Some(spare) = &self.spare {
            spare.used.add(bytes);
        }
        if let Some(guarantee) = self.of_namespace.as_ref().filter(|_| self.is_paid_by_topic) {
            guarantee.account.limit().charge(bytes as f64, began);
        }
    }

    /// The pause of the hard limit, with its name. The other rates ask for none: one of them may admit the next request.
    pub fn pause(&self) -> Option<(Duration, &'static str)> {
        Some((self.limit.as_ref()?.account.limit().pause(), limit_label(self.flow)))
    }
}

/// Waits for the turn of a request, and charges a produce. Cancel safe: the poll that charges also returns.
async fn pass(
    account: &Arc<QuotaAccount>,
    demand: QuotaDemand,
    usage: &ConnectionUsage,
) -> PassedTurn {
    let waited_by = account.limit();
    let turn = waited_by.turn().await;
    // The value may have changed meanwhile.
    let limit = account.limit();
    let expected = match demand {
        QuotaDemand::Produce(bytes) => {
            limit.charge(bytes as f64, Instant::now());
            None
        }
        _ => usage.fetch_cost(&limit).map(|cost| limit.expect(cost)),
    };
    PassedTurn { limit, has_waited: turn.has_waited, _expected: expected }
}
