//! Random commands against the naive model, with all invariants checked after every command.

mod rewrites;

use ottla_control_api::{FindExtents, OFFSETS_TOPIC_ID};
use std::collections::BTreeMap;

use ottla_control_api::view::{Change, ClusterView};
use ottla_format::command::*;
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_format::limits::GROUP_ID_BYTES_MAX;
use ottla_format::state::ObjectStatus;
use ottla_model::*;

use super::fixture::*;
use super::model::{INLINE, Model};
use super::operations::{Batch, Fence, Operation};
use super::security::{check_watched, command_of, entries_of};
use super::tombstones::CompactingReader;
use crate::{State, invariants};

const NAMES: [&str; 4] = ["a.b", "a_b", "c", "d"];

/// The id with the highest number is too long.
fn group_id(number: usize) -> GroupId {
    let too_long = "g".repeat(GROUP_ID_BYTES_MAX + 1);
    GroupId::from(["", "g", "h", &too_long][number])
}

/// The state machine and the model with the same commands.
pub(super) struct Comparison {
    pub(super) state: State,
    model: Model,
    time: i64,
    /// The group epochs that were assigned so far.
    group_epochs: Vec<GroupEpoch>,
    pub(super) log: Vec<Command>,
    log_reader: CompactingReader,
}

impl Comparison {
    /// Two brokers and a topic.
    pub(super) fn new() -> Self {
        let mut comparison = Self {
            state: State::new(CLUSTER),
            model: Model::default(),
            time: 1_000,
            group_epochs: Vec::new(),
            log: Vec::new(),
            log_reader: CompactingReader::default(),
        };
        comparison.step(&Operation::Raise { to: 4 });
        for broker in [1, 2] {
            comparison.step(&Operation::Register { broker, nonce: 1, knows: 0 });
        }
        let (again, log_append) = (false, false);
        comparison.step(&Operation::Create { topic: 1, again, name: 3, partitions: 2, log_append });
        comparison
    }

    /// Raises the feature level to the newest one, with new processes that know it.
    pub(super) fn raise_to_newest(&mut self) {
        for broker in [1, 2] {
            self.step(&Operation::Register { broker, nonce: 99, knows: NEWEST.0 });
        }
        self.step(&Operation::Raise { to: NEWEST.0 });
        assert_eq!(self.state.feature_level(), NEWEST);
    }

    fn author(&self, broker: i32, stale: bool) -> BrokerAuthor {
        let newest = self.model.newest(BrokerId(broker)).map_or(0, |(epoch, _)| epoch.0);
        let epoch = BrokerEpoch(newest.saturating_sub(u64::from(stale)));
        BrokerAuthor { broker: BrokerId(broker), epoch }
    }

    /// The next sequence of a broker's newest epoch, plus `skew`.
    fn seq(&self, broker: i32, skew: i64) -> u64 {
        let newest = self.model.newest(BrokerId(broker));
        newest.map_or(0, |(_, epoch)| epoch.decided.len() as u64).saturating_add_signed(skew)
    }

    /// The last lease of a job, or the one before it.
    fn lease(&self, job: JobId, stale: bool) -> LeaseEpoch {
        let last = self.state.leases.get(job).map_or(0, |lease| lease.epoch.0);
        LeaseEpoch(last.saturating_sub(u64::from(stale)))
    }

    /// The id of a topic's present incarnation.
    fn id(&self, topic: u128) -> u128 {
        if topic == 0 {
            return OFFSETS_TOPIC_ID.0;
        }
        let mut incarnations = (topic..).step_by(100);
        incarnations.find(|id| !self.model.deleted.contains(id)).unwrap()
    }

    fn built(&self, seq: u64, batches: &[Batch]) -> CommitObject {
        let mut position = 64;
        let batches = batches.iter().map(|b| {
            position += b.gap;
            let producer = b.producer.and_then(|(id, epoch, seq)| producer(id, epoch, seq));
            let mut batch = batch(partition(self.id(b.topic), b.index), b.records, producer);
            batch.position = BytePosition(position);
            position += u64::from(batch.length);
            batch
        });
        let batches = batches.collect();
        CommitObject { seq: ObjectSeq(seq), attempt: Attempt(0), size: position, batches }
    }

    fn fence(&self, group: &GroupId, fence: Fence) -> Option<GroupFence> {
        let epoch = *self.group_epochs.iter().rev().nth(fence.age?)?;
        let last = self.model.groups.fences.get(group).filter(|(of, _)| *of == epoch.0);
        let next = last.map_or(0, |(_, sequence)| *sequence) + 1;
        Some(GroupFence { epoch, sequence: next.saturating_add_signed(fence.skew) })
    }

    #[expect(clippy::too_many_lines, reason = "one arm per command")]
    fn body(&mut self, operation: &Operation) -> CommandBody {
        match operation {
            Operation::Register { broker, nonce, knows } => {
                CommandBody::RegisterBroker(register_with_level(*broker, *nonce, *knows))
            }
            Operation::Fence { broker, stale } => {
                CommandBody::FenceBroker(self.author(*broker, *stale))
            }
            Operation::EndSession { broker, stale, within } => {
                CommandBody::EndSession(EndSession {
                    author: self.author(*broker, *stale),
                    until: TimestampMs(self.time + within),
                })
            }
            Operation::ExpireSession { broker, stale } => CommandBody::ExpireSession {
                author: self.author(*broker, *stale),
                newest_epoch: self.state.next_broker_epoch(),
            },
            Operation::ForgetBroker { broker, stale } => {
                CommandBody::ForgetBrokers(vec![self.author(*broker, *stale)])
            }
            Operation::OffsetsRetention { broker, stale, ms } => {
                let author = self.author(*broker, *stale);
                CommandBody::DeclareOffsetsRetention { author, retention_ms: *ms }
            }
            Operation::CatchUp(gained_ms) => CommandBody::RecordCatchUp { gained_ms: *gained_ms },
            Operation::Aside { broker, is_over } => {
                let step = if *is_over { CommandBody::StepBackIn } else { CommandBody::StepAside };
                step(self.author(*broker, false))
            }
            Operation::Drain { broker, is_over } => {
                let author = self.author(*broker, false);
                if *is_over {
                    CommandBody::UndrainBroker(author)
                } else {
                    CommandBody::DrainBroker(author)
                }
            }
            Operation::Lease { broker, stale, job, nonce } => {
                CommandBody::AcquireLease(AcquireLease {
                    author: self.author(*broker, *stale),
                    job: JobId(*job),
                    nonce: (JobId(*job) != JobId::SWEEP).then_some(LeaseNonce(*nonce)),
                })
            }
            Operation::Release { job, stale } => {
                let job = JobId(*job);
                CommandBody::ReleaseLease(ReleaseLease { job, lease: self.lease(job, *stale) })
            }
            Operation::Commit { broker, stale, skew, frontier, objects } => {
                let first = self.seq(*broker, *skew);
                let objects = (first..).zip(objects).map(|(seq, batches)| self.built(seq, batches));
                CommandBody::CommitObjects(CommitObjects {
                    author: self.author(*broker, *stale),
                    frontier: ObjectSeq(self.seq(*broker, *frontier)),
                    objects: objects.collect(),
                })
            }
            Operation::Abandon { broker, skew, frontier } => {
                CommandBody::AbandonObject(AbandonObject {
                    author: self.author(*broker, false),
                    frontier: ObjectSeq(self.seq(*broker, *frontier)),
                    seq: ObjectSeq(self.seq(*broker, *skew)),
                })
            }
            Operation::Create { topic, again, name, partitions, log_append } => {
                // A repeated command of an earlier incarnation, now and then.
                let id = if *again { *topic } else { self.id(*topic) };
                let mut create = create_topic(id, NAMES[*name], *partitions);
                if *log_append {
                    let name = "message.timestamp.type".to_owned();
                    create.configs.insert(name, "LogAppendTime".to_owned());
                }
                CommandBody::CreateTopic(create)
            }
            Operation::Delete { topic } => CommandBody::DeleteTopic(TopicId(self.id(*topic))),
            Operation::Grow { topic, total } => CommandBody::CreatePartitions(CreatePartitions {
                topic: TopicId(self.id(*topic)),
                total: *total,
            }),
            Operation::Allocate { broker, stale, count } => {
                let author = self.author(*broker, *stale);
                CommandBody::AllocateProducerIds(AllocateProducerIds { author, count: *count })
            }
            Operation::Take { broker, stale, group } => CommandBody::TakeGroup(TakeGroup {
                author: self.author(*broker, *stale),
                group: group_id(*group),
            }),
            Operation::Offsets { broker, stale, group, fence, offsets } => {
                let offset = |at| CommittedOffset {
                    offset: Offset(at),
                    leader_epoch: -1,
                    metadata: "".into(),
                };
                CommandBody::CommitOffsets(CommitOffsets {
                    author: self.author(*broker, *stale),
                    group: group_id(*group),
                    offsets: offsets
                        .iter()
                        .map(|(topic, index, at)| (partition(self.id(*topic), *index), offset(*at)))
                        .collect(),
                    fence: self.fence(&group_id(*group), *fence),
                })
            }
            Operation::Group { broker, group, fence, members } => {
                let fence = self.fence(&group_id(*group), *fence);
                // Consumer groups are written under a fence only.
                let is_consumer = fence.is_some() && members % 2 == 1;
                CommandBody::PutGroup(PutGroup {
                    author: self.author(*broker, false),
                    group: group_id(*group),
                    kind: if is_consumer { GroupKind::Consumer } else { GroupKind::Classic },
                    metadata: metadata(*members),
                    fence,
                })
            }
            Operation::DeleteGroup { broker, group, fence, partitions, ago } => {
                let (author, group) = (self.author(*broker, false), group_id(*group));
                let none = GroupFence { epoch: GroupEpoch(0), sequence: 1 };
                let fence = self.fence(&group, *fence).unwrap_or(none);
                let Some(partitions) = partitions else {
                    return CommandBody::DeleteGroup(DeleteGroup { author, group, fence });
                };
                let partitions = partitions.iter().map(|(id, at)| partition(self.id(*id), *at));
                let partitions = partitions.collect();
                let committed_until = ago.map(|ago| TimestampMs(self.time - ago));
                CommandBody::DeleteOffsets(DeleteOffsets {
                    author,
                    group,
                    partitions,
                    fence,
                    committed_until,
                })
            }
            Operation::Pass { ms } => {
                self.time += ms;
                CommandBody::Tick
            }
            Operation::StepTime { by, is_accepted } => {
                let wall = TimestampMs(self.time + by);
                CommandBody::StepTime(StepTime { wall, is_accepted: *is_accepted })
            }
            Operation::Forget { objects, stale_lease } => {
                let objects = objects.iter().copied().map(ObjectId).collect();
                let lease = stale_lease.map(|stale| self.lease(JobId::SWEEP, stale));
                CommandBody::ForgetObjects(ForgetObjects { objects, lease })
            }
            Operation::ConfirmCondemned { ago } => {
                CommandBody::ConfirmCondemned { before: TimestampMs(self.time - ago) }
            }
            Operation::AcceptLoss => CommandBody::AcceptLoss,
            Operation::ExpireProducers { ago } => {
                CommandBody::ExpireProducers { until: TimestampMs(self.time - ago) }
            }
            Operation::ExpireGroups { ago } => {
                CommandBody::ExpireGroups { until: TimestampMs(self.time - ago) }
            }
            Operation::Raise { to } => CommandBody::RaiseFeatureLevel { to: FeatureLevel(*to) },
            Operation::Reload => CommandBody::Tick,
            Operation::Configure { topic, log_append, expected } => {
                let name = "message.timestamp.type".to_owned();
                let value = |log_append| if log_append { "LogAppendTime" } else { "CreateTime" };
                let to = |append: Option<bool>| append.map(|append| value(append).to_owned());
                let expected = expected.map(|expected| (name.clone(), to(expected)));
                CommandBody::ChangeTopicConfigs(ChangeTopicConfigs {
                    topic: TopicId(self.id(*topic)),
                    changes: [(name, to(*log_append))].into(),
                    expected: expected.into_iter().collect(),
                })
            }
            Operation::Trim { trims } => {
                let trims = trims.iter().map(|(topic, index, log_start)| PartitionTrim {
                    partition: partition(self.id(*topic), *index),
                    log_start: Offset(*log_start),
                });
                CommandBody::TrimPartitions(trims.collect())
            }
            Operation::Quota { user, name, value } => {
                let entity = [(EntityKind::User, (*user > 0).then(|| "u".repeat(*user)))].into();
                let value = value.map(|length| "v".repeat(length));
                let changes = [("n".repeat(*name), value)].into();
                CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes))
            }
            Operation::Security { changes, is_late } => command_of(&self.state, changes, *is_late),
            Operation::Merge(merge) => CommandBody::CommitMerge(self.merge(JobId::MERGE, *merge)),
            Operation::Move(merge) => CommandBody::CommitMove(self.merge(JobId::MOVE, *merge)),
            Operation::SwitchInline(is_enabled) => switch_inline(*is_enabled),
            Operation::Inline { broker, stale, skew, follows, batches } => {
                let newest = self.model.newest(BrokerId(*broker));
                let last = newest.and_then(|(_, epoch)| epoch.flushes.keys().last().copied());
                let batch = |b: &CommitBatch| InlineBatch {
                    producer: b.producer,
                    ..inline_batch(b.partition, b.last_offset_delta + 1, 70, 5_000)
                };
                CommandBody::CommitInline(CommitInline {
                    holders: Vec::new(),
                    author: self.author(*broker, *stale),
                    seq: ObjectSeq(last.map_or(0, |last| last + 1).saturating_add_signed(*skew)),
                    follows: *follows,
                    batches: self.built(0, batches).batches.iter().map(batch).collect(),
                })
            }
            Operation::Assign { topic, partitions } => {
                let brokers = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
                CommandBody::AssignReplicas(AssignReplicas {
                    topic: TopicId(self.id(*topic)),
                    partitions: partitions.iter().map(|(at, ids)| (*at, brokers(ids))).collect(),
                })
            }
            Operation::RaiseLeaderEpoch(skew) => CommandBody::RaiseLeaderEpoch {
                seen: LeaderEpoch(self.state.leader_epoch().0 + skew),
            },
        }
    }

    pub(super) fn step(&mut self, operation: &Operation) {
        let command = Command { body: self.body(operation), time: TimestampMs(self.time) };
        let before = self.state.clone();
        let digest_before = before.digest();
        let index = AppliedIndex(self.state.applied().0 + 1);

        let applied = self.state.apply(index, &command);

        assert_eq!(applied.reply, self.model.apply(&command), "{command:?}");
        if let CommandReply::GroupTaken(Ok(epoch)) = applied.reply {
            self.group_epochs.push(epoch);
        }
        self.state.check().unwrap();
        super::charges::check_ledger(&self.state);
        invariants::forward(&before, &self.state).unwrap();
        // The one change for a fenced author: a broker that had vanished counts as one that left.
        let is_late_leave = matches!(command.body, CommandBody::FenceBroker(author)
            if before.departures.get(author.broker) != self.state.departures.get(author.broker));
        if let Some(author) = author_of(&command.body).filter(|_| !is_late_leave) {
            invariants::fenced(&before, author, &self.state).unwrap();
        }
        assert_eq!(before.recompute_digest(), digest_before, "a copy changed");
        self.compare();
        self.compare_routing(&before, &applied.changes);
        check_watched(&before, &applied.changes, &self.state);
        self.log_reader.follow(&self.state);
        self.log.push(command);
        if matches!(operation, Operation::Reload) {
            let identity = self.state.identity();
            self.state = State::from_records(identity, self.state.records()).unwrap();
        }
    }

    /// Compares the assignments with the model. The leader epoch rises with each change of them or of the brokers,
    /// and watchers learn of it and of absent brokers.
    fn compare_routing(&self, before: &State, changes: &[Change]) {
        let (old, new) = (before.view([]), self.state.view([]));
        let assignments = |view: &ClusterView| -> BTreeMap<TopicId, ReplicaAssignment> {
            let assigned = view.topics.iter().filter(|topic| !topic.assignment.is_empty());
            assigned.map(|topic| (topic.id, (*topic.assignment).clone())).collect()
        };
        assert_eq!(assignments(&new), self.model.assignments);
        let is_deletion = changes.iter().any(|change| matches!(change, Change::TopicDeleted(_)));
        let is_reassigned = assignments(&old) != assignments(&new) && !is_deletion;
        if self.model.level() < FeatureLevel(9) {
            assert_eq!(new.leader_epoch, LEADER_EPOCH);
        } else if is_reassigned || old.brokers != new.brokers {
            assert!(new.leader_epoch.0 >= old.leader_epoch.0 + 4);
        }
        let (mut epoch, mut absent) = (old.leader_epoch, old.absent_brokers.to_vec());
        for change in changes {
            match change {
                Change::LeaderEpoch(new) => epoch = *new,
                Change::AbsentBrokers(new) => absent = new.to_vec(),
                Change::BrokerAbsent(new) => absent.push(new.clone()),
                Change::Broker(new) => absent.retain(|old| old.author.broker != new.author.broker),
                _ => {}
            }
        }
        absent.sort_by_key(|info| info.author.broker);
        assert_eq!((epoch, &*absent), (new.leader_epoch, &*new.absent_brokers));
    }

    /// Compares everything that can be read with the model.
    fn compare(&self) {
        for (topic, index) in (1..4).flat_map(|topic| (0..3).map(move |index| (topic, index))) {
            let id = partition(self.id(topic), index);
            let bounds = self.state.bounds(id);
            let wanted = self.model.partition(id);
            let bounds = bounds.map(|bounds| (bounds.log_start.0, bounds.high_watermark.0));
            assert_eq!(bounds, wanted.map(|p| (p.log_start, p.end)));
            let Some(wanted) = wanted else { continue };
            let find = FindExtents { partition: id, from: Offset(0), max_bytes: u64::MAX };
            let found: Vec<_> = self
                .state
                .find_extents(&find)
                .extents
                .iter()
                .map(|e| {
                    let (base, end) = (e.base_offset.0, e.last_offset.0 + 1);
                    let (position, length) = (e.positions().start, e.length());
                    (
                        base,
                        end,
                        e.object().map_or(INLINE, |object| object.id.0),
                        position,
                        length,
                        e.append_time(),
                    )
                })
                .collect();
            assert_eq!(found, wanted.extents());
        }
        for id in 0..self.model.objects {
            let status = self.state.objects.get(ObjectId(id)).map(|object| object.status);
            assert_eq!(status.is_none(), self.model.forgotten.contains(&id));
            assert_eq!(status == Some(ObjectStatus::Live), self.model.is_referenced(id));
        }
        for group in (0..4).map(group_id) {
            // No number is assigned twice, and a group that is created again has a new one.
            let number = self.state.groups.numbers.get(&group).map(|number| number.0 as usize);
            let given = self.model.groups.numbers.iter().rposition(|id| *id == group);
            assert_eq!(number, given.filter(|_| self.model.groups.exists(&group)));
            let found = self.state.group(&group);
            let metadata = found.as_ref().and_then(|found| found.metadata.as_ref());
            assert_eq!(metadata, self.model.groups.metadata.get(&group));
            let offsets: Vec<_> = found.iter().flat_map(|found| &found.offsets).collect();
            let of_group = self.model.groups.offsets.iter().filter(|((g, _), _)| *g == group);
            let wanted: Vec<_> = of_group.map(|((_, partition), at)| (partition, at)).collect();
            assert_eq!(offsets, wanted);
        }
        assert_eq!(self.state.entity_configs(), self.model.entity_configs);
        assert_eq!(entries_of(&self.state), self.model.security);
        assert_eq!(
            self.state.tracker.counters.next_group.0,
            self.model.groups.numbers.len() as u64
        );
    }
}

pub(super) fn metadata(members: usize) -> GroupMetadata {
    let member = GroupMember {
        member_id: "m".into(),
        instance_id: None,
        client_id: "app".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout_ms: 1,
        rebalance_timeout_ms: 1,
        protocols: vec![],
        assignment: Default::default(),
    };
    GroupMetadata {
        generation: 1,
        protocol_type: "consumer".into(),
        protocol: None,
        leader: None,
        members: vec![member; members],
        application: bytes::Bytes::new(),
    }
}

fn author_of(body: &CommandBody) -> Option<BrokerAuthor> {
    match body {
        CommandBody::FenceBroker(author) | CommandBody::DrainBroker(author) => Some(*author),
        CommandBody::CommitObjects(commit) => Some(commit.author),
        CommandBody::CommitInline(commit) => Some(commit.author),
        CommandBody::AbandonObject(abandon) => Some(abandon.author),
        CommandBody::AllocateProducerIds(allocate) => Some(allocate.author),
        CommandBody::CommitOffsets(commit) => Some(commit.author),
        CommandBody::PutGroup(put) => Some(put.author),
        CommandBody::TakeGroup(take) => Some(take.author),
        CommandBody::DeleteOffsets(delete) => Some(delete.author),
        CommandBody::DeleteGroup(delete) => Some(delete.author),
        CommandBody::DeclareOffsetsRetention { author, .. } => Some(*author),
        CommandBody::AcquireLease(acquire) => Some(acquire.author),
        _ => None,
    }
}
