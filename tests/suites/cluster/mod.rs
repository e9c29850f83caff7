//! Three controllers and stateless brokers as processes: clients do not notice when one of them is
//! killed or stopped. The simulator bounds the time that each fault may cost them.

pub(crate) mod balanced;
mod drain;
mod every_library;
mod feature_level;
mod frozen_follower;
mod frozen_leader;
mod inline;
mod journals;
mod killed_in_zone;
mod locality;
mod one_way;
mod operator;
mod pauses;
mod rollback;
mod spare_ids;
mod store_away;
pub(crate) mod upgrade;
mod upgrade_features;
mod upgrade_plan;
mod zone_cut_off;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::cluster::Cluster;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::ottla::Ottla;
use ottla_tests::real_clients::{GROUP, MEMBERS, RealClients};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, http, remote_store, short_or, topic};
use serde_json::Value;

const ZONES: [&str; 2] = ["a", "b"];
const PARTITIONS: u64 = 3;
const RECORDS: u64 = 300;
/// Time that clients run before and after a fault.
const UNDISTURBED: Duration = Duration::from_secs(2);
/// A session lasts nine seconds.
const LONGER_THAN_A_SESSION: Duration = Duration::from_secs(12);

/// The requests of a store without a fault. In the long form they take as long as those of a remote one.
fn sound_store() -> ProxyFaults {
    short_or(ProxyFaults::default(), remote_store::latency())
}

/// The object store of a cluster: a folder. In the long form it is an S3 server that takes as long as a remote one.
pub(crate) struct ClusterStore {
    folder: String,
    remote: Option<(Versitygw, FaultProxy)>,
}

impl ClusterStore {
    pub(crate) async fn start(scratch: &Scratch) -> Result<Self> {
        let folder = format!("file://{}", scratch.path().join("objects").display());
        if short_or(true, false) {
            return Ok(Self { folder, remote: None });
        }
        let s3 = Versitygw::start_new(scratch).await?;
        let remote = remote_store::start(&s3, 1).await?;
        Ok(Self { folder, remote: Some((s3, remote)) })
    }

    /// Lets a node keep its objects there.
    fn prepare(&self, node: Ottla) -> Ottla {
        match &self.remote {
            Some((_, remote)) => node.on_s3_at(&remote.endpoint()),
            None => node.flag("--object-store", &self.folder),
        }
    }
}

/// Three controllers and a broker in each zone, not started yet. Their store ends with the first value.
async fn new_cluster(scratch: &Scratch, zones: &[&str]) -> Result<(ClusterStore, Cluster)> {
    let store = ClusterStore::start(scratch).await?;
    let cluster = Cluster::with_nodes(scratch, 3, zones, |_, node| Ok(store.prepare(node)))?;
    Ok((store, cluster))
}

/// The same, ready.
async fn start_cluster(scratch: &Scratch, zones: &[&str]) -> Result<(ClusterStore, Cluster)> {
    let (store, mut cluster) = new_cluster(scratch, zones).await?;
    cluster.start().await?;
    Ok((store, cluster))
}

/// The same with a route for small batches.
async fn start_on_route(
    scratch: &Scratch,
    zones: &[&str],
    route: Route,
) -> Result<(ClusterStore, Cluster)> {
    let (store, cluster) = new_cluster(scratch, zones).await?;
    let mut cluster = cluster.on_route(route);
    cluster.start().await?;
    Ok((store, cluster))
}

/// Waits until so many brokers have a session.
async fn until_sessions(asked: &Ottla, count: usize) -> Result<()> {
    let wait = Wait::new("the end of a session", SOON);
    loop {
        let (status, report) = http::get(asked.admin_port(), "/cluster").await?;
        if status == 200
            && serde_json::from_str::<Value>(&report)?["brokers"].as_array().map(Vec::len)
                == Some(count)
        {
            return Ok(());
        }
        wait.pause().await?;
    }
}

/// Writes records through one broker and reads them through another, with different clients.
async fn write_and_read(writer: &Ottla, reader: &Ottla, name: &str) -> Result<()> {
    topic::create(&writer.bootstrap(), name, PARTITIONS as i32).await?;
    let write = Write {
        bootstrap: &writer.bootstrap(),
        topic: name,
        partitions: PARTITIONS,
        count: RECORDS,
        seed: 1,
        codec: "lz4",
        idempotent: true,
        pause: Duration::ZERO,
    };
    Client::Rdkafka.produce(&write).await?;
    let bootstrap = reader.bootstrap();
    let read = Read { bootstrap: &bootstrap, topic: name, partitions: PARTITIONS, count: RECORDS };
    for client in [Client::Rdkafka, Client::Kcat] {
        let report = client.consume(&read).await?;
        ensure!(report == write.report(), "{}: {report:?}", client.name());
    }
    Ok(())
}

/// A broker keeps nothing on its machine: the first byte that it writes into a file ends it.
#[tokio::test]
async fn records_written_through_one_broker_are_read_through_another() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw", "kcat");
    let scratch = Scratch::new("cluster")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let mut cluster = Cluster::new(&scratch, 3, &ZONES, Some(&s3))?;
    cluster.brokers = cluster.brokers.into_iter().map(Ottla::writes_no_file).collect();
    cluster.start().await?;
    write_and_read(&cluster.brokers[0], &cluster.brokers[1], "forth").await?;
    write_and_read(&cluster.brokers[1], &cluster.brokers[0], "back").await?;
    locality::write_and_read_in_zones(&scratch, &cluster).await?;
    ensure!(!cluster.brokers[0].data().exists(), "a broker made a data directory");
    for node in cluster.nodes() {
        node.stop().await?;
    }
    scratch.done();
    Ok(())
}

ottla_tests::on_both_routes!(
    writes_resume_when_the_leader_or_a_broker_is_killed,
    flavor = "multi_thread",
    worker_threads = 2
);
async fn writes_resume_when_the_leader_or_a_broker_is_killed(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-kill")?;
    let (_store, mut cluster) = start_on_route(&scratch, &ZONES, route).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    inline::until_routed(&cluster.brokers, route).await?;
    cluster.kill_leader().await?;
    clients.until_progress().await.context("without the leader")?;
    cluster.start().await?;
    cluster.brokers[0].kill().await?;
    clients.until_progress().await.context("without a broker")?;
    println!("{:?}", clients.stop().await?);
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_do_not_notice_that_each_node_is_stopped_and_started() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-restart")?;
    let (_store, mut cluster) = start_cluster(&scratch, &ZONES).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    for _ in 0..short_or(1, 3) {
        for node in cluster.nodes() {
            clients.until_progress().await?;
            let (stopped, started) = (node.stop().await?, node.start().await?);
            println!("stopped in {stopped:?}, ready in {started:?}");
        }
    }
    let summary = clients.stop().await?;
    println!("{summary:?}");
    scratch.done();
    Ok(())
}

ottla_tests::on_both_routes!(
    everything_acknowledged_is_there_after_all_nodes_were_killed,
    flavor = "multi_thread",
    worker_threads = 2
);
async fn everything_acknowledged_is_there_after_all_nodes_were_killed(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-power")?;
    let (_store, mut cluster) = start_on_route(&scratch, &ZONES, route).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    inline::until_routed(&cluster.brokers, route).await?;
    clients.until_progress().await?;
    for node in cluster.nodes() {
        node.kill().await?;
    }
    let ready = cluster.start().await?;
    clients.until_progress().await?;
    let summary = clients.stop().await?;
    println!("ready in {ready:?}, {summary:?}");
    scratch.done();
    Ok(())
}

ottla_tests::on_both_routes!(
    nothing_is_lost_or_doubled_when_a_broker_freezes,
    flavor = "multi_thread",
    worker_threads = 2
);
/// A broker that does not run for longer than its session lasts is refused when it goes on, and registers
/// again.
async fn nothing_is_lost_or_doubled_when_a_broker_freezes(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-freeze")?;
    let (_store, mut cluster) = start_on_route(&scratch, &ZONES, route).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    inline::until_routed(&cluster.brokers, route).await?;
    clients.until_progress().await?;
    cluster.brokers[0].process()?.signal("STOP").await?;
    until_sessions(&cluster.brokers[1], 1).await?;
    delay(short_or(Duration::ZERO, Duration::from_secs(60))).await;
    cluster.brokers[0].process()?.signal("CONT").await?;
    cluster.brokers[0].until_logged(&["registering again"]).await?;
    clients.until_progress().await?;
    let summary = clients.stop().await?;
    println!("{summary:?}");
    scratch.done();
    Ok(())
}

ottla_tests::on_both_routes!(
    clients_do_not_notice_that_the_controllers_change,
    flavor = "multi_thread",
    worker_threads = 2
);
async fn clients_do_not_notice_that_the_controllers_change(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-members")?;
    let (store, mut cluster) = start_on_route(&scratch, &ZONES, route).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    inline::until_routed(&cluster.brokers, route).await?;

    // The disk of one is lost. To promote the old one instead of the new one changes nothing.
    cluster.controllers[1].kill().await?;
    std::fs::remove_dir_all(cluster.controllers[1].data())?;
    cluster.controllers[1].start().await?;
    let lost = cluster.raft_id(2, false).await?;
    cluster.ask(&format!("quorum promote {lost}")).await?;
    cluster.promote(2).await?;

    // Two more join. Then the first two leave.
    cluster.add_controller(&scratch, |node| store.prepare(node)).await?;
    cluster.add_controller(&scratch, |node| store.prepare(node)).await?;
    for node in 4..=5 {
        cluster.promote(node).await?;
    }
    for node in 1..=2 {
        cluster.remove_controller(node).await?;
    }

    // One controller of the brokers' list is left, by which a broker that starts finds the others. Then
    // it is replaced, too.
    cluster.brokers[0].stop().await?;
    cluster.brokers[0].start().await?;
    cluster.add_controller(&scratch, |node| store.prepare(node)).await?;
    cluster.promote(6).await?;
    cluster.remove_controller(3).await?;
    delay(LONGER_THAN_A_SESSION).await;
    clients.until_progress().await?;
    let summary = clients.stop().await?;
    println!("{summary:?}");
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_see_groups_with_their_members_and_lag() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-groups")?;
    let (_store, cluster) = start_cluster(&scratch, &ZONES).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    // Any broker answers, whether it coordinates the group or not.
    for broker in &cluster.brokers {
        let wait = Wait::new("a stable group with all its members", SOON);
        while let Err(error) = check_group(broker).await {
            wait.pause().await.context(error)?;
        }
    }
    clients.stop().await?;
    let lags =
        items(&cluster.brokers[0].ask_as_client(&format!("group lag {GROUP} -o json")).await?)?;
    ensure!(lags.len() == 2 && lags.iter().all(|one| one["lag"] == 0), "{lags:?}");
    scratch.done();
    Ok(())
}

/// Checks that a broker shows the group of [`RealClients`] as stable, with all members and partitions.
async fn check_group(broker: &Ottla) -> Result<()> {
    let groups = items(&broker.ask_as_client("group list -o json").await?)?;
    let is_stable = |group: &Value| group["group"] == GROUP && group["state"] == "Stable";
    ensure!(groups.len() == 1 && is_stable(&groups[0]), "{groups:?}");
    let members = items(&broker.ask_as_client(&format!("group describe {GROUP} -o json")).await?)?;
    ensure!(members.len() == MEMBERS, "{members:?}");
    let partitions = members.iter().filter_map(|member| member["partitions"].as_object());
    ensure!(partitions.map(|topics| topics.len()).sum::<usize>() == 2, "{members:?}");
    Ok(())
}

/// The items in a command's output for programs.
fn items(output: &str) -> Result<Vec<Value>> {
    let output: Value = serde_json::from_str(output)?;
    Ok(output["items"].as_array().context("no items")?.clone())
}

#[tokio::test]
async fn nodes_of_another_cluster_are_refused_by_name() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-foreign")?;
    let ours = Cluster::start_new(&scratch, &["a"]).await?;
    let other_scratch = Scratch::new("cluster-other")?;
    let mut other = Cluster::start_new(&other_scratch, &[]).await?;
    // A broker of one cluster with the bucket of the other.
    let folder = other_scratch.path().join("objects");
    let list: Vec<String> = (1..)
        .zip(&ours.controllers)
        .map(|(id, node)| format!("{id}@{}", node.rpc_address()))
        .collect();
    let mut lost = Ottla::new(&scratch, "lost")?
        .flag("--roles", "broker")
        .flag("--node-id", "12")
        .flag("--controllers", &list.join(","))
        .flag("--object-store", &format!("file://{}", folder.display()));
    let (status, said) = lost.start_refused().await?;
    ensure!(status.code() == Some(1), "{status}");
    for node in [&ours.controllers[0], &other.controllers[0]] {
        let output = node.output();
        let cluster = output.split_once("cluster=").map(|(_, rest)| rest).unwrap_or_default();
        let cluster = cluster.split_whitespace().next().context("no cluster id in the log")?;
        ensure!(said.contains(cluster), "{cluster} is not named: {said}");
    }
    for node in other.nodes() {
        node.stop().await?;
    }
    other_scratch.done();
    scratch.done();
    Ok(())
}
