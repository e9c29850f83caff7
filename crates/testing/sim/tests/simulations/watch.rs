//! The view of a broker whose watch breaks all the time and continues at another controller. The
//! controllers lag. Readers wait for the commits to their partitions as long polls do. In the end every
//! reader must have seen the last commit, and the view must show what the leader has.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::FindExtents;
use ottla_control_api::view::WatchEvent;
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_plane::state::State;
use ottla_control_plane::watch::{StateWatch, Watches};
use ottla_env::Random;
use ottla_format::command::{
    Command, CommandBody, CommitBatch, CommitObject, CommitObjects, CreateTopic, RegisterBroker,
};
use ottla_model::{
    AppliedIndex, Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BytePosition, ClusterId, ObjectSeq,
    Offset, PartitionId, PartitionIndex, ProcessNonce, TimestampMs, TopicId, TopicName,
};
use ottla_storage::view::View;
use ottla_telemetry::Metrics;
use tokio::task::JoinHandle;

const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };
const PARTITIONS: i32 = 4;

/// Ways to break the watch.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Defect {
    /// The watch continues one entry too late.
    ChangeLostAtResume,
    /// The controller forgot changes that the reader lacks, and sends no view.
    ForgottenWithoutView,
    /// The offsets of a partition are read before its changes are followed.
    LateInterest,
}

struct SimController {
    state: Arc<Mutex<State>>,
    watches: Watches,
}

impl SimController {
    fn new() -> Self {
        let state = Arc::new(Mutex::new(State::new(ClusterId(1))));
        let copied = Arc::clone(&state);
        let watches = Watches::new(AppliedIndex(0), move || lock(&copied).clone());
        Self { state, watches }
    }

    fn applied(&self) -> u64 {
        lock(&self.state).applied().0
    }

    /// Applies the next entries of the log, at most so many.
    fn apply(&self, log: &[Command], max: usize) {
        let next = self.applied() as usize;
        let entries: Vec<_> = (next as u64 + 1..).zip(log.iter().skip(next).take(max)).collect();
        let Some((last, _)) = entries.last() else { return };
        let last = AppliedIndex(*last);
        let apply = |(at, command): (u64, &Command)| {
            (AppliedIndex(at), lock(&self.state).apply(AppliedIndex(at), command).changes)
        };
        self.watches.publish(last, entries.into_iter().map(apply).collect());
    }
}

/// The first controller leads: it applies every command at once.
struct Cluster {
    log: Mutex<Vec<Command>>,
    controllers: Vec<SimController>,
}

impl Cluster {
    fn leader(&self) -> MutexGuard<'_, State> {
        lock(&self.controllers[0].state)
    }

    fn apply(&self, body: CommandBody) {
        let mut log = lock(&self.log);
        log.push(Command { time: TimestampMs(1), body });
        self.controllers[0].apply(&log, usize::MAX);
    }

    /// A follower applies some entries.
    fn follow(&self, random: &Random) {
        let follower = 1 + random.below(self.controllers.len() as u64 - 1) as usize;
        self.controllers[follower].apply(&lock(&self.log), 1 + random.below(20) as usize);
    }

    fn create_topic(&self, id: u64) {
        self.apply(CommandBody::CreateTopic(CreateTopic {
            id: TopicId(id.into()),
            name: TopicName::new(&format!("topic-{id}")).expect("a legal name"),
            partitions: PARTITIONS,
            replication_factor: 1,
            configs: BTreeMap::new(),
        }));
    }

    fn commit(&self, seq: u64, partition: PartitionId) {
        let batch = CommitBatch {
            partition,
            position: BytePosition(60),
            length: 100,
            last_offset_delta: 0,
            max_timestamp: TimestampMs(1),
            producer: None,
            transaction: None,
        };
        let seq = ObjectSeq(seq);
        let object = CommitObject { seq, attempt: Attempt(0), size: 1_000, batches: vec![batch] };
        let objects = vec![object];
        self.apply(CommandBody::CommitObjects(CommitObjects {
            author: AUTHOR,
            frontier: seq,
            objects,
        }));
    }
}

/// A watch over a network: it breaks often, and continues at any controller.
struct BrokenWatch {
    cluster: Arc<Cluster>,
    random: Random,
    defect: Option<Defect>,
    watch: StateWatch,
    start: WatchStart,
    /// With [`Defect::LateInterest`]: changes of the interest that the controller gets later.
    late: Option<InterestChange>,
    offsets: Option<WatchEvent>,
}

impl BrokenWatch {
    fn new(cluster: Arc<Cluster>, random: Random, defect: Option<Defect>) -> Self {
        let (watch, start) =
            (cluster.controllers[1].watches.open(WatchStart::default()), WatchStart::default());
        Self { cluster, random, defect, watch, start, late: None, offsets: None }
    }

    fn resume(&mut self) {
        let at = self.random.below(self.cluster.controllers.len() as u64) as usize;
        let controller = &self.cluster.controllers[at];
        if let Some(AppliedIndex(after)) = &mut self.start.after {
            let newest = controller.applied();
            match self.defect {
                Some(Defect::ChangeLostAtResume) => *after += 1,
                Some(Defect::ForgottenWithoutView) if newest > *after + 5 => *after = newest - 5,
                _ => {}
            }
        }
        self.watch = controller.watches.open(self.start.clone());
    }
}

#[async_trait]
impl Watch for BrokenWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        if let Some(offsets) = self.offsets.take() {
            return Some(offsets);
        }
        if self.random.chance(0.2) {
            self.resume();
        }
        let event = self.watch.next().await?;
        if let Some(late) = self.late.take() {
            self.watch.change_interest(late);
        }
        self.start.advance(&event);
        Some(event)
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.start.change_interest(&change);
        if self.defect == Some(Defect::LateInterest) {
            let offsets = self.cluster.leader().offsets(change.begun.clone()).collect();
            self.offsets = Some(WatchEvent::Offsets(offsets));
            self.late = Some(change);
        } else {
            self.watch.change_interest(change);
        }
    }
}

/// A client that reads a partition to its end and waits for more.
struct Reader {
    partition: PartitionId,
    position: Arc<AtomicI64>,
    task: JoinHandle<()>,
}

impl Reader {
    fn start(cluster: Arc<Cluster>, view: Arc<View>, partition: PartitionId) -> Self {
        let position = Arc::new(AtomicI64::new(0));
        let reached = Arc::clone(&position);
        let task = tokio::spawn(async move {
            let subscription = view.subscribe([partition]);
            loop {
                let bounds = match view.followed_bounds(partition) {
                    Some(bounds) => bounds,
                    None => match cluster.leader().bounds(partition) {
                        Some(bounds) => view.merge_bounds(partition, bounds),
                        None => return,
                    },
                };
                let before = reached.swap(bounds.high_watermark.0, Ordering::Relaxed);
                assert!(before <= bounds.high_watermark.0, "I-FWD: {partition}");
                subscription.changed().await;
            }
        });
        Self { partition, position, task }
    }
}

async fn run(seed: u64, defect: Option<Defect>) -> Result<(), String> {
    let random = Random::seeded(seed);
    let controllers = (0..3).map(|_| SimController::new()).collect();
    let cluster = Arc::new(Cluster { log: Mutex::default(), controllers });
    let (broker, nonce, profile) = (AUTHOR.broker, ProcessNonce(1), Arc::default());
    cluster.apply(CommandBody::RegisterBroker(RegisterBroker { broker, nonce, profile }));
    let watch = BrokenWatch::new(Arc::clone(&cluster), random.clone(), defect);
    let (view, _task) = View::start(Box::new(watch), &Metrics::new());
    let (mut topics, mut objects, mut readers) = (0, 0, Vec::new());
    for step in 0..400 {
        let topic = TopicId(random.below(topics + 1).into());
        let index = PartitionIndex(random.below(PARTITIONS as u64) as i32);
        let partition = PartitionId { topic, index };
        match random.below(20) {
            0 => {
                topics += 1;
                cluster.create_topic(topics);
            }
            1 if step % 3 == 0 => cluster.apply(CommandBody::DeleteTopic(topic)),
            2 if view.topic(topic).is_some() => {
                readers.push(Reader::start(Arc::clone(&cluster), Arc::clone(&view), partition));
            }
            3..10 => cluster.follow(&random),
            _ => {
                cluster.commit(objects, partition);
                objects += 1;
            }
        }
        for _ in 0..random.below(6) {
            tokio::task::yield_now().await;
        }
    }
    // Everything comes to rest.
    for controller in &cluster.controllers {
        controller.apply(&lock(&cluster.log), usize::MAX);
    }
    ottla_env::delay(Duration::from_secs(20)).await;
    check(&cluster.leader(), &view, &readers)
}

fn check(leader: &State, view: &View, readers: &[Reader]) -> Result<(), String> {
    let shown = view.topics();
    let mut topics = leader.view([]).topics;
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    if shown != topics {
        return Err(format!("the view has {} topics, the leader {}", shown.len(), topics.len()));
    }
    for Reader { partition, position, task } in readers {
        let Some(bounds) = leader.bounds(*partition) else { continue };
        if task.is_finished() {
            return Err(format!("a reader of {partition} failed"));
        }
        let (position, end) = (position.load(Ordering::Relaxed), bounds.high_watermark.0);
        if position != end {
            return Err(format!("a reader of {partition} waits at {position} of {end}"));
        }
        let recent =
            (0..end).find_map(|from| view.recent_extents(*partition, Offset(from), u64::MAX));
        let Some(recent) = recent else { continue };
        let from = recent.extents[0].base_offset;
        let all =
            leader.find_extents(&FindExtents { partition: *partition, from, max_bytes: u64::MAX });
        if all.extents != recent.extents {
            return Err(format!("the recent extents of {partition} have a gap behind {from}"));
        }
    }
    Ok(())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("nothing panics")
}

const SEEDS: u64 = 60;

#[tokio::test(start_paused = true)]
async fn a_view_misses_nothing_while_its_watch_breaks_and_controllers_lag() {
    for seed in 0..SEEDS {
        assert_eq!(run(seed, None).await, Ok(()), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn every_planted_defect_of_the_watch_is_found() {
    for defect in [Defect::ChangeLostAtResume, Defect::ForgottenWithoutView, Defect::LateInterest] {
        let mut found = false;
        for seed in 0..SEEDS {
            found = found || run(seed, Some(defect)).await.is_err();
        }
        assert!(found, "{defect:?} stays unnoticed");
    }
}
