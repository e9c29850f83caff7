//! The clients of a node's HTTP APIs.

use std::net::SocketAddr;

use anyhow::Result;
pub use ottla_route_kit::api_client::{ApiClient, ApiConnection, ApiReply};

use crate::cluster::Cluster;
use crate::ottla::Ottla;
use crate::ports;

const REGISTRY_LISTEN: &str = "OTTLA__REGISTRY__LISTEN";
const REST_LISTEN: &str = "OTTLA__REST__LISTEN";

impl Ottla {
    /// Turns the schema registry and the REST API on, each on a free port.
    pub fn with_http(self) -> Result<Self> {
        let free = || ports::free().map(|port| format!("127.0.0.1:{port}"));
        Ok(self.env(REGISTRY_LISTEN, &free()?).env(REST_LISTEN, &free()?))
    }

    /// A client of its schema registry.
    pub fn registry(&self) -> ApiClient {
        self.client_of(REGISTRY_LISTEN)
    }

    /// A client of its REST API.
    pub fn rest(&self) -> ApiClient {
        self.client_of(REST_LISTEN)
    }

    /// A client of its admin port.
    pub fn admin_api(&self) -> ApiClient {
        ApiClient::new(SocketAddr::from(([127, 0, 0, 1], self.admin_port())))
    }

    fn client_of(&self, variable: &str) -> ApiClient {
        let address = self.variable(variable).and_then(|address| address.parse().ok());
        ApiClient::new(address.expect("the test has called with_http"))
    }
}

impl Cluster {
    /// Turns the schema registry and the REST API of every broker on.
    pub fn with_http(mut self) -> Result<Self> {
        self.brokers = self.brokers.into_iter().map(Ottla::with_http).collect::<Result<_>>()?;
        Ok(self)
    }
}
