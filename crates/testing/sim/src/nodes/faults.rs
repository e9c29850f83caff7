//! The kinds and rates of faults in a run, drawn once per seed. A quarter of the seeds draw no faults of machines,
//! network and store.

use std::time::Duration;

use ottla_env::Random;
use ottla_object_io::faults::{FaultRates, Latency};
use ottla_test_kit::CallFaults;

/// Mean seconds between two faults of a kind; `None`: it does not happen.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    pub kill: Option<u64>,
    pub freeze: Option<u64>,
    pub cut: Option<u64>,
    pub outage: Option<u64>,
    /// The longest outage.
    pub outage_ms_max: u64,
    /// A time in which the store refuses many requests.
    pub burst: Option<u64>,
    /// The second in which all controllers lose their disks, while the archive is new.
    pub all_disks: Option<u64>,
    /// A jump of a machine's wall clock.
    pub clock_jump: Option<u64>,
    /// The most milliseconds that a wall clock gains or loses in a second.
    pub drift_max: u64,
    /// The loss of one controller's disk.
    pub lost_disk: Option<u64>,
    pub planned: PlannedEvents,
    pub more: MoreFaults,
    pub store: FaultRates,
    /// Of calls between broker and controller.
    pub calls: CallFaults,
    /// The longest sync of the disk.
    pub sync_max: Duration,
}

/// The deeds of operators, in mean seconds between two events of a kind.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlannedEvents {
    /// SIGTERM for a node.
    pub stop: Option<u64>,
    /// A restart of all nodes, one after another.
    pub rolling_restart: Option<u64>,
    /// Two more controllers, or two less.
    pub members: Option<u64>,
    /// The second in which the last broker starts for the first time.
    pub late_broker: Option<u64>,
}

/// The events that a run with a planted defect does not have: the seeds that find it are known without them.
#[derive(Clone, Copy, Debug, Default)]
pub struct MoreFaults {
    /// Whether a client deletes records, which is no fault.
    pub has_trims: bool,
    /// Whether a kill or a cut follows some events within seconds.
    pub has_second_faults: bool,
    /// A failed write or sync of a controller's disk, in mean seconds between two.
    pub disk_error: Option<u64>,
    /// A later second in which all controllers lose their disks, maybe once more.
    pub all_disks: Option<u64>,
    /// A half-broken broker, a wrong name or an operator's mistake, in mean seconds between two.
    pub mistake: Option<u64>,
    /// A process that runs a fifth of the time, in mean seconds between two.
    pub throttle: Option<u64>,
}

/// The longest outage of the store in most seeds, and in the others: longer than all time-outs of clients. All outages
/// end with the last fault, from which the time to come to rest counts.
const OUTAGE_MS_MAX: u64 = 40_000;
const LONG_OUTAGE_MS_MAX: u64 = 130_000;

/// The first second of a later loss of all disks. By then, the archive can have snapshots and an earlier restore.
const LATE_LOSS_FROM: u64 = 75;
/// The seconds with faults after the last loss of all disks, in which the cluster is restored.
const AFTER_LATE_LOSS: u64 = 60;

/// A usual disk. Some seeds have a slow one.
const SYNC_MAX: Duration = Duration::from_millis(3);

/// A store with latency and without faults.
const SOUND_STORE: FaultRates = FaultRates {
    latency: Latency {
        usual: Duration::from_millis(30),
        slow: Duration::from_millis(300),
        slow_share: 0.02,
    },
    denied: 0.0,
    silent: 0.0,
    refused: 0.0,
    write_failed_before: 0.0,
    write_failed_after: 0.0,
    write_truncated: 0.0,
    write_empty: 0.0,
    write_late: 0.0,
    late_by: Duration::from_secs(5),
    answer_lost: 0.0,
    read_short: 0.0,
    read_corrupt: 0.0,
    read_missing: 0.0,
};

impl Faults {
    /// No faults.
    pub fn none() -> Self {
        Self { store: SOUND_STORE, sync_max: SYNC_MAX, ..Self::default() }
    }

    /// Draws the faults of a run. They come more often where more machines can fail. `has_all`: a run
    /// with all kinds of them.
    pub fn draw(random: &Random, machines: usize, has_all: bool) -> Self {
        if !has_all && random.chance(0.25) {
            return Self::none();
        }
        let every = |seconds: u64| {
            let seconds = seconds / (machines as u64).div_ceil(2);
            (has_all || random.chance(0.6)).then(|| seconds / 2 + random.below(seconds))
        };
        let share = |max: f64| {
            if !has_all && random.chance(0.4) {
                0.0
            } else {
                max * random.below(100) as f64 / 100.0
            }
        };
        Self {
            kill: every(60),
            freeze: every(90),
            cut: every(90),
            outage: every(180),
            outage_ms_max: OUTAGE_MS_MAX,
            burst: every(240),
            clock_jump: every(120),
            drift_max: if random.chance(0.3) { random.below(100) } else { 0 },
            lost_disk: every(600).filter(|_| machines > 1),
            planned: PlannedEvents {
                stop: every(120),
                rolling_restart: every(900).filter(|_| machines > 1),
                members: every(600).filter(|_| machines > 1),
                late_broker: (machines > 1 && random.chance(0.3)).then(|| 5 + random.below(60)),
            },
            more: MoreFaults::default(),
            // Only a cluster has an archive in the bucket.
            all_disks: (machines > 1 && random.chance(0.2)).then(|| 15 + random.below(60)),
            store: FaultRates {
                refused: share(0.1),
                write_failed_before: share(0.05),
                write_failed_after: share(0.05),
                write_truncated: share(0.02),
                write_empty: share(0.01),
                write_late: share(0.03),
                answer_lost: share(0.01),
                read_short: share(0.05),
                read_corrupt: share(0.05),
                ..SOUND_STORE
            },
            calls: CallFaults {
                lost_request: share(0.05),
                lost_reply: share(0.05),
                doubled: share(0.05),
                held: share(0.03),
                delay_max: Duration::from_millis(random.below(50)),
            },
            sync_max: if random.chance(0.2) { 30 * SYNC_MAX } else { SYNC_MAX },
        }
    }

    /// Draws long outages and [`MoreFaults`] for a run with `seconds` of faults. `random` is a stream of its own, so that
    /// the seeds that tests name keep the other faults for which they were chosen.
    pub fn draw_more(&mut self, random: &Random, seconds: u64) {
        if random.chance(0.3) {
            self.outage_ms_max = LONG_OUTAGE_MS_MAX;
        }
        self.more.has_trims = random.chance(0.5);
        self.more.has_second_faults = true;
        // Only clusters with faults lose single disks. Theirs also fail, and all of them can be lost late.
        if let Some(every) = self.lost_disk {
            self.more.disk_error = Some(every / 4);
            let late = seconds.saturating_sub(LATE_LOSS_FROM + AFTER_LATE_LOSS);
            let has_late_loss = late > 0 && random.chance(0.5);
            self.more.all_disks = has_late_loss.then(|| LATE_LOSS_FROM + random.below(late));
        }
    }

    /// Draws how often mistakes happen in a cluster, and how often a process is throttled. Seeds without other faults have them too, and show L4 between them.
    pub fn draw_mistakes(&mut self, random: &Random, machines: usize) {
        self.more.mistake = (machines > 1 && random.chance(0.7)).then(|| 40 + random.below(120));
        self.more.throttle = random.chance(0.3).then(|| 100 + random.below(200));
    }
}
