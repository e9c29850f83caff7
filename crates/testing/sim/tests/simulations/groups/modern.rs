//! Members of a group that speaks the protocol of KIP-848. The coordinator assigns partitions, and each
//! member gives up and takes them by itself, as Kafka's Java consumer does. A member of a Streams
//! group differs only in its heartbeats (`streams`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{Random, delay};
use ottla_format::command::CommittedOffset;
use ottla_groups::streams::StreamsLeave;
use ottla_groups::{
    ConsumerEpoch, ConsumerHeartbeat, ConsumerLeave, ConsumerProgress, GroupCoordinator,
    GroupError, OffsetCommit,
};
use ottla_model::{GroupId, Offset, PartitionId};
use tokio::time::Instant;

use super::brokers::SimBroker;
use super::consumer::{BACK_OFF, CLIENT, REQUEST_TIMEOUT};
use super::control_plane::StateMachine;
use super::streams::StreamsThread;

/// A member that reached no coordinator for this long has lost its session, as far as it can know. The
/// session is longer by more than the time in which brokers learn of each other.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Members leave now and then for this long. After that every partition must have an owner.
pub const LEAVES_FOR: Duration = Duration::from_secs(120);

/// A member. See the module.
pub struct ModernConsumer {
    brokers: Arc<Vec<SimBroker>>,
    state: StateMachine,
    random: Random,
    group: GroupId,
    member_id: Arc<str>,
    /// 0: it has not joined, or has to join again.
    epoch: i32,
    /// The partitions that it consumes, with its positions.
    positions: BTreeMap<PartitionId, i64>,
    /// The partitions that the coordinator wants it to have now.
    target: BTreeSet<PartitionId>,
    /// The next heartbeat repeats everything: the last one failed.
    is_full: bool,
    heard: Instant,
    stays_from: Instant,
    coordinator: Option<usize>,
    /// Present in a Streams group.
    streams: Option<StreamsThread>,
}

impl ModernConsumer {
    pub fn new(
        brokers: Arc<Vec<SimBroker>>,
        state: StateMachine,
        random: Random,
        (group, number): (&str, usize),
    ) -> Self {
        Self {
            brokers,
            state,
            random,
            group: GroupId::from(group),
            member_id: format!("m{number}").into(),
            epoch: 0,
            positions: BTreeMap::new(),
            target: BTreeSet::new(),
            is_full: true,
            heard: Instant::now(),
            stays_from: Instant::now() + LEAVES_FOR,
            coordinator: None,
            streams: None,
        }
    }

    /// The same as a thread of this process in a Streams group.
    pub fn in_process(self, process: &str) -> Self {
        let group = self.group.as_str();
        let thread = StreamsThread::new(self.state.clone(), self.random.clone(), group, process);
        Self { streams: Some(thread), ..self }
    }

    /// Consumes for ever. Calls `committed` after each commit that succeeded, and while it has no
    /// partitions, but not while it warms up a task.
    pub async fn run(mut self, committed: impl Fn() + Send + Sync) {
        loop {
            match self.step().await {
                Ok(()) if self.streams.as_ref().is_none_or(StreamsThread::is_at_rest) => {
                    committed()
                }
                Ok(()) => {}
                Err(error) => {
                    self.react(error);
                    delay(BACK_OFF).await;
                }
            }
            delay(self.random.jitter(Duration::from_millis(1_000))).await;
        }
    }

    fn react(&mut self, error: GroupError) {
        self.is_full = true;
        match error {
            GroupError::NotCoordinator | GroupError::NotAvailable => self.coordinator = None,
            // Without it, its group has become a classic one.
            GroupError::GroupNotFound if self.epoch > 0 => self.abandon(),
            GroupError::UnknownMember | GroupError::FencedMemberEpoch => self.abandon(),
            GroupError::Loading | GroupError::StaleMemberEpoch => {}
            other => panic!("{}: {other}", self.group),
        }
    }

    fn coordinator(&mut self) -> Result<GroupCoordinator, GroupError> {
        let asked = self.random.below(self.brokers.len() as u64) as usize;
        let known = self.coordinator.or_else(|| self.brokers[asked].find_coordinator(&self.group));
        self.coordinator = known;
        known.map(|at| self.brokers[at].groups.clone()).ok_or(GroupError::NotAvailable)
    }

    /// One heartbeat, and what follows from it.
    async fn step(&mut self) -> Result<(), GroupError> {
        if self.heard.elapsed() > SILENCE_MAX {
            self.abandon();
        }
        let may_leave = self.epoch > 0 && Instant::now() < self.stays_from;
        if may_leave && self.random.chance(0.01) {
            return self.leave().await;
        }
        let heartbeat = self.heartbeat();
        let coordinator = self.coordinator()?;
        let progress = match &mut self.streams {
            Some(thread) => thread.heartbeat(&coordinator, heartbeat).await?,
            None => coordinator.consumer_heartbeat(&self.group, heartbeat).await?,
        };
        let ConsumerProgress { epoch, assigned } = progress;
        (self.epoch, self.is_full, self.heard) = (epoch, false, Instant::now());
        self.target = assigned.unwrap_or(std::mem::take(&mut self.target));
        self.positions.values_mut().for_each(|at| *at += 1 + self.random.below(3) as i64);
        self.commit().await?;
        self.give_up(|partition, target| !target.contains(partition));
        self.take().await
    }

    fn heartbeat(&self) -> ConsumerHeartbeat {
        let is_full = self.is_full || self.epoch == 0;
        ConsumerHeartbeat {
            member: ConsumerEpoch { member_id: self.member_id.clone(), epoch: self.epoch },
            instance_id: None,
            client_id: "c".into(),
            client_host: "/127.0.0.1".into(),
            client: CLIENT,
            rack: None,
            rebalance_timeout_ms: is_full.then_some(60_000),
            topics: is_full.then(|| ["t".into()].into()),
            regex: None,
            assignor: None,
            owned: Some(self.positions.keys().copied().collect()),
            classic: None,
            viewer: None,
        }
    }

    /// Ends the consumption of some partitions.
    fn give_up(&mut self, is_lost: impl Fn(&PartitionId, &BTreeSet<PartitionId>) -> bool) {
        let (target, state) = (&self.target, &self.state);
        self.positions.retain(|partition, _| {
            let is_lost = is_lost(partition, target);
            if is_lost {
                state.with_checker(|checker| {
                    checker.released(&self.group, *partition);
                });
            }
            !is_lost
        });
    }

    /// Gives up everything, and joins again.
    fn abandon(&mut self) {
        self.give_up(|_, _| true);
        self.target.clear();
        self.streams.iter_mut().for_each(StreamsThread::abandon);
        (self.epoch, self.heard) = (0, Instant::now());
    }

    /// Continues with new partitions at their committed offsets.
    async fn take(&mut self) -> Result<(), GroupError> {
        let is_new = |partition: &&PartitionId| !self.positions.contains_key(partition);
        let new: Vec<PartitionId> = self.target.iter().filter(is_new).copied().collect();
        if new.is_empty() {
            return Ok(());
        }
        for partition in &new {
            self.state.with_checker(|checker| {
                checker.held(&self.group, *partition, &self.member_id);
            });
            self.positions.insert(*partition, 0);
        }
        let floor_of = |partition: &PartitionId| {
            self.state.with_checker(|checker| checker.floor(&self.group, *partition))
        };
        let floors: Vec<i64> = new.iter().map(floor_of).collect();
        let fetched = self.fetch().await;
        for (partition, floor) in new.iter().zip(floors) {
            let Ok(found) = &fetched else {
                // Without a position it does not consume: the next step takes the partition again.
                self.give_up(|lost, _| new.contains(lost));
                break;
            };
            let offset = found.get(partition).map_or(0, |committed| committed.offset.0);
            self.state.with_checker(|checker| {
                checker.fetched(&self.group, *partition, offset, floor);
            });
            self.positions.insert(*partition, offset);
        }
        fetched.map(|_| ())
    }

    async fn fetch(&self) -> Result<BTreeMap<PartitionId, CommittedOffset>, GroupError> {
        let asked = self.random.below(self.brokers.len() as u64) as usize;
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let groups = &self.brokers[asked].groups;
        let mut memory = groups.reserve(CLIENT, 0).ok_or(GroupError::NotAvailable)?;
        groups.fetch_offsets(&self.group, None, &mut memory, deadline).await
    }

    async fn commit(&mut self) -> Result<(), GroupError> {
        if self.positions.is_empty() {
            return Ok(());
        }
        let offset =
            |at: i64| CommittedOffset { offset: Offset(at), leader_epoch: -1, metadata: "".into() };
        let commit = OffsetCommit {
            member_id: self.member_id.clone(),
            instance_id: None,
            generation: self.epoch,
            supports_group_id_not_found: true,
            offsets: self.positions.iter().map(|(p, at)| (*p, offset(*at))).collect(),
            response_bytes: 0,
            client: CLIENT,
            transaction: None,
        };
        self.state.with_checker(|checker| checker.commits(&self.group, &self.positions));
        self.coordinator()?.commit_offsets(&self.group, commit).await?;
        for (partition, offset) in &self.positions {
            self.state.with_checker(|checker| {
                checker.acknowledged(&self.group, *partition, *offset);
            });
        }
        Ok(())
    }

    /// Leaves, and joins again with the next step.
    async fn leave(&mut self) -> Result<(), GroupError> {
        self.abandon();
        let member_id = self.member_id.clone();
        let leave = ConsumerLeave { member_id, instance_id: None, returns: false };
        if self.streams.is_some() {
            let leave = StreamsLeave { member: leave, requests_shutdown: false };
            return match self.coordinator()?.streams_leave(&self.group, leave).await {
                // Kafka's client ignores it, and a planted defect causes it.
                Err(GroupError::GroupNotFound) => Ok(()),
                left => left,
            };
        }
        self.coordinator()?.consumer_leave(&self.group, leave).await
    }
}
