//! A node under load, and the checks after the load.

use anyhow::Result;
use ottla_tests::clients::Clients;
use ottla_tests::{Route, Scratch};

use super::node::{FaultyNode, objects_only};

/// A node in this process under load.
pub struct Round {
    scratch: Scratch,
    pub node: FaultyNode,
    pub clients: Clients,
}

impl Round {
    /// Starts a round without settings of its own, on a store that does not charge.
    pub async fn start(name: &str) -> Result<Self> {
        Self::on_route(name, Route::Inline).await
    }

    /// The same on one route.
    pub async fn on_route(name: &str, route: Route) -> Result<Self> {
        let round = Self::start_with(name, false, route.settings()).await?;
        if route == Route::Inline {
            round.node.until_counted("ottla_produce_route_bytes_total", "inline", 1).await?;
        }
        Ok(round)
    }

    /// The same for a fault that concerns the uploads of brokers.
    pub async fn of_uploads(name: &str) -> Result<Self> {
        Self::start_with(name, false, &[objects_only("small batches must meet the fault")]).await
    }

    /// See [`FaultyNode::start`].
    pub async fn start_with(name: &str, charging: bool, settings: &[(&str, &str)]) -> Result<Self> {
        let scratch = Scratch::new(name)?;
        let node = FaultyNode::start(&scratch, charging, settings).await?;
        let clients = Clients::start(node.bootstrap()).await?;
        Ok(Self { scratch, node, clients })
    }

    /// Ends the faults and the load, and checks everything.
    pub async fn finish(self) -> Result<FinishedRound> {
        let Self { scratch, node, clients } = self;
        node.end_faults()?;
        clients.until_caught_up().await?;
        clients.finish(&scratch).await?;
        node.wait_until_idle().await?;
        Ok(FinishedRound { scratch, node })
    }
}

/// A node at rest, everything checked.
pub struct FinishedRound {
    scratch: Scratch,
    pub node: FaultyNode,
}

impl FinishedRound {
    pub async fn close(mut self) -> Result<()> {
        self.node.stop().await?;
        self.scratch.done();
        Ok(())
    }
}
