//! Finds out from the requests of a connection whether its producer waits for acknowledgements.
//!
//! A producer has a *window*: the most requests that it keeps in flight. No request names it, and on the inline route it
//! rarely fills. So the evidence comes from objects:
//!
//! 1. A response that follows a long silence shows a window that may be full.
//! 2. The producer *waits* if its requests were also much more frequent before than that window allows on objects.
//! 3. A producer that has never been inline cannot show that. When its requests keep following such responses, it gets a
//!    short trial.
//!
//! The verdict expires, so that a wrong one costs little. The next object then renews it, for a longer time.
//!
//! Three cases need no trial. A producer with megabytes in flight is tuned for objects. One that sends a single record at a
//! time is synchronous, also when its next record goes to another broker. One that *lingers* keeps up: its batches have
//! collected fresh records for a while, and have room for more. Its requests are no evidence, however frequent they are.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ottla_model::TimestampMs;
use ottla_storage::write::{AppendBatch, RouteNeed};
use ottla_wire::batch::parse_head;
use parking_lot::Mutex;
use tokio::time::Instant;

/// With more bytes in flight a producer is tuned for objects: more than one batch of Kafka's default maximum.
const BULK_BYTES_MIN: usize = 3 << 19;

/// It counts as tuned for this time.
const BULK_KEPT: Duration = Duration::from_secs(5);

/// A batch has lingered if its timestamps span this many milliseconds. Default lingers are at most 10.
const LINGER_MS_MIN: i64 = 40;

/// With an older last record, in milliseconds, its producer is behind, or its timestamps are not those of its sends.
const LINGERED_AGE_MS_MAX: u64 = 1_000;

/// A longer batch is full for most libraries.
const LINGERED_BYTES_MAX: usize = 900_000;

/// The time over which requests are counted, and that of a trial.
const SPAN: Duration = Duration::from_millis(200);

/// The inline route must be this much faster than objects.
const GAIN_MIN: f64 = 1.5;

/// A slower response counts as this. It shows an outage, not the store's speed.
const OBJECT_WAIT_MAX: Duration = Duration::from_secs(2);

/// The points for a trial. A request that follows a response at once has half of them, and a later one has one.
const TRIAL_POINTS: u8 = 8;

/// The pause after the first trial, and the longest one.
const TRIAL_PAUSES: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(60)];

/// The life of the first verdict, and the longest one.
const VERDICT_LIVES: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(1_800)];

/// Each pause or life is so many times as long as the one before.
const GROWTH: u32 = 4;

/// The need of a connection's producer, shared with its pending produces.
#[derive(Clone, Debug, Default)]
pub(in crate::service) struct SharedNeed(Arc<Mutex<ProducerNeed>>);

/// The batches of a request, as far as they tell of its producer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequestFacts {
    pub bytes: usize,
    pub records: u64,
    /// The longest batch spans a linger, and its last record is fresh.
    pub has_lingered: bool,
    /// A batch has about the default maximum of most libraries.
    pub is_full: bool,
}

impl RequestFacts {
    pub fn of(batches: &[AppendBatch], now: TimestampMs) -> Self {
        let all = || batches.iter().map(|append| append.batch.bytes());
        // A quiet partition's batch may linger beside that of a partition that is behind.
        let longest =
            all().max_by_key(|bytes| bytes.len()).and_then(|bytes| parse_head(bytes).ok());
        Self {
            bytes: all().map(|bytes| bytes.len()).sum(),
            records: batches.iter().map(|append| u64::from(append.batch.record_count())).sum(),
            has_lingered: longest.is_some_and(|header| {
                spans_linger(header.base_timestamp..=header.max_timestamp, now)
            }),
            is_full: all().any(|bytes| bytes.len() > LINGERED_BYTES_MAX),
        }
    }
}

fn spans_linger(times_ms: RangeInclusive<i64>, now: TimestampMs) -> bool {
    times_ms.end().saturating_sub(*times_ms.start()) >= LINGER_MS_MIN
        && now.0.abs_diff(*times_ms.end()) <= LINGERED_AGE_MS_MAX
}

/// A request that is in flight until this is dropped.
pub(super) struct WatchedRequest {
    of: SharedNeed,
    bytes: usize,
    sent: Instant,
}

#[derive(Debug, Default)]
struct ProducerNeed {
    pending: u32,
    pending_bytes: usize,
    /// The most requests in flight so far.
    window: u32,
    rate: RequestRate,
    /// The responses that waited for an object, up to the type's maximum.
    objects: u8,
    /// The time and the wait of such a response after a silence, until the next request.
    stall: Option<(Instant, Duration)>,
    points: u8,
    /// The end of the pause after the last trial, and its length.
    trial_pause: Option<(Instant, Duration)>,
    waiting_until: Option<Instant>,
    /// The life of the last verdict.
    life: Option<Duration>,
    bulk_until: Option<Instant>,
}

/// The requests in the present span and in the one before.
#[derive(Clone, Copy, Debug, Default)]
struct RequestRate {
    /// The start of the span, and its last request.
    times: Option<(Instant, Instant)>,
    present: u32,
    last: u32,
}

impl SharedNeed {
    /// Notes a request whose client expects a response.
    pub(super) fn watch(&self, request: RequestFacts) -> (RouteNeed, WatchedRequest) {
        let sent = Instant::now();
        let need = self.0.lock().note_request(request, sent);
        (need, WatchedRequest { of: self.clone(), bytes: request.bytes, sent })
    }
}

impl WatchedRequest {
    /// Notes that its response has waited for an object.
    pub fn note_object(&self) {
        self.of.0.lock().note_object(self.sent.elapsed(), Instant::now());
    }
}

impl Drop for WatchedRequest {
    fn drop(&mut self) {
        let mut need = self.of.0.lock();
        need.pending -= 1;
        need.pending_bytes -= self.bytes;
    }
}

impl ProducerNeed {
    fn note_request(&mut self, request: RequestFacts, now: Instant) -> RouteNeed {
        self.pending += 1;
        self.pending_bytes += request.bytes;
        self.window = self.window.max(self.pending);
        if self.pending_bytes > BULK_BYTES_MIN {
            self.bulk_until = Some(now + BULK_KEPT);
            self.waiting_until = None;
        }
        if self.bulk_until > Some(now) {
            self.rate = RequestRate::default();
            return RouteNeed::Bulk;
        }
        let is_evidence = request.is_full || !request.has_lingered;
        if is_evidence {
            self.begin_trial_when_due(now);
        }
        self.rate.count(is_evidence.into(), now);
        let is_synchronous = self.window == 1 && self.objects >= 2 && request.records == 1;
        if is_synchronous || self.waiting_until > Some(now) {
            RouteNeed::Waiting
        } else {
            RouteNeed::Unknown
        }
    }

    fn begin_trial_when_due(&mut self, now: Instant) {
        let Some((responded, wait)) = self.stall.take() else { return };
        self.points = match now - responded {
            gap if gap <= wait / 8 => self.points.saturating_add(TRIAL_POINTS / 2),
            gap if gap <= wait / 2 => self.points.saturating_add(1),
            _ => 0,
        };
        let is_paused = self.trial_pause.is_some_and(|(until, _)| now < until);
        if self.points < TRIAL_POINTS || is_paused || self.waiting_until > Some(now) {
            return;
        }
        let pause = grown(self.trial_pause.map(|(_, pause)| pause), TRIAL_PAUSES);
        self.trial_pause = Some((now + pause, pause));
        self.points = 0;
        self.waiting_until = Some(now + SPAN);
        self.rate = RequestRate::default();
    }

    fn note_object(&mut self, wait: Duration, now: Instant) {
        self.objects = self.objects.saturating_add(1);
        let wait = wait.min(OBJECT_WAIT_MAX);
        let Some((_, last_request)) = self.rate.times else { return };
        if now - last_request < wait / 2 || self.waiting_until > Some(now) {
            return;
        }
        self.stall = Some((now, wait));
        let possible = f64::from(self.window) * SPAN.as_secs_f64() / wait.as_secs_f64();
        // One window is no rate, however slow the store is.
        let possible = possible.max(self.window.into());
        if f64::from(self.rate.present.max(self.rate.last)) > GAIN_MIN * possible {
            let life = grown(self.life, VERDICT_LIVES);
            self.waiting_until = Some(now + life);
            self.life = Some(life);
            self.trial_pause = None;
        } else {
            self.life = None;
        }
    }
}

impl RequestRate {
    fn count(&mut self, requests: u32, now: Instant) {
        let mut start = self.times.map_or(now, |(start, _)| start);
        if now >= start + SPAN {
            self.last = if now < start + 2 * SPAN { self.present } else { 0 };
            self.present = 0;
            start = now;
        }
        self.present += requests;
        self.times = Some((start, now));
    }
}

fn grown(before: Option<Duration>, [first, longest]: [Duration; 2]) -> Duration {
    before.map_or(first, |before| (before * GROWTH).min(longest))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use ottla_env::Random;

    use super::*;

    /// A producer that sends a request `period` ms after the last one and `pause` ms after a response, within its window.
    #[derive(Clone, Copy, Debug)]
    struct Sender {
        window: usize,
        period: u64,
        pause: u64,
        bytes: usize,
        records: u64,
        has_lingered: bool,
    }

    const SYNCHRONOUS: Sender = Sender {
        window: 1,
        period: 1,
        pause: 0,
        bytes: 200_000,
        records: 100,
        has_lingered: false,
    };

    /// The percentage of requests that are inline in each of some stages of 20 s. An object takes 50 to 110 ms.
    async fn inline_percents(stages: &[Sender]) -> Vec<u64> {
        let need = SharedNeed::default();
        let random = Random::seeded(1);
        let mut in_flight: VecDeque<(u64, bool, WatchedRequest)> = VecDeque::new();
        let mut next = 0;
        let mut percents = Vec::new();
        for (sender, stage) in stages.iter().zip(0..) {
            let mut counts = [0, 0];
            for now in stage * 20_000..(stage + 1) * 20_000 {
                while let Some((_, is_inline, request)) =
                    in_flight.pop_front_if(|(due, ..)| *due <= now)
                {
                    if !is_inline {
                        request.note_object();
                    }
                    next = next.max(now + sender.pause);
                }
                if now >= next && in_flight.len() < sender.window {
                    let Sender { bytes, records, has_lingered, .. } = *sender;
                    let is_full = bytes > LINGERED_BYTES_MAX;
                    let (verdict, request) =
                        need.watch(RequestFacts { bytes, records, has_lingered, is_full });
                    let is_inline = verdict == RouteNeed::Waiting;
                    let wait = if is_inline { 3 } else { 50 + random.below(60) };
                    in_flight.push_back((now + wait, is_inline, request));
                    counts[usize::from(is_inline)] += 1;
                    next = now + sender.period;
                }
                tokio::time::advance(Duration::from_millis(1)).await;
            }
            percents.push(counts[1] * 100 / (counts[0] + counts[1]));
        }
        percents
    }

    #[tokio::test(start_paused = true)]
    async fn producers_that_wait_go_inline_and_stay_there() {
        let java = Sender { window: 5, bytes: 16_000, ..SYNCHRONOUS };
        let thinking = Sender { pause: 20, ..SYNCHRONOUS };
        let among_brokers = Sender { pause: 150, records: 1, ..SYNCHRONOUS };
        for sender in [SYNCHRONOUS, java, thinking, among_brokers] {
            let percents = inline_percents(&[sender; 3]).await;
            assert!(percents.iter().all(|percent| *percent >= 95), "{sender:?}: {percents:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn producers_that_keep_up_stay_on_objects() {
        let streaming = Sender { window: 1_000, period: 5, bytes: 20_000, ..SYNCHRONOUS };
        let saturating = Sender { window: 5, bytes: 1_000_000, ..SYNCHRONOUS };
        let lingering =
            [60, 100, 120, 500].map(|period| Sender { window: 5, period, ..SYNCHRONOUS });
        for sender in [streaming, saturating].into_iter().chain(lingering) {
            let percents = inline_percents(&[sender; 2]).await;
            assert!(percents.iter().all(|percent| *percent <= 2), "{sender:?}: {percents:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_producer_that_lingers_stays_on_objects_until_its_batches_are_full() {
        let lingering = Sender { period: 40, has_lingered: true, ..SYNCHRONOUS };
        let full = Sender { period: 20, bytes: 1_000_000, ..lingering };
        let percents = inline_percents(&[lingering, full]).await;
        assert!(percents[0] == 0 && percents[1] >= 95, "{percents:?}");
    }

    #[test]
    fn only_fresh_timestamps_show_a_linger() {
        let now = TimestampMs(10_000);
        assert!(spans_linger(9_800..=9_900, now));
        assert!(!spans_linger(9_990..=10_000, now), "a default linger");
        assert!(!spans_linger(1_000..=8_000, now), "a backlog, or copied timestamps");
        assert!(!spans_linger(i64::MIN..=i64::MAX, now));
    }

    #[tokio::test(start_paused = true)]
    async fn a_producer_that_stops_waiting_returns_to_objects() {
        let streaming = Sender { window: 1_000, period: 5, bytes: 20_000, ..SYNCHRONOUS };
        let percents = inline_percents(&[SYNCHRONOUS, streaming, streaming]).await;
        assert!(percents[0] >= 95 && percents[2] == 0, "{percents:?}");
    }
}
