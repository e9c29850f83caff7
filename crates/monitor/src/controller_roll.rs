//! The controllers that do not answer, for errors about a missing leader.

use futures_util::future::join_all;
use ottla_control_api::remote::KnownControllers;
use ottla_rpc::Peers;

use crate::limits::ROLL_CALL_TIME_MAX;

/// The controllers, and the way to them. It needs neither a leader nor a started node.
#[derive(Clone)]
pub struct ControllerRoll {
    /// The way to the controllers.
    pub peers: Peers,
    /// Their addresses.
    pub controllers: KnownControllers,
}

impl ControllerRoll {
    /// Calls all controllers at once, and names the silent ones in a clause. `None`: all answer.
    pub async fn silent(&self) -> Option<String> {
        let all = self.controllers.all();
        let calls = all.iter().map(|address| self.peers.identify(address, ROLL_CALL_TIME_MAX));
        let answers = all.iter().zip(join_all(calls).await);
        let silent: Vec<String> =
            answers.filter(|(_, answer)| answer.is_err()).map(|(at, _)| at.to_string()).collect();
        let (count, known) = (silent.len(), all.len());
        (count > 0)
            .then(|| format!("{count} of {known} controllers do not answer: {}", silent.join(", ")))
    }

    /// Explains a call that found no leader, for `reason`.
    pub(crate) async fn explain(&self, reason: String) -> String {
        match self.silent().await {
            Some(silent) => {
                format!("no leader answers, and {silent}; start them, or repair the network")
            }
            None => reason,
        }
    }
}
