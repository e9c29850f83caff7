//! The brokers: a coordinator each, with its own view of the cluster and its own bad network.

use std::sync::{Arc, Mutex};

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{AuthorSource, BrokerInfo};
use ottla_env::Random;
use ottla_format::command::{CommandBody, CommandReply, RegisterBroker};
use ottla_groups::{GroupCoordinator, GroupMemory, GroupOptions, GroupSurroundings, TopicCatalog};
use ottla_model::{BrokerAuthor, BrokerId, GroupId, ProcessNonce, TopicName};
use ottla_telemetry::Metrics;
use ottla_test_kit::values::{broker, topic};
use ottla_test_kit::{CallFaults, FaultyControlPlane};
use tokio::sync::watch;

use super::consumer::{PARTITIONS, TOPIC};
use super::control_plane::StateMachine;
use super::lock;

pub const BROKERS: i32 = 3;

/// One broker.
pub struct SimBroker {
    id: i32,
    state: StateMachine,
    pub network: Arc<FaultyControlPlane>,
    author: watch::Sender<BrokerAuthor>,
    /// The serving brokers as this one sees them.
    view: Arc<Mutex<Vec<BrokerInfo>>>,
    pub groups: GroupCoordinator,
}

/// The only topic. Every broker knows it.
struct OneTopic;

impl TopicCatalog for OneTopic {
    fn revision(&self) -> u64 {
        0
    }

    fn topic(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        self.topics().into_iter().find(|topic| topic.name == *name)
    }

    fn topics(&self) -> Vec<Arc<TopicInfo>> {
        vec![topic(TOPIC.0, "t", PARTITIONS)]
    }
}

/// The serving brokers with these ids.
fn serving(ids: &[i32]) -> Vec<BrokerInfo> {
    ids.iter().map(|id| broker(*id, "")).collect()
}

fn register(state: &StateMachine, id: i32) -> BrokerAuthor {
    let (broker, profile) = (BrokerId(id), broker(id, "").profile);
    // The same process registers again after it was fenced.
    let nonce = ProcessNonce(7);
    let current = CommandBody::RegisterBroker(RegisterBroker { broker, nonce, profile });
    match state.apply(current) {
        CommandReply::Registered(Ok(epoch)) => BrokerAuthor { broker, epoch },
        other => panic!("{other:?}"),
    }
}

impl SimBroker {
    /// Starts a broker that sees all others.
    pub fn start(id: i32, state: &StateMachine, random: &Random) -> Self {
        let faults = CallFaults::default();
        let network = FaultyControlPlane::new(Arc::new(state.clone()), random.clone(), faults);
        let (author, source) = watch::channel(register(state, id));
        let view = Arc::new(Mutex::new(serving(&(1..=BROKERS).collect::<Vec<_>>())));
        let seen = view.clone();
        let groups = GroupCoordinator::new(
            network.clone(),
            AuthorSource::new(source),
            GroupSurroundings {
                brokers: Arc::new(move || lock(&seen).clone()),
                topics: Arc::new(OneTopic),
            },
            random.clone(),
            GroupOptions::default(),
            GroupMemory::new(Default::default(), &Metrics::new()),
        );
        let (loading, releasing) = (groups.clone(), groups.clone());
        tokio::spawn(async move { loading.load_groups_with_members().await });
        tokio::spawn(async move { releasing.release_moved_groups().await });
        Self { id, state: state.clone(), network, author, view, groups }
    }

    /// The broker learns which ones serve.
    pub fn see(&self, ids: &[i32]) {
        *lock(&self.view) = serving(ids);
    }

    /// The broker's session ends.
    pub fn fence(&self) {
        self.state.apply(CommandBody::FenceBroker(*self.author.borrow()));
    }

    /// The broker learns that it is fenced, if it is, and registers again.
    pub fn register_again(&self) {
        self.author.send_replace(register(&self.state, self.id));
    }

    /// The coordinator of a group as this broker sees it: its place in the list of brokers.
    pub fn find_coordinator(&self, group: &GroupId) -> Option<usize> {
        let coordinators = self.groups.coordinators();
        let found = coordinators.of(group).ok()?;
        usize::try_from(found.author.broker.0 - 1).ok()
    }
}
