//! DeleteGroups and OffsetDelete as clients send them, in every version.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::{
    DeleteGroupsRequest, GroupId, OffsetDeleteRequest, OffsetDeleteResponse, TopicName as KafkaName,
};
use ottla_groups::GroupCoordinator;
use ottla_test_kit::MemoryControl;

use super::offsets::{commit, committed};
use super::{group, join, over_the_wire, service, text};
use crate::api::{delete_groups, offset_delete};
use crate::testing::coordinator_over;

async fn delete_offsets(
    groups: &GroupCoordinator,
    topic: &str,
    partitions: &[i32],
) -> OffsetDeleteResponse {
    let partitions = partitions
        .iter()
        .map(|index| OffsetDeleteRequestPartition::default().with_partition_index(*index));
    let named = OffsetDeleteRequestTopic::default()
        .with_name(KafkaName(text(topic)))
        .with_partitions(partitions.collect());
    let request = OffsetDeleteRequest::default().with_group_id(group()).with_topics(vec![named]);
    over_the_wire(0, &offset_delete::respond(service(groups), request).await)
}

fn codes(response: &OffsetDeleteResponse) -> Vec<i16> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.error_code).collect()
}

#[tokio::test(start_paused = true)]
async fn groups_without_members_are_deleted_in_every_version() {
    for version in 0..=2 {
        let groups = coordinator_over(&MemoryControl::default());
        let offsets = vec![("orders", vec![committed(0, 7, "")])];
        commit(&groups, 9, offsets).await;
        let request =
            DeleteGroupsRequest::default().with_groups_names(vec![group(), GroupId(text("other"))]);
        let response = delete_groups::respond(service(&groups), request.clone()).await;
        let response = over_the_wire(version, &response);
        let results =
            response.results.iter().map(|result| (&*result.group_id.0, result.error_code));
        assert!(results.eq([("g", 0), ("other", Kafka::GroupIdNotFound.code())]), "{response:?}");
        join(&groups, 3, &text("")).await;
        let refused = delete_groups::respond(service(&groups), request).await.results.remove(0);
        assert_eq!(refused.error_code, Kafka::NonEmptyGroup.code());
    }
}

#[tokio::test(start_paused = true)]
async fn offsets_are_deleted_by_partition() {
    let groups = coordinator_over(&MemoryControl::default());
    let unknown = delete_offsets(&groups, "orders", &[0]).await;
    assert_eq!(unknown.error_code, Kafka::GroupIdNotFound.code());
    commit(&groups, 9, vec![("orders", vec![committed(0, 7, ""), committed(1, 8, "")])]).await;
    let deleted = delete_offsets(&groups, "orders", &[0, 2, 3]).await;
    assert_eq!((deleted.error_code, codes(&deleted)), (0, vec![0, 0, 3]));
    let elsewhere = delete_offsets(&groups, "nowhere", &[0]).await;
    assert_eq!((elsewhere.error_code, codes(&elsewhere)), (0, vec![3]));
    // The metadata of this member is no subscription: it may consume any topic.
    join(&groups, 3, &text("")).await;
    let kept = delete_offsets(&groups, "orders", &[1]).await;
    assert_eq!(codes(&kept), [Kafka::GroupSubscribedToTopic.code()]);
}

#[tokio::test(start_paused = true)]
async fn an_offset_is_deleted_once_however_often_a_request_names_it() {
    let control = MemoryControl::default();
    let groups = coordinator_over(&control);
    commit(&groups, 9, vec![("orders", vec![committed(0, 7, "")])]).await;
    let deleted = delete_offsets(&groups, "orders", &[0, 0, 0]).await;
    assert_eq!(codes(&deleted), [0, 0, 0]);
    let writes = control.group_writes();
    assert!(writes.iter().any(|write| write == "deletion of 1 offsets"), "{writes:?}");
}
