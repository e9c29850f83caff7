//! The errors and throttles that clients get, for operators. Every front end notes them here.
//!
//! An error is *lasting* once the same client has got it several times, over some seconds. The log then has one line for
//! it, and the node reports it until it has stopped.
//!
//! Short jobs have a new client id or address in each run. So a client's first refusal also counts for the *series* of all
//! clients of its user that get the same one.
//!
//! Clients choose the keys of this table. So each user and address has a share of it, in which a new error replaces the
//! one that was seen longest ago. In a full table, the largest share of the largest namespace gives way.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use ottla_model::{ClientKey, Principal, TopicId};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::caller::Caller;

/// The errors that one broker remembers: about 4 MB.
const ERRORS_MAX: usize = 4_096;

/// Those of one user at one address.
const SHARE_MAX: usize = 256;

/// The kept part of a name or a detail.
const TEXT_BYTES_MAX: usize = 256;

/// The least time between the first and the last occurrence of a lasting error. A failover is over by then.
const LASTING_TIME: Duration = Duration::from_secs(10);

/// The least time for which a lasting error is reported after its last occurrence.
const REPORTED_TIME_MIN: Duration = Duration::from_secs(30);

/// The pause between two sweeps for forgotten errors.
const SWEEP_PAUSE: Duration = Duration::from_secs(1);

/// The client id in the key of a series.
const SERIES_ID: &str = "\0";

/// The name of the error of a client that a quota delays.
pub const THROTTLED: &str = "Throttled";

/// The client of an error.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErrorClient {
    /// Its name for itself; empty if it has sent none.
    pub client_id: Arc<str>,
    /// Anonymous before its login.
    pub principal: Principal,
    /// Its address.
    pub host: IpAddr,
}

impl ErrorClient {
    /// A client of which only the address is known.
    pub fn at(host: IpAddr) -> Self {
        Self { client_id: "".into(), principal: Principal::anonymous(), host: host.to_canonical() }
    }
}

impl From<&Caller> for ErrorClient {
    fn from(caller: &Caller) -> Self {
        Self {
            client_id: Arc::clone(&caller.client_id),
            principal: caller.principal.clone(),
            host: caller.address.ip().to_canonical(),
        }
    }
}

/// The thing that an error is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorResource {
    /// The request as a whole.
    #[default]
    None,
    /// A kind, such as `topic`, and a name as the client has sent it.
    Named(&'static str, Arc<str>),
    /// A topic that the client has named by its id.
    TopicId(TopicId),
}

impl ErrorResource {
    /// A resource with the beginning of a name.
    pub fn named(kind: &'static str, name: &str) -> Self {
        Self::Named(kind, beginning(name).into())
    }
}

/// The repetition that makes an error a lasting one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorPersistence {
    /// Healthy clients never get it. A process that fails on it may be restarted only every five minutes.
    Refusal,
    /// Healthy clients get it now and then, and retry at once.
    Routine,
}

impl ErrorPersistence {
    fn count_min(self) -> u64 {
        match self {
            Self::Refusal => 3,
            Self::Routine => 10,
        }
    }

    /// The silence after which the error is forgotten.
    fn memory(self) -> Duration {
        match self {
            Self::Refusal => Duration::from_secs(360),
            Self::Routine => Duration::from_secs(35),
        }
    }
}

/// The identity of an error: occurrences with the same one are counted together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientErrorKey {
    /// Its client.
    pub client: ErrorClient,
    /// The name of the API or route; empty for an error of a connection or a quota.
    pub operation: &'static str,
    /// Kafka's name of the error, an HTTP status, or [`THROTTLED`].
    pub error: String,
    /// Its resource.
    pub resource: ErrorResource,
}

impl ClientErrorKey {
    /// The key of its series. Without a resource, only the address tells applications apart.
    fn of_series(&self) -> Self {
        let mut series = self.clone();
        series.client.client_id = SERIES_ID.into();
        if self.resource != ErrorResource::None {
            series.client.host = Ipv4Addr::UNSPECIFIED.into();
        }
        series
    }
}

/// An error that a client keeps getting.
#[derive(Clone, Debug)]
pub struct LastingError {
    /// Its identity.
    pub key: ClientErrorKey,
    /// The text of its last occurrence; may be empty.
    pub detail: String,
    /// Its occurrences.
    pub count: u64,
    /// The time since the first one.
    pub age: Duration,
}

#[derive(Debug)]
struct ErrorHistory {
    persistence: ErrorPersistence,
    detail: String,
    count: u64,
    first: Instant,
    last: Instant,
    longest_pause: Duration,
    /// The latest client of a series, which stands for it in reports.
    latest_client: Option<ErrorClient>,
}

impl ErrorHistory {
    fn new(persistence: ErrorPersistence, now: Instant) -> Self {
        Self {
            persistence,
            detail: String::new(),
            count: 0,
            first: now,
            last: now,
            longest_pause: Duration::ZERO,
            latest_client: None,
        }
    }

    /// Counts an occurrence. Returns whether the error has become a lasting one by it.
    fn add(&mut self, detail: &str, now: Instant) -> bool {
        if self.is_forgotten(now) {
            *self = Self::new(self.persistence, now);
        }
        let was_lasting = self.is_lasting();
        self.longest_pause = self.longest_pause.max(now - self.last);
        self.last = now;
        self.count += 1;
        detail.clone_into(&mut self.detail);
        self.is_lasting() && !was_lasting
    }

    fn is_lasting(&self) -> bool {
        self.count >= self.persistence.count_min() && self.last - self.first >= LASTING_TIME
    }

    fn is_forgotten(&self, now: Instant) -> bool {
        now - self.last >= self.persistence.memory()
    }

    fn is_reported(&self, now: Instant) -> bool {
        let has_stopped = now - self.last >= REPORTED_TIME_MIN.max(2 * self.longest_pause);
        self.is_lasting() && !has_stopped && !self.is_forgotten(now)
    }
}

/// The table of one broker.
#[derive(Debug, Default)]
pub struct ClientErrors(Mutex<ErrorShares>);

#[derive(Debug, Default)]
struct ErrorShares {
    by_client: BTreeMap<ClientKey, BTreeMap<ClientErrorKey, ErrorHistory>>,
    count: usize,
    swept: Option<Instant>,
}

impl ClientErrors {
    /// Counts an occurrence of an error.
    pub fn note(&self, key: &ClientErrorKey, persistence: ErrorPersistence, detail: &str) {
        let now = Instant::now();
        let detail = beginning(detail);
        let mut shares = self.0.lock();
        let Some(history) = shares.history(key, persistence, now) else { return };
        let mut has_begun = history.add(detail, now);
        if history.count == 1
            && persistence == ErrorPersistence::Refusal
            && let Some(series) = shares.history(&key.of_series(), persistence, now)
        {
            has_begun = series.add(detail, now);
            series.latest_client = Some(key.client.clone());
        }
        drop(shares);
        if has_begun {
            let ClientErrorKey { client, operation, error, resource } = key;
            tracing::warn!(
                client_id = &*client.client_id,
                user = client.principal.as_str(),
                host = %client.host,
                operation,
                error,
                ?resource,
                detail,
                "a client keeps getting an error; see `ottla doctor`"
            );
        }
    }

    /// Counts a delay by the quota with this name.
    pub fn note_throttle(&self, client: ErrorClient, quota: &str) {
        let resource = ErrorResource::named("quota", quota);
        let key = ClientErrorKey { client, operation: "", error: THROTTLED.to_owned(), resource };
        self.note(&key, ErrorPersistence::Routine, "");
    }

    /// Counts a connection that this side has refused or closed.
    pub fn note_connection(&self, client: ErrorClient, error: &str, reason: &str) {
        let resource = ErrorResource::None;
        let key = ClientErrorKey { client, operation: "", error: error.to_owned(), resource };
        self.note(&key, ErrorPersistence::Refusal, reason);
    }

    /// The lasting errors that have not stopped.
    pub fn lasting(&self) -> Vec<LastingError> {
        let now = Instant::now();
        let shares = self.0.lock();
        let all = shares.by_client.values().flatten();
        let reported = all.filter(|(_, history)| history.is_reported(now));
        let mut lasting: BTreeMap<ClientErrorKey, LastingError> = BTreeMap::new();
        for (key, history) in reported {
            let client = history.latest_client.as_ref().unwrap_or(&key.client).clone();
            let key = ClientErrorKey { client, ..key.clone() };
            // The latest client of a series may have a lasting error of its own.
            if history.latest_client.is_none() || !lasting.contains_key(&key) {
                let detail = history.detail.clone();
                let age = now - history.first;
                lasting
                    .insert(key.clone(), LastingError { key, detail, count: history.count, age });
            }
        }
        lasting.into_values().collect()
    }
}

impl ErrorShares {
    /// The history of an error, which is added if it is new.
    fn history(
        &mut self,
        key: &ClientErrorKey,
        persistence: ErrorPersistence,
        now: Instant,
    ) -> Option<&mut ErrorHistory> {
        let client = ClientKey::of_peer(key.client.host).with_principal(&key.client.principal);
        if !self.by_client.get(&client).is_some_and(|share| share.contains_key(key)) {
            self.make_room(client, now)?;
            let share = self.by_client.entry(client).or_default();
            share.insert(key.clone(), ErrorHistory::new(persistence, now));
            self.count += 1;
            assert!(self.count <= ERRORS_MAX && share.len() <= SHARE_MAX);
        }
        self.by_client.get_mut(&client)?.get_mut(key)
    }

    fn make_room(&mut self, client: ClientKey, now: Instant) -> Option<()> {
        if self.swept.is_none_or(|at| now - at >= SWEEP_PAUSE) {
            self.by_client.retain(|_, share| {
                share.retain(|_, history| !history.is_forgotten(now));
                !share.is_empty()
            });
            self.count = self.by_client.values().map(BTreeMap::len).sum();
            self.swept = Some(now);
        }
        let own = self.by_client.get(&client).map_or(0, BTreeMap::len);
        if self.count < ERRORS_MAX && own < SHARE_MAX {
            return Some(());
        }
        let mut of_tenants: BTreeMap<ClientKey, usize> = BTreeMap::new();
        for (owner, share) in &self.by_client {
            *of_tenants.entry(owner.tenant()).or_default() += share.len();
        }
        let givers =
            self.by_client.iter().filter(|(owner, _)| own < SHARE_MAX || **owner == client);
        let (giver, _) = givers.max_by_key(|(owner, share)| {
            let silence = share.values().next().map(|history| now - history.last);
            (of_tenants[&owner.tenant()], share.len(), **owner == client, silence)
        })?;
        let giver = *giver;
        let share = self.by_client.get_mut(&giver)?;
        let (oldest, _) =
            share.iter().min_by_key(|(_, history)| (history.is_reported(now), history.last))?;
        share.remove(&oldest.clone());
        if share.is_empty() {
            self.by_client.remove(&giver);
        }
        self.count -= 1;
        Some(())
    }
}

fn beginning(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn key(host: u8, topic: &str) -> ClientErrorKey {
        ClientErrorKey {
            client: ErrorClient::at([10, 0, 0, host].into()),
            operation: "Produce",
            error: "MessageTooLarge".to_owned(),
            resource: ErrorResource::named("topic", topic),
        }
    }

    async fn repeat(errors: &ClientErrors, persistence: ErrorPersistence, times: u32, pause: u64) {
        for _ in 0..times {
            advance(Duration::from_secs(pause)).await;
            errors.note(&key(1, "t"), persistence, "too long");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_error_is_reported_from_its_repetition_until_it_stops() {
        use ErrorPersistence::{Refusal, Routine};
        for (persistence, times, pause, is_lasting) in [
            (Refusal, 100, 0, false),
            (Refusal, 2, 20, false),
            (Refusal, 3, 5, true),
            (Refusal, 3, 300, true),
            (Routine, 9, 5, false),
            (Routine, 10, 5, true),
            (Routine, 50, 60, false),
        ] {
            let errors = ClientErrors::default();
            repeat(&errors, persistence, times, pause).await;
            assert_eq!(errors.lasting().len(), usize::from(is_lasting), "{times} × {pause} s");
            advance(REPORTED_TIME_MIN.max(Duration::from_secs(2 * pause))).await;
            assert!(errors.lasting().is_empty());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_names_is_bounded_and_displaces_no_lasting_error() {
        let errors = ClientErrors::default();
        repeat(&errors, ErrorPersistence::Refusal, 3, 5).await;
        for host in 1..=20 {
            for name in 0..2 * SHARE_MAX {
                errors.note(&key(host, &name.to_string()), ErrorPersistence::Refusal, "");
            }
        }
        assert_eq!(errors.0.lock().count, ERRORS_MAX);
        assert_eq!(errors.lasting()[0].key, key(1, "t"));
        advance(ErrorPersistence::Refusal.memory()).await;
        errors.note(&key(99, "t"), ErrorPersistence::Refusal, "");
        assert_eq!(errors.0.lock().count, 2, "the error and its series");
    }

    #[tokio::test(start_paused = true)]
    async fn rare_errors_do_not_fill_the_table() {
        let errors = ClientErrors::default();
        for host in 1..=3 {
            errors.note(&key(host, "t"), ErrorPersistence::Routine, "");
            assert_eq!(errors.0.lock().count, 1);
            advance(ErrorPersistence::Routine.memory()).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_table_has_room_for_another_client() {
        let errors = ClientErrors::default();
        for _ in 0..3 {
            for host in 2..=30 {
                for name in 0..SHARE_MAX {
                    errors.note(&key(host, &name.to_string()), ErrorPersistence::Refusal, "");
                }
            }
            repeat(&errors, ErrorPersistence::Refusal, 1, 5).await;
        }
        assert!(errors.lasting().iter().any(|error| error.key == key(1, "t")));
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_of_short_jobs_with_changing_names_and_addresses_are_one_lasting_error() {
        let job = |run: u8| {
            let mut job = key(run, "t");
            job.client.client_id = format!("job-{run}").into();
            job
        };
        for (persistence, reported) in
            [(ErrorPersistence::Refusal, vec![job(20)]), (ErrorPersistence::Routine, vec![])]
        {
            let errors = ClientErrors::default();
            for run in 1..=20 {
                advance(Duration::from_secs(5)).await;
                errors.note(&job(run), persistence, "");
            }
            let keys: Vec<_> = errors.lasting().into_iter().map(|error| error.key).collect();
            assert_eq!(keys, reported);
        }
    }
}
