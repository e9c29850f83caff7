//! Offsets that expire while their group lives (KIP-211).
//!
//! The control plane forgets a group that has been without members for long, with all its offsets. Here
//! single offsets expire: those of topics that no member consumes any more, and those of clients without
//! membership. Only the coordinator knows what the members consume, so it asks the control plane for old
//! offsets and deletes the others. One that was committed meanwhile stays.
//!
//! Source: `OffsetMetadataManager.cleanupExpiredOffsets`, `ClassicGroup.offsetExpirationCondition`.

use std::collections::BTreeMap;

use ottla_control_api::names::NameScope;
use ottla_control_api::{CallError, OldOffsets};
use ottla_env::compiled_once;
use ottla_model::{ClientName, GroupId, PartitionId, TopicId, TopicName};
use tracing::debug;

use super::coordinator::GroupCoordinator;
use super::limits;
use super::request::GroupDeletion;

impl GroupCoordinator {
    /// Deletes old offsets of the loaded groups every [`limits::OFFSETS_EXPIRY_INTERVAL`]. Never returns.
    /// Dropping it is safe at any moment.
    #[compiled_once]
    pub async fn expire_offsets(&self) {
        loop {
            ottla_env::delay(limits::OFFSETS_EXPIRY_INTERVAL).await;
            for groups in self.loaded_groups.ids().chunks(limits::LIST_PAGE_GROUPS) {
                if let Err(error) = self.expire_offsets_of(groups).await {
                    debug!(%error, "old offsets could not be read");
                }
            }
        }
    }

    /// Deletes the old offsets of these groups.
    pub(super) async fn expire_offsets_of(&self, mut groups: &[GroupId]) -> Result<(), CallError> {
        let age_ms = i64::try_from(self.options.offsets_retention.as_millis()).unwrap_or(i64::MAX);
        let mut after = None;
        loop {
            let old = self.control.old_offsets(groups.to_vec(), after, age_ms).await?;
            let last = old.last.clone();
            self.delete_old_offsets(old).await;
            let Some((group, partition)) = last else { return Ok(()) };
            let position = groups.iter().position(|id| *id == group);
            groups = groups.get(position.unwrap_or(groups.len())..).unwrap_or_default();
            after = Some(partition);
        }
    }

    /// Deletes those whose topics no member consumes.
    async fn delete_old_offsets(&self, old: OldOffsets) {
        let OldOffsets { until, partitions, .. } = old;
        if partitions.is_empty() {
            return;
        }
        let mut topics = self.cluster.topics.topics();
        topics.push(ottla_control_api::initial_offsets_topic());
        let names: BTreeMap<TopicId, &TopicName> =
            topics.iter().map(|topic| (topic.id, &topic.name)).collect();
        for (group, partitions) in partitions {
            let scope = NameScope::of_stored(group.as_str());
            let mut topics: BTreeMap<ClientName, Vec<PartitionId>> = BTreeMap::new();
            for partition in partitions {
                // The next round has those of a topic that this broker does not know yet.
                let Some(name) = names.get(&partition.topic) else { continue };
                topics.entry(scope.subscribed_name(name)).or_default().push(partition);
            }
            let deletion = GroupDeletion::OldOffsets { topics, committed_until: until };
            if let Err(error) = self.delete(&group, deletion).await {
                debug!(%group, ?error, "old offsets stay");
            }
        }
    }
}
