//! The start of groups in the new partitions of a topic that grows with its load.

use ottla_control_api::topic_configs::{GROWTH_MAX, GROWTH_RECORDS};
use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use super::groups::{commit, metadata, stored};

/// Topics 1 and 5 have two partitions. The second, `busy`, has opted in.
fn with_growing_topic(level: u16) -> Fixture {
    let mut fixture = Fixture::at_level(level);
    let configs = [GROWTH_MAX, GROWTH_RECORDS].map(|name| (name.to_owned(), "8".to_owned())).into();
    fixture.apply(CommandBody::CreateTopic(CreateTopic { configs, ..create_topic(5, "busy", 2) }));
    fixture
}

/// Grows both topics to four partitions, each with a repeated command.
fn grow(fixture: &mut Fixture) {
    for topic in [1, 5, 1, 5].map(TopicId) {
        fixture.apply(CommandBody::CreatePartitions(CreatePartitions { topic, total: 4 }));
    }
    fixture.reload();
}

fn put(fixture: &mut Fixture, group: &str, kind: GroupKind, change: impl FnOnce(&mut GroupMember)) {
    let mut metadata = metadata(1);
    change(&mut metadata.members[0]);
    let fence = Some(GroupFence::start(GroupEpoch(1)));
    let put = PutGroup { author: fixture.author, group: group.into(), kind, metadata, fence };
    fixture.apply(CommandBody::PutGroup(put));
}

/// Returns the prefix of the new namespace.
fn create_red(fixture: &mut Fixture) -> String {
    let name = NamespaceName::new("red").unwrap();
    let prefix = name.prefix().to_owned();
    let red = NamespaceEntry { name, id: 1, is_deleting: false, limits: Default::default() };
    let created = SecurityChange::Put(SecurityEntry::Namespace(red.into()));
    fixture.apply(CommandBody::ChangeSecurity(vec![created]));
    prefix
}

#[test]
fn a_stopped_group_starts_at_zero_only_in_a_topic_that_has_opted_in() {
    for (level, expected) in [(15, vec![3, 7, 0, 0]), (14, vec![3, 7])] {
        let mut fixture = with_growing_topic(level);
        commit(&mut fixture, "both", &[(partition(1, 0), 3), (partition(5, 1), 7)]);
        commit(&mut fixture, "other", &[(partition(1, 0), 3)]);
        grow(&mut fixture);
        assert_eq!(stored(&fixture, "both"), Some(expected));
        assert_eq!(stored(&fixture, "other"), Some(vec![3]));
    }
}

#[test]
fn members_that_have_committed_nothing_start_at_zero() {
    let mut fixture = with_growing_topic(15);
    create_red(&mut fixture);
    for (group, subscription) in [
        ("classic", &b"\0\x03\0\0\0\x02\0\x01a\0\x04busy\xff\xff\xff\xff"[..]),
        ("elsewhere", b"\0\x03\0\0\0\x01\0\x05first\0\x04busy"),
        ("damaged", b"\0\x03\x7f\xff\xff\xff\xff\xffbusy"),
        ("~ottla~red~classic", b"\0\x03\0\0\0\x01\0\x04busy"),
    ] {
        put(&mut fixture, group, GroupKind::Classic, |member| {
            member.protocols = vec![("range".into(), subscription.into())];
        });
    }
    for kind in [GroupKind::Consumer, GroupKind::Streams] {
        put(&mut fixture, kind.name(), kind, |member| {
            let assigned = [partition(5, 0)].into();
            member.assignment = ConsumerAssignment { assigned, ..Default::default() }.encode();
        });
    }
    grow(&mut fixture);
    for group in ["classic", "consumer", "streams"] {
        assert_eq!(stored(&fixture, group), Some(vec![0; 4]), "{group}");
    }
    for group in ["elsewhere", "damaged", "~ottla~red~classic"] {
        assert_eq!(stored(&fixture, group), Some(vec![]), "{group}");
    }
}

#[test]
fn a_classic_group_is_found_by_the_aliases_of_its_own_namespace() {
    let mut fixture = with_growing_topic(15);
    let red = create_red(&mut fixture);
    for (id, name) in [(101, "near".to_owned()), (102, format!("{red}feed"))] {
        let name = TopicName::stored(&name).unwrap();
        let alias = AliasEntry { name, id: TopicId(id), topic: TopicId(5) };
        let created = SecurityChange::Put(SecurityEntry::Alias(alias.into()));
        fixture.apply(CommandBody::ChangeSecurity(vec![created]));
    }
    let cases = [("", "near", 4), ("", "feed", 0), (&*red, "feed", 4), (&*red, "near", 0)];
    for (prefix, alias, _) in cases {
        put(&mut fixture, &format!("{prefix}{alias}"), GroupKind::Classic, |member| {
            let subscription = [b"\0\x03\0\0\0\x01\0\x04", alias.as_bytes()].concat();
            member.protocols = vec![("range".into(), subscription.into())];
        });
    }
    grow(&mut fixture);
    for (prefix, alias, offsets) in cases {
        let group = format!("{prefix}{alias}");
        assert_eq!(stored(&fixture, &group), Some(vec![0; offsets]), "{group}");
    }
}

#[test]
fn a_live_group_keeps_its_commits_and_gets_a_start_in_the_other_partitions() {
    let mut fixture = with_growing_topic(15);
    commit(&mut fixture, "live", &[(partition(5, 1), 7)]);
    let mut metadata = metadata(1);
    let subscription = &b"\0\x03\0\0\0\x01\0\x04busy"[..];
    metadata.members[0].protocols = vec![("range".into(), subscription.into())];
    let kind = GroupKind::Classic;
    let put =
        PutGroup { author: fixture.author, group: "live".into(), kind, metadata, fence: None };
    fixture.apply(CommandBody::PutGroup(put));
    grow(&mut fixture);
    assert_eq!(stored(&fixture, "live"), Some(vec![0, 7, 0, 0]));
}

#[test]
fn a_share_group_starts_at_zero() {
    let mut fixture = with_growing_topic(15);
    let start = |group: &str, topic| {
        (group.into(), ShareOperation::Reset(vec![(partition(topic, 1), Some(Offset::ZERO))]))
    };
    let operations = vec![start("other", 1), start("queue", 5)];
    let change = ChangeDeliveries { author: fixture.author, sequence: 1, follows: 0, operations };
    fixture.apply(CommandBody::ChangeDeliveries(change));
    grow(&mut fixture);
    let started = fixture.state.deliveries.iter().map(|((_, id), entry)| (id, entry.start()));
    let expected = [partition(1, 1), partition(5, 1), partition(5, 2), partition(5, 3)];
    assert_eq!(started.collect::<Vec<_>>(), expected.map(|id| (id, Offset::ZERO)));
}
