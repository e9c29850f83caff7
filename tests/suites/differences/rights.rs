//! Both servers authorize, and users with different rights ask every API.
//!
//! For each operation on topics, groups and the cluster, one user has only that right. Another has all rights and a
//! DENY for it. So every API is asked with and without each right, and with each implied one.

use std::fs;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    BrokerId, CreateDelegationTokenRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeClusterRequest, DescribeDelegationTokenRequest, DescribeGroupsRequest,
    DescribeTopicPartitionsRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest,
    MetadataRequest, TransactionalId,
};
use ottla_model::AclOperation::{
    All, Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
    DescribeConfigs, DescribeTokens, IdempotentWrite, Read, Write,
};
use ottla_model::AclPermission::{Allow, Deny};
use ottla_model::ResourceType::{Cluster, DelegationToken, Group, Topic, User};
use ottla_model::{AclOperation, AclResource, ResourceType};
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::topic_name;
use ottla_tests::{Scratch, ports, root};
use ottla_wire::apis::ApiKey;

use super::acls::{self, ANY, acl};
use super::case::{Case, MISSING, OFFSETS, TOPIC, case, fetch, id_of, text};
use super::comparison::Comparison;
use super::server::Server;
use super::{
    KNOWN_WITH_ACLS, admin, configs, consumers, groups, logins, records, security, transactions,
};

/// The operations on each type of resources, and the name that covers all of them.
const OPERATIONS: [(ResourceType, &str, &[AclOperation]); 3] = [
    (Topic, "*", &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]),
    (Group, "*", &[Read, Delete, Describe, DescribeConfigs, AlterConfigs]),
    (
        Cluster,
        AclResource::CLUSTER_NAME,
        &[
            Create,
            Delete,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
    ),
];

/// The questions of the other test that users ask, beside the varied ones, by a part of their names.
const REPEATED: [&str; 12] = [
    "missing topic",
    "invalid name",
    "invalid topic",
    "an existing name",
    "allowed operations",
    "all of groups",
    "without a group",
    "DescribeConfigs some of a group",
    "DescribeConfigs all brokers",
    "DescribeConfigs client metrics",
    "IncrementalAlterConfigs a broker",
    "IncrementalAlterConfigs a group",
];

#[tokio::test]
#[ignore = "make test-long"]
async fn ottla_authorizes_as_kafka_does() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kafka");
    let scratch = Scratch::new("differences-rights")?;
    let [of_kafka, of_ottla] =
        [ports::free()?, ports::free()?].map(|port| format!("127.0.0.1:{port}"));
    let settings = format!(
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS\ndelegation.token.secret.key=secret\n{}",
        logins::KAFKA_SETTINGS
    );
    let listener = format!("SASL_PLAINTEXT://{of_kafka}");
    let kafka = Kafka::start_short_lived(&scratch, &[&listener], &settings).await?;
    let mut ottla = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__LISTENERS", &format!("SASL_PLAINTEXT://{of_ottla}"))
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__TOKEN_SECRET", "0123456789abcdef0123456789abcdef")
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS");
    ottla.start().await?;
    let mut servers =
        [Server::prepare(kafka.bootstrap()).await?, Server::prepare(ottla.bootstrap()).await?];
    servers[0].sasl_address.clone_from(&of_kafka);
    servers[1].sasl_address.clone_from(&of_ottla);
    let [theirs, ours] = servers;
    let mut comparison =
        Comparison::new(theirs, ours, &fs::read_to_string(root().join(KNOWN_WITH_ACLS))?);

    let (users, rights) = users();
    comparison.ask(&case("of the users", acls::create(rights))).await?;
    comparison.tell(&case("the users", logins::create(&users))).await?;
    // A server that knows the users knows the ACLs before them.
    for (server, address) in [("Kafka", &of_kafka), ("Ottla", &of_ottla)] {
        logins::log_in(address, &users[0]).await.context(server)?;
        logins::check_unusual(address, &users[0]).await.context(server)?;
    }
    ask_as_users(&mut comparison, &users).await?;
    for case in &acls::cases() {
        comparison.ask(case).await?;
        if case.is_varied {
            comparison.vary(case).await?;
        }
    }
    let report = comparison.report(KNOWN_WITH_ACLS)?;
    ensure!(report.is_empty(), "{report}");
    let left = comparison.not_asked_by_users();
    ensure!(left == SASL.map(|key| key as i16).into(), "no user asks the APIs {left:?}");
    scratch.done();
    Ok(())
}

/// These APIs need no right, and belong to the logins.
const SASL: [ApiKey; 2] = [ApiKey::SaslHandshake, ApiKey::SaslAuthenticate];

async fn ask_as_users(comparison: &mut Comparison, users: &[String]) -> Result<()> {
    let usual = [admin::cases(), configs::cases(), groups::cases(), records::cases()];
    let usual = usual.into_iter().chain([
        security::cases(),
        security::tokens(),
        security::of_nodes(),
        consumers::cases(),
        transactions::cases(),
    ]);
    let replaced = [ApiKey::CreateAcls, ApiKey::DeleteAcls, ApiKey::DescribeAcls];
    for case in usual.flatten() {
        let question = format!("{} {}", case.api(), case.name);
        let is_repeated = case.is_varied || REPEATED.iter().any(|part| question.contains(part));
        if question == "ConsumerGroupHeartbeat a first member" {
            comparison.tell(&case).await?;
        } else if (is_repeated || question == "ConsumerGroupDescribe a consumer group")
            && !SASL.iter().chain(&replaced).any(|key| *key as i16 == case.key)
        {
            comparison.ask_as_each(users, &case, None).await?;
        }
    }
    for case in [of_topics(), of_others()].iter().flatten() {
        comparison.ask_as_each(users, case, None).await?;
    }
    let doomed = CreatableTopic::default().with_name(topic_name("doomed")).with_num_partitions(1);
    let create =
        CreateTopicsRequest::default().with_topics(vec![doomed.with_replication_factor(1)]);
    let doomed = DeleteTopicState::default().with_name(Some(topic_name("doomed")));
    let delete = DeleteTopicsRequest::default().with_topics(vec![doomed]).with_timeout_ms(50_000);
    let create = case("a topic", create.with_timeout_ms(50_000));
    comparison.ask_as_each(users, &case("a topic", delete), Some(&create)).await?;
    super::share::prepare(comparison).await?;
    let of_streams = super::streams::single().into_iter().chain(super::streams::refused());
    for case in super::share::single().into_iter().chain(of_streams) {
        comparison.ask_as_each(users, &case, None).await?;
    }
    Ok(())
}

/// The names of all users, beginning with one without rights, and their ACLs.
fn users() -> (Vec<String>, Vec<AclCreation>) {
    let all = |user: &str| OPERATIONS.map(|(kind, name, _)| acl(user, Allow, All, kind, name));
    let from = |host: &str, acl: AclCreation| acl.with_host(text(host));
    let mut acls = vec![
        acl("prefixes", Allow, All, Topic, "ord…"),
        acl("prefixes", Allow, All, Group, "read…"),
        acl("names", Allow, Read, Topic, TOPIC),
        acl("names", Allow, Read, Group, "readers"),
        acl("denied-prefix", Deny, All, Topic, "ord…"),
        from("127.0.0.1", acl("this-host", Allow, All, Topic, "*")),
        from("127.0.0.2", acl("this-host", Deny, All, Topic, "*")),
        from("127.0.0.2", acl("other-host", Allow, All, Topic, "*")),
        // WRITE on any topic allows a producer id, unless a DENY covers it.
        acl("some-topic", Allow, Write, Topic, "elsewhere…"),
        acl("some-topic", Deny, Write, Topic, "elsewhere"),
        acl("no-topic", Allow, Write, Topic, "elsewhere"),
        acl("no-topic", Deny, Write, Topic, "else…"),
        acl("transactor", Allow, All, ResourceType::TransactionalId, "*"),
        acl("token-maker", Allow, CreateTokens, User, "User:owner"),
        acl("owner-viewer", Allow, DescribeTokens, User, "User:owner"),
        acl("token-viewer", Allow, Describe, DelegationToken, "*"),
    ];
    acls.extend(all("denied-prefix"));
    for (kind, name, operations) in OPERATIONS {
        for &operation in operations {
            let (only, all_but) =
                (format!("only-{operation}-{kind}"), format!("all-but-{operation}-{kind}"));
            acls.push(acl(&only, Allow, operation, kind, name));
            acls.push(acl(&all_but, Deny, operation, kind, name));
            acls.extend(all(&all_but));
        }
    }
    let mut users: Vec<_> = acls.iter().map(|acl| acl.principal.replace("User:", "")).collect();
    users.sort();
    users.dedup();
    users.insert(0, "nobody".to_owned());
    (users, acls)
}

/// Questions that may show whether a topic exists.
fn of_topics() -> Vec<Case> {
    let metadata = |topic| MetadataRequest::default().with_topics(Some(vec![topic]));
    let named = |name| metadata(MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let by_id = |name| {
        let topic = MetadataRequestTopic::default().with_name(None).with_topic_id(id_of(name));
        metadata(topic).with_include_topic_authorized_operations(true)
    };
    let all = DescribeTopicPartitionsRequest::default().with_response_partition_limit(1_000);
    let unknown = DeleteTopicState::default().with_name(None).with_topic_id(id_of(MISSING));
    let delete = DeleteTopicsRequest::default().with_topics(vec![unknown]).with_timeout_ms(50_000);
    vec![
        case("all topics", MetadataRequest::default().with_topics(None)),
        case("an id", by_id(TOPIC)),
        case("an unknown id", by_id(MISSING)),
        case("the offsets topic", named(OFFSETS)),
        case("an invalid name that may be created", named("a b")),
        case("all topics", all),
        case("an unknown id", delete),
        case("as a replica", fetch(TOPIC, 0, 0).with_replica_id(BrokerId(7))),
    ]
}

fn of_others() -> Vec<Case> {
    let id = Some(TransactionalId(text("transfers")));
    let init = InitProducerIdRequest::default().with_transaction_timeout_ms(60_000);
    let coordinator =
        FindCoordinatorRequest::default().with_coordinator_keys(vec![text("transfers")]);
    let groups = DescribeGroupsRequest::default().with_groups(vec![GroupId(text("none"))]);
    let cluster = DescribeClusterRequest::default();
    let token = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(Some(text("User")))
        .with_owner_principal_name(Some(text("owner")));
    let owner = DescribeDelegationTokenOwner::default()
        .with_principal_type(text("User"))
        .with_principal_name(text("owner"));
    let tokens = DescribeDelegationTokenRequest::default().with_owners(Some(vec![owner]));
    vec![
        case("a transactional id", init.with_transactional_id(id)),
        case("of a transaction", coordinator.with_key_type(1)),
        case("with allowed operations", groups.with_include_authorized_operations(true)),
        case("with allowed operations", cluster.with_include_cluster_authorized_operations(true)),
        case("for another owner", token),
        case("of another owner", tokens).after_change(),
        case("of a stranger", acls::create(vec![acl("stranger", Allow, Read, Topic, TOPIC)])),
        case("of a user", acls::describe("this-host", ANY, Some("none"))),
        case("of nobody", acls::delete("nobody", ANY, None)),
    ]
}
