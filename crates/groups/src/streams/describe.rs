//! A Streams group as an operator sees it.

use std::sync::Arc;

use super::assignor::{TaskOffsets, TaskRoles};
use super::group::StreamsGroup;
use super::members::StreamsMember;
use super::messages::{StreamsProfile, StreamsStatus};
use super::topology::StreamsTopology;

/// The state of a Streams group, with Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamsGroupState {
    /// The group has no members. It may have offsets.
    Empty,
    /// A topic of the topology is missing or has the wrong number of partitions.
    NotReady,
    /// The group waits for more members before its next assignment.
    Assigning,
    /// Members are moving to their targets.
    Reconciling,
    /// Every member has its target.
    Stable,
}

impl StreamsGroupState {
    /// Its name in Kafka's responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::NotReady => "NotReady",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// A Streams group with its topology and its members.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsGroupDescription {
    /// Its state.
    pub state: StreamsGroupState,
    /// The number of its present assignment.
    pub epoch: i32,
    /// Its topology. Internal topics have their derived partition counts, where those are known.
    pub topology: Arc<StreamsTopology>,
    /// The reason why the topology is not ready.
    pub status: Option<StreamsStatus>,
    /// Its members.
    pub members: Vec<DescribedStreamsMember>,
}

/// A member of a [`StreamsGroupDescription`].
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedStreamsMember {
    /// Its id.
    pub member_id: Arc<str>,
    /// Its instance id.
    pub instance_id: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// Its epoch; −2 for a static member that is away.
    pub epoch: i32,
    /// Its description of itself.
    pub profile: StreamsProfile,
    /// The offsets that it has reported to this coordinator.
    pub offsets: TaskOffsets,
    /// Its tasks.
    pub assigned: TaskRoles,
    /// The tasks that it has at the end of the present rebalance.
    pub target: TaskRoles,
}

impl StreamsGroup {
    pub(super) fn describe(&self) -> StreamsGroupDescription {
        let configured = &self.application.configured;
        let mut topology = StreamsTopology::clone(&self.application.topology);
        for part in &mut topology.subtopologies {
            for topic in part.changelog_topics.iter_mut().chain(&mut part.repartition_source_topics)
            {
                let derived = configured.internal_partitions.get(&topic.name);
                topic.partitions = derived.copied().unwrap_or(topic.partitions);
            }
        }
        StreamsGroupDescription {
            state: self.state(),
            epoch: self.epoch,
            topology: Arc::new(topology),
            status: configured.status.as_ref().map(StreamsStatus::from),
            members: self.members.roster.iter().map(describe_member).collect(),
        }
    }
}

fn describe_member(member: &StreamsMember) -> DescribedStreamsMember {
    DescribedStreamsMember {
        member_id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        epoch: member.tasks.epoch,
        profile: member.profile.clone(),
        offsets: member.offsets.clone(),
        assigned: member.tasks.assigned.clone(),
        target: member.tasks.target.clone(),
    }
}
