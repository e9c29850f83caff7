//! Controllers that are gone, or do not vote.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use tokio::task::JoinSet;

use super::{readiness, run, run_at, until_found, until_healthy};

const STATUS_COMMANDS: [&str; 5] =
    ["cluster health", "cluster status", "cluster nodes", "cluster zones", "quorum status"];

/// Checks that an error names the silent controllers, in words and without a dump of values.
fn names_all(errors: &str, silent: &[String]) -> Result<()> {
    let is_plain = errors.contains("not answer") && !errors.contains(['{', '}']);
    ensure!(is_plain && silent.iter().all(|address| errors.contains(address)), "{errors}");
    Ok(())
}

async fn until_unready(node: &Ottla, reason: &str) -> Result<()> {
    let wait = Wait::new("an unready node", SOON);
    while readiness(node).await? != (503, format!("{reason}\n")) {
        wait.pause().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_commands_name_the_silent_controllers_and_no_node_is_ready() -> Result<()>
{
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-no-quorum")?;
    let mut cluster = Cluster::start_new(&scratch, &["a"]).await?;
    let (leader, mut silent) = (cluster.leader().await?, Vec::new());
    for follower in [(leader + 1) % 3, (leader + 2) % 3] {
        silent.push(cluster.controllers[follower].rpc_address());
        cluster.controllers[follower].kill().await?;
    }
    let (survivor, broker) = (&cluster.controllers[leader], &cluster.brokers[0]);
    // Each of them waits for an election, so they run side by side.
    let mut commands = JoinSet::new();
    for port in [survivor.admin_port(), broker.admin_port()] {
        for command in STATUS_COMMANDS {
            commands.spawn(run_at(port, command));
        }
    }
    let (_, _, of_job) = broker.run_beside("sweep status").await?;
    for one in commands.join_all().await {
        let one = one?;
        ensure!(one.code != Some(0), "{one:?}");
        names_all(&one.errors, &silent)?;
    }
    names_all(&of_job, &silent)?;
    until_unready(survivor, "the node has no contact with a leader").await?;
    until_unready(broker, "the broker has no session").await?;

    cluster.start().await?;
    until_healthy(&cluster.brokers[0]).await?;
    cluster.controllers[leader].until_logged(&["fault ended after", "no_leader"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_starting_node_names_the_controllers_that_it_waits_for() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-starting")?;
    let mut cluster = Cluster::new(&scratch, 3, &[], None)?;
    cluster.controllers[0].spawn()?;
    let silent = [1, 2].map(|place| cluster.controllers[place].rpc_address());
    let wait = Wait::new("the names of the silent controllers", SOON);
    while let Err(error) =
        names_all(&run(&cluster.controllers[0], "quorum status").await?.errors, &silent)
    {
        wait.pause().await.map_err(|timeout| timeout.context(error))?;
    }
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_with_a_new_disk_is_reported_until_it_votes() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-learner")?;
    let mut cluster = Cluster::start_new(&scratch, &["a"]).await?;
    let place = (cluster.leader().await? + 1) % 3;
    cluster.controllers[place].kill().await?;
    std::fs::remove_dir_all(cluster.controllers[place].data())?;
    cluster.start().await?;
    let line = until_found(&cluster.brokers[0], "controller_not_voting", Some(place + 1)).await?;
    let promote = format!("quorum promote {}", cluster.raft_id(place + 1, true).await?);
    ensure!(line.contains("is a learner") && line.contains(&promote), "{line}");
    cluster.ask(&promote).await?;
    until_healthy(&cluster.brokers[0]).await?;
    scratch.done();
    Ok(())
}
