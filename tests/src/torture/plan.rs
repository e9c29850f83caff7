//! The events of a round, drawn from its seed.

use std::time::Duration;

use ottla_env::Random;

use crate::fault_proxy::ProxyFaults;
use crate::real_clients::Sending;

/// The kind of the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    /// A directory.
    File,
    /// An S3 server behind a proxy.
    S3,
}

/// A fault or restart of the server.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ProcessEvent {
    /// `kill -9`, and a start.
    Kill,
    /// `kill -9`, a start that is killed after this time, and a start.
    KillTwice(Duration),
    /// `kill -9`, and a start without the checkpoint.
    LoseCheckpoint,
    /// SIGTERM, and a start.
    Restart,
    /// SIGSTOP for this time.
    Freeze(Duration),
    /// A pause of more than a second, and then a fifth of the processor for this time.
    Throttle(Duration),
}

/// A fault of the object store.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum StoreEvent {
    /// Faults at these rates, for a time.
    Faults(ProxyFaults, Duration),
    /// No connection gets through for this time.
    Unreachable(Duration),
    /// The store's process is killed and restarted after this time.
    Kill(Duration),
    /// The store's process is stopped for this time.
    Freeze(Duration),
}

impl StoreEvent {
    /// The time that it lasts.
    pub fn time(self) -> Duration {
        let (Self::Faults(_, time)
        | Self::Unreachable(time)
        | Self::Kill(time)
        | Self::Freeze(time)) = self;
        time
    }
}

/// How hard the clients work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intensity {
    /// They may use the whole machine.
    Full,
    /// A cluster with its clients needs less than one core.
    Light,
}

impl Intensity {
    /// A client's pause, by that at full intensity.
    pub(super) fn pace(self, full: Duration) -> Duration {
        if self == Self::Light { full * 8 } else { full }
    }

    pub(super) fn sending(self) -> Sending {
        if self == Self::Light { Sending::InBursts } else { Sending::Steadily }
    }
}

/// The plan of a round.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of the round.
    pub seed: u64,
    /// Time during which clients write.
    pub load: Duration,
    /// Events of the server, each after a pause.
    pub process: Vec<(Duration, ProcessEvent)>,
    /// Events of the store, each after a pause.
    pub store: Vec<(Duration, StoreEvent)>,
    /// Whether the server is killed at the end, or stopped.
    pub killed_at_end: bool,
    /// Codecs of the librdkafka producers.
    pub codecs: Vec<&'static str>,
    /// Assignment strategy of the consumer group.
    pub assignor: &'static str,
    /// Members of the group at a time.
    pub members: u32,
    /// Bytes that pad a record of librdkafka producers, at most.
    pub padding_max: u64,
    /// That of all clients.
    pub intensity: Intensity,
}

/// Back-off before the restart of a node that ended by itself, as an orchestrator has it.
pub(super) const RESTART_PAUSE: Duration = Duration::from_millis(300);

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const ASSIGNORS: [&str; 3] = ["range", "roundrobin", "cooperative-sticky"];
const PADDINGS: [u64; 4] = [100, 2_000, 20_000, 200_000];
/// Share of rounds without faults. They show that the checker accepts good histories.
const QUIET_SHARE: f64 = 0.04;

impl Plan {
    /// The plan of a seed.
    pub fn new(seed: u64, store: StoreKind, load: Duration) -> Self {
        let random = Random::seeded(seed);
        let quiet = random.chance(QUIET_SHARE);
        let (mut process, mut events) = (Vec::new(), Vec::new());
        if !quiet {
            process = process_events(&random, load);
            if store == StoreKind::S3 {
                events = store_events(&random, load);
            }
        }
        Self {
            seed,
            load,
            process,
            store: events,
            killed_at_end: random.chance(0.5),
            codecs: (0..3).map(|_| pick(&random, &CODECS)).collect(),
            assignor: pick(&random, &ASSIGNORS),
            members: 1 + random.below(3) as u32,
            padding_max: pick(&random, &PADDINGS),
            intensity: Intensity::Full,
        }
    }
}

/// Draws the settings of the Raft log.
pub(super) fn log_settings(random: &Random) -> [(&'static str, &'static str); 2] {
    [
        // Many snapshots in a round, some, or none.
        ("OTTLA__CONTROLLER__SNAPSHOT_ENTRIES", pick(random, &["200", "3000", "200000"])),
        // Filled many times in a round, or never.
        ("OTTLA__CONTROLLER__LOG_FILE_SIZE", pick(random, &["64KiB", "64MiB"])),
    ]
}

/// Picks one of these.
pub fn pick<T: Copy>(random: &Random, from: &[T]) -> T {
    from[random.below(from.len() as u64) as usize]
}

fn between(random: &Random, from: Duration, to: Duration) -> Duration {
    let span = to.saturating_sub(from).as_millis() as u64;
    from + Duration::from_millis(random.below(span + 1))
}

/// Draws the events of the server. Each kind is on or off for a whole round, so that rounds differ
/// in kind and not only in order.
fn process_events(random: &Random, load: Duration) -> Vec<(Duration, ProcessEvent)> {
    let second = Duration::from_secs(1);
    let (restarts, freezes) = (random.chance(0.5), random.chance(0.4));
    let kills = random.chance(0.8) || !(restarts || freezes);
    let pause_max = pick(random, &[second, 3 * second, 8 * second]);
    // A server that is never up for a second makes no progress that could be checked.
    let pause_min = second / 4;
    let mut events = Vec::new();
    let mut at = Duration::ZERO;
    while at < load {
        let pause = between(random, pause_min, pause_max);
        let event = match random.below(10) {
            0..4 if kills => ProcessEvent::Kill,
            4 if kills => ProcessEvent::LoseCheckpoint,
            5 if kills => ProcessEvent::KillTwice(between(random, Duration::ZERO, second / 3)),
            6..8 if restarts => ProcessEvent::Restart,
            9 if freezes && random.chance(0.5) => {
                ProcessEvent::Throttle(between(random, 2 * second, 10 * second))
            }
            8..10 if freezes => {
                // Mostly shorter than any session, sometimes longer than all of them.
                let longest = if random.chance(0.25) { 20 } else { 4 };
                ProcessEvent::Freeze(between(random, second, longest * second))
            }
            _ => {
                at += pause;
                continue;
            }
        };
        at += pause;
        if let ProcessEvent::Freeze(time) | ProcessEvent::Throttle(time) = event {
            at += time;
        }
        events.push((pause, event));
    }
    events
}

fn store_events(random: &Random, load: Duration) -> Vec<(Duration, StoreEvent)> {
    let second = Duration::from_secs(1);
    let storms = random.chance(0.8);
    let outages = random.chance(0.6) || !storms;
    let mut events = Vec::new();
    let mut at = Duration::ZERO;
    while at < load {
        let pause = between(random, Duration::ZERO, 6 * second);
        let short = between(random, second, 8 * second);
        let long = between(random, 5 * second, 30 * second);
        let (event, time) = match random.below(10) {
            0..5 if storms => (StoreEvent::Faults(fault_rates(random), short), short),
            5..7 if outages => {
                let time = if random.chance(0.25) { long } else { short };
                (StoreEvent::Unreachable(time), time)
            }
            7..9 if outages => (StoreEvent::Kill(short), short),
            9 if outages => (StoreEvent::Freeze(short), short),
            _ => {
                at += pause;
                continue;
            }
        };
        at += pause + time;
        events.push((pause, event));
    }
    events
}

/// Draws the shares of faulty requests.
pub(super) fn fault_rates(random: &Random) -> ProxyFaults {
    let share = |chance: f64, most: f64| {
        if random.chance(chance) { most * random.below(1_000) as f64 / 1_000.0 } else { 0.0 }
    };
    ProxyFaults {
        unreachable: false,
        denied: 0.0,
        slow_down: share(0.4, 0.8),
        lost: share(0.4, 0.3),
        response_lost: share(0.5, 0.5),
        response_held: share(0.2, 0.1),
        request_cut: share(0.4, 0.3),
        response_cut: share(0.4, 0.3),
        response_flipped: share(0.4, 0.3),
        late: share(0.5, 1.0),
        delay: Duration::from_millis(random.below(2_000)),
        latency: Duration::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_its_plan_again() {
        let load = Duration::from_secs(40);
        let plan = |seed| format!("{:?}", Plan::new(seed, StoreKind::S3, load));
        assert_eq!(plan(7), plan(7));
        assert_ne!(plan(7), plan(8));
    }

    #[test]
    fn over_many_seeds_everything_happens() {
        let plans = (0..200).map(|seed| Plan::new(seed, StoreKind::S3, Duration::from_secs(30)));
        let text: String = plans.map(|plan| format!("{plan:?}")).collect();
        for event in
            ["Kill)", "LoseCheckpoint", "KillTwice", "Restart", "Freeze", "Unreachable", "Faults("]
        {
            assert!(text.contains(event), "{event} never happens");
        }
    }
}
