//! The limits and guarantees of namespaces at this broker: byte rates, connections and stored bytes.
//!
//! The broker reports its use to the leader twice a second, and learns its part of each rate, the connections of other
//! brokers and the stored bytes. So these limits can be exceeded for about a second. While no leader answers, rates are
//! divided equally, and the last counts stay.
//!
//! In a cluster without namespaces and guarantees, the follower only watches for the first of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use ottla_control_api::namespace_limits::{
    NamespaceGrants, NamespaceLimit, NamespaceMeasure, NamespaceReport, REPORT_INTERVAL,
    RecordFlow, refusal,
};
use ottla_control_api::security::SecurityWatch;
use ottla_control_api::{ChargesByNamespace, StorageCharges, TypedCalls as _, queries};
use ottla_env::{delay, spawn_blocking};
use ottla_format::feature_level::NAMESPACES_FROM;
use ottla_model::NamespaceName;
use ottla_storage::budget::Budget;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::resolver::TopicLookup;
use super::traffic::BrokerTraffic;
use super::{AclOperation, Caller, QuotaUse, Service};
use crate::configs::topic::has_level;
use crate::limits::CLUSTER_SETTINGS_INTERVAL;
use crate::security::quotas::limits::{
    LATENESS_PROBES, OVERLOAD_CHECK_WAIT, OVERLOAD_LATENESS, OVERLOAD_THREAD_WAIT, RATE_GRANT_LIFE,
    RATE_TICK,
};
use crate::security::quotas::{FlowConditions, GuaranteedTopic, wanted_rates};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The connections and stored bytes of namespaces, as far as this broker knows them.
#[derive(Debug, Default)]
pub(super) struct NamespaceHoldings {
    own_connections: Mutex<BTreeMap<NamespaceName, u64>>,
    /// The leader's last reply.
    granted: Mutex<NamespaceGrants>,
    /// The tables and holds of the namespaces that are at their limit of stored bytes.
    charges: Mutex<ChargesByNamespace>,
    /// Whether a namespace has a limit of its stored bytes.
    limits_stored_bytes: AtomicBool,
    /// The stated capacity of this broker, by [`RecordFlow`].
    capacities: Mutex<[Option<u64>; 2]>,
}

/// Counts as a connection of a namespace until it is dropped.
pub struct NamespaceConnection {
    traffic: Arc<BrokerTraffic>,
    namespace: NamespaceName,
}

impl Drop for NamespaceConnection {
    fn drop(&mut self) {
        let mut counts = self.traffic.namespaces.own_connections.lock();
        if let Some(count @ 2..) = counts.remove(&self.namespace) {
            counts.insert(self.namespace.clone(), count - 1);
        }
    }
}

impl Service {
    /// Counts a connection whose client has logged in, unless its namespace has all that it may have.
    pub fn admit_to_namespace(&self, caller: &Caller) -> Result<NamespaceConnection, ServiceError> {
        const LIMIT: NamespaceLimit = NamespaceLimit::Hard(NamespaceMeasure::Connections);
        let namespace = caller.namespace();
        let holdings = &self.traffic.namespaces;
        let max = self.namespace_limit(&namespace, LIMIT);
        let mut counts = holdings.own_connections.lock();
        let own = counts.get(&namespace).copied().unwrap_or(0);
        if let Some(max) = max {
            let others = holdings.granted.lock().other_connections.get(namespace.as_str()).copied();
            if own.saturating_add(others.unwrap_or(0)) >= max {
                let text = refusal(&namespace, LIMIT, max, "close some clients");
                return Err(ServiceError::new(Kind::PolicyViolation, text));
            }
        }
        counts.insert(namespace.clone(), own + 1);
        Ok(NamespaceConnection { traffic: Arc::clone(&self.traffic), namespace })
    }

    /// The text of a refusal, if a byte rate of the caller's namespace delays this use for longer than `wait_max`.
    pub fn namespace_rate_refusal(
        &self,
        caller: &Caller,
        wanted: QuotaUse,
        wait_max: Duration,
    ) -> Option<String> {
        let flow = match wanted {
            QuotaUse::Request => return None,
            QuotaUse::Read => RecordFlow::Fetch,
            QuotaUse::Write => RecordFlow::Produce,
        };
        let namespace = caller.namespace();
        let limit = NamespaceLimit::Hard(flow.measure());
        let max = self.namespace_limit(&namespace, limit)?;
        let is_exceeded = self.quotas.namespace_pause(caller, flow) > wait_max;
        is_exceeded.then(|| refusal(&namespace, limit, max, "retry later"))
    }

    /// The error of a produce, if the caller's namespace has all the bytes that it may store.
    pub(super) fn stored_bytes_refusal(&self, caller: &Caller) -> Option<ServiceError> {
        const LIMIT: NamespaceLimit = NamespaceLimit::Hard(NamespaceMeasure::StoredBytes);
        let holdings = &self.traffic.namespaces;
        if !holdings.limits_stored_bytes.load(Ordering::Relaxed) {
            return None;
        }
        let namespace = caller.namespace();
        let max = self.namespace_limit(&namespace, LIMIT)?;
        let stored = holdings.granted.lock().stored_bytes.get(namespace.as_str()).copied();
        (stored.unwrap_or(0) >= max).then(|| {
            let charges = holdings.charges.lock().get(namespace.as_str()).cloned();
            let remedy = self.stored_bytes_remedy(caller, &charges.unwrap_or_default());
            ServiceError::new(Kind::PolicyViolation, refusal(&namespace, LIMIT, max, &remedy))
        })
    }

    /// Names the largest tables and holds of the caller's namespace, as far as the caller may describe them.
    fn stored_bytes_remedy(&self, caller: &Caller, charges: &StorageCharges) -> String {
        /// A response repeats the text for each partition.
        const CAUSES_MAX: usize = 2;
        let access = self.access(caller);
        let shown = |kind, stored: &str| {
            let name = access.scope().shown(kind, stored)?;
            access.permits(AclOperation::Describe, kind, name).then(|| name.to_owned())
        };
        let mut parts = charges.describe(&shown);
        parts.truncate(CAUSES_MAX);
        let mut remedy = "delete records or topics".to_owned();
        if !charges.holds.is_empty() {
            remedy += ", advance or delete the holders";
        }
        if charges.table_bytes > 0 {
            remedy += ", drop tables or let their rows expire";
        }
        parts.push(remedy);
        parts.join("; ")
    }

    /// Reads the tables and holds of the namespaces that are at their limit. A leader of an earlier release has none.
    async fn follow_charges(&self, stored_bytes: &BTreeMap<Arc<str>, u64>) {
        let limit = NamespaceLimit::Hard(NamespaceMeasure::StoredBytes);
        let is_full = |(name, stored): &(&Arc<str>, &u64)| {
            let max =
                NamespaceName::new(name).ok().and_then(|name| self.namespace_limit(&name, limit));
            max.is_some_and(|max| **stored >= max)
        };
        let full: Vec<_> =
            stored_bytes.iter().filter(is_full).map(|(name, _)| name.clone()).collect();
        let mut charges = ChargesByNamespace::new();
        if !full.is_empty() {
            let asked = self.context.control.ask(queries::storage_charges(Some(full)));
            let Ok(Ok(answer)) = timeout(REPORT_INTERVAL, asked).await else { return };
            charges = answer;
        }
        *self.traffic.namespaces.charges.lock() = charges;
    }

    /// Checks that a caller may raise the guarantees of a topic from the configs `before` to those `after`.
    pub(super) async fn check_topic_guarantees(
        &self,
        caller: &Caller,
        before: &BTreeMap<String, String>,
        after: &BTreeMap<String, String>,
    ) -> Result<(), ServiceError> {
        for flow in RecordFlow::ALL {
            let rate = flow.topic_guarantee(after);
            if rate <= flow.topic_guarantee(before) {
                continue;
            }
            let config = flow.topic_guarantee_config();
            if !has_level(&self.context, NAMESPACES_FROM).await? {
                let text = format!(
                    "{config} needs feature level {}: run `ottla cluster upgrade finalize`",
                    NAMESPACES_FROM.0
                );
                return Err(ServiceError::new(Kind::InvalidConfig, text));
            }
            let namespace = caller.namespace();
            if namespace.is_default() {
                let denied = |kind| {
                    ServiceError::new(kind, format!("{config} needs ALTER_CONFIGS on the cluster"))
                };
                self.access(caller).cluster(AclOperation::AlterConfigs).map_err(denied)?;
                continue;
            }
            let limit = NamespaceLimit::Guaranteed(flow);
            let whole = self.namespace_limit(&namespace, limit);
            if rate > whole {
                let text =
                    refusal(&namespace, limit, whole.unwrap_or(0), &format!("lower {config}"));
                return Err(ServiceError::new(Kind::PolicyViolation, text));
            }
        }
        Ok(())
    }

    /// Follows the limits and guarantees, and reports their use. Never returns.
    pub(crate) fn follow_namespace_limits(&self) -> impl Future<Output = ()> + use<> {
        let mut follower = LimitFollower {
            service: self.clone(),
            tables: self.security.store.subscribe(),
            namespaces_revision: None,
            topics_revision: None,
            topics: Vec::new(),
            has_namespaces: false,
        };
        // Before the first client.
        follower.refresh();
        Box::pin(follower.run())
    }

    fn namespace_limit(&self, namespace: &NamespaceName, limit: NamespaceLimit) -> Option<u64> {
        limit.value_in(&self.security.store.snapshot()?.namespace(namespace)?.limits)
    }

    fn serving_brokers(&self) -> usize {
        self.context.view.brokers().iter().filter(|broker| broker.profile.serves_clients()).count()
    }

    /// Reports to the leader again and again. Never returns.
    async fn report_namespaces(&self) {
        let holdings = &self.traffic.namespaces;
        loop {
            let connections = holdings.own_connections.lock().clone().into_iter();
            let report = NamespaceReport {
                broker: self.context.options.node_id,
                demands: self.quotas.rates.demands(),
                connections: connections
                    .map(|(name, count)| (name.as_str().into(), count))
                    .collect(),
                needs_stored_bytes: holdings.limits_stored_bytes.load(Ordering::Relaxed),
            };
            let asked = self.context.control.ask(queries::report_namespaces(report));
            if let Ok(Ok(grants)) = timeout(RATE_GRANT_LIFE, asked).await {
                self.quotas.rates.grant(&grants.rates);
                // First, so that the first refusal already names its cause.
                Box::pin(self.follow_charges(&grants.stored_bytes)).await;
                *holdings.granted.lock() = grants;
            }
            delay(REPORT_INTERVAL).await;
        }
    }

    /// Reads the stated capacities again and again. Never returns.
    async fn follow_capacities(&self) {
        loop {
            if let Ok(configs) = self.context.control.entity_configs().await {
                let capacities = RecordFlow::ALL.map(|flow| flow.capacity(&configs));
                *self.traffic.namespaces.capacities.lock() = capacities;
            }
            delay(CLUSTER_SETTINGS_INTERVAL).await;
        }
    }

    /// The conditions of both directions. Records queue in a budget that is more than half full, or for their check.
    fn flow_conditions(&self, is_late: bool) -> [FlowConditions; 2] {
        let capacities = *self.traffic.namespaces.capacities.lock();
        let has_queue = |budget: &Budget| budget.used() > budget.total() / 2;
        let awaits_checks =
            self.context.producers.record_check.take_mean_wait() >= OVERLOAD_CHECK_WAIT;
        RecordFlow::ALL.map(|flow| {
            let has_queue = match flow {
                RecordFlow::Produce => awaits_checks || has_queue(self.context.writer().budget()),
                RecordFlow::Fetch => has_queue(&self.context.budgets.responses),
            };
            FlowConditions {
                capacity: capacities[flow as usize],
                is_overloaded: is_late || has_queue,
            }
        })
    }
}

/// Waits behind all ready tasks, and returns how long. A task that a timer wakes, or that calls `yield_now`, passes them.
///
/// A wake from another thread joins the queue of the runtime, and the task's own one that of its thread.
async fn wait_for_thread() -> Duration {
    let began = spawn_blocking(Instant::now).await.unwrap_or_else(|_| Instant::now());
    let mut has_queued = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_queued, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
    began.elapsed()
}

/// The task that keeps the rates of a broker current.
struct LimitFollower {
    service: Service,
    tables: SecurityWatch,
    /// The revisions that the rates follow from; `None` at first.
    namespaces_revision: Option<u64>,
    topics_revision: Option<u64>,
    topics: Vec<GuaranteedTopic>,
    has_namespaces: bool,
}

impl LimitFollower {
    async fn run(mut self) {
        let service = self.service.clone();
        loop {
            while !self.refresh() {
                tokio::select! {
                    biased;
                    Ok(()) = self.tables.changed() => {}
                    () = delay(CLUSTER_SETTINGS_INTERVAL) => {}
                }
            }
            tokio::select! {
                biased;
                () = self.measure_while_needed() => {}
                () = service.report_namespaces() => {}
                () = service.follow_capacities() => {}
            }
            *service.traffic.namespaces.granted.lock() = NamespaceGrants::default();
        }
    }

    async fn measure_while_needed(&mut self) {
        let mut has_guarantee_in_use = false;
        loop {
            let began = Instant::now();
            let probes = if has_guarantee_in_use { LATENESS_PROBES } else { 1 };
            let mut queued = Duration::ZERO;
            for _ in 0..probes {
                delay(RATE_TICK / probes).await;
                if has_guarantee_in_use {
                    queued += wait_for_thread().await;
                }
            }
            let length = began.elapsed();
            let is_late = length.saturating_sub(RATE_TICK) / probes >= OVERLOAD_LATENESS
                || queued / probes >= OVERLOAD_THREAD_WAIT;
            let is_needed = self.refresh();
            let service = &self.service;
            let conditions = service.flow_conditions(is_late && has_guarantee_in_use);
            has_guarantee_in_use =
                service.quotas.rates.tick(length, service.serving_brokers(), conditions);
            if !is_needed {
                return;
            }
        }
    }

    /// Follows changes of namespaces and topics. Returns whether the cluster has a namespace or a guarantee.
    fn refresh(&mut self) -> bool {
        let Some(tables) = self.tables.borrow_and_update().clone() else { return false };
        let service = &self.service;
        let topics_revision = Some(service.context.view.topics_revision());
        let namespaces_revision = Some(tables.revisions().namespaces);
        let have_topics_changed = topics_revision != self.topics_revision;
        if have_topics_changed {
            self.topics = guaranteed_topics(service);
            service
                .traffic
                .set_guaranteed_topics(self.topics.iter().map(|topic| topic.id).collect());
        }
        if have_topics_changed || namespaces_revision != self.namespaces_revision {
            let limits = || tables.namespaces().map(|entry| (&entry.name, &entry.limits));
            service
                .quotas
                .rates
                .set(wanted_rates(limits(), &self.topics), service.serving_brokers());
            let stored_bytes = NamespaceLimit::Hard(NamespaceMeasure::StoredBytes);
            let is_limited = limits().any(|(_, limits)| stored_bytes.value_in(limits).is_some());
            service.traffic.namespaces.limits_stored_bytes.store(is_limited, Ordering::Relaxed);
            self.has_namespaces = limits().next().is_some();
        }
        self.topics_revision = topics_revision;
        self.namespaces_revision = namespaces_revision;
        self.has_namespaces || !self.topics.is_empty()
    }
}

/// Of all namespaces. No caller sees them.
fn guaranteed_topics(service: &Service) -> Vec<GuaranteedTopic> {
    let mut guaranteed = Vec::new();
    for topic in TopicLookup::all(&*service.context) {
        guaranteed.extend(RecordFlow::ALL.into_iter().filter_map(|flow| {
            let rate = flow.topic_guarantee(&topic.configs)?;
            let namespace = NamespaceName::of_stored(topic.name.as_str());
            Some(GuaranteedTopic { id: topic.id, namespace, flow, rate })
        }));
    }
    guaranteed
}
