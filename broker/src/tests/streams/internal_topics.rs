//! The creation of repartition and changelog topics.

use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_model::NamespaceName;
use ottla_service::Caller;

use super::*;

/// The name and the number of partitions of each topic that a client has created.
async fn topics(world: &World, caller: &Caller) -> Vec<String> {
    let mut topics = world.broker.service().list_topics(caller).await;
    topics.retain(|topic| !ottla_service::is_internal(topic));
    topics.iter().map(|topic| format!("{} {}", topic.name, topic.partitions)).collect()
}

const ALL_TOPICS: [&str; 3] = ["app-counts-changelog 2", "app-words-repartition 2", "in 2"];

#[tokio::test(start_paused = true)]
async fn a_join_creates_them_with_their_configs_also_without_automatic_creation() {
    let _network = TestNetwork::default().enter();
    let world = World::with(|options| options.auto_create_topics = false).await;
    let mut client = world.client().await;
    create_source(&mut client).await;
    let joined = client.call(0, &join(topology())).await;
    assert!(!status(&joined, MISSING_INTERNAL_TOPICS).contains("failed"), "{joined:?}");
    assert_eq!(topics(&world, &caller()).await, ALL_TOPICS);
    let stored = world.broker.service().list_topics(&caller()).await;
    let configs = |name| &stored.iter().find(|topic| topic.name.as_str() == name).unwrap().configs;
    assert_eq!(configs(CHANGELOG)["cleanup.policy"], "compact,delete");
    assert_eq!(configs(REPARTITION)["retention.ms"], "-1");
}

#[tokio::test(start_paused = true)]
async fn a_changelog_that_would_grow_is_refused_in_the_status() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    create_source(&mut client).await;
    let growing = [
        ("cleanup.policy", "compact"),
        ("ottla.partitions.max", "8"),
        ("ottla.partitions.target.records.per.second", "1"),
    ];
    let mut topology = topology();
    topology.subtopologies[1].state_changelog_topics = vec![internal(CHANGELOG, 0, &growing)];
    let joined = client.call(1, &join(topology)).await;
    let reason =
        "Creation failed: app-counts-changelog (the partitions of a compacted topic cannot";
    assert!(status(&joined, MISSING_INTERNAL_TOPICS).contains(reason), "{joined:?}");
    assert_eq!(topics(&world, &caller()).await, ALL_TOPICS[1..]);
}

#[tokio::test(start_paused = true)]
async fn they_are_created_in_the_namespace_of_the_member() {
    let _network = TestNetwork::default().enter();
    let red = NamespaceName::new("red").unwrap();
    let world = World::with(|options| options.listeners[0].namespace = Some(red)).await;
    let service = world.broker.service();
    service.create_namespace(&caller(), "red", Default::default()).await.unwrap();
    let operator = service.enter_namespace(&caller(), "red").unwrap();
    let mut client = world.client().await;
    create_source(&mut client).await;
    let joined = client.call(1, &join(topology())).await;
    assert_eq!(next(&mut client, &joined).await.active_tasks, Some(all_tasks()));
    assert_eq!(topics(&world, &operator).await, ALL_TOPICS);
    assert_eq!(topics(&world, &caller()).await, [""; 0]);
    let subtopologies = describe(&mut client).await.topology.unwrap().subtopologies.unwrap();
    assert_eq!(subtopologies[0].source_topics, [text("in")]);
}

#[tokio::test(start_paused = true)]
async fn they_wait_for_the_quota_of_the_member() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut operator = world.client().await;
    let users = EntityData::default().with_entity_type(text("user")).with_entity_name(None);
    let rate = OpData::default().with_key(text("controller_mutation_rate")).with_value(0.1);
    let entry = EntryData::default().with_entity(vec![users]).with_ops(vec![rate]);
    operator.call(1, &AlterClientQuotasRequest::default().with_entries(vec![entry])).await;
    create_source(&mut operator).await;

    let mut client = world.client().await;
    let mut last = client.call(1, &join(topology())).await;
    assert!(
        status(&last, MISSING_INTERNAL_TOPICS).contains("controller_mutation_rate"),
        "{last:?}"
    );
    assert_eq!(topics(&world, &caller()).await, ["in 2"]);
    // Each topic takes the quota of 20 s.
    for _ in 0..12 {
        last = next(&mut client, &last).await;
    }
    assert_eq!(topics(&world, &caller()).await, ALL_TOPICS);
}
