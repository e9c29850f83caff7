//! The accounts of all quotas that are in use at one broker.
//!
//! A client chooses its client id, so a default quota can have any number of accounts. A connection keeps at most
//! four. Of the others, a sweep keeps at most [`limits::UNUSED_ACCOUNTS_MAX`].

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::namespace_limits::RecordFlow;
use ottla_control_api::security::{QuotaEntity, QuotaKind, SecuritySnapshot, SecurityWatch};
use ottla_storage::client_work::RequestTime;
use ottla_telemetry::Metrics;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::account::{QuotaAccount, QuotaLimit};
use super::limits;
use super::rate_plan::NamespaceRates;
use super::rate_ticket::limit_label;
use super::request_limits::{NamespacePercents, RequestLimits};
use super::rules::{self, QuotaSharers};
use crate::caller::Caller;
use crate::client_errors::{ClientErrors, ErrorClient};

/// The quotas of one broker. It enforces none before the tables are loaded, for which a broker's start waits.
pub(crate) struct QuotaLedger {
    pub(super) tables: SecurityWatch,
    /// The limits and guarantees of namespaces.
    pub rates: NamespaceRates,
    pub(super) percents: NamespacePercents,
    accounts: Mutex<QuotaAccounts>,
    /// The connection rates of named addresses, with the revision of the quotas that they are from.
    addresses: Mutex<(Option<u64>, BTreeMap<IpAddr, f64>)>,
    metrics: Arc<Metrics>,
    errors: Arc<ClientErrors>,
}

#[derive(Default)]
struct QuotaAccounts {
    by_sharers: BTreeMap<(QuotaKind, QuotaSharers), Arc<QuotaAccount>>,
    /// The number of accounts at which the next sweep is due.
    sweep_at: usize,
}

impl QuotaLedger {
    pub fn new(tables: SecurityWatch, metrics: Arc<Metrics>, errors: Arc<ClientErrors>) -> Self {
        Self {
            tables,
            rates: NamespaceRates::default(),
            percents: NamespacePercents::default(),
            accounts: Mutex::default(),
            addresses: Mutex::default(),
            metrics,
            errors,
        }
    }

    /// Charges a new connection. Returns its wait; `None` when it must be closed.
    pub fn admit_connection(&self, address: IpAddr) -> Option<Duration> {
        const KIND: QuotaKind = QuotaKind::ConnectionCreationRate;
        let address = address.to_canonical();
        let Some(value) = self.connection_rate(address) else { return Some(Duration::ZERO) };
        let limit = self.limit(KIND, QuotaSharers::Address(address), value);
        let wait = limit.try_charge(1.0, limits::CONNECTION_WAIT_MAX).ok();
        if wait != Some(Duration::ZERO) {
            self.count_throttle(ErrorClient::at(address), KIND.name(), wait.unwrap_or_default());
        }
        wait
    }

    /// Charges the creation or deletion of partitions. Returns whether the caller's quota allows it (KIP-599).
    pub fn admit_mutation(&self, caller: &Caller, partitions: i32) -> bool {
        let Some(limit) = self.limit_of(caller, QuotaKind::ControllerMutationRate) else {
            return true;
        };
        let debt_max = if caller.may_overdraw { Duration::MAX } else { Duration::ZERO };
        limit.try_charge(partitions.into(), debt_max).is_ok()
    }

    /// The time for which a client should not use a quota.
    pub fn pause(&self, caller: &Caller, kind: QuotaKind) -> Duration {
        let pause = self.limit_of(caller, kind).map_or(Duration::ZERO, |limit| limit.pause());
        if !pause.is_zero() {
            self.errors.note_throttle(caller.into(), kind.name());
        }
        pause
    }

    /// The time for which a client should make no request, by its own quota and by its namespace's limit.
    pub fn request_pause(&self, caller: &Caller) -> Duration {
        let longest = self.request_limits(caller).pause().filter(|(pause, _)| !pause.is_zero());
        let Some((pause, name)) = longest else { return Duration::ZERO };
        self.errors.note_throttle(caller.into(), name);
        pause
    }

    /// The time for which the clients of the caller's namespace should not produce, or fetch.
    pub fn namespace_pause(&self, caller: &Caller, flow: RecordFlow) -> Duration {
        let limit = self.rates.plan().and_then(|plan| plan.limit_of(&caller.namespace(), flow));
        let pause = limit.map_or(Duration::ZERO, |rate| rate.account.limit().pause());
        if !pause.is_zero() {
            self.errors.note_throttle(caller.into(), limit_label(flow));
        }
        pause
    }

    /// The lower of the caller's quota and its namespace's limit of produced bytes, in bytes per second.
    pub fn produce_rate(&self, caller: &Caller) -> Option<f64> {
        let plan = self.rates.plan();
        let shared = plan.and_then(|plan| plan.limit_of(&caller.namespace(), RecordFlow::Produce));
        let own = self.limit_of(caller, QuotaKind::ProducerByteRate);
        let limits = own.into_iter().chain(shared.map(|rate| rate.account.limit()));
        limits.map(|limit| limit.value()).reduce(f64::min)
    }

    /// Charges bytes that were read for a client, also to its namespace's limit.
    pub fn charge_read(&self, caller: &Caller, bytes: usize) {
        if let Some(limit) = self.limit_of(caller, QuotaKind::ConsumerByteRate) {
            limit.charge(bytes as f64, Instant::now());
        }
        let plan = self.rates.plan();
        if let Some(rate) =
            plan.and_then(|plan| plan.limit_of(&caller.namespace(), RecordFlow::Fetch))
        {
            rate.account.limit().charge(bytes as f64, Instant::now());
            rate.used.add(bytes);
        }
    }

    /// The account of a client's work outside its connection's task.
    pub fn request_time(&self, caller: &Caller) -> RequestTime {
        let limits = self.request_limits(caller);
        if limits.is_empty() {
            return RequestTime::default();
        }
        RequestTime::new(move |spent| limits.charge(spent, Instant::now()))
    }

    pub(super) fn request_limits(&self, caller: &Caller) -> RequestLimits {
        const KIND: QuotaKind = QuotaKind::RequestPercentage;
        let percents = self.tables.borrow().as_ref().map(|tables| self.percents.of(tables));
        let of_namespace = percents.filter(|percents| !percents.is_empty()).and_then(|percents| {
            let namespace = caller.namespace();
            let percent = *percents.get(&namespace)?;
            Some(self.limit(KIND, QuotaSharers::Namespace(namespace), percent))
        });
        RequestLimits { own: self.limit_of(caller, KIND), of_namespace }
    }

    /// The limit of a client; `None` without a quota of this kind.
    pub(super) fn limit_of(&self, caller: &Caller, kind: QuotaKind) -> Option<QuotaLimit> {
        let (tables, user) = (self.with_quotas()?, caller.principal.name().into());
        let (sharers, value) = rules::of_client(&tables, kind, &user, &caller.client_id)?;
        Some(self.limit(kind, sharers, value))
    }

    pub(super) fn count_throttle(&self, client: ErrorClient, quota: &'static str, pause: Duration) {
        self.errors.note_throttle(client, quota);
        self.metrics.security().throttles.with([quota]).inc();
        self.metrics.security().throttle_seconds.add(pause);
    }

    #[cfg(test)]
    pub(super) fn account_count(&self) -> usize {
        self.accounts.lock().by_sharers.len()
    }

    /// The tables, if they have any quota.
    fn with_quotas(&self) -> Option<Arc<SecuritySnapshot>> {
        self.tables.borrow().as_ref().filter(|tables| tables.has_quotas()).cloned()
    }

    fn connection_rate(&self, address: IpAddr) -> Option<f64> {
        let tables = self.with_quotas()?;
        let revision = Some(tables.revisions().quotas);
        let mut addresses = self.addresses.lock();
        if addresses.0 != revision {
            *addresses = (revision, rules::of_addresses(&tables).collect());
        }
        let default =
            || rules::value_of(&tables, &QuotaEntity::Ip(None), QuotaKind::ConnectionCreationRate);
        addresses.1.get(&address).copied().or_else(default)
    }

    fn limit(&self, kind: QuotaKind, sharers: QuotaSharers, value: f64) -> QuotaLimit {
        let mut accounts = self.accounts.lock();
        if accounts.by_sharers.len() >= accounts.sweep_at {
            accounts.sweep();
        }
        let open = || Arc::new(QuotaAccount::new(kind, value));
        let account = accounts.by_sharers.entry((kind, sharers)).or_insert_with(open);
        QuotaLimit::new(account.clone(), value)
    }
}

impl QuotaAccounts {
    /// Removes unused accounts. The time between sweeps grows with their cost.
    fn sweep(&mut self) {
        let now = Instant::now();
        let mut unused = Vec::new();
        self.by_sharers.retain(|key, account| {
            if Arc::strong_count(account) > 1 {
                return true;
            }
            let needed_until = account.needed_until();
            if needed_until > now {
                unused.push((Reverse(needed_until), key.clone()));
            }
            needed_until > now
        });
        if unused.len() > limits::UNUSED_ACCOUNTS_MAX {
            unused.select_nth_unstable(limits::UNUSED_ACCOUNTS_MAX);
            for (_, key) in &unused[limits::UNUSED_ACCOUNTS_MAX..] {
                self.by_sharers.remove(key);
            }
        }
        let kept = self.by_sharers.len();
        self.sweep_at = kept + limits::SWEEP_ACCOUNTS_MIN.max(kept / 2);
    }
}
