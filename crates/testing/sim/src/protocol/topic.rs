//! The topic that all producers write to. It is deleted and created again under the same name.

use ottla_format::command::{CommandBody, CreateTopic};
use ottla_model::{TopicId, TopicName};

use crate::protocol::world::{World, lock};

/// The topic's ids over time.
#[derive(Debug)]
pub(crate) struct SimTopic {
    /// `None`: no topic has the name.
    pub current: Option<TopicId>,
    /// The last one that was deleted. A broker whose view is behind still accepts batches for it.
    pub former: Option<TopicId>,
    created: u128,
    partitions: i32,
}

impl SimTopic {
    pub(crate) fn new(partitions: i32) -> Self {
        Self { current: None, former: None, created: 0, partitions }
    }

    /// Whether no topic had the name before.
    pub(crate) fn is_first(&self) -> bool {
        self.created == 1
    }
}

impl World {
    pub(crate) fn delete_topic(&mut self) {
        let Some(topic) = self.topic.current.take() else { return };
        self.visit("topic deleted");
        self.note(|| format!("topic {topic} is deleted"));
        self.topic.former = Some(topic);
        lock(&self.control_plane).apply(CommandBody::DeleteTopic(topic));
    }

    pub(crate) fn create_topic(&mut self) {
        if self.topic.current.is_some() {
            return;
        }
        self.topic.created += 1;
        let topic = TopicId(self.topic.created);
        self.visit("topic created");
        self.note(|| format!("topic {topic} is created"));
        let name = TopicName::new("topic").expect("a legal name");
        let create = CreateTopic {
            id: topic,
            name,
            partitions: self.topic.partitions,
            replication_factor: 1,
            configs: Default::default(),
        };
        lock(&self.control_plane).apply(CommandBody::CreateTopic(create));
        self.topic.current = Some(topic);
    }
}
