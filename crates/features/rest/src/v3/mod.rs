//! The administration of Confluent's API v3, on the service layer and with the caller's rights.
//!
//! Any broker answers for the whole cluster. Brokers and replicas are those that a client of the first Kafka listener sees.
//!
//! | Module | Resources |
//! | --- | --- |
//! | `clusters` | the cluster and its brokers |
//! | `topics`, `partitions` | topics; their partitions, replicas and reassignments |
//! | `configs`, `config_values`, `peer_configs` | the configs of topics, of brokers and of the cluster |
//! | `acls` | ACLs |
//! | `groups`, `lags` | consumer groups with their members; their lag |
//! | `call`, `resource` | a request to the cluster; the names and links of resources |

/// The path of a route below a cluster.
macro_rules! in_cluster {
    ($($path:literal),*) => {
        concat!("/v3/clusters/{cluster_id}", $($path),*)
    };
}

mod acls;
mod call;
mod clusters;
mod config_values;
mod configs;
mod groups;
mod lags;
mod partitions;
mod peer_configs;
mod resource;
mod topics;

use ottla_http_server::RouteTable;
use ottla_service::Service;

use self::call::V3Routes;

pub(crate) use self::peer_configs::{CONFIGS_QUESTION, answer_configs};

/// Adds all operations.
pub(crate) fn add_routes<S: AsRef<Service> + Clone + Send + Sync + 'static>(
    table: &mut RouteTable<S>,
) {
    let mut routes = V3Routes::default();
    clusters::add_routes(&mut routes);
    topics::add_routes(&mut routes);
    partitions::add_routes(&mut routes);
    configs::add_routes(&mut routes);
    acls::add_routes(&mut routes);
    groups::add_routes(&mut routes);
    lags::add_routes(&mut routes);
    routes.add_to(table);
}
