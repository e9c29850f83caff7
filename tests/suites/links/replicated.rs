//! A move from three Apache Kafka nodes with three replicas: leaders change, a quota throttles the link, and a new leader
//! lacks replicas.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use ottla_env::delay;
use ottla_test_kit::share::requests;
use ottla_tests::kafka::Kafka;
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, quota, share, topic};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::producer::{BaseProducer, Producer};
use tokio::time::Instant;

use super::traffic::{self, numbered};
use super::{link, until_copied};

const LINK: &str = "kafka";
const NODES: usize = 3;
/// The partitions of `events` and `orders`. Each node leads one at first.
const PARTITIONS: i32 = 3;
/// The `consumer_byte_rate` of the link at each node.
const QUOTA: f64 = 200_000.0;
/// The records of `bulk`, of a kilobyte each: twice as much as Kafka's window of eleven seconds allows.
const BULK_RECORDS: usize = 4_400;
/// The time for which a new leader's high watermark stays below the mirror's end.
const HELD_BACK: Duration = Duration::from_secs(20);
const LOG_START: i64 = 40;
const GROUP_OFFSET: i64 = 5;
const SHARE_GROUP: &str = "workers";
/// The records of `jobs`, and those of them that the share group has accepted in Kafka.
const JOBS: usize = 100;
const DONE_JOBS: usize = 60;
/// Kafka reports the start offset from before the last acknowledgement, so the group accepts those in two parts.
const FIRST_JOBS: usize = 30;
const FEED_PAUSE: Duration = Duration::from_millis(50);
/// The rounds that each feed writes between two faults, at least.
const FEED_ROUNDS: usize = 10;
/// The time in which Kafka and its clients recover from the end of a node, at most.
const RECOVERY: Duration = Duration::from_secs(120);

/// An idle follower learns the high watermark only at the end of its fetch. The long wait leaves time to kill the leader
/// before that. The other settings only save time.
const KAFKA: &str = "\
    replica.fetch.wait.max.ms=8000\n\
    broker.session.timeout.ms=6000\n\
    broker.heartbeat.interval.ms=500\n\
    group.initial.rebalance.delay.ms=0\n\
    offsets.topic.num.partitions=1\n\
    share.coordinator.state.topic.num.partitions=1\n\
    transaction.state.log.num.partitions=1\n";

/// Both clusters.
struct ReplicatedMove {
    /// Node ids count from 1.
    kafka: Vec<Kafka>,
    ottla: Ottla,
    scratch: Scratch,
}

/// A thread that writes in rounds. It ends when its value is dropped.
struct Feed {
    stop: mpsc::Sender<()>,
    rounds: Arc<AtomicUsize>,
    thread: JoinHandle<Result<Vec<String>>>,
}

/// The values that a reader of committed records must find in a topic, in any order.
struct Written {
    topic: &'static str,
    values: Vec<String>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn three_kafka_nodes_move_through_leader_changes_and_a_quota() -> Result<()> {
    ottla_tests::isolate!(Alone, "java", "kafka");
    let mut both = ReplicatedMove::start().await?;
    let mut written = vec![both.exceed_quota().await?, both.hold_high_watermark_back().await?];
    written.extend(both.change_leaders().await?);
    written.push(both.delete_records().await?);
    written.push(both.share_jobs().await?);
    both.switch(written).await?;
    both.check_clients().await?;
    drop((both.kafka, both.ottla));
    both.scratch.done();
    Ok(())
}

impl ReplicatedMove {
    /// Starts both, and a link with a quota that lasts for the whole test.
    async fn start() -> Result<Self> {
        let scratch = Scratch::new("links-replicated")?;
        let (kafka, ottla) = tokio::try_join!(
            Kafka::start_small_cluster(&scratch, NODES, KAFKA),
            Ottla::start_new(&scratch)
        )?;
        let both = Self { kafka, ottla, scratch };
        let source = &both.source();
        quota::set(source, "ottla-link", "consumer_byte_rate", QUOTA).await?;
        for name in ["events", "orders"] {
            topic::create(source, name, PARTITIONS).await?;
        }
        for name in ["bulk", "repartition", "jobs"] {
            topic::create(source, name, 1).await?;
        }
        topic::create_with(source, "strict", 1, &[("min.insync.replicas", "3")]).await?;
        link(&both.ottla, &format!("create {LINK} --source {source} --log-start")).await?;
        until_copied(&both.ottla, LINK).await?;
        Ok(both)
    }

    /// The addresses of all of Kafka's nodes.
    fn source(&self) -> String {
        Vec::from_iter(self.kafka.iter().map(Kafka::bootstrap)).join(",")
    }

    async fn exceed_quota(&self) -> Result<Written> {
        let values = numbered(&"x".repeat(1_000), 0..BULK_RECORDS);
        let producer = traffic::producer(&self.source(), &[("batch.size", "100000")])?;
        traffic::send(&producer, "bulk", 0, &values)?;
        let wait = Wait::new("the throttled copy", RECOVERY);
        while self.mirror_end("bulk").await? < BULK_RECORDS as i64 {
            let links = link(&self.ottla, "list").await?;
            ensure!(!links.to_string().contains("\"failing\""), "{links}");
            wait.pause().await?;
        }
        Ok(Written { topic: "bulk", values })
    }

    /// Kills the leader of a topic that needs all replicas, before its followers know the last high watermark.
    async fn hold_high_watermark_back(&mut self) -> Result<Written> {
        let values = numbered("strict", 0..30);
        let producer = traffic::producer(&self.source(), &[])?;
        traffic::send(&producer, "strict", 0, &values[..10])?;
        self.until_mirror_ends_at("strict", 10).await?;
        let old = self.leader("strict", 0).await?;
        traffic::send(&producer, "strict", 0, &values[10..20])?;
        self.until_mirror_ends_at("strict", 20).await?;
        self.kafka[old - 1].process().kill().await?;
        self.until_it_leads_nothing(old).await?;

        let new = self.leader("strict", 0).await?;
        let begin = Instant::now();
        while begin.elapsed() < HELD_BACK {
            delay(Duration::from_secs(1)).await;
            let status = link(&self.ottla, &format!("status {LINK}")).await?;
            let mut topics = status["topics"].as_array().into_iter().flatten();
            ensure!(topics.all(|topic| topic["state"] == "mirroring"), "{status}");
        }
        let request = topic::fetch_request("strict", 0, 0);
        let response = self.connect(new).await?.call(version::FETCH, &request).await?;
        let held = response.responses[0].partitions[0].high_watermark;
        ensure!((0..20).contains(&held), "Kafka has not held its high watermark back: {held}");

        self.restart(old).await?;
        traffic::send(&producer, "strict", 0, &values[20..])?;
        self.until_mirror_ends_at("strict", 30).await?;
        Ok(Written { topic: "strict", values })
    }

    /// Ends the leader of `orders` twice while producers write: with a kill, and with a clean stop.
    async fn change_leaders(&mut self) -> Result<[Written; 2]> {
        let producer = traffic::producer(&self.source(), &[])?;
        let shop = traffic::transactional(&self.source())?;
        let events = Feed::start(move |round| write_events(&producer, round));
        let orders = Feed::start(move |round| write_orders(&shop, round));
        for signal in ["KILL", "TERM"] {
            tokio::try_join!(events.until_progress(), orders.until_progress())?;
            let leader = self.leader("orders", 0).await?;
            let process = self.kafka[leader - 1].process();
            process.signal(signal).await?;
            process.wait(RECOVERY).await?;
            self.until_it_leads_nothing(leader).await?;
            tokio::try_join!(events.until_progress(), orders.until_progress())?;
            // The link copies from the new leader while the old one is away.
            let end = topic::end(&mut self.connect_leader("orders", 0).await?, "orders", 0).await?;
            self.until_mirror_ends_at("orders", end).await?;
            self.restart(leader).await?;
        }
        Ok([events.stop("events")?, orders.stop("orders")?])
    }

    async fn delete_records(&self) -> Result<Written> {
        let mut values = numbered("repartition", 0..100);
        traffic::write(&self.source(), "repartition", 0, &values)?;
        self.until_mirror_ends_at("repartition", 100).await?;
        let mut leader = self.connect_leader("repartition", 0).await?;
        let deleted = topic::delete_records(&mut leader, "repartition", LOG_START).await?;
        assert_eq!(deleted, (LOG_START, 0));
        let mut mirror = RawClient::connect(&self.ottla.bootstrap()).await?;
        let wait = Wait::new("the mirror's log start", SOON);
        while topic::log_start(&mut mirror, "repartition", 0).await? != LOG_START {
            wait.pause().await?;
        }
        Ok(Written { topic: "repartition", values: values.split_off(LOG_START as usize) })
    }

    /// Lets a share group accept the first jobs, and waits until its start offset has followed.
    async fn share_jobs(&self) -> Result<Written> {
        let source = &self.source();
        let values = numbered("job", 0..JOBS);
        share::configure(source, SHARE_GROUP, &[]).await?;
        for part in [&values[..FIRST_JOBS], &values[FIRST_JOBS..DONE_JOBS]] {
            traffic::write(source, "jobs", 0, part)?;
            assert_eq!(take_jobs(source, part.len()).await?, part);
        }
        traffic::write(source, "jobs", 0, &values[DONE_JOBS..])?;
        first_open_job(&self.ottla.bootstrap()).await?;
        Ok(Written { topic: "jobs", values })
    }

    /// Verifies and promotes the link, and reads both sides.
    async fn switch(&self, written: Vec<Written>) -> Result<()> {
        let source = &self.source();
        let mirror = &self.ottla.bootstrap();
        traffic::commit(source, "events", GROUP_OFFSET)?;
        until_copied(&self.ottla, LINK).await?;
        link(&self.ottla, &format!("verify {LINK}")).await?;
        let promotion = link(&self.ottla, &format!("promote {LINK} --yes")).await?;
        assert_eq!(promotion["switched"].as_array().map(Vec::len), Some(written.len()));
        for Written { topic, mut values } in written {
            let mut found = traffic::same_values(source, mirror, topic)?;
            found.sort();
            values.sort();
            ensure!(found == values, "{topic} has {} of {} records", found.len(), values.len());
        }
        // These include the aborted records and the markers.
        for partition in 0..PARTITIONS {
            let leader = self.kafka[self.leader("orders", partition).await? - 1].bootstrap();
            let originals = topic::read(&leader, "orders", partition).await?.records;
            let copies = topic::read(mirror, "orders", partition).await?.records;
            ensure!(copies == originals, "partition {partition} of orders differs");
        }
        Ok(())
    }

    /// The groups continue where they were in Kafka, and producers can write.
    async fn check_clients(&self) -> Result<()> {
        let ottla = &self.ottla.bootstrap();
        assert_eq!(traffic::committed(ottla, "events")?, Some(GROUP_OFFSET));
        traffic::write(ottla, "jobs", 0, &numbered("job", JOBS..JOBS + 10))?;
        let first = first_open_job(ottla).await?;
        ensure!(first <= DONE_JOBS, "the share group skips the jobs before {first}");
        let open = numbered("job", first..JOBS + 10);
        assert_eq!(take_jobs(ottla, open.len()).await?, open);
        self.ottla.succeed("fsck --deep").await.map(drop)
    }

    async fn mirror_end(&self, name: &str) -> Result<i64> {
        topic::end(&mut RawClient::connect(&self.ottla.bootstrap()).await?, name, 0).await
    }

    /// Waits until the first partition of a mirror has reached an offset.
    async fn until_mirror_ends_at(&self, name: &str, end: i64) -> Result<()> {
        let wait = Wait::new("the records of a mirror", SOON);
        while self.mirror_end(name).await? < end {
            wait.pause().await.with_context(|| format!("{name} ends before {end}"))?;
        }
        Ok(())
    }

    async fn connect(&self, node: usize) -> Result<RawClient> {
        RawClient::connect(&self.kafka[node - 1].bootstrap()).await
    }

    async fn connect_leader(&self, name: &str, partition: i32) -> Result<RawClient> {
        self.connect(self.leader(name, partition).await?).await
    }

    async fn leader(&self, name: &str, partition: i32) -> Result<usize> {
        let mut client = RawClient::connect(&self.source()).await?;
        Ok(topic::leader(&mut client, name, partition).await?.try_into()?)
    }

    /// All topics, as the first running node knows them.
    async fn kafka_topics(&self) -> Result<Vec<MetadataResponseTopic>> {
        let request = MetadataRequest::default().with_topics(None);
        let mut client = RawClient::connect(&self.source()).await?;
        Ok(client.call(version::METADATA, &request).await?.topics)
    }

    /// Waits until every partition has another leader than this node.
    async fn until_it_leads_nothing(&self, node: usize) -> Result<()> {
        let wait = Wait::new("Kafka's new leaders", RECOVERY);
        loop {
            let topics = self.kafka_topics().await?;
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let mut leaders = partitions.map(|partition| partition.leader_id.0);
            if leaders.all(|leader| leader > 0 && leader as usize != node) {
                return Ok(());
            }
            wait.pause().await?;
        }
    }

    /// Starts a node again, and waits until all replicas are in sync.
    async fn restart(&mut self, node: usize) -> Result<()> {
        Kafka::restart_in(&mut self.kafka, &self.scratch, node).await?;
        let wait = Wait::new("Kafka's replicas", RECOVERY);
        loop {
            let topics = self.kafka_topics().await?;
            let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
            if partitions.all(|partition| partition.isr_nodes.len() == NODES) {
                return Ok(());
            }
            wait.pause().await?;
        }
    }
}

impl Feed {
    /// `write` gets the number of the round, and returns the values that it has committed.
    fn start(write: impl Fn(usize) -> Result<Vec<String>> + Send + 'static) -> Self {
        let (stop, stopped) = mpsc::channel();
        let rounds = Arc::new(AtomicUsize::new(0));
        let begun = Arc::clone(&rounds);
        let thread = thread::spawn(move || {
            let mut values = Vec::new();
            while stopped.recv_timeout(FEED_PAUSE) == Err(RecvTimeoutError::Timeout) {
                values.extend(write(begun.fetch_add(1, Ordering::Relaxed))?);
            }
            Ok(values)
        });
        Self { stop, rounds, thread }
    }

    /// Waits for further rounds, or for an error, which [`Self::stop`] returns.
    async fn until_progress(&self) -> Result<()> {
        let wanted = self.rounds.load(Ordering::Relaxed) + FEED_ROUNDS;
        let wait = Wait::new("the records of a producer", RECOVERY);
        while self.rounds.load(Ordering::Relaxed) <= wanted && !self.thread.is_finished() {
            wait.pause().await?;
        }
        Ok(())
    }

    fn stop(self, topic: &'static str) -> Result<Written> {
        drop(self.stop);
        let ended = self.thread.join().map_err(|_| anyhow!("the feed of {topic} has panicked"))?;
        Ok(Written { topic, values: ended.with_context(|| format!("the feed of {topic}"))? })
    }
}

/// Writes a record to each partition, and returns the values.
fn write_to_each(producer: &BaseProducer, name: &str, round: usize) -> Result<Vec<String>> {
    let values = numbered(&format!("{name}-{round}"), 0..PARTITIONS as usize);
    for (partition, value) in (0..).zip(values.chunks(1)) {
        traffic::send(producer, name, partition, value)?;
    }
    Ok(values)
}

fn write_events(producer: &BaseProducer, round: usize) -> Result<Vec<String>> {
    write_to_each(producer, "events", round)
}

/// One transaction. Every third aborts, and so does one that a change of leaders has spoiled.
fn write_orders(shop: &BaseProducer, round: usize) -> Result<Vec<String>> {
    shop.begin_transaction()?;
    let sent = write_to_each(shop, "orders", round);
    if let Ok(values) = sent
        && !round.is_multiple_of(3)
    {
        match retried(|| shop.commit_transaction(SOON)) {
            Ok(()) => return Ok(values),
            Err(KafkaError::Transaction(error)) if error.txn_requires_abort() => {}
            Err(error) => return Err(error.into()),
        }
    }
    retried(|| shop.abort_transaction(SOON))?;
    Ok(Vec::new())
}

/// Repeats the end of a transaction once if librdkafka asks for that.
fn retried(end: impl Fn() -> KafkaResult<()>) -> KafkaResult<()> {
    match end() {
        Err(KafkaError::Transaction(error)) if error.is_retriable() => end(),
        ended => ended,
    }
}

/// Accepts so many records of `jobs` with Java's share consumer, and returns their values.
async fn take_jobs(bootstrap: &str, count: usize) -> Result<Vec<String>> {
    let arguments = format!("--topic jobs --group {SHARE_GROUP} --max-messages {count}");
    let tools = KafkaTools::start(bootstrap)?;
    let printed = tools.output_to_the_end("console-share-consumer", &arguments).await?;
    Ok(printed.lines().filter(|line| line.starts_with("job-")).map(str::to_owned).collect())
}

/// Waits until the share group's start offset at a node has reached [`FIRST_JOBS`], and returns it.
async fn first_open_job(bootstrap: &str) -> Result<usize> {
    let request = requests::describe(SHARE_GROUP, "jobs", 0..1);
    let mut client = RawClient::connect(bootstrap).await?;
    let wait = Wait::new("the start offset of the share group", SOON);
    loop {
        let response = client.call(0, &request).await?;
        let topics = response.groups.iter().flat_map(|group| &group.topics);
        let partitions = topics.flat_map(|topic| &topic.partitions);
        match partitions.map(|partition| partition.start_offset).max() {
            Some(start) if start >= FIRST_JOBS as i64 => return Ok(start as usize),
            _ => wait.pause().await.with_context(|| format!("{response:?}"))?,
        }
    }
}
