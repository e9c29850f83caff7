//! The simulated world, and the scheduler that draws its next step.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use ottla_env::Random;
use ottla_model::BrokerId;
use ottla_telemetry::Metrics;

use crate::protocol::Defect;
use crate::protocol::broker::BrokerProcess;
use crate::protocol::bucket::Bucket;
use crate::protocol::checker::{Checker, Violation};
use crate::protocol::control_plane::{CLUSTER, SimControlPlane};
use crate::protocol::faults::Faults;
use crate::protocol::network::Network;
use crate::protocol::producer::Producer;
use crate::protocol::references::ReferencedRange;
use crate::protocol::sweeping::SimSweep;
use crate::protocol::time::SimTime;
use crate::protocol::topic::SimTopic;
use crate::protocol::trace::Trace;

/// Locks a part of the world. Its data is never left half changed, so a poisoned lock is as good as
/// any.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends the caller's step; its next poll continues.
pub(crate) async fn end_of_step() {
    let mut ended = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut ended, true) {
            return Poll::Ready(());
        }
        // Combinators over many futures poll only those that were woken.
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

const BROKERS: usize = 2;
/// The time from an object's condemnation to its delete: more than twice the life of a reference,
/// as in the product.
pub(crate) const CONDEMNED_DELAY_MS: i64 = 5_000;
/// How long a reader uses a cached reference.
pub(crate) const REFERENCE_LIFE_MS: i64 = 2_000;
/// The age at which an object without a commit is swept.
pub(crate) const ORPHAN_AGE: Duration = Duration::from_millis(1_500);

/// All parts of a schedule. The steps are in the files of their parts.
pub(crate) struct World {
    pub random: Random,
    pub defect: Option<Defect>,
    pub faults: Faults,
    pub time: SimTime,
    pub bucket: Arc<Mutex<Bucket>>,
    pub control_plane: Arc<Mutex<SimControlPlane>>,
    pub brokers: Vec<BrokerProcess>,
    pub producers: Vec<Producer>,
    pub network: Network,
    /// References that readers have cached, with their expiry.
    pub references: Vec<(ReferencedRange, i64)>,
    pub sweep: SimSweep,
    pub topic: SimTopic,
    pub checker: Checker,
    pub next_generation: u64,
    pub trace: Trace,
}

/// The kinds of steps.
#[derive(Clone, Copy, Debug)]
enum Step {
    Send,
    Receive,
    TimeOut,
    MoveLeader,
    Seal,
    Upload,
    HandOver,
    Call,
    LateUpload,
    Crash,
    Fence,
    Restart,
    DeleteTopic,
    CreateTopic,
    StartSweep,
    Sweep,
    CacheReference,
    Read,
    Wait,
}

impl World {
    pub(crate) fn new(
        seed: u64,
        defect: Option<Defect>,
        metrics: &Arc<Metrics>,
        with_events: bool,
    ) -> Self {
        let random = Random::seeded(seed);
        let faults = Faults::draw(&random);
        let now_ms = 1_000;
        let bucket = Arc::new(Mutex::new(Bucket::new(now_ms, faults)));
        let control_plane =
            Arc::new(Mutex::new(SimControlPlane::new(defect, faults, CONDEMNED_DELAY_MS)));
        let time = SimTime::new(now_ms);
        let sweep =
            SimSweep::new(&bucket, &control_plane, &random, &time.clock, Arc::clone(metrics));
        let partitions = 2 + random.below(2) as i32;
        let mut world = Self {
            defect,
            faults,
            time,
            bucket,
            control_plane,
            brokers: (1..=BROKERS as i32).map(|id| BrokerProcess::down(BrokerId(id))).collect(),
            producers: Producer::all(&random, partitions, BROKERS),
            network: Network::default(),
            references: Vec::new(),
            sweep,
            topic: SimTopic::new(partitions),
            checker: Checker::new(CLUSTER),
            next_generation: 0,
            trace: Trace::new(with_events),
            random,
        };
        world.create_topic();
        (0..world.brokers.len()).for_each(|at| world.restart(at));
        lock(&world.control_plane).assign_producer_ids(world.producers.len() as u32);
        world
    }

    pub(crate) fn below(&self, bound: usize) -> usize {
        self.random.below(bound.max(1) as u64) as usize
    }

    /// Draws a step and runs it, then checks every promise.
    pub(crate) fn step(&mut self) -> Result<(), Violation> {
        let pass = self.random.below(30) as i64;
        self.advance(pass);
        let step = self.draw();
        self.run(step)?;
        self.check()
    }

    /// Checks every promise against the changes since the last check.
    pub(crate) fn check(&mut self) -> Result<(), Violation> {
        let mut control_plane = lock(&self.control_plane);
        let mut bucket = lock(&self.bucket);
        if std::mem::take(&mut control_plane.has_changed) || !bucket.changed.is_empty() {
            self.checker.epochs(std::mem::take(&mut control_plane.epoch_events));
            self.checker.observe(&control_plane.state, &mut bucket)?;
        }
        control_plane.violation.take().map_or(Ok(()), Err)
    }

    fn draw(&self) -> Step {
        let Faults { crash, fence, delete_topic, request_timeout, .. } = self.faults;
        let weights = [
            (Step::Send, 40),
            (Step::Receive, 40),
            (Step::TimeOut, request_timeout),
            (Step::MoveLeader, 4),
            (Step::Seal, 20),
            (Step::Upload, 40),
            (Step::HandOver, 25),
            (Step::Call, 50),
            (Step::LateUpload, 6),
            (Step::Crash, crash),
            (Step::Fence, fence),
            (Step::Restart, 12),
            (Step::DeleteTopic, delete_topic),
            (Step::CreateTopic, 6),
            (Step::StartSweep, 3),
            (Step::Sweep, 25),
            (Step::CacheReference, 12),
            (Step::Read, 8),
            (Step::Wait, 1),
        ];
        let sum = weights.iter().map(|(_, weight)| weight).sum();
        let mut at = self.random.below(sum);
        for (step, weight) in weights {
            if at < weight {
                return step;
            }
            at -= weight;
        }
        Step::Wait
    }

    fn run(&mut self, step: Step) -> Result<(), Violation> {
        let producer = self.below(self.producers.len());
        let broker = self.below(self.brokers.len());
        match step {
            Step::Send => self.send(producer),
            Step::Receive => self.receive(producer)?,
            Step::TimeOut => self.time_out(producer),
            Step::MoveLeader => self.move_leader(producer),
            Step::Seal => self.seal(broker),
            Step::Upload => self.upload(broker),
            Step::HandOver => self.hand_over(broker),
            Step::Call => self.call(),
            Step::LateUpload => self.late_upload(),
            Step::Crash => self.crash(broker),
            Step::Fence => self.fence(broker),
            Step::Restart => self.restart(broker),
            Step::DeleteTopic => self.delete_topic(),
            Step::CreateTopic => self.create_topic(),
            Step::StartSweep => self.start_sweep(),
            Step::Sweep => self.poll_sweep(),
            Step::CacheReference => self.cache_reference(),
            Step::Read => self.read()?,
            Step::Wait => {
                let pass = self.random.below(3_000) as i64;
                self.advance(pass);
            }
        }
        Ok(())
    }

    fn cache_reference(&mut self) {
        let random = self.random.clone();
        if let Some(range) = self.checker.some_range(|count| random.below(count)) {
            self.references.push((range, self.time.now_ms + REFERENCE_LIFE_MS));
        }
    }

    /// A reader uses a cached reference (I-LIVE, I-ONE).
    fn read(&mut self) -> Result<(), Violation> {
        if self.references.is_empty() {
            return Ok(());
        }
        let at = self.below(self.references.len());
        let (range, _) = self.references.swap_remove(at);
        self.visit("read by a cached reference");
        self.checker.read_later(&range, &lock(&self.bucket))
    }

    /// No faults happen from now on.
    pub(crate) fn end_faults(&mut self) {
        self.faults = Faults::default();
        self.topic.former = None;
        lock(&self.control_plane).faults = self.faults;
        lock(&self.bucket).faults = self.faults;
        self.note(|| "faults end".to_owned());
    }

    /// Whether nothing is in flight and every producer is done.
    pub(crate) fn is_at_rest(&self) -> bool {
        let brokers = self.brokers.iter().all(BrokerProcess::is_at_rest);
        let producers = self.producers.iter().all(Producer::is_done);
        self.topic.current.is_some() && brokers && producers && self.network.is_empty()
    }
}
