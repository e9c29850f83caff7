//! A run: faults from a seed, then a time without faults in which everything must come to rest.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_env::{Random, delay};
use ottla_format::command::{CommandBody, CreateTopic, EntityConfigs, EntityKind};
use ottla_format::feature_level;
use ottla_groups::configs::{STREAMS_STANDBY_REPLICAS, STREAMS_TASK_OFFSET_INTERVAL};
use ottla_model::TopicName;
use ottla_test_kit::{CallFaults, TestNetwork};
use tokio::time::Instant;

use super::brokers::{BROKERS, SimBroker};
use super::checker::{Report, VIOLATION};
use super::consumer::{Consumer, PARTITIONS, TOPIC};
use super::control_plane::StateMachine;
use super::defects::Defect;
use super::lock;
use super::modern::{LEAVES_FOR, ModernConsumer};

/// The time with faults, and the time without.
const FAULTS: Duration = LEAVES_FOR;
const REST: Duration = Duration::from_secs(90);
/// A consumer at rest commits about once a second.
const COMMIT_AGE_MAX: Duration = Duration::from_secs(10);

/// The groups, each with its members; 0 for one that only commits offsets.
const GROUPS: [(&str, usize); 4] = [("a", 3), ("b", 2), ("c", 1), ("alone", 0)];

/// The groups with members that speak the protocol of KIP-848, with the numbers of these and of classic ones.
/// The second group changes its protocol when the former leave and return.
const MODERN: [(&str, usize, usize); 2] = [("modern", 3, 0), ("mixed", 1, 2)];

/// The Streams groups, each with its standby replicas and the process of each member.
const STREAMS: [(&str, usize, &[&str]); 2] =
    [("plain", 0, &["p", "q", "r"]), ("standbys", 1, &["p", "p", "q", "r"])];

/// The groups of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupScenario {
    /// [`GROUPS`] and [`MODERN`].
    Consumers,
    /// [`STREAMS`].
    Streams,
}

/// Runs a seed. Returns the first broken promise, if there is one.
pub fn run(scenario: GroupScenario, seed: u64, defect: Option<Defect>) -> Result<Report, String> {
    // Costly steps of a group then run in this thread, in a repeatable order.
    let _machine = TestNetwork::default().enter();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async { World::start(scenario, seed, defect).run().await })
}

struct World {
    scenario: GroupScenario,
    state: StateMachine,
    random: Random,
    brokers: Arc<Vec<SimBroker>>,
    /// When each consumer last committed.
    committed: Vec<Arc<Mutex<Instant>>>,
}

impl World {
    fn start(scenario: GroupScenario, seed: u64, defect: Option<Defect>) -> Self {
        let (state, random) = (StateMachine::new(defect), Random::seeded(seed));
        state.apply(CommandBody::RaiseFeatureLevel { to: feature_level::NEWEST });
        state.apply(CommandBody::CreateTopic(CreateTopic {
            id: TOPIC,
            name: TopicName::new("t").unwrap(),
            partitions: PARTITIONS,
            replication_factor: 1,
            configs: Default::default(),
        }));
        let brokers = (1..=BROKERS).map(|id| SimBroker::start(id, &state, &random));
        let brokers = Arc::new(brokers.collect::<Vec<_>>());
        let mut world = Self { scenario, state, random, brokers, committed: Vec::new() };
        match scenario {
            GroupScenario::Consumers => world.start_consumers(),
            GroupScenario::Streams => world.start_streams(),
        }
        world
    }

    fn start_consumers(&mut self) {
        for (group, members) in GROUPS {
            (0..members.max(1)).for_each(|_| self.start_consumer(group, members > 0));
        }
        for (group, members, classic_members) in MODERN {
            (0..members).for_each(|number| self.start_modern_consumer((group, number), None));
            (0..classic_members).for_each(|_| self.start_consumer(group, true));
        }
    }

    fn start_streams(&mut self) {
        let mut configs = EntityConfigs::new();
        for (group, standbys, processes) in STREAMS {
            let entity = [(EntityKind::Group, Some(group.to_owned()))];
            let config = [
                (STREAMS_STANDBY_REPLICAS.to_owned(), standbys.to_string()),
                (STREAMS_TASK_OFFSET_INTERVAL.to_owned(), "15000".to_owned()),
            ];
            configs.insert(entity.into(), config.into());
            for (number, process) in processes.iter().enumerate() {
                self.start_modern_consumer((group, number), Some(*process));
            }
        }
        self.brokers.iter().for_each(|broker| broker.groups.configure(&configs));
    }

    fn start_modern_consumer(&mut self, member: (&str, usize), process: Option<&str>) {
        let (brokers, state) = (self.brokers.clone(), self.state.clone());
        let consumer = ModernConsumer::new(brokers, state, self.random.clone(), member);
        let consumer = match process {
            Some(process) => consumer.in_process(process),
            None => consumer,
        };
        let committed = Arc::new(Mutex::new(Instant::now()));
        self.committed.push(committed.clone());
        tokio::spawn(consumer.run(move || *lock(&committed) = Instant::now()));
    }

    fn start_consumer(&mut self, group: &str, joins: bool) {
        let (brokers, state) = (self.brokers.clone(), self.state.clone());
        let consumer = Consumer::new(brokers, state, self.random.clone(), group, joins);
        let is_mixed = MODERN.iter().any(|(mixed, ..)| *mixed == group);
        let consumer = if is_mixed { consumer.in_mixed_group() } else { consumer };
        let committed = Arc::new(Mutex::new(Instant::now()));
        self.committed.push(committed.clone());
        tokio::spawn(consumer.run(move || *lock(&committed) = Instant::now()));
    }

    async fn run(self) -> Result<Report, String> {
        let end = Instant::now() + FAULTS;
        while Instant::now() < end {
            self.check()?;
            self.disturb();
            delay(self.random.jitter(Duration::from_secs(4))).await;
        }
        self.heal().await;
        delay(REST).await;
        self.check()?;
        self.check_rest()?;
        let mut report = self.state.with_checker(|checker| checker.report.clone());
        report.digest = self.state.digest();
        Ok(report)
    }

    fn check(&self) -> Result<(), String> {
        self.state.with_checker(|checker| checker.violation.clone()).map_or(Ok(()), Err)
    }

    /// Draws the next event.
    fn disturb(&self) {
        let at = self.random.below(self.brokers.len() as u64) as usize;
        match self.random.below(8) {
            0..=3 => self.change_serving_brokers(),
            4 => self.fence(at),
            5 => self.brokers[at].network.set_faults(CallFaults::default()),
            _ => self.brokers[at].network.set_faults(self.draw_faults()),
        }
        // Commands of the past arrive at last.
        let network = self.brokers[at].network.clone();
        tokio::spawn(async move { network.release().await });
    }

    fn draw_faults(&self) -> CallFaults {
        CallFaults {
            lost_request: 0.05,
            lost_reply: 0.1,
            doubled: 0.05,
            held: 0.1,
            delay_max: Duration::from_millis(1 << self.random.below(12)),
        }
    }

    /// Some brokers leave or return. Each broker learns of it at its own time.
    fn change_serving_brokers(&self) {
        self.state.with_checker(|checker| checker.report.moves += 1);
        let mut serving: Vec<i32> = (1..=BROKERS).collect();
        serving.retain(|_| self.random.chance(0.6));
        if serving.is_empty() {
            serving.push(1);
        }
        for at in 0..self.brokers.len() {
            let (brokers, serving) = (self.brokers.clone(), serving.clone());
            let lag = Duration::from_millis(1 << self.random.below(13));
            tokio::spawn(async move {
                delay(lag).await;
                brokers[at].see(&serving);
            });
        }
    }

    /// A broker's session ends, and the broker learns of it later.
    fn fence(&self, at: usize) {
        self.brokers[at].fence();
        let (brokers, lag) = (self.brokers.clone(), self.random.jitter(Duration::from_secs(3)));
        tokio::spawn(async move {
            delay(lag).await;
            brokers[at].register_again();
        });
    }

    /// Ends all faults. All brokers serve and know it.
    async fn heal(&self) {
        // Late news of earlier events.
        delay(Duration::from_secs(10)).await;
        for broker in self.brokers.iter() {
            broker.network.set_faults(CallFaults::default());
            broker.network.release().await;
            broker.see(&(1..=BROKERS).collect::<Vec<_>>());
        }
    }

    /// Every consumer commits, and each loaded group is at its coordinator.
    fn check_rest(&self) -> Result<(), String> {
        let is_late = |committed: &Arc<Mutex<Instant>>| lock(committed).elapsed() > COMMIT_AGE_MAX;
        if let Some(at) = self.committed.iter().position(is_late) {
            return Err(format!("{VIOLATION}: consumer {at} does not come to rest"));
        }
        let held = self.state.with_checker(|checker| checker.held_partitions());
        let (assigning_groups, groups) = match self.scenario {
            GroupScenario::Consumers => (MODERN.len(), GROUPS.len() + MODERN.len()),
            GroupScenario::Streams => (STREAMS.len(), STREAMS.len()),
        };
        if held < assigning_groups * PARTITIONS as usize {
            return Err(format!("{VIOLATION}: only {held} partitions have an owner"));
        }
        let loaded: usize = self.brokers.iter().map(|broker| broker.groups.loaded()).sum();
        if loaded > groups {
            return Err(format!("{VIOLATION}: {loaded} groups are loaded"));
        }
        Ok(())
    }
}
