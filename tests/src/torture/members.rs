//! A consumer group of librdkafka members that join, read, commit and leave.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_env::{Random, delay};
use parking_lot::{Mutex, MutexGuard};
use rdkafka::client::ClientContext;
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance};
use rdkafka::error::KafkaError;
use rdkafka::message::Message;
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::LogicalClock;
use super::plan::Plan;
use crate::history::groups::{Commit, GroupHistory, PartitionAssignment};
use crate::history::reads::id_of;
use crate::progress::{Progress, StopOnDrop};
use crate::real_clients::CLOSED_WITHIN;
use crate::wait::within;

const POLL: Duration = Duration::from_millis(100);
/// Records between two commits, at most.
const COMMIT_EVERY_MAX: u64 = 400;
/// Time between two commits, at most. It counts where there is little to read.
const COMMIT_WITHIN: Duration = Duration::from_millis(700);
/// The lifetime of a member, at least and at most.
const LIFETIME: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(25));
/// Time for the group to read everything after the last write.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(90);
const CATCH_UP_POLL: Duration = Duration::from_millis(100);
/// Lines of the log of each member that are kept.
const LINES_KEPT: usize = 40;

/// The running members of a group.
#[derive(Debug)]
pub struct Members {
    shared: Arc<Shared>,
    slots: Vec<JoinHandle<Result<()>>>,
    stop: StopOnDrop,
}

/// State that all members share.
#[derive(Debug)]
struct Shared {
    bootstrap: String,
    topic: String,
    group: String,
    assignor: &'static str,
    clock: LogicalClock,
    next_member: AtomicU32,
    stop: Arc<AtomicBool>,
    progress: Progress,
    history: Mutex<GroupHistory>,
    delivered: Mutex<BTreeMap<i32, BTreeSet<i64>>>,
    /// The end of the log of each member that has not ended. It shows why one does not.
    last_lines: Mutex<BTreeMap<u32, VecDeque<String>>>,
}

impl Members {
    /// Starts the members of a plan.
    pub fn start(bootstrap: &str, topic: &str, plan: &Plan) -> Self {
        let Plan { members: count, assignor, seed, .. } = *plan;
        let stop = StopOnDrop::default();
        let shared = Arc::new(Shared {
            bootstrap: bootstrap.to_owned(),
            topic: topic.to_owned(),
            group: group_of(topic),
            assignor,
            clock: LogicalClock::default(),
            next_member: AtomicU32::new(0),
            stop: stop.flag(),
            progress: Progress::default(),
            history: Mutex::default(),
            delivered: Mutex::default(),
            last_lines: Mutex::default(),
        });
        let slots = (0..count)
            .map(|slot| {
                let (shared, random) = (shared.clone(), Random::seeded(seed + u64::from(slot)));
                tokio::spawn(async move {
                    while !shared.stop.load(Ordering::SeqCst) {
                        let (shared, random) = (shared.clone(), random.clone());
                        ottla_env::spawn_blocking(move || run_member(shared, &random)).await??;
                    }
                    Ok(())
                })
            })
            .collect();
        Self { shared, slots, stop }
    }

    /// The records that the members have received.
    pub fn progress(&self) -> &Progress {
        &self.shared.progress
    }

    /// Waits until all offsets below the ends are delivered, then ends the members. Returns their
    /// history and whether everything was delivered in time.
    pub async fn finish(self, ends: &BTreeMap<i32, i64>) -> Result<(GroupHistory, bool)> {
        let begin = Instant::now();
        let mut complete = self.shared.has_all(ends);
        while !complete && begin.elapsed() < CATCH_UP_WITHIN {
            delay(CATCH_UP_POLL).await;
            complete = self.shared.has_all(ends);
        }
        drop(self.stop);
        for slot in self.slots {
            let left = within("a member to leave its group", CLOSED_WITHIN, slot).await;
            left.with_context(|| format!("{:#?}", self.shared.last_lines()))???;
        }
        Ok((self.shared.with(std::mem::take), complete))
    }
}

/// The group that reads a topic.
pub fn group_of(topic: &str) -> String {
    format!("group-of-{topic}")
}

impl Shared {
    fn with<T>(&self, change: impl FnOnce(&mut GroupHistory) -> T) -> T {
        change(&mut self.history.lock())
    }

    fn last_lines(&self) -> MutexGuard<'_, BTreeMap<u32, VecDeque<String>>> {
        self.last_lines.lock()
    }

    fn has_all(&self, ends: &BTreeMap<i32, i64>) -> bool {
        let delivered = self.delivered.lock();
        ends.iter().all(|(partition, end)| {
            delivered.get(partition).map_or(0, BTreeSet::len) as i64 >= *end
        })
    }

    fn note_delivered(&self, partition: i32, offset: i64) {
        let mut delivered = self.delivered.lock();
        delivered.entry(partition).or_default().insert(offset);
        self.progress.note();
    }
}

/// A member in its rebalance callbacks.
#[derive(Clone)]
struct Member {
    number: u32,
    shared: Arc<Shared>,
    /// Its assigned partitions, with their places in the history and their next offsets.
    held: Arc<Mutex<BTreeMap<i32, OpenAssignment>>>,
}

#[derive(Clone, Copy, Debug)]
struct OpenAssignment {
    assigned: u64,
    assignment: Option<usize>,
    next: i64,
    committed: i64,
}

impl Member {
    fn with_held<T>(&self, change: impl FnOnce(&mut BTreeMap<i32, OpenAssignment>) -> T) -> T {
        change(&mut self.held.lock())
    }

    fn note(&self, partition: i32, offset: i64, id: String) {
        let now = self.shared.clock.tick();
        self.with_held(|held| {
            // A record of a partition that is no longer assigned must not be processed.
            let Some(held) = held.get_mut(&partition) else { return };
            held.next = offset + 1;
            self.shared.with(|history| {
                let assignment = *held.assignment.get_or_insert_with(|| {
                    history.assignments.push(PartitionAssignment {
                        member: self.number,
                        partition,
                        assigned: held.assigned,
                        began: now,
                        records: Vec::new(),
                    });
                    history.assignments.len() - 1
                });
                history.assignments[assignment].records.push((offset, id));
            });
            self.shared.note_delivered(partition, offset);
        });
    }

    /// Commits what was processed and waits for the response.
    fn commit<C: ConsumerContext>(&self, consumer: &BaseConsumer<C>) {
        let due: Vec<(i32, i64)> = self.with_held(|held| {
            let due = held.iter().filter(|(_, held)| held.next > held.committed);
            due.map(|(partition, held)| (*partition, held.next)).collect()
        });
        if due.is_empty() {
            return;
        }
        let mut offsets = TopicPartitionList::new();
        for (partition, offset) in &due {
            // Fails for offsets below zero only.
            let _ = offsets.add_partition_offset(
                &self.shared.topic,
                *partition,
                Offset::Offset(*offset),
            );
        }
        let began = self.shared.clock.tick();
        let response = consumer.commit(&offsets, CommitMode::Sync);
        let ended = self.shared.clock.tick();
        let refused = |partition: i32| {
            let element = offsets.find_partition(&self.shared.topic, partition);
            element.is_none_or(|element| element.error().is_err())
        };
        for (partition, offset) in due {
            let acknowledged = response.is_ok() && !refused(partition);
            let member = self.number;
            let commit = Commit { member, partition, offset, began, ended, acknowledged };
            self.shared.with(|history| history.commits.push(commit));
            if acknowledged {
                self.with_held(|held| {
                    if let Some(held) = held.get_mut(&partition) {
                        held.committed = held.committed.max(offset);
                    }
                });
            }
        }
    }
}

impl ClientContext for Member {
    /// The log stays silent: connections break all the time, and each would be a line. A reset of the offset is shown,
    /// with the broker's error. Without one, a member that begins again has met a race in librdkafka: a late answer to
    /// ListOffsets from the partition's former leader makes it ask again, although it reads already.
    #[allow(clippy::print_stderr, reason = "it explains an anomaly of the round")]
    fn log(&self, _: RDKafkaLogLevel, _: &str, line: &str) {
        if let Some(lines) = self.shared.last_lines().get_mut(&self.number) {
            lines.push_back(line.to_owned());
            lines.drain(..lines.len().saturating_sub(LINES_KEPT));
        }
        if line.contains("offset reset") {
            eprintln!("member {} of {}: {line}", self.number, self.shared.group);
        }
    }

    fn error(&self, _: KafkaError, _: &str) {}
}

impl ConsumerContext for Member {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        match rebalance {
            Rebalance::Assign(partitions) => {
                let assigned = self.shared.clock.tick();
                let fresh = OpenAssignment { assigned, assignment: None, next: 0, committed: 0 };
                self.with_held(|held| {
                    held.extend(partitions.elements().iter().map(|one| (one.partition(), fresh)));
                });
            }
            Rebalance::Revoke(partitions) => {
                if !consumer.assignment_lost() {
                    self.commit(consumer);
                }
                self.with_held(|held| {
                    for one in partitions.elements() {
                        held.remove(&one.partition());
                    }
                });
            }
            Rebalance::Error(_) => {}
        }
    }
}

/// Runs one member for its lifetime.
fn run_member(shared: Arc<Shared>, random: &Random) -> Result<()> {
    let number = shared.next_member.fetch_add(1, Ordering::SeqCst);
    let member = Member { number, shared: shared.clone(), held: Arc::default() };
    shared.last_lines().insert(number, VecDeque::new());
    let consumer: BaseConsumer<Member> = ClientConfig::new()
        .set("bootstrap.servers", &shared.bootstrap)
        .set("group.id", &shared.group)
        .set("partition.assignment.strategy", shared.assignor)
        .set("enable.auto.commit", "false")
        .set("auto.offset.reset", "earliest")
        .set("session.timeout.ms", "8000")
        .set("heartbeat.interval.ms", "500")
        .set("socket.timeout.ms", "10000")
        .set("reconnect.backoff.max.ms", "500")
        .set("topic.metadata.refresh.interval.ms", "1000")
        .set("debug", "cgrp")
        .set_log_level(RDKafkaLogLevel::Debug)
        .create_with_context(member.clone())
        .context("a librdkafka consumer")?;
    consumer.subscribe(&[&shared.topic])?;
    let lifetime = LIFETIME.0 + random.jitter(LIFETIME.1 - LIFETIME.0);
    let begin = Instant::now();
    let commit_every = 1 + random.below(COMMIT_EVERY_MAX);
    let (mut uncommitted, mut committed_at) = (0, Instant::now());
    while begin.elapsed() < lifetime && !shared.stop.load(Ordering::SeqCst) {
        // Errors are transient, or the group does not reach the end and the round fails.
        if let Some(Ok(message)) = consumer.poll(POLL) {
            let value = String::from_utf8_lossy(message.payload().unwrap_or_default());
            member.note(message.partition(), message.offset(), id_of(&value));
            uncommitted += 1;
        }
        if uncommitted >= commit_every || committed_at.elapsed() > COMMIT_WITHIN {
            member.commit(&consumer);
            (uncommitted, committed_at) = (0, Instant::now());
        }
    }
    // Half of the members leave without committing what they read last.
    if random.chance(0.5) {
        member.commit(&consumer);
    }
    drop(consumer);
    shared.last_lines().remove(&number);
    Ok(())
}
