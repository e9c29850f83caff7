//! The members of a group, with the sums that decisions about all of them need.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::action::GroupAction;
use crate::budget::Charge;
use crate::request::RequestId;
use crate::response::{GroupResponse, JoinGroupError};

/// One member.
#[derive(Debug)]
pub(crate) struct Member {
    pub id: Arc<str>,
    pub instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub session_timeout: Duration,
    pub rebalance_timeout: Duration,
    /// The supported protocols with their metadata. Changed only by [`Members::update_protocols`],
    /// because [`Members`] counts them.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    pub assignment: Bytes,
    /// The memory of the member without its assignment.
    pub charge: Charge,
    /// Its waiting JoinGroup. Changed only through [`Members`], which counts them.
    pub join_request: Option<RequestId>,
    /// Its waiting SyncGroup.
    pub sync_request: Option<RequestId>,
    /// It has not received a generation yet, and so cannot send heartbeats.
    pub is_new: bool,
    /// The end of its session. `None`: the session ended while the member waited for a response of
    /// this coordinator, which is no silence; that response renews it.
    pub session_end: Option<Instant>,
}

/// A member id that a client received and has not joined with yet.
#[derive(Debug)]
pub(super) struct PendingMember {
    /// The time at which the id is forgotten.
    pub expires: Instant,
    /// The memory of the id.
    pub charge: Charge,
}

impl Member {
    /// Its metadata for a protocol; empty if it does not support the protocol.
    pub fn metadata(&self, protocol: Option<&str>) -> Bytes {
        let found = self.protocols.iter().find(|(name, _)| Some(&**name) == protocol);
        found.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }

    /// Whether the member waits for this coordinator, and so is alive. A new member may have lost
    /// its client long ago.
    pub fn awaits_response(&self) -> bool {
        !self.is_new && (self.join_request.is_some() || self.sync_request.is_some())
    }

    /// Starts its session anew.
    pub fn renew_session(&mut self, now: Instant) {
        self.session_end = Some(now + self.session_timeout);
    }

    /// Answers its waiting requests with an error.
    pub fn refuse_waiting_requests(
        &mut self,
        error: JoinGroupError,
        actions: &mut Vec<GroupAction>,
    ) {
        let sync_error = error.error;
        if let Some(request) = self.join_request.take() {
            actions.push(GroupAction::Respond(request, GroupResponse::JoinGroup(Err(error))));
        }
        if let Some(request) = self.sync_request.take() {
            actions.push(GroupAction::Respond(request, GroupResponse::SyncGroup(Err(sync_error))));
        }
    }
}

/// All members, by id. Every choice among members follows the order of their ids, and so is the
/// same on every broker.
#[derive(Debug, Default)]
pub(super) struct Members {
    members: BTreeMap<Arc<str>, Member>,
    /// Member id by instance id.
    static_members: BTreeMap<Arc<str>, Arc<str>>,
    /// The number of members that support a protocol, by its name.
    supported_protocols: BTreeMap<Arc<str>, usize>,
    /// Members with a waiting JoinGroup.
    awaiting_join: usize,
    /// Bytes of all members as they are stored, without assignments.
    stored_bytes: usize,
}

impl Members {
    pub fn len(&self) -> usize {
        self.members.len()
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn get(&self, id: &str) -> Option<&Member> {
        self.members.get(id)
    }

    /// To change a member's session, SyncGroup or assignment. Counted fields have functions.
    pub fn get_mut(&mut self, id: &str) -> Option<&mut Member> {
        self.members.get_mut(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Member> {
        self.members.values_mut()
    }

    /// The member id that an instance id belongs to.
    pub fn static_member(&self, instance_id: &str) -> Option<&Arc<str>> {
        self.static_members.get(instance_id)
    }

    /// The number of members with a waiting JoinGroup.
    pub fn awaiting_join(&self) -> usize {
        self.awaiting_join
    }

    /// Whether every member has a waiting JoinGroup.
    pub fn all_awaiting_join(&self) -> bool {
        self.awaiting_join == self.members.len()
    }

    /// Bytes of all members as they are stored, without assignments.
    pub fn stored_bytes(&self) -> usize {
        self.stored_bytes
    }

    /// The longest rebalance timeout of the members.
    pub fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|m| m.rebalance_timeout).max().unwrap_or_default()
    }

    /// Whether every member supports one of the protocols. Without members that holds for each
    /// protocol (Kafka's `ClassicGroup.supportsProtocols`).
    pub fn support_any(&self, protocols: &[(Arc<str>, Bytes)]) -> bool {
        protocols.iter().any(|(name, _)| self.all_support(name))
    }

    fn all_support(&self, protocol: &Arc<str>) -> bool {
        self.supported_protocols.get(protocol).copied().unwrap_or(0) == self.members.len()
    }

    pub fn add(&mut self, member: Member) {
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member.id.clone());
        }
        self.count_protocols(&member.protocols, true);
        self.stored_bytes += member.size().stored();
        self.awaiting_join += usize::from(member.join_request.is_some());
        self.members.insert(member.id.clone(), member);
    }

    pub fn remove(&mut self, id: &str) -> Option<Member> {
        let member = self.members.remove(id)?;
        self.count_protocols(&member.protocols, false);
        self.stored_bytes -= member.size().stored();
        self.awaiting_join -= usize::from(member.join_request.is_some());
        if let Some(instance_id) = &member.instance_id {
            self.static_members.remove(instance_id);
        }
        Some(member)
    }

    /// Sets a member's waiting JoinGroup and returns the previous one.
    pub fn set_join_request(&mut self, id: &str, join: Option<RequestId>) -> Option<RequestId> {
        let member = self.members.get_mut(id)?;
        let previous = std::mem::replace(&mut member.join_request, join);
        self.awaiting_join -= usize::from(previous.is_some());
        self.awaiting_join += usize::from(join.is_some());
        previous
    }

    pub fn update_protocols(&mut self, id: &str, protocols: Vec<(Arc<str>, Bytes)>) {
        let Some(member) = self.members.get_mut(id) else { return };
        self.stored_bytes -= member.size().stored();
        let previous = std::mem::replace(&mut member.protocols, protocols.clone());
        self.stored_bytes += member.size().stored();
        self.count_protocols(&previous, false);
        self.count_protocols(&protocols, true);
    }

    /// The protocol of the next generation; `None` without members.
    ///
    /// Each member votes for the first protocol in its list that all members support. Among
    /// protocols with equal votes the first by name wins.
    pub fn select_protocol(&self) -> Option<Arc<str>> {
        let mut votes: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
        for member in self.members.values() {
            let mut names = member.protocols.iter().map(|(name, _)| name);
            if let Some(name) = names.find(|name| self.all_support(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        let most = votes.values().copied().max()?;
        votes.into_iter().find(|(_, count)| *count == most).map(|(name, _)| name.clone())
    }

    /// Counts a member's protocols. A protocol that the client lists twice counts once.
    fn count_protocols(&mut self, protocols: &[(Arc<str>, Bytes)], added: bool) {
        let names: BTreeSet<_> = protocols.iter().map(|(name, _)| name).collect();
        for name in names {
            if added {
                *self.supported_protocols.entry(name.clone()).or_default() += 1;
            } else if let Some(count) = self.supported_protocols.get_mut(name) {
                *count -= 1;
                if *count == 0 {
                    self.supported_protocols.remove(name);
                }
            }
        }
    }
}
