//! The entries on which clients rely. A stop waits until the archive has them.

use ottla_env::delay;
use ottla_format::command::{Command, CommandBody};
use ottla_format::raft_entry::{Entry, EntryContent};
use ottla_model::AppliedIndex;
use tokio::time::timeout_at;

use crate::controller::archive_control::ArchiveControl;
use crate::limits::ARCHIVE_LAST_MAX;
use crate::raft::StateMachine;
use crate::raft_log::RaftLog;

/// Ends when a leader that stops has waited long enough for its last writes to the archive.
pub(crate) async fn until_rest_is_given_up(
    archive: &ArchiveControl,
    log: &RaftLog,
    machine: &StateMachine,
) {
    let Some(deadline) = *archive.stop_deadline.borrow() else {
        return delay(ARCHIVE_LAST_MAX).await;
    };
    let waiting = async {
        delay(ARCHIVE_LAST_MAX).await;
        let needed = last_client_change(log, machine).await;
        drop(archive.reached.subscribe().wait_for(|reached| *reached >= needed).await);
    };
    drop(timeout_at(deadline, waiting).await);
}

/// The last applied entry on which a client may rely. One that cannot be read counts.
pub(crate) async fn last_client_change(log: &RaftLog, machine: &StateMachine) -> AppliedIndex {
    /// The entries of one read. An idle cluster has thousands of ticks a day.
    const STEP: u64 = 64;
    let mut last = machine.last_non_tick().0;
    while last > 0 {
        let entries = log.read(last.saturating_sub(STEP) + 1..last + 1).await.unwrap_or_default();
        if entries.is_empty() {
            break;
        }
        for logged in entries.iter().rev() {
            if logged.entry.id.index != last || is_client_change(&logged.entry) {
                return AppliedIndex(last);
            }
            last -= 1;
        }
    }
    AppliedIndex(last)
}

/// Whether an entry is more than the cluster's own bookkeeping, which a restored cluster repeats or does not need.
fn is_client_change(entry: &Entry) -> bool {
    let EntryContent::Command(bytes) = &entry.payload else { return false };
    let Ok(command) = Command::decode(bytes) else { return true };
    !matches!(
        command.body,
        CommandBody::Tick
            | CommandBody::RecordCatchUp { .. }
            | CommandBody::MarkArrivals(_)
            | CommandBody::RegisterBroker(_)
            | CommandBody::DrainBroker(_)
            | CommandBody::FenceBroker(_)
            | CommandBody::EndSession(_)
            | CommandBody::ExpireSession { .. }
            | CommandBody::ForgetBrokers(_)
            | CommandBody::StepAside(_)
            | CommandBody::StepBackIn(_)
            | CommandBody::DeclareOffsetsRetention { .. }
            | CommandBody::RaiseLeaderEpoch { .. }
            | CommandBody::TakeGroup(_)
            | CommandBody::AcquireLease(_)
            | CommandBody::ReleaseLease(_)
            | CommandBody::AbandonObject(_)
            | CommandBody::CommitUpload(_)
            | CommandBody::UnstageBatches(_)
            | CommandBody::ConfirmCondemned { .. }
            | CommandBody::ForgetObjects(_)
    )
}
