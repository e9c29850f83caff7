//! The time that a kill, a drain and an outage of the store take under a light load.
//!
//! The suites `kill`, `cluster` and `faults` check their outcomes.

use std::time::Duration;

use anyhow::Result;
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::raw::RawClient;
use ottla_tests::real_clients::RealClients;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use tokio::time::Instant;

use crate::Bench;
use crate::side::Side;
use crate::targets::{
    RECOVERY_BACKLOG, RECOVERY_DRAIN, RECOVERY_METADATA, RECOVERY_MISSED, RECOVERY_READY,
};

/// Long enough that the archive's lag also stops the inline route.
const OUTAGE: Duration = Duration::from_secs(15);

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("recovery, run {run} of {}", bench.runs);
            let scratch = Scratch::new("bench-recovery")?;
            kill_node(bench, side, &scratch).await?;
            disturb_cluster(bench, side, &scratch).await?;
            scratch.done();
        }
    }
    Ok(())
}

async fn kill_node(bench: &mut Bench, side: Side, scratch: &Scratch) -> Result<()> {
    let mut node = side.node(scratch)?;
    node.start().await?;
    let clients = RealClients::start(&node.bootstrap()).await?;
    clients.until_progress().await?;
    node.kill().await?;
    bench.report.add(RECOVERY_READY, side, node.start().await?.as_secs_f64());
    clients.stop().await.map(drop)
}

async fn disturb_cluster(bench: &mut Bench, side: Side, scratch: &Scratch) -> Result<()> {
    let mut s3 = Versitygw::start_new(scratch).await?;
    let mut cluster = side.cluster(scratch, &["a", "a"], &s3)?;
    cluster.start().await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    clients.until_progress().await?;

    bench.report.add(RECOVERY_MISSED, side, seconds_to_miss_follower(&mut cluster).await?);
    bench.report.add(RECOVERY_DRAIN, side, seconds_to_drain(&cluster, &clients).await?);

    s3.kill().await?;
    delay(OUTAGE).await;
    let asked = Instant::now();
    RawClient::connect(&cluster.bootstrap()).await?.brokers().await?;
    bench.report.add(RECOVERY_METADATA, side, asked.elapsed().as_secs_f64());
    s3.restart().await?;
    let returned = Instant::now();
    clients.until_progress().await?;
    bench.report.add(RECOVERY_BACKLOG, side, returned.elapsed().as_secs_f64());
    clients.stop().await.map(drop)
}

async fn seconds_to_miss_follower(cluster: &mut Cluster) -> Result<f64> {
    until_health(cluster, true).await?;
    let follower = (cluster.leader().await? + 1) % cluster.controllers.len();
    cluster.controllers[follower].kill().await?;
    let killed = Instant::now();
    until_health(cluster, false).await?;
    let seconds = killed.elapsed().as_secs_f64();
    cluster.start().await?;
    Ok(seconds)
}

async fn until_health(cluster: &Cluster, is_healthy: bool) -> Result<()> {
    let wait = Wait::new("another verdict of `ottla cluster health`", SOON);
    while cluster.ask("cluster health").await.is_ok() != is_healthy {
        wait.pause().await?;
    }
    Ok(())
}

/// Drains the busier broker until producers progress without it.
async fn seconds_to_drain(cluster: &Cluster, clients: &RealClients) -> Result<f64> {
    let produced =
        async |at: usize| cluster.brokers[at].metric("ottla_produce_route_bytes_total").await;
    let busier = usize::from(produced(1).await? > produced(0).await?);
    let id = FIRST_BROKER + busier;
    let begin = Instant::now();
    cluster.ask(&format!("node drain {id}")).await?;
    let wait = Wait::new("the producers to leave the broker", SOON);
    loop {
        let before = produced(busier).await?;
        clients.until_progress().await?;
        if produced(busier).await? == before {
            break;
        }
        wait.pause().await?;
    }
    let seconds = begin.elapsed().as_secs_f64();
    cluster.ask(&format!("node undrain {id}")).await?;
    Ok(seconds)
}
