//! The denials that reach the audit log, by their metric.

use kafka_protocol::messages::*;
use ottla_model::AclOperation::Read;

use super::groups::commit_as_admin;
use super::{GuardedWorld, add, on_group, text};
use crate::testing::batch;
use crate::tests::{metadata, produce};

fn denials(guarded: &GuardedWorld) -> [u64; 3] {
    ["topic", "group", "cluster"]
        .map(|kind| guarded.world.metrics.security().denials.with([kind]).get())
}

#[tokio::test]
async fn a_named_topic_is_one_denial_and_a_filtered_list_is_none() {
    let mut guarded = GuardedWorld::start().await;
    guarded.topic("t").await;
    for group in ["own", "other"] {
        commit_as_admin(&guarded, group, "t").await;
    }
    guarded.set(&[on_group("own", Read)]);
    guarded.client.call(12, &MetadataRequest::default().with_topics(None)).await;
    guarded.client.call(0, &DescribeTopicPartitionsRequest::default()).await;
    guarded.client.call(4, &ListGroupsRequest::default()).await;
    let offsets = OffsetFetchRequest::default().with_group_id(text("own")).with_topics(None);
    guarded.client.call(7, &offsets).await;
    assert_eq!(denials(&guarded), [0, 0, 0]);

    for name in ["t", "missing"] {
        guarded.client.call(12, &metadata(name)).await;
        guarded.client.call(9, &produce(name, -1, &[(0, batch(&["v"])), (1, batch(&["v"]))])).await;
        let mut create = CreateTopicsRequest::default();
        add(&mut create.topics).name = text(name);
        guarded.client.call(7, &create).await;
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![text(name)]);
        guarded.client.call(5, &delete).await;
        let mut configs = DescribeConfigsRequest::default();
        let resource = add(&mut configs.resources);
        (resource.resource_type, resource.resource_name) = (2, text(name));
        guarded.client.call(4, &configs).await;
    }
    assert_eq!(denials(&guarded), [10, 0, 0]);
}
