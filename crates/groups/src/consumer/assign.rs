//! The group's assignment: which partitions each member gets.

use tokio::time::Instant;
use tracing::info;

use super::assignor::{Assignor, Subscriber};
use super::group::ConsumerGroup;
use super::members::ConsumerMember;
use super::subscriptions::{SubscribedTopics, place_of};
use crate::budget::NO_CLIENT;
use crate::limits::LARGE_ASSIGNMENT_PARTITIONS;
use crate::sizes;

impl ConsumerGroup {
    /// Computes the assignment from the present members and topics. The epoch moves if it is another one
    /// than before. A group that is about to become a classic one leaves that to its next leader.
    pub(super) fn assign(&mut self, now: Instant) {
        if self.becomes_classic() {
            return;
        }
        let patterns = self.members.iter().filter_map(|member| member.subscription.regex.clone());
        self.subscriptions.retain_patterns(&patterns.collect());
        self.subscriptions.look(now);
        self.subscriptions.show(&self.members);
        if !self.is_shared() {
            self.assignor = self.preferred_assignor();
        }
        let (subscribers, topics) = self.subscribers();
        let parts = self.assignor.assign(&subscribers, &topics);
        let mut is_changed = self.epoch == 0;
        let mut partitions = 0;
        for (member, part) in self.members.iter_mut().zip(parts) {
            partitions += part.len();
            if member.target != part {
                member.target = part;
                is_changed = true;
            }
        }
        let charge = self.budget.charge(NO_CLIENT, sizes::consumer_partitions(partitions));
        self.assignment_charge = Some(charge);
        self.assigned_partitions = partitions;
        if is_changed {
            // Members still reach their targets when the number has no room left.
            self.epoch = self.epoch.saturating_add(1);
            self.changes.add();
            info!(
                group = %self.id, epoch = self.epoch, members = self.members.len(), partitions,
                assignor = self.assignor.name(), "a consumer group has a new assignment"
            );
        }
    }

    /// Whether the next assignment may take long.
    pub fn is_costly(&self) -> bool {
        self.subscriptions.has_patterns() || self.assigned_partitions >= LARGE_ASSIGNMENT_PARTITIONS
    }

    /// The members as an assignor sees them, with their topics.
    pub(super) fn subscribers(&self) -> (Vec<Subscriber<'_>>, SubscribedTopics) {
        let (mut topics, places) = self.subscriptions.matched_topics();
        let mut subscribers = Vec::with_capacity(self.members.len());
        for ConsumerMember { id, instance_id, subscription, target, viewer, .. } in
            self.members.iter()
        {
            let (regex, viewer) = (subscription.regex.as_deref(), viewer.as_ref());
            let visible = regex.and_then(|regex| self.subscriptions.visible(regex, viewer));
            subscribers.push(Subscriber {
                name: instance_id.as_deref().unwrap_or(id),
                expression: visible.and_then(|visible| place_of(&places, visible)),
                named: self.subscriptions.named_topics(subscription, viewer, &mut topics),
                current: target,
            });
        }
        (subscribers, topics)
    }

    /// The assignor that most members name. With equal votes the first in [`Assignor::ALL`].
    fn preferred_assignor(&self) -> Assignor {
        let votes = |assignor: Assignor| {
            self.members.iter().filter(|member| member.assignor == Some(assignor)).count()
        };
        let by_votes = Assignor::ALL.into_iter().rev().max_by_key(|assignor| votes(*assignor));
        by_votes.unwrap_or_default()
    }
}
