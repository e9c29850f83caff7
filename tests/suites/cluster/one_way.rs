//! The network carries bytes in one direction only.

use std::collections::BTreeSet;

use anyhow::Result;
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::node_network::{Cut, NodeNetwork};
use ottla_tests::real_clients::RealClients;

use super::{ClusterStore, ZONES};

/// What the leader sends still arrives, so the others would follow it for ever.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_when_the_leader_hears_no_other_node() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-one-way")?;
    let mut network = NodeNetwork::default();
    let store = ClusterStore::start(&scratch).await?;
    let mut cluster = Cluster::with_nodes(&scratch, 3, &ZONES, |_, node| {
        let address = network.forward_to(node.rpc_address().parse()?)?;
        Ok(store.prepare(node.reached_at(address)))
    })?;
    cluster.start().await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    clients.until_progress().await?;
    let leader = cluster.leader().await?;
    let mut others = BTreeSet::new();
    for node in cluster.nodes() {
        others.insert(node.process()?.id()?);
    }
    let leader = BTreeSet::from([cluster.controllers[leader].process()?.id()?]);
    others.retain(|other| !leader.contains(other));
    network.set(vec![Cut { from: others, to: leader }]);
    clients.until_progress().await?;
    network.set(Vec::new());
    let summary = clients.stop().await?;
    println!("{summary:?}");
    scratch.done();
    Ok(())
}
