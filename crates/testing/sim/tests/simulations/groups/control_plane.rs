//! The control plane: the real state machine, checked after every command.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_control_plane::state::State;
use ottla_format::command::{Command, CommandBody, CommandReply, Fenced, GroupFence};
use ottla_model::{AppliedIndex, ClusterId, GroupEpoch, GroupId, TimestampMs};
use tokio::time::Instant;

use super::checker::Checker;
use super::defects::{BrokenFence, Defect, without_refusal};
use super::lock;

/// Cheap to clone; clones share the state.
#[derive(Clone, Debug)]
pub struct StateMachine(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    state: State,
    checker: Checker,
    began: Instant,
    defect: Option<Defect>,
    broken_fence: Option<BrokenFence>,
}

impl StateMachine {
    pub fn new(defect: Option<Defect>) -> Self {
        let in_the_fence = defect.filter(|defect| defect.is_in_the_fence());
        let broken_fence =
            in_the_fence.map(|defect| BrokenFence { defect, last_writes: Default::default() });
        Self(Arc::new(Mutex::new(Inner {
            state: State::new(ClusterId(1)),
            checker: Checker::default(),
            began: Instant::now(),
            defect,
            broken_fence,
        })))
    }

    /// Applies a command at once.
    pub fn apply(&self, body: CommandBody) -> CommandReply {
        lock(&self.0).apply(body)
    }

    pub fn with_checker<T>(&self, check: impl FnOnce(&mut Checker) -> T) -> T {
        check(&mut lock(&self.0).checker)
    }

    pub fn digest(&self) -> u128 {
        lock(&self.0).state.digest()
    }
}

/// The group of a write, its fence, and whether it has offsets.
fn group_write(body: &mut CommandBody) -> Option<(GroupId, &mut Option<GroupFence>, bool)> {
    match body {
        CommandBody::CommitOffsets(commit) => Some((commit.group.clone(), &mut commit.fence, true)),
        CommandBody::PutGroup(put) => Some((put.group.clone(), &mut put.fence, false)),
        _ => None,
    }
}

impl Inner {
    fn apply(&mut self, mut body: CommandBody) -> CommandReply {
        if let Some(reply) = self.pass_broken_fence(&mut body) {
            return reply;
        }
        let reply = self.apply_to_state(body.clone());
        self.checker.report.loads += u64::from(matches!(reply, CommandReply::GroupTaken(_)));
        if let Some((group, ..)) = group_write(&mut body) {
            let is_refused = matches!(
                reply,
                CommandReply::OffsetsCommitted(Err(Fenced))
                    | CommandReply::GroupStored(Err(Fenced))
            );
            self.checker.report.refused += u64::from(is_refused);
            let state = self.state.group(&group).unwrap_or_default();
            self.checker.applied(&group, &state);
        }
        match self.defect {
            Some(Defect::RefusalIgnored) => without_refusal(reply),
            _ => reply,
        }
    }

    fn apply_to_state(&mut self, body: CommandBody) -> CommandReply {
        let index = AppliedIndex(self.state.applied().0 + 1);
        let time = TimestampMs(1_000 + self.began.elapsed().as_millis() as i64);
        let reply = self.state.apply(index, &Command { time, body }).reply;
        self.state.check().unwrap();
        reply
    }

    /// Decides about a command by the broken fence, if there is one. The state machine then gets it
    /// without a fence, and accepts it.
    fn pass_broken_fence(&mut self, body: &mut CommandBody) -> Option<CommandReply> {
        let mut fence = self.broken_fence.take()?;
        let reply = match body {
            CommandBody::TakeGroup(take) => {
                self.apply_to_state(CommandBody::Tick);
                let new = GroupEpoch(self.state.applied().0);
                Some(CommandReply::GroupTaken(Ok(fence.take(&take.group, new))))
            }
            body => group_write(body).and_then(|(group, write, has_offsets)| {
                let write = write.take()?;
                let refused = fence.check(&group, write, has_offsets).err()?;
                Some(match has_offsets {
                    true => CommandReply::OffsetsCommitted(Err(refused)),
                    false => CommandReply::GroupStored(Err(refused)),
                })
            }),
        };
        self.broken_fence = Some(fence);
        reply
    }
}

#[async_trait]
impl ControlPlane for StateMachine {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let mut inner = lock(&self.0);
        let reply = inner.apply(command);
        let applied = AppliedCommand { index: inner.state.applied(), reply };
        Box::pin(async move { Ok(applied) })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let inner = lock(&self.0);
        let state = &inner.state;
        Ok(match query {
            Query::GroupMetadata(_) if inner.defect == Some(Defect::MembersNotLoaded) => {
                QueryResult::Group(None)
            }
            Query::GroupMetadata(group) => QueryResult::Group(state.group_metadata(&group)),
            Query::GroupOffsetPage { group, after, max } => {
                QueryResult::GroupOffsets(state.group_offsets_after(&group, after, max))
            }
            Query::GroupOffsets { group, partitions } => {
                QueryResult::GroupOffsets(state.group_offsets(&group, partitions.as_deref()))
            }
            Query::OldOffsets { groups, after, age_ms } => {
                QueryResult::OldOffsets(state.old_offsets(&groups, after, age_ms))
            }
            Query::GroupsWithMembers { after, max } => {
                QueryResult::Groups(state.groups_with_members(after.as_ref(), max))
            }
            Query::Groups { after, max } => {
                QueryResult::GroupSummaries(state.groups(after.as_ref(), max))
            }
            other => panic!("a coordinator does not ask {other:?}"),
        })
    }

    fn watch(&self, _: WatchStart) -> Box<dyn Watch> {
        panic!("a coordinator does not watch");
    }
}
