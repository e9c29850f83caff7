//! The way to the RPC port for a command without a node's certificate: through an admin listener, as a super user.

use std::pin::Pin;
use std::sync::OnceLock;

use hyper_util::rt::TokioIo;
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_model::{HostPort, is_loopback};

use crate::{NodeStream, NodeTunnel};

/// See the module.
#[derive(Debug)]
pub struct AdminTunnel {
    admin: NodeClient,
    denial: OnceLock<Failure>,
}

impl AdminTunnel {
    /// A tunnel through this node.
    pub fn new(admin: NodeClient) -> Self {
        Self { admin, denial: OnceLock::new() }
    }

    /// The failure of a connection to the controllers, or the denial that has caused it.
    pub fn explain(&self, failure: Failure) -> Failure {
        self.denial.get().cloned().unwrap_or(failure)
    }

    async fn stream(&self, node: &HostPort) -> Result<Option<Box<dyn NodeStream>>, String> {
        match self.admin.tunnel(node).await {
            Ok(Some(stream)) => Ok(Some(Box::new(TokioIo::new(stream)))),
            Ok(None) if is_loopback(node) && !is_loopback(&self.admin.address) => {
                Err(only_on_its_machine(&self.admin).to_string())
            }
            Ok(None) => Ok(None),
            Err(failure) if failure.is_denied() => {
                Err(self.denial.get_or_init(|| failure).to_string())
            }
            Err(failure) => Err(failure.to_string()),
        }
    }
}

impl NodeTunnel for AdminTunnel {
    fn open<'a>(
        &'a self,
        node: &'a HostPort,
    ) -> Pin<Box<dyn Future<Output = Result<Option<Box<dyn NodeStream>>, String>> + Send + 'a>>
    {
        Box::pin(self.stream(node))
    }
}

/// The error about a remote node whose controllers have loopback addresses.
pub fn only_on_its_machine(node: &NodeClient) -> Failure {
    Failure::new(format!(
        "the controllers of {} listen only on their own machine: run this command there, with \
         --data-dir or a loopback address",
        node.address
    ))
}
