//! A controller that does not lead hangs for a while.

use anyhow::{Context, Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::real_clients::RealClients;
use ottla_tests::wait::{SOON, Wait};
use tokio::time::Instant;

use super::frozen_leader::stay_frozen;
use super::{ZONES, start_cluster};

/// The last entry that a controller has applied.
async fn applied(controller: &Ottla) -> Result<f64> {
    controller.metric("ottla_raft_applied_index").await?.context("no applied entry")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_go_on_beside_a_frozen_follower_that_catches_up_later() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-frozen-follower")?;
    let (_store, mut cluster) = start_cluster(&scratch, &ZONES).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    clients.until_progress().await?;
    let leader = cluster.leader().await?;
    let follower = (leader + 1) % cluster.controllers.len();

    cluster.controllers[follower].process()?.signal("STOP").await?;
    let before = applied(&cluster.controllers[leader]).await?;
    stay_frozen().await;
    clients.until_progress().await?;
    let present = applied(&cluster.controllers[leader]).await?;
    ensure!(present > before, "nothing was committed behind entry {before}");
    cluster.controllers[follower].process()?.signal("CONT").await?;
    let begin = Instant::now();
    let wait = Wait::new("the follower to catch up", SOON);
    while applied(&cluster.controllers[follower]).await? < present {
        wait.pause().await?;
    }
    let caught_up = begin.elapsed();

    clients.until_progress().await?;
    let summary = clients.stop().await?;
    println!("a frozen follower: caught up in {caught_up:.1?}, {summary:?}");
    scratch.done();
    Ok(())
}
