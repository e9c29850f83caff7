//! The topics that the members of a group subscribe to, by name or by regular expression.
//!
//! A group looks at the topics of the cluster when a subscription changes, and otherwise with a
//! heartbeat after a change of any topic, at most once per [`TOPICS_INTERVAL`]. An expression matches whole
//! names. It is compiled for each look, and only the matching topics are kept: a compiled expression may take
//! megabytes. The group's task does all of that off the serving threads, so a load matches nothing yet.
//!
//! A member gets only topics that it may describe, and a change of the ACLs counts as one of the topics. Rights are not
//! stored. After a load, a member is assumed to see its names and the assigned topics until its next request. It gets
//! no partition before that request.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use ottla_authorizer::Authorizer;
use ottla_control_api::names::ClientTopic;
use ottla_control_api::view::TopicInfo;
use ottla_format::command::ConsumerSubscription;
use ottla_model::{ClientName, PartitionId, TopicId};
use tokio::time::Instant;

use super::members::{ConsumerMember, Consumers};
use super::pattern::{MatchedPattern, VisibleTopics};
use crate::error::GroupError;
use crate::limits::{REGEXES_PER_GROUP_MAX, TOPICS_INTERVAL};
use crate::name_pattern::{Alphabet, InvalidPattern, NamePattern};
use crate::topic_catalog::{GroupTopics, TopicViewer};

/// See the module.
pub(super) struct Subscriptions {
    pub catalog: GroupTopics,
    /// The broker's authorizer, once a member has brought it.
    authorizer: Option<Arc<Authorizer>>,
    /// The revisions of the topics and of the ACLs at the last look, and its time; `None` after a load.
    seen: Option<((u64, u64), Instant)>,
    /// The expressions of present members, with the topics that match them. Their memory is charged with the
    /// assigned partitions, of which there are more.
    patterns: BTreeMap<Arc<str>, MatchedPattern>,
}

/// The existing topics of one assignment.
#[derive(Debug, Default)]
pub(super) struct SubscribedTopics {
    /// The number of partitions of each.
    pub partitions: BTreeMap<TopicId, i32>,
    /// Those that each expression matches. Thousands of members may match thousands of topics, so members with the
    /// same expression and rights share its set.
    pub matched: Vec<BTreeSet<TopicId>>,
    /// Those that members name; `None` for a name without a topic.
    pub named: BTreeMap<Arc<str>, Option<TopicId>>,
}

impl fmt::Debug for Subscriptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let patterns = self.patterns.keys();
        f.debug_struct("Subscriptions")
            .field("seen", &self.seen)
            .field("patterns", &patterns)
            .finish()
    }
}

impl Subscriptions {
    /// Without any expression.
    pub fn new(catalog: GroupTopics) -> Self {
        Self { catalog, authorizer: None, seen: None, patterns: BTreeMap::new() }
    }

    /// Follows the changes of the ACLs from now on.
    pub fn follow_rights(&mut self, viewer: &TopicViewer) {
        self.authorizer.get_or_insert_with(|| Arc::clone(&viewer.authorizer));
    }

    fn revision(&self) -> (u64, u64) {
        (
            self.catalog.catalog.revision(),
            self.authorizer.as_ref().map_or(0, |authorizer| authorizer.version()),
        )
    }

    /// Whether topics may have changed since the last look, and another one is due.
    pub fn is_look_due(&self, now: Instant) -> bool {
        self.seen
            .is_none_or(|(revision, at)| now >= at + TOPICS_INTERVAL && revision != self.revision())
    }

    /// Adds the expression of a member.
    ///
    /// # Errors
    /// `InvalidRegex` when it is malformed or too large, or the group has too many.
    pub fn add_pattern(&mut self, expression: &Arc<str>) -> Result<(), GroupError> {
        if self.patterns.contains_key(expression) {
            return Ok(());
        }
        if self.patterns.len() >= REGEXES_PER_GROUP_MAX {
            return Err(GroupError::InvalidRegex);
        }
        let topics =
            matching(expression, &self.catalog.all()).map_err(|_| GroupError::InvalidRegex)?;
        self.patterns.insert(expression.clone(), MatchedPattern::new(topics));
        Ok(())
    }

    /// Adds the expression of a stored member, without topics until the first look.
    pub fn add_stored_pattern(&mut self, expression: &Arc<str>) {
        self.patterns.insert(expression.clone(), MatchedPattern::new(Vec::new()));
    }

    /// Whether any member has an expression.
    pub fn has_patterns(&self) -> bool {
        !self.patterns.is_empty()
    }

    /// Finds the topics of stored expressions, unless a look has done so.
    pub fn match_stored(&mut self) {
        if self.seen.is_none() {
            self.match_all();
        }
    }

    /// An expression that has become too costly keeps its topics.
    fn match_all(&mut self) {
        if self.patterns.is_empty() {
            return;
        }
        let topics = self.catalog.all();
        for (expression, matched) in &mut self.patterns {
            let found = matching(expression, &topics).unwrap_or_else(|InvalidPattern| {
                tracing::warn!(%expression, "a subscription's regular expression is too costly, and gets no new topics");
                let exists = |topic: &ClientTopic| self.catalog.topic(topic.name.as_str());
                matched.topics.iter().filter_map(exists).collect()
            });
            *matched = MatchedPattern::new(found);
        }
    }

    /// Removes all expressions but these.
    pub fn retain_patterns(&mut self, used: &BTreeSet<Arc<str>>) {
        self.patterns.retain(|expression, _| used.contains(expression));
    }

    /// Whether an expression matches an existing topic.
    pub fn has_pattern_for(&self, topic: &ClientName) -> bool {
        self.patterns
            .values()
            .flat_map(|pattern| &pattern.topics)
            .any(|matched| matched.name == *topic)
    }

    /// Partitions with the topic ids that a member sees: those of the names under which it subscribes.
    pub fn as_named_by(
        &self,
        member: &ConsumerMember,
        partitions: &BTreeSet<PartitionId>,
    ) -> BTreeSet<PartitionId> {
        let pattern = member.subscription.regex.as_ref().and_then(|regex| self.patterns.get(regex));
        let is_subscribed = |topic: &ClientTopic| {
            let name = topic.name.as_str();
            let is_matched = || {
                pattern.is_some_and(|pattern| {
                    pattern.topics.iter().any(|matched| matched.name == topic.name)
                })
            };
            (member.subscription.topics.contains(name) || is_matched())
                && member.viewer.as_ref().is_none_or(|viewer| self.catalog.is_visible(viewer, name))
        };
        let id_of = |id: TopicId| {
            let names = self.catalog.names_of(id);
            names
                .iter()
                .find(|topic| is_subscribed(topic))
                .or(names.first())
                .map_or(id, ClientTopic::client_id)
        };
        let mut ids = BTreeMap::new();
        let named = partitions.iter().map(|partition| {
            let topic = *ids.entry(partition.topic).or_insert_with(|| id_of(partition.topic));
            PartitionId { topic, ..*partition }
        });
        named.collect()
    }

    /// Whether any topic of the cluster has an alias.
    pub fn has_aliases(&self) -> bool {
        self.catalog.catalog.aliases().is_some()
    }

    /// Looks at the topics of the cluster.
    pub fn look(&mut self, now: Instant) {
        let revision = self.revision();
        if self.seen.is_none_or(|(seen, _)| seen != revision) {
            self.match_all();
        }
        self.seen = Some((revision, now));
    }

    /// Computes the topics that each member sees of its expression.
    pub fn show(&mut self, members: &Consumers) {
        if self.patterns.is_empty() {
            return;
        }
        let viewers = members.iter().filter_map(|member| member.viewer.as_ref());
        let clients = viewers.map(|viewer| &viewer.client).collect();
        self.patterns.values_mut().for_each(|pattern| pattern.retain_clients(&clients));
        let assumed = self.authorizer.as_ref().map(|_| {
            let assigned = members.iter().flat_map(|member| &member.target);
            assigned.map(|partition| partition.topic).collect()
        });
        for member in members.iter() {
            let regex = member.subscription.regex.as_ref();
            if let Some(pattern) = regex.and_then(|regex| self.patterns.get_mut(regex)) {
                pattern.show(&self.catalog, member.viewer.as_ref(), assumed.as_ref());
            }
        }
    }

    /// Whether a member sees the topics that the last assignment assumed for it.
    pub fn is_as_assumed(
        &mut self,
        subscription: &ConsumerSubscription,
        viewer: &TopicViewer,
    ) -> bool {
        let pattern = subscription.regex.as_ref().and_then(|regex| self.patterns.get_mut(regex));
        subscription.topics.iter().all(|name| self.catalog.is_visible(viewer, name))
            && pattern.is_none_or(|pattern| {
                pattern.show(&self.catalog, Some(viewer), None);
                pattern.visible_to(Some(viewer)) == pattern.visible_to(None)
            })
    }

    /// The topics that a member sees of its expression, after [`Subscriptions::show`].
    pub fn visible(&self, regex: &str, viewer: Option<&TopicViewer>) -> Option<&VisibleTopics> {
        self.patterns.get(regex)?.visible_to(viewer)
    }

    /// The topics that members see of their expressions, with the sets in the order of [`SubscribedTopics::matched`].
    /// [`Subscriptions::named_topics`] adds the others.
    pub fn matched_topics(&self) -> (SubscribedTopics, Vec<&VisibleTopics>) {
        let (mut topics, mut places) = (SubscribedTopics::default(), Vec::new());
        for pattern in self.patterns.values() {
            for visible in pattern.all_visible() {
                if place_of(&places, visible).is_none() {
                    places.push(visible);
                    let shown = pattern.topics.iter().filter(|topic| visible.contains(&topic.id));
                    let ids: BTreeSet<TopicId> = shown.map(|topic| topics.add(topic)).collect();
                    topics.matched.push(ids);
                }
            }
        }
        (topics, places)
    }

    /// The existing topics that a subscription names and its member sees. `known` collects those of the whole group.
    pub fn named_topics(
        &self,
        subscription: &ConsumerSubscription,
        viewer: Option<&TopicViewer>,
        known: &mut SubscribedTopics,
    ) -> BTreeSet<TopicId> {
        let mut topics = BTreeSet::new();
        for name in subscription
            .topics
            .iter()
            .filter(|name| viewer.is_none_or(|viewer| self.catalog.is_visible(viewer, name)))
        {
            let topic = match known.named.get(name) {
                Some(topic) => *topic,
                None => {
                    let topic = self.catalog.topic(name);
                    known.named.insert(name.clone(), topic.as_ref().map(|topic| topic.id));
                    topic.map(|topic| known.add(&topic))
                }
            };
            topics.extend(topic);
        }
        topics
    }
}

impl SubscribedTopics {
    fn add(&mut self, topic: &TopicInfo) -> TopicId {
        self.partitions.insert(topic.id, topic.partitions);
        topic.id
    }
}

/// The place of a member's topics in [`SubscribedTopics::matched`].
pub(super) fn place_of(places: &[&VisibleTopics], visible: &VisibleTopics) -> Option<usize> {
    places.iter().position(|known| Arc::ptr_eq(known, visible))
}

fn matching(expression: &str, topics: &[ClientTopic]) -> Result<Vec<ClientTopic>, InvalidPattern> {
    let mut pattern = NamePattern::new(expression, Alphabet::Ascii)?;
    let mut found = Vec::new();
    for topic in topics {
        if pattern.matches(topic.name.as_str())? {
            found.push(topic.clone());
        }
    }
    Ok(found)
}
