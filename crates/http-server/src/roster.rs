//! The open connections of a listener, by address, and the choice of one to close at the limit.
//!
//! One address may use all connections, as a load balancer does. At the limit the address with the most gives way, so
//! none can keep the others out.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::ClientKey;
use tokio::task::AbortHandle;

use crate::activity::ConnectionActivity;

/// The identity of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RosterKey {
    pub address: ClientKey,
    /// Grows with every connection.
    pub number: u64,
}

pub(crate) struct RosterEntry {
    pub activity: Arc<ConnectionActivity>,
    pub task: AbortHandle,
}

/// The connections of one address, by number.
type AddressConnections = BTreeMap<u64, RosterEntry>;

#[derive(Default)]
pub(crate) struct ConnectionRoster(BTreeMap<ClientKey, AddressConnections>);

impl ConnectionRoster {
    pub fn insert(&mut self, key: RosterKey, entry: RosterEntry) {
        self.0.entry(key.address).or_default().insert(key.number, entry);
    }

    pub fn remove(&mut self, key: RosterKey) -> Option<RosterEntry> {
        let connections = self.0.get_mut(&key.address)?;
        let entry = connections.remove(&key.number);
        if connections.is_empty() {
            self.0.remove(&key.address);
        }
        entry
    }

    pub fn retain(&mut self, mut stays: impl FnMut(&RosterEntry) -> bool) {
        self.0.retain(|_, connections| {
            connections.retain(|_, entry| stays(entry));
            !connections.is_empty()
        });
    }

    pub fn entries(&self) -> impl Iterator<Item = &RosterEntry> {
        self.0.values().flat_map(BTreeMap::values)
    }

    /// The connection that gives way to a new one. A request is cut only for an address with fewer connections.
    pub fn displaced_by(&self, address: ClientKey) -> Option<RosterKey> {
        let largest = self.0.iter().max_by_key(|(_, connections)| connections.len())?;
        let own_count = self.0.get(&address).map_or(0, BTreeMap::len);
        let newest_of_largest = || {
            let (address, connections) = largest;
            let (number, _) = connections.last_key_value()?;
            let key = RosterKey { address: *address, number: *number };
            (connections.len() > own_count + 1).then_some(key)
        };
        let no_smaller = self.0.iter().filter(|(_, connections)| connections.len() >= own_count);
        longest_unused([largest]).or_else(newest_of_largest).or_else(|| longest_unused(no_smaller))
    }
}

fn longest_unused<'a>(
    addresses: impl IntoIterator<Item = (&'a ClientKey, &'a AddressConnections)>,
) -> Option<RosterKey> {
    let unused = addresses.into_iter().flat_map(|(&address, connections)| {
        connections.iter().filter_map(move |(&number, entry)| {
            Some((entry.activity.unused_since()?, RosterKey { address, number }))
        })
    });
    unused.min_by_key(|(since, _)| *since).map(|(_, key)| key)
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_address_with_the_most_connections_gives_way() {
        let [greedy, modest, new] =
            [1, 2, 3].map(|last| ClientKey::of_address([10, 0, 0, last].into()));
        let mut roster = ConnectionRoster::default();
        let mut tasks = JoinSet::new();
        let mut requests = BTreeMap::new();
        for (number, address) in (0..).zip([modest, greedy, greedy, greedy]) {
            let activity = ConnectionActivity::new();
            requests.insert(number, activity.begin_request());
            let entry = RosterEntry { activity, task: tasks.spawn(pending::<()>()) };
            roster.insert(RosterKey { address, number }, entry);
        }
        let displaced = |address| roster.displaced_by(address).map(|key| key.number);
        assert_eq!(displaced(greedy), None);
        assert_eq!(displaced(new), Some(3));
        requests.remove(&0);
        assert_eq!(displaced(greedy), None);
        requests.remove(&2);
        assert_eq!(displaced(greedy), Some(2));
        assert_eq!(displaced(new), Some(2));
    }
}
