//! The members of the Raft group.

use openraft::async_runtime::watch::WatchReceiver;
use ottla_model::{HostPort, MemberAddress};

use super::Raft;

/// The addresses of all members that a node knows, itself among them.
pub fn member_addresses(raft: &Raft) -> Vec<HostPort> {
    let metrics = raft.server_metrics();
    let server = metrics.borrow_watched();
    let members = server.membership_config.nodes();
    let members = members.filter_map(|(_, node)| node.addr.parse::<MemberAddress>().ok());
    members.map(|member| member.address).collect()
}
