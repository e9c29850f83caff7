//! The addresses of the controllers, as far as this node knows them.
//!
//! The settings name controllers for the first contact. The members change later, so the leader names the present
//! ones with each renewal of a session. Listed ones are still tried, after these.

use std::sync::Arc;

use ottla_model::HostPort;
use parking_lot::Mutex;

/// See the module. Clones share the addresses.
#[derive(Clone, Debug)]
pub struct KnownControllers {
    listed: Arc<[HostPort]>,
    /// As the leader named them last.
    members: Arc<Mutex<Vec<HostPort>>>,
    /// Those in this node's zone.
    near: Arc<Mutex<Vec<HostPort>>>,
}

impl KnownControllers {
    /// The controllers in the settings.
    pub fn new(listed: impl IntoIterator<Item = HostPort>) -> Self {
        Self { listed: listed.into_iter().collect(), members: Arc::default(), near: Arc::default() }
    }

    /// All addresses, each once, the present members first.
    pub fn all(&self) -> Vec<HostPort> {
        let members = self.members.lock();
        let mut all: Vec<HostPort> = Vec::new();
        for address in members.iter().chain(&*self.listed) {
            if !all.contains(address) {
                all.push(address.clone());
            }
        }
        all
    }

    /// Those in this node's zone that have answered lately.
    pub(super) fn near(&self) -> Vec<HostPort> {
        self.near.lock().clone()
    }

    pub(super) fn set_near(&self, near: Vec<HostPort>) {
        *self.near.lock() = near;
    }

    /// The leader has named the members.
    pub(super) fn learn(&self, members: &[HostPort]) {
        let mut known = self.members.lock();
        if *known != members {
            tracing::debug!(?members, "the controllers have changed");
            *known = members.to_vec();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn present_members_are_tried_before_listed_ones() {
        let addresses = |ports: &[u16]| -> Vec<_> {
            ports.iter().map(|port| HostPort::new("c", *port)).collect()
        };
        let known = KnownControllers::new(addresses(&[1, 2, 3]));
        assert_eq!(known.all(), addresses(&[1, 2, 3]));
        known.learn(&addresses(&[3, 4, 5]));
        assert_eq!(known.clone().all(), addresses(&[3, 4, 5, 1, 2]));
        // A machine with a new disk is a member twice.
        known.learn(&addresses(&[4, 5, 4, 6]));
        assert_eq!(known.all(), addresses(&[4, 5, 6, 1, 2, 3]));
    }
}
