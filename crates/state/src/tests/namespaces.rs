//! Namespaces and aliases: their names, and the steps of a deletion.

use std::sync::Arc;

use ottla_format::command::*;
use ottla_model::*;

use super::fixture::{Fixture, batch, create_topic, partition};
use super::security::entries_of;
use crate::semantics::NAMESPACE_TOPICS_REMOVED_MAX;

fn change(fixture: &mut Fixture, change: SecurityChange) -> Result<bool, SecurityRefusal> {
    match fixture.apply(CommandBody::ChangeSecurity(vec![change])) {
        CommandReply::SecurityChanged(mut results) => results.remove(0),
        other => panic!("{other:?}"),
    }
}

fn namespace(name: &str, id: u128) -> SecurityChange {
    let name = NamespaceName::new(name).unwrap();
    let entry = NamespaceEntry { name, id, is_deleting: false, limits: Default::default() };
    SecurityChange::Put(SecurityEntry::Namespace(entry.into()))
}

fn of_red(id: u128, step: NamespaceStep) -> SecurityChange {
    let name = NamespaceName::new("red").unwrap();
    SecurityChange::ChangeNamespace(NamespaceChange { name, id, step }.into())
}

fn user(stored: &str) -> SecurityChange {
    let credential = ScramCredential {
        iterations: 1,
        salt: "s".into(),
        stored_key: "k".into(),
        server_key: "k".into(),
    };
    let mechanism = ScramMechanism::Sha256;
    SecurityChange::Put(SecurityEntry::Credential {
        user: stored.into(),
        mechanism,
        credential: Arc::new(credential),
    })
}

fn alias(stored: &str, topic: u128) -> SecurityChange {
    let alias = AliasEntry {
        name: TopicName::stored(stored).unwrap(),
        id: TopicId(topic + 1_000),
        topic: TopicId(topic),
    };
    SecurityChange::Put(SecurityEntry::Alias(alias.into()))
}

fn create(fixture: &mut Fixture, id: u128, stored: &str) -> CommandReply {
    let name = TopicName::stored(stored).unwrap();
    fixture.apply(CommandBody::CreateTopic(CreateTopic { name, ..create_topic(id, "t", 1) }))
}

/// Commits an offset, and begins a transaction. Returns whether each is accepted.
fn use_topic(fixture: &mut Fixture, topic: u128, name: &str) -> [bool; 2] {
    let offset = CommittedOffset { offset: Offset(1), leader_epoch: -1, metadata: "".into() };
    let offsets = vec![(partition(topic, 0), offset)];
    let commit = CommitOffsets { author: fixture.author, group: name.into(), offsets, fence: None };
    let committed = fixture.apply(CommandBody::CommitOffsets(commit));
    let seen = fixture.state.applied();
    let init = InitTransactions { id: name.into(), seen, timeout_ms: 60_000, expected: None };
    let CommandReply::TransactionChanged(begun) =
        fixture.apply(CommandBody::InitTransactions(init))
    else {
        panic!("another reply")
    };
    if let Ok(producer) = begun {
        let seen = fixture.state.applied();
        let partitions = vec![partition(topic, 0)];
        let add = AddToTransaction { id: name.into(), seen, producer, partitions, group: None };
        fixture.apply(CommandBody::AddToTransaction(add));
    }
    [matches!(committed, CommandReply::OffsetsCommitted(Ok(_))), begun.is_ok()]
}

/// The second is the escaped form of the first.
const STRAY: [&str; 2] = ["~ottla~red~a", "~ottla~default~~ottla~red~a"];

/// A cluster that has had a user, a group and an open transaction under each stray name, and is now at level 16.
/// Also returns the producers of the transactions.
pub(super) fn with_stray_names() -> (Fixture, Vec<ProducerIdAndEpoch>) {
    let mut fixture = Fixture::at_level(14);
    create(&mut fixture, 10, "t");
    let mut producers = Vec::new();
    for name in STRAY {
        assert_eq!(change(&mut fixture, user(name)), Ok(true));
        assert_eq!(use_topic(&mut fixture, 10, name), [true; 2]);
        let producer = fixture.state.transactions.get(&name.into()).unwrap().current();
        let add = AddToTransaction {
            id: name.into(),
            seen: fixture.state.applied(),
            producer,
            partitions: Vec::new(),
            group: Some(name.into()),
        };
        fixture.apply(CommandBody::AddToTransaction(add));
        producers.push(producer);
    }
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(15) });
    assert_eq!(change(&mut fixture, namespace("blue", 1)), Ok(true));
    assert_eq!(use_topic(&mut fixture, 10, "~ottla~blue~b"), [true; 2]);

    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(16) });
    (fixture, producers)
}

#[test]
fn level_16_escapes_the_names_that_belong_to_no_namespace() {
    let (mut fixture, producers) = with_stray_names();
    fixture.reload();
    let state = &fixture.state;
    let groups: Vec<&str> = state.groups.numbers.keys().map(GroupId::as_str).collect();
    let escaped = STRAY.map(NamespaceName::escaped);
    assert_eq!(groups, ["~ottla~blue~b", &escaped[1], &escaped[0]]);
    for (name, producer) in escaped.iter().zip(producers) {
        let group = &state.groups.by_number[&state.groups.numbers[&GroupId::from(&**name)]];
        assert_eq!(group.offsets[&partition(10, 0)].committed.offset, Offset(1));
        let transaction = state.transactions.get(&TransactionalId::from(&**name)).unwrap();
        assert_eq!(transaction.open().unwrap().producer, producer);
        assert_eq!(transaction.entry.groups, [GroupId::from(&**name)]);
        let SecurityChange::Put(credential) = user(name) else { unreachable!() };
        assert_eq!(state.security.get(&credential.key()), Some(&credential));
    }
    assert_eq!(state.security.entries_of(SecurityTable::Credentials).count(), 2);
    assert!(state.security.get(&SecurityKey::EscapedNames).is_some());
}

#[test]
fn level_16_changes_no_name_of_a_namespace() {
    let mut fixture = with_two();
    create(&mut fixture, 10, "~ottla~red~t");
    change(&mut fixture, user("~ottla~red~ada")).unwrap();
    use_topic(&mut fixture, 10, "~ottla~red~g");
    let before = entries_of(&fixture.state);
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(16) });
    assert_eq!(entries_of(&fixture.state), before);
    assert!(fixture.state.groups.numbers.contains_key(&GroupId::from("~ottla~red~g")));
    assert!(fixture.state.transactions.get(&"~ottla~red~g".into()).is_some());
}

/// The namespaces `red` and `red-2`.
fn with_two() -> Fixture {
    let mut fixture = Fixture::at_level(15);
    for created in [namespace("red", 1), namespace("red-2", 2)] {
        assert_eq!(change(&mut fixture, created), Ok(true));
    }
    fixture
}

#[test]
fn a_login_name_belongs_to_one_namespace() {
    let mut fixture = with_two();
    for (stored, result) in [
        ("~ottla~red~ada", Ok(true)),
        ("~ottla~red~ada", Ok(false)),
        ("ada", Err(SecurityRefusal::NameTaken)),
        ("~ottla~red-2~ada", Err(SecurityRefusal::NameTaken)),
        ("bob", Ok(true)),
        ("~ottla~red~bob", Err(SecurityRefusal::NameTaken)),
        ("~ottla~blue~eve", Err(SecurityRefusal::ClosedNamespace)),
    ] {
        assert_eq!(change(&mut fixture, user(stored)), result, "{stored}");
        fixture.reload();
    }
}

#[test]
fn an_alias_and_a_topic_never_have_one_name_and_the_alias_ends_with_its_topic() {
    let mut fixture = with_two();
    create(&mut fixture, 11, "a.b");
    create(&mut fixture, 12, "other");
    assert_eq!(change(&mut fixture, alias("a_b", 12)), Err(SecurityRefusal::NameTaken));
    assert_eq!(change(&mut fixture, alias("c.d", 13)), Err(SecurityRefusal::UnknownTopic));
    assert_eq!(change(&mut fixture, alias("c.d", 11)), Ok(true));
    assert_eq!(change(&mut fixture, alias("c.d", 11)), Ok(false));
    assert_eq!(change(&mut fixture, alias("c.d", 12)), Err(SecurityRefusal::NameTaken));
    let refused = CommandReply::TopicCreated(Err(CreateTopicRefusal::Alias));
    assert_eq!(create(&mut fixture, 13, "c_d"), refused);
    assert!(fixture.delete_topic(11));
    assert_eq!(create(&mut fixture, 13, "c_d"), CommandReply::TopicCreated(Ok(())));
}

#[test]
fn a_deletion_removes_all_of_one_namespace_in_steps_between_which_nothing_is_created() {
    let mut fixture = with_two();
    create(&mut fixture, 10, "~ottla~red-2~t");
    use_topic(&mut fixture, 10, "~ottla~red-2~x");
    change(&mut fixture, user("~ottla~red-2~bob")).unwrap();
    let of_others = (fixture.state.size(), entries_of(&fixture.state).len());
    for id in 100..=100 + NAMESPACE_TOPICS_REMOVED_MAX as u128 {
        create(&mut fixture, id, &format!("~ottla~red~t{id}"));
    }
    fixture.commit(vec![batch(partition(100, 0), 1, None)]);
    assert_eq!(use_topic(&mut fixture, 100, "~ottla~red~x"), [true; 2]);
    for entry in
        [user("~ottla~red~ada"), alias("~ottla~red~feed", 10), alias("~ottla~red-2~feed", 100)]
    {
        assert_eq!(change(&mut fixture, entry), Ok(true));
    }
    let early = change(&mut fixture, of_red(1, NamespaceStep::Empty));
    assert_eq!(early, Err(SecurityRefusal::NamespaceInUse));

    assert_eq!(change(&mut fixture, of_red(1, NamespaceStep::Close)), Ok(true));
    let early = change(&mut fixture, of_red(1, NamespaceStep::Forget));
    assert_eq!(early, Err(SecurityRefusal::NamespaceInUse));
    while change(&mut fixture, of_red(1, NamespaceStep::Empty)).unwrap() {
        fixture.reload();
        let refused = CommandReply::TopicCreated(Err(CreateTopicRefusal::ClosedNamespace));
        assert_eq!(create(&mut fixture, 99, "~ottla~red~late"), refused);
        assert_eq!(use_topic(&mut fixture, 10, "~ottla~red~late"), [false; 2]);
        assert_eq!(
            change(&mut fixture, user("~ottla~red~late")),
            Err(SecurityRefusal::ClosedNamespace)
        );
        assert_eq!(change(&mut fixture, namespace("red", 3)), Err(SecurityRefusal::NameTaken));
    }
    assert_eq!(change(&mut fixture, of_red(1, NamespaceStep::Forget)), Ok(true));

    assert_eq!(change(&mut fixture, namespace("red", 3)), Ok(true));
    for late in [NamespaceStep::Close, NamespaceStep::Empty, NamespaceStep::Forget] {
        assert_eq!(change(&mut fixture, of_red(1, late)), Ok(false));
    }
    let (size, entries) = of_others;
    let after = fixture.state.size();
    assert_eq!(
        [after.topics, after.groups, after.transactions.ids, after.transactions.open],
        [size.topics, size.groups, size.transactions.ids, 1]
    );
    assert_eq!(entries_of(&fixture.state).len(), entries);
}

#[test]
fn only_a_group_of_its_own_namespace_releases_the_records_that_a_topic_holds() {
    let mut fixture = with_two();
    let configs = [("retention.ms", "1000"), ("ottla.retention.hold.groups", "g")];
    fixture.apply(CommandBody::CreateTopic(CreateTopic {
        name: TopicName::stored("~ottla~red~t").unwrap(),
        configs: configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        ..create_topic(100, "t", 1)
    }));
    fixture.commit(vec![batch(partition(100, 0), 1, None)]);
    for (group, is_released) in [("g", false), ("~ottla~red-2~g", false), ("~ottla~red~g", true)] {
        fixture.time += 3_600_000;
        use_topic(&mut fixture, 100, group);
        let trims = fixture.state.expired_records(None, usize::MAX).trims;
        assert_eq!(!trims.is_empty(), is_released, "{group}");
    }
}
