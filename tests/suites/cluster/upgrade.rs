//! An upgrade under load from the last release, or from the binary that `OTTLA_OLD_BIN` names.
//!
//! Nodes of two versions speak to each other here. A changed encoding between nodes fails this test, and not that of
//! `feature_level`, whose nodes all run one binary.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_format::feature_level::NEWEST;
use ottla_model::SOFTWARE_VERSION;
use ottla_tests::cluster::Cluster;
use ottla_tests::real_clients::RealClients;
use ottla_tests::{Scratch, tool};

use super::{UNDISTURBED, drain, feature_level, items, new_cluster};

/// Partitions are spread over all brokers of a zone, which also read from each other.
pub(super) const ZONES: [&str; 3] = ["a"; 3];

/// The binary from which an upgrade starts.
pub(crate) fn old_binary() -> Result<PathBuf> {
    let old = match std::env::var_os("OTTLA_OLD_BIN") {
        Some(chosen) => PathBuf::from(chosen),
        None => tool("last-release/ottla")?,
    };
    ensure!(old.exists(), "OTTLA_OLD_BIN: {} is missing", old.display());
    Ok(old)
}

/// Restarts a controller and a broker while several client libraries write and read.
pub(super) async fn restart_pair(cluster: &mut Cluster, pair: usize, trial: &str) -> Result<()> {
    let clients = drain::start_clients(&cluster.bootstrap(), trial).await?;
    for node in [&mut cluster.controllers[pair], &mut cluster.brokers[pair]] {
        node.stop().await?;
        node.start().await?;
        delay(UNDISTURBED).await;
    }
    drain::wait_for_clients(clients).await
}

/// So many controllers and as many brokers run the new version, and the level is still that of the old one.
///
/// Without this check, an old binary of the present version would pass for an upgrade.
async fn check_replaced(cluster: &Cluster, pairs: usize) -> Result<()> {
    let status = items(&cluster.ask("cluster upgrade status -o json").await?)?.swap_remove(0);
    let nodes = status["nodes"].as_array().into_iter().flatten();
    let replaced = nodes.filter(|node| node["version"] == SOFTWARE_VERSION).count();
    let is_old_level =
        status["featureLevel"].as_u64().is_some_and(|level| level < u64::from(NEWEST.0));
    ensure!(replaced == 2 * pairs && is_old_level, "{status:#}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-release"]
async fn clients_see_no_error_when_an_earlier_version_is_replaced() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "go", "last-release");
    let old = old_binary()?;
    let scratch = Scratch::new("cluster-upgrade")?;
    let (_store, mut cluster) = new_cluster(&scratch, &ZONES).await?;
    for node in cluster.nodes() {
        node.set_binary(Some(old.clone()));
    }
    cluster.start().await?;
    for node in cluster.nodes() {
        node.set_binary(None);
    }
    let clients = RealClients::start(&cluster.bootstrap()).await?;

    // An old controller leads the first new nodes. Then a new one leads the last old nodes.
    restart_pair(&mut cluster, 0, "old-leader").await?;
    feature_level::let_first_controller_lead(&cluster).await?;
    check_replaced(&cluster, 1).await?;
    delay(UNDISTURBED).await;
    for pair in 1..ZONES.len() {
        restart_pair(&mut cluster, pair, &format!("new-leader-{pair}")).await?;
    }
    check_replaced(&cluster, ZONES.len()).await?;

    let decision = cluster.ask("cluster upgrade finalize").await?;
    ensure!(decision == format!("the cluster has feature level {NEWEST}\n"), "{decision}");
    delay(UNDISTURBED).await;
    for pair in 0..ZONES.len() {
        restart_pair(&mut cluster, pair, &format!("new-level-{pair}")).await?;
    }
    for node in cluster.nodes() {
        node.process()?.check_running()?;
    }
    let summary = clients.stop().await?;
    println!("{summary:?}");
    scratch.done();
    Ok(())
}
