//! Calls between the nodes of a cluster: gRPC over the sockets of [`ottla_env::net`].
//!
//! [`Peers`] calls other nodes; [`RpcServer`] answers them with the services that a node offers. Messages are
//! bytes in the encodings of their owners. No type of tonic or hyper leaves this crate, and it has no clock,
//! randomness or socket but those of `ottla_env`, so it runs unchanged in a simulated world.
//!
//! # Contract
//!
//! * **A failed call says what is known** ([`RpcError`]): it was certainly not handled, its outcome is unknown,
//!   or repeating it is of no use. Nothing here repeats a call.
//! * **With [`NodeTls`], only nodes connect.** Both sides prove a node's certificate before anything else.
//! * **Identity first.** Both nodes of a connection say their node id, cluster and version before any other
//!   call. Nodes of different clusters refuse each other. A node without a cluster asks and answers
//!   [`Method::Bootstrap`] alone, until [`LocalNode::join`].
//! * **An address is not a node.** Another node can get the address of one that is gone, and a name can lead
//!   to the wrong node for a while. A caller names the node that it [expects](Peers::expecting). If another one
//!   answers, the connection closes before any call, and the next attempt resolves the name again.
//! * **A useless connection is replaced.** Calls that any controller may answer name no node. Their connection is
//!   opened again when its peer is not the [listed one](Peers::list_controllers), refuses a call, or is
//!   [doubted](Peers::doubt).
//! * **One slow peer delays nobody else.** Each peer has connections of its own, one per service: blocks and
//!   events never delay a heartbeat. They open when needed and close when idle. A peer that answers no ping
//!   for seconds loses its connections, and with them all calls in flight.
//! * **Order.** The messages of one stream keep their order, in both directions. Calls have none.
//! * **Cancellation.** A caller that drops a call or stream cancels it. The handler is then dropped at its next
//!   wait, so handlers hand over work that must be finished.

mod caller_check;
mod connection_tasks;
mod dispatch;
mod error;
mod identity;
mod limits;
mod link;
mod messages;
mod metered_socket;
mod method;
mod node_names;
mod node_tls;
mod peers;
mod pending_callers;
mod relay;
mod server;
mod services;
mod transport;
mod wrong_nodes;

pub use error::RpcError;
pub use identity::{COMMAND_NODE_ID, LocalNode, Operator, PeerNode};
pub use limits::MESSAGE_BYTES_MAX;
pub use method::{Method, StreamMethod};
pub use node_names::{NodeNames, is_same_holder};
pub use node_tls::{NodeTls, NodeTlsMode};
pub use peers::{Peers, RpcStream};
pub use relay::relay;
pub use server::RpcServer;
pub use services::{
    BlocksService, ConsumersService, ControlService, GroupsService, HealthService, MessageStream,
    RaftService, ReplyStream, Services, WitnessService,
};
pub use transport::{NodeStream, NodeTransport, NodeTunnel};
