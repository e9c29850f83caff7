//! The rights of a member, `alice`, on its group and on the topics of its topology.

use ottla_model::AclOperation::{self, Create, Describe, Read};
use ottla_model::ResourceType::{self, Group, Topic};
use ottla_model::{AclBinding, AclPermission, AclResource, PatternType, Principal};
use ottla_service::Caller;
use ottla_test_kit::MemoryControl;

use super::*;
use crate::tests::logins::{add_user, client_of, secured};

/// A broker with the source topic and without ACLs, and the member's connection.
async fn guarded() -> (World, Client) {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut root = client_of(&world, "root").await;
    create_source(&mut root).await;
    assert_eq!(add_user(&mut root, "alice").await, 0);
    let alice = client_of(&world, "alice").await;
    (world, alice)
}

async fn allow(world: &World, operation: AclOperation, kind: ResourceType, prefix: &str) {
    let acl = AclBinding {
        resource: AclResource { kind, pattern: PatternType::Prefixed, name: prefix.into() },
        principal: Principal::user("alice"),
        host: AclBinding::WILDCARD.into(),
        operation,
        permission: AclPermission::Allow,
    };
    let root = Caller { principal: Principal::user("root"), ..caller() };
    world.broker.service().create_acls(&root, vec![Ok(acl)]).await.unwrap().remove(0).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_join_and_a_description_need_the_group_and_every_topic() {
    let _network = TestNetwork::default().enter();
    let (world, mut alice) = guarded().await;
    let update = StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: text("app"),
        ..Default::default()
    };
    let denied = Kafka::GroupAuthorizationFailed.code();
    for request in [join(topology()), heartbeat(-1), heartbeat(-3)] {
        assert_eq!(alice.call(1, &request).await.error_code, denied);
    }
    assert_eq!(describe(&mut alice).await.error_code, denied);
    assert_eq!(alice.call(0, &update).await.error_code, denied);

    allow(&world, Read, Group, "app").await;
    assert_eq!(alice.call(0, &update).await.error_code, Kafka::UnsupportedVersion.code());
    let other = StreamsGroupHeartbeatRequest { member_id: text("other"), ..join(topology()) };
    assert_eq!(client_of(&world, "root").await.call(1, &other).await.error_code, 0);
    for topic in ["in", REPARTITION, CHANGELOG] {
        let denied = Kafka::TopicAuthorizationFailed.code();
        assert_eq!(alice.call(1, &join(topology())).await.error_code, denied);
        let described = describe(&mut alice).await;
        assert_eq!((described.error_code, described.topology), (denied, None));
        allow(&world, Describe, Topic, topic).await;
    }
    assert_eq!(alice.call(1, &join(topology())).await.error_code, 0);
    assert_eq!(describe(&mut alice).await.members.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_denial_of_a_topic_precedes_every_fault_but_an_invalid_name() {
    let _network = TestNetwork::default().enter();
    let (world, mut alice) = guarded().await;
    allow(&world, Read, Group, "app").await;
    let changed = |change: fn(&mut WireSubtopology)| {
        let mut topology = topology();
        change(&mut topology.subtopologies[1]);
        join(topology)
    };
    for faulty in [
        StreamsGroupHeartbeatRequest { rebalance_timeout_ms: -1, ..join(topology()) },
        StreamsGroupHeartbeatRequest { member_epoch: 3, ..join(topology()) },
        changed(|count| count.source_topic_regex.push(text("a.*"))),
        changed(|count| count.state_changelog_topics[0].partitions = 2),
    ] {
        let refused = alice.call(1, &faulty).await;
        assert_eq!(refused.error_code, Kafka::TopicAuthorizationFailed.code(), "{faulty:?}");
    }
    let refused = alice.call(1, &changed(|count| count.source_topics.push(text("a b")))).await;
    assert_eq!(refused.error_code, Kafka::StreamsInvalidTopology.code());
}

#[tokio::test(start_paused = true)]
async fn internal_topics_need_the_right_to_create_and_are_tried_again_after_a_pause() {
    let _network = TestNetwork::default().enter();
    let (world, mut alice) = guarded().await;
    allow(&world, Read, Group, "app").await;
    allow(&world, Read, Topic, "in").await;
    allow(&world, Read, Topic, "app-").await;
    let denials = || world.metrics.security().denials.with(["topic"]).get();
    let joined = alice.call(1, &join(topology())).await;
    assert!(status(&joined, MISSING_INTERNAL_TOPICS).contains("needs CREATE"), "{joined:?}");
    let waiting = next(&mut alice, &joined).await;
    assert_eq!(waiting.status, joined.status);
    assert_eq!(denials(), 2, "one attempt for two topics");

    allow(&world, Create, Topic, "app-").await;
    let created = next(&mut alice, &waiting).await;
    assert!(!status(&created, MISSING_INTERNAL_TOPICS).contains("failed"), "{created:?}");
    assert_eq!(next(&mut alice, &created).await.active_tasks, Some(all_tasks()));
}
