//! Members get only the topics that they may describe.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_control_api::security::{SecurityChange, SecurityEntry, SecurityKey, SecuritySnapshot};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};
use ottla_telemetry::Metrics;
use tokio::sync::watch;

use super::harness::{TestConsumers, alive, joining};
use crate::limits::TOPICS_INTERVAL;
use crate::{ConsumerHeartbeat, TopicViewer};

/// A group over the topics `t` and `u`, whose members are users of their ids.
struct ViewedGroup {
    group: TestConsumers,
    authorizer: Arc<Authorizer>,
    tables: watch::Sender<Option<Arc<SecuritySnapshot>>>,
}

fn reads(user: &str, topic: &str) -> AclBinding {
    let (kind, pattern) = (ResourceType::Topic, PatternType::Literal);
    AclBinding {
        resource: AclResource { kind, pattern, name: topic.into() },
        principal: Principal::user(user),
        host: AclBinding::WILDCARD.into(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    }
}

impl ViewedGroup {
    fn new(rights: &[(&str, &str)]) -> Self {
        let acls = rights.iter().map(|(user, topic)| SecurityEntry::Acl(reads(user, topic)));
        let (tables, watched) = watch::channel(Some(Arc::new(acls.collect())));
        let authorizer = Authorizer::new(AuthorizerOptions::default(), watched, &Metrics::new());
        let group = TestConsumers::new(1);
        group.topics.set(2, "u", 1);
        Self { group, authorizer: Arc::new(authorizer), tables }
    }

    fn change(&mut self, change: &SecurityChange) {
        self.tables.send_modify(|tables| Arc::make_mut(tables.as_mut().unwrap()).apply(change));
        self.group.advance(TOPICS_INTERVAL);
    }

    /// Returns the member's epoch, and its topics if the response has them.
    fn send(&mut self, heartbeat: ConsumerHeartbeat) -> (i32, Option<Vec<u128>>) {
        let client = crate::ViewingClient {
            principal: Principal::user(&heartbeat.member.member_id),
            groups: Default::default(),
            host: [127, 0, 0, 1].into(),
        };
        let viewer = Some(TopicViewer { authorizer: self.authorizer.clone(), client });
        let progress = self.group.heartbeat(ConsumerHeartbeat { viewer, ..heartbeat }).unwrap();
        let topics = |assigned: BTreeSet<_>| {
            assigned.iter().map(|one: &ottla_model::PartitionId| one.topic.0).collect()
        };
        (progress.epoch, progress.assigned.map(topics))
    }
}

fn matching_all(member_id: &str) -> ConsumerHeartbeat {
    ConsumerHeartbeat { topics: None, regex: Some(".*".into()), ..joining(member_id) }
}

#[test]
fn members_with_one_expression_get_their_own_topics_also_after_a_load() {
    let mut viewed = ViewedGroup::new(&[("a", "t"), ("b", "u")]);
    viewed.group.topics.set(3, "hidden", 1);
    assert_eq!(viewed.send(matching_all("a")), (1, Some(vec![1])));
    assert_eq!(viewed.send(matching_all("b")), (2, Some(vec![2])));
    assert_eq!(viewed.send(matching_all("c")), (2, Some(vec![])));
    assert_eq!(viewed.send(alive("a", 1)).0, 2);
    viewed.group.reload();
    for member in ["c", "a", "b"] {
        assert_eq!(viewed.send(alive(member, 2)), (2, None), "{member}");
    }
}

#[test]
fn the_assignment_follows_the_acls() {
    for join in [matching_all("a"), joining("a")] {
        let mut viewed = ViewedGroup::new(&[]);
        assert_eq!(viewed.send(join), (1, Some(vec![])));
        viewed.change(&SecurityChange::Put(SecurityEntry::Acl(reads("a", "t"))));
        assert_eq!(viewed.send(alive("a", 1)), (2, Some(vec![1])));
        viewed.change(&SecurityChange::Remove(SecurityKey::Acl(reads("a", "t"))));
        assert_eq!(viewed.send(alive("a", 2)).1, Some(vec![]));
    }
}
