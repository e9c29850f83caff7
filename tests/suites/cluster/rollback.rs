//! An upgrade from the last release and its rollback under load, with the plan of each stage.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_format::feature_level::NEWEST;
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::real_clients::RealClients;
use serde_json::Value;

use super::upgrade::{ZONES, old_binary, restart_pair};
use super::{UNDISTURBED, feature_level, new_cluster};

/// Chooses the binary of a controller's and a broker's next start. `None` is the new one.
fn set_binary(cluster: &mut Cluster, pair: usize, binary: Option<&PathBuf>) {
    cluster.controllers[pair].set_binary(binary.cloned());
    cluster.brokers[pair].set_binary(binary.cloned());
}

/// The new binary plans the upgrade, and finds these steps.
async fn check_plan(cluster: &Cluster, beginnings: &[&str]) -> Result<()> {
    let plan: Value = serde_json::from_str(&cluster.ask("cluster upgrade plan --json").await?)?;
    let steps = plan["steps"].as_array().map_or(&[][..], Vec::as_slice);
    let is_expected = |(step, beginning): (&Value, &&str)| {
        step.as_str().is_some_and(|step| step.starts_with(beginning))
    };
    let has_steps =
        steps.len() == beginnings.len() && steps.iter().zip(beginnings).all(is_expected);
    ensure!(plan["verdict"] == "compatible" && has_steps, "{plan:#}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn an_upgrade_follows_its_plan_and_rolls_back_until_it_is_finalized() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "go", "last-release");
    let old = old_binary()?;
    let scratch = Scratch::new("cluster-rollback")?;
    let (_store, mut cluster) = new_cluster(&scratch, &ZONES).await?;
    for node in cluster.nodes() {
        node.set_binary(Some(old.clone()));
    }
    cluster.start().await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    check_plan(&cluster, &["Restart nodes 1, 2, 3, 11, 12, 13 with", "Run"]).await?;

    // An old controller leads the first new nodes. Then a new one leads the last old nodes.
    set_binary(&mut cluster, 0, None);
    restart_pair(&mut cluster, 0, "old-leader").await?;
    feature_level::let_first_controller_lead(&cluster).await?;
    check_plan(&cluster, &["Restart nodes 2, 3, 12, 13 with", "Run"]).await?;
    delay(UNDISTURBED).await;
    for pair in 1..ZONES.len() {
        set_binary(&mut cluster, pair, None);
        restart_pair(&mut cluster, pair, &format!("new-leader-{pair}")).await?;
    }

    // The old release opens all that the new one has written, on every controller and in the bucket.
    for (binary, trial) in [(Some(&old), "rollback"), (None, "second-upgrade")] {
        for pair in 0..ZONES.len() {
            set_binary(&mut cluster, pair, binary);
            restart_pair(&mut cluster, pair, &format!("{trial}-{pair}")).await?;
        }
    }

    check_plan(&cluster, &["Run"]).await?;
    let decision = cluster.ask("cluster upgrade finalize").await?;
    ensure!(decision == format!("the cluster has feature level {NEWEST}\n"), "{decision}");
    clients.until_progress().await?;
    check_plan(&cluster, &[]).await?;
    for node in cluster.nodes() {
        node.process()?.check_running()?;
    }
    let summary = clients.stop().await?;
    println!("{summary:?}");

    // The level rules out a rollback.
    let controller = &mut cluster.controllers[2];
    controller.stop().await?;
    controller.set_binary(Some(old));
    let (status, output) = controller.start_refused().await?;
    ensure!(!status.success() && output.contains("feature level"), "{status}: {output}");
    scratch.done();
    Ok(())
}
