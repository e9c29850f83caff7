//! Deleted offsets and groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use ottla_model::ClientName;

use super::{MemoryControl, PARTITIONS, TestCoordinator, group, offset_commit, partition};
use crate::classic::tests::harness::{member, sync};
use crate::{GroupDeletion, GroupError, JoinGroup, SyncGroup};

fn topic(name: &str) -> ClientName {
    name.into()
}

fn offsets(topics: &[(&str, i32)]) -> GroupDeletion {
    let mut partitions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, index) in topics {
        partitions.entry(topic(name)).or_default().push(partition(*index));
    }
    GroupDeletion::Offsets(partitions)
}

/// A consumer's metadata: its version, its topics, and bytes that later versions add.
pub fn subscription(topics: &[&str]) -> Bytes {
    let mut bytes = vec![0, 1];
    bytes.put_i32(topics.len() as i32);
    for topic in topics {
        bytes.put_i16(topic.len() as i16);
        bytes.put_slice(topic.as_bytes());
    }
    bytes.put_slice(&[0xff; 4]);
    bytes.into()
}

impl TestCoordinator {
    async fn delete(&self, deletion: GroupDeletion) -> Result<Vec<ClientName>, GroupError> {
        self.groups.delete(&group(), deletion).await
    }

    /// A stable group of one consumer.
    pub async fn consumer(&self, protocol_type: &str, metadata: Bytes) -> Arc<str> {
        let id = self.member_id("a").await;
        let join = JoinGroup {
            protocol_type: protocol_type.into(),
            protocols: vec![("range".into(), metadata)],
            ..member(&id)
        };
        self.groups.join_group(&group(), join).await.unwrap();
        let sync = SyncGroup {
            protocol_type: Some(protocol_type.into()),
            ..sync(&id, 1, &[(&id, "all")])
        };
        self.groups.sync_group(&group(), sync).await.unwrap();
        id
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_is_deleted_that_another_coordinator_stored() {
    let former = TestCoordinator::new();
    former.groups.commit_offsets(&group(), offset_commit(&[(0, 7), (1, 8)])).await.unwrap();
    let next = TestCoordinator::on(former.control.clone(), 2);
    assert_eq!(next.delete(offsets(&[("t", 0)])).await, Ok(vec![]));
    let left = next.fetch(&group()).await.unwrap();
    assert_eq!(left.keys().copied().collect::<Vec<_>>(), [partition(1)]);
    assert_eq!(next.delete(GroupDeletion::Group).await, Ok(vec![]));
    assert!(next.fetch(&group()).await.unwrap().is_empty());
    assert_eq!(next.delete(GroupDeletion::Group).await, Err(GroupError::GroupNotFound));
    // The next group with this id begins anew.
    assert_eq!(next.commit(9).await, Ok(vec![]));
    next.stable_member().await;
    assert_eq!(next.delete(GroupDeletion::Group).await, Err(GroupError::NotEmpty));
}

#[tokio::test(start_paused = true)]
async fn offsets_stay_while_a_member_consumes_their_topic() {
    let coordinator = TestCoordinator::new();
    coordinator.consumer("consumer", subscription(&["orders", "bills"])).await;
    let deletion = offsets(&[("orders", 0), ("letters", 1)]);
    assert_eq!(coordinator.delete(deletion).await, Ok(vec![topic("orders")]));
    let writes = coordinator.control.group_writes();
    assert_eq!(writes.last().map(String::as_str), Some("deletion of 1 offsets"));
}

#[tokio::test(start_paused = true)]
async fn all_offsets_stay_while_members_are_no_consumers() {
    let coordinator = TestCoordinator::new();
    coordinator.consumer("connect", subscription(&["orders"])).await;
    let deletion = offsets(&[("letters", 1)]);
    assert_eq!(coordinator.delete(deletion).await, Err(GroupError::NotEmpty));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_deleted_below_the_feature_level_for_it() {
    let coordinator = TestCoordinator::first(MemoryControl::at_feature_level(1), PARTITIONS);
    coordinator.commit(7).await.unwrap();
    assert_eq!(coordinator.delete(GroupDeletion::Group).await, Err(GroupError::Unsupported));
}
