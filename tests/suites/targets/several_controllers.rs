//! Commands in a cluster of three controllers: they follow the leader, and finish an upgrade.

use anyhow::{Result, ensure};
use ottla_format::feature_level::NEWEST;
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use serde_json::{Value, json};

use super::{Shell, admin_of, copy_directory, data_dir_of};

#[tokio::test]
async fn commands_follow_the_leader_whichever_controller_is_listed_first() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("targets-leader")?;
    let shell = Shell::new(scratch.path());
    let mut cluster = Cluster::start_new(&scratch, &["a"]).await?;
    cluster.lead_with(3).await?;
    for command in ["sweep pause", "merge pause"] {
        let (status, _, errors) = cluster.brokers[0].run_beside(command).await?;
        ensure!(status.success(), "{command}: {errors}");
    }
    let bootstrap = format!("--bootstrap {}", cluster.bootstrap());
    ensure!(
        shell.is_paused("sweep", &bootstrap).await? && shell.is_paused("merge", &bootstrap).await?
    );

    cluster.controllers[0].stop().await?;
    let stopped = data_dir_of(&cluster.controllers[0]);
    copy_directory(cluster.controllers[0].data(), &scratch.path().join("backup")).await?;
    shell.refuses("sweep resume --data-dir backup", "is a copy of the data directory").await?;
    shell.change(&format!("sweep resume {stopped}")).await?;
    cluster.start().await?;

    // The command begins while the others elect a leader.
    cluster.kill_leader().await?;
    let listed: Vec<String> = (1..)
        .zip(&cluster.controllers)
        .map(|(id, node)| format!("{id}@{}", node.rpc_address()))
        .collect();
    shell.change(&format!("merge resume --controllers {}", listed.join(","))).await?;
    let admins: Vec<String> = cluster.controllers.iter().map(admin_of).collect();
    let admins = format!("--admin {}", admins.join(","));
    ensure!(!shell.is_paused("sweep", &admins).await? && !shell.is_paused("merge", &admins).await?);
    drop(cluster);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_upgrade_is_finalized_without_a_restart_once_every_node_supports_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
    let (older, newest) = (NEWEST.0 - 1, NEWEST.0);
    let scratch = Scratch::new("targets-upgrade")?;
    let shell = Shell::new(scratch.path());
    let mut cluster = Cluster::new(&scratch, 3, &["a"], None)?.env(LEVEL_MAX, &older.to_string());
    cluster.start().await?;
    let admin = format!("--admin {}", admin_of(&cluster.controllers[0]));
    let finalize = format!("cluster upgrade finalize {admin}");
    let levels = async || {
        let status = shell.ask(&format!("cluster upgrade status -o json {admin}")).await?;
        let status = serde_json::from_str::<Value>(&status)?["items"][0].take();
        let nodes = status["nodes"].as_array().into_iter().flatten();
        let nodes: Vec<&Value> = nodes.map(|node| &node["featureLevelMax"]).collect();
        anyhow::Ok(json!([status["featureLevel"], nodes]))
    };
    ensure!(levels().await? == json!([older, [older, older, older, older]]));
    shell.refuses(&finalize, &format!("node 3 supports feature level {older}")).await?;

    for node in &mut cluster.controllers {
        node.set_env(LEVEL_MAX, &newest.to_string());
        node.stop().await?;
        node.start().await?;
    }
    shell.refuses(&finalize, &format!("node 11 supports feature level {older}")).await?;
    cluster.brokers[0].set_env(LEVEL_MAX, &newest.to_string());
    cluster.brokers[0].stop().await?;
    cluster.brokers[0].start().await?;
    cluster.controllers[2].stop().await?;
    shell.refuses(&finalize, "controller 3 at ").await?;
    cluster.start().await?;

    shell.ask(&format!("{finalize} --dry-run")).await?;
    ensure!(levels().await?[0] == older, "a dry run has raised the level");
    shell.change(&finalize).await?;
    shell.change(&finalize).await?;
    ensure!(levels().await?[0] == newest, "the level has not risen");
    shell.refuses(&format!("{finalize} --level {older}"), "cannot be lowered").await?;
    for node in cluster.nodes() {
        node.process()?.check_running()?;
    }
    drop(cluster);
    scratch.done();
    Ok(())
}
