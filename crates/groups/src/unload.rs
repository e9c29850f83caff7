//! The loaded groups that can leave memory, the longest idle first.

use std::collections::BTreeSet;

use ottla_model::{ClientKey, GroupId};
use tokio::time::Instant;

use super::limits::UNLOAD_TRIES_MAX;

/// Groups without members and requests, in the order in which they became idle: all of them, and
/// those of each client address that is charged.
#[derive(Debug, Default)]
pub(super) struct IdleGroups {
    all: BTreeSet<(Instant, GroupId)>,
    by_client: BTreeSet<(ClientKey, Instant, GroupId)>,
}

impl IdleGroups {
    pub fn insert(&mut self, since: Instant, client: ClientKey, group: &GroupId) {
        self.all.insert((since, group.clone()));
        self.by_client.insert((client, since, group.clone()));
    }

    pub fn remove(&mut self, since: Instant, client: ClientKey, group: &GroupId) {
        self.all.remove(&(since, group.clone()));
        self.by_client.remove(&(client, since, group.clone()));
    }

    /// The first candidates to unload.
    pub fn longest_idle(&self) -> impl Iterator<Item = &GroupId> {
        self.all.iter().take(UNLOAD_TRIES_MAX).map(|(_, group)| group)
    }

    /// The first candidates of one client.
    pub fn longest_idle_of(&self, client: ClientKey) -> impl Iterator<Item = &GroupId> {
        // No group is idle for longer than the first of all, and no id is less than the empty one.
        let earliest = self.all.first().map(|(since, _)| (client, *since, GroupId::from("")));
        let from = earliest.map(|earliest| self.by_client.range(earliest..));
        let of_client = from.into_iter().flatten().take_while(move |(of, ..)| *of == client);
        of_client.take(UNLOAD_TRIES_MAX).map(|(.., group)| group)
    }
}
