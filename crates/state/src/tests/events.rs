//! The events that commands append to `__ottla_events`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::names::NameScope;
use ottla_control_api::topic_configs::{GROWTH_MAX, GROWTH_RECORDS};
use ottla_control_api::{ClusterTopic, LINK_JOB_KIND};
use ottla_format::command::*;
use ottla_format::state::ExtentLocation;
use ottla_model::*;

use super::fixture::*;
use crate::State;
use crate::semantics::EVENTS_INLINE_BYTES_MAX;

fn named(namespace: &str) -> NamespaceName {
    NamespaceName::new(namespace).unwrap()
}

fn switch(is_on: bool) -> CommandBody {
    let changes = [(ClusterTopic::EVENTS_ENABLE.to_owned(), is_on.then(|| "true".into()))].into();
    let entity = [(EntityKind::Broker, None)].into();
    CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes))
}

fn put(entry: SecurityEntry) -> CommandBody {
    CommandBody::ChangeSecurity(vec![SecurityChange::Put(entry)])
}

fn namespace(name: &str) -> CommandBody {
    let entry = NamespaceEntry { name: named(name), id: 7, is_deleting: false, limits: [].into() };
    put(SecurityEntry::Namespace(entry.into()))
}

fn topic(id: u128, stored: &str) -> CommandBody {
    let name = TopicName::stored(stored).unwrap();
    CommandBody::CreateTopic(CreateTopic { name, ..create_topic(id, "any", 1) })
}

fn credential(user: &str, mechanism: ScramMechanism) -> SecurityEntry {
    let secret = Bytes::from_static(b"SECRET");
    let credential = ScramCredential {
        iterations: 4096,
        salt: secret.clone(),
        stored_key: secret.clone(),
        server_key: secret,
    };
    SecurityEntry::Credential { user: user.into(), mechanism, credential: credential.into() }
}

fn acl(namespace: &str) -> SecurityEntry {
    let resource =
        AclResource { kind: ResourceType::Topic, pattern: PatternType::Literal, name: "*".into() };
    let typed = AclBinding {
        resource,
        principal: Principal::user("ada"),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    };
    SecurityEntry::Acl(NameScope::of(&named(namespace)).stored_acl(&typed))
}

fn document(key: &str, json: Option<&'static str>) -> CommandBody {
    let write = DocumentWrite { key: key.into(), value: json.map(Bytes::from) };
    CommandBody::ChangeDocuments(DocumentChange { conditions: Vec::new(), writes: vec![write] })
}

fn configure(topic: u128, name: &str, value: &str) -> CommandBody {
    let changes = [(name.to_owned(), Some(value.to_owned()))].into();
    let change = ChangeTopicConfigs { topic: TopicId(topic), changes, expected: BTreeMap::new() };
    CommandBody::ChangeTopicConfigs(change)
}

fn started() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::RegisterBroker(register_with_level(1, 13, 15)));
    fixture.author.epoch = BrokerEpoch(2);
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(15) });
    fixture
}

/// The JSON of each event of a namespace.
fn events_of(state: &State, namespace: &str) -> Vec<String> {
    let name = ClusterTopic::Events.stored_name(&named(namespace));
    let partitions =
        state.topics.with_colliding_name(&name).into_iter().flat_map(|topic| topic.partitions());
    let mut events = Vec::new();
    for extent in partitions.flat_map(|(_, partition)| partition.extents().iter()) {
        let ExtentLocation::Inline(batch) = &extent.location else { panic!("nothing is moved") };
        let text = String::from_utf8_lossy(batch);
        let records = text.split("{\"specversion\"").skip(1);
        events.extend(records.map(|record| record.split('\x02').next().unwrap().to_owned()));
    }
    events
}

fn member<'a>(event: &'a str, name: &str) -> &'a str {
    event.split_once(&format!("\"{name}\":\"")).unwrap().1.split('"').next().unwrap()
}

/// `type subject data` of the events that commands add to a namespace. Each command is sent twice, as after a lost reply.
fn added(fixture: &mut Fixture, namespace: &str, commands: &[CommandBody]) -> Vec<String> {
    let known = events_of(&fixture.state, namespace).len();
    for command in commands {
        fixture.apply(command.clone());
        fixture.reload();
        fixture.apply(command.clone());
    }
    let summary = |event: &String| {
        let kind = member(event, "type").strip_prefix("io.ottla.").unwrap();
        let data = event.split_once("\"data\":").unwrap().1.strip_suffix('}').unwrap();
        format!("{kind} {} {}", member(event, "subject"), data.replace('"', ""))
    };
    events_of(&fixture.state, namespace).iter().skip(known).map(summary).collect()
}

/// The life of a namespace with a topic that grows and is shared, and events of every table.
pub(super) fn tenant_log() -> Vec<Command> {
    let stored = |name: &str| [named("red").prefix(), name].concat();
    let alias = |name: &str, id| {
        let name = TopicName::stored(name).unwrap();
        put(SecurityEntry::Alias(Arc::new(AliasEntry { name, id: TopicId(id), topic: TopicId(2) })))
    };
    let step = |step| {
        let change = NamespaceChange { name: named("red"), id: 7, step };
        CommandBody::ChangeSecurity(vec![SecurityChange::ChangeNamespace(change.into())])
    };
    let spec = Bytes::new();
    let link = JobDefinition { kind: LINK_JOB_KIND.into(), name: "east".into(), spec, owner: None };
    let entity = QuotaEntity::UserAndClientId(Some("ada".into()), None);
    let version = stored(concat!("sr\0\0v\0\0a-value\0", "0000000001\0"));
    let mut fixture = started();
    for command in [
        switch(true),
        namespace("red"),
        topic(2, &stored("a")),
        configure(2, GROWTH_MAX, "8"),
        configure(2, GROWTH_RECORDS, "8"),
        alias(&stored("b"), 8),
        alias("theirs", 9),
        put(acl("red")),
        put(credential(&stored("ada"), ScramMechanism::Sha512)),
        put(SecurityEntry::Quota { entity, kind: QuotaKind::ProducerByteRate, value: 100.0 }),
        document(&version, Some(r#"{"id":4,"bytes":9,"ts":1,"deleted":false}"#)),
        CommandBody::ChangeJob(JobChange::Create(link.into())),
        CommandBody::RegisterBroker(register_with_level(2, 21, 15)),
    ] {
        fixture.apply(command);
    }
    super::groups::commit(&mut fixture, &stored("g"), &[(partition(2, 0), 0)]);
    fixture.apply(CommandBody::CreatePartitions(CreatePartitions { topic: TopicId(2), total: 3 }));
    assert_eq!(super::groups::stored(&fixture, &stored("g")), Some(vec![0, 0, 0]));
    assert_eq!(events_of(&fixture.state, "red").len(), 11);
    for command in [
        step(NamespaceStep::Close),
        // Its groups, its topics, its entries.
        step(NamespaceStep::Empty),
        step(NamespaceStep::Empty),
        step(NamespaceStep::Empty),
        step(NamespaceStep::Forget),
        CommandBody::AcceptLoss,
        switch(false),
    ] {
        fixture.apply(command);
    }
    assert!(fixture.state.namespace(&named("red")).is_none());
    fixture.log
}

#[test]
fn nothing_is_written_while_the_events_are_off_and_the_topic_tells_when_that_was() {
    let mut fixture = started();
    assert_eq!(added(&mut fixture, "default", &[topic(2, "a"), switch(false)]), [""; 0]);
    assert_eq!(fixture.state.topics.len(), 2);
    let commands = [switch(true), switch(false), topic(3, "b"), switch(true)];
    let turned_on = "config.changed brokers/* {resource:broker,name:*,changes:{ottla.events.enable:{old:null,new:true}}}";
    let turned_off = "config.changed brokers/* {resource:broker,name:*,changes:{ottla.events.enable:{old:true,new:null}}}";
    let start = "events.started cluster {}";
    let expected = [start, turned_on, turned_off, "events.stopped cluster {}", start, turned_on];
    assert_eq!(added(&mut fixture, "default", &commands), expected);
}

#[test]
fn the_switch_has_no_effect_below_level_15() {
    let mut fixture = Fixture::new();
    assert_eq!(added(&mut fixture, "default", &[switch(true), topic(2, "a")]), [""; 0]);
}

#[test]
fn each_change_of_a_topic_has_one_event_and_a_refused_one_has_none() {
    let mut fixture = started();
    fixture.apply(switch(true));
    let commands = [
        topic(2, "a"),
        topic(3, "a"),
        configure(2, "retention.ms", "5"),
        CommandBody::CreatePartitions(CreatePartitions { topic: TopicId(2), total: 3 }),
        CommandBody::DeleteTopic(TopicId(2)),
    ];
    let id = TopicId(2);
    let expected = [
        format!("topic.created topics/a {{name:a,id:{id},partitions:1,configs:{{}}}}"),
        "config.changed topics/a {resource:topic,name:a,changes:{retention.ms:{old:null,new:5}}}"
            .into(),
        format!("topic.grown topics/a {{name:a,id:{id},partitions:3,oldPartitions:1}}"),
        format!("topic.deleted topics/a {{name:a,id:{id},partitions:3}}"),
    ];
    assert_eq!(added(&mut fixture, "default", &commands), expected);
}

#[test]
fn users_quotas_and_links_have_events_without_their_secrets() {
    let mut fixture = started();
    fixture.apply(switch(true));
    let both = [ScramMechanism::Sha256, ScramMechanism::Sha512]
        .map(|mechanism| credential("ada", mechanism));
    let spec = Bytes::from_static(b"SECRET");
    let link = JobDefinition { kind: LINK_JOB_KIND.into(), name: "east".into(), spec, owner: None };
    let entity = QuotaEntity::UserAndClientId(Some("ada".into()), None);
    let commands = [
        CommandBody::ChangeSecurity(both.clone().map(SecurityChange::Put).into()),
        CommandBody::ChangeSecurity(vec![SecurityChange::Remove(both[0].key())]),
        CommandBody::ChangeSecurity(vec![SecurityChange::Remove(both[1].key())]),
        put(SecurityEntry::Quota { entity, kind: QuotaKind::ProducerByteRate, value: 100.0 }),
        CommandBody::ChangeJob(JobChange::Create(link.into())),
    ];
    let expected = [
        "user.created users/ada {name:ada,mechanisms:[SCRAM-SHA-256,SCRAM-SHA-512]}",
        "user.changed users/ada {name:ada,mechanisms:[SCRAM-SHA-512]}",
        "user.deleted users/ada {name:ada,mechanisms:[]}",
        "quota.changed quotas/ada:* {entity:{user:ada,client-id:null},changes:{producer_byte_rate:{old:null,new:100}}}",
        "link.created links/east {name:east}",
    ];
    assert_eq!(added(&mut fixture, "default", &commands), expected);
    let (job, _) = fixture.state.jobs.iter().next().unwrap();
    let commands = [JobChange::Pause, JobChange::Resume, JobChange::Delete];
    let commands = commands.map(|change| CommandBody::ChangeJob(change(job)));
    let expected = ["paused", "resumed", "deleted"]
        .map(|verb| format!("link.{verb} links/east {{name:east}}"));
    assert_eq!(added(&mut fixture, "default", &commands), expected);
}

#[test]
fn a_node_has_an_event_for_each_of_its_states() {
    let mut fixture = started();
    fixture.apply(switch(true));
    let author = BrokerAuthor { broker: BrokerId(2), epoch: BrokerEpoch(3) };
    let commands = [
        CommandBody::RegisterBroker(register_with_level(2, 21, 15)),
        CommandBody::DrainBroker(author),
        CommandBody::UndrainBroker(author),
        CommandBody::StepAside(author),
        CommandBody::ExpireSession { author, newest_epoch: author.epoch },
        CommandBody::ForgetBrokers(vec![author]),
        CommandBody::FenceBroker(fixture.author),
    ];
    let events = added(&mut fixture, "default", &commands);
    assert_eq!(events[0], "node.joined nodes/2 {node:2,zone:a,version:,isBroker:true}");
    let kinds: Vec<_> = events.iter().filter_map(|event| event.split(['.', ' ']).nth(1)).collect();
    assert_eq!(kinds, ["joined", "draining", "resumed", "suspended", "lost", "forgotten", "left"]);
}

#[test]
fn a_tenant_has_its_own_events_under_its_own_names() {
    let mut fixture = started();
    fixture.apply(switch(true));
    let version = concat!("~ottla~red~sr\0\0v\0\0a-value\0", "0000000001\0");
    let name = TopicName::stored("theirs").unwrap();
    let shared = AliasEntry { name, id: TopicId(9), topic: TopicId(2) };
    let commands = [
        namespace("red"),
        topic(2, "~ottla~red~a"),
        configure(2, "ottla.retention.hold.groups", "~ottla~red~g"),
        put(acl("red")),
        document(version, Some(r#"{"id":4,"bytes":9,"ts":1,"deleted":false}"#)),
        document(version, Some(r#"{"id":4,"bytes":9,"ts":1,"deleted":true}"#)),
        document(version, None),
        document("~ottla~red~sr\0\0m\0eu\0a\0", Some(r#""READONLY""#)),
        put(SecurityEntry::Alias(Arc::new(shared))),
        put(acl("default")),
    ];
    let expected = [
        "events.started cluster {}",
        "namespace.created namespaces/red {name:red,limits:{}}",
        &format!("topic.created topics/a {{name:a,id:{},partitions:1,configs:{{}}}}", TopicId(2)),
        "config.changed topics/a {resource:topic,name:a,changes:{ottla.retention.hold.groups:{old:null,new:g}}}",
        "acl.created acls/User:ada {principal:User:ada,host:*,operation:READ,permission:ALLOW,resourceType:TOPIC,resourceName:*,patternType:LITERAL}",
        "schema.registered subjects/a-value {subject:a-value,version:1,id:4}",
        "schema.deleted subjects/a-value {subject:a-value,version:1,id:4,isPermanent:false}",
        "schema.deleted subjects/a-value {subject:a-value,version:1,id:4,isPermanent:true}",
        "config.changed subjects/:.eu:a {resource:subject,name::.eu:a,changes:{mode:{old:null,new:READONLY}}}",
        "topic.shared topics/a {name:a}",
    ];
    assert_eq!(added(&mut fixture, "red", &commands), expected);
    let of_default = events_of(&fixture.state, "default");
    let subjects: Vec<_> =
        of_default.iter().skip(2).map(|event| member(event, "subject")).collect();
    assert_eq!(subjects, ["namespaces/red", "aliases/theirs", "acls/User:ada"]);
    assert!(of_default[3].contains(r#""topic":null"#), "{}", of_default[3]);
}

#[test]
fn a_deleted_namespace_loses_its_topic_and_shows_its_contents_to_nobody() {
    let mut fixture = started();
    for command in [namespace("red"), topic(2, "~ottla~red~a"), switch(true)] {
        fixture.apply(command);
    }
    assert_eq!(events_of(&fixture.state, "red").len(), 1);
    let commands =
        [NamespaceStep::Close, NamespaceStep::Empty, NamespaceStep::Forget].map(|step| {
            let change = NamespaceChange { name: named("red"), id: 7, step };
            CommandBody::ChangeSecurity(vec![SecurityChange::ChangeNamespace(change.into())])
        });
    let expected =
        ["deleting", "deleted"].map(|verb| format!("namespace.{verb} namespaces/red {{name:red}}"));
    assert_eq!(added(&mut fixture, "default", &commands), expected);
    assert_eq!(events_of(&fixture.state, "red"), [""; 0]);
}

#[test]
fn a_restore_is_an_event_of_every_namespace_and_no_lost_id_returns() {
    let mut fixture = started();
    fixture.apply(switch(true));
    fixture.apply(namespace("red"));
    let copy = fixture.state.clone();
    fixture.apply(topic(2, "~ottla~red~lost"));
    let lost = events_of(&fixture.state, "red").pop().unwrap();
    fixture.state = copy;
    fixture.apply(CommandBody::AcceptLoss);
    let restored = events_of(&fixture.state, "red").pop().unwrap();
    assert_eq!(member(&restored, "type"), "io.ottla.cluster.restored");
    assert_eq!([member(&lost, "id"), member(&restored, "id")], ["0-2", "1-2"]);
}

#[test]
fn a_topic_of_a_client_with_the_name_gets_no_events() {
    let mut fixture = started();
    fixture.apply(topic(2, "__ottla_events"));
    assert_eq!(added(&mut fixture, "default", &[switch(true), topic(3, "a")]), [""; 0]);
}

#[test]
fn a_full_state_skips_events_and_says_so_once() {
    let mut fixture = started();
    fixture.apply(switch(true));
    // Stands for the records that no compactor has moved.
    fixture.state.tracker.counts.inline_bytes += EVENTS_INLINE_BYTES_MAX;
    fixture.apply_unchecked(topic(2, "a"));
    fixture.apply_unchecked(topic(3, "b"));
    fixture.state.tracker.counts.inline_bytes -= EVENTS_INLINE_BYTES_MAX;
    fixture.apply(topic(4, "c"));
    let events = events_of(&fixture.state, "default");
    let kinds: Vec<_> = events.iter().skip(2).map(|event| member(event, "type")).collect();
    assert_eq!(kinds, ["io.ottla.events.skipped", "io.ottla.topic.created"]);
}
