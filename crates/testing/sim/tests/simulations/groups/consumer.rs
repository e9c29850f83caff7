//! Consumers: members of a group, and one that commits without membership. They react to errors as
//! Kafka's clients do. Members embed the subscriptions and assignments of Kafka's consumers, so their group can
//! change its protocol.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_env::{Random, delay};
use ottla_format::command::CommittedOffset;
use ottla_groups::{
    GroupCoordinator, GroupError, Heartbeat, JoinGroup, JoinedGroup, LeaveGroup, LeavingMember,
    OffsetCommit, SyncGroup,
};
use ottla_model::{ClientKey, GroupId, Offset, PartitionId, PartitionIndex, TopicId};
use tokio::time::{Instant, timeout};

use super::brokers::SimBroker;
use super::control_plane::StateMachine;
use super::modern::LEAVES_FOR;

pub const TOPIC: TopicId = TopicId(1);
pub const PARTITIONS: i32 = 4;

/// The pause after an error (`retry.backoff.ms`).
pub const BACK_OFF: Duration = Duration::from_millis(100);
/// The time after which a request counts as failed (`request.timeout.ms`).
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const SESSION_MS: i32 = 6_000;
/// Members beside those of the newer protocol have sessions as long as theirs. One that reached no coordinator
/// for half that time gives up its partitions.
const LONG_SESSION_MS: i32 = 45_000;
const SILENCE_MAX: Duration = Duration::from_secs(15);
pub const CLIENT: ClientKey =
    ClientKey::of_address(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));

/// A consumer. See the module.
pub struct Consumer {
    brokers: Arc<Vec<SimBroker>>,
    state: StateMachine,
    random: Random,
    group: GroupId,
    /// Whether it joins the group; otherwise it commits for all partitions without membership.
    joins: bool,
    /// Members of the newer protocol are in its group.
    is_mixed: bool,
    /// In such a group it leaves now and then until this time.
    stays_from: Instant,
    /// Empty while it has none.
    member_id: Arc<str>,
    coordinator: Option<usize>,
}

/// The part of a member in a generation.
struct Part {
    generation: i32,
    partitions: Vec<PartitionId>,
}

fn partition(index: i32) -> PartitionId {
    PartitionId { topic: TOPIC, index: PartitionIndex(index) }
}

impl Consumer {
    pub fn new(
        brokers: Arc<Vec<SimBroker>>,
        state: StateMachine,
        random: Random,
        group: &str,
        joins: bool,
    ) -> Self {
        let group = GroupId::from(group);
        let member_id = "".into();
        let (is_mixed, stays_from) = (false, Instant::now() + LEAVES_FOR);
        Self {
            brokers,
            state,
            random,
            group,
            joins,
            is_mixed,
            stays_from,
            member_id,
            coordinator: None,
        }
    }

    /// The same in a group that has members of the newer protocol, too.
    pub fn in_mixed_group(self) -> Self {
        Self { is_mixed: true, ..self }
    }

    /// Consumes for ever. Calls `committed` after each commit that succeeded.
    pub async fn run(mut self, committed: impl Fn() + Send + Sync) {
        loop {
            let part = match self.joins {
                true => self.join().await,
                false => Ok(Part {
                    generation: -1,
                    partitions: (0..PARTITIONS).map(partition).collect(),
                }),
            };
            let ended = match part {
                Ok(part) => {
                    let partitions = part.partitions.clone();
                    self.hold(&partitions, true);
                    let ended = self.consume(part, &committed).await;
                    self.hold(&partitions, false);
                    match ended {
                        Ok(()) => self.leave().await,
                        Err(error) => Err(error),
                    }
                }
                Err(error) => Err(error),
            };
            if let Err(error) = ended {
                self.react(error);
            }
            delay(BACK_OFF).await;
        }
    }

    /// Tells the checker which partitions it consumes.
    fn hold(&self, partitions: &[PartitionId], begins: bool) {
        for partition in partitions.iter().filter(|_| self.is_mixed) {
            self.state.with_checker(|checker| match begins {
                true => checker.held(&self.group, *partition, &self.member_id),
                false => checker.released(&self.group, *partition),
            });
        }
    }

    /// Remembers what an error says about coordinator and membership.
    fn react(&mut self, error: GroupError) {
        match error {
            GroupError::NotCoordinator | GroupError::NotAvailable => self.coordinator = None,
            GroupError::UnknownMember => self.member_id = "".into(),
            GroupError::Loading
            | GroupError::MemberIdRequired
            | GroupError::IllegalGeneration
            | GroupError::RebalanceInProgress => {}
            other => panic!("{}: {other}", self.group),
        }
    }

    /// The coordinator that it knows, or that any broker names.
    fn coordinator(&mut self) -> Result<GroupCoordinator, GroupError> {
        let asked = self.random.below(self.brokers.len() as u64) as usize;
        let known = self.coordinator.or_else(|| self.brokers[asked].find_coordinator(&self.group));
        self.coordinator = known;
        known.map(|at| self.brokers[at].groups.clone()).ok_or(GroupError::NotAvailable)
    }

    async fn join(&mut self) -> Result<Part, GroupError> {
        let coordinator = self.coordinator()?;
        let request = self.join_request();
        let joined = coordinator.join_group(&self.group, request);
        let joined =
            timeout(REQUEST_TIMEOUT, joined).await.map_err(|_| GroupError::NotCoordinator)?;
        let joined = joined.map_err(|refused| {
            if refused.error == GroupError::MemberIdRequired {
                self.member_id = refused.member_id;
            }
            refused.error
        })?;
        self.member_id = joined.member_id.clone();
        let request = SyncGroup {
            member_id: self.member_id.clone(),
            instance_id: None,
            generation: joined.generation,
            protocol_type: None,
            protocol: None,
            assignments: assignments(&joined),
            client: CLIENT,
        };
        let synced = coordinator.sync_group(&self.group, request);
        let synced =
            timeout(REQUEST_TIMEOUT, synced).await.map_err(|_| GroupError::NotCoordinator)??;
        let partitions = indexes_of(synced.assignment).into_iter().map(partition);
        let part = Part { generation: joined.generation, partitions: partitions.collect() };
        for partition in &part.partitions {
            self.state.with_checker(|checker| {
                checker.assigned(&self.group, part.generation, *partition, &self.member_id);
            });
        }
        Ok(part)
    }

    fn join_request(&self) -> JoinGroup {
        let session_timeout_ms = if self.is_mixed { LONG_SESSION_MS } else { SESSION_MS };
        JoinGroup {
            member_id: self.member_id.clone(),
            instance_id: None,
            client_id: "c".into(),
            client_host: "/127.0.0.1".into(),
            client: CLIENT,
            session_timeout_ms,
            rebalance_timeout_ms: session_timeout_ms,
            protocol_type: "consumer".into(),
            protocols: vec![("range".into(), subscription())],
            requires_known_member_id: true,
            supports_skipping_assignment: true,
            reason: None,
            new_member_id: "".into(),
            viewer: None,
        }
    }

    /// Continues at the committed offsets, and commits higher ones until the part ends, or it wants to leave.
    async fn consume(
        &mut self,
        part: Part,
        committed: &(impl Fn() + Sync),
    ) -> Result<(), GroupError> {
        let mut positions = self.fetch(&part).await?;
        loop {
            delay(self.random.jitter(Duration::from_millis(1_000))).await;
            let may_leave = self.joins && !(self.is_mixed && Instant::now() >= self.stays_from);
            if may_leave && self.random.chance(0.01) {
                return Ok(());
            }
            if self.joins {
                let heartbeat = timeout(SILENCE_MAX, self.heartbeat(part.generation)).await;
                heartbeat.map_err(|_| GroupError::NotAvailable)??;
            }
            positions
                .values_mut()
                .for_each(|position| *position += 1 + self.random.below(3) as i64);
            let commit = timeout(SILENCE_MAX, self.commit(part.generation, &positions)).await;
            commit.map_err(|_| GroupError::NotAvailable)??;
            committed();
        }
    }

    async fn fetch(&mut self, part: &Part) -> Result<BTreeMap<PartitionId, i64>, GroupError> {
        let floor_of = |partition: &PartitionId| {
            self.state.with_checker(|checker| checker.floor(&self.group, *partition))
        };
        let floors: Vec<i64> = part.partitions.iter().map(floor_of).collect();
        // Any broker answers.
        let asked = self.random.below(self.brokers.len() as u64) as usize;
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let groups = &self.brokers[asked].groups;
        let mut memory = groups.reserve(CLIENT, 0).ok_or(GroupError::NotAvailable)?;
        let found = groups.fetch_offsets(&self.group, None, &mut memory, deadline).await?;
        let mut positions = BTreeMap::new();
        for (partition, floor) in part.partitions.iter().zip(floors) {
            let offset = found.get(partition).map_or(0, |committed| committed.offset.0);
            self.state.with_checker(|checker| {
                checker.fetched(&self.group, *partition, offset, floor);
            });
            positions.insert(*partition, offset);
        }
        Ok(positions)
    }

    /// Sends a request until its coordinator is found. Membership outlives a move.
    async fn heartbeat(&mut self, generation: i32) -> Result<(), GroupError> {
        loop {
            let member_id = self.member_id.clone();
            let heartbeat = Heartbeat { member_id, instance_id: None, generation };
            let result = match self.coordinator() {
                Ok(coordinator) => coordinator.heartbeat(&self.group, heartbeat).await,
                Err(error) => Err(error),
            };
            if !self.is_repeated(&result).await {
                return result;
            }
        }
    }

    async fn commit(
        &mut self,
        generation: i32,
        positions: &BTreeMap<PartitionId, i64>,
    ) -> Result<(), GroupError> {
        let offset =
            |at: i64| CommittedOffset { offset: Offset(at), leader_epoch: -1, metadata: "".into() };
        self.state.with_checker(|checker| checker.commits(&self.group, positions));
        loop {
            let commit = OffsetCommit {
                member_id: self.member_id.clone(),
                instance_id: None,
                generation,
                supports_group_id_not_found: true,
                offsets: positions.iter().map(|(p, at)| (*p, offset(*at))).collect(),
                response_bytes: 0,
                client: CLIENT,
                transaction: None,
            };
            let result = match self.coordinator() {
                Ok(coordinator) => coordinator.commit_offsets(&self.group, commit).await,
                Err(error) => Err(error),
            };
            if self.is_repeated(&result).await {
                continue;
            }
            result?;
            for (partition, offset) in positions {
                self.state.with_checker(|checker| {
                    checker.acknowledged(&self.group, *partition, *offset);
                });
            }
            return Ok(());
        }
    }

    /// Whether a request is sent again, after the pause that this takes.
    async fn is_repeated<T>(&mut self, result: &Result<T, GroupError>) -> bool {
        let Err(error) = result else { return false };
        let is_about_the_coordinator = matches!(
            error,
            GroupError::NotCoordinator | GroupError::NotAvailable | GroupError::Loading
        );
        if is_about_the_coordinator {
            self.react(*error);
            delay(BACK_OFF).await;
        }
        is_about_the_coordinator
    }

    async fn leave(&mut self) -> Result<(), GroupError> {
        let member_id = std::mem::replace(&mut self.member_id, "".into());
        let leaving = LeavingMember { member_id, instance_id: None, reason: None };
        let leave = LeaveGroup { members: vec![leaving], client: CLIENT };
        self.coordinator()?.leave_group(&self.group, leave).await.map(|_| ())
    }
}

/// The leader's assignment: each member gets every n-th partition.
fn assignments(joined: &JoinedGroup) -> BTreeMap<Arc<str>, Bytes> {
    let members = joined.members.iter().enumerate();
    let part = |at: usize| (0..PARTITIONS).skip(at).step_by(joined.members.len());
    members.map(|(at, member)| (member.member_id.clone(), assignment(part(at)))).collect()
}

/// The bytes before the partitions in an assignment: version 0, one topic, its name.
const ASSIGNMENT_HEAD: &[u8] = b"\0\0\0\0\0\x01\0\x01t";

/// `ConsumerProtocolAssignment` of the only topic, without user data.
fn assignment(indexes: impl Iterator<Item = i32>) -> Bytes {
    let indexes: Vec<i32> = indexes.collect();
    let mut out = BytesMut::from(ASSIGNMENT_HEAD);
    out.put_i32(indexes.len() as i32);
    indexes.into_iter().for_each(|index| out.put_i32(index));
    out.put_i32(-1);
    out.freeze()
}

fn indexes_of(mut assignment: Bytes) -> Vec<i32> {
    // Without partitions the coordinator names no topic, and a leader may leave out a member.
    if !assignment.starts_with(ASSIGNMENT_HEAD) {
        return Vec::new();
    }
    assignment.advance(ASSIGNMENT_HEAD.len());
    (0..assignment.get_i32()).map(|_| assignment.get_i32()).collect()
}

/// `ConsumerProtocolSubscription` of the only topic, version 0 without user data.
fn subscription() -> Bytes {
    Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff")
}
