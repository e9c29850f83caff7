//! Questions about streams groups (KIP-1071).

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::protocol::StrBytes;
use ottla_wire::messages::{
    WireDescribedSubtopology, WireInternalTopic, WireStreamsGroup, WireStreamsMember, WireTaskIds,
};
use serde::Serialize;
use tokio::time::timeout;

use crate::cluster::ClusterClient;
use crate::failure::Failure;
use crate::groups::{DescribedMember, GroupRow, GroupWithMembers, describe_groups, list_groups};
use crate::kafka::topic_name;
use crate::limits::STREAMS_GROUPS_SEARCH_MAX;
use crate::topics::{METADATA_VERSION, UNKNOWN_TOPIC};

/// The type and the protocol of streams groups.
pub const STREAMS: &str = "streams";

/// Kafka's state of a group whose topics are missing, or have the wrong number of partitions.
pub const NOT_READY: &str = "NotReady";

/// The topics of a part of an application. It has one task for each partition of its inputs.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SubtopologyTopics {
    /// Its id, with which the ids of its tasks begin.
    pub id: String,
    /// The inputs that users create.
    pub source_topics: Vec<String>,
    /// The inputs that other subtopologies write.
    pub repartition_source_topics: Vec<String>,
    /// The outputs that other subtopologies read.
    pub repartition_sink_topics: Vec<String>,
    /// The changelogs of its state stores.
    pub changelog_topics: Vec<String>,
}

/// The tasks of a member, each with an id such as `0_3`.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct MemberTaskIds {
    /// The tasks that it processes.
    pub active: Vec<String>,
    /// The tasks whose state it copies for a failover.
    pub standby: Vec<String>,
    /// The tasks whose state it copies before they move to it.
    pub warmup: Vec<String>,
}

impl SubtopologyTopics {
    fn new(subtopology: &WireDescribedSubtopology) -> Self {
        let names = |topics: &[StrBytes]| topics.iter().map(ToString::to_string).collect();
        let internal = |topics: &[WireInternalTopic]| {
            topics.iter().map(|topic| topic.name.to_string()).collect()
        };
        Self {
            id: subtopology.subtopology_id.to_string(),
            source_topics: names(&subtopology.source_topics),
            repartition_source_topics: internal(&subtopology.repartition_source_topics),
            repartition_sink_topics: names(&subtopology.repartition_sink_topics),
            changelog_topics: internal(&subtopology.state_changelog_topics),
        }
    }

    fn inputs(&self) -> impl Iterator<Item = &String> {
        self.source_topics.iter().chain(&self.repartition_source_topics)
    }

    /// Whether it has internal topics whose partitions follow those of this input.
    fn depends_on_partitions_of(&self, topic: &str) -> bool {
        let mut internal = self.changelog_topics.iter().chain(&self.repartition_sink_topics);
        internal.next().is_some() && self.inputs().any(|input| input == topic)
    }
}

/// The streams groups that more partitions of a topic can stop, as far as the user sees them and brokers answer in time.
/// The client may be left in the middle of a request.
pub async fn groups_depending_on(client: &mut ClusterClient, topic: &str) -> Vec<String> {
    let mut described = BTreeMap::new();
    let search = async {
        let listed = list_groups(client).await?.into_iter();
        let of_streams = listed.filter(|row| row.group_protocol == STREAMS);
        let names: Vec<String> = of_streams.map(|row| row.group).collect();
        describe_groups(client, &names, &mut described).await
    };
    // The result is only a warning.
    let _ = timeout(STREAMS_GROUPS_SEARCH_MAX, search).await;
    described.retain(|_, group| {
        group.topology.iter().flatten().any(|part| part.depends_on_partitions_of(topic))
    });
    described.into_keys().collect()
}

/// The inputs and changelogs of a topology that do not exist.
pub async fn missing_topics(
    client: &mut ClusterClient,
    topology: &[SubtopologyTopics],
) -> Result<BTreeSet<String>, Failure> {
    let names: BTreeSet<&String> =
        topology.iter().flat_map(|part| part.inputs().chain(&part.changelog_topics)).collect();
    let topics = names
        .into_iter()
        .map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let request = MetadataRequest::default()
        .with_topics(Some(topics.collect()))
        .with_allow_auto_topic_creation(false);
    let described = client.read(METADATA_VERSION, &request).await?.topics;
    let missing = described.into_iter().filter(|topic| topic.error_code == UNKNOWN_TOPIC);
    Ok(missing.filter_map(|topic| Some(topic.name?.to_string())).collect())
}

pub(super) fn streams(coordinator: i32, group: WireStreamsGroup) -> GroupWithMembers {
    let subtopologies = group.topology.and_then(|topology| topology.subtopologies);
    let topology: Vec<_> = subtopologies.iter().flatten().map(SubtopologyTopics::new).collect();
    let members = group.members.iter().map(|member| described_member(member, &topology)).collect();
    let row = GroupRow {
        group: group.group_id.to_string(),
        state: group.group_state.to_string(),
        protocol_type: STREAMS.to_owned(),
        coordinator,
        group_protocol: STREAMS.to_owned(),
    };
    let not_ready_reason = group.error_message.as_ref().map(ToString::to_string);
    GroupWithMembers { row, members, topology: Some(topology), not_ready_reason }
}

/// A member's partitions are the inputs of its active tasks.
fn described_member(member: &WireStreamsMember, topology: &[SubtopologyTopics]) -> DescribedMember {
    let assignment = &member.assignment;
    let mut partitions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for tasks in &assignment.active_tasks {
        let subtopology = topology.iter().find(|part| part.id == *tasks.subtopology_id);
        for topic in subtopology.into_iter().flat_map(SubtopologyTopics::inputs) {
            partitions.entry(topic.clone()).or_default().extend(&tasks.partitions);
        }
    }
    DescribedMember {
        member: member.member_id.to_string(),
        client: member.client_id.to_string(),
        host: member.client_host.to_string(),
        instance: member.instance_id.as_ref().map(ToString::to_string),
        partitions,
        tasks: Some(MemberTaskIds {
            active: task_ids(&assignment.active_tasks),
            standby: task_ids(&assignment.standby_tasks),
            warmup: task_ids(&assignment.warmup_tasks),
        }),
    }
}

fn task_ids(lists: &[WireTaskIds]) -> Vec<String> {
    let ids = lists.iter().flat_map(|list| {
        list.partitions.iter().map(move |partition| format!("{}_{partition}", list.subtopology_id))
    });
    ids.collect()
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::{WireDescribedTopology, WireTaskAssignment};

    use super::*;

    #[test]
    fn a_member_has_the_inputs_of_its_active_tasks_and_no_other_partition() {
        let internal = |name: &'static str| {
            vec![WireInternalTopic { name: name.into(), ..Default::default() }]
        };
        let subtopology = WireDescribedSubtopology {
            subtopology_id: "1".into(),
            source_topics: vec!["words".into()],
            repartition_source_topics: internal("by-key"),
            state_changelog_topics: internal("counts"),
            ..Default::default()
        };
        let tasks = |partitions| vec![WireTaskIds { subtopology_id: "1".into(), partitions }];
        let assignment = WireTaskAssignment {
            active_tasks: tasks(vec![0, 2]),
            standby_tasks: tasks(vec![1]),
            warmup_tasks: tasks(vec![3]),
        };
        let group = WireStreamsGroup {
            topology: Some(WireDescribedTopology {
                epoch: 0,
                subtopologies: Some(vec![subtopology]),
            }),
            members: vec![WireStreamsMember { assignment, ..Default::default() }],
            ..Default::default()
        };
        let member = streams(1, group).members.remove(0);
        let inputs = ["by-key", "words"].map(|topic| (topic.to_owned(), vec![0, 2]));
        assert_eq!(member.partitions, inputs.into());
        let MemberTaskIds { active, standby, warmup } = member.tasks.unwrap();
        assert_eq!([active, standby, warmup].map(|ids| ids.join(" ")), ["1_0 1_2", "1_1", "1_3"]);
    }
}
