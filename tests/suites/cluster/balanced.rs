//! Clients reach the brokers only through one load balancer per zone.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{DescribeGroupsRequest, GroupId, MetadataRequest};
use ottla_env::delay;
use ottla_tests::cluster::Cluster;
use ottla_tests::driver::Client;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, ports, topic};
use ottla_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, WireInternalTopic, WireSubtopology,
    WireTopology,
};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::drain::wait_for_clients;
use super::every_library::{PARTITIONS, Workload, main_libraries, until_all_write};
use super::{ClusterStore, UNDISTURBED};

/// Gives each connection to the next broker that accepts it.
async fn balance(listener: TcpListener, brokers: Vec<String>) -> Result<()> {
    let mut connections = JoinSet::new();
    for turn in 0.. {
        let (mut client, _) = listener.accept().await?;
        let mut brokers = brokers.clone();
        let first = turn % brokers.len();
        brokers.rotate_left(first);
        connections.spawn(async move {
            for broker in brokers {
                if let Ok(mut broker) = TcpStream::connect(broker).await {
                    [&client, &broker].iter().try_for_each(|socket| socket.set_nodelay(true))?;
                    return copy_bidirectional(&mut client, &mut broker).await.map(drop);
                }
            }
            Ok(())
        });
    }
    Ok(())
}

/// Two brokers in each of two zones, not started yet. Returns the addresses of the load balancers, which run in `tasks`.
pub(crate) async fn balanced_cluster(
    scratch: &Scratch,
    store: &ClusterStore,
    tasks: &mut JoinSet<Result<()>>,
) -> Result<(Cluster, [String; 2])> {
    let addresses = [ports::free()?, ports::free()?].map(|port| format!("127.0.0.1:{port}"));
    let cluster = Cluster::with_nodes(scratch, 1, &["a", "b", "a", "b"], |at, node| {
        let node = store.prepare(node).flag("--kafka-advertise", &addresses[at % 2]);
        Ok(node.env("OTTLA__KAFKA__BALANCED_LISTENERS", "PLAINTEXT"))
    })?;
    for (zone, address) in addresses.iter().enumerate() {
        let brokers = cluster.brokers.iter().skip(zone).step_by(2).map(|one| one.bootstrap());
        let listener = TcpListener::bind(address.parse::<SocketAddr>()?).await?;
        tasks.spawn(balance(listener, brokers.collect()));
    }
    Ok((cluster, addresses))
}

async fn shown_brokers(bootstrap: &str) -> Result<String> {
    let mut client = RawClient::connect(bootstrap).await?;
    let brokers = client.call(version::METADATA, &MetadataRequest::default()).await?.brokers;
    ensure!(brokers.len() == 2, "{brokers:?}");
    Ok(format!("{brokers:?}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn main_libraries_keep_their_brokers_and_their_groups_while_a_zone_scales() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "old-confluent", "java", "go");
    scale_a_zone(main_libraries()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn every_library_keeps_its_brokers_and_its_group_while_a_zone_scales() -> Result<()> {
    ottla_tests::isolate!(
        Alone,
        "kcat",
        "python",
        "old-confluent",
        "java",
        "go",
        "node",
        "node-native",
        "rskafka"
    );
    scale_a_zone(Client::every()).await
}

async fn scale_a_zone(libraries: impl Iterator<Item = Client>) -> Result<()> {
    let scratch = Scratch::new("cluster-balanced")?;
    let (store, mut balancers) = (ClusterStore::start(&scratch).await?, JoinSet::new());
    let (mut cluster, addresses) = balanced_cluster(&scratch, &store, &mut balancers).await?;
    let mut joining = cluster.brokers.pop().context("no broker")?;
    cluster.start().await?;
    let (first, end) = (cluster.brokers[0].bootstrap(), scratch.path().join("end"));
    let (shown, mut topics, mut clients) = (shown_brokers(&first).await?, vec![], JoinSet::new());
    for client in libraries {
        let name = format!("read-{}", client.name());
        topic::create(&first, &name, PARTITIONS as i32).await?;
        topics.push(name.clone());
        let workload = Workload {
            client,
            bootstrap: addresses[0].clone(),
            end: end.clone(),
            retries: Workload::usual_retries(),
        };
        clients.spawn(async move { workload.write_and_read(&name).await.context(name) });
    }
    until_all_write(&first, &topics, &mut clients).await?;
    joining.start().await?;
    delay(UNDISTURBED).await;
    ensure!(shown_brokers(&joining.bootstrap()).await? == shown);
    // All clients of its zone must reconnect.
    cluster.brokers[1].stop().await?;
    until_all_write(&first, &topics, &mut clients).await?;
    ensure!(shown_brokers(&addresses[1]).await? == shown);
    std::fs::write(&end, "")?;
    wait_for_clients(clients).await?;
    let groups = cluster.brokers[0].ask_as_client("group list").await?;
    ensure!(groups.matches("read-franz-go").count() == 1, "{groups}");
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_coordinator_checks_the_rights_of_the_client_and_a_drained_broker_lets_it_go()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-balanced-rights")?;
    let (store, mut balancers) = (ClusterStore::start(&scratch).await?, JoinSet::new());
    let (cluster, _) = balanced_cluster(&scratch, &store, &mut balancers).await?;
    let cluster = cluster.env("OTTLA__SECURITY__AUTHORIZATION", "true");
    let cluster = cluster.env("OTTLA__SECURITY__ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true");
    let mut cluster = cluster.env("OTTLA__ADMIN__AUTHENTICATION", "false");
    cluster.start().await?;
    let entry = &cluster.brokers[0];
    let rule = "--allow-host 127.0.0.2 --operation describe --resource-pattern-type prefixed";
    entry
        .ask_as_client(&format!("acl create --allow-principal ANONYMOUS --group g {rule}"))
        .await?;
    let groups: Vec<_> = (0..32).map(|index| GroupId(format!("g{index}").into())).collect();
    let request = DescribeGroupsRequest::default().with_groups(groups.clone());
    let denied = ResponseError::GroupAuthorizationFailed.code();
    for (from, code) in [([127, 0, 0, 3], denied), ([127, 0, 0, 2], 0)] {
        let mut client = RawClient::connect_from(from.into(), &entry.bootstrap()).await?;
        let wait = Wait::new("the ACL at every coordinator", SOON);
        loop {
            let described = client.call(5, &request).await?.groups;
            ensure!(described.iter().map(|one| &one.group_id).eq(&groups), "{described:?}");
            if described.iter().all(|one| one.error_code == code) {
                break;
            }
            wait.pause().await.with_context(|| format!("{described:?}"))?;
        }
    }

    let mut client = RawClient::connect(&entry.bootstrap()).await?;
    client.brokers().await?;
    cluster.ask("node drain 11").await?;
    let wait = Wait::new("the end of the connection", SOON);
    while client.brokers().await.is_ok() {
        wait.pause().await?;
    }
    let mut late = RawClient::connect(&entry.bootstrap()).await?;
    ensure!([late.brokers().await?, late.brokers().await?] == [2, 2], "a new connection stays");
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_coordinator_fails_the_description_of_no_other_group() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-balanced-frozen")?;
    let store = ClusterStore::start(&scratch).await?;
    let mut balancers = JoinSet::new();
    let (mut cluster, _) = balanced_cluster(&scratch, &store, &mut balancers).await?;
    cluster.start().await?;
    let groups = (0..200).map(|index| GroupId(format!("g{index}").into())).collect();
    let request = DescribeGroupsRequest::default().with_groups(groups);
    let mut client = RawClient::connect(&cluster.brokers[0].bootstrap()).await?;
    let wait = Wait::new("all coordinators", SOON);
    while client.call(5, &request).await?.groups.iter().any(|group| group.error_code != 0) {
        wait.pause().await?;
    }

    cluster.brokers[3].process()?.signal("STOP").await?;
    let described = client.call(5, &request).await?.groups;
    cluster.brokers[3].process()?.signal("CONT").await?;
    let failed = described.iter().filter(|group| group.error_code != 0).count();
    ensure!(failed < 80, "one of four brokers has failed {failed} of 200 groups");
    scratch.done();
    Ok(())
}

/// The first heartbeat of an application that reads `in` and has one store.
fn streams_join() -> StreamsGroupHeartbeatRequest {
    let changelog = WireInternalTopic { name: "app-store-changelog".into(), ..Default::default() };
    let subtopology = WireSubtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["in".into()],
        state_changelog_topics: vec![changelog],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        topology: Some(WireTopology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".into()),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streams_member_gets_its_internal_topic_and_its_tasks_at_every_broker() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-balanced-streams")?;
    let store = ClusterStore::start(&scratch).await?;
    let mut balancers = JoinSet::new();
    let (mut cluster, _) = balanced_cluster(&scratch, &store, &mut balancers).await?;
    cluster.start().await?;
    topic::create(&cluster.brokers[0].bootstrap(), "in", 2).await?;
    let describe =
        StreamsGroupDescribeRequest { group_ids: vec!["app".into()], ..Default::default() };
    for broker in &cluster.brokers {
        let mut client = RawClient::connect(&broker.bootstrap()).await?;
        let wait = Wait::new("the member's tasks", SOON);
        let tasks = loop {
            let response = client.call(1, &streams_join()).await?;
            match &response.active_tasks {
                Some(tasks) if !tasks.is_empty() => break tasks.clone(),
                _ => wait.pause().await.with_context(|| format!("{response:?}"))?,
            }
        };
        ensure!(tasks[0].partitions == [0, 1], "{tasks:?}");
        let described = client.call(1, &describe).await?.groups;
        let member = described[0].members.first().with_context(|| format!("{described:?}"))?;
        ensure!(member.assignment.active_tasks == tasks, "{member:?}");
    }
    scratch.done();
    Ok(())
}
