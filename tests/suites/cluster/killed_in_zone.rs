//! A broker is killed, and its clients stay in their zone. The other broker there names the dead one as the leader of
//! its partitions until its session ends.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_tests::cluster::FIRST_BROKER;
use ottla_tests::raw::RawClient;
use ottla_tests::real_clients::{IDEMPOTENT, RealClients};
use ottla_tests::{Scratch, topic};

use super::{UNDISTURBED, start_cluster};

/// Both brokers are in it.
const ZONE: &str = "a";
/// The leading controller finds that nobody listens at the dead broker's address, as soon as a renewal of its session is
/// late. Until the session is over, clients would wait for nine seconds.
const SOONER_THAN_A_SESSION: Duration = Duration::from_secs(8);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_go_on_in_their_zone_when_the_leader_of_their_partition_is_killed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-zone-kill")?;
    let (_store, mut cluster) = start_cluster(&scratch, &[ZONE, ZONE]).await?;
    let clients = RealClients::start_in_zone(&cluster.bootstrap(), ZONE).await?;
    delay(UNDISTURBED).await;
    let mut client = RawClient::connect(&cluster.bootstrap()).await?;
    let leader = topic::leader(&mut client, IDEMPOTENT, 0).await? as usize - FIRST_BROKER;
    cluster.brokers[leader].kill().await?;
    delay(SOONER_THAN_A_SESSION).await;
    let summary = clients.stop().await?;
    println!("the leader of a partition: {summary:?}");
    ensure!(summary.longest_silence < SOONER_THAN_A_SESSION, "{summary:?}");
    scratch.done();
    Ok(())
}
