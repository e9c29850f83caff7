//! A broker follows a controller that gets no entries any more.

use anyhow::{Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};

use super::{TOPIC, fetch, produce_until, until_shown};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_leaves_the_watch_of_a_removed_controller() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("half-broken-watch")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a", "a"], None)?;
    let (broker, other) = (cluster.brokers.remove(0), cluster.brokers.remove(0));
    cluster.start().await?;
    let leader = cluster.leader().await?;
    let follower = (leader + 1) % 3;
    // A watch begins with a listed controller.
    let listed = |at: usize| format!("{}@{}", at + 1, cluster.controllers[at].rpc_address());
    let broker = broker.flag("--controllers", &listed(follower));
    let mut other = other.flag("--controllers", &listed(leader));
    cluster.brokers.push(broker);
    cluster.start().await?;
    let broker = &cluster.brokers[0];
    topic::create(&broker.bootstrap(), TOPIC, 1).await?;

    let id = cluster.raft_id(follower + 1, false).await?;
    cluster.ask(&format!("quorum remove {id} --yes")).await?;
    // Only the watch tells a broker of another one. The removed controller may still get the first change.
    other.start_within(SOON).await?;
    until_shown(broker, 2).await?;
    other.stop().await?;
    until_shown(broker, 1).await?;
    let wait = Wait::new("a fetch", SOON);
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
