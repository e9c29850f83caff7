//! The parts of a group's page that only a streams group has. Only its coordinator knows them.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_groups::streams::StreamsGroupDescription;
use ottla_groups::streams::assignor::TaskRoles;
use ottla_groups::streams::topology::{InternalTopic, StreamsTask, Subtopology};
use schemars::JsonSchema;
use serde::Serialize;

/// The application of a streams group.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct StreamsDetail {
    /// The reason why no task runs; null if the topology has all its topics.
    not_ready_reason: Option<String>,
    subtopologies: Vec<SubtopologyDetail>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct SubtopologyDetail {
    /// The ids of its tasks begin with it.
    id: String,
    source_topics: Vec<String>,
    repartition_source_topics: Vec<String>,
    repartition_sink_topics: Vec<String>,
    changelog_topics: Vec<String>,
}

/// The tasks of a member, each with an id such as `0_3`.
#[derive(Serialize, JsonSchema)]
pub(super) struct TaskDetail {
    /// The tasks that it processes.
    active: Vec<String>,
    /// The tasks whose state it copies for a failover.
    standby: Vec<String>,
    /// The tasks whose state it copies before they move to it.
    warmup: Vec<String>,
}

impl StreamsDetail {
    pub(super) fn new(group: &StreamsGroupDescription) -> Self {
        Self {
            not_ready_reason: group.status.as_ref().map(|status| status.detail.clone()),
            subtopologies: group
                .topology
                .subtopologies
                .iter()
                .map(SubtopologyDetail::new)
                .collect(),
        }
    }
}

impl SubtopologyDetail {
    fn new(subtopology: &Subtopology) -> Self {
        let names = |topics: &[Arc<str>]| topics.iter().map(ToString::to_string).collect();
        let internal =
            |topics: &[InternalTopic]| topics.iter().map(|topic| topic.name.to_string()).collect();
        Self {
            id: subtopology.id.to_string(),
            source_topics: names(&subtopology.source_topics),
            repartition_source_topics: internal(&subtopology.repartition_source_topics),
            repartition_sink_topics: names(&subtopology.repartition_sink_topics),
            changelog_topics: internal(&subtopology.changelog_topics),
        }
    }
}

impl TaskDetail {
    pub(super) fn new(roles: &TaskRoles) -> Self {
        let ids = |tasks: &BTreeSet<StreamsTask>| tasks.iter().map(ToString::to_string).collect();
        Self {
            active: ids(&roles.active),
            standby: ids(&roles.standby),
            warmup: ids(&roles.warmup),
        }
    }
}
