//! Exact counts on a cluster, while instances and brokers come and go.

use anyhow::{Result, ensure};
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::raw::RawClient;
use ottla_tests::{Scratch, member};

use super::application::{GROUP, WordCount, are_balanced, stop};
use super::{SHORT_BOUNDS, SHORT_HEARTBEATS, SHORT_SESSIONS};

async fn kill_coordinator(cluster: &mut Cluster) -> Result<()> {
    let mut client = RawClient::connect(&cluster.bootstrap()).await?;
    let node = member::coordinator(&mut client, GROUP).await?;
    cluster.brokers[node as usize - FIRST_BROKER].kill().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn counts_are_exact_through_kills_and_scaling() -> Result<()> {
    ottla_tests::isolate!(Alone, "java", "kafka");
    let scratch = Scratch::new("streams-groups-faults")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a", "b", "c"], None)?;
    for (name, value) in SHORT_BOUNDS {
        cluster = cluster.env(name, value);
    }
    cluster.start().await?;
    let mut count = WordCount::new(&scratch, &cluster.bootstrap()).await?;
    count.configure(&format!("{SHORT_HEARTBEATS},{SHORT_SESSIONS}")).await?;
    let mut first = count.start("first", &[])?;
    count.count_more(1_000).await?;

    let mut second = count.start("second", &[])?;
    count.until_members(|instances| are_balanced(instances, &["first", "second"])).await?;
    count.send(1_000)?;
    kill_coordinator(&mut cluster).await?;
    count.count_more(1_000).await?;
    cluster.start().await?;

    // The coordinator changes while tasks move.
    let third = count.start("third", &[])?;
    count.until_members(|instances| instances.contains_key("third")).await?;
    kill_coordinator(&mut cluster).await?;
    count.until_members(|instances| are_balanced(instances, &["first", "second", "third"])).await?;
    cluster.start().await?;

    count.send(1_000)?;
    first.kill().await?;
    count.until_members(|instances| are_balanced(instances, &["second", "third"])).await?;
    count.count_more(1_000).await?;

    // The group has a killed instance and its successor, which are one process to the assignor.
    count.send(1_000)?;
    second.kill().await?;
    let _second = count.start("second", &[])?;
    count.count_more(1_000).await?;

    count.send(1_000)?;
    stop(third).await?;
    count.until_members(|instances| are_balanced(instances, &["second"])).await?;
    count.count_more(1_000).await?;
    ensure!(cluster.ask("txn list").await?.contains("count-"), "Streams uses no transactions");
    scratch.done();
    Ok(())
}
