//! The settings of the HTTP listeners for applications.

use std::net::SocketAddr;

use crate::define::section;

section! {
    /// The schema registry, with Confluent's API. Every broker can serve it.
    pub struct RegistrySettings in "registry" {
        /// Address of the schema registry; its usual port is 8081. With `tls.certificate_file` it
        /// also speaks HTTPS. On a node with security, requests need a credential. Not set: no such
        /// listener. A node without the broker role ignores it.
        listen: Option<SocketAddr> = "", flag "registry-listen";
        /// Start without the listener, and warn, if its port is in use.
        optional: bool = "false";
    }
}

section! {
    /// The REST API for records, consumers and administration. Every broker can serve it.
    pub struct RestSettings in "rest" {
        /// Address of the REST API; its usual port is 8082. With `tls.certificate_file` it also
        /// speaks HTTPS. On a node with security, requests need a credential. Not set: no such
        /// listener. A node without the broker role ignores it.
        listen: Option<SocketAddr> = "", flag "rest-listen";
        /// Start without the listener, and warn, if its port is in use.
        optional: bool = "false";
        /// Refuse a whole write of v2, or a batch of CloudEvents, if one record cannot be converted, as
        /// Confluent's proxy does. Otherwise the other records are stored, and the status is 200.
        reject_whole_batch: bool = "false";
    }
}
