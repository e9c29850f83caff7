//! `__consumer_offsets`: the topic in which Kafka keeps committed offsets, for tools that read them there.
//!
//! The control plane keeps the offsets, and no record of this topic is stored. Every broker shows the topic, and
//! makes its records when a client fetches them. `ottla_control_api::OffsetsTopicQueries` says which records there
//! are, and at which offsets.
//!
//! Clients see an internal topic, and can neither write, grow nor delete it. From feature level 9 on, groups commit
//! offsets in it, and it keeps configs and replicas. An ordinary topic with this name, from an earlier version, hides it
//! until it is deleted.
//!
//! | File | Task |
//! | --- | --- |
//! | `reader` | fetches and look-ups of this topic; [`partition_reader`](crate::partition_reader) is for all topics |
//! | `polls` | the queries for records: one a second, for all readers |
//! | `ends` | the queries for the current ends and oldest records: one at a time |
//! | `scope` | the records of one scope of names |
//! | `batches` | offsets, groups and tombstones as record batches |

mod batches;
mod ends;
mod polls;
mod reader;
mod scope;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_control_api::view::TopicInfo;
use ottla_model::{TopicId, TopicName};

pub(crate) use ottla_control_api::OFFSETS_TOPIC_ID;
pub use ottla_control_api::initial_offsets_topic as topic;
pub(crate) use reader::OffsetsTopicReader;
pub(crate) use scope::{OffsetsScope, narrow_to_scope};

/// The topic with its initial configs, if this is its name.
pub fn named(name: &TopicName) -> Option<Arc<TopicInfo>> {
    Some(topic()).filter(|topic| topic.name == *name)
}

/// The topic with its initial configs, if this is its id.
pub(crate) fn with_id(id: TopicId) -> Option<Arc<TopicInfo>> {
    (id == OFFSETS_TOPIC_ID).then(topic)
}
