//! The endpoint information for interactive queries: the partitions whose state each process has.
//!
//! Its epoch is a checksum of its content, not a counter. So every coordinator gives the same information the same epoch,
//! and nothing has to be stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_format::checksum::crc32c_of;
use ottla_format::wire_value::WireValue;

use super::group::StreamsGroup;
use super::tasks::all_tasks;

/// The address at which a process answers interactive queries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UserEndpoint {
    /// The host.
    pub host: Arc<str>,
    /// The port.
    pub port: u16,
}

/// The input partitions of the tasks of all members with one endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointPartitions {
    /// The endpoint.
    pub endpoint: UserEndpoint,
    /// The partitions of active tasks, by topic.
    pub active: BTreeMap<Arc<str>, BTreeSet<i32>>,
    /// The partitions of standby and warm-up tasks, by topic.
    pub standby: BTreeMap<Arc<str>, BTreeSet<i32>>,
}

/// The partitions of all endpoints. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct EndpointInformation {
    /// Never negative: a new client names −1.
    pub epoch: i32,
    pub entries: Arc<[EndpointPartitions]>,
}

impl StreamsGroup {
    /// The present information. It is computed once per change of members, their tasks or topics.
    pub(super) fn endpoint_information(&mut self) -> EndpointInformation {
        if let Some((revision, information)) = &self.endpoints
            && *revision == self.members.revision
        {
            return information.clone();
        }
        let entries = self.partitions_by_endpoint();
        let mut bytes = Vec::new();
        entries.iter().for_each(|entry| entry.put(&mut bytes));
        let epoch = (crc32c_of(&bytes) >> 1).cast_signed();
        let information = EndpointInformation { epoch, entries };
        self.endpoints = Some((self.members.revision, information.clone()));
        information
    }

    fn partitions_by_endpoint(&self) -> Arc<[EndpointPartitions]> {
        let mut entries = BTreeMap::new();
        for member in self.members.roster.iter() {
            let Some(endpoint) = &member.profile.endpoint else { continue };
            let entry = entries.entry(endpoint).or_insert_with(|| EndpointPartitions {
                endpoint: endpoint.clone(),
                active: BTreeMap::new(),
                standby: BTreeMap::new(),
            });
            let assigned = &member.tasks.assigned;
            for task in all_tasks(assigned) {
                let is_active = assigned.active.contains(task);
                let topics = if is_active { &mut entry.active } else { &mut entry.standby };
                for topic in self.application.inputs_of(task) {
                    topics.entry(topic.name.clone()).or_default().insert(task.partition);
                }
            }
        }
        entries.into_values().collect()
    }
}
