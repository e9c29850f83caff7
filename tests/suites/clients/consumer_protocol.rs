//! Java consumers share a topic by the consumer protocol (KIP-848), in which the coordinator of their group assigns the
//! partitions. It is killed while they read. They continue when it starts again, and on a cluster with another one.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::java_members::JavaMembers;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::{Route, Scratch, member, topic};

use super::{PARTITIONS, ZONES};

const TOPIC: &str = "shared";
/// The subscription of the members, which the coordinator resolves.
const PATTERN: &str = "^shared$";
const GROUP: &str = "consumers";
const MEMBERS: usize = 2;
/// Members learn of another assignment with a heartbeat. The default of 5 seconds would take most of a test's time.
const HEARTBEAT: (&str, &str) = ("OTTLA__CONSUMER_GROUPS__HEARTBEAT_INTERVAL", "300ms");
/// The records of the paced writer, and its pause after each until the fault: they last for a minute.
const RECORDS: u64 = 1_200;
const PAUSE: Duration = Duration::from_millis(50);

#[tokio::test]
#[ignore = "make test-long"]
async fn java_consumers_continue_when_their_broker_is_killed_and_starts_again() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java");
    share_across_restart(Route::Inline).await?;
    share_across_restart(Route::Object).await
}

async fn share_across_restart(route: Route) -> Result<()> {
    let scratch = Scratch::new(&format!("consumer-groups-{route:?}"))?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route).env(HEARTBEAT.0, HEARTBEAT.1);
    server.start().await?;
    let bootstrap = server.bootstrap();
    let restart = async {
        let described = server.ask_as_client(&format!("group describe {GROUP}")).await?;
        ensure!(described.contains(TOPIC), "no member with partitions: {described}");
        server.kill().await?;
        server.start().await.map(drop)
    };
    Box::pin(share_across(&scratch, &bootstrap, restart)).await?;
    scratch.done();
    Ok(())
}

/// The killed broker does not come back.
#[tokio::test]
async fn java_consumers_continue_with_another_broker_when_their_coordinator_is_killed() -> Result<()>
{
    ottla_tests::isolate!(Heavy, "java");
    let scratch = Scratch::new("consumer-groups-cluster")?;
    let mut cluster = Cluster::new(&scratch, 3, &ZONES, None)?.env(HEARTBEAT.0, HEARTBEAT.1);
    cluster.start().await?;
    let bootstrap = cluster.bootstrap();
    let kill = async {
        let mut client = RawClient::connect(&bootstrap).await?;
        let coordinator = member::coordinator(&mut client, GROUP).await? as usize;
        cluster.brokers[coordinator - FIRST_BROKER].kill().await
    };
    share_across(&scratch, &bootstrap, kill).await?;
    scratch.done();
    Ok(())
}

/// Two members share the partitions, and `fault` happens while both read. They read every record, and none again whose
/// offset was committed. Then another member continues after their offsets.
async fn share_across(
    scratch: &Scratch,
    bootstrap: &str,
    fault: impl Future<Output = Result<()>>,
) -> Result<()> {
    topic::create(bootstrap, TOPIC, PARTITIONS as i32).await?;
    let mut members = JavaMembers::new(scratch, bootstrap, PATTERN, GROUP);
    (0..MEMBERS).try_for_each(|_| members.start("consumer"))?;
    members.until(|reads| reads.owners == MEMBERS).await?;

    let write = Write {
        bootstrap,
        topic: TOPIC,
        partitions: PARTITIONS,
        count: RECORDS,
        seed: 7,
        codec: "none",
        idempotent: true,
        pause: PAUSE,
    };
    let all = RECORDS as usize;
    let fault_while_reading = async {
        let reads = members.until(|reads| reads.readers == MEMBERS).await?;
        ensure!(reads.records.len() < all, "everything was read before the fault");
        fault.await
    };
    Client::Rdkafka
        .produce_during(&write, &scratch.path().join("fault"), fault_while_reading)
        .await?;
    let reads = members.until(|reads| reads.records.len() == all && reads.is_settled()).await?;
    reads.check_repeats()?;
    members.stop_all().await?;

    let more = Write { seed: 8, pause: Duration::ZERO, ..write };
    Client::Rdkafka.produce(&more).await?;
    let read = Read { bootstrap, topic: TOPIC, partitions: PARTITIONS, count: RECORDS };
    let rest = Client::Java.consumer_group(&read, GROUP).await?;
    let from = (RECORDS / PARTITIONS) as i64;
    let goes_on = rest.ranges.values().all(|(first, _)| *first == from);
    ensure!(rest.count == RECORDS && goes_on, "offsets were lost or not used: {rest:?}");
    Ok(())
}
