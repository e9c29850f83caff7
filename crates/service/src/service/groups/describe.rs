//! The descriptions of the groups that one request names.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use ottla_env::compiled_once;
use ottla_format::command::GroupKind;
use ottla_groups::limits::LOAD_WAIT;
use ottla_groups::streams::StreamsGroupDescription;
use ottla_groups::{ConsumerGroupDescription, GroupDescription, GroupError};
use ottla_model::{BrokerId, ClientName, GroupId};
use ottla_storage::budget::Reservation;
use tokio::time::Instant;

use super::GroupService;
use crate::limits::{LOOKUPS_AT_ONCE, REQUEST_WAIT_MAX};
use crate::service::{AclOperation, TopicKey};

/// The result of each group in the order of the request, and their memory.
type Descriptions<T> = (Vec<Result<T, GroupError>>, Option<Reservation>);

impl GroupService<'_> {
    /// Describes classic groups.
    #[compiled_once]
    pub async fn describe(self, groups: Vec<ClientName>) -> Descriptions<GroupDescription> {
        let describe = move |group: GroupId, mut memory: Reservation, deadline: Instant| async move {
            Ok((self.coordinator().describe(&group, &mut memory, deadline).await?, memory))
        };
        self.describe_each(groups, describe).await
    }

    /// Describes consumer groups or share groups, each if the caller may describe all its assigned topics.
    #[compiled_once]
    pub async fn describe_consumers(
        self,
        groups: Vec<ClientName>,
        kind: GroupKind,
    ) -> Descriptions<ConsumerGroupDescription> {
        let describe = move |group: GroupId, mut memory: Reservation, deadline: Instant| async move {
            let description = self
                .coordinator()
                .describe_consumers((&group, kind), &mut memory, deadline)
                .await?;
            self.authorize_assigned(&description)?;
            Ok((description, memory))
        };
        self.describe_each(groups, describe).await
    }

    /// Describes Streams groups, each if the caller may describe all topics of its topology.
    #[compiled_once]
    pub async fn describe_streams(
        self,
        groups: Vec<ClientName>,
    ) -> Descriptions<StreamsGroupDescription> {
        let level = self.require_streams_level().await;
        let describe = move |group: GroupId, mut memory: Reservation, deadline: Instant| async move {
            level?;
            let description =
                self.coordinator().describe_streams(&group, &mut memory, deadline).await?;
            self.authorize_topology(&description.topology)?;
            Ok((description, memory))
        };
        self.describe_each(groups, describe).await
    }

    /// The text for a group that a description of this kind has not found. It names the group's real kind.
    #[compiled_once]
    pub async fn explain_missing(self, name: &str, wanted: GroupKind, deadline: Instant) -> String {
        let kind = match self.resolver.quiet().group(AclOperation::Describe, name.into()) {
            Ok(group) => self.coordinator.kind_of(&group, deadline).await,
            Err(_) => None,
        };
        match kind.filter(|kind| *kind != wanted) {
            Some(kind) => format!(
                "Group {name} is not a {} group. It is a {} group.",
                wanted.name(),
                kind.name()
            ),
            None => format!("Group {name} not found."),
        }
    }

    fn authorize_assigned(self, description: &ConsumerGroupDescription) -> Result<(), GroupError> {
        let members = description.members.iter();
        let assigned =
            members.flat_map(|member| member.assignment.assigned.iter().chain(&member.target));
        for id in assigned.map(|partition| partition.topic).collect::<BTreeSet<_>>() {
            // A deleted topic is not shown.
            let stored = self.resolver.granted().topic(AclOperation::Describe, TopicKey::Id(id));
            let Ok(topic) = stored else { continue };
            let allowed = self.resolver.authorize(AclOperation::Describe, topic.name.as_str());
            allowed.map_err(|_| GroupError::TopicDenied)?;
        }
        Ok(())
    }

    /// Each coordinator has a queue of its own, so a frozen one fails no group of another.
    async fn describe_each<T, F: Future<Output = Result<(T, Reservation), GroupError>>>(
        self,
        groups: Vec<ClientName>,
        describe: impl Fn(GroupId, Reservation, Instant) -> F + Copy,
    ) -> Descriptions<T> {
        let mut results: Vec<Result<T, GroupError>> =
            groups.iter().map(|_| Err(GroupError::NotAvailable)).collect();
        let Some(mut total) = self.reserve(0) else { return (results, None) };
        let forwards = self.caller().needs_forwarding;
        let deadline = Instant::now() + if forwards { REQUEST_WAIT_MAX } else { LOAD_WAIT };
        let coordinators = self.real_coordinators();
        let mut queues: BTreeMap<Option<BrokerId>, Vec<(usize, ClientName)>> = BTreeMap::new();
        for (place, group) in groups.into_iter().enumerate() {
            let coordinator = forwards.then(|| self.route_to(&coordinators, &group)).flatten();
            let queue = queues.entry(coordinator.map(|broker| broker.author.broker));
            queue.or_default().push((place, group));
        }
        let describe_named = move |(place, name): (usize, ClientName)| async move {
            let described = async {
                let group = self.resolver.group(AclOperation::Describe, name)?;
                describe(group, self.reserve(0).ok_or(GroupError::NotAvailable)?, deadline).await
            };
            (place, described.await)
        };
        let at_once = if forwards { LOOKUPS_AT_ONCE } else { 1 };
        let mut streams = Vec::new();
        for queue in queues.into_values() {
            streams.push(stream::iter(queue).map(describe_named).buffer_unordered(at_once));
        }
        let mut described = stream::select_all(streams);
        while let Some((place, result)) = described.next().await {
            results[place] = result.map(|(description, memory)| {
                total.resize(total.bytes() + memory.bytes());
                description
            });
        }
        (results, Some(total))
    }
}
