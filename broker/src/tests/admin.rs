//! The requests of operators, in every version.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::*;
use ottla_wire::apis::ApiKey;

use super::versions::versions;
use super::*;
use crate::testing::{World, batch};

fn text(text: &str) -> StrBytes {
    StrBytes::from(text.to_owned())
}

#[tokio::test]
async fn sizes_are_shown_by_the_leader_of_each_partition() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    produced(&mut client, "t", batch(&["value"])).await;
    for version in versions(ApiKey::DescribeLogDirs) {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let response = client.call(version, &request).await;
        let [directory] = response.results.as_slice() else { panic!("{response:?}") };
        assert!(directory.log_dir.starts_with("remote://"), "{directory:?}");
        // The first one is the offsets topic.
        let [_, topic] = directory.topics.as_slice() else { panic!("{directory:?}") };
        let partition = &topic.partitions[0];
        assert_eq!((directory.error_code, &topic.name), (0, &name("t")));
        assert_eq!(partition.partition_size, batch(&["value"]).len() as i64, "v{version}");
    }
    let other = describe_log_dirs_request::DescribableLogDirTopic::default();
    let other = other.with_topic(name("nowhere")).with_partitions(vec![0]);
    let request = DescribeLogDirsRequest::default().with_topics(Some(vec![other]));
    assert!(client.call(4, &request).await.results[0].topics.is_empty());
}

#[tokio::test]
async fn partitions_are_in_the_one_directory_and_go_to_no_other() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let listed = DescribeLogDirsRequest::default().with_topics(None);
    let directory = client.call(4, &listed).await.results[0].log_dir.clone();
    for (path, codes) in [(directory, [0, 3]), (text("/var/kafka"), [57, 57])] {
        let topic = alter_replica_log_dirs_request::AlterReplicaLogDirTopic::default();
        let topic = topic.with_name(name("t")).with_partitions(vec![0, 7]);
        let moved = alter_replica_log_dirs_request::AlterReplicaLogDir::default();
        let moved = moved.with_path(path).with_topics(vec![topic]);
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![moved]);
        for version in versions(ApiKey::AlterReplicaLogDirs) {
            let response = client.call(version, &request).await;
            let partitions = response.results[0].partitions.iter();
            assert!(partitions.map(|p| p.error_code).eq(codes), "v{version}: {response:?}");
        }
    }
}

#[tokio::test]
async fn the_control_plane_is_a_quorum() {
    let world = World::start().await;
    let mut client = world.client().await;
    let ask = |topic: &str| {
        let topic = TopicData::default()
            .with_topic_name(name(topic))
            .with_partitions(vec![PartitionData::default()]);
        DescribeQuorumRequest::default().with_topics(vec![topic])
    };
    for version in versions(ApiKey::DescribeQuorum) {
        let response = client.call(version, &ask("__cluster_metadata")).await;
        let log = &response.topics[0].partitions[0];
        assert_eq!((response.error_code, log.error_code, log.leader_id.0), (0, 0, 1));
        let [leader] = log.current_voters.as_slice() else { panic!("{log:?}") };
        assert_eq!((leader.replica_id.0, leader.log_end_offset), (1, log.high_watermark));
        assert_eq!(leader.last_fetch_timestamp > 0, version >= 1);
        assert_eq!(response.nodes.len(), usize::from(version >= 2));
        let other = client.call(version, &ask("t")).await;
        assert_eq!(other.topics[0].partitions[0].error_code, 3);
        assert!(other.nodes.is_empty());
        let mut both = ask("__cluster_metadata");
        both.topics.extend(ask("t").topics);
        let both = client.call(version, &both).await.topics;
        assert!(both.iter().all(|topic| topic.partitions[0].error_code == 3), "as in Kafka");
    }
}

#[tokio::test]
async fn producers_are_described_for_partitions_that_exist() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let topic = describe_producers_request::TopicRequest::default();
    let topic = topic.with_name(name("t")).with_partition_indexes(vec![0, 7]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    let response = client.call(0, &request).await;
    let codes = response.topics[0].partitions.iter().map(|partition| partition.error_code);
    assert!(codes.eq([0, 3]), "{response:?}");
    let illegal = describe_producers_request::TopicRequest::default()
        .with_name(name("a b"))
        .with_partition_indexes(vec![0]);
    let request = DescribeProducersRequest::default().with_topics(vec![illegal]);
    assert_eq!(client.call(0, &request).await.topics[0].partitions[0].error_code, 17);
}

#[tokio::test]
async fn no_leader_needs_an_election() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    for version in versions(ApiKey::ElectLeaders) {
        let named = TopicPartitions::default().with_topic(name("t")).with_partitions(vec![0, 7]);
        let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![named]));
        let response = client.call(version, &request).await;
        let partitions = &response.replica_election_results[0].partition_result;
        assert!(partitions.iter().map(|partition| partition.error_code).eq([84, 3]), "v{version}");
        let all = ElectLeadersRequest::default().with_topic_partitions(None);
        assert_eq!(client.call(version, &all).await.error_code, 0);
    }
    let unknown = ElectLeadersRequest::default().with_election_type(9);
    assert_eq!(client.call(2, &unknown).await.error_code, 42);
}

#[tokio::test]
async fn partitions_are_wherever_a_reassignment_wants_them() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let partition = |index, replicas: Option<&[i32]>| {
        let replicas = replicas.map(|ids| ids.iter().copied().map(BrokerId).collect());
        ReassignablePartition::default().with_partition_index(index).with_replicas(replicas)
    };
    let partitions = vec![
        partition(0, Some(&[1])),
        partition(0, Some(&[1, 2])),
        partition(0, Some(&[1, 1])),
        partition(0, Some(&[])),
        partition(0, None),
        partition(7, Some(&[1])),
    ];
    let topic = ReassignableTopic::default().with_name(name("t")).with_partitions(partitions);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    for version in versions(ApiKey::AlterPartitionReassignments) {
        let response = client.call(version, &request).await;
        let codes = response.responses[0].partitions.iter().map(|partition| partition.error_code);
        assert!(codes.eq([0, 39, 39, 39, 85, 3]), "v{version}: {response:?}");
    }
    let listed = client.call(0, &ListPartitionReassignmentsRequest::default()).await;
    assert_eq!((listed.error_code, listed.topics.len()), (0, 0));
}

#[tokio::test]
async fn a_reassigned_partition_is_shown_where_it_was_put() {
    let first = World::start().await;
    let _second = first.join(2).await;
    let mut client = first.client().await;
    create(&mut client, "t").await;
    for wanted in [[2, 1].as_slice(), &[1, 2], &[2]] {
        let wanted: Vec<BrokerId> = wanted.iter().copied().map(BrokerId).collect();
        let partition = ReassignablePartition::default().with_replicas(Some(wanted.clone()));
        let topic = ReassignableTopic::default().with_name(name("t"));
        let topic = topic.with_partitions(vec![partition]);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let response = client.call(0, &request).await;
        assert_eq!(response.responses[0].partitions[0].error_code, 0);
        let shown = client.call(12, &metadata("t")).await.topics[0].partitions[0].clone();
        assert_eq!((shown.leader_id, &shown.replica_nodes), (wanted[0], &wanted));
        // Another number of replicas can be ruled out.
        let topic = request.topics[0].clone();
        let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1)]));
        let topic = topic.with_partitions(vec![partition]);
        let strict = AlterPartitionReassignmentsRequest::default()
            .with_topics(vec![topic])
            .with_allow_replication_factor_change(wanted.len() == 1);
        let code = client.call(1, &strict).await.responses[0].partitions[0].error_code;
        assert_eq!(code, if wanted.len() == 1 { 0 } else { 38 });
    }
}

/// A partition and its brokers.
type Assigned = (i32, &'static [i32]);

#[tokio::test]
async fn a_manual_assignment_names_brokers_that_exist() {
    let world = World::start().await;
    let mut client = world.client().await;
    let assigned = |partitions: &[Assigned]| {
        let assignments = partitions.iter().map(|(index, brokers)| {
            CreatableReplicaAssignment::default()
                .with_partition_index(*index)
                .with_broker_ids(brokers.iter().copied().map(BrokerId).collect())
        });
        let topic = CreatableTopic::default()
            .with_name(name("t"))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(assignments.collect());
        CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000)
    };
    let cases: [(&[Assigned], &str); 4] = [
        (&[(0, &[1]), (1, &[9])], "no such broker is registered"),
        (&[(0, &[1, 1])], "the broker 1 more than once"),
        (&[(0, &[1]), (0, &[1])], "multiple manual partition assignments for partition 0"),
        (&[(1, &[1])], "0-based"),
    ];
    for (partitions, reason) in cases {
        let refused = client.call(7, &assigned(partitions)).await.topics.remove(0);
        assert_eq!(refused.error_code, 39);
        assert!(refused.error_message.as_deref().unwrap().contains(reason), "{refused:?}");
    }
    let mut with_count = assigned(&[(0, &[1])]);
    with_count.topics[0].num_partitions = 1;
    assert_eq!(client.call(7, &with_count).await.topics[0].error_code, 42);
    let created = client.call(7, &assigned(&[(1, &[1]), (0, &[1])])).await.topics.remove(0);
    assert_eq!((created.error_code, created.num_partitions), (0, 2));
}

#[tokio::test]
async fn topics_are_described_a_page_at_a_time() {
    let world = World::start().await;
    let mut client = world.client().await;
    for topic in ["a", "b", "c"] {
        create(&mut client, topic).await;
        let more = create_partitions_request::CreatePartitionsTopic::default()
            .with_name(name(topic))
            .with_count(3)
            .with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![more]);
        assert_eq!(client.call(3, &request).await.results[0].error_code, 0);
    }
    let mut request = DescribeTopicPartitionsRequest::default().with_response_partition_limit(4);
    let mut seen = Vec::new();
    loop {
        let page = client.call(0, &request).await;
        assert!(page.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() <= 4);
        for topic in &page.topics {
            let name = topic.name.as_ref().unwrap().to_string();
            seen.extend(topic.partitions.iter().map(|p| (name.clone(), p.partition_index)));
        }
        let Some(next) = page.next_cursor else { break };
        let cursor = Cursor::default().with_topic_name(next.topic_name);
        request = request.with_cursor(Some(cursor.with_partition_index(next.partition_index)));
    }
    let all = [("__consumer_offsets", 50), ("a", 3), ("b", 3), ("c", 3)];
    let all = all.iter().flat_map(|(t, count)| (0..*count).map(|index| ((*t).to_owned(), index)));
    assert_eq!(seen, all.collect::<Vec<_>>());

    let named = |names: &[&str]| {
        let topics = names.iter().map(|topic| TopicRequest::default().with_name(name(topic)));
        DescribeTopicPartitionsRequest::default()
            .with_topics(topics.collect())
            .with_response_partition_limit(2_000)
    };
    let found = client.call(0, &named(&["nowhere", "b", "a b"])).await;
    let codes = found.topics.iter().map(|topic| topic.error_code);
    assert!(codes.eq([17, 0, 3]), "in the order of their names: {found:?}");
    let elsewhere = named(&["b"]).with_cursor(Some(Cursor::default().with_topic_name(name("c"))));
    assert_eq!(client.call(0, &elsewhere).await.topics[0].error_code, 42);
}

#[tokio::test]
async fn things_with_configs_are_listed_by_type() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let ask =
        |types: &[i8]| ListConfigResourcesRequest::default().with_resource_types(types.into());
    assert!(client.call(0, &ask(&[])).await.config_resources.is_empty());
    let names = |response: ListConfigResourcesResponse| {
        let resources = response.config_resources.into_iter();
        resources.map(|r| (r.resource_type, r.resource_name.to_string())).collect::<Vec<_>>()
    };
    let listed = |kind, name: &str| (kind, name.to_owned());
    let all = names(client.call(1, &ask(&[])).await);
    let topics = [listed(2, "__consumer_offsets"), listed(2, "t")];
    assert_eq!(all, [&[listed(8, "1"), listed(4, "1")][..], &topics].concat(), "Kafka's order");
    assert_eq!(names(client.call(1, &ask(&[2, 16])).await), topics);
    assert_eq!(client.call(1, &ask(&[99])).await.error_code, 35);
}

#[tokio::test]
async fn brokers_are_unregistered_by_their_ids() {
    let world = World::start().await;
    let mut client = world.client().await;
    let ask = |id| UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
    let unknown = client.call(0, &ask(9)).await;
    assert_eq!(unknown.error_code, 102);
    assert_eq!(unknown.error_message.as_deref(), Some("Broker ID 9 is not currently registered"));
    assert_eq!(client.call(0, &ask(1)).await.error_code, 0);
}

#[tokio::test]
async fn only_the_present_features_can_be_asked_for() {
    let world = World::start().await;
    let mut client = world.client().await;
    let ask = |feature: &str, level| {
        let update =
            FeatureUpdateKey::default().with_feature(text(feature)).with_max_version_level(level);
        UpdateFeaturesRequest::default().with_feature_updates(vec![update])
    };
    for version in versions(ApiKey::UpdateFeatures) {
        let cases = [("metadata.version", 27, 0), ("metadata.version", 9, 95), ("other", 1, 95)];
        for (feature, level, code) in cases {
            let response = client.call(version, &ask(feature, level)).await;
            assert_eq!(response.error_code, code, "v{version} {feature} {level}");
            assert_eq!(response.results.len(), usize::from(version < 2 && code == 0));
        }
    }
}

#[tokio::test]
async fn there_is_no_authorizer() {
    const SECURITY_DISABLED: i16 = 54;
    let world = World::start().await;
    let mut client = world.client().await;
    for version in versions(ApiKey::DescribeAcls) {
        let described = client.call(version, &DescribeAclsRequest::default()).await;
        assert_eq!(described.error_code, SECURITY_DISABLED);
        let message = described.error_message.unwrap();
        assert_eq!(&*message, "No Authorizer is configured on the broker");
    }
    for version in versions(ApiKey::CreateAcls) {
        let creations = vec![AclCreation::default(); 2];
        let request = CreateAclsRequest::default().with_creations(creations);
        let created = client.call(version, &request).await;
        let codes = created.results.iter().map(|result| result.error_code);
        assert!(codes.eq([SECURITY_DISABLED; 2]), "v{version}");
    }
    for version in versions(ApiKey::DeleteAcls) {
        let request = DeleteAclsRequest::default().with_filters(vec![DeleteAclsFilter::default()]);
        let deleted = client.call(version, &request).await;
        assert_eq!(deleted.filter_results[0].error_code, SECURITY_DISABLED, "v{version}");
    }
}

#[tokio::test]
async fn quotas_are_kept_and_shown() {
    let world = World::start().await;
    let mut client = world.client().await;
    let part = |kind: &str, name: Option<&str>| {
        EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text))
    };
    let set = |entity: Vec<EntityData>, key: &str, value: Option<f64>| {
        let operation = OpData::default()
            .with_key(text(key))
            .with_value(value.unwrap_or_default())
            .with_remove(value.is_none());
        let entry = EntryData::default().with_entity(entity).with_ops(vec![operation]);
        AlterClientQuotasRequest::default().with_entries(vec![entry])
    };
    let describe = |match_type, name: Option<&str>| {
        let component = ComponentData::default()
            .with_entity_type(text("user"))
            .with_match_type(match_type)
            .with_match(name.map(text));
        DescribeClientQuotasRequest::default().with_components(vec![component])
    };
    for version in versions(ApiKey::AlterClientQuotas) {
        let both = vec![part("user", Some("alice")), part("client-id", None)];
        for (entity, key, value, code) in [
            (vec![part("user", Some("alice"))], "producer_byte_rate", Some(1e6), 0),
            (both.clone(), "request_percentage", Some(12.5), 0),
            (vec![part("user", None)], "consumer_byte_rate", Some(0.5), 42),
            (vec![part("team", None)], "consumer_byte_rate", Some(5.0), 42),
        ] {
            let response = client.call(version, &set(entity, key, value)).await;
            assert_eq!(response.entries[0].error_code, code, "v{version} {response:?}");
        }
        let mut twice = set(vec![part("user", Some("bob"))], "request_percentage", Some(5.0));
        twice.entries.extend(twice.entries.clone());
        let refused = client.call(version, &twice).await.entries;
        assert_eq!((refused.len(), refused[0].error_code), (1, 42));
        let found = async |client: &mut Client, request: DescribeClientQuotasRequest| {
            let response = client.call(version, &request).await;
            assert_eq!(response.error_code, 0, "{response:?}");
            let entries = response.entries.unwrap_or_default();
            entries.iter().map(|entry| entry.values[0].value).collect::<Vec<_>>()
        };
        assert_eq!(found(&mut client, describe(0, Some("alice"))).await, [1e6, 12.5]);
        let strict = describe(0, Some("alice")).with_strict(true);
        assert_eq!(found(&mut client, strict).await, [1e6]);
        assert_eq!(found(&mut client, describe(1, None)).await, [0.0; 0]);
        assert_eq!(found(&mut client, describe(2, None)).await.len(), 2);
        assert_eq!(client.call(version, &describe(0, None)).await.error_code, 42);
        let removed = client.call(version, &set(both, "request_percentage", None)).await;
        assert_eq!(removed.entries[0].error_code, 0);
    }
}

#[tokio::test]
async fn configs_belong_to_a_topic_with_a_legal_name() {
    const TOPIC: i8 = 2;
    let world = World::start().await;
    let mut client = world.client().await;
    for (topic, code) in [("", 42), ("a b", 17), ("missing", 3)] {
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(topic));
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let altered = client.call(1, &request).await;
        assert_eq!(altered.responses[0].error_code, code, "{topic:?}");
    }
}

#[tokio::test]
async fn configs_of_brokers_without_an_effect_are_kept_and_the_others_refused() {
    const BROKER: i8 = 4;
    let world = World::start().await;
    let mut client = world.client().await;
    let alter = |broker: &str, config: &str, value: Option<&str>| {
        let config = AlterableConfig::default()
            .with_name(text(config))
            .with_config_operation(i8::from(value.is_none()))
            .with_value(value.map(text));
        let resource = AlterConfigsResource::default()
            .with_resource_type(BROKER)
            .with_resource_name(text(broker))
            .with_configs(vec![config]);
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
    };
    for (broker, config, value, code) in [
        ("", "log.cleaner.threads", Some("3"), 0),
        ("1", "log.cleaner.threads", Some("5"), 0),
        ("", "num.io.threads", Some("16"), 0),
        ("1", "num.io.threads", Some("many"), 40),
        ("1", "node.id", Some("5"), 42),
        ("1", "log.retention.ms", Some("5"), 40),
        ("1", "log.flush.interval.ms", Some("5"), 0),
        ("1", "log.flush.interval.ms", Some("soon"), 40),
        ("", "log.retention.ms", Some("soon"), 40),
        ("one", "num.io.threads", Some("5"), 42),
        ("1", "leader.replication.throttled.rate", None, 0),
        ("1", "sasl.kerberos.min.time.before.relogin", Some("58000"), 0),
        ("1", "listener.name.outer.num.network.threads", Some("4"), 0),
        ("1", "listener.name.outer.ssl.keystore.password", Some("secret"), 42),
    ] {
        let response = client.call(1, &alter(broker, config, value)).await;
        assert_eq!(response.responses[0].error_code, code, "{broker} {config}: {response:?}");
    }
    let describe = async |client: &mut Client, broker: &str, config: &str| {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(BROKER)
            .with_resource_name(text(broker))
            .with_configuration_keys(Some(vec![text(config)]));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let mut results = client.call(4, &request.with_include_synonyms(true)).await.results;
        let Some(config) = results.remove(0).configs.pop() else { return Vec::new() };
        let first = &config.synonyms[0];
        assert_eq!((&config.value, config.config_source), (&first.value, first.source));
        let synonyms = config.synonyms.into_iter();
        synonyms.map(|other| format!("{} by {}", other.value.unwrap(), other.source)).collect()
    };
    for (broker, config, synonyms) in [
        ("", "log.cleaner.threads", &["3 by 3"][..]),
        ("1", "log.cleaner.threads", &["5 by 2", "3 by 3", "1 by 5"]),
        ("1", "log.flush.interval.ms", &["5 by 2", "9223372036854775807 by 5"]),
        ("1", "num.io.threads", &["16 by 3", "8 by 5"]),
        ("1", "num.network.threads", &["3 by 5"]),
        ("", "num.network.threads", &[]),
        ("1", "sasl.kerberos.min.time.before.relogin", &["58000 by 2", "60000 by 5"]),
        ("1", "listener.name.outer.num.network.threads", &["4 by 2", "3 by 5"]),
        ("1", "listener.name.outer.ssl.keystore.password", &[]),
    ] {
        assert_eq!(describe(&mut client, broker, config).await, synonyms, "{broker} {config}");
    }
}
