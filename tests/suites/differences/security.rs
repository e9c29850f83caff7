//! Questions about the servers themselves: their APIs, their quorum, and who may do something.

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, ApiVersionsRequest, CreateAclsRequest,
    CreateDelegationTokenRequest, DeleteAclsRequest, DescribeDelegationTokenRequest,
    DescribeQuorumRequest, DescribeUserScramCredentialsRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest, SaslAuthenticateRequest,
};
use ottla_tests::raw::topic_name;
use ottla_wire::codec::{CLUSTER_ID, NODE_ID};
use ottla_wire::messages::UnregisterControllerRequest;

use super::case::{Case, by_version, case, text};

/// Kafka's number of SCRAM-SHA-256.
const SCRAM_SHA_256: i8 = 1;

/// All questions of this file.
pub fn cases() -> Vec<Case> {
    let versions = |software: &'static str| {
        move |version| match version {
            ..3 => ApiVersionsRequest::default(),
            _ => ApiVersionsRequest::default()
                .with_client_software_name(text(software))
                .with_client_software_version(text("4.4.0")),
        }
    };
    let quorum = |topic: &str| {
        let topic = TopicData::default()
            .with_topic_name(topic_name(topic))
            .with_partitions(vec![PartitionData::default()]);
        DescribeQuorumRequest::default().with_topics(vec![topic])
    };
    // Anybody may read a topic.
    let acl = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(text("orders"))
        .with_resource_pattern_type(3)
        .with_principal(text("User:*"))
        .with_host(text("*"))
        .with_operation(3)
        .with_permission_type(3);
    // 1 is any.
    let all_acls = DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_resource_name_filter(None);
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(text("bob"))
        .with_mechanism(SCRAM_SHA_256)
        .with_iterations(4_096)
        .with_salt("salt".into())
        .with_salted_password("password".into());
    let alter = |upsertions: Vec<ScramCredentialUpsertion>| {
        AlterUserScramCredentialsRequest::default().with_upsertions(upsertions)
    };
    let stronger = upsertion.clone().with_mechanism(2).with_iterations(8_192);
    let describe = |users: &[&str]| {
        let users = users.iter().map(|name| UserName::default().with_name(text(name)));
        DescribeUserScramCredentialsRequest::default().with_users(Some(users.collect()))
    };
    let deletion =
        ScramCredentialDeletion::default().with_name(text("eve")).with_mechanism(SCRAM_SHA_256);
    vec![
        by_version("all", versions("apache-kafka-java")).varied(),
        case("of the log", quorum("__cluster_metadata")).varied(),
        case("of a topic", quorum("orders")),
        case("one", CreateAclsRequest::default().with_creations(vec![acl])).varied(),
        case("all", DeleteAclsRequest::default().with_filters(vec![all_acls])).varied(),
        case("without a handshake", SaslAuthenticateRequest::default()).varied(),
        case("a new one", alter(vec![upsertion.clone()])).varied(),
        // Before there is a second one: Kafka shows several in any order.
        case("all with a credential", describe(&[])).after_change(),
        case("some", describe(&["bob", "eve"])),
        case("a user twice", describe(&["bob", "bob"])),
        case("of another mechanism", alter(vec![stronger.clone()])),
        case("two of one user", alter(vec![upsertion.clone(), stronger])),
        case("with few iterations", alter(vec![upsertion.clone().with_iterations(4_095)])),
        case("with many iterations", alter(vec![upsertion.clone().with_iterations(16_385)])),
        case("with an unknown mechanism", alter(vec![upsertion.clone().with_mechanism(3)])),
        case("without a name", alter(vec![upsertion.with_name(text(""))])),
        case(
            "an unknown one",
            AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]),
        ),
    ]
}

/// Questions about a delegation token that does not exist.
pub fn tokens() -> Vec<Case> {
    let create = |version| {
        let create = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
        // Null means the caller; older versions lack the fields.
        match version {
            ..3 => create,
            _ => create.with_owner_principal_type(None).with_owner_principal_name(None),
        }
    };
    vec![
        case("an unknown token", RenewDelegationTokenRequest::default().with_hmac("none".into()))
            .varied(),
        case("an unknown token", ExpireDelegationTokenRequest::default().with_hmac("none".into()))
            .varied(),
        case("of no owner", DescribeDelegationTokenRequest::default()).varied(),
        by_version("for the caller", create).varied(),
    ]
}

/// Questions of clients that check at which node they have arrived (KIP-1242), and about controllers.
pub fn of_nodes() -> Vec<Case> {
    let expecting = |cluster: Option<&str>, node: i32| {
        let cluster = cluster.map(|cluster| CLUSTER_ID.with(text(cluster)));
        ApiVersionsRequest::default()
            .with_client_software_name(text("apache-kafka-java"))
            .with_client_software_version(text("4.4.0"))
            .with_unknown_tagged_fields(cluster.into_iter().chain([NODE_ID.with(node)]).collect())
    };
    vec![
        case("another cluster", expecting(Some("other"), 1)).since(5),
        case("a node without its cluster", expecting(None, 1)).since(5),
        case("a cluster without a node", expecting(Some("other"), -1)).since(5),
        case("an unknown controller", UnregisterControllerRequest { controller_id: 77 }).varied(),
    ]
}
