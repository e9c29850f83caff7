//! SIGTERM ends a broker after its clients have moved to others. They move to a broker that joins. None
//! of them sees an error.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, remote_store, short_or, topic};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::every_library::{PARTITIONS, Workload, until_all_write};

const ZONES: [&str; 2] = ["a", "a"];
/// Java is the first, because it takes the longest to start.
const CLIENTS: [Client; 3] = [Client::Java, Client::Rdkafka, Client::FranzGo];
/// Records of a producer of [`start_clients`], with this pause after each: 18 seconds.
const RECORDS: u64 = 900;
const PAUSE: Duration = Duration::from_millis(20);
/// Each broker is stopped once in a trial.
const TRIALS: u32 = 1;
const TRIALS_LONG: u32 = 30;

/// Runs an idempotent producer and a group consumer of a client. The consumer must read exactly the
/// producer's records.
async fn produce_and_consume(client: Client, bootstrap: String, topic: String) -> Result<()> {
    let (bootstrap, topic) = (bootstrap.as_str(), topic.as_str());
    let write = Write {
        bootstrap,
        topic,
        partitions: PARTITIONS,
        count: RECORDS,
        seed: 1,
        codec: "lz4",
        idempotent: true,
        pause: PAUSE,
    };
    let read = Read { bootstrap, topic, partitions: PARTITIONS, count: RECORDS };
    let group = format!("group-{topic}");
    let (produced, read) = tokio::join!(client.produce(&write), client.group(&read, &group));
    produced.with_context(|| format!("the producer of {topic}"))?;
    let read = read.with_context(|| format!("the consumer of {topic}"))?;
    ensure!(read == write.report(), "{topic}: other records were read: {read:?}");
    Ok(())
}

/// Waits until a producer has written records.
async fn wait_for_records(bootstrap: &str, topic: &str) -> Result<()> {
    let mut client = RawClient::connect(bootstrap).await?;
    let wait = Wait::new("the first record", SOON);
    while topic::end(&mut client, topic, 0).await? == 0 {
        wait.pause().await?;
    }
    Ok(())
}

/// The time until a broker has got a produce request.
async fn until_used(broker: &Ottla) -> Result<Duration> {
    let begin = Instant::now();
    let produces = [("api", "Produce")];
    let wait = Wait::new("a client of the started broker", SOON);
    while broker.scrape().await?.sum("ottla_kafka_requests_total", &produces) == 0.0 {
        wait.pause().await?;
    }
    Ok(begin.elapsed())
}

/// Starts all clients, each with a topic of its own, and waits until each has written records.
pub(super) async fn start_clients(bootstrap: &str, trial: &str) -> Result<JoinSet<Result<()>>> {
    let mut clients = JoinSet::new();
    for client in CLIENTS {
        let topic = format!("{}-{trial}", client.name());
        topic::create(bootstrap, &topic, PARTITIONS as i32).await?;
        clients.spawn(produce_and_consume(client, bootstrap.to_owned(), topic.clone()));
        wait_for_records(bootstrap, &topic).await.context(topic)?;
    }
    Ok(clients)
}

/// Waits until all clients have ended. None may have seen an error.
pub(super) async fn wait_for_clients(mut clients: JoinSet<Result<()>>) -> Result<()> {
    while let Some(client) = clients.join_next().await {
        client??;
    }
    Ok(())
}

/// Stops and starts every broker while the clients run; returns the longest stop, and the longest time until a
/// broker that was started was used.
async fn run_trial(scratch: &Scratch, cluster: &mut Cluster, trial: u32) -> Result<[Duration; 2]> {
    let bootstrap = cluster.bootstrap();
    let end = scratch.path().join(format!("end-{trial}"));
    let topics = CLIENTS.map(|client| format!("{}-{trial}", client.name()));
    let mut clients = JoinSet::new();
    for (client, name) in CLIENTS.into_iter().zip(topics.clone()) {
        topic::create(&bootstrap, &name, PARTITIONS as i32).await?;
        let workload = Workload {
            client,
            bootstrap: bootstrap.clone(),
            end: end.clone(),
            retries: Workload::usual_retries(),
        };
        clients.spawn(async move { workload.write_and_read(&name).await.context(name) });
    }
    let (mut longest, mut unused) = (Duration::ZERO, Duration::ZERO);
    for broker in &mut cluster.brokers {
        until_all_write(&bootstrap, &topics, &mut clients).await?;
        longest = longest.max(broker.stop().await?);
        broker.start().await?;
        unused = unused.max(until_used(broker).await?);
    }
    std::fs::write(&end, "")?;
    wait_for_clients(clients).await?;
    Ok([longest, unused])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_see_no_error_when_brokers_are_stopped_and_started() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw", "java", "go");
    let scratch = Scratch::new("cluster-drain")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let remote = remote_store::start(&s3, 1).await?;
    let endpoint = short_or(s3.endpoint(), remote.endpoint());
    let cluster = Cluster::new(&scratch, 3, &ZONES, Some(&s3))?;
    let mut cluster = cluster.env("OTTLA__OBJECT_STORE__ENDPOINT", &endpoint);
    cluster.start().await?;
    for trial in 0..short_or(TRIALS, TRIALS_LONG) {
        let begin = Instant::now();
        let [longest, unused] =
            run_trial(&scratch, &mut cluster, trial).await.with_context(|| format!("{trial}"))?;
        println!(
            "trial {trial}: the longest stop took {longest:.1?}, clients came back within {unused:.1?}, all took {:.1?}",
            begin.elapsed()
        );
    }
    scratch.done();
    Ok(())
}
