//! Asks the leader of the control plane, wherever it is: for a controller that joins or catches up, and for
//! the operator's commands.

use std::collections::VecDeque;

use ottla_model::HostPort;
use ottla_rpc::{Method, Peers};

use super::envelope::{open_reply, seal_request};
use super::messages::{QuorumReply, QuorumRequest};
use super::{QUORUM_DEADLINE, QUORUM_REDIRECTS_MAX};

/// Asks one controller after the other until the leader has answered, and follows those that name it.
///
/// # Errors
/// When no leader was found, with the last reason. An order may have been executed then.
pub async fn ask_leader(
    peers: &Peers,
    controllers: impl IntoIterator<Item = HostPort>,
    request: &QuorumRequest,
) -> Result<QuorumReply, String> {
    let mut controllers: VecDeque<HostPort> = controllers.into_iter().collect();
    let mut redirects = 0;
    let mut last = "no controller is known".to_owned();
    while let Some(address) = controllers.pop_front() {
        // Any controller may answer: only the leader does more than name another.
        let message = seal_request(0, |out| request.encode(out));
        let reply = peers.call(&address, Method::Quorum, message, QUORUM_DEADLINE).await;
        let reply = reply.map_err(|error| error.to_string());
        match reply.and_then(|reply| {
            open_reply(&reply, QuorumReply::decode).map_err(|error| error.to_string())
        }) {
            Ok(QuorumReply::NotLeader(leader)) => {
                peers.doubt(&address);
                last = format!("{address} is not the leader, and knows no reachable leader");
                let leader = leader.and_then(|leader| leader.parse::<HostPort>().ok());
                if let Some(leader) = leader.filter(|_| redirects < QUORUM_REDIRECTS_MAX) {
                    redirects += 1;
                    controllers.retain(|other| *other != leader);
                    controllers.push_front(leader);
                }
            }
            Ok(reply) => return Ok(reply),
            Err(reason) => last = reason,
        }
    }
    Err(last)
}
