//! A broker follows a controller that gets no entries any more.

use anyhow::{Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};

use super::{TOPIC, fetch, produce_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_leaves_the_watch_of_a_removed_controller() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("half-broken-watch")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a"], None)?;
    let broker = cluster.brokers.remove(0);
    cluster.start().await?;
    let follower = (cluster.leader().await? + 1) % 3;
    // A watch begins with a listed controller.
    let listed = format!("{}@{}", follower + 1, cluster.controllers[follower].rpc_address());
    cluster.brokers.push(broker.flag("--controllers", &listed));
    cluster.start().await?;
    let broker = &cluster.brokers[0];
    topic::create(&broker.bootstrap(), TOPIC, 1).await?;

    let id = cluster.raft_id(follower + 1, false).await?;
    cluster.ask(&format!("quorum remove {id} --yes")).await?;
    // The removed controller may get the entries that follow at once.
    let wait = Wait::new("the watch to move", SOON);
    while !broker.output().contains("the watched controller is behind") {
        produce_until(broker, "new", 0).await?;
        wait.pause().await?;
    }
    produce_until(broker, "new", 0).await?;
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    let mut fetched = fetch(&mut client).await?;
    while fetched.0 != 0 {
        wait.pause().await?;
        fetched = fetch(&mut client).await?;
    }
    ensure!(fetched.1 > 0, "the acknowledged records are missing");
    scratch.done();
    Ok(())
}
