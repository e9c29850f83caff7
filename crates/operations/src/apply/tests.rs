//! Files, and their plans.

use std::path::Path;

use ottla_client::quotas::QuotaRow;
use ottla_client::users::{CredentialRow, UserRow};

use super::*;

const STATE: &str = r#"
topics:
  - {name: orders, partitions: 3, replicationFactor: 1, configs: {retention.ms: 1d, preallocate: True}}
  - {name: 1.10, partitions: 1, replicationFactor: 1}
users: [{name: alice}]
acls:
  - {principal: alice, resourceType: topic, resourceName: orders, operations: [read, write]}
  - {principal: "Group:old", resourceType: cluster, permission: deny, operations: [alter]}
quotas:
  - {user: "a\u202e\n", default: [clientId], limits: {producer_byte_rate: 1KiB, request_percentage: 12.5}}
"#;

fn declared(text: &str) -> Result<Declared, String> {
    let mut declared = Declared::default();
    declared.add_text(text, Path::new("/"))?;
    declared.complete().map(|()| declared)
}

fn present() -> Present {
    let Declared { topics, acls, quotas, .. } = declared(STATE).unwrap();
    let hash = ottla_model::ScramMechanism::Sha512;
    let credentials = vec![CredentialRow { mechanism: hash.name(), iterations: 4_096, hash }];
    let quotas = quotas.unwrap().into_iter().map(|(entity, quotas)| QuotaRow { entity, quotas });
    let users = vec![UserRow { name: "alice".to_owned(), credentials }];
    Present { topics: topics.unwrap(), users, acls, quotas: quotas.collect(), ..Present::default() }
}

/// The errors of a plan, and then its lines.
fn plan(text: &str, prunes: bool) -> Vec<String> {
    let plan = ApplyPlan::new(&declared(text).unwrap(), &present(), &BTreeSet::new(), prunes);
    let lines = plan.steps.iter().flat_map(PlanStep::lines);
    let lines = lines.map(|one| format!("{} {} {} {}", one.action, one.kind, one.name, one.detail));
    plan.errors.iter().cloned().chain(lines).collect()
}

#[test]
fn an_export_applies_without_a_change() {
    let exported = yaml(&present().into_manifest()).unwrap();
    assert!(exported.split('\n').all(|line| printable(line) == line), "{exported}");
    assert_eq!(plan(&exported, true), [""; 0], "{exported}");
    assert_eq!(plan(STATE, true), [""; 0]);
}

#[test]
fn a_topic_that_has_grown_by_itself_needs_no_change() {
    let text = "topics: [{name: t, partitions: 1, configs: {ottla.partitions.max: 4}}]";
    let topics = declared(&text.replace('1', "4")).unwrap().topics.unwrap();
    let grown = Present { topics, ..Present::default() };
    let plan = ApplyPlan::new(&declared(text).unwrap(), &grown, &BTreeSet::new(), true);
    assert!(plan.errors.is_empty() && plan.steps.is_empty(), "{:?}", plan.errors);
}

#[test]
fn only_prune_deletes_and_only_of_the_listed_kinds() {
    let text = "topics: [{name: orders, partitions: 4, configs: {retention.ms: 1h}}]";
    let changes = [
        "update topic orders partitions: 3 -> 4",
        "update config orders retention.ms: 86400000 -> 3600000",
    ];
    assert_eq!(plan(text, false), changes);
    let pruned = [
        changes[0],
        "delete config orders preallocate: true -> (default)",
        changes[1],
        "delete topic 1.10 with all its records",
    ];
    assert_eq!(plan(text, true), pruned);
    assert_eq!(plan("users: []", true), ["delete user alice "]);
    assert_eq!(plan("acls: []\nquotas: []", true).len(), 4);
}

#[test]
fn documents_add_up_and_keys_can_be_merged() {
    let text =
        "topics: [&a {name: a, partitions: 2}, {<<: *a, name: b}]\n---\n---\ntopics: [{name: c}]";
    let expected =
        ["create topic a 2 partitions", "create topic b 2 partitions", "create topic c "];
    assert_eq!(plan(text, false), expected);
}

#[test]
fn an_impossible_change_is_an_error_of_the_plan() {
    let acl = |rest| format!("acls: [{{principal: a, resourceType: topic, {rest}}}]");
    for (text, error) in [
        ("topics: [{name: orders, partitions: 2}]".to_owned(), "cannot shrink to 2"),
        ("users: [{name: bob}]".to_owned(), "give it a passwordFile"),
        (
            "quotas: [{user: 'User:bob', limits: {producer_byte_rate: 1}}]".to_owned(),
            "without User:",
        ),
        (acl("resourceName: 'a,b', operations: [read]"), "a comma"),
        (acl("resourceName: 'a*', operations: [read]"), "only a literal '*'"),
        (acl("resourceName: a, host: example.com, operations: [read]"), "an IP address"),
        (acl("resourceName: a, operations: [cluster-action]"), "no such operation"),
    ] {
        assert!(plan(&text, false)[0].contains(error), "{text}: {:?}", plan(&text, false));
    }
}

#[test]
fn a_bad_file_is_refused_with_its_place() {
    for (text, error) in [
        ("", "expected a list of topics"),
        ("# nothing\n{}", "expected a list of topics"),
        ("x-a: &a {partitions: 1.5}\ntopics: [{<<: *a, name: b}]", "topics[0].partitions: invalid"),
        ("topics: [{name: a, partitions: 1e10}]", "out of range"),
        ("topics: [{name: a, <<: 1}]", "needs a map"),
        ("{apiVersion: v1, kind: Namespace}", "expected a list of topics"),
        (&strimzi("Kafkatopic", "a", "{}"), "Kafkatopic a: unknown kind"),
        (&strimzi("KafkaTopic", "a", "{partition: 1}"), "KafkaTopic a: spec: unknown field"),
        (&strimzi("KafkaTopic", "a", "{partitions: }"), "spec.partitions has no value"),
        (&strimzi("KafkaUser", "a", "{authentication: {type: oauth}}"), "must be scram-sha-512"),
        (&"[".repeat(200), "brackets are open at line 1"),
        ("topics:\n", "topics has no value"),
        ("topics:\n- name: a\n  partition: 3", "unknown field `partition`"),
        ("topics:\n- name: a\n  partitions: many", "line 3"),
        ("topics: [{name: a}, {name: a}]", "topics[1]: a is declared twice"),
        ("topics: [{name: a.b}]\n---\ntopics: [{name: a_b}]", "a.b and a_b differ only by"),
        ("topics: [{name: a, configs: {x: 1, x: 2}}]", "duplicate entry"),
        ("users: [{name: a, password: secret}]", "unknown field `password`"),
        ("users: [{name: a, passwordFile: missing}]", "users[0]: /missing: cannot read"),
        ("users: [{name: a, mechanisms: [PLAIN]}]", "expected one of SCRAM-SHA-256"),
        ("quotas: [{user: , clientId: a, limits: {}}]", "quotas[0].user has no value"),
        ("quotas: [{limits: {producer_byte_rate: 1}}]", "quotas[0]: name each of"),
        ("quotas: [{user: a, limits: {rate: 1}}]", "unknown quota rate"),
        ("acls: [{principal: a, resourceType: topic, operations: [read]}]", "resourceName is"),
    ] {
        let found = declared(text).err().unwrap_or_default();
        assert!(found.contains(error), "{text}: {found}");
    }
}

#[test]
fn every_spelling_of_the_settings_has_its_meaning() {
    let expected = ["create topic 1.20 12 partitions, cleanup.policy=compact,delete, \
                     preallocate=true, retention.ms=604800000"];
    for (partitions, policy, switch, retention) in [
        ("12", "'compact,delete'", "true", "7d"),
        ("'12'", "[compact, delete]", "yes", "604_800_000"),
        ("1.2e1", "compact delete", "On", "6.048e+08"),
        ("0xc", "'[compact delete]'", "1", "'604800000.0'"),
    ] {
        let keys = format!(
            "partitions: {partitions}, configs: {{cleanup.policy: {policy}, preallocate: {switch}, \
             retention.ms: {retention}}}"
        );
        assert_eq!(plan(&format!("topics: [{{name: 1.20, {keys}}}]"), false), expected);
        let merged = format!(
            "x-a: &a {{{keys}}}\nx-b: &b {{<<: *a}}\nx-c:\ntopics: [{{<<: [*b], name: 1.20, x-team: a}}]"
        );
        assert_eq!(plan(&merged, false), expected);
    }
    let acls = "acls: [{principal: alice, resourceType: topic, resourceName: orders, \
                operations: 'read, write'}]";
    assert_eq!(plan(acls, false), [""; 0]);
}

fn strimzi(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "{{apiVersion: kafka.strimzi.io/v1beta2, kind: {kind}, spec: {spec}, status: {{a: 1}}, \
         metadata: {{name: {name}, creationTimestamp: null}}}}"
    )
}

#[test]
fn resources_of_strimzi_declare_topics_users_acls_and_quotas() {
    let scram = "{authentication: {type: scram-sha-512}}";
    let resources = [
        strimzi("KafkaTopic", "a", "{topicName: A_1, partitions: 2, config: {retention.ms: 1000}}"),
        strimzi("KafkaTopic", "b", "{topicName: __consumer_offsets}"),
        strimzi("Kafka", "c", "{}"),
        strimzi("KafkaUser", "bob", scram),
        strimzi("KafkaUser", "eve", scram),
        strimzi(
            "KafkaUser",
            "tom",
            "{authentication: {type: tls}, quotas: {producerByteRate: 1024}, authorization: {type: \
             simple, acls: [{resource: {type: transactionalId, name: t, patternType: prefix}, \
             operation: Write, type: deny}]}}",
        ),
        "{apiVersion: v1, kind: Secret, metadata: {name: bob}, data: {password: aHVzaA==}}".into(),
    ];
    let list = format!("{{apiVersion: v1, kind: List, items: [{}]}}", resources.join(","));
    for text in [resources.join("\n---\n"), list] {
        let expected = [
            "create user bob password for SCRAM-SHA-256, SCRAM-SHA-512",
            "create quota user=CN=tom producer_byte_rate=1024",
            "create topic A_1 2 partitions, retention.ms=1000",
            "create acl User:CN=tom DENY WRITE on TRANSACTIONAL_ID PREFIXED t from *",
        ];
        assert_eq!(plan(&text, false), expected);
        let declared = declared(&text).unwrap();
        let notes = ApplyPlan::new(&declared, &present(), &BTreeSet::new(), false).notes;
        assert!(notes[0].ends_with("Kafka, the internal topic __consumer_offsets"), "{notes:?}");
        assert!(notes[1].starts_with("user eve is not created"), "{notes:?}");
        assert_eq!(declared.users.unwrap()["bob"].password.as_deref(), Some("hush"));
    }
}

#[test]
fn a_topic_that_strimzi_would_not_apply_is_neither_changed_nor_pruned() {
    for annotation in ["strimzi.io/managed: 'false'", "strimzi.io/pause-reconciliation: true"] {
        let resource = |name: &String| {
            let name = format!("'{name}', annotations: {{{annotation}}}");
            strimzi("KafkaTopic", &name, "{config: {retention.ms: 1}}")
        };
        let resources: Vec<_> = present().topics.keys().map(resource).collect();
        assert_eq!(plan(&resources.join("\n---\n"), true), [""; 0]);
    }
}

#[test]
fn the_entries_of_a_namespace_add_up_and_take_the_spellings_of_a_document() {
    let text = "
namespaces:
  - {name: red, limits: {partitions: 10, stored.bytes: 1KiB}, topics: [{name: a}]}
  - name: red
    x-owner: shop
    topics: [{name: b, configs: {cleanup.policy: [compact, delete]}}]
    acls: [{principal: ada, resourceType: cluster, operations: 'alter, describe'}]";
    let all = declared(text).unwrap().namespaces.unwrap();
    let red = all.values().next().unwrap();
    assert!(red.limits.as_ref().unwrap().values().eq(["10", "1024"]));
    assert!(red.contents.topics.as_ref().unwrap().keys().eq(["a", "b"]));
    assert_eq!(red.contents.acls.as_ref().unwrap().len(), 2);
}

#[test]
fn a_wrong_namespace_or_alias_is_refused_with_its_place() {
    for (text, reason) in [
        ("namespaces: [{name: Red}]", "namespaces[0]: "),
        ("namespaces: [{name: a, limits: {partition: 1}}]", "did you mean partitions"),
        ("namespaces: [{name: a, limits: {}}, {name: a, limits: {}}]", "declared twice"),
        ("namespaces: [{name: default, topics: []}]", "its lists stand at the top"),
        ("namespaces: [{name: a, links: []}]", "unknown field `links`"),
        ("namespaces: [{name: a, topics: [{name: a.b}, {name: a_b}]}]", "namespace a: topics"),
        ("aliases: [{name: a/b, topic: c}]", "aliases[0]: name"),
        ("{aliases: [{name: a, topic: b}], topics: [{name: a}]}", "as a topic and as an alias"),
    ] {
        let error = declared(text).err().unwrap();
        assert!(error.contains(reason), "{text}: {error}");
    }
}

#[test]
fn an_alias_changes_its_topic_only_with_prune_and_a_hidden_one_stays() {
    let row = |name: &str, topic: Option<&str>| ottla_client::namespaces::AliasRow {
        name: name.to_owned(),
        id: String::new(),
        topic: topic.map(str::to_owned),
        from: None,
        is_read_only: topic.is_none(),
    };
    let wanted = "aliases: [{name: same, topic: t, from: default}, {name: moved, topic: u}]";
    let changes = |prunes| {
        let present = [("same", Some("t")), ("moved", Some("t")), ("old", Some("t")), ("s", None)];
        let present = present.map(|(name, topic)| row(name, topic)).into();
        aliases::AliasChanges::new(&declared(wanted).unwrap(), &Default::default(), present, prunes)
    };
    assert_eq!(
        changes(false).errors,
        ["alias moved names topic t; delete it first, or pass --prune"]
    );
    let pruned = changes(true);
    let lines = pruned.deletions.iter().chain(&pruned.additions).map(aliases::AliasStep::line);
    let lines: Vec<_> = lines.map(|line| format!("{} {}", line.action, line.name)).collect();
    assert_eq!(lines, ["delete moved", "delete old", "create moved"]);
}

#[test]
fn the_switch_of_events_has_all_spellings_and_is_declared_once() {
    let events = |text| declared(text).map(|declared| declared.events);
    for text in ["events: true", "events: on", r#"{"events": true}"#, "x-a: 1\nevents: true"] {
        assert_eq!(events(text), Ok(Some(true)), "{text}");
    }
    assert_eq!(events("events: no"), Ok(Some(false)));
    assert_eq!(events("topics: []"), Ok(None));
    for (text, reason) in [
        ("events: maybe", "true or false for events"),
        ("events:", "events has no value"),
        ("events: true\n---\nevents: false", "declared twice"),
        ("namespaces: [{name: red, events: true}]", "unknown field `events`"),
    ] {
        let refusal = events(text).unwrap_err();
        assert!(refusal.contains(reason), "{text}: {refusal}");
    }
}
