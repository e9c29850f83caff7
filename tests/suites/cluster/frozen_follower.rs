//! A controller that does not lead hangs for a while.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::real_clients::RealClients;
use tokio::time::Instant;

use super::frozen_leader::stay_frozen;
use super::{UNDISTURBED, WRITES_RESUME_WITHIN, ZONES, start_cluster};

/// Time until the follower has what was written meanwhile, at most.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

/// The last entry that a controller has applied.
async fn applied(controller: &Ottla) -> Result<f64> {
    controller.metric("ottla_raft_applied_index").await?.context("no applied entry")
}

/// A leader that waited for the frozen one would wait for five seconds, until the connection between them ends. On a
/// busy machine there may be an election meanwhile, which takes less.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_go_on_beside_a_frozen_follower_that_catches_up_later() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-frozen-follower")?;
    let (_store, mut cluster) = start_cluster(&scratch, &ZONES).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    delay(UNDISTURBED / 2).await;
    let leader = cluster.leader().await?;
    let follower = (leader + 1) % cluster.controllers.len();

    cluster.controllers[follower].process()?.signal("STOP").await?;
    let before = applied(&cluster.controllers[leader]).await?;
    stay_frozen().await;
    let present = applied(&cluster.controllers[leader]).await?;
    ensure!(present > before, "nothing was committed behind entry {before}");
    cluster.controllers[follower].process()?.signal("CONT").await?;
    let begin = Instant::now();
    while applied(&cluster.controllers[follower]).await? < present {
        ensure!(begin.elapsed() < CAUGHT_UP_WITHIN, "the follower still lacks entry {present}");
        delay(POLL).await;
    }
    let caught_up = begin.elapsed();

    delay(UNDISTURBED / 2).await;
    let summary = clients.stop().await?;
    println!("a frozen follower: caught up in {caught_up:.1?}, {summary:?}");
    ensure!(summary.longest_silence < WRITES_RESUME_WITHIN, "{summary:?}");
    scratch.done();
    Ok(())
}
