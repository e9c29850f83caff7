//! The consumer groups of the whole cluster in brief, for a caller that has only this broker.

use futures_util::{StreamExt as _, stream};
use ottla_env::compiled_once;
use ottla_format::command::GroupKind;
use ottla_groups::{Coordinators, GroupError, GroupPhase, ListedGroup};
use ottla_model::{BrokerId, ClientName, ResourceType};

use super::GroupService;
use crate::limits::LOOKUPS_AT_ONCE;
use crate::service::AclOperation;

/// A group of consumers, with either protocol.
#[derive(Clone, Debug)]
pub struct ConsumerGroupSummary {
    /// Its id.
    pub id: ClientName,
    /// Its protocol and its state.
    pub phase: GroupPhase,
    /// Whether it has never had a member.
    pub is_simple: bool,
    /// The assignor of its members; may be empty.
    pub assignor: String,
    /// Whether it has the newer protocol, and classic members.
    pub is_mixed: bool,
    /// Its coordinator.
    pub coordinator: Option<BrokerId>,
}

/// Whether a classic group is one of consumers, and not of Connect's workers or the like. As in Kafka, a Streams
/// group is none.
fn is_of_consumers(protocol_type: &str) -> bool {
    matches!(protocol_type, "" | "consumer")
}

impl GroupService<'_> {
    /// Asks the coordinator of a group. A group of another kind is not found.
    #[compiled_once]
    pub async fn summarize(self, id: ClientName) -> Result<ConsumerGroupSummary, GroupError> {
        let mut described = self.describe_consumers(vec![id.clone()], GroupKind::Consumer).await.0;
        match described.pop().ok_or(GroupError::Internal)? {
            Ok(group) => {
                return Ok(ConsumerGroupSummary {
                    assignor: group.assignor.name().to_owned(),
                    is_mixed: group.members.iter().any(|member| member.is_classic),
                    ..self.summary(id, GroupPhase::Consumer(group.state), "consumer")
                });
            }
            Err(GroupError::GroupNotFound) => {}
            Err(error) => return Err(error),
        }
        let group = self.describe(vec![id.clone()]).await.0.pop().ok_or(GroupError::Internal)??;
        if !is_of_consumers(&group.metadata.protocol_type) {
            return Err(GroupError::GroupNotFound);
        }
        Ok(ConsumerGroupSummary {
            assignor: group.metadata.protocol.as_deref().unwrap_or_default().to_owned(),
            ..self.summary(id, GroupPhase::Classic(group.state), &group.metadata.protocol_type)
        })
    }

    /// All groups that [`list`](Self::list) would show at any broker. One without members, or without an answer of its
    /// coordinator, is shown as it is stored.
    pub async fn summarize_all(self) -> Result<Vec<ConsumerGroupSummary>, GroupError> {
        let any = self.real_coordinators().of_key("")?.clone();
        let id = any.author.broker;
        let (groups, _memory) = self.list_among(Some((Coordinators::among(vec![any]), id))).await?;
        let groups = groups.into_iter().filter(|group| {
            !matches!(group.phase, GroupPhase::Share(_)) && is_of_consumers(&group.protocol_type)
        });
        let groups: Vec<_> = groups.collect();
        let summarize = move |group: ListedGroup<ClientName>| async move {
            let access = self.access();
            let is_asked = group.phase.name() != "Empty"
                && access.permits(AclOperation::Describe, ResourceType::Group, group.id.as_str());
            let live = if is_asked { self.summarize(group.id.clone()).await.ok() } else { None };
            live.unwrap_or_else(|| self.summary(group.id, group.phase, &group.protocol_type))
        };
        Ok(stream::iter(groups).map(summarize).buffered(LOOKUPS_AT_ONCE).collect().await)
    }

    fn summary(
        self,
        id: ClientName,
        phase: GroupPhase,
        protocol_type: &str,
    ) -> ConsumerGroupSummary {
        let coordinators = self.coordinators();
        ConsumerGroupSummary {
            coordinator: self.route_to(&coordinators, &id).map(|broker| broker.author.broker),
            id,
            phase,
            is_simple: protocol_type.is_empty(),
            assignor: String::new(),
            is_mixed: false,
        }
    }
}
