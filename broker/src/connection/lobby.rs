//! The connections that have not authenticated.
//!
//! They cannot crowd out others. When a place is needed, the address with the most of them loses its oldest. Refusing
//! the newest instead would let a stranger with silent connections lock everybody out.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_model::ClientKey;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::Instant;

use super::login_limits as limits;

/// The connections of all listeners that have not authenticated. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Lobby(Arc<Mutex<LobbyPlaces>>);

#[derive(Default)]
struct LobbyPlaces {
    /// The connections by their number. Dropping the sender evicts one.
    by_address: BTreeMap<ClientKey, BTreeMap<u64, watch::Sender<()>>>,
    /// The addresses by their number of connections, then by the age of their oldest.
    ranking: BTreeSet<(usize, Reverse<u64>, ClientKey)>,
    used: usize,
    entered: u64,
}

/// A place in the lobby, until it is dropped.
pub(crate) struct LobbyTicket {
    lobby: Lobby,
    address: ClientKey,
    number: u64,
    eviction: watch::Receiver<()>,
    /// The end of the time for the login.
    pub(super) deadline: Instant,
}

impl Lobby {
    /// Admits a new connection.
    pub fn enter(&self, address: ClientKey) -> LobbyTicket {
        if self.places().used >= limits::LOBBY_PLACES {
            self.evict(None);
        }
        let (sender, eviction) = watch::channel(());
        let mut places = self.places();
        places.entered += 1;
        let number = places.entered;
        places.change(address, |connections| connections.insert(number, sender));
        let deadline = Instant::now() + limits::LOGIN_TIME_MAX;
        LobbyTicket { lobby: self.clone(), address, number, eviction, deadline }
    }

    /// Ends the oldest connection of an address, or of the address with the most. Returns whether there is one.
    pub fn evict(&self, address: Option<ClientKey>) -> bool {
        let mut places = self.places();
        let address = address.or_else(|| places.ranking.last().map(|(_, _, address)| *address));
        address.and_then(|address| places.change(address, BTreeMap::pop_first)).is_some()
    }

    fn places(&self) -> MutexGuard<'_, LobbyPlaces> {
        self.0.lock()
    }
}

impl LobbyPlaces {
    /// Changes the connections of an address, and keeps the ranking and the count.
    fn change<T>(
        &mut self,
        address: ClientKey,
        change: impl FnOnce(&mut BTreeMap<u64, watch::Sender<()>>) -> T,
    ) -> T {
        let mut connections = self.by_address.remove(&address).unwrap_or_default();
        if let Some(&oldest) = connections.keys().next() {
            self.ranking.remove(&(connections.len(), Reverse(oldest), address));
        }
        self.used -= connections.len();
        let result = change(&mut connections);
        self.used += connections.len();
        if let Some(&oldest) = connections.keys().next() {
            self.ranking.insert((connections.len(), Reverse(oldest), address));
            self.by_address.insert(address, connections);
        }
        debug_assert_eq!(self.ranking.len(), self.by_address.len());
        result
    }
}

impl LobbyTicket {
    /// Waits until the connection must give up its place.
    pub async fn evicted(&self) {
        // Nothing is ever sent.
        let _ = self.eviction.clone().changed().await;
    }
}

impl Drop for LobbyTicket {
    fn drop(&mut self) {
        self.lobby.places().change(self.address, |connections| connections.remove(&self.number));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn address(last: u8) -> ClientKey {
        ClientKey::of_address([192, 0, 2, last].into())
    }

    fn is_evicted(ticket: &LobbyTicket) -> bool {
        ticket.eviction.clone().has_changed().is_err()
    }

    #[tokio::test]
    async fn a_flood_evicts_its_own_oldest_connections() {
        let lobby = Lobby::default();
        let other = lobby.enter(address(1));
        let flood: Vec<_> = (0..=limits::LOBBY_PLACES).map(|_| lobby.enter(address(2))).collect();
        assert!(flood[0].evicted().now_or_never().is_some());
        assert!(is_evicted(&flood[1]) && !is_evicted(&flood[2]) && !is_evicted(&other));
        assert!(!lobby.evict(Some(address(3))));
        assert!(lobby.evict(Some(address(1))) && is_evicted(&other));
        drop(flood);
        assert!(!lobby.evict(None));
        assert_eq!(lobby.places().used, 0);
    }
}
