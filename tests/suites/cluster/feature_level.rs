//! An upgrade under load: nodes that know the newest feature level replace nodes that know one less.

use anyhow::{Context, Result, ensure};
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::real_clients::RealClients;
use ottla_tests::wait::{SOON, Wait};

use super::{ZONES, new_cluster};

const OLDER: FeatureLevel = FeatureLevel(NEWEST.0 - 1);
/// From this level on, brokers say which one they know.
const BROKERS_SAY_LEVEL: FeatureLevel = FeatureLevel(2);

/// Restarts a node with a version that knows the newest level.
async fn upgrade(node: &mut Ottla) -> Result<()> {
    node.set_env("OTTLA__NODE__FEATURE_LEVEL_MAX", &NEWEST.to_string());
    node.stop().await?;
    node.start().await.map(drop)
}

/// Makes the first controller the leader.
pub(super) async fn let_first_controller_lead(cluster: &Cluster) -> Result<()> {
    cluster.lead_with(1).await
}

/// Restarts the first controller with the order to raise the level, and lets it lead. Returns its decision.
async fn raise_level(cluster: &mut Cluster) -> Result<String> {
    let before = cluster.controllers[0].output().len();
    cluster.controllers[0]
        .set_env("OTTLA__CONTROLLER__RAISE_FEATURE_LEVEL_TO", &NEWEST.to_string());
    cluster.controllers[0].stop().await?;
    cluster.controllers[0].start().await?;
    let_first_controller_lead(cluster).await?;
    let wait = Wait::new("a decision about the level", SOON);
    loop {
        let output = cluster.controllers[0].output().split_off(before);
        if let Some(decision) = output.lines().find(|line| line.contains(" feature level")) {
            return Ok(decision.to_owned());
        }
        wait.pause().await.context(output)?;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_feature_level_is_raised_under_load_once_all_nodes_know_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-level")?;
    let (_store, cluster) = new_cluster(&scratch, &ZONES).await?;
    let mut cluster = cluster.env("OTTLA__NODE__FEATURE_LEVEL_MAX", &OLDER.to_string());
    cluster.start().await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;

    upgrade(&mut cluster.controllers[0]).await?;
    upgrade(&mut cluster.brokers[0]).await?;
    clients.until_progress().await?;
    let decision = raise_level(&mut cluster).await?;
    ensure!(decision.contains("the feature level stays"), "old controllers run: {decision}");

    upgrade(&mut cluster.controllers[1]).await?;
    upgrade(&mut cluster.controllers[2]).await?;
    if OLDER >= BROKERS_SAY_LEVEL {
        let decision = raise_level(&mut cluster).await?;
        ensure!(decision.contains("the feature level stays"), "an old broker runs: {decision}");
    }

    upgrade(&mut cluster.brokers[1]).await?;
    let decision = raise_level(&mut cluster).await?;
    ensure!(decision.contains("the cluster has a new feature level"), "{decision}");
    clients.until_progress().await?;
    for node in cluster.nodes() {
        ensure!(node.is_running() && node.process()?.check_running().is_ok(), "a node ended");
    }
    let summary = clients.stop().await?;
    println!("{summary:?}");
    scratch.done();
    Ok(())
}
