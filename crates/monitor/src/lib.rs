//! Facts and findings about a cluster.

mod cluster_report;
mod controller_roll;
pub mod health;
pub mod limits;

pub use cluster_report::{
    BrokerOrder, BrokerReport, ClusterReport, ClusterReporter, ControllerReport, in_time,
};
pub use controller_roll::ControllerRoll;
