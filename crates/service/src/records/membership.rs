//! The membership in a consumer group, for a front end that keeps positions and reads records by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_format::command::GroupKind;
use ottla_model::{ClientName, PartitionId};
use tokio::time::Instant;

use super::member::LocalMember;
use crate::service::{Caller, CommitAuthor, Service, ServiceError};

/// A member of a consumer group (KIP-848). Its partitions change only in [`Self::keep_up`].
pub struct GroupMembership(LocalMember);

impl GroupMembership {
    /// A member that has not joined yet. It replaces an earlier member with its id, and gets its partitions.
    pub fn new(service: &Service, caller: Caller, group: &str, member_id: &str) -> Self {
        let mut member = LocalMember::new(service, caller, GroupKind::Consumer, group, &[]);
        member.identity.member_id = member_id.into();
        Self(member)
    }

    /// Replaces its subscription with the next heartbeat. An empty pattern is none.
    pub fn subscribe(&mut self, topics: &[String], pattern: &str) {
        self.0.topics = topics.iter().map(|topic| Arc::from(topic.as_str())).collect();
        self.0.pattern = Some(pattern.into());
        self.hurry();
    }

    /// Continues with the present login of its user.
    pub fn set_caller(&mut self, caller: Caller) {
        self.0.caller = caller;
    }

    /// Makes a heartbeat due.
    pub fn hurry(&mut self) {
        self.0.next_heartbeat = Instant::now();
    }

    /// The time at which the next heartbeat is due.
    pub fn next_heartbeat(&self) -> Instant {
        self.0.next_heartbeat
    }

    /// Sends a heartbeat if one is due, and takes the assignment. It keeps the `held` partitions even if they are revoked,
    /// and their next owner waits for them. A member that is fenced loses all, and joins again.
    ///
    /// # Errors
    /// Without a right, or for a subscription that the coordinator refuses.
    pub async fn keep_up(&mut self, held: BTreeSet<PartitionId>) -> Result<(), ServiceError> {
        self.0.held = held;
        self.0.keep_up().await
    }

    /// Whether the coordinator has accepted it.
    pub fn has_joined(&self) -> bool {
        self.0.identity.epoch > 0
    }

    /// Whether it holds a revoked partition.
    pub fn holds_revoked(&self) -> bool {
        self.0.holds_revoked()
    }

    /// Its partitions, each with the name of its topic.
    pub fn assigned(&self) -> &BTreeMap<PartitionId, ClientName> {
        &self.0.assigned
    }

    /// The sender of its commits.
    pub fn commit_author(&self) -> CommitAuthor {
        CommitAuthor {
            member_id: Arc::clone(&self.0.identity.member_id),
            instance_id: None,
            generation: self.0.identity.epoch,
            supports_group_id_not_found: true,
            transaction: None,
        }
    }

    /// Leaves the group.
    ///
    /// # Errors
    /// When the coordinator does not answer. Its partitions then wait for the end of its session.
    pub async fn leave(mut self) -> Result<(), ServiceError> {
        self.0.leave().await
    }
}
