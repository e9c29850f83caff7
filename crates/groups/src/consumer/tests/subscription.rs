//! Subscriptions by name and by regular expression, and topics that change.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_format::command::GroupMember;

use super::harness::{TestConsumers, alive, joining};
use crate::consumer::topic_classes::TopicClasses;
use crate::limits::{REGEX_BYTES_MAX, REGEXES_PER_GROUP_MAX, TOPICS_INTERVAL};
use crate::{ConsumerHeartbeat, ConsumerProgress, GroupError};

fn matching(member_id: &str, regex: &str) -> ConsumerHeartbeat {
    ConsumerHeartbeat { topics: None, regex: Some(regex.into()), ..joining(member_id) }
}

fn topics(progress: ConsumerProgress) -> BTreeSet<u128> {
    progress.assigned.unwrap().iter().map(|partition| partition.topic.0).collect()
}

#[test]
fn new_partitions_and_topics_are_assigned_without_a_join() {
    let mut group = TestConsumers::new(1);
    group.topics.set(2, "t2", 1);
    assert_eq!(topics(group.heartbeat(matching("a", "t.*")).unwrap()), [1, 2].into());
    group.topics.set(1, "t", 3);
    group.topics.set(3, "t3", 1);
    group.topics.set(4, "not-t", 1);
    group.advance(TOPICS_INTERVAL);
    let grown = group.heartbeat(alive("a", 1)).unwrap();
    assert_eq!(grown.assigned.as_ref().map(BTreeSet::len), Some(5));
    assert_eq!(topics(grown), [1, 2, 3].into());
}

#[test]
fn partitions_of_a_deleted_topic_are_given_up() {
    let mut group = TestConsumers::new(1);
    group.join("a");
    group.topics.set(1, "t", 0);
    group.advance(TOPICS_INTERVAL);
    let told = group.heartbeat(alive("a", 1)).unwrap();
    assert_eq!((told.epoch, topics(told)), (1, [].into()));
    assert_eq!(group.report("a", 1, &[]).epoch, 2);
}

#[test]
fn an_expression_matches_whole_names_and_must_be_valid() {
    let mut group = TestConsumers::new(1);
    group.topics.set(2, "at", 1);
    assert_eq!(topics(group.heartbeat(matching("a", "t|x")).unwrap()), [1].into());
    let long = "x".repeat(REGEX_BYTES_MAX + 1);
    for invalid in ["(", "a)(b", "(?=t)", "(x{1000}){1000}", &long] {
        let refused = group.heartbeat(matching("b", invalid));
        assert_eq!(refused, Err(GroupError::InvalidRegex), "{invalid}");
        assert_eq!(
            group.leave("b", None, false),
            Err(GroupError::UnknownMember),
            "it never joined"
        );
    }
}

#[test]
fn a_group_has_a_few_expressions_and_forgets_unused_ones() {
    let mut group = TestConsumers::new(1);
    for at in 0..REGEXES_PER_GROUP_MAX {
        group.heartbeat(matching(&format!("m{at}"), &format!("t{at}"))).unwrap();
    }
    assert_eq!(group.heartbeat(matching("more", "t")), Err(GroupError::InvalidRegex));
    group.leave("m0", None, false).unwrap();
    group.heartbeat(matching("more", "t")).unwrap();
}

/// Every join computes the assignment anew. With an entry for each member and topic it would take seconds, and hundreds
/// of megabytes.
#[test]
fn members_share_the_topics_of_their_expression() {
    const MEMBERS: usize = 1_000;
    const TOPICS: usize = 10_000;
    let mut group = TestConsumers::new(0);
    group.heartbeat(matching("m", ".*")).unwrap();
    let mut stored = group.stored.take().unwrap();
    let member = stored.members.remove(0);
    let other = |at: usize| GroupMember { member_id: format!("m{at}").into(), ..member.clone() };
    stored.members = (1..MEMBERS).map(other).collect();
    group.stored = Some(stored);
    group.reload();
    (1..=TOPICS).for_each(|at| group.topics.set(at as u128, &format!("t{at}"), 1));
    let joined = group.heartbeat(matching("m", ".*")).unwrap();
    assert_eq!(topics(joined).len(), TOPICS / MEMBERS);

    let (subscribers, subscribed) = group.machine.subscribers();
    assert!(subscribers.iter().all(|subscriber| subscriber.named.is_empty()));
    let order: Vec<usize> = (0..MEMBERS).collect();
    let TopicClasses { matchers, classes } = TopicClasses::new(&subscribers, &order, &subscribed);
    assert_eq!((subscribed.matched.len(), matchers), (1, vec![order]));
    let [class] = classes.as_slice() else { panic!("{} classes", classes.len()) };
    assert!(class.named_by.is_empty());
    assert_eq!((class.subscribers, class.topics.len()), (MEMBERS, TOPICS));
}

#[test]
fn a_subscription_stays_until_the_member_changes_it() {
    let mut group = TestConsumers::new(1);
    group.topics.set(2, "u", 1);
    group.heartbeat(matching("a", "u")).unwrap();
    let none: Option<Arc<str>> = Some("".into());
    let by_name = ConsumerHeartbeat { regex: none, ..joining("a") };
    assert_eq!(topics(group.heartbeat(by_name).unwrap()), [1].into());
}
