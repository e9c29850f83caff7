//! The memory that namespaces are charged, the growth by commands, and the reserves of documents and jobs.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::namespace_limits::{SchemaCharge, ShareKind};
use ottla_control_api::{BoundedTable, TableRecord};
use ottla_format::command::*;
use ottla_format::cut::CutKeys;
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnedChange, OwnedHold, OwnedVersion, OwnerKeys};
use ottla_format::state::ObjectEntry;
use ottla_model::*;

use super::fixture::{Fixture, create_topic, partition};
use crate::State;
use crate::charges::{ChargedMemory, GrowthClass, MemoryGrowth, MemoryUse};
use crate::limits::{DEFAULT_SCHEMAS_BYTES, JOBS_OF_IDS_MAX, JOBS_WITH_OWNER_MAX};
use crate::semantics::{DOCUMENT_BYTES_MAX, OWNED_HOLDS_PER_TOPIC_MAX};
use crate::tables::table::Table as _;

/// The memory of a leader without a limit.
const UNLIMITED: u64 = u64::MAX;

/// Checks that the ledger has every byte of a state's size but those of the cluster's own tables.
pub(super) fn check_ledger(state: &State) {
    let ledger = state.memory_ledger();
    let all = |charged: &ChargedMemory| {
        MemoryUse::ALL.map(|purpose| charged.of(purpose)).iter().sum::<u64>()
    };
    let charged: u64 = ledger.namespaces().map(|(_, charged)| all(charged)).sum();
    let size = state.size();
    let of_cluster = size.objects * size_of::<(u8, ObjectEntry)>() as u64
        + size.lists.index_bytes
        + state.entity_configs.text_bytes()
        + state.offsets_topic.text_bytes();
    assert!(charged + ledger.cluster_bytes() + of_cluster >= size.bytes(), "{ledger:?}, {size:?}");
}

/// A cluster with the namespace `red`, which has topic 2 with 100 partitions.
fn with_red() -> Fixture {
    let mut fixture = Fixture::at_level(15);
    let name = NamespaceName::new("red").unwrap();
    let entry = NamespaceEntry { name, id: 1, is_deleting: false, limits: Default::default() };
    let put = SecurityChange::Put(SecurityEntry::Namespace(entry.into()));
    fixture.apply(CommandBody::ChangeSecurity(vec![put]));
    let name = TopicName::stored("~ottla~red~t").unwrap();
    fixture.apply(CommandBody::CreateTopic(CreateTopic { name, ..create_topic(2, "t", 100) }));
    fixture
}

fn of_red(state: &State) -> ChargedMemory {
    let ledger = state.memory_ledger();
    let found = ledger.namespaces().find(|(name, _)| name.as_str() == "red");
    found.map(|(_, charged)| *charged).unwrap_or_default()
}

fn growth(state: &State, command: &CommandBody) -> Option<MemoryGrowth> {
    state.memory_growth(command, &state.namespace_growth(command), UNLIMITED).pop()
}

/// Applies a command, checks that it adds the predicted memory to `red`, and returns its class.
fn grow(fixture: &mut Fixture, command: CommandBody) -> GrowthClass {
    let before = of_red(&fixture.state).in_share();
    let predicted = growth(&fixture.state, &command).unwrap();
    fixture.apply(command.clone());
    assert_eq!(of_red(&fixture.state).in_share() - before, predicted.bytes, "{command:?}");
    assert_eq!(growth(&fixture.state, &command), None, "a repetition of {command:?}");
    check_ledger(&fixture.state);
    predicted.class
}

fn commit(fixture: &Fixture, group: &str, partitions: i32, metadata_bytes: usize) -> CommandBody {
    let metadata: Arc<str> = "m".repeat(metadata_bytes).into();
    let offset = CommittedOffset { offset: Offset(1), leader_epoch: -1, metadata };
    let offsets = (0..partitions).map(|index| (partition(2, index), offset.clone())).collect();
    let author = fixture.author;
    CommandBody::CommitOffsets(CommitOffsets { author, group: group.into(), offsets, fence: None })
}

fn configure(name: &str, value_bytes: Option<usize>) -> CommandBody {
    let changes = [(name.to_owned(), value_bytes.map(|bytes| "v".repeat(bytes)))].into();
    let expected = Default::default();
    CommandBody::ChangeTopicConfigs(ChangeTopicConfigs { topic: TopicId(2), changes, expected })
}

fn write(key: &str, value: Option<Bytes>) -> CommandBody {
    let writes = vec![DocumentWrite { key: key.into(), value }];
    CommandBody::ChangeDocuments(DocumentChange { conditions: Vec::new(), writes })
}

fn owned(id: &str, change: OwnedChange) -> CommandBody {
    CommandBody::ChangeOwned(ChangeOwned {
        id: id.into(),
        nonce: 1,
        producer: None,
        clears: false,
        user: 0,
        renews: true,
        change: change.into(),
    })
}

fn position(id: &str, bytes: usize) -> CommandBody {
    owned(id, OwnedChange::new("source", OwnedVersion::NONE).put("position", vec![0; bytes]))
}

fn job(name: &str, has_owner: bool) -> CommandBody {
    let owner = has_owner.then(|| WorkOwner {
        principal: Principal::user("ada"),
        groups: [].into(),
        host: "127.0.0.1".into(),
        is_stored_user: false,
        revoked: None,
    });
    let definition =
        JobDefinition { kind: "k".into(), name: name.into(), spec: Bytes::new(), owner };
    CommandBody::ChangeJob(JobChange::Create(definition.into()))
}

/// Applies commands as a leader does, until it refuses one. Returns their number and the refusal.
fn fill(fixture: &mut Fixture, command: impl Fn(usize) -> CommandBody) -> (usize, String) {
    for number in 0..2_000 {
        match fixture.state.reserve_refusal(&command(number), UNLIMITED) {
            Some(text) => return (number, text),
            None => drop(fixture.apply_unchecked(command(number))),
        }
    }
    panic!("no command is refused");
}

fn fits(fixture: &Fixture, command: &CommandBody) -> bool {
    fixture.state.reserve_refusal(command, UNLIMITED).is_none()
}

#[test]
fn a_command_adds_the_memory_that_was_predicted_for_it() {
    let fixture = &mut with_red();
    for (partitions, bytes, class) in [
        (10, 4_000, GrowthClass::New),
        (20, 4_000, GrowthClass::Running),
        (20, 4_096, GrowthClass::Running),
    ] {
        let command = commit(fixture, "~ottla~red~g", partitions, bytes);
        assert_eq!(grow(fixture, command), class);
    }
    let author = fixture.author;
    let kind = GroupKind::Classic;
    for (group, class) in
        [("~ottla~red~g", GrowthClass::Running), ("~ottla~red~h", GrowthClass::New)]
    {
        let metadata = super::random::metadata(3);
        let put = PutGroup { author, group: group.into(), kind, metadata, fence: None };
        assert_eq!(grow(fixture, CommandBody::PutGroup(put)), class);
    }
    assert_eq!(grow(fixture, configure("ottla.tag.a", Some(30_000))), GrowthClass::New);
    assert_eq!(grow(fixture, configure("retention.ms", Some(5))), GrowthClass::Running);
    let more = CreatePartitions { topic: TopicId(2), total: 150 };
    assert_eq!(grow(fixture, CommandBody::CreatePartitions(more)), GrowthClass::New);
    let name = TopicName::stored("~ottla~red~u").unwrap();
    let configs = [("a".to_owned(), "b".to_owned())].into();
    grow(
        fixture,
        CommandBody::CreateTopic(CreateTopic { name, configs, ..create_topic(3, "u", 5) }),
    );
    let seen = fixture.state.applied();
    let init = InitTransactions { id: "~ottla~red~i".into(), seen, timeout_ms: 1, expected: None };
    grow(fixture, CommandBody::InitTransactions(init));
    grow(fixture, write("~ottla~red~sr\0\0s\0", Some(vec![0; 900].into())));
}

#[test]
fn a_command_that_adds_nothing_or_a_few_bytes_to_an_entry_has_no_growth() {
    let fixture = &mut with_red();
    fixture.apply(commit(fixture, "~ottla~red~short", 10, 0));
    fixture.apply(commit(fixture, "~ottla~red~long", 10, 4_000));
    fixture.apply(position("~ottla~red~source", 8));
    for command in [
        commit(fixture, "~ottla~red~short", 10, 100),
        commit(fixture, "~ottla~red~long", 10, 4_000),
        commit(fixture, "~ottla~red~long", 11, 100),
        configure("retention.ms", Some(10)),
        configure("absent", None),
        position("~ottla~red~source", 9),
        write("~ottla~red~sr\0\0s\0", None),
        // A small cluster's `default` is not counted at all.
        commit(fixture, "new", 100, 4_000),
    ] {
        assert_eq!(growth(&fixture.state, &command), None, "{command:?}");
    }
    let large = commit(fixture, "new", 100, 4_000);
    assert_eq!(fixture.state.memory_growth(&large, &[], 1 << 20).len(), 1);
}

#[test]
fn every_kind_of_document_is_charged_to_its_namespace() {
    let fixture = &mut with_red();
    let id = OwnerKeys("~ottla~red~id");
    let of_namespace: [Arc<str>; 8] = [
        "~ottla~red~sr\0\0v\0".into(),
        id.head(),
        id.document("key"),
        id.hold(TopicId(1)),
        TableRecord::key_of("~ottla~red~t"),
        RecordHold::key(TopicId(2), RecordHold::OF_TABLE),
        "job\0loss\0~ottla~red~p".into(),
        "hold-floor\0a1\0red".into(),
    ];
    let cut = CutKeys { scope: "", name: "c" };
    let of_others =
        [cut.head(), RecordHold::key(TopicId(2), &cut.holder()), "sr\0\0v\0~ottla~red~".into()];
    let keys = of_namespace.iter().map(|key| (key, true));
    for (key, is_of_red) in keys.chain(of_others.iter().map(|key| (key, false))) {
        let before = of_red(&fixture.state).in_share();
        fixture.apply(write(key, Some(Bytes::new())));
        assert_eq!(of_red(&fixture.state).in_share() > before, is_of_red, "{key:?}");
    }
    fixture.apply(job("~ottla~red~p", true));
    assert!(of_red(&fixture.state).of(MemoryUse::Jobs) > 0);
}

#[test]
fn a_user_of_default_leaves_schemas_to_the_next_and_default_leaves_them_to_other_namespaces() {
    let fixture = &mut with_red();
    let schema = |user: u64| {
        let value = SchemaCharge { user, other_bytes: DOCUMENT_BYTES_MAX }.added_to(b"{}").unwrap();
        let largest = Bytes::from(vec![0; DOCUMENT_BYTES_MAX]);
        move |number: usize| {
            let key = |kind: &str| format!("sr\0\0{kind}\0{user}\0{number}").into();
            let writes = vec![
                DocumentWrite { key: key("g"), value: (user > 0).then(|| value.clone().into()) },
                DocumentWrite { key: key("s"), value: Some(largest.clone()) },
            ];
            CommandBody::ChangeDocuments(DocumentChange { conditions: Vec::new(), writes })
        }
    };
    let (first, refusal) = fill(fixture, schema(1));
    assert!(refusal.contains("this user would exceed its share"), "{refusal}");
    let crowded = fixture.state.crowded_reserves(UNLIMITED);
    assert_eq!(
        crowded.iter().map(|share| share.kind).collect::<Vec<_>>(),
        [ShareKind::UserSchemas]
    );
    let (second, _) = fill(fixture, schema(2));
    let (of_administrator, refusal) = fill(fixture, schema(0));
    assert_eq!([first, second, of_administrator], [23, 12, 12]);
    assert!(refusal.contains(&format!("schema.bytes={DEFAULT_SCHEMAS_BYTES}")), "{refusal}");
    assert!(fits(fixture, &write("~ottla~red~sr\0\0s\0", Some(vec![0; 1 << 20].into()))));
    assert!(fits(fixture, &write(&format!("sr\0\0s\0{}\0{}", 1, 0), None)));
}

#[test]
fn tenants_leave_documents_to_operators_and_operators_to_running_jobs() {
    let fixture = &mut with_red();
    fixture.apply(position("~ottla~red~running", 8));
    let largest = Bytes::from(vec![0; DOCUMENT_BYTES_MAX]);
    let large = |prefix: &'static str| {
        let largest = largest.clone();
        move |number: usize| write(&format!("{prefix}{number}"), Some(largest.clone()))
    };
    let (_, refusal) = fill(fixture, large("~ottla~red~sr\0\0s\0"));
    assert!(refusal.contains("the schemas of the cluster"), "{refusal}");
    assert_eq!(fixture.state.crowded_tables()[0].table, BoundedTable::Documents);
    assert!(fits(fixture, &position("~ottla~red~new", 1 << 20)));
    let (_, refusal) = fill(fixture, large("other"));
    assert!(refusal.contains("reserved for operators"), "{refusal}");
    let (cuts, refusal) = fill(fixture, large("cut\0part\0\0c\0"));
    assert!(cuts >= 7 && refusal.contains("reserved for running jobs"), "{cuts}: {refusal}");
    assert!(!fits(fixture, &position("~ottla~red~new", 8)));
    assert!(fits(fixture, &position("~ottla~red~running", 9_000)));
    assert!(!fits(fixture, &position("~ottla~red~running", 1 << 20)));
    let hold = RecordHold::key(TopicId(2), RecordHold::OF_TABLE);
    for key in [&*hold, &TableRecord::key_of("t"), "job\0loss\0p"] {
        assert!(fits(fixture, &write(key, Some(vec![0; 9_000].into()))), "{key:?}");
    }
}

#[test]
fn the_jobs_of_tenants_leave_room_for_links_and_all_users_for_the_cluster() {
    let fixture = &mut with_red();
    let (of_red, _) = fill(fixture, |number| job(&format!("~ottla~red~{number}"), true));
    assert_eq!(of_red, JOBS_OF_IDS_MAX / 2);
    assert!(fits(fixture, &job("~ottla~red~0", true)), "a repetition");
    let (links, _) = fill(fixture, |number| job(&format!("link-{number}"), true));
    assert_eq!(of_red + links, JOBS_WITH_OWNER_MAX);
    assert_eq!(fixture.state.crowded_reserves(UNLIMITED)[0].kind, ShareKind::Jobs);
    for lane in 0..40 {
        let own = job(&format!("{lane:02}"), false);
        assert!(fits(fixture, &own));
        assert!(matches!(fixture.apply_unchecked(own), CommandReply::JobChanged(Ok(_))));
    }
}

#[test]
fn the_reader_of_a_shared_topic_leaves_holds_to_its_owner() {
    let fixture = &mut with_red();
    let holding = |id: &str| {
        let holds = Some(vec![OwnedHold { topic: TopicId(1), offsets: Vec::new() }]);
        owned(id, OwnedChange { holds, ..OwnedChange::new("step", OwnedVersion::NONE) })
    };
    let (holds, _) = fill(fixture, |number| holding(&format!("~ottla~red~{number}")));
    assert_eq!(holds, OWNED_HOLDS_PER_TOPIC_MAX / 2);
    assert!(fits(fixture, &holding("~ottla~red~0")) && fits(fixture, &holding("of-the-owner")));
}

#[test]
fn open_transactions_count_once_they_could_exceed_a_share() {
    let fixture = &mut with_red();
    let name = TopicName::stored("~ottla~red~wide").unwrap();
    let create = CreateTopic { name, ..create_topic(3, "wide", 5_000) };
    fixture.apply_unchecked(CommandBody::CreateTopic(create));
    let mut classes = Vec::new();
    for id in ["~ottla~red~a", "~ottla~red~b"] {
        let seen = fixture.state.applied();
        let init = InitTransactions { id: id.into(), seen, timeout_ms: 60_000, expected: None };
        let reply = fixture.apply_unchecked(CommandBody::InitTransactions(init));
        let CommandReply::TransactionChanged(Ok(producer)) = reply else { panic!("{reply:?}") };
        let seen = fixture.state.applied();
        let partitions = (0..5_000).map(|index| partition(3, index)).collect();
        let add = AddToTransaction { id: id.into(), seen, producer, partitions, group: None };
        let add = CommandBody::AddToTransaction(add);
        classes.push(growth(&fixture.state, &add).map(|growth| growth.class));
        fixture.apply_unchecked(add);
    }
    assert_eq!(classes, [None, Some(GrowthClass::Transient)]);
}
