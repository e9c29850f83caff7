//! A broker is killed, and its clients stay in their zone. The other broker there names the dead one as the leader of
//! its partitions until its session ends.

use anyhow::Result;
use ottla_tests::cluster::FIRST_BROKER;
use ottla_tests::raw::RawClient;
use ottla_tests::real_clients::{IDEMPOTENT, RealClients};
use ottla_tests::{Route, Scratch, topic};

use super::{inline, start_on_route};

/// Both brokers are in it.
const ZONE: &str = "a";

ottla_tests::on_both_routes!(
    clients_go_on_in_their_zone_when_the_leader_of_their_partition_is_killed,
    flavor = "multi_thread",
    worker_threads = 2
);
async fn clients_go_on_in_their_zone_when_the_leader_of_their_partition_is_killed(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-zone-kill")?;
    let (_store, mut cluster) = start_on_route(&scratch, &[ZONE, ZONE], route).await?;
    let clients = RealClients::start_in_zone(&cluster.bootstrap(), ZONE).await?;
    inline::until_routed(&cluster.brokers, route).await?;
    clients.until_progress().await?;
    let mut client = RawClient::connect(&cluster.bootstrap()).await?;
    let leader = topic::leader(&mut client, IDEMPOTENT, 0).await? as usize - FIRST_BROKER;
    cluster.brokers[leader].kill().await?;
    clients.until_progress().await?;
    let summary = clients.stop().await?;
    println!("the leader of a partition: {summary:?}");
    scratch.done();
    Ok(())
}
