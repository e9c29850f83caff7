//! Torture of a cluster: nine nodes that serve, two that merge and sweep, their network and their store fail, several
//! at a time.
//!
//! The clients are those of a single server's rounds; librdkafka as applications use it; the Java client and
//! franz-go; transactions; a share group; and topics that lose their oldest records. Objects are merged from their first second on. Three
//! rounds in four use the inline route, with topics of all write classes. A seed repeats the events of a round, not an interleaving.
//!
//! After the faults, every client must be served again in time ([`super::silence`]). Everything that clients wrote, read and committed is compared with the log. All nodes are
//! killed, and the log is read again, now from the store. It is read for the last time a round later. After the last
//! round, `ottla fsck` looks at the objects.

use std::fmt;
use std::fs::OpenOptions;
use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::MetadataRequest;
use ottla_env::{Random, delay};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::cluster_faults::FaultyCluster;
use super::cluster_kind::ClusterKind;
use super::compacted::CompactedTopic;
use super::ledger::Ledger;
use super::libraries::Libraries;
use super::plan::{Plan, StoreKind};
use super::queue::TorturedQueue;
use super::report::Counts;
use super::round::{BucketContent, Logs, check_and_delete, check_left};
use super::round_clients::RoundClients;
use super::round_history::RoundHistory;
use super::silence::{ClientKind, ExplainedSilence, SilenceWatch, WatchedClient};
use super::trimmed::{Trim, TrimmedResult, TrimmedTopic};
use super::world::CheckedLog;
use crate::progress::{Progress, StopOnDrop};
use crate::raw::{RawClient, version};
use crate::real_clients::{IDEMPOTENT, PLAIN, RealClients};
use crate::wait::{SOON, Wait};
use crate::{Scratch, topic};

/// Bytes that pad a record, at most: every byte is merged several times, and read four times.
const PADDING_MAX: u64 = 2_000;
/// With smaller records, no broker reaches the rate from which it stages.
const STAGED_PADDING_MIN: u64 = 20_000;
/// Anomalies of a round that are shown.
const SHOWN: usize = 12;
/// Time after the last round until merges rest and everything that they leave is deleted: mostly the delay of condemned
/// objects, twice when replicated time lags.
const SWEPT_WITHIN: Duration = Duration::from_secs(240);
/// Time between two looks at the objects.
const CHECK_PAUSE: Duration = Duration::from_secs(5);

/// Counts of rounds.
#[derive(Clone, Debug, Default)]
pub struct ClusterCounts {
    /// Those that a single server has, too.
    pub clients: Counts,
    /// Controllers that lost their disks.
    pub lost_disks: u64,
    /// Times at which no node was left.
    pub blackouts: u64,
    /// Cuts of the network between nodes.
    pub cuts: u64,
    /// Cuts between clients and brokers.
    pub client_cuts: u64,
    /// Raft snapshots of the controllers that ran at the end of a round.
    pub snapshots: u64,
    /// The snapshots that they received from a leader.
    pub installed_snapshots: u64,
    /// Objects that merges have written.
    pub merged_objects: u64,
    /// Times at which another process merged than before: the lease of the merge had a new holder.
    pub merge_lease_changes: u64,
    /// Bytes that brokers have staged in journals.
    pub staged_bytes: u64,
    /// Transactions whose commit was acknowledged.
    pub transactions: u64,
    /// Deliveries to a share group.
    pub deliveries: u64,
    /// The longest time without an acknowledged record of an idempotent librdkafka producer.
    pub longest_silence: Duration,
}

impl ClusterCounts {
    /// Adds those of another round.
    pub fn add(&mut self, other: &Self) {
        self.clients.add(&other.clients);
        self.lost_disks += other.lost_disks;
        self.blackouts += other.blackouts;
        self.cuts += other.cuts;
        self.client_cuts += other.client_cuts;
        self.snapshots += other.snapshots;
        self.installed_snapshots += other.installed_snapshots;
        self.merged_objects += other.merged_objects;
        self.merge_lease_changes += other.merge_lease_changes;
        self.staged_bytes += other.staged_bytes;
        self.transactions += other.transactions;
        self.deliveries += other.deliveries;
        self.longest_silence = self.longest_silence.max(other.longest_silence);
    }
}

impl fmt::Display for ClusterCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients, lost_disks, blackouts, cuts, longest_silence, .. } = self;
        let Self { client_cuts, snapshots, installed_snapshots, .. } = self;
        let Self { merged_objects, merge_lease_changes, transactions, deliveries, .. } = self;
        let staged_megabytes = self.staged_bytes / 1_000_000;
        let Counts { rounds, kills, restarts, freezes, outages, store_faults, .. } = clients;
        let Counts { acknowledged, read, commits, .. } = clients;
        write!(
            f,
            "{rounds} rounds, {kills} kills, {restarts} restarts, {freezes} freezes, {lost_disks} lost \
             disks, {blackouts} blackouts, {cuts} cuts between nodes, {client_cuts} from clients, {outages} \
             store outages, {store_faults} faulty requests, {snapshots} Raft snapshots, \
             {installed_snapshots} received from a leader, {merged_objects} merged objects, \
             {merge_lease_changes} changes of the merge's lease, {staged_megabytes} MB staged; {acknowledged} records acknowledged, \
             {read} read, {commits} commits, {transactions} transactions, {deliveries} deliveries, \
             longest silence {longest_silence:.1?}"
        )
    }
}

/// The result of a round.
#[derive(Debug, Default)]
pub struct ClusterRound {
    /// Its counts.
    pub counts: ClusterCounts,
    /// All silences, also those that are anomalies.
    pub silences: Vec<ExplainedSilence>,
    /// Everything that was wrong.
    pub anomalies: Vec<String>,
}

impl fmt::Display for ClusterRound {
    /// Lines with the counts, the longest silence and the first anomalies.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.counts)?;
        if let Some(longest) = self.silences.iter().max_by_key(|silence| silence.length()) {
            write!(f, "\n  {} silences; the longest: {}", self.silences.len(), longest.summary())?;
        }
        if !self.anomalies.is_empty() {
            write!(f, "\n  {} anomalies:", self.anomalies.len())?;
        }
        self.anomalies.iter().take(SHOWN).try_for_each(|anomaly| write!(f, "\n  {anomaly}"))
    }
}

/// A cluster under torture. It lasts several rounds, so that nodes find the files of earlier ones.
pub struct ClusterWorld {
    /// Its folder.
    pub scratch: Scratch,
    pub(super) nodes: FaultyCluster,
    checked: Vec<CheckedLog>,
    /// Content that the next round reads again and then deletes.
    left: Logs,
}

impl ClusterWorld {
    /// Starts three controllers, six brokers in three zones, and two compactors.
    pub async fn new(name: &str, seed: u64, kind: ClusterKind) -> Result<Self> {
        let scratch = Scratch::new(name)?;
        let nodes = FaultyCluster::start(&scratch, seed, kind).await?;
        Ok(Self { scratch, nodes, checked: Vec::new(), left: Logs::new() })
    }

    /// Ends the nodes, then removes their files, which they would make again.
    pub fn done(self) {
        drop(self.nodes);
        self.scratch.done();
    }

    /// Runs clients for a time under the faults of a seed, and checks everything that they wrote and read.
    pub async fn round(&mut self, number: u64, seed: u64, load: Duration) -> Result<ClusterRound> {
        let mut round = ClusterRound::default();
        let plan = Plan::new(seed, StoreKind::S3, load);
        let padding_max = plan.padding_max.min(PADDING_MAX);
        let plan = Plan { padding_max, intensity: self.nodes.kind.intensity(), ..plan };
        let bootstrap = self.nodes.cluster.bootstrap();
        let clients = Box::pin(ClusterClients::start(&bootstrap, number, &plan)).await?;
        let watch = SilenceWatch::start(clients.watched.clone());
        self.nodes.inject_faults(&Random::seeded(seed), load, &mut round.counts).await?;
        self.explain_silences(&watch, &mut round).await?;
        drop(watch);
        let ClusterRound { counts, anomalies, .. } = &mut round;
        let (history, logs) = Box::pin(clients.finish(counts, anomalies)).await?;

        anomalies.extend(check_and_delete(&bootstrap, &self.left).await?);
        self.nodes.count_snapshots(counts).await?;
        self.nodes.count_merges(counts).await;
        self.nodes.count_staged(counts).await;
        self.nodes.restart_all().await?;
        anomalies.extend(check_left(&bootstrap, &logs, "after all nodes were killed").await?);
        self.left = logs;
        self.checked.resize_with(self.nodes.cluster.nodes().count(), CheckedLog::default);
        for (node, log) in self.nodes.cluster.nodes().zip(&mut self.checked) {
            node.process()?.check_running()?;
            anomalies.extend(log.errors(node));
        }
        if !anomalies.is_empty() {
            history.write(&self.scratch.path().join(format!("history-{number}.jsonl")))?;
        }
        counts.clients.rounds += 1;
        Ok(round)
    }

    /// Waits until the watched clients are served, and adds their silences to a round and to `silences.txt`.
    pub(super) async fn explain_silences(
        &self,
        watch: &SilenceWatch,
        round: &mut ClusterRound,
    ) -> Result<()> {
        watch.until_served().await;
        let path = self.scratch.path().join("silences.txt");
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        for silence in watch.take(self.nodes.timeline.changes()) {
            file.write_all(format!("{silence}\n").as_bytes())?;
            round.anomalies.extend(silence.failure().map(|_| silence.to_string()));
            round.silences.push(silence);
        }
        Ok(())
    }

    /// Makes another round possible after one that has ended with an error: no fault and none of its topics remain.
    pub(super) async fn repair(&mut self) -> Result<()> {
        self.nodes.repair().await?;
        self.left.clear();
        let bootstrap = self.nodes.cluster.bootstrap();
        for prefix in ["round-", IDEMPOTENT, PLAIN] {
            let wait = Wait::new("the deletion of a failed round's topics", 2 * SOON);
            while let Err(error) = delete_topics(&bootstrap, prefix).await {
                wait.pause().await.context(error)?;
            }
        }
        Ok(())
    }

    /// Waits until the bucket only has objects with records, and those in flight (O3). Returns the number of the first.
    /// Fails when one is missing or has another length, or when others stay. The uploads in flight when a leader had to
    /// wait for a lease are foreign, so the operator's command deletes those.
    pub async fn check_objects(&self) -> Result<u64> {
        let broker = self.nodes.cluster.brokers.first().context("a cluster without brokers")?;
        let mut controllers = self.nodes.cluster.controllers.iter();
        let has_waited = controllers.any(|node| node.output().contains("stay as foreign objects"));
        let begin = Instant::now();
        loop {
            let found = BucketContent::of_fsck(broker.run_beside("fsck").await?)?;
            if found.leftovers == 0 {
                return Ok(found.live);
            }
            ensure!(begin.elapsed() < SWEPT_WITHIN, "{}", found.not_swept());
            if has_waited && found.foreign == found.leftovers {
                let (status, _, errors) = broker.run_beside("sweep run --foreign --yes").await?;
                // Young ones stay until a later call.
                let is_sound = status.success() || errors.contains("stay for now");
                ensure!(is_sound, "the deletion of foreign objects: {status}: {errors}");
            }
            delay(CHECK_PAUSE).await;
        }
    }
}

/// Whether the busiest producers of a round write enough to a `standard` topic for their brokers to stage it.
fn is_staging_round(number: u64) -> bool {
    number % 8 == 1 || number % 4 == 3
}

/// Sets the inline route of a round: off, on with a budget that the producers exceed, or on with that of an
/// upgraded or a new cluster.
async fn mix_routes(bootstrap: &str, number: u64) -> Result<()> {
    let (is_enabled, rate) =
        [(false, 0), (true, 2 << 20), (true, 30_000), (true, 40 << 20)][number as usize % 4];
    topic::set_config(bootstrap, None, "ottla.inline.broker.bytes.per.second", &rate.to_string())
        .await?;
    topic::set_config(bootstrap, None, "ottla.inline.enable", &is_enabled.to_string()).await?;
    let busiest = if is_staging_round(number) { "standard" } else { "low-latency" };
    for (name, class) in [("librdkafka", busiest), ("deleted", "bulk")] {
        let name = format!("round-{number}-{name}");
        topic::set_config(bootstrap, Some(&name), "ottla.write.class", class).await?;
    }
    Ok(())
}

/// Deletes all topics whose names have a prefix.
pub(super) async fn delete_topics(bootstrap: &str, prefix: &str) -> Result<()> {
    let request = MetadataRequest::default().with_topics(None);
    let all = RawClient::connect(bootstrap).await?.call(version::METADATA, &request).await?;
    for name in all.topics.into_iter().filter_map(|topic| topic.name) {
        if name.starts_with(prefix) {
            topic::delete(bootstrap, &name).await?;
        }
    }
    Ok(())
}

/// All clients of a round.
struct ClusterClients {
    bootstrap: String,
    round: RoundClients,
    real: RealClients,
    libraries: Libraries,
    ledger: Ledger,
    queue: TorturedQueue,
    trimmed: Vec<JoinHandle<Result<TrimmedResult>>>,
    stop: StopOnDrop,
    /// All but the libraries: their programs report only at their end.
    watched: Vec<WatchedClient>,
}

impl ClusterClients {
    async fn start(bootstrap: &str, number: u64, plan: &Plan) -> Result<Self> {
        let padding_min = if is_staging_round(number) { STAGED_PADDING_MIN } else { 0 };
        let padded = Plan { padding_max: plan.padding_max.max(padding_min), ..plan.clone() };
        let round = RoundClients::start(bootstrap, number, &padded).await?;
        let real = RealClients::start_sending(bootstrap, plan.intensity.sending()).await?;
        let libraries = Libraries::start(bootstrap, number, plan).await?;
        let stop = StopOnDrop::default();
        let mut watched = round.watched.clone();
        let mut watch = |name: &str, kind, progress: &Progress| {
            watched.push(WatchedClient::new(name, kind, progress));
            progress.clone()
        };
        let topic_name = |name: &str| format!("round-{number}-{name}");
        let mut trimmed = Vec::new();
        for (name, trim) in [("deleted", Trim::Deletion), ("expired", Trim::Retention)] {
            let topic = TrimmedTopic::create(bootstrap, topic_name(name), trim, plan).await?;
            let progress =
                watch(&format!("{name} records"), ClientKind::Plain, &Progress::default());
            trimmed.push(tokio::spawn(topic.run(stop.flag(), progress)));
        }
        let compacted =
            CompactedTopic::create(bootstrap, topic_name("compacted"), plan.seed).await?;
        let progress = watch("compacted topic", ClientKind::Plain, &Progress::default());
        trimmed.push(tokio::spawn(compacted.run(stop.flag(), progress)));
        let flag = stop.flag();
        let ledger = Ledger::start(bootstrap, topic_name("ledger"), plan, &flag).await?;
        let queue =
            TorturedQueue::start(bootstrap, topic_name("queue"), plan.seed, &flag, None).await?;
        mix_routes(bootstrap, number).await?;
        for (topic, progress) in real.produced() {
            watch(&format!("producer of {topic}"), ClientKind::Plain, &progress);
        }
        watch("steady group", ClientKind::Group, real.consumed());
        watch("transactions", ClientKind::Stateful, &ledger.committed);
        watch("committed reader", ClientKind::Stateful, &ledger.followed);
        watch("share group", ClientKind::Stateful, queue.progress());
        let bootstrap = bootstrap.to_owned();
        Ok(Self { bootstrap, round, real, libraries, ledger, queue, trimmed, stop, watched })
    }

    /// Ends the clients after all faults. Returns the history, and the content of all topics that keep theirs.
    async fn finish(
        self,
        counts: &mut ClusterCounts,
        anomalies: &mut Vec<String>,
    ) -> Result<(RoundHistory, Logs)> {
        drop(self.stop);
        for topic in self.trimmed {
            let result = topic.await?.context("a topic that is trimmed")?;
            anomalies.extend(result.anomalies);
            counts.clients.acknowledged += result.acknowledged;
        }
        let history = self.round.finish(&mut counts.clients, anomalies).await?;
        let mut logs = history.logs();
        let of_libraries = self.libraries.finish(anomalies).await?;
        let records = of_libraries.values().flat_map(|log| log.values()).map(|log| log.end as u64);
        counts.clients.acknowledged += records.sum::<u64>();
        logs.extend(of_libraries);

        counts.transactions += self.ledger.finish(anomalies).await.context("transactions")?;
        counts.deliveries += self.queue.finish(anomalies).await.context("the share group")?;
        let summary = self.real.stop().await.context("librdkafka's clients")?;
        counts.clients.acknowledged += summary.stored as u64;
        counts.longest_silence = summary.longest_silence;
        for name in [IDEMPOTENT, PLAIN] {
            topic::delete(&self.bootstrap, name).await?;
        }
        Ok((history, logs))
    }
}
