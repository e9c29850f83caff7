//! The current offsets of all partitions that a request names, with one query to the leader.

use ottla_control_api::PartitionBounds;
use ottla_control_api::names::ClientTopic;
use ottla_model::PartitionId;
use ottla_storage::read::ReadError;
use tokio::sync::OnceCell;

use super::PartitionsOf;
use super::resolver::partition_of;
use crate::context::Context;
use crate::offsets_topic::OFFSETS_TOPIC_ID;
use crate::service_error::{NamedBy, ServiceErrorKind as Kind};

/// The query begins with the first look-up that needs it.
pub(super) struct RequestBounds<'a> {
    context: &'a Context,
    /// Ascending.
    partitions: Vec<PartitionId>,
    found: OnceCell<Vec<Result<PartitionBounds, ReadError>>>,
}

impl<'a> RequestBounds<'a> {
    /// `topics` has the topic of each part of the request.
    pub fn new<P>(
        context: &'a Context,
        requested: &[PartitionsOf<&str, P>],
        topics: &[Result<ClientTopic, Kind>],
    ) -> Self {
        let mut partitions = Vec::new();
        for (named, topic) in requested.iter().zip(topics) {
            if let Some(topic) = topic.as_ref().ok().filter(|topic| topic.id != OFFSETS_TOPIC_ID) {
                partitions
                    .extend(named.indexes().filter_map(|index| partition_of(topic, index).ok()));
            }
        }
        partitions.sort_unstable();
        partitions.dedup();
        Self { context, partitions, found: OnceCell::new() }
    }

    /// The offsets of a partition, as of a time after the request's arrival.
    pub async fn of(&self, partition: PartitionId) -> Result<PartitionBounds, Kind> {
        let reader = &self.context.reader;
        let found = match self.partitions.binary_search(&partition) {
            Ok(at) if self.partitions.len() > 1 => {
                self.found.get_or_init(|| reader.stored_bounds(&self.partitions)).await[at].clone()
            }
            _ => reader.bounds(partition).await,
        };
        found.map_err(|error| Kind::of_read(&error, NamedBy::Name))
    }
}
