//! The control plane: the real state machine, checked after every command, and the API through
//! which the sweep sees it.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use ottla_control_api::{
    BucketHour, CallError, CondemnedPage, HeldLease, JobLeases, KnownObject, ObjectStanding,
    OpError, SweepControl,
};
use ottla_control_plane::state::{State, invariants};
use ottla_env::Random;
use ottla_format::command::{
    AcquireLease, AllocateProducerIds, BatchOutcome, Command, CommandBody, CommandReply, Fenced,
    ForgetObjects, LeaseRefusal, ObjectOutcome, PartitionTrim, ReleaseLease,
};
use ottla_model::{
    AppliedIndex, BrokerAuthor, ClusterId, JobId, LeaseEpoch, ObjectId, ObjectName, Offset,
    TimestampMs,
};

use crate::protocol::Defect;
use crate::protocol::broken_state_machine::BrokenStateMachine;
use crate::protocol::checker::EpochEvent;
use crate::protocol::faults::Faults;
use crate::protocol::world::{end_of_step, lock};

pub(crate) const CLUSTER: ClusterId = ClusterId(0x51);

/// See the module.
#[derive(Debug)]
pub(crate) struct SimControlPlane {
    pub state: State,
    pub now_ms: i64,
    pub faults: Faults,
    /// The time from an object's condemnation to its delete.
    pub delay_ms: i64,
    defect: Option<Defect>,
    broken: BrokenStateMachine,
    /// The first broken invariant of the state.
    pub violation: Option<String>,
    /// Since the last check.
    pub epoch_events: Vec<EpochEvent>,
    /// How many commands were applied.
    pub commands: u64,
    /// Commands were applied since the last check.
    pub has_changed: bool,
}

impl SimControlPlane {
    pub(crate) fn new(defect: Option<Defect>, faults: Faults, delay_ms: i64) -> Self {
        Self {
            state: State::new(CLUSTER),
            now_ms: 1_000,
            faults,
            delay_ms,
            defect,
            broken: BrokenStateMachine::default(),
            violation: None,
            epoch_events: Vec::new(),
            commands: 0,
            has_changed: false,
        }
    }

    /// Applies a command and checks the new state.
    pub(crate) fn apply(&mut self, mut body: CommandBody) -> CommandReply {
        self.commands += 1;
        self.has_changed = true;
        if self.defect == Some(Defect::TopicByName) {
            self.bind_by_name(&mut body);
        }
        let index = AppliedIndex(self.state.applied().0 + 1);
        let command = Command { time: TimestampMs(self.now_ms), body };
        let before = self.state.clone();
        let mut reply = match self.defect.filter(|defect| defect.is_in_the_state_machine()) {
            Some(defect) => self.broken.apply(defect, &mut self.state, index, &command),
            None => {
                let reply = self.state.apply(index, &command).reply;
                self.check(&before, &command.body);
                reply
            }
        };
        match (&command.body, &reply) {
            (CommandBody::RegisterBroker(register), CommandReply::Registered(Ok(epoch))) => {
                let author = BrokerAuthor { broker: register.broker, epoch: *epoch };
                let earlier = before.unfenced_brokers().filter(|b| b.broker == author.broker);
                self.epoch_events.extend(earlier.filter(|b| *b != author).map(EpochEvent::Ended));
                self.epoch_events.push(EpochEvent::Began(author));
            }
            (CommandBody::FenceBroker(author), _) => {
                self.epoch_events.push(EpochEvent::Ended(*author))
            }
            _ => {}
        }
        if self.defect == Some(Defect::DuplicateWithoutOffset) {
            forget_offsets(&mut reply);
        }
        reply
    }

    /// Assigns the ids from 0 on to new producers.
    pub(crate) fn assign_producer_ids(&mut self, count: u32) {
        let Some(author) = self.state.unfenced_brokers().next() else { return };
        self.apply(CommandBody::AllocateProducerIds(AllocateProducerIds { author, count }));
    }

    fn check(&mut self, before: &State, body: &CommandBody) {
        let author = match body {
            CommandBody::CommitObjects(commit) => Some(commit.author),
            CommandBody::AbandonObject(abandon) => Some(abandon.author),
            _ => None,
        };
        let fenced =
            author.map_or(Ok(()), |author| invariants::fenced(before, author, &self.state));
        let checked =
            self.state.check().and_then(|()| invariants::forward(before, &self.state)).and(fenced);
        if let Err(violation) = checked {
            self.violation.get_or_insert_with(|| violation.to_string());
        }
    }

    fn bind_by_name(&self, body: &mut CommandBody) {
        let CommandBody::CommitObjects(commit) = body else { return };
        let Some(topic) = self.state.view([]).topics.first().map(|topic| topic.id) else { return };
        for batch in commit.objects.iter_mut().flat_map(|object| &mut object.batches) {
            batch.partition.topic = topic;
        }
    }
}

fn forget_offsets(reply: &mut CommandReply) {
    let CommandReply::ObjectOutcomes(outcomes) = reply else { return };
    for outcome in outcomes {
        let ObjectOutcome::Committed(batches) = outcome else { continue };
        *batches = batches
            .iter()
            .map(|batch| match *batch {
                BatchOutcome::Duplicate { append_time, log_start, .. } => {
                    BatchOutcome::Duplicate { base_offset: Offset(0), append_time, log_start }
                }
                other => other,
            })
            .collect();
    }
}

/// The control plane as the sweep sees it: every call may end a step, be lost, or lose its reply.
pub(crate) struct SweepControlPlane {
    pub plane: Arc<Mutex<SimControlPlane>>,
    pub random: Random,
}

impl SweepControlPlane {
    fn lose_request(&self) -> Result<(), CallError> {
        let share = lock(&self.plane).faults.lost_request;
        if self.random.chance(share) {
            return Err(CallError::Unavailable("fault".to_owned()));
        }
        Ok(())
    }

    fn lose_reply(&self) -> Result<(), CallError> {
        let share = lock(&self.plane).faults.lost_reply;
        if self.random.chance(share) {
            return Err(CallError::OutcomeUnknown("fault".to_owned()));
        }
        Ok(())
    }
}

#[async_trait]
impl SweepControl for SweepControlPlane {
    async fn condemned(&self, max: usize) -> Result<CondemnedPage, CallError> {
        end_of_step().await;
        self.lose_request()?;
        let condemned = {
            let plane = lock(&self.plane);
            let now = if plane.defect == Some(Defect::SweepWithoutDelay) {
                plane.now_ms
            } else {
                plane.now_ms - plane.delay_ms
            };
            plane.state.condemned(TimestampMs(now), max)
        };
        end_of_step().await;
        self.lose_reply()?;
        Ok(condemned)
    }

    async fn object_bytes(&self) -> Result<u64, CallError> {
        end_of_step().await;
        self.lose_request()?;
        let plane = lock(&self.plane);
        Ok(plane.state.objects().iter().map(|(_, object)| object.size).sum())
    }

    async fn bucket_hour(&self) -> Result<Option<BucketHour>, CallError> {
        end_of_step().await;
        self.lose_request()?;
        Ok(lock(&self.plane).state.bucket_hour())
    }

    async fn objects(&self, after: Option<ObjectId>) -> Result<Vec<KnownObject>, CallError> {
        Ok(lock(&self.plane).state.known_objects(after, usize::MAX))
    }

    /// Nobody but the sweep deletes objects here.
    async fn take_missing_objects(&self) -> Result<Vec<KnownObject>, CallError> {
        Ok(Vec::new())
    }

    async fn skip_missing(&self, _: Vec<ObjectId>) -> Result<Vec<PartitionTrim>, CallError> {
        Ok(Vec::new())
    }

    async fn standings(&self, names: Vec<ObjectName>) -> Result<Vec<ObjectStanding>, CallError> {
        end_of_step().await;
        self.lose_request()?;
        let standings = {
            let plane = lock(&self.plane);
            let standings = plane.state.standings(&names).into_iter().zip(&names);
            standings.map(|(standing, name)| standing_with_defect(&plane, standing, name)).collect()
        };
        end_of_step().await;
        self.lose_reply()?;
        Ok(standings)
    }

    async fn forget_objects(&self, command: ForgetObjects) -> Result<(), OpError<Fenced>> {
        end_of_step().await;
        self.lose_request()?;
        lock(&self.plane).apply(CommandBody::ForgetObjects(command));
        end_of_step().await;
        self.lose_reply()?;
        Ok(())
    }
}

/// The passes of the simulated sweep run without a lease.
#[async_trait]
impl JobLeases for SweepControlPlane {
    async fn acquire_lease(&self, _: AcquireLease) -> Result<LeaseEpoch, OpError<LeaseRefusal>> {
        Err(CallError::FeatureLevel { needed: 2, level: 1 }.into())
    }

    async fn release_lease(&self, _: ReleaseLease) -> Result<(), CallError> {
        Ok(())
    }

    async fn held_lease(&self, _: JobId) -> Result<Option<HeldLease>, CallError> {
        Ok(None)
    }

    async fn is_paused(&self, _: JobId) -> Result<bool, CallError> {
        Ok(false)
    }
}

fn standing_with_defect(
    plane: &SimControlPlane,
    standing: ObjectStanding,
    name: &ObjectName,
) -> ObjectStanding {
    match plane.defect {
        Some(Defect::SweepOnListingAlone) if standing == ObjectStanding::Undecided => {
            ObjectStanding::Orphan
        }
        Some(Defect::SweepBySequence) => {
            let other = ObjectName { attempt: ottla_model::Attempt(u32::MAX), ..*name };
            plane.state.standings(&[other]).pop().unwrap_or(standing)
        }
        _ => standing,
    }
}
