//! The requests of a Streams group's members, and their responses.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::ClientKey;

use super::assignor::TaskRoles;
use super::endpoints::{EndpointPartitions, UserEndpoint};
use super::topology::{
    InternalTopic, StreamsTask, StreamsTopology, TopologyStatus, TopologyStatusKind,
};
use crate::request::{ConsumerEpoch, ConsumerLeave};

/// A member joins, is alive, or reports its tasks. Fields that have not changed since its last successful request may
/// be absent.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsHeartbeat {
    /// The member with its epoch; 0 to join.
    pub member: ConsumerEpoch,
    /// The member's name across restarts, for static membership.
    pub instance_id: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation.
    pub client_host: Arc<str>,
    /// The client address that is charged for the memory.
    pub client: ClientKey,
    /// The version of the request.
    pub version: i16,
    /// The time that the member may take to revoke tasks, in milliseconds.
    pub rebalance_timeout_ms: Option<i32>,
    /// The topology of a member that joins.
    pub topology: Option<StreamsTopology>,
    /// The member's process.
    pub process: ProcessChanges,
    /// The tasks that the member has.
    pub owned: Option<TaskRoles>,
    /// The sum of the changelog offsets that each task has restored.
    pub task_offsets: Option<BTreeMap<StreamsTask, i64>>,
    /// The sum of the end offsets of each task's changelogs.
    pub task_end_offsets: Option<BTreeMap<StreamsTask, i64>>,
    /// The epoch of the endpoint information that the member has.
    pub endpoints_epoch: i32,
    /// Whether all members are to shut down.
    pub requests_shutdown: bool,
}

impl StreamsHeartbeat {
    /// Whether the member joins. It has no tasks then.
    pub fn joins(&self) -> bool {
        self.member.epoch == 0
    }
}

/// The parts of a [`StreamsProfile`] in a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessChanges {
    /// The id of the process.
    pub id: Option<Arc<str>>,
    /// Its rack.
    pub rack: Option<Arc<str>>,
    /// Its address for interactive queries.
    pub endpoint: Option<UserEndpoint>,
    /// Its client tags.
    pub tags: Option<Vec<(String, String)>>,
}

/// A member's description of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsProfile {
    /// The id of its process. Each stream thread of a process is one member.
    pub process_id: Arc<str>,
    /// Its rack (`client.rack`).
    pub rack: Option<Arc<str>>,
    /// Its address for interactive queries (`application.server`).
    pub endpoint: Option<UserEndpoint>,
    /// Its client tags (`client.tag.*`).
    pub tags: Vec<(String, String)>,
    /// The epoch of its topology.
    pub topology_epoch: i32,
    /// The version of the heartbeat with which it joined.
    pub version: i16,
}

/// A member leaves.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsLeave {
    /// The member.
    pub member: ConsumerLeave,
    /// Whether all other members are to shut down.
    pub requests_shutdown: bool,
}

/// The response to a heartbeat.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsProgress {
    /// The member's epoch.
    pub epoch: i32,
    /// All tasks that it may have now; `None` when they have not changed.
    pub assigned: Option<TaskRoles>,
    /// All statuses that apply now.
    pub statuses: Vec<StreamsStatus>,
    /// The epoch of the endpoint information.
    pub endpoints_epoch: i32,
    /// The partitions of each endpoint; `None` when the member has them already.
    pub endpoints: Option<Arc<[EndpointPartitions]>>,
    /// The internal topics that the caller has to create.
    pub missing_topics: Vec<InternalTopic>,
}

/// A condition of a group or of a member that is no error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsStatus {
    /// The condition.
    pub kind: StreamsStatusKind,
    /// A message for the application's log.
    pub detail: String,
}

/// The kind of a [`StreamsStatus`], with Kafka's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamsStatusKind {
    /// The member's topology is older than the group's.
    StaleTopology = 0,
    /// A source topic does not exist.
    MissingSourceTopics = 1,
    /// The partition counts of topics do not fit the topology.
    IncorrectlyPartitionedTopics = 2,
    /// An internal topic does not exist yet.
    MissingInternalTopics = 3,
    /// A member has requested the shutdown of the application.
    ShutdownApplication = 4,
    /// The group waits for more members before its first assignment.
    AssignmentDelayed = 5,
    /// The member lacks a client tag that the group's configs name.
    MissingClientTags = 6,
}

impl From<&TopologyStatus> for StreamsStatus {
    fn from(status: &TopologyStatus) -> Self {
        let kind = match status.kind {
            TopologyStatusKind::MissingSourceTopics => StreamsStatusKind::MissingSourceTopics,
            TopologyStatusKind::IncorrectlyPartitionedTopics => {
                StreamsStatusKind::IncorrectlyPartitionedTopics
            }
            TopologyStatusKind::MissingInternalTopics => StreamsStatusKind::MissingInternalTopics,
        };
        Self { kind, detail: status.detail.clone() }
    }
}
