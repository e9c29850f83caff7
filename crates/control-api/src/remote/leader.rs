//! Which controller leads, as far as a client knows.

use ottla_model::HostPort;
use parking_lot::Mutex;

use super::controllers::KnownControllers;
use crate::CallError;

/// A controller as a client reaches it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ControllerRoute {
    /// In this process.
    Local,
    /// At an address.
    Remote(HostPort),
}

/// The present guess, and where to look for a better one.
#[derive(Debug)]
pub(super) struct LeaderGuess {
    /// The address of the controller in this process.
    local: Option<HostPort>,
    controllers: KnownControllers,
    present: Mutex<ControllerRoute>,
}

impl LeaderGuess {
    /// Begins with the controller in this process, or the first known one.
    ///
    /// # Panics
    /// Without any controller.
    pub fn new(local: Option<HostPort>, controllers: KnownControllers) -> Self {
        let candidates = candidates(local.as_ref(), &controllers);
        let first = candidates.first().expect("a cluster has a controller").clone();
        Self { local, controllers, present: Mutex::new(first) }
    }

    pub fn present(&self) -> ControllerRoute {
        self.present.lock().clone()
    }

    /// How many controllers there are to ask.
    pub fn candidates(&self) -> usize {
        candidates(self.local.as_ref(), &self.controllers).len()
    }

    /// All controllers but one.
    pub fn others(&self, than: &ControllerRoute) -> Vec<ControllerRoute> {
        let mut others = candidates(self.local.as_ref(), &self.controllers);
        others.retain(|other| other != than);
        others
    }

    /// A controller has answered as the leader.
    pub fn found(&self, leader: ControllerRoute) {
        *self.present.lock() = leader;
    }

    /// `asked` does not lead, or does not answer. Does nothing when the guess has changed since it was asked.
    pub fn was_wrong(&self, asked: &ControllerRoute, error: &CallError) {
        let mut present = self.present.lock();
        if *present != *asked {
            return;
        }
        let known = match error {
            CallError::NotLeader { leader: Some(leader) } => leader.parse().ok(),
            _ => None,
        };
        let known = known.map(|address| match Some(&address) == self.local.as_ref() {
            true => ControllerRoute::Local,
            false => ControllerRoute::Remote(address),
        });
        *present = known.filter(|leader| leader != asked).unwrap_or_else(|| self.next(asked));
    }

    fn next(&self, asked: &ControllerRoute) -> ControllerRoute {
        let candidates = candidates(self.local.as_ref(), &self.controllers);
        let place = candidates.iter().position(|candidate| candidate == asked);
        // The leader that was named is not always among them: members change.
        let next = place.map_or(0, |place| (place + 1) % candidates.len());
        candidates[next].clone()
    }
}

/// All controllers to ask, the local one first.
fn candidates(local: Option<&HostPort>, controllers: &KnownControllers) -> Vec<ControllerRoute> {
    let others = controllers.all().into_iter().filter(|address| Some(address) != local);
    let others = others.map(ControllerRoute::Remote);
    local.map(|_| ControllerRoute::Local).into_iter().chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> HostPort {
        HostPort::new("c", port)
    }

    fn not_leader(leader: Option<&str>) -> CallError {
        CallError::NotLeader { leader: leader.map(str::to_owned) }
    }

    #[test]
    fn the_guess_follows_the_named_leader_and_else_the_list() {
        let remote = |port| ControllerRoute::Remote(address(port));
        let listed = KnownControllers::new([address(1), address(2), address(3)]);
        let guess = LeaderGuess::new(Some(address(2)), listed);
        let steps = [
            (ControllerRoute::Local, not_leader(Some("c:3"))),
            (remote(3), CallError::Unavailable("no connection".to_owned())),
            (ControllerRoute::Local, not_leader(None)),
            (remote(1), not_leader(Some("c:4"))),
            // Not in the list.
            (remote(4), not_leader(Some("c:4"))),
            (ControllerRoute::Local, not_leader(Some("c:1"))),
            (remote(1), not_leader(Some("c:2"))),
        ];
        for (asked, error) in steps {
            assert_eq!(guess.present(), asked);
            guess.was_wrong(&asked, &error);
            // The second report of the same error comes too late.
            let corrected = guess.present();
            guess.was_wrong(&asked, &error);
            assert_eq!(guess.present(), corrected);
        }
        assert_eq!(guess.present(), ControllerRoute::Local);
    }
}
