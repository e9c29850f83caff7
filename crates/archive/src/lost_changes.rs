//! The kinds of change that are lost with the end of a log: in a restore, and in an accepted loss.
//!
//! Every kind of command has an arm in [`LostChange::of_command`], so a new one does not compile until its loss is
//! classified. Reports list the result.

use std::collections::BTreeSet;

use ottla_format::command::CommandKind;

/// A kind of change that clients or operators notice when it is lost. Reports keep this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LostChange {
    /// Records that only the log has.
    InlineRecords,
    /// The commits of objects. A restore repeats those that it can place.
    ObjectRecords,
    /// Transactions, with their records and offsets.
    Transactions,
    /// The documents and holds of transactional ids.
    OwnedDocuments,
    /// Committed offsets of groups. A reset is a commit, too.
    GroupOffsets,
    /// Deliveries and acknowledgements of share groups.
    ShareAcknowledgements,
    /// New topics and partitions.
    CreatedTopics,
    /// Assignments of partitions to brokers.
    Assignments,
    /// Removals by retention, compaction and expiry, and repairs.
    Cleanup,
    /// Drained and forgotten nodes.
    Nodes,
    /// Steps of the clock.
    ClockSteps,
    /// Deletions of topics.
    DeletedTopics,
    /// Deletions of records by a client.
    DeletedRecords,
    /// Deletions of groups and of their offsets.
    DeletedGroups,
    /// Start offsets of share groups that an operator sets.
    ShareOffsets,
    /// Configs of topics, brokers, groups and clients, and the definitions and pauses of jobs.
    Configs,
    /// Users, ACLs, quotas, delegation tokens, namespaces and aliases.
    Security,
    /// Schemas, and the settings of their subjects.
    Schemas,
    /// Raises of the feature level.
    FeatureLevel,
}

impl LostChange {
    /// The kinds of all commands.
    pub fn all() -> BTreeSet<Self> {
        CommandKind::ALL.into_iter().flat_map(Self::of_command).copied().collect()
    }

    /// The changes that are lost with a command.
    pub fn of_command(command: CommandKind) -> &'static [Self] {
        use CommandKind as Kind;
        match command {
            Kind::CommitInline => &[Self::InlineRecords],
            Kind::CommitObjects | Kind::AbandonObject => &[Self::ObjectRecords],
            Kind::InitTransactions
            | Kind::AddToTransaction
            | Kind::CommitPendingOffsets
            | Kind::EndTransaction
            | Kind::AbortTransactions => &[Self::Transactions],
            Kind::ChangeOwned => &[Self::Transactions, Self::OwnedDocuments],
            Kind::CommitOffsets => &[Self::GroupOffsets],
            Kind::ChangeDeliveries => &[Self::ShareAcknowledgements, Self::ShareOffsets],
            Kind::ExpireLocks => &[Self::ShareAcknowledgements],
            Kind::CreateTopic | Kind::CreatePartitions => &[Self::CreatedTopics],
            Kind::AssignReplicas => &[Self::Assignments],
            Kind::TrimPartitions => &[Self::DeletedRecords, Self::Cleanup],
            Kind::CommitMerge
            | Kind::CommitOutput
            | Kind::FinishMerge
            | Kind::CommitIndex
            | Kind::OpenIndex
            | Kind::Tick
            | Kind::ExpireGroups
            | Kind::ExpireProducers
            | Kind::ExpireTransactionalIds => &[Self::Cleanup],
            Kind::DrainBroker | Kind::UndrainBroker | Kind::ForgetBrokers => &[Self::Nodes],
            Kind::StepTime | Kind::CountDowntime => &[Self::ClockSteps],
            Kind::DeleteTopic => &[Self::DeletedTopics],
            Kind::DeleteOffsets | Kind::DeleteGroup => &[Self::DeletedGroups],
            Kind::ChangeTopicConfigs | Kind::ChangeEntityConfigs | Kind::ChangeJob => &[Self::Configs],
            Kind::ChangeMirror => &[Self::GroupOffsets, Self::Configs],
            Kind::ChangeSecurity => &[Self::Security],
            Kind::ChangeDocuments => &[Self::Schemas],
            Kind::RaiseFeatureLevel => &[Self::FeatureLevel],
            // A loss ends all registrations, leases and memberships, and skips all epochs and producer ids.
            Kind::RegisterBroker
            | Kind::FenceBroker
            | Kind::EndSession
            | Kind::ExpireSession
            | Kind::StepAside
            | Kind::StepBackIn
            | Kind::DeclareOffsetsRetention
            | Kind::AcquireLease
            | Kind::ReleaseLease
            | Kind::TakeGroup
            | Kind::PutGroup
            | Kind::RaiseLeaderEpoch
            | Kind::AllocateProducerIds
            | Kind::SkipSequences
            | Kind::AcceptLoss
            // Its content has a kind of its own.
            | Kind::FromBroker
            // The cluster repeats this bookkeeping by itself.
            | Kind::CommitMove
            | Kind::CommitUpload
            | Kind::UnstageBatches
            | Kind::AppendCopies
            | Kind::CopyPoint
            | Kind::ConfirmCondemned
            | Kind::ForgetObjects
            | Kind::ReportJob
            | Kind::MarkArrivals
            | Kind::RecordCatchUp => &[],
        }
    }

    /// Whether a client hears of its success only once the archive has it, because it is dangerous to undo.
    /// `docs/operations/recovery.md` has the reasons for the others.
    pub fn awaits_archive(self) -> bool {
        match self {
            Self::DeletedTopics
            | Self::DeletedRecords
            | Self::DeletedGroups
            | Self::ShareOffsets
            | Self::Configs
            | Self::Security
            | Self::Schemas
            | Self::FeatureLevel => true,
            Self::InlineRecords
            | Self::ObjectRecords
            | Self::Transactions
            | Self::OwnedDocuments
            | Self::GroupOffsets
            | Self::ShareAcknowledgements
            | Self::CreatedTopics
            | Self::Assignments
            | Self::Cleanup
            | Self::Nodes
            | Self::ClockSteps => false,
        }
    }

    /// Its name in reports. Scripts rely on it.
    pub fn name(self) -> &'static str {
        self.texts().0
    }

    /// The effect of its loss.
    pub fn effect(self) -> &'static str {
        self.texts().1
    }

    fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::InlineRecords => {
                ("inline records", "they are lost although acknowledged; their offsets are reused")
            }
            Self::ObjectRecords => (
                "records in objects",
                "they have other offsets, or are lost unless committed again",
            ),
            Self::Transactions => {
                ("transactions", "they are lost with their records and offsets, even if committed")
            }
            Self::OwnedDocuments => (
                "positions",
                "sources, steps and pipelines go back with their transactions; their writers repeat the rest",
            ),
            Self::GroupOffsets => {
                ("group offsets", "commits and resets are undone; groups resume at earlier ones")
            }
            Self::ShareAcknowledgements => {
                ("share acknowledgements", "share groups get those records and dead letters again")
            }
            Self::CreatedTopics => ("created topics", "new topics and partitions are gone"),
            Self::Assignments => ("assignments", "partitions return to their earlier replicas"),
            Self::Cleanup => {
                ("cleanup", "retention, compaction and expiry run again; a repair must be repeated")
            }
            Self::Nodes => ("drained nodes", "every node registers anew, and none is drained"),
            Self::ClockSteps => ("clock steps", "records get the time from before the step"),
            Self::DeletedTopics => ("deleted topics", "they are back, with their records"),
            Self::DeletedRecords => ("deleted records", "they can be read again"),
            Self::DeletedGroups => ("deleted groups", "groups and their deleted offsets are back"),
            Self::ShareOffsets => ("share offsets", "resets and deletions of them are undone"),
            Self::Configs => {
                ("configs", "retention, other configs and job pauses have their earlier values")
            }
            Self::Security => (
                "security",
                "users, passwords, ACLs, quotas, delegation tokens, namespaces and aliases are as before",
            ),
            Self::Schemas => {
                ("schemas", "new ones are gone and deleted ones are back; no id is reused")
            }
            Self::FeatureLevel => ("feature level", "the upgrade must be finalized again"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_about_recovery_has_a_row_for_each_kind_and_says_whether_it_waits() {
        let page = include_str!("../../../docs/operations/recovery.md");
        for change in LostChange::all() {
            let waits = if change.awaits_archive() { "yes" } else { "no" };
            let start = format!("| {} | {waits} |", change.name());
            assert!(page.contains(&start), "docs/operations/recovery.md lacks {start}");
        }
    }
}
