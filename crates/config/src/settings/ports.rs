//! The settings of the listeners for other nodes and for operators.

use std::net::SocketAddr;

use ottla_model::HostPort;

use crate::define::section;

section! {
    /// The listener for traffic between nodes.
    pub struct Rpc in "rpc" {
        /// Address to listen on for other nodes. Not set: a controller uses its address in
        /// `node.controllers` (that port on all interfaces if the host is a name); any other node
        /// uses 127.0.0.1:9093, and a single node a free port if that is in use. Connections have no authentication yet: keep the address off public
        /// networks.
        listen: Option<SocketAddr> = "", flag "rpc-listen";
        /// Host and port advertised to other nodes. Not set: a controller uses its address in
        /// `node.controllers`; any other node uses `listen`. When that is a wildcard address such
        /// as 0.0.0.0, a single node uses loopback, and a node of a cluster needs this setting.
        advertise: Option<HostPort> = "", flag "rpc-advertise";
    }
}

section! {
    /// The HTTP listener for operators: `/livez`, `/readyz`, `/metrics`.
    pub struct Admin in "admin" {
        /// Address of the HTTP listener for operators and monitoring. It also accepts admin
        /// actions, such as draining a broker or removing a controller, and has no authentication:
        /// keep it off public networks.
        listen: SocketAddr = "127.0.0.1:9094", flag "admin-listen";
    }
}
