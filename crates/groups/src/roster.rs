//! The members of a group whose clients choose their member ids: a consumer group or a Streams group.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::error::GroupError;

/// The names of a member. They do not change while it is in a [`Roster`].
pub(super) trait RosterMember {
    fn id(&self) -> &Arc<str>;
    fn instance_id(&self) -> Option<&Arc<str>>;
}

/// Members by member id, and the static ones also by instance id.
#[derive(Debug)]
pub(super) struct Roster<M> {
    members: BTreeMap<Arc<str>, M>,
    /// Member id by instance id.
    static_members: BTreeMap<Arc<str>, Arc<str>>,
}

impl<M> Default for Roster<M> {
    fn default() -> Self {
        Self { members: BTreeMap::new(), static_members: BTreeMap::new() }
    }
}

impl<M: RosterMember> Roster<M> {
    pub fn len(&self) -> usize {
        self.members.len()
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn get(&self, id: &str) -> Option<&M> {
        self.members.get(id)
    }

    pub fn get_mut(&mut self, id: &str) -> Option<&mut M> {
        self.members.get_mut(id)
    }

    /// The members in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = &M> {
        self.members.values()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut M> {
        self.members.values_mut()
    }

    /// The member with an instance id.
    pub fn static_member(&self, instance_id: &str) -> Option<&M> {
        self.static_members.get(instance_id).and_then(|id| self.members.get(id))
    }

    /// The member that a request names.
    ///
    /// # Errors
    /// `FencedInstance` when its instance id belongs to another member, else `UnknownMember`.
    pub fn identify(&self, member_id: &str, instance_id: Option<&str>) -> Result<&M, GroupError> {
        let member = match instance_id {
            Some(instance_id) => self.static_member(instance_id),
            None => self.get(member_id),
        };
        match member {
            Some(member) if **member.id() == *member_id => Ok(member),
            Some(_) => Err(GroupError::FencedInstance),
            None => Err(GroupError::UnknownMember),
        }
    }

    /// Adds a member whose id is not in use.
    pub fn insert(&mut self, member: M) {
        if let Some(instance_id) = member.instance_id() {
            self.static_members.insert(instance_id.clone(), member.id().clone());
        }
        self.members.insert(member.id().clone(), member);
    }

    pub fn remove(&mut self, id: &str) -> Option<M> {
        let member = self.members.remove(id)?;
        if let Some(instance_id) = member.instance_id() {
            self.static_members.remove(instance_id);
        }
        Some(member)
    }
}
