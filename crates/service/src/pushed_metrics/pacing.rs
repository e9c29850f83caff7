//! How often each client may ask for its subscription and push metrics.
//!
//! A client that is refused waits for its interval. One that pushed for another subscription, or with an unknown codec,
//! may ask at once, because it needs the answer. After its last push a client is gone.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::{MetricsPush, Subscribed, codec, life};
use crate::limits;
use crate::service_error::ServiceErrorKind as Kind;

/// The pace of all clients, by instance id.
#[derive(Debug, Default)]
pub struct Pacing(BTreeMap<u128, ClientPace>);

#[derive(Debug)]
struct ClientPace {
    subscription: i32,
    interval: Duration,
    asked_at: Option<Instant>,
    pushed_at: Option<Instant>,
    /// The last push was said to be the last.
    is_gone: bool,
    /// The last error tells the client to ask for its subscription.
    must_ask: bool,
    seen_at: Instant,
}

/// A request of a client, at a time.
#[derive(Debug)]
pub struct PacedRequest<'a> {
    pace: &'a mut ClientPace,
    now: Instant,
}

impl Pacing {
    /// The pace of a client. It begins anew with another subscription.
    pub fn client(&mut self, id: u128, to: &Subscribed, now: Instant) -> PacedRequest<'_> {
        if !self.0.contains_key(&id) && self.0.len() >= limits::METRICS_CLIENTS_MAX {
            self.forget(now);
        }
        let fresh = || ClientPace {
            subscription: to.id,
            interval: to.interval,
            asked_at: None,
            pushed_at: None,
            is_gone: false,
            must_ask: false,
            seen_at: now,
        };
        let pace = self.0.entry(id).or_insert_with(fresh);
        if pace.subscription != to.id {
            *pace = fresh();
        }
        pace.seen_at = now;
        PacedRequest { pace, now }
    }

    /// Makes room: clients that are silent go, or at least those that are silent for longest. So many go at once that
    /// the next clients find room without another search.
    fn forget(&mut self, now: Instant) {
        self.0.retain(|_, pace| now < pace.seen_at + life(pace.interval));
        if self.0.len() >= limits::METRICS_CLIENTS_MAX {
            let mut seen: Vec<Instant> = self.0.values().map(|pace| pace.seen_at).collect();
            let (_, last, _) = seen.select_nth_unstable(limits::METRICS_CLIENTS_MAX / 8);
            let last = *last;
            self.0.retain(|_, pace| pace.seen_at > last);
        }
    }
}

impl PacedRequest<'_> {
    /// The client asks for its subscription.
    pub fn subscribe(self) -> Result<(), Kind> {
        if !self.has_waited() && !self.pace.must_ask {
            return Err(Kind::QuotaExceeded);
        }
        self.pace.asked_at = Some(self.now);
        self.pace.must_ask = false;
        Ok(())
    }

    /// The client pushes metrics.
    pub fn push(mut self, push: &MetricsPush) -> Result<(), Kind> {
        let checked = self.check(push);
        let needs_answer = [Kind::UnknownSubscription, Kind::UnsupportedCompression];
        self.pace.must_ask = checked.is_err_and(|error| needs_answer.contains(&error));
        self.pace.is_gone |= push.is_last;
        checked
    }

    fn check(&mut self, push: &MetricsPush) -> Result<(), Kind> {
        if self.pace.is_gone {
            return Err(Kind::InvalidRequest);
        }
        // The first push after the subscription comes at a random moment of the interval.
        if self.pace.asked_at > self.pace.pushed_at || self.has_waited() {
            self.pace.pushed_at = Some(self.now);
        } else if !push.is_last {
            return Err(Kind::QuotaExceeded);
        }
        if push.subscription != self.pace.subscription {
            return Err(Kind::UnknownSubscription);
        }
        if codec(push.codec).is_none() {
            return Err(Kind::UnsupportedCompression);
        }
        if push.payload.len() > limits::METRICS_PUSH_BYTES_MAX {
            return Err(Kind::MetricsTooLarge);
        }
        Ok(())
    }

    fn has_waited(&self) -> bool {
        let last = self.pace.asked_at.max(self.pace.pushed_at);
        last.is_none_or(|last| self.now >= last + self.pace.interval)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(10);

    fn to(id: i32) -> Subscribed {
        Subscribed { id, metrics: Vec::new(), interval: INTERVAL }
    }

    fn push(subscription: i32) -> MetricsPush {
        MetricsPush { subscription, is_last: false, codec: 0, payload: Bytes::new() }
    }

    #[test]
    fn a_client_asks_and_pushes_once_in_an_interval() {
        let (mut pacing, begin) = (Pacing::default(), Instant::now());
        assert_eq!(pacing.client(7, &to(1), begin).subscribe(), Ok(()));
        assert_eq!(
            pacing.client(7, &to(1), begin).push(&push(1)),
            Ok(()),
            "at once after it asked"
        );
        let later = begin + INTERVAL / 2;
        let throttled = Err(Kind::QuotaExceeded);
        assert_eq!(pacing.client(7, &to(1), later).push(&push(1)), throttled);
        assert_eq!(pacing.client(7, &to(1), later).subscribe(), throttled);
        assert_eq!(pacing.client(8, &to(1), later).push(&push(1)), Ok(()), "another client");
        assert_eq!(pacing.client(7, &to(1), begin + INTERVAL).push(&push(1)), Ok(()));
    }

    #[test]
    fn a_client_may_ask_at_once_when_its_subscription_has_changed() {
        let (mut pacing, now) = (Pacing::default(), Instant::now());
        pacing.client(7, &to(1), now).subscribe().unwrap();
        let unknown = Err(Kind::UnknownSubscription);
        assert_eq!(pacing.client(7, &to(2), now).push(&push(1)), unknown);
        let later = now + Duration::from_millis(1);
        assert_eq!(pacing.client(7, &to(2), later).subscribe(), Ok(()));
        assert_eq!(pacing.client(7, &to(2), later).push(&push(2)), Ok(()));
    }

    #[test]
    fn the_last_push_is_taken_at_any_time_and_nothing_after_it() {
        let (mut pacing, now) = (Pacing::default(), Instant::now());
        pacing.client(7, &to(1), now).push(&push(1)).unwrap();
        let last = MetricsPush { is_last: true, ..push(1) };
        assert_eq!(pacing.client(7, &to(1), now).push(&last), Ok(()));
        assert_eq!(pacing.client(7, &to(1), now + INTERVAL).push(&last), Err(Kind::InvalidRequest));
        assert_eq!(
            pacing.client(7, &to(1), now + 2 * INTERVAL).push(&push(1)),
            Err(Kind::InvalidRequest)
        );
    }

    #[test]
    fn the_clients_that_are_silent_for_longest_make_room() {
        let (mut pacing, now) = (Pacing::default(), Instant::now());
        for id in 0..=limits::METRICS_CLIENTS_MAX as u128 {
            pacing.client(id, &to(1), now + Duration::from_micros(id as u64)).subscribe().unwrap();
        }
        let left = limits::METRICS_CLIENTS_MAX - limits::METRICS_CLIENTS_MAX / 8;
        assert_eq!(pacing.0.len(), left);
        let first = (limits::METRICS_CLIENTS_MAX + 1 - left) as u128;
        assert!(!pacing.0.contains_key(&(first - 1)) && pacing.0.contains_key(&first));
    }
}
