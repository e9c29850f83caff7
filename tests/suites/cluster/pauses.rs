//! Pauses and throttling of a broker cost an application no error that it does not also get on Apache Kafka.
//!
//! Each library, with its default retries, writes a topic without idempotence, writes and reads another one in a group,
//! and calls its methods for operators. Those with transactions copy a topic.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::Process;
use ottla_tests::{Scratch, topic};
use tokio::task::JoinSet;

use super::every_library::{PARTITIONS, Workload, until_all_write};

const PAUSES_MS: [u64; 5] = [300, 1_200, 3_000, 6_000, 8_000];
const BETWEEN_PAUSES: Duration = Duration::from_secs(4);
const THROTTLED_FOR: Duration = Duration::from_secs(15);
/// The libraries whose drivers have transactions.
const COPIERS: [Client; 4] =
    [Client::Confluent, Client::FranzGo, Client::Sarama, Client::KafkaPython];

/// The start of the name of an application that calls the methods for operators.
const ADMIN: &str = "admin of";

/// The errors of applications, by their names.
type SeenErrors = BTreeMap<String, String>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn no_library_gets_an_error_from_pauses_that_kafka_spares_it() -> Result<()> {
    ottla_tests::isolate!(
        Alone,
        "kafka",
        "kcat",
        "python",
        "old-confluent",
        "java",
        "go",
        "node",
        "node-native",
        "rskafka"
    );
    let scratch = Scratch::new("pauses")?;
    let mut kafka = Kafka::start_new(&scratch).await?;
    let on_kafka = errors_at(&scratch, "kafka", &kafka.bootstrap(), kafka.process()).await?;
    drop(kafka);
    let mut ottla = Ottla::start_new(&scratch).await?;
    let mut on_ottla = errors_at(&scratch, "ottla", &ottla.bootstrap(), ottla.process()?).await?;
    println!("errors on Kafka: {on_kafka:#?}\nerrors on Ottla: {on_ottla:#?}");
    // The drivers for operators fail on Kafka even without a pause, for example when a change is not visible at once.
    on_ottla.retain(|name, _| name.starts_with(ADMIN) || !on_kafka.contains_key(name));
    ensure!(on_ottla.is_empty(), "{on_ottla:#?}");
    scratch.done();
    Ok(())
}

async fn errors_at(
    scratch: &Scratch,
    name: &str,
    bootstrap: &str,
    broker: &Process,
) -> Result<SeenErrors> {
    let end = scratch.path().join(format!("{name}-end"));
    let workload = |client| Workload {
        client,
        bootstrap: bootstrap.to_owned(),
        end: end.clone(),
        retries: "default",
    };
    let topics: Vec<_> = Client::every().flat_map(|client| workload(client).topics()).collect();
    for topic in &topics {
        topic::create(bootstrap, topic, PARTITIONS as i32).await?;
    }
    let mut copiers = Vec::new();
    for client in COPIERS {
        let copy = format!("copy-{}", client.name());
        topic::create(bootstrap, &copy, PARTITIONS as i32).await?;
        let log = scratch.path().join(format!("{name}-{copy}.log"));
        copiers.push((client.copy(bootstrap, "plain-java", &copy, &log)?, copy));
    }
    let mut applications = JoinSet::new();
    for client in Client::every() {
        let work = workload(client).run();
        applications.spawn(async move { (client.name().to_owned(), work.await) });
    }
    until_all_write(bootstrap, &topics, &mut JoinSet::new()).await?;
    for client in Client::ADMINS {
        let work = administer(workload(client));
        applications.spawn(async move { (format!("{ADMIN} {}", client.name()), work.await) });
    }

    for pause_ms in PAUSES_MS {
        delay(BETWEEN_PAUSES).await;
        broker.pause(Duration::from_millis(pause_ms)).await?;
    }
    delay(BETWEEN_PAUSES).await;
    broker.pause(Duration::from_millis(1_200)).await?;
    broker.throttle(THROTTLED_FOR).await?;
    delay(BETWEEN_PAUSES).await;

    std::fs::write(&end, "")?;
    let mut outcomes = applications.join_all().await;
    outcomes.extend(copiers.into_iter().map(|(mut copier, name)| (name, copier.check_running())));
    let failed = outcomes.into_iter().filter_map(|(name, outcome)| Some((name, outcome.err()?)));
    Ok(failed.map(|(name, error)| (name, format!("{error:#}"))).collect())
}

/// Fills a new topic and administers it, again and again.
async fn administer(work: Workload) -> Result<()> {
    let bootstrap = &work.bootstrap;
    for round in 0.. {
        if work.end.exists() {
            break;
        }
        let topic = &format!("admin-{}-{round}", work.client.name());
        topic::create(bootstrap, topic, 3).await.context("the creation")?;
        let write = Write {
            bootstrap,
            topic,
            partitions: 3,
            count: 30,
            seed: 1,
            codec: "none",
            idempotent: true,
            pause: Duration::ZERO,
        };
        Client::FranzGo.produce(&write).await?;
        let read = Read { bootstrap, topic, partitions: write.partitions, count: write.count };
        work.client.administer(&read, topic).await?;
    }
    Ok(())
}
