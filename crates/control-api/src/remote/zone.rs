//! The controller in this node's zone. Inline records that are read there cross no zone.

use std::convert::Infallible;

use futures_util::future::join_all;
use ottla_model::HostPort;
use ottla_rpc::Peers;

use super::controllers::KnownControllers;
use super::limits::{NEAR_SEARCH_INTERVAL, OPEN_TIMEOUT};

/// Asks the controllers for their zones at intervals, and notes those in this node's. A node without a zone has none.
pub(super) async fn find_near_controllers(
    peers: Peers,
    controllers: KnownControllers,
) -> Infallible {
    loop {
        let all = controllers.all();
        if all.len() > 1 && !peers.local().zone().is_empty() {
            let near = join_all(all.into_iter().map(|address| if_near(&peers, address))).await;
            controllers.set_near(near.into_iter().flatten().collect());
        }
        ottla_env::delay(NEAR_SEARCH_INTERVAL).await;
    }
}

async fn if_near(peers: &Peers, address: HostPort) -> Option<HostPort> {
    let node = peers.identify(&address, OPEN_TIMEOUT).await.ok()?;
    (node.zone == peers.local().zone()).then_some(address)
}
