//! `ottla controller prepare` restores only when all controllers have lost their files.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::{Route, Scratch, topic};
use tokio::time::timeout;

use super::{run, succeed, write};

const RESTORE: &str = "controller prepare --restore";

async fn one_lost_disk_is_replaced_and_three_are_restored_on_request(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-prepare")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a"], None)?.on_route(route);
    ensure!(succeed(&cluster.controllers[0], RESTORE).await?.contains("no cluster yet"));
    cluster.start().await?;
    topic::create(&cluster.bootstrap(), "orders", 1).await?;
    write(&cluster.brokers[0], "orders", "kept").await?;
    // The first record of a topic waits for the archive, which then has the earlier record too.
    topic::create(&cluster.bootstrap(), "later", 1).await?;
    write(&cluster.brokers[0], "later", "any").await?;

    for node in cluster.nodes() {
        node.kill().await?;
    }
    ensure!(succeed(&cluster.controllers[0], RESTORE).await?.contains("has a controller's files"));
    fs::remove_dir_all(cluster.controllers[0].data())?;
    let waited = timeout(Duration::from_secs(3), run(&cluster.controllers[0], RESTORE)).await;
    ensure!(waited.is_err(), "silent controllers may have the cluster: {waited:?}");
    cluster.controllers[1].spawn()?;
    ensure!(succeed(&cluster.controllers[0], RESTORE).await?.contains("will join"));
    cluster.start().await?;
    ensure!(cluster.ask("quorum fill --voters 3").await?.contains("promoted 1 learner"));
    ensure!(cluster.ask("quorum fill --voters 3").await?.contains("has its 3 voters"));
    // The leader has heard from this voter a moment ago.
    let follower = (cluster.leader().await? + 1) % 3;
    cluster.controllers[follower].kill().await?;
    let filled = cluster.brokers[0].ask("quorum fill --voters 3 --wait 1s").await;
    ensure!(
        filled.as_ref().is_err_and(|error| format!("{error:#}").contains("2 of 3 voters")),
        "{filled:?}"
    );

    for node in cluster.nodes().filter(|node| node.is_running()) {
        node.kill().await?;
    }
    for (at, controller) in cluster.controllers.iter_mut().enumerate() {
        fs::remove_dir_all(controller.data())?;
        if at > 0 {
            ensure!(succeed(controller, RESTORE).await?.contains("will join"));
            controller.spawn()?;
        }
    }
    let (code, said) = run(&cluster.controllers[0], "controller prepare").await?;
    ensure!(code == Some(10) && said.contains("pass --restore"), "{said}");
    let unready = cluster.controllers[1].ask("node ready").await;
    ensure!(unready.is_err(), "a controller without a cluster is not ready");
    succeed(&cluster.controllers[0], RESTORE).await?;
    cluster.start().await?;
    ensure!(cluster.ask("quorum fill --voters 3").await?.contains("promoted 2 learners"));
    ensure!(topic::read(&cluster.bootstrap(), "orders", 0).await?.records.len() == 1);
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(one_lost_disk_is_replaced_and_three_are_restored_on_request);
