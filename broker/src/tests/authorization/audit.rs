//! The denials that reach the audit log, by their metric, and the changes that do.

use kafka_protocol::messages::*;
use ottla_model::AclOperation::Read;
use ottla_test_kit::MemoryControl;
use ottla_test_kit::share::requests;

use super::groups::commit_as_admin;
use super::{GuardedWorld, add, on_group, text};
use crate::testing::{Client, batch, batch_with};
use crate::tests::logins::{add_user, client_of, secured};
use crate::tests::{create, metadata, produce};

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

/// Makes the changes that need a login or valid values, which the probe of rights lacks.
pub(super) async fn make_other_changes() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut root = client_of(&world, "root").await;
    create(&mut root, "t").await;
    add_user(&mut root, "alice").await;
    root.call(1, &requests::configure(Some("g"), &[("share.isolation.level", "read_committed")]))
        .await;
    let mut grow = CreatePartitionsRequest::default();
    let grown = add(&mut grow.topics);
    (grown.name, grown.count, grown.assignments) = (text("t"), 9, None);
    root.call(3, &grow).await;
    let mut replace = AlterConfigsRequest::default();
    let resource = add(&mut replace.resources);
    (resource.resource_type, resource.resource_name) = (2, text("t"));
    let config = add(&mut resource.configs);
    (config.name, config.value) = (text("retention.ms"), Some(text("1000000")));
    root.call(2, &replace).await;

    let mut grant = CreateAclsRequest::default();
    let acl = add(&mut grant.creations);
    (acl.resource_type, acl.resource_name, acl.resource_pattern_type) = (2, text("t"), 3);
    (acl.principal, acl.host, acl.operation, acl.permission_type) =
        (text("User:a"), text("*"), 3, 3);
    root.call(3, &grant).await;
    let mut withdraw = DeleteAclsRequest::default();
    let all = add(&mut withdraw.filters);
    (all.resource_type_filter, all.pattern_type_filter, all.operation, all.permission_type) =
        (1, 1, 1, 1);
    (all.resource_name_filter, all.principal_filter, all.host_filter) = (None, None, None);
    root.call(3, &withdraw).await;
    let mut limit = AlterClientQuotasRequest::default();
    let entry = add(&mut limit.entries);
    let entity = add(&mut entry.entity);
    (entity.entity_type, entity.entity_name) = (text("user"), Some(text("a")));
    let quota = add(&mut entry.ops);
    (quota.key, quota.value) = (text("producer_byte_rate"), 1_000.0);
    root.call(1, &limit).await;

    let hmac = root.call(3, &CreateDelegationTokenRequest::default()).await.hmac;
    let renew = RenewDelegationTokenRequest::default().with_renew_period_ms(-1);
    root.call(2, &renew.with_hmac(hmac.clone())).await;
    root.call(2, &ExpireDelegationTokenRequest::default().with_hmac(hmac)).await;
    abort_transactions(&mut root).await;
    root.call(0, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(1))).await;
}

/// Aborts one by a marker, and one by a new epoch.
async fn abort_transactions(root: &mut Client) {
    let init = InitProducerIdRequest::default().with_transactional_id(Some(text("pay")));
    let init = init.with_transaction_timeout_ms(60_000);
    for has_marker in [true, false] {
        let producer = root.call(4, &init).await;
        let mut begin = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(text("pay"))
            .with_v3_and_below_producer_id(producer.producer_id)
            .with_v3_and_below_producer_epoch(producer.producer_epoch);
        let named = add(&mut begin.v3_and_below_topics);
        (named.name, named.partitions) = (text("t"), vec![0]);
        root.call(3, &begin).await;
        if has_marker {
            let records = batch_with(&["v"], 5_000, |bytes| {
                bytes[22] |= 0x10;
                bytes[43..51].copy_from_slice(&producer.producer_id.0.to_be_bytes());
                bytes[51..53].copy_from_slice(&producer.producer_epoch.to_be_bytes());
                bytes[53..57].fill(0);
            });
            root.call(
                9,
                &produce("t", -1, &[(0, records)]).with_transactional_id(Some(text("pay"))),
            )
            .await;
            let mut abort = WriteTxnMarkersRequest::default();
            let marker = add(&mut abort.markers);
            (marker.producer_id, marker.producer_epoch) =
                (producer.producer_id, producer.producer_epoch);
            let named = add(&mut marker.topics);
            (named.name, named.partition_indexes) = (text("t"), vec![0]);
            root.call(1, &abort).await;
        }
    }
    root.call(4, &init).await;
}
