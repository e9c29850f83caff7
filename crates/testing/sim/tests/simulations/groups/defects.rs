//! Planted defects: plausible mistakes that a run must find.

use std::collections::BTreeMap;

use ottla_format::command::{CommandReply, Fenced, GroupFence};
use ottla_model::{GroupEpoch, GroupId};

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// Offsets are stored under any epoch.
    OffsetsWithoutEpoch,
    /// A late command is stored over a newer one.
    WritesWithoutSequence,
    /// A load returns the epoch that the group already has.
    EpochNotRaised,
    /// A coordinator takes a refusal for a success.
    RefusalIgnored,
    /// A new coordinator does not load the members, and expects them to join again.
    MembersNotLoaded,
}

impl Defect {
    pub const ALL: [Self; 5] = [
        Self::OffsetsWithoutEpoch,
        Self::WritesWithoutSequence,
        Self::EpochNotRaised,
        Self::RefusalIgnored,
        Self::MembersNotLoaded,
    ];

    /// Whether [`BrokenFence`] replaces the fence of the state machine.
    pub fn is_in_the_fence(self) -> bool {
        !matches!(self, Self::RefusalIgnored | Self::MembersNotLoaded)
    }
}

/// The fence of all groups, with a defect.
#[derive(Debug)]
pub struct BrokenFence {
    pub defect: Defect,
    pub last_writes: BTreeMap<GroupId, GroupFence>,
}

impl BrokenFence {
    /// Returns the epoch of a load; `new` is one that no load has.
    pub fn take(&mut self, group: &GroupId, new: GroupEpoch) -> GroupEpoch {
        let Some(last) = self.last_writes.get_mut(group) else { return new };
        let epoch = if self.defect == Defect::EpochNotRaised { last.epoch } else { new };
        *last = GroupFence::start(epoch);
        epoch
    }

    /// Checks a write and keeps its place.
    pub fn check(
        &mut self,
        group: &GroupId,
        write: GroupFence,
        has_offsets: bool,
    ) -> Result<(), Fenced> {
        let last = self.last_writes.entry(group.clone()).or_insert(write);
        if self.defect == Defect::OffsetsWithoutEpoch && has_offsets && write.epoch != last.epoch {
            return Ok(());
        }
        let is_late = write.sequence < last.sequence;
        if write.epoch != last.epoch || is_late && self.defect != Defect::WritesWithoutSequence {
            return Err(Fenced);
        }
        *last = write;
        Ok(())
    }
}

/// The reply to a group's write as a coordinator with [`Defect::RefusalIgnored`] reads it.
pub fn without_refusal(reply: CommandReply) -> CommandReply {
    match reply {
        CommandReply::OffsetsCommitted(Err(Fenced)) => CommandReply::OffsetsCommitted(Ok(vec![])),
        CommandReply::GroupStored(Err(Fenced)) => CommandReply::GroupStored(Ok(())),
        other => other,
    }
}
