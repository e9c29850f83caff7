//! The seal policy: the one place that decides when batches become durable, and by which [`route`].
//!
//! An inline flush is sealed as soon as the last one is decided. A buffer is due when
//!
//! | Reason | Rule |
//! | --- | --- |
//! | linger | its earliest flush deadline has come |
//! | size | it is full |
//! | drain | the broker drains |
//! | pipelines | it is worth a PUT, and all its producers wait for responses: waiting longer gains little |
//! | pressure | producers wait for the byte budget, and sealing frees some of it |
//! | budget | the request budget has a token for an early seal, and the last seal is a moment ago |
//!
//! It is sealed when it is due *and* an upload slot is free. Without a slot it continues to fill: a
//! slow store needs larger objects.
//!
//! **The request budget.** Waiting is only worth what a PUT costs. A token bucket fills at the rate
//! of PUTs that the operator pays for. Every seal uses a token if there is one, and only a seal
//! that is not due otherwise needs one. A quiet broker saves tokens and answers a lone producer at
//! once; a busy one uses them all and settles at the rate.
//!
//! A request that is alone in the broker needs half a token. Its producer probably waits for the response, so a longer
//! wait would gather nothing. A broker without other work therefore seals at up to twice the rate.
//!
//! A store that does not charge has a bucket so large that it amounts to group commit. Batches that
//! arrive within the shortest interval are sealed together. While an upload runs, so are those that
//! arrive until it ends, or for a longer interval.
//!
//! Everything here is a plain function of the time and of facts that the caller collects.

pub(super) mod route;
pub(super) mod shares;

use std::time::Duration;

use tokio::time::Instant;

use crate::limits::{LONE_REQUEST_TOKENS, SEAL_BYTES_WORTHWHILE, SEAL_INTERVAL_UPLOADING};

/// The reason of a seal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SealReason {
    Linger,
    Size,
    Drain,
    Pipelines,
    Pressure,
    Budget,
}

impl SealReason {
    /// The reason as metrics show it.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Linger => "linger",
            Self::Size => "size",
            Self::Drain => "drain",
            Self::Pipelines => "pipelines",
            Self::Pressure => "pressure",
            Self::Budget => "budget",
        }
    }
}

/// The result of [`SealPolicy::decide`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SealDecision {
    /// Seal the oldest buffer.
    Seal(SealReason),
    /// Decide again at this time, or when a fact has changed.
    WaitUntil(Instant),
    /// Decide again when a fact has changed.
    Wait,
}

/// The facts of the decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SealFacts {
    /// An upload slot is free, and the pipeline of undecided objects has room.
    pub has_free_slot: bool,
    /// The oldest buffer has a successor of a batch in the undecided inline flush.
    pub follows_inline: bool,
    /// An upload is running.
    pub is_uploading: bool,
    /// A full buffer waits behind the open one.
    pub has_full_buffer: bool,
    /// Bytes in the open buffer.
    pub open_bytes: usize,
    /// The open buffer's earliest deadline; `None` when it is empty.
    pub deadline: Option<Instant>,
    /// Every connection in the open buffer has so many requests in flight that it sends no more.
    pub has_full_pipelines: bool,
    /// Producers wait for the byte budget.
    pub has_memory_waiters: bool,
    /// The broker drains.
    pub is_draining: bool,
    /// The open buffer has one request, and no other one waits for its outcome.
    pub has_lone_request: bool,
}

impl SealFacts {
    /// The tokens that a seal uses.
    fn tokens(&self) -> f64 {
        if self.has_lone_request { LONE_REQUEST_TOKENS } else { 1.0 }
    }
}

/// The settings of the policy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SealOptions {
    /// A buffer of this many bytes is full.
    pub size_max: usize,
    /// Tokens per second.
    pub rate: f64,
    /// Tokens that can be saved.
    pub burst: f64,
    /// Early seals are this far apart.
    pub interval_min: Duration,
}

/// See the module's essay.
#[derive(Debug)]
pub(crate) struct SealPolicy {
    options: SealOptions,
    tokens: f64,
    filled_at: Instant,
    last_seal: Option<Instant>,
}

impl SealPolicy {
    /// Starts with a full bucket.
    pub(crate) fn new(options: SealOptions, now: Instant) -> Self {
        Self { options, tokens: options.burst, filled_at: now, last_seal: None }
    }

    /// The decision at `now`, given these facts.
    pub(crate) fn decide(&mut self, facts: &SealFacts, now: Instant) -> SealDecision {
        self.fill(now);
        if !facts.has_free_slot || facts.follows_inline {
            return SealDecision::Wait;
        }
        if facts.has_full_buffer {
            return SealDecision::Seal(SealReason::Size);
        }
        let Some(deadline) = facts.deadline else { return SealDecision::Wait };
        if facts.open_bytes >= self.options.size_max {
            return SealDecision::Seal(SealReason::Size);
        }
        if facts.is_draining {
            return SealDecision::Seal(SealReason::Drain);
        }
        if deadline <= now {
            return SealDecision::Seal(SealReason::Linger);
        }
        let is_worthwhile = facts.open_bytes >= SEAL_BYTES_WORTHWHILE;
        if facts.has_full_pipelines && is_worthwhile {
            return SealDecision::Seal(SealReason::Pipelines);
        }
        if facts.has_memory_waiters && (is_worthwhile || !facts.is_uploading) {
            return SealDecision::Seal(SealReason::Pressure);
        }
        match self.early_at(facts, now) {
            Some(at) if at <= now => SealDecision::Seal(SealReason::Budget),
            Some(at) => SealDecision::WaitUntil(at.min(deadline)),
            None => SealDecision::WaitUntil(deadline),
        }
    }

    /// Records a seal, which uses a token if there is one. Seals that are due are never delayed,
    /// but leave no token for early ones.
    pub(crate) fn sealed(&mut self, facts: &SealFacts, now: Instant) {
        self.fill(now);
        self.tokens = (self.tokens - facts.tokens()).max(0.0);
        self.last_seal = Some(now);
    }

    fn fill(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.filled_at).as_secs_f64();
        self.tokens = (self.tokens + passed * self.options.rate).min(self.options.burst);
        self.filled_at = now;
    }

    /// When an early seal may be made; `None` with a rate of 0 and no token.
    fn early_at(&self, facts: &SealFacts, now: Instant) -> Option<Instant> {
        let missing = (facts.tokens() - self.tokens) / self.options.rate;
        let token_at = if missing <= 0.0 {
            now
        } else {
            // Rounded up to a whole microsecond, so that the token is there when the time comes.
            let wait = Duration::try_from_secs_f64(missing).ok()? + Duration::from_micros(1);
            now.checked_add(wait)?
        };
        let shortest = self.options.interval_min;
        let interval =
            if facts.is_uploading { shortest.max(SEAL_INTERVAL_UPLOADING) } else { shortest };
        let spaced_at = self.last_seal.map_or(now, |last| last + interval);
        Some(token_at.max(spaced_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREE: SealOptions =
        SealOptions { size_max: 8 << 20, rate: 400.0, burst: 16.0, interval_min: ms(2) };
    const CHARGED: SealOptions = SealOptions { rate: 8.0, ..FREE };
    const NEVER_EARLY: SealOptions = SealOptions { rate: 0.0, burst: 0.0, ..FREE };

    const fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    fn facts(now: Instant) -> SealFacts {
        SealFacts {
            has_free_slot: true,
            follows_inline: false,
            is_uploading: false,
            has_full_buffer: false,
            open_bytes: 100,
            deadline: Some(now + ms(250)),
            has_full_pipelines: false,
            has_memory_waiters: false,
            is_draining: false,
            has_lone_request: false,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_reason_seals_on_its_own() {
        let now = Instant::now();
        let calm = facts(now);
        let large = SealFacts { open_bytes: SEAL_BYTES_WORTHWHILE, ..calm };
        let cases = [
            (SealFacts { deadline: Some(now), ..calm }, SealReason::Linger),
            (SealFacts { open_bytes: 8 << 20, ..calm }, SealReason::Size),
            (SealFacts { has_full_buffer: true, deadline: None, ..calm }, SealReason::Size),
            (SealFacts { is_draining: true, ..calm }, SealReason::Drain),
            (SealFacts { has_full_pipelines: true, ..large }, SealReason::Pipelines),
            (SealFacts { has_memory_waiters: true, ..calm }, SealReason::Pressure),
            (
                SealFacts { has_memory_waiters: true, is_uploading: true, ..large },
                SealReason::Pressure,
            ),
        ];
        for (facts, reason) in cases {
            let mut policy = SealPolicy::new(NEVER_EARLY, now);
            assert_eq!(policy.decide(&facts, now), SealDecision::Seal(reason), "{facts:?}");
            let full = SealFacts { has_free_slot: false, ..facts };
            assert_eq!(policy.decide(&full, now), SealDecision::Wait, "no slot: {facts:?}");
        }
        let waits = [
            calm,
            SealFacts { has_full_pipelines: true, ..calm },
            SealFacts { has_memory_waiters: true, is_uploading: true, ..calm },
        ];
        for facts in waits {
            let decision = SealPolicy::new(NEVER_EARLY, now).decide(&facts, now);
            assert_eq!(decision, SealDecision::WaitUntil(now + ms(250)), "{facts:?}");
        }
        let empty = SealFacts { deadline: None, is_draining: true, ..calm };
        assert_eq!(SealPolicy::new(FREE, now).decide(&empty, now), SealDecision::Wait);
    }

    /// Seals as often as allowed within a time, with a buffer that is never empty.
    fn seals_within(options: SealOptions, time: Duration) -> Vec<(Duration, SealReason)> {
        let start = Instant::now();
        let (mut policy, mut now, mut seals) = (SealPolicy::new(options, start), start, Vec::new());
        let mut opened = start;
        while now < start + time {
            match policy.decide(&facts(opened), now) {
                SealDecision::Seal(reason) => {
                    seals.push((now - start, reason));
                    policy.sealed(&facts(now), now);
                    opened = now;
                }
                SealDecision::WaitUntil(at) => {
                    assert!(at > now, "a wait goes forward");
                    now = at;
                }
                SealDecision::Wait => panic!("there is always something to seal"),
            }
        }
        seals
    }

    #[tokio::test(start_paused = true)]
    async fn group_commits_are_at_least_the_interval_apart() {
        let seals = seals_within(FREE, Duration::from_secs(1));
        assert!(seals.windows(2).all(|pair| pair[1].0 - pair[0].0 >= ms(2)));
        assert!((400..=420).contains(&seals.len()), "{} seals", seals.len());
    }

    #[tokio::test(start_paused = true)]
    async fn batches_that_arrive_during_an_upload_are_sealed_together() {
        let start = Instant::now();
        let mut policy = SealPolicy::new(FREE, start);
        policy.sealed(&facts(start), start);
        let uploading = SealFacts { is_uploading: true, ..facts(start) };
        let until = SealDecision::WaitUntil(start + SEAL_INTERVAL_UPLOADING);
        assert_eq!(policy.decide(&uploading, start + ms(3)), until);
        let ended = policy.decide(&facts(start), start + ms(3));
        assert_eq!(ended, SealDecision::Seal(SealReason::Budget));
        let long = policy.decide(&uploading, start + SEAL_INTERVAL_UPLOADING);
        assert_eq!(long, SealDecision::Seal(SealReason::Budget));
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_broker_settles_at_the_rate_it_pays_for() {
        let seals = seals_within(CHARGED, Duration::from_secs(10));
        assert!((16 + 79..=16 + 81).contains(&seals.len()), "{} seals", seals.len());
        let last = seals[seals.len() - 1].0 - seals[seals.len() - 2].0;
        assert!(last >= ms(124) && last <= ms(126), "{last:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn tokens_saved_in_quiet_times_pay_for_early_seals() {
        let start = Instant::now();
        let mut policy = SealPolicy::new(CHARGED, start);
        (0..40).for_each(|_| policy.sealed(&facts(start), start));
        let broke = policy.decide(&facts(start), start + ms(3));
        assert!(matches!(broke, SealDecision::WaitUntil(at) if at > start + ms(120)));
        let later = start + Duration::from_secs(60);
        for n in 0..16 {
            let now = later + n * ms(2);
            assert_eq!(policy.decide(&facts(now), now), SealDecision::Seal(SealReason::Budget));
            policy.sealed(&facts(now), now);
        }
        let now = later + ms(32);
        assert!(matches!(policy.decide(&facts(now), now), SealDecision::WaitUntil(_)));
    }

    #[tokio::test(start_paused = true)]
    async fn without_tokens_the_deadline_seals() {
        let seals = seals_within(NEVER_EARLY, Duration::from_secs(1));
        assert_eq!(
            seals,
            [
                (ms(250), SealReason::Linger),
                (ms(500), SealReason::Linger),
                (ms(750), SealReason::Linger)
            ]
        );
    }
}
