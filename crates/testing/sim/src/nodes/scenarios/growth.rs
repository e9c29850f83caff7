//! A topic under load grows with its policy, through kills of the job's holder and of the leader.
//!
//! GR1: it does not grow during its cool-down, whichever broker has the job.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use ottla_control_api::commands;
use ottla_control_api::topic_configs::{
    GROWTH_COOLDOWN, GROWTH_MAX, GROWTH_RECORDS, GROWTH_WINDOW,
};
use ottla_env::delay;
use ottla_format::command::{ChangeTopicConfigs, CreateTopic};
use ottla_model::{TopicId, TopicName};
use ottla_service::records::{NewRecord, RecordProducer, RecordProducerOptions};
use ottla_service::{Caller, LISTENER_DEFAULT, Service};

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const TOPIC: TopicId = TopicId(77);
const NAME: &str = "growing";

/// In this time another broker has the job, and has measured a window.
const TAKEOVER_MS: u64 = 20_000;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "growth_through_kills",
    layout: || small_cluster(3, ClientSet::Producers),
    run: World::grow_through_kills,
    defect: Some((RuleDefect::CheckpointEmptied, "GR1")),
}];

/// Writes until its broker ends, far above the topic's target. Outside of transactions, the checker accepts only the
/// batches of its own clients.
async fn write(service: Service) {
    let caller = Caller::new(LISTENER_DEFAULT.into(), SocketAddr::from((Ipv4Addr::LOCALHOST, 1)));
    loop {
        delay(Duration::from_millis(100)).await;
        let options =
            RecordProducerOptions { transactional_id: Some(NAME.into()), ..Default::default() };
        let started = RecordProducer::start(&service, caller.clone(), options).await;
        let Ok(mut producer) = started else { continue };
        while producer.send(NAME, vec![NewRecord::default(); 20]).await.is_ok()
            && producer.commit_transaction().await.is_ok()
        {
            delay(Duration::from_millis(200)).await;
        }
    }
}

impl World {
    fn grow_through_kills(&mut self) -> Result<(), Violation> {
        for server in &mut self.servers {
            server.add_job_kind(ottla_growth::GROWTH_JOB_KIND);
        }
        self.begin()?;
        self.client().set_idle(true);
        let configs = [(GROWTH_MAX, "2"), (GROWTH_RECORDS, "1"), (GROWTH_WINDOW, "4000")];
        let topic = CreateTopic {
            id: TOPIC,
            name: TopicName::new(NAME).map_err(|error| error.to_string())?,
            partitions: 1,
            replication_factor: 1,
            configs: configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        };
        self.apply_at_leader(commands::create_topic(topic))?
            .map_err(|error| format!("{error:?}"))?;
        self.start_growing_load()?;
        self.within(RETURN_MS_MAX, "the topic has not grown", |world| world.grown() == Some(2))?;
        self.configure_growth(GROWTH_MAX, "4")?;
        self.kill_leader();
        for broker in self.layout.first_broker()..self.servers.len() {
            self.servers[broker].kill(false);
        }
        self.start_all();
        self.until_nodes_run()?;
        self.start_growing_load()?;
        self.pass(TAKEOVER_MS)?;
        let partitions = self.until_found("a leader", Self::grown)?;
        if partitions != 2 {
            return Err(format!("GR1: the topic has {partitions} partitions within its cool-down"));
        }
        self.configure_growth(GROWTH_COOLDOWN, "0")?;
        self.within(RETURN_MS_MAX, "the topic has not grown again", |world| {
            world.grown() == Some(4)
        })
    }

    fn start_growing_load(&mut self) -> Result<(), Violation> {
        let broker = self.servers.last_mut().ok_or("no server")?;
        let service = broker.node().and_then(|node| node.service().cloned());
        broker.spawn(write(service.ok_or("the last broker does not run")?));
        Ok(())
    }

    fn configure_growth(&mut self, name: &str, value: &str) -> Result<(), Violation> {
        let changes = [(name.to_owned(), Some(value.to_owned()))].into();
        let change = ChangeTopicConfigs { topic: TOPIC, changes, expected: Default::default() };
        self.apply_at_leader(commands::change_topic_configs(change)).map(drop)
    }

    /// The topic's partitions at the leader.
    fn grown(&self) -> Option<usize> {
        let state = self.servers[self.leader()?].state()?;
        let topic = state.with(|state| state.survey_topics(TOPIC, 1)).pop()?;
        (topic.id == TOPIC).then_some(topic.partitions.len())
    }
}
