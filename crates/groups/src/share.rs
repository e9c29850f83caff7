//! The coordinator's part of share groups: their members.

use ottla_env::compiled_once;
use ottla_format::command::GroupKind;
use ottla_model::{GroupId, NamespaceName};

use super::{
    ConsumerHeartbeat, ConsumerLeave, ConsumerProgress, GroupConfigs, GroupCoordinator, GroupError,
    GroupRequest, GroupResponse,
};

impl GroupCoordinator {
    /// ShareGroupHeartbeat. A member with a negative epoch leaves.
    #[compiled_once]
    pub async fn share_heartbeat(
        &self,
        group: &GroupId,
        heartbeat: ConsumerHeartbeat,
    ) -> Result<ConsumerProgress, GroupError> {
        let (member_id, epoch) = (heartbeat.member.member_id.clone(), heartbeat.member.epoch);
        let request = match epoch {
            0.. => GroupRequest::ConsumerHeartbeat(heartbeat),
            _ => GroupRequest::ConsumerLeave(ConsumerLeave {
                member_id,
                instance_id: None,
                returns: false,
            }),
        };
        match self.request(group, request.of_kind(GroupKind::Share)).await? {
            GroupResponse::ConsumerHeartbeat(result) => result,
            GroupResponse::ConsumerLeave(result) => {
                result.map(|()| ConsumerProgress { epoch, assigned: None })
            }
            _ => Err(GroupError::Internal),
        }
    }

    /// The configs of groups, as this broker has last read them.
    pub fn configs(&self) -> &GroupConfigs {
        &self.configs
    }

    /// Drops the groups of a deleted namespace from memory.
    pub fn release_namespace(&self, namespace: &NamespaceName) {
        let ids = self.loaded_groups.ids();
        let own =
            ids.iter().filter(|id| NamespaceName::prefix_in(id.as_str()) == namespace.prefix());
        own.for_each(|id| self.release(id));
    }

    /// Drops a group from memory, because the control plane has changed it.
    pub fn release(&self, group: &GroupId) {
        self.loaded_groups.release(group);
    }
}
