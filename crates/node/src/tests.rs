//! A whole node in this process.

use std::sync::Arc;
use std::time::Duration;

use ottla_config::Sources;
use ottla_control_api::{Query, QueryResult};
use ottla_env::disk::MemoryDisk;
use ottla_env::net;
use tokio::time::timeout;

use crate::{Node, NodeEnvironment, NodeOptions, NodeStartError};

const WITHIN: Duration = Duration::from_secs(60);

fn options(kafka: String, admin: String) -> NodeOptions {
    let flags = vec![
        ("data-dir", "/data".to_owned()),
        ("object-store", "memory:".to_owned()),
        ("kafka-listen", kafka),
        ("admin-listen", admin),
        ("rpc-listen", "127.0.0.1:0".to_owned()),
    ];
    NodeOptions::new(&Sources { flags, ..Sources::default() }.load().unwrap().config, &[]).unwrap()
}

async fn start(options: &NodeOptions) -> Result<Node, NodeStartError> {
    let environment = NodeEnvironment {
        wrap_disk: Box::new(|_| Arc::new(MemoryDisk::default())),
        ..NodeEnvironment::default()
    };
    timeout(WITHIN, Node::start(options, environment)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_runs_without_admin_and_kafka_sockets() {
    // The address in the settings is in use, so a start fails if it binds either listener.
    let taken = net::listen(([127, 0, 0, 1], 0).into()).unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let mut options = options(address.clone(), address);
    assert!(matches!(start(&options).await, Err(NodeStartError::AdminListen { .. })));
    options.operator.admin_listen = None;
    assert!(matches!(start(&options).await, Err(NodeStartError::KafkaListen(_))));
    options.broker.listeners.clear();
    let node = start(&options).await.unwrap();
    assert_eq!((node.admin_address(), node.kafka_address()), (None, None));

    let found = node.controller().api().query(Query::Brokers).await.unwrap();
    let QueryResult::Brokers(brokers) = found else { panic!("{found:?}") };
    assert_eq!(brokers.len(), 1);
    assert!(!brokers[0].profile.serves_clients());
    // A task that needed a listener would fail with its first poll.
    let ended = timeout(Duration::from_millis(200), node.ended()).await;
    assert!(ended.is_err(), "{ended:?}");
    timeout(WITHIN, node.stop()).await.unwrap().unwrap();
}
