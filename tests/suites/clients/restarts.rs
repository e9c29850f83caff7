//! Producers and members of the further libraries keep running while their broker is killed and started again. Each
//! library has a broker of its own, which is killed in the middle of its work.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::records::{Report, TestRecord};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, topic};
use tokio::task::JoinSet;

use super::{PARTITIONS, content};

/// The topic that the library writes, and the one that its member reads in a group of the same name.
const WRITTEN: &str = "written";
const READ: &str = "read";
/// The records of the library's producer, and its pause after each: four seconds.
const RECORDS: u64 = 200;
const PAUSE: Duration = Duration::from_millis(20);

ottla_tests::on_both_routes!(further_libraries_keep_running_through_a_kill_of_their_broker);
async fn further_libraries_keep_running_through_a_kill_of_their_broker(route: Route) -> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "go", "node");
    let mut libraries = JoinSet::new();
    for client in Client::FURTHER.into_iter().filter(|client| !client.is_slow_to_install()) {
        libraries
            .spawn(async move { run_through_kill(client, route).await.context(client.name()) });
    }
    while let Some(library) = libraries.join_next().await {
        library??;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn confluent_javascript_keeps_running_through_a_kill_of_its_broker() -> Result<()> {
    ottla_tests::isolate!(Light, "node", "node-native");
    run_through_kill(Client::ConfluentJavascript, Route::Inline).await?;
    run_through_kill(Client::ConfluentJavascript, Route::Object).await
}

async fn run_through_kill(client: Client, route: Route) -> Result<()> {
    let scratch = Scratch::new(&format!("clients-restart-{}-{route:?}", client.name()))?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    let bootstrap = &server.bootstrap();
    for name in [WRITTEN, READ] {
        topic::create(bootstrap, name, PARTITIONS as i32).await?;
    }
    let half = |seed| Write {
        bootstrap,
        topic: READ,
        partitions: PARTITIONS,
        count: RECORDS,
        seed,
        codec: "none",
        idempotent: true,
        pause: Duration::ZERO,
    };
    let idempotent = client.has_idempotence();
    let paced = Write { topic: WRITTEN, idempotent, pause: PAUSE, ..half(2) };
    Client::Rdkafka.produce(&half(0)).await?;

    // The member waits for the other half, which follows the kill. Both clients end by themselves when nothing happens.
    let read = Read { bootstrap, topic: READ, partitions: PARTITIONS, count: 2 * RECORDS };
    let write_and_kill = async {
        let wait = Wait::new("a stable group", SOON);
        while !is_stable(&server).await? {
            wait.pause().await?;
        }
        tokio::try_join!(client.produce(&paced), kill_after_first_record(&mut server))?;
        Client::Rdkafka.produce(&half(1)).await
    };
    let (found, ()) = tokio::try_join!(client.group(&read, READ), write_and_kill)?;
    let expected = Report::of(&content([0, 1], RECORDS, TestRecord::new));
    ensure!(found == expected, "its member reads {found:?}, not {expected:?}");
    check_written(&paced).await?;
    drop(server);
    scratch.done();
    Ok(())
}

/// Whether the group has a member with its partitions.
async fn is_stable(server: &Ottla) -> Result<bool> {
    Ok(server.ask_as_client("group list").await?.contains("Stable"))
}

async fn kill_after_first_record(server: &mut Ottla) -> Result<()> {
    let mut raw = RawClient::connect(&server.bootstrap()).await?;
    let wait = Wait::new("the first record", SOON);
    while topic::end(&mut raw, WRITTEN, 0).await? == 0 {
        wait.pause().await?;
    }
    server.kill().await?;
    server.start().await.map(drop)
}

/// All records are there: once each from an idempotent producer, and at least once from another.
async fn check_written(write: &Write<'_>) -> Result<()> {
    for partition in 0..PARTITIONS {
        let stored = topic::read(write.bootstrap, write.topic, partition as i32).await?.records;
        let mut found: Vec<_> = stored.into_iter().map(|(_, time, value)| (time, value)).collect();
        if !write.idempotent {
            // Each record has a later timestamp than the one before it.
            found.sort();
            found.dedup();
        }
        let indexes = (partition..write.count).step_by(PARTITIONS as usize);
        let records = indexes.map(|index| TestRecord::new(write.seed, index));
        let expected = records.map(|record| (record.timestamp, record.value.unwrap_or_default()));
        ensure!(expected.eq(found.iter().cloned()), "partition {partition} has {found:?}");
    }
    Ok(())
}
