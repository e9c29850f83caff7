//! The topics of one regular expression, and the part of them that each member may see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::names::ClientTopic;
use ottla_model::TopicId;

use crate::topic_catalog::{GroupTopics, TopicViewer, ViewingClient};

/// Topics that members may see. Members with the same topics share one.
pub(super) type VisibleTopics = Arc<BTreeSet<TopicId>>;

/// See the module.
pub(super) struct MatchedPattern {
    /// The topics that match the expression.
    pub topics: Vec<ClientTopic>,
    /// By client. `None` stands for the members without a [`TopicViewer`].
    visible: BTreeMap<Option<ViewingClient>, VisibleTopics>,
}

impl MatchedPattern {
    pub fn new(topics: Vec<ClientTopic>) -> Self {
        Self { topics, visible: BTreeMap::new() }
    }

    /// The topics of a member, if they are known.
    pub fn visible_to(&self, viewer: Option<&TopicViewer>) -> Option<&VisibleTopics> {
        self.visible.get(&viewer.map(|viewer| viewer.client.clone()))
    }

    /// The topics of all members. Each set may repeat.
    pub fn all_visible(&self) -> impl Iterator<Item = &VisibleTopics> {
        self.visible.values()
    }

    /// Computes the topics of a member unless they are known. One without a viewer sees those `assumed`, or all.
    pub fn show(
        &mut self,
        catalog: &GroupTopics,
        viewer: Option<&TopicViewer>,
        assumed: Option<&BTreeSet<TopicId>>,
    ) {
        if self.visible_to(viewer).is_some() {
            return;
        }
        let is_visible = |topic: &&ClientTopic| match viewer {
            Some(viewer) => catalog.is_visible(viewer, topic.name.as_str()),
            None => assumed.is_none_or(|assumed| assumed.contains(&topic.id)),
        };
        let ids: BTreeSet<_> = self.topics.iter().filter(is_visible).map(|one| one.id).collect();
        let same = self.visible.values().find(|known| ***known == ids).cloned();
        let client = viewer.map(|viewer| viewer.client.clone());
        self.visible.insert(client, same.unwrap_or_else(|| Arc::new(ids)));
    }

    /// Forgets the topics of all members but those of these clients.
    pub fn retain_clients(&mut self, clients: &BTreeSet<&ViewingClient>) {
        self.visible.retain(|client, _| client.as_ref().is_some_and(|one| clients.contains(one)));
    }
}
