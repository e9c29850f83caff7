//! The reset of a group's offsets from any broker: a commit without membership, at the group's coordinator.

use ottla_format::command::{CommittedOffset, GroupKind};
use ottla_groups::GroupError;
use ottla_model::{ClientName, Offset, ResourceType};

use super::CommitAuthor;
use crate::service::{
    AclOperation, Caller, PartitionsOf, Service, ServiceError, ServiceErrorKind as Kind,
    is_of_earlier_release,
};

impl Service {
    /// Sets offsets of a group without members. A missing right on one topic changes none.
    pub async fn reset_offsets(
        &self,
        caller: &Caller,
        group: &str,
        offsets: Vec<PartitionsOf<String, i64>>,
    ) -> Result<(), ServiceError> {
        let resolver = self.resolver(caller);
        let id = resolver.group(AclOperation::Read, group.into()).map_err(Kind::Group)?;
        for named in &offsets {
            resolver.authorize(AclOperation::Read, &named.topic)?;
        }
        // The coordinator's write has no test of its own for a caller that has left.
        self.fence.pauses.until_closes_are_noticed().await;
        if self
            .context
            .control
            .group(&id)
            .await?
            .is_some_and(|stored| stored.kind == GroupKind::Share)
        {
            let named = offsets
                .iter()
                .map(|named| PartitionsOf::new(named.topic.as_str(), named.partitions.clone()));
            let results =
                self.alter_share_offsets(caller, group.into(), &Vec::from_iter(named)).await?;
            return Ok(results
                .into_iter()
                .flat_map(|(_, partitions)| partitions)
                .collect::<Result<(), _>>()?);
        }
        let listed =
            offsets.iter().map(|named| (&named.topic, Some(format!("{:?}", named.partitions))));
        let entry = resolver.access.audit("ResetOffsets", ResourceType::Group, group);
        let entry = entry.with_configs("offsets", listed);
        let result =
            match self.context.groups.coordinators().of(&id).is_ok_and(is_of_earlier_release) {
                true => self.earlier_releases.commit(self, caller, group, offsets).await,
                false => self.commit_without_membership(caller, group.into(), offsets).await,
            };
        entry.finish(&result);
        self.confirmed(result).await
    }

    async fn commit_without_membership(
        &self,
        caller: &Caller,
        group: ClientName,
        offsets: Vec<PartitionsOf<String, i64>>,
    ) -> Result<(), ServiceError> {
        let committed = |offset| CommittedOffset {
            offset: Offset(offset),
            leader_epoch: -1,
            metadata: "".into(),
        };
        let requested = super::commit::map_partitions(offsets, committed);
        let author = CommitAuthor {
            member_id: "".into(),
            instance_id: None,
            generation: -1,
            supports_group_id_not_found: false,
            transaction: None,
        };
        let results = self.groups(caller).commit_offsets(group, author, requested).await;
        let mut partitions = results.into_iter().flat_map(|topic| topic.partitions);
        partitions.try_for_each(|(_, result)| result).map_err(|kind| match kind {
            Kind::Group(GroupError::UnknownMember | GroupError::RebalanceInProgress) => {
                Kind::Group(GroupError::NotEmpty).into()
            }
            Kind::Group(error) => {
                let message = format!(
                    "the group's coordinator answered: {error}; check the offsets, and retry"
                );
                ServiceError::new(kind, message)
            }
            _ => kind.into(),
        })
    }
}
