//! A node under load, and the checks after the load.

use anyhow::Result;
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::clients::{CALM, Clients};
use ottla_tests::real_clients::DeliverySummary;

use super::node::FaultyNode;

/// A node in this process under load.
pub struct Round {
    scratch: Scratch,
    pub node: FaultyNode,
    pub clients: Clients,
}

impl Round {
    /// Starts a round without settings of its own, on a store that does not charge.
    pub async fn start(name: &str) -> Result<Self> {
        Self::start_with(name, false, &[]).await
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
        delay(CALM).await;
        let report = clients.finish(&scratch).await?;
        node.wait_until_idle().await?;
        Ok(FinishedRound { scratch, node, report })
    }
}

/// A node at rest, everything checked.
pub struct FinishedRound {
    scratch: Scratch,
    pub node: FaultyNode,
    pub report: DeliverySummary,
}

impl FinishedRound {
    pub async fn close(mut self) -> Result<()> {
        self.node.stop().await?;
        self.scratch.done();
        Ok(())
    }
}
