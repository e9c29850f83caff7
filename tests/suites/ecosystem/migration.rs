//! The steps of `docs/migrating.md` with MirrorMaker 2, read from the page. The settings of its Apache Kafka are not the
//! defaults.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use ottla_env::Clock;
use ottla_tests::committed::client_config;
use ottla_tests::kafka::Kafka;
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::process::{self, Process};
use ottla_tests::{Scratch, jvm, root, topic};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Message, Offset, TopicPartitionList};
use tokio::process::Command;

use super::{WITHIN, until};

const DAY_MS: i64 = 86_400_000;
/// MirrorMaker leaves out such a group by default.
const GROUP: &str = "connect-billing";
/// The last one has a name that MirrorMaker leaves out by default.
const TOPICS: [&str; 5] = ["orders", "stamped", "scans", "table", "strict.replica"];

const KAFKA: &str = "\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:ANONYMOUS\n\
    log.retention.hours=2160\n\
    message.max.bytes=5000000\n\
    log.cleaner.delete.retention.ms=172800000\n\
    offsets.topic.num.partitions=1\n\
    transaction.state.log.num.partitions=1\n";

/// The key, the value and the timestamp of a record.
type Copied = (Option<Vec<u8>>, Option<Vec<u8>>, Option<i64>);

/// The blocks of a language in the page, with these addresses.
pub fn blocks(language: &str, kafka: &str, ottla: &str) -> Result<Vec<String>> {
    let page = fs::read_to_string(root().join("docs/migrating.md"))?;
    let page = page.replace("kafka-1:9092", kafka).replace("ottla-1:9092", ottla);
    let opening = format!("```{language}\n");
    let blocks = page.split(&opening).skip(1).filter_map(|rest| rest.split("```").next());
    Ok(blocks.map(|block| block.trim().to_owned()).collect())
}

/// Runs a script with the binary under test as `ottla`, and returns its output.
pub async fn shell(directory: &Path, script: &str) -> Result<String> {
    let ottla = binary()?.canonicalize()?;
    let script = format!("ottla() {{ '{}' \"$@\"; }}\n{script}", ottla.display());
    let mut bash = Command::new("bash");
    bash.args(["-e", "-o", "pipefail", "-c", &script]).current_dir(directory);
    process::run(bash, WITHIN).await
}

fn consumer(bootstrap: &str) -> Result<BaseConsumer> {
    let mut config = client_config(bootstrap);
    config.set("group.id", GROUP).set("enable.auto.commit", "false");
    Ok(config.set("enable.partition.eof", "true").set("auto.offset.reset", "error").create()?)
}

fn at(topic: &str, offset: Offset) -> Result<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(topic, 0, offset)?;
    Ok(list)
}

/// The committed records of partition 0.
fn read(bootstrap: &str, topic: &str, from: Offset) -> Result<Vec<Copied>> {
    let consumer = consumer(bootstrap)?;
    consumer.assign(&at(topic, from)?)?;
    let mut found = Vec::new();
    loop {
        match consumer.poll(WITHIN).context("no end of the partition")? {
            Err(KafkaError::PartitionEOF(_)) => return Ok(found),
            polled => {
                let record = polled?;
                let key = record.key().map(<[u8]>::to_vec);
                found.push((
                    key,
                    record.payload().map(<[u8]>::to_vec),
                    record.timestamp().to_millis(),
                ));
            }
        }
    }
}

/// Writes records that a careless copy would change or refuse, and commits the first of `orders`.
fn write_records(kafka: &str) -> Result<()> {
    let mut config = client_config(kafka);
    config.set("transactional.id", "shop").set("message.max.bytes", "5000000");
    let producer: BaseProducer = config.set("compression.type", "zstd").create()?;
    producer.init_transactions(WITHIN)?;
    let now = Clock::system().now().0;
    let large = "x".repeat(4_000_000);
    let committed = [
        ("orders", Some("a month old"), now - 30 * DAY_MS),
        ("stamped", Some("by the broker"), now),
        ("scans", Some(large.as_str()), now),
        ("table", None, now),
        ("strict.replica", Some("old"), now - 2 * DAY_MS),
        ("strict.replica", Some("early"), now + DAY_MS),
    ];
    let aborted = [("orders", Some("aborted"), now)];
    let last = [("orders", Some("last"), now)];
    for records in [&committed[..], &aborted, &last] {
        producer.begin_transaction()?;
        for (topic, value, time) in records {
            let mut record =
                BaseRecord::<str, str>::to(topic).partition(0).key("key").timestamp(*time);
            record.payload = *value;
            producer.send(record).map_err(|(error, _)| error)?;
        }
        producer.flush(WITHIN)?;
        match records == aborted {
            true => producer.abort_transaction(WITHIN)?,
            false => producer.commit_transaction(WITHIN)?,
        }
    }
    Ok(consumer(kafka)?.commit(&at("orders", Offset::Offset(1))?, CommitMode::Sync)?)
}

async fn fill(kafka: &str) -> Result<()> {
    topic::create_with(kafka, "orders", 3, &[("min.insync.replicas", "1")]).await?;
    topic::create_with(kafka, "stamped", 1, &[("message.timestamp.type", "LogAppendTime")]).await?;
    topic::create_with(kafka, "scans", 1, &[("max.message.bytes", "2000")]).await?;
    topic::create_with(kafka, "table", 1, &[("cleanup.policy", "compact")]).await?;
    topic::create_with(
        kafka,
        "strict.replica",
        1,
        &[("message.timestamp.after.max.ms", "172800000")],
    )
    .await?;
    write_records(kafka)?;
    let mut tools = KafkaTools::start(kafka)?;
    for (tool, arguments) in [
        (
            "configs",
            "--alter --topic strict.replica --add-config message.timestamp.after.max.ms=1000,message.timestamp.before.max.ms=1000",
        ),
        ("configs", "--alter --broker-defaults --add-config log.retention.bytes=5000000000"),
        ("configs", "--alter --user alice --add-config SCRAM-SHA-256=[password=of-alice]"),
        ("configs", "--alter --user alice --add-config SCRAM-SHA-512=[password=of-alice]"),
        ("configs", "--alter --user alice --add-config producer_byte_rate=1048576"),
        ("configs", "--alter --client-defaults --add-config request_percentage=400"),
        ("configs", "--alter --ip 192.0.2.1 --add-config connection_creation_rate=5"),
        ("acls", "--add --allow-principal User:alice --operation All --topic orders"),
        (
            "acls",
            "--add --allow-principal User:alice --producer --topic sc --transactional-id shop --resource-pattern-type prefixed",
        ),
        (
            "acls",
            "--add --deny-principal User:bob --deny-host 192.0.2.1 --operation Read --group billing",
        ),
    ] {
        tools.output(tool, arguments).await?;
    }
    Ok(())
}

/// The lines that Kafka's own tools print about ACLs, users, quotas, and the configs that applications depend on.
async fn described(bootstrap: &str) -> Result<Vec<String>> {
    const CONFIGS: [&str; 5] = [
        "retention.",
        "max.message.bytes",
        "message.timestamp.",
        "cleanup.policy",
        "delete.retention.ms",
    ];
    let mut tools = KafkaTools::start(bootstrap)?;
    let mut lines = Vec::new();
    for name in TOPICS {
        let all = tools.output("configs", &format!("--describe --all --topic {name}")).await?;
        let values = all.lines().filter_map(|line| line.split_whitespace().next());
        let values = values.filter(|value| CONFIGS.iter().any(|config| value.starts_with(config)));
        lines.extend(values.map(|value| format!("{name} {value}")));
    }
    let acls = tools.output("acls", "--list").await?;
    lines.extend(acls.lines().map(|line| line.trim().to_owned()));
    for kind in ["users", "clients", "ips"] {
        let text = tools.output("configs", &format!("--describe --entity-type {kind}")).await?;
        lines.extend(text.split([' ', ',', '\n']).map(str::to_owned));
    }
    lines.sort();
    Ok(lines)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn after_the_steps_of_the_page_applications_find_what_they_had_in_kafka() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("ecosystem-migration")?;
    let here = scratch.path();
    let source = Kafka::start_short_lived(&scratch, &[], KAFKA).await?;
    let mut target = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS");
    target.start().await?;
    let kafka = &source.bootstrap();
    let ottla = &target.bootstrap();
    fill(kafka).await?;

    let steps = blocks("sh", kafka, ottla)?;
    let [.., user, copy, mirror, compare, finish] = &steps[..] else {
        bail!("the page has other steps: {steps:?}");
    };
    fs::write(here.join("alice.password"), "of-alice")?;
    shell(here, user).await?;
    shell(here, copy).await?;
    let settings = mirror.strip_prefix("connect-mirror-maker.sh ").context("another mirror")?;
    fs::write(here.join(settings), blocks("properties", kafka, ottla)?.concat())?;
    let mut command = jvm::command("kafka/connect")?;
    command.args([
        "-Xmx256m",
        "-Dlog4j2.level=WARN",
        "org.apache.kafka.connect.mirror.MirrorMaker",
    ]);
    command.arg(here.join(settings));
    let mirror_maker = Process::start("mirror-maker", command, &here.join("mirror-maker.log"))?;

    for name in TOPICS {
        let original = read(kafka, name, Offset::Beginning)?;
        ensure!(!original.is_empty(), "{name} is empty");
        let copy = until(
            async || read(ottla, name, Offset::Beginning),
            |copy| copy.len() >= original.len(),
        );
        ensure!(copy.await? == original, "{name} has other records or timestamps");
    }
    let unread = read(kafka, "orders", Offset::Stored)?;
    ensure!(unread.len() == 1, "{unread:?}");
    until(async || read(ottla, "orders", Offset::Stored), |rest| *rest == unread).await?;
    let sums = shell(here, compare).await?;
    ensure!(
        matches!(sums.lines().collect::<Vec<_>>()[..], [a, b] if a == b && !a.ends_with(" 0")),
        "{sums}"
    );

    drop(mirror_maker);
    shell(here, finish).await?;
    let before = described(kafka).await?;
    for expected in ["orders retention.ms=7776000000", "producer_byte_rate=1048576.0"] {
        ensure!(before.iter().any(|line| line == expected), "Kafka lacks {expected}: {before:?}");
    }
    assert_eq!(described(ottla).await?, before);
    drop((source, target));
    scratch.done();
    Ok(())
}
