//! Each client library writes records to one server and reads them again, in a group if it has groups.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::server::Server;
use ottla_tests::{Scratch, topic};
use tokio::task::JoinSet;

use super::PARTITIONS;

const RECORDS: u64 = 400;

#[tokio::test]
#[ignore = "make test-release"]
async fn every_library_reads_what_it_wrote() -> Result<()> {
    ottla_tests::isolate!(
        Heavy,
        "kcat",
        "python",
        "old-confluent",
        "java",
        "go",
        "node",
        "node-native",
        "rskafka"
    );
    let scratch = Scratch::new("clients-smoke")?;
    let server = Server::start(&scratch).await?;
    let mut libraries = JoinSet::new();
    for client in Client::every() {
        let bootstrap = server.bootstrap();
        libraries.spawn(async move { round_trip(&bootstrap, client).await.context(client.name()) });
    }
    let outcomes = libraries.join_all().await;
    let failures: Vec<_> = outcomes.into_iter().filter_map(Result::err).collect();
    ensure!(failures.is_empty(), "{failures:?}");
    drop(server);
    scratch.done();
    Ok(())
}

async fn round_trip(bootstrap: &str, client: Client) -> Result<()> {
    let topic = client.name();
    topic::create(bootstrap, topic, PARTITIONS as i32).await?;
    let write = Write {
        bootstrap,
        topic,
        partitions: PARTITIONS,
        count: RECORDS,
        seed: 1,
        codec: "gzip",
        idempotent: client.has_idempotence(),
        pause: Duration::ZERO,
    };
    client.produce(&write).await?;
    let read = Read { bootstrap, topic, partitions: PARTITIONS, count: RECORDS };
    let found = match client {
        Client::Rskafka => client.consume(&read).await?,
        _ => client.group(&read, topic).await?,
    };
    let expected = match client {
        // It writes its own timestamps and headers.
        Client::Kcat => Client::Rdkafka.consume(&read).await?,
        _ => write.report(),
    };
    ensure!(found == expected, "{found:?} instead of {expected:?}");
    Ok(())
}
