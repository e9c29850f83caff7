//! Brokers that share their settings, as the pods of a Deployment do.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, topic};
use serde_json::Value;

use super::{TOPIC, until_written};

/// A controller, and brokers that all have this `node.id`.
fn deployment(scratch: &Scratch, brokers: usize, id: &str) -> Result<Cluster> {
    let mut cluster = Cluster::new(scratch, 1, &vec!["a"; brokers], None)?;
    cluster.brokers = cluster.brokers.into_iter().map(|one| one.flag("--node-id", id)).collect();
    Ok(cluster)
}

/// The ids of the registered nodes, with their addresses for other nodes.
async fn registered(asked: &Ottla) -> Result<BTreeMap<i64, String>> {
    let report: Value = serde_json::from_str(&asked.ask("cluster nodes -o json").await?)?;
    let brokers = report["items"][0]["brokers"].as_array().context("no brokers")?;
    let read = |one: &Value| Some((one["node"].as_i64()?, one["address"].as_str()?.to_owned()));
    brokers.iter().map(read).collect::<Option<_>>().context("a broker without id or address")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_process_gets_the_id_of_a_broker_only_when_that_is_dead() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("same-id")?;
    let mut cluster = deployment(&scratch, 2, "7")?;
    let mut second = cluster.brokers.pop().context("no broker")?;
    cluster.start().await?;
    let first = &mut cluster.brokers[0];
    topic::create(&first.bootstrap(), TOPIC, 1).await?;

    let (status, said) = second.start_refused().await?;
    let expected = format!("node id 7 is in use by a running node at {}", first.rpc_address());
    ensure!(!status.success() && said.contains(&expected), "{status}: {said}");
    until_written(&first.bootstrap()).await?;

    // At the same address, and then at another one.
    first.kill().await?;
    first.start().await?;
    first.kill().await?;
    second.start().await?;
    until_written(&second.bootstrap()).await?;
    let waits = |node: &Ottla| node.output().matches("another process has this node id").count();
    ensure!((waits(first), waits(&second)) == (0, 1), "a restart waited for a dead process");
    drop((cluster, second));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn automatic_ids_are_unique_survive_a_restart_and_are_forgotten() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("auto-id")?;
    let mut controller = Ottla::new(&scratch, "refused")?.flag("--node-id", "auto");
    let (status, said) = controller.start_refused().await?;
    ensure!(!status.success() && said.contains("a controller needs a fixed id"), "{said}");

    let mut cluster = deployment(&scratch, 3, "auto")?;
    let compactor = cluster.brokers.pop().context("no broker")?.flag("--roles", "compactor");
    cluster.compactors.push(compactor);
    cluster.start().await?;
    let mut ids = registered(&cluster.controllers[0]).await?;
    ensure!(ids.len() == 3 && ids.keys().all(|id| *id >= 100_000_000), "{ids:?}");

    cluster.brokers[1].stop().await?;
    ids.retain(|_, address| *address != cluster.brokers[1].rpc_address());
    cluster.brokers[0].kill().await?;
    cluster.brokers[0].start().await?;
    let wait = Wait::new("the restarted broker under its id, and no other", SOON);
    while registered(&cluster.controllers[0]).await? != ids {
        wait.pause().await?;
    }
    topic::create(&cluster.brokers[0].bootstrap(), TOPIC, 1).await?;
    until_written(&cluster.brokers[0].bootstrap()).await?;

    cluster.controllers[0].until_logged(&["forgetting the id of an absent broker"]).await?;
    drop(cluster);
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_started_earlier_is_no_replacement_of_one_that_dies() -> Result<()> {
    ottla_tests::isolate!(Light);
    /// A broker that still writes after this time has renewed its session.
    const SESSION: Duration = Duration::from_secs(9);
    let scratch = Scratch::new("auto-vanished")?;
    let mut cluster = deployment(&scratch, 2, "auto")?;
    cluster.controllers[0].start().await?;
    for broker in &mut cluster.brokers {
        broker.start().await?;
    }
    delay(SESSION).await;
    topic::create(&cluster.brokers[0].bootstrap(), TOPIC, 1).await?;
    until_written(&cluster.brokers[0].bootstrap()).await?;
    cluster.brokers[0].kill().await?;
    let wait = Wait::new("the finding of a vanished broker", SOON);
    let admin = cluster.controllers[0].admin_port();
    while !http::get(admin, "/cluster/health").await?.1.contains("broker_vanished") {
        wait.pause().await?;
    }
    drop(cluster);
    scratch.done();
    Ok(())
}
