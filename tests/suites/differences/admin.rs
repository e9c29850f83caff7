//! Questions of admin tools: topics, partitions, the cluster.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_producers_request::TopicRequest as ProducersOf;
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest,
    BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeAclsRequest, DescribeClientQuotasRequest, DescribeClusterRequest,
    DescribeLogDirsRequest, DescribeProducersRequest, DescribeTopicPartitionsRequest,
    DescribeUserScramCredentialsRequest, ElectLeadersRequest, ListConfigResourcesRequest,
    ListPartitionReassignmentsRequest, MetadataRequest, SaslHandshakeRequest,
    UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use ottla_tests::raw::topic_name;

use super::case::{Case, TOPIC, by_version, case, own_name, text};
use super::configs::OF_TOPIC;

/// All questions of this file.
pub fn cases() -> Vec<Case> {
    [metadata(), create_topics(), assignments(), partitions(), cluster(), quotas()]
        .into_iter()
        .flatten()
        .collect()
}

fn metadata() -> Vec<Case> {
    let ask = |names: &[&str]| {
        let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        MetadataRequest::default()
            .with_topics(Some(names.iter().map(topic).collect()))
            .with_allow_auto_topic_creation(false)
    };
    let described = |names: &[&str]| {
        let topic = |name: &&str| TopicRequest::default().with_name(topic_name(name));
        DescribeTopicPartitionsRequest::default()
            .with_topics(names.iter().map(topic).collect())
            .with_response_partition_limit(100)
    };
    vec![
        case("no topic", ask(&[])),
        case("a topic", ask(&[TOPIC])),
        case("a topic that may be created", ask(&[TOPIC]).with_allow_auto_topic_creation(true))
            .varied(),
        case("a missing topic", ask(&["missing"])),
        case("an invalid name", ask(&["a b"])),
        case("a topic twice", ask(&[TOPIC, TOPIC])),
        case(
            "with allowed operations",
            ask(&[TOPIC, "missing"])
                .with_include_topic_authorized_operations(true)
                .with_include_cluster_authorized_operations(true),
        ),
        case(
            "with allowed operations on topics",
            ask(&[TOPIC, "missing"]).with_include_topic_authorized_operations(true),
        ),
        case("a topic", described(&[TOPIC])).varied(),
        case("a missing topic", described(&["missing"])),
    ]
}

fn creatable(name: &str, version: i16) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(topic_name(&own_name(name, version)))
        .with_num_partitions(2)
        .with_replication_factor(1)
}

fn create_topics() -> Vec<Case> {
    type Change = fn(CreatableTopic) -> CreatableTopic;
    let create =
        |topics| CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(50_000);
    let config = |name: &str, value: &str| {
        vec![CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))]
    };
    fn assigned(topic: CreatableTopic, brokers: &[i32]) -> CreatableTopic {
        let brokers = brokers.iter().map(|id| BrokerId(*id)).collect();
        let first = CreatableReplicaAssignment::default().with_broker_ids(brokers);
        topic.with_num_partitions(-1).with_replication_factor(-1).with_assignments(vec![first])
    }
    let changed: [(&str, Change); 9] = [
        ("new", |topic| topic),
        ("default numbers", |topic| topic.with_num_partitions(-1).with_replication_factor(-1)),
        ("no partitions", |topic| topic.with_num_partitions(0)),
        ("no replicas", |topic| topic.with_replication_factor(0)),
        ("an empty name", |topic| topic.with_name(topic_name(""))),
        ("an existing name", |topic| topic.with_name(topic_name(TOPIC))),
        ("an assignment", |topic| assigned(topic, &[1])),
        ("an unknown broker", |topic| assigned(topic, &[77])),
        ("a broker twice", |topic| assigned(topic, &[1, 1])),
    ];
    let mut cases: Vec<Case> = changed
        .into_iter()
        .map(|(name, change)| {
            by_version(name, move |version| {
                create(vec![change(creatable(&name.replace(' ', "-"), version))])
            })
        })
        .collect();
    for (name, config_name, value) in [
        ("a config", "retention.ms", "60000"),
        ("an unknown config", "retention.hours", "1"),
        ("an invalid value", "retention.ms", "soon"),
        ("a value out of range", "segment.bytes", "1"),
        ("an invalid policy", "cleanup.policy", "burn"),
    ] {
        let configs = config(config_name, value);
        cases.push(by_version(name, move |version| {
            let topic = creatable(&name.replace(' ', "-"), version);
            create(vec![topic.with_configs(configs.clone())])
        }));
    }
    cases.push(by_version("a name twice", move |version| {
        create(vec![creatable("twice", version), creatable("twice", version)])
    }));
    let validated = by_version("only validated", move |version| {
        let topic = creatable("validated", version).with_configs(config("retention.ms", "60000"));
        create(vec![topic]).with_validate_only(true)
    });
    cases.push(validated.varied());
    let delete = DeleteTopicsRequest::default().with_timeout_ms(50_000);
    let by_name = delete.clone().with_topic_names(vec![topic_name("missing")]);
    cases.push(case("a missing topic", by_name).varied());
    let state = DeleteTopicState::default().with_name(Some(topic_name("missing")));
    cases.push(case("a missing topic", delete.with_topics(vec![state])).varied());
    cases.push(by_version("a topic", |version| {
        let names = vec![topic_name(&own_name("new", version.clamp(2, 7)))];
        DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(50_000)
    }));
    cases
}

/// Partitions that are put onto chosen brokers.
fn assignments() -> Vec<Case> {
    let create = |name: &str, count, assignments: Option<&[&[i32]]>| {
        let assignment = |brokers: &&[i32]| {
            let ids = brokers.iter().map(|id| BrokerId(*id)).collect();
            CreatePartitionsAssignment::default().with_broker_ids(ids)
        };
        let assignments = assignments.map(|partitions| partitions.iter().map(assignment).collect());
        let topic = CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(count);
        CreatePartitionsRequest::default()
            .with_topics(vec![topic.with_assignments(assignments)])
            .with_timeout_ms(50_000)
            .with_validate_only(true)
    };
    let reassign = |name: &str, partition, replicas: Option<Vec<i32>>| {
        let replicas = replicas.map(|ids| ids.into_iter().map(BrokerId).collect());
        let partition = ReassignablePartition::default()
            .with_partition_index(partition)
            .with_replicas(replicas);
        let topic = ReassignableTopic::default()
            .with_name(topic_name(name))
            .with_partitions(vec![partition]);
        AlterPartitionReassignmentsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(50_000)
    };
    vec![
        case("more", create(TOPIC, 4, None)),
        case("as many", create(TOPIC, 2, None)),
        case("fewer", create(TOPIC, 1, None)),
        case("of a missing topic", create("missing", 3, None)),
        case("with an assignment", create(TOPIC, 3, Some(&[&[1]]))).varied(),
        case("with too many assignments", create(TOPIC, 3, Some(&[&[1], &[1]]))),
        case("on an unknown broker", create(TOPIC, 3, Some(&[&[77]]))),
        case("on a broker twice", create(TOPIC, 3, Some(&[&[1, 1]]))),
        case("on no broker", create(TOPIC, 3, Some(&[&[]]))),
        case("to the same broker", reassign(TOPIC, 0, Some(vec![1]))).varied(),
        case("to an unknown broker", reassign(TOPIC, 0, Some(vec![77]))),
        case("to a broker twice", reassign(TOPIC, 0, Some(vec![1, 1]))),
        case("to no broker", reassign(TOPIC, 0, Some(vec![]))),
        case("cancelled", reassign(TOPIC, 0, None)),
        case("of a missing topic", reassign("missing", 0, Some(vec![1]))),
    ]
}

fn partitions() -> Vec<Case> {
    let elect = |name: &str, partition| {
        let topic = TopicPartitions::default()
            .with_topic(topic_name(name))
            .with_partitions(vec![partition]);
        ElectLeadersRequest::default()
            .with_topic_partitions(Some(vec![topic]))
            .with_timeout_ms(50_000)
    };
    let move_to = |path: &str| {
        let topic = AlterReplicaLogDirTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partitions(vec![0]);
        let directory =
            AlterReplicaLogDir::default().with_path(text(path)).with_topics(vec![topic]);
        AlterReplicaLogDirsRequest::default().with_dirs(vec![directory])
    };
    let producers = |name: &str, partition| {
        let topic = ProducersOf::default()
            .with_name(topic_name(name))
            .with_partition_indexes(vec![partition]);
        DescribeProducersRequest::default().with_topics(vec![topic])
    };
    let reassigned = |topics| {
        ListPartitionReassignmentsRequest::default().with_topics(topics).with_timeout_ms(50_000)
    };
    let of_partition = ListPartitionReassignmentsTopics::default()
        .with_name(topic_name(TOPIC))
        .with_partition_indexes(vec![0]);
    let stored =
        DescribableLogDirTopic::default().with_topic(topic_name(TOPIC)).with_partitions(vec![0]);
    let directories = |topics| DescribeLogDirsRequest::default().with_topics(topics);
    vec![
        case("all", reassigned(None)),
        case("of a partition", reassigned(Some(vec![of_partition]))).varied(),
        case("the preferred one", elect(TOPIC, 0)).varied(),
        case("of a missing partition", elect(TOPIC, 9)),
        case("of a partition", producers(TOPIC, 0)).varied(),
        case("of a missing partition", producers(TOPIC, 9)),
        case("all", directories(None)),
        case("of a partition", directories(Some(vec![stored]))).varied(),
        case("to a missing one", move_to("/nowhere")).varied(),
    ]
}

fn cluster() -> Vec<Case> {
    let feature = |name: &str, level| {
        let update =
            FeatureUpdateKey::default().with_feature(text(name)).with_max_version_level(level);
        UpdateFeaturesRequest::default()
            .with_feature_updates(vec![update.with_upgrade_type(1)])
            .with_timeout_ms(50_000)
            .with_validate_only(true)
    };
    let scram = |name: &str| {
        let user = UserName::default().with_name(text(name));
        DescribeUserScramCredentialsRequest::default().with_users(Some(vec![user]))
    };
    // 1 is any.
    let acls = DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_resource_name_filter(None);
    vec![
        case("brokers", DescribeClusterRequest::default()).varied(),
        case("controllers", DescribeClusterRequest::default().with_endpoint_type(2)),
        case("an unknown endpoint type", DescribeClusterRequest::default().with_endpoint_type(9)),
        case("an unknown broker", UnregisterBrokerRequest::default().with_broker_id(BrokerId(77)))
            .varied(),
        case("an unknown feature", feature("unknown", 1)),
        case("a change of an unknown feature", feature("unknown", 1).with_validate_only(false))
            .varied(),
        case("an unknown level", feature("metadata.version", 9_999)),
        case("a user", scram("alice")).varied(),
        case("all", acls).varied(),
        case("a mechanism", SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).varied(),
        case("all", ListConfigResourcesRequest::default()).varied(),
        case(
            "of topics",
            ListConfigResourcesRequest::default().with_resource_types(vec![OF_TOPIC]),
        )
        .varied(),
        case(
            "of an unknown type",
            ListConfigResourcesRequest::default().with_resource_types(vec![99]),
        ),
    ]
}

fn quotas() -> Vec<Case> {
    let alter = |kind: &str, name: Option<&str>, key: &str, value| {
        let entity =
            EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text));
        let change = OpData::default().with_key(text(key)).with_value(value);
        let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![change]);
        AlterClientQuotasRequest::default().with_entries(vec![entry]).with_validate_only(true)
    };
    let user =
        ComponentData::default().with_entity_type(text("user")).with_match(Some(text("alice")));
    vec![
        case("all", DescribeClientQuotasRequest::default()),
        case("of a user", DescribeClientQuotasRequest::default().with_components(vec![user]))
            .varied(),
        case("of a user", alter("user", Some("alice"), "producer_byte_rate", 1_000.0)).varied(),
        case("of all users", alter("user", None, "producer_byte_rate", 1_000.0)),
        case("an unknown one", alter("user", Some("alice"), "bytes", 1_000.0)),
        case("a negative one", alter("user", Some("alice"), "producer_byte_rate", -1.0)),
        case("of an unknown type", alter("nobody", Some("alice"), "producer_byte_rate", 1.0)),
    ]
}
