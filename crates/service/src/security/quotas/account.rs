//! The use of one quota by the clients that share it.
//!
//! An account is the time at which its use so far is paid for (the generic cell rate algorithm). Each use moves that
//! time by its cost: the amount divided by the rate. The part in the future is the *debt*.
//!
//! A small debt is tolerated, so bursts pass. Beyond it the account is *strict*: clients wait for all of the debt, the
//! burst included. A run from a cold start therefore has the rate of the quota.
//!
//! A request is served before it is paid for, so a flood is up to one request ahead. A megabyte is a tenth of ten
//! seconds at 1 MB/s. A strict account of bytes therefore charges half of its largest request and its credit once more,
//! as a *deposit*. The flood is then within half a request of its quota, in either direction.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ottla_control_api::security::QuotaKind;
use ottla_env::compiled_once;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::limits;

/// The balance of a quota, and the queue of the requests that wait for it.
#[derive(Debug)]
pub(super) struct QuotaAccount {
    kind: QuotaKind,
    balance: Mutex<QuotaBalance>,
    /// Held by the first waiting request. Tokio's mutex grants in order of arrival.
    turn: tokio::sync::Mutex<()>,
    /// The number of waiting requests.
    waiting: AtomicU32,
    /// Notifies the first one of a refund, and of the end of an expected cost.
    settled: Notify,
}

#[derive(Debug)]
struct QuotaBalance {
    /// The value of the quota when a client last looked it up.
    value: f64,
    paid_at: Instant,
    strict_until: Instant,
    deposit: Duration,
    /// The time at which the expected cost of running requests would be paid for.
    expected_until: Instant,
}

impl QuotaBalance {
    fn debt(&self, now: Instant) -> Duration {
        let is_strict = now < self.strict_until;
        if is_strict { self.paid_at.saturating_duration_since(now) } else { Duration::ZERO }
    }

    /// Charges a use that `began` at or before `now`.
    fn charge(&mut self, kind: QuotaKind, cost: Duration, began: Instant, now: Instant) {
        let is_strict = now < self.strict_until;
        if !is_strict {
            self.deposit = Duration::ZERO;
        }
        // A throttled client must not lose the quota of the time that its read took.
        let began = if is_strict { began } else { now };
        let earliest = began.checked_sub(limits::CREDIT_MAX).unwrap_or(began);
        self.paid_at = self.paid_at.max(earliest) + cost;
        let tolerated = if is_strict { Duration::ZERO } else { limits::DEBT_TOLERATED };
        if self.paid_at <= now + tolerated {
            return;
        }
        if matches!(kind, QuotaKind::ProducerByteRate | QuotaKind::ConsumerByteRate) {
            let deposit = cost.min(cost / 2 + limits::CREDIT_MAX).min(limits::DEPOSIT_MAX);
            let increase = deposit.saturating_sub(self.deposit);
            self.deposit += increase;
            self.paid_at += increase;
        }
        let debt_max = match kind {
            QuotaKind::RequestPercentage => limits::REQUEST_DEBT_MAX,
            _ => limits::DEBT_MAX,
        };
        self.paid_at = self.paid_at.min(now + debt_max);
        self.strict_until = self.paid_at + limits::RECOVERY;
    }
}

impl QuotaAccount {
    /// An account that was not used.
    pub fn new(kind: QuotaKind, value: f64) -> Self {
        let now = Instant::now();
        let balance = QuotaBalance {
            value,
            paid_at: now.checked_sub(limits::CREDIT_MAX).unwrap_or(now),
            strict_until: now,
            deposit: Duration::ZERO,
            expected_until: now,
        };
        let (turn, waiting, settled) = Default::default();
        Self { kind, balance: Mutex::new(balance), turn, waiting, settled }
    }

    /// The time from which a new account would do as well.
    pub fn needed_until(&self) -> Instant {
        let balance = self.balance();
        balance.strict_until.max(balance.paid_at + limits::CREDIT_MAX)
    }

    /// The limit by its present value.
    pub fn limit(self: &Arc<Self>) -> QuotaLimit {
        QuotaLimit { account: Arc::clone(self), value: self.balance().value }
    }

    /// Changes a value that changes often. The debt keeps its amount, whether the value rises or falls.
    pub fn set_value(&self, value: f64) {
        assert!(value > 0.0, "a quota of {value}");
        let now = Instant::now();
        let mut balance = self.balance();
        let factor = balance.value / value;
        balance.value = value;
        if balance.paid_at <= now || factor == 1.0 {
            return;
        }
        let scaled = |time: Duration| {
            let scaled = Duration::try_from_secs_f64(time.as_secs_f64() * factor);
            scaled.unwrap_or(limits::DEBT_MAX).min(limits::DEBT_MAX)
        };
        balance.paid_at = now + scaled(balance.paid_at - now);
        balance.deposit = scaled(balance.deposit);
        if now < balance.strict_until {
            balance.strict_until = balance.paid_at + limits::RECOVERY;
        }
        drop(balance);
        self.settled.notify_waiters();
    }

    fn balance(&self) -> MutexGuard<'_, QuotaBalance> {
        self.balance.lock()
    }
}

/// An account with the value of its quota. A request that began before a change is charged by the earlier value.
#[derive(Clone, Debug)]
pub(super) struct QuotaLimit {
    account: Arc<QuotaAccount>,
    value: f64,
}

impl QuotaLimit {
    /// The limit of an account. A raised quota pays the debt sooner; a lowered one does not prolong it.
    pub fn new(account: Arc<QuotaAccount>, value: f64) -> Self {
        assert!(value > 0.0, "a quota of {value}");
        let (mut balance, now) = (account.balance(), Instant::now());
        if value > balance.value && balance.paid_at > now {
            let factor = balance.value / value;
            balance.paid_at = now + (balance.paid_at - now).mul_f64(factor);
            balance.deposit = balance.deposit.mul_f64(factor);
            balance.strict_until = balance.strict_until.min(balance.paid_at + limits::RECOVERY);
        }
        balance.value = value;
        drop(balance);
        Self { account, value }
    }

    pub fn value(&self) -> f64 {
        self.value
    }

    pub fn kind(&self) -> QuotaKind {
        self.account.kind
    }

    /// The bytes that one fetch may read. They are fewer while many others wait.
    pub fn fetch_bytes_max(&self) -> usize {
        let fetches = self.account.waiting.load(Ordering::Relaxed) + 1;
        (self.value * limits::FETCH_SLICE.min(limits::FETCH_ROUND / fetches).as_secs_f64()) as usize
    }

    /// The time in which the quota allows an amount.
    pub fn cost(&self, amount: f64) -> Duration {
        let cost = Duration::try_from_secs_f64(amount / self.value);
        cost.map_or(limits::DEBT_MAX, |cost| cost.min(limits::DEBT_MAX))
    }

    /// The time that clients should pause.
    pub fn pause(&self) -> Duration {
        let debt = self.account.balance().debt(Instant::now());
        match self.kind() {
            QuotaKind::RequestPercentage => debt.min(limits::REQUEST_PAUSE_MAX),
            _ => debt,
        }
    }

    /// Whether its clients were throttled a moment ago.
    pub fn is_strict(&self) -> bool {
        Instant::now() < self.account.balance().strict_until
    }

    /// Charges an amount whose use began at this time.
    pub fn charge(&self, amount: f64, began: Instant) {
        self.account.balance().charge(self.kind(), self.cost(amount), began, Instant::now());
    }

    /// Returns `unused` of an amount that was charged at this time, as far as its cost is still in the future.
    pub fn refund(&self, amount: f64, unused: f64, charged: Instant) {
        debug_assert!(unused <= amount, "{unused} of {amount}");
        let (mut balance, now) = (self.account.balance(), Instant::now());
        let unpaid = (charged + self.cost(amount)).saturating_duration_since(now);
        let refund = unpaid.min(self.cost(amount) - self.cost(amount - unused));
        let debt = balance.paid_at.saturating_duration_since(now);
        balance.paid_at -= refund.min(debt);
        balance.strict_until = balance.strict_until.min(balance.paid_at + limits::RECOVERY);
        drop(balance);
        self.account.settled.notify_waiters();
    }

    /// Charges an amount, unless the debt exceeds `debt_max`. Returns the debt before, as the error if it does.
    pub fn try_charge(&self, amount: f64, debt_max: Duration) -> Result<Duration, Duration> {
        let (mut balance, now) = (self.account.balance(), Instant::now());
        let debt = balance.debt(now);
        if debt > debt_max {
            return Err(debt);
        }
        balance.charge(self.kind(), self.cost(amount), now, now);
        Ok(debt)
    }

    /// Waits behind earlier requests until the account has no debt. The caller charges its request before it drops the
    /// turn. Cancel safe.
    #[compiled_once]
    pub async fn turn(&self) -> QuotaTurn<'_> {
        let account = &*self.account;
        account.waiting.fetch_add(1, Ordering::Relaxed);
        let _counted = CountedWaiter(account);
        let mut turn = QuotaTurn { _held: account.turn.lock().await, has_waited: false };
        loop {
            let settled = account.settled.notified();
            let expected_until = account.balance().expected_until;
            let expected = expected_until.saturating_duration_since(Instant::now());
            let wait = self.pause().max(expected.saturating_sub(limits::EXPECTED_COST_MAX));
            // Each wake-up takes thread time, so a wait for all of that debt might never end.
            let is_over = turn.has_waited && self.kind() == QuotaKind::RequestPercentage;
            if wait.is_zero() || is_over {
                return turn;
            }
            turn.has_waited = true;
            let _ = timeout(wait, settled).await;
        }
    }

    /// Keeps the next requests back for a request whose cost is known only at its end.
    pub fn expect(&self, cost: Duration) -> ExpectedCost {
        let mut balance = self.account.balance();
        balance.expected_until = balance.expected_until.max(Instant::now()) + cost;
        ExpectedCost { account: self.account.clone(), cost, until: balance.expected_until }
    }
}

/// Counts a request as waiting until it is dropped.
struct CountedWaiter<'a>(&'a QuotaAccount);

impl Drop for CountedWaiter<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The first place in the queue of an account.
pub(super) struct QuotaTurn<'a> {
    _held: tokio::sync::MutexGuard<'a, ()>,
    /// Whether the request waited in this place.
    pub has_waited: bool,
}

/// The estimate for a running request. It ends when it is dropped, or when its time has passed: a fetch may wait for
/// records much longer.
#[derive(Debug)]
pub(super) struct ExpectedCost {
    account: Arc<QuotaAccount>,
    cost: Duration,
    until: Instant,
}

impl Drop for ExpectedCost {
    fn drop(&mut self) {
        let rest = self.cost.min(self.until.saturating_duration_since(Instant::now()));
        let mut balance = self.account.balance();
        if let Some(until) = balance.expected_until.checked_sub(rest) {
            balance.expected_until = until;
        }
        drop(balance);
        self.account.settled.notify_waiters();
    }
}
