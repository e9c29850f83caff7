//! Precedence, rates and bounds, in paused time.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_control_api::security::QuotaKind::{self, *};
use ottla_control_api::security::{
    QuotaEntity, SecurityChange, SecurityEntry, SecurityKey, SecuritySnapshot,
};
use ottla_env::delay;
use ottla_format::command::NamespaceEntry;
use ottla_model::{NamespaceName, Principal};
use ottla_telemetry::Metrics;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::rules::{self, QuotaSharers};
use super::{ConnectionUsage, QuotaDemand, QuotaLedger, QuotaMeter, limits};
use crate::caller::Caller;

const MB: usize = 1_000_000;
const RUN: Duration = Duration::from_secs(10);
const ANY_USER: QuotaEntity = QuotaEntity::User(None);

/// A ledger with the tables that it follows.
struct Books {
    tables: watch::Sender<Option<Arc<SecuritySnapshot>>>,
    ledger: Arc<QuotaLedger>,
}

impl Books {
    fn with(entity: QuotaEntity, kind: QuotaKind, value: f64) -> Self {
        let (tables, followed) = watch::channel(Some(Arc::default()));
        let books = Self {
            tables,
            ledger: Arc::new(QuotaLedger::new(followed, Metrics::new(), Arc::default())),
        };
        books.set(entity, kind, Some(value));
        books
    }

    fn set(&self, entity: QuotaEntity, kind: QuotaKind, value: Option<f64>) {
        let change = match value {
            Some(value) => SecurityChange::Put(SecurityEntry::Quota { entity, kind, value }),
            None => SecurityChange::Remove(SecurityKey::Quota { entity, kind }),
        };
        self.tables.send_modify(|tables| Arc::make_mut(tables.as_mut().unwrap()).apply(&change));
    }

    fn meter(&self) -> QuotaMeter {
        QuotaMeter::new(self.ledger.clone(), Arc::default())
    }

    /// Produces on a new connection. Returns the wait of the request, and the pause in its response.
    async fn produce(&self, caller: &Caller, bytes: usize) -> (Duration, Duration) {
        let began = Instant::now();
        let ticket = self.meter().admit(caller, QuotaDemand::Produce(bytes)).await;
        (began.elapsed(), ticket.map(|ticket| ticket.pause()).unwrap_or_default())
    }
}

fn client(user: &str, client_id: &str) -> Caller {
    let (principal, client_id) = (Principal::user(user), client_id.into());
    Caller {
        principal,
        client_id,
        ..Caller::new(crate::LISTENER_DEFAULT.into(), ([127, 0, 0, 1], 5_000).into())
    }
}

/// Clients that send as fast as they can.
#[derive(Clone, Copy, Debug)]
struct Flood {
    connections: usize,
    /// The length of a produce, or of the batches that are fetched.
    batch_bytes: usize,
    /// The time until the response.
    latency: Duration,
    /// Whether the client pauses as the response asks.
    obeys: bool,
}

impl Flood {
    /// The bytes of the responses during a run from a cold start, as a share of the quota.
    async fn share_of_quota(self, kind: QuotaKind) -> f64 {
        let (books, done) = (Books::with(ANY_USER, kind, MB as f64), AtomicUsize::new(0));
        let connections = (0..self.connections).map(|_| self.connection(&books, kind, &done));
        assert!(timeout(RUN, join_all(connections)).await.is_err());
        done.into_inner() as f64 / MB as f64 / RUN.as_secs_f64()
    }

    async fn connection(self, books: &Books, kind: QuotaKind, done: &AtomicUsize) {
        let (mut meter, caller) = (books.meter(), client("alice", "app"));
        let is_fetch = kind == ConsumerByteRate;
        loop {
            let mut bytes = self.batch_bytes;
            let demand = if is_fetch { QuotaDemand::Fetch } else { QuotaDemand::Produce(bytes) };
            let ticket = meter.admit(&caller, demand).await.unwrap();
            if is_fetch {
                bytes *= (ticket.fetch_bytes_max().unwrap() / bytes).max(1);
            }
            delay(self.latency).await;
            if is_fetch {
                ticket.charge_fetch(bytes);
            }
            done.fetch_add(bytes, Ordering::Relaxed);
            let pause = ticket.pause();
            drop(ticket);
            if self.obeys {
                delay(pause).await;
            }
        }
    }
}

#[test]
fn the_most_specific_quota_applies_and_decides_who_shares_it() {
    let (alice, app): (Arc<str>, Arc<str>) = ("alice".into(), "app".into());
    let (user, id) = (|| Some(alice.clone()), || Some(app.clone()));
    let both = || QuotaSharers::UserAndClientId(alice.clone(), app.clone());
    let from_last_to_first = [
        (QuotaEntity::ClientId(None), QuotaSharers::ClientId(Default::default(), app.clone())),
        (QuotaEntity::ClientId(id()), QuotaSharers::ClientId(Default::default(), app.clone())),
        (QuotaEntity::User(None), QuotaSharers::User(alice.clone())),
        (QuotaEntity::UserAndClientId(None, None), both()),
        (QuotaEntity::UserAndClientId(None, id()), both()),
        (QuotaEntity::User(user()), QuotaSharers::User(alice.clone())),
        (QuotaEntity::UserAndClientId(user(), None), both()),
        (QuotaEntity::UserAndClientId(user(), id()), both()),
    ];
    // A quota of another kind hides none.
    let books = Books::with(QuotaEntity::UserAndClientId(user(), id()), ConsumerByteRate, 7.0);
    let found = |user: &str, id: &str| {
        let tables = books.tables.borrow().clone().unwrap();
        rules::of_client(&tables, ProducerByteRate, &user.into(), &id.into())
    };
    assert_eq!(found("alice", "app"), None);
    for (value, (entity, sharers)) in (1..).map(f64::from).zip(from_last_to_first) {
        books.set(entity, ProducerByteRate, Some(value));
        assert_eq!(found("alice", "app"), Some((sharers, value)));
    }
    for (user, id, value) in [("alice", "", 7.0), ("bob", "app", 5.0), ("bob", "other", 4.0)] {
        assert_eq!(found(user, id).unwrap().1, value, "{user} {id}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_default_gives_each_user_one_quota_for_all_of_its_connections() {
    let books = Books::with(ANY_USER, ProducerByteRate, MB as f64);
    let (waited, pause) = books.produce(&client("alice", "one"), 2 * MB).await;
    assert!(waited.is_zero() && !pause.is_zero());
    assert_eq!(books.produce(&client("bob", "one"), 1).await, Default::default());
    assert_eq!(books.produce(&client("alice", "two"), 1).await.0, pause);
}

#[tokio::test(start_paused = true)]
async fn a_byte_rate_holds_within_a_tenth_from_a_cold_start() {
    for kind in [ProducerByteRate, ConsumerByteRate] {
        for (connections, batch_bytes, latency_ms) in [
            (1, 16_000, 2),
            (1, MB, 2),
            (1, MB, 400),
            (1, 500_000, 100),
            (4, 100_000, 250),
            (50, 1_000, 20),
            (50, MB, 20),
        ] {
            for obeys in [true, false] {
                let latency = Duration::from_millis(latency_ms);
                let flood = Flood { connections, batch_bytes, latency, obeys };
                let share = flood.share_of_quota(kind).await;
                assert!((0.9..=1.1).contains(&share), "{share} of {kind:?} for {flood:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_within_its_quota_is_never_throttled() {
    let (books, caller) = (Books::with(ANY_USER, ProducerByteRate, MB as f64), client("a", ""));
    for _ in 0..100 {
        for _ in 0..9 {
            assert_eq!(books.produce(&caller, MB / 10).await, Default::default());
        }
        delay(Duration::from_secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn idle_consumers_do_not_slow_a_busy_one_of_their_account() {
    let (books, done) = (Books::with(ANY_USER, ConsumerByteRate, MB as f64), AtomicUsize::new(0));
    let idle = (0..20).map(async |_| {
        let mut meter = books.meter();
        loop {
            let ticket = meter.admit(&client("alice", "app"), QuotaDemand::Fetch).await.unwrap();
            delay(Duration::from_millis(500)).await;
            ticket.charge_fetch(20);
        }
    });
    let latency = Duration::from_millis(20);
    let busy = Flood { connections: 1, batch_bytes: 10_000, latency, obeys: true };
    let all =
        async { tokio::join!(join_all(idle), busy.connection(&books, ConsumerByteRate, &done)) };
    assert!(timeout(2 * RUN, all).await.is_err());
    let done = done.into_inner();
    assert!((18 * MB..=22 * MB).contains(&done), "{done}");
}

#[tokio::test(start_paused = true)]
async fn a_waiting_request_follows_a_change_of_its_quota() {
    let second = Duration::from_secs(1);
    for (new_value, wait_max) in [(None, second), (Some(1e9), second + second / 10)] {
        let (books, caller) = (Books::with(ANY_USER, ProducerByteRate, 1e3), client("a", ""));
        assert_eq!(books.produce(&caller, MB).await.1, crate::limits::THROTTLE_MAX);
        let change = async {
            delay(second).await;
            books.set(ANY_USER, ProducerByteRate, new_value);
        };
        let ((waited, pause), ()) = tokio::join!(books.produce(&caller, 1), change);
        assert!((second..=wait_max).contains(&waited) && pause.is_zero(), "{waited:?} {pause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lowered_quota_does_not_prolong_the_debt() {
    let (books, caller) = (Books::with(ANY_USER, ProducerByteRate, 1e8), client("a", ""));
    let (_, pause) = books.produce(&caller, 200 * MB).await;
    books.set(ANY_USER, ProducerByteRate, Some(1e3));
    assert_eq!(books.produce(&caller, 1).await.0, pause);
}

#[tokio::test(start_paused = true)]
async fn thread_time_holds_its_percentage_and_pauses_for_a_second_at_most() {
    let (books, caller) = (Books::with(ANY_USER, RequestPercentage, 5.0), client("a", ""));
    let milliseconds = AtomicUsize::new(0);
    let connections = (0..10).map(async |_| {
        let usage = Arc::<ConnectionUsage>::default();
        let mut meter = QuotaMeter::new(books.ledger.clone(), usage.clone());
        let requests = async {
            loop {
                meter.admit(&caller, QuotaDemand::Other).await;
                // The clock moves while the connection is polled, as it does during work.
                tokio::time::advance(Duration::from_millis(1)).await;
                milliseconds.fetch_add(1, Ordering::Relaxed);
                delay(Duration::from_millis(5)).await;
            }
        };
        usage.timed(Box::pin(requests)).await
    });
    assert!(timeout(RUN, join_all(connections)).await.is_err());
    let milliseconds = milliseconds.into_inner();
    assert!((450..=550).contains(&milliseconds), "{milliseconds}");
    let limit = books.ledger.limit_of(&caller, RequestPercentage).unwrap();
    limit.charge(100.0 * 60.0, Instant::now());
    let (waited, pause) = books.produce(&caller, 1).await;
    assert_eq!((waited, pause), (limits::REQUEST_PAUSE_MAX, limits::REQUEST_PAUSE_MAX));
}

/// The milliseconds of a thread that ten busy users of a namespace get during a run.
async fn thread_time_of(books: &Books, namespace: &NamespaceName) -> usize {
    let milliseconds = AtomicUsize::new(0);
    let connections = (0..10).map(async |number| {
        let caller = client(&format!("{}user{number}", namespace.prefix()), "");
        let usage = Arc::<ConnectionUsage>::default();
        let mut meter = QuotaMeter::new(books.ledger.clone(), usage.clone());
        let requests = async {
            loop {
                meter.admit(&caller, QuotaDemand::Other).await;
                tokio::time::advance(Duration::from_millis(1)).await;
                milliseconds.fetch_add(1, Ordering::Relaxed);
                delay(Duration::from_millis(5)).await;
            }
        };
        usage.timed(Box::pin(requests)).await
    });
    assert!(timeout(RUN, join_all(connections)).await.is_err());
    milliseconds.into_inner()
}

#[tokio::test(start_paused = true)]
async fn all_users_of_a_namespace_share_its_request_time_whatever_their_own_quotas() {
    let [red, blue] = ["red", "blue"].map(|name| NamespaceName::new(name).unwrap());
    let generous = QuotaEntity::User(Some(format!("{}user0", red.prefix()).into()));
    let books = Books::with(generous.clone(), RequestPercentage, 1_000.0);
    let limits = [("request.percent".to_owned(), "5".to_owned())].into();
    let entry = NamespaceEntry { name: red.clone(), id: 1, is_deleting: false, limits };
    let change = SecurityChange::Put(SecurityEntry::Namespace(entry.into()));
    books.tables.send_modify(|tables| Arc::make_mut(tables.as_mut().unwrap()).apply(&change));
    for quota in [Some(1_000.0), None] {
        books.set(generous.clone(), RequestPercentage, quota);
        let milliseconds = thread_time_of(&books, &red).await;
        assert!((450..=550).contains(&milliseconds), "{milliseconds}");
    }
    assert!(thread_time_of(&books, &blue).await > 5_000);
    // The work of HTTP requests and of jobs has the same account.
    let [worker, other] = ["a", "b"].map(|name| client(&format!("{}{name}", red.prefix()), ""));
    assert_eq!(books.ledger.request_pause(&other), Duration::ZERO);
    books.ledger.request_limits(&worker).charge(RUN, Instant::now());
    assert_eq!(books.ledger.request_pause(&other), limits::REQUEST_PAUSE_MAX);
    assert_eq!(books.ledger.request_pause(&client("a", "")), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn mutations_beyond_the_rate_are_refused_unless_the_caller_is_old() {
    let (books, caller) = (Books::with(ANY_USER, ControllerMutationRate, 20.0), client("a", ""));
    let mut admitted = 0;
    for _ in 0..1_000 {
        admitted += 2 * i32::from(books.ledger.admit_mutation(&caller, 2));
        delay(RUN / 1_000).await;
    }
    assert!((180..=220).contains(&admitted), "{admitted}");
    let old = Caller { may_overdraw: true, ..caller.clone() };
    assert!(books.ledger.admit_mutation(&old, 100) && books.ledger.admit_mutation(&old, 100));
    assert!(!books.ledger.admit_mutation(&caller, 1));
    let began = Instant::now();
    books.meter().admit(&caller, QuotaDemand::Mutation).await;
    assert_eq!(began.elapsed(), Duration::ZERO);
    books.meter().admit(&old, QuotaDemand::Mutation).await;
    assert!(began.elapsed() >= Duration::from_secs(9));
}

#[tokio::test(start_paused = true)]
async fn each_address_connects_at_its_own_rate() {
    let books = Books::with(QuotaEntity::Ip(None), ConnectionCreationRate, 10.0);
    books.set(QuotaEntity::Ip(Some("0:0:0:0:0:0:0:1".into())), ConnectionCreationRate, Some(20.0));
    books.set(QuotaEntity::Ip(Some("192.0.2.9".into())), ConnectionCreationRate, Some(30.0));
    let addresses = ["192.0.2.7", "192.0.2.8", "::1", "::ffff:192.0.2.9"];
    let (mut served, end) = ([0; 4], Instant::now() + RUN);
    while Instant::now() < end {
        for (address, served) in addresses.iter().zip(&mut served) {
            if let Some(wait) = books.ledger.admit_connection(address.parse::<IpAddr>().unwrap()) {
                assert!(wait <= limits::CONNECTION_WAIT_MAX);
                *served += i32::from(Instant::now() + wait <= end);
            }
        }
        delay(Duration::from_millis(5)).await;
    }
    for (served, expected) in served.into_iter().zip([100, 100, 200, 300]) {
        assert!((served - expected).abs() <= expected / 10, "{served} for {expected}");
    }
}

#[tokio::test(start_paused = true)]
async fn accounts_are_bounded_and_keep_the_largest_debts() {
    let books = Books::with(QuotaEntity::ClientId(None), ProducerByteRate, 1e3);
    let (debtor, mut meter) = (client("a", "debtor"), books.meter());
    books.produce(&debtor, 20_000).await;
    let accounts_max = 3 * (limits::UNUSED_ACCOUNTS_MAX + 1) / 2;
    for number in 0..2 * accounts_max {
        meter.admit(&client("a", &number.to_string()), QuotaDemand::Produce(2_000)).await;
        assert!(books.ledger.account_count() <= accounts_max + 1);
    }
    assert!(books.produce(&debtor, 1).await.0 >= Duration::from_secs(20));
}

#[tokio::test(start_paused = true)]
async fn a_zero_that_an_earlier_release_has_stored_limits_nobody() {
    let books = Books::with(ANY_USER, ProducerByteRate, 0.0);
    books.set(QuotaEntity::Ip(None), ConnectionCreationRate, Some(0.0));
    books.set(QuotaEntity::Ip(Some("10.0.0.1".into())), ConnectionCreationRate, Some(0.0));
    for _ in 0..3 {
        assert_eq!(books.produce(&client("alice", "app"), MB).await, Default::default());
        let wait = books.ledger.admit_connection(IpAddr::from([10, 0, 0, 1]));
        assert_eq!(wait, Some(Duration::ZERO));
    }
}
