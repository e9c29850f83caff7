//! Topics are created one after another, through kills of the leader, of a broker and of all nodes.
//!
//! EV1: `__ottla_events` has one event for each of them, in the order of their creation.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_control_api::{ClusterTopic, commands};
use ottla_env::delay;
use ottla_format::command::{ChangeEntityConfigs, EntityKind};
use ottla_service::records::{GroupConsumer, GroupConsumerOptions};
use ottla_service::{
    Caller, LISTENER_DEFAULT, NewTopic, Service, ServiceErrorKind, TopicChangeOptions,
};
use tokio::sync::oneshot;

use super::rule_defect::HAS_FAULT_BEGUN;
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The creations during each fault.
const CREATIONS: usize = 10;

const PAUSE: Duration = Duration::from_millis(20);

/// The time into the creations at which a fault begins.
const FAULT_AFTER_MS: u64 = 60;

/// In this time a move has put all events into objects.
const MOVE_MS: u64 = 8_000;

const READ_WAIT: Duration = Duration::from_secs(10);

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "events_through_kills",
    layout: || small_cluster(3, ClientSet::Producers),
    run: World::create_topics_through_kills,
    defect: Some((RuleDefect::MoveDoublesEvent, "EV1")),
}];

/// A client in a broker's process. Its group's coordinator may be the other broker.
pub(super) fn caller() -> Caller {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let mut caller = Caller::new(LISTENER_DEFAULT.into(), address);
    caller.needs_forwarding = true;
    caller
}

/// Repeats each creation until its topic exists.
pub(super) async fn create_all(service: Service, names: Vec<String>) {
    for name in &names {
        let topic = NewTopic {
            name,
            partitions: Some(1),
            replication_factor: None,
            assignments: Vec::new(),
            configs: Vec::new(),
        };
        loop {
            delay(PAUSE).await;
            let options = TopicChangeOptions::default();
            match service.create_topics(&caller(), vec![topic.clone()], options).await.pop() {
                Some((_, Err(error))) if error.kind != ServiceErrorKind::TopicExists => {}
                _ => break,
            }
        }
    }
}

/// The names in all events of created topics.
async fn created_topics(service: Service) -> Result<Vec<String>, Violation> {
    let topics = [ClusterTopic::Events.name()];
    let options = GroupConsumerOptions::default();
    let mut consumer = GroupConsumer::new(&service, caller(), "events", &topics, options);
    let mut names = Vec::new();
    loop {
        let records = consumer.poll(READ_WAIT).await.map_err(|error| format!("EV1: {error}"))?;
        if records.is_empty() {
            return Ok(names);
        }
        for value in records.into_iter().filter_map(|record| record.value) {
            let event: serde_json::Value =
                serde_json::from_slice(&value).map_err(|error| format!("EV1: {error}"))?;
            if event["type"] == "io.ottla.topic.created" {
                names.extend(event["data"]["name"].as_str().map(str::to_owned));
            }
        }
    }
}

impl World {
    fn create_topics_through_kills(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().set_idle(true);
        self.pass(MOVE_MS)?;
        let entity = [(EntityKind::Broker, None)].into();
        let changes = [(ClusterTopic::EVENTS_ENABLE.to_owned(), Some("true".to_owned()))].into();
        self.apply_at_leader(commands::change_entity_configs(ChangeEntityConfigs::new(
            entity, changes,
        )))?;
        HAS_FAULT_BEGUN.store(true, Ordering::SeqCst);
        let mut expected = Vec::new();
        for fault in [Self::kill_leader, Self::kill_broker, Self::kill_leader] {
            let numbers = expected.len()..expected.len() + CREATIONS;
            let names: Vec<String> = numbers.map(|number| format!("t{number}")).collect();
            expected.extend(names.clone());
            let created = self.at_last_broker(|service| create_all(service, names))?;
            self.pass(FAULT_AFTER_MS)?;
            fault(self);
            self.within(RETURN_MS_MAX, "the topics are not created", |_| !created.is_empty())?;
            self.until_nodes_run()?;
        }
        self.pass(MOVE_MS)?;
        self.lose_power();
        self.until_nodes_run()?;
        let mut read = self.at_last_broker(created_topics)?;
        self.within(RETURN_MS_MAX, "the events are not read", |_| !read.is_empty())?;
        let found = read.try_recv().map_err(|error| error.to_string())??;
        (found == expected).then_some(()).ok_or_else(|| format!("EV1: the events name {found:?}"))
    }

    /// Starts work at the broker that [`Self::kill_broker`] spares.
    pub(super) fn at_last_broker<F: Future<Output: Send + 'static> + Send + 'static>(
        &mut self,
        work: impl FnOnce(Service) -> F,
    ) -> Result<oneshot::Receiver<F::Output>, Violation> {
        let broker = self.servers.last_mut().ok_or("no server")?;
        let service = broker.node().and_then(|node| node.service().cloned());
        let work = work(service.ok_or("the last broker does not run")?);
        let (result, received) = oneshot::channel();
        broker.spawn(async move { drop(result.send(work.await)) });
        Ok(received)
    }
}
