//! The reasons why a running node ends by itself.

use ottla_service::BrokerEnd;

/// The part of a node that ended by itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeEnd {
    /// The broker. `Node::stop` can still decide its pending batches.
    #[error(transparent)]
    Broker(BrokerEnd),
    /// The controller. Its disk or its state is broken, and the process must end.
    #[error("the control plane failed: {0}")]
    Controller(String),
    /// Another task, by a defect. `Node::stop` still works.
    #[error("{0} failed; see the log above")]
    Task(&'static str),
}
