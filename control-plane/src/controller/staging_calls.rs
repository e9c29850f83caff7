//! The calls about staging that a controller answers: as a holder, and as the leader.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_control_api::{CallError, HolderStatus, JournalPage, Query, QueryResult};
use ottla_format::command::CommandBody;
use ottla_format::feature_level::JOURNALS_FROM;
use ottla_model::{AppliedIndex, BrokerId};
use tokio::time::timeout;

use super::local::LocalControlPlane;
use super::staging_control::StagingPause;
use crate::state::State;

/// A broker that waits for a call gets an answer after this time, well before it gives up the query.
const CALL_WAIT_MAX: Duration = Duration::from_secs(1);

/// The time in which the staged batches of a broker that is gone become inline ones. It is less than that of a query.
const SETTLE_WAIT_MAX: Duration = Duration::from_millis(2_500);

/// The bytes of one answer from the journal.
const PAGE_BYTES_MAX: u64 = 8 << 20;

/// Whether [`LocalControlPlane::answer_about_staging`] answers a query.
pub(super) fn is_about_staging(query: &Query) -> bool {
    matches!(
        query,
        Query::HolderStatus(_)
            | Query::JournalBatches(_)
            | Query::AwaitUploadCall(..)
            | Query::SettleStaged
    )
}

impl LocalControlPlane {
    pub(super) async fn answer_about_staging(
        &self,
        query: Query,
    ) -> Result<QueryResult, CallError> {
        let journal = &self.journals.journal;
        Ok(match query {
            Query::HolderStatus(broker) => QueryResult::HolderStatus(self.holder_status(broker)),
            Query::JournalBatches(wanted) => {
                if wanted.iter().map(|batch| u64::from(batch.length)).sum::<u64>() > PAGE_BYTES_MAX
                {
                    return Err(CallError::Internal("too many staged bytes are wanted".to_owned()));
                }
                let batches = journal.read(&wanted).await?;
                QueryResult::JournalPage(JournalPage { holder: journal.holder(), batches })
            }
            Query::AwaitUploadCall(author, first) => {
                self.term()?;
                let called = timeout(CALL_WAIT_MAX, self.staging.until_called(author, first)).await;
                QueryResult::UploadCall(called.ok().flatten())
            }
            Query::SettleStaged => {
                let applied = self.current_state().await?.applied();
                self.settle(applied).await?;
                QueryResult::Applied(applied)
            }
            _ => return Err(CallError::Internal("this query is not about staging".to_owned())),
        })
    }

    fn holder_status(&self, broker: BrokerId) -> HolderStatus {
        let holder = self.journals.journal.holder();
        let has_level = self.machine.with(State::feature_level) >= JOURNALS_FROM;
        HolderStatus {
            holder,
            zone: self.peers.as_ref().map_or("", |peers| peers.local().zone()).to_owned(),
            is_eligible: has_level && self.staging.are_eligible(&[holder]),
            pulled: self.journals.take_pulled(broker),
        }
    }

    async fn settle(&self, last: AppliedIndex) -> Result<(), CallError> {
        timeout(SETTLE_WAIT_MAX, self.staging.settle(last)).await.map_err(|_| {
            let reason = "some records are still only in the controllers' journals: check that \
                          the brokers and a compactor reach the object store, and retry";
            CallError::Unavailable(reason.to_owned())
        })
    }

    /// I-HELD: leaves the state without staged extents, and keeps it so until the result is dropped.
    pub(super) async fn end_staging(
        &self,
        leaving: BTreeSet<u64>,
    ) -> Result<StagingPause, CallError> {
        let pause = self.staging.pause(leaving);
        if self.staging.is_used() {
            // Every reference that was admitted before the pause precedes this entry.
            let barrier = self.propose_now(CommandBody::Tick).await?;
            self.settle(barrier.index).await?;
        }
        Ok(pause)
    }
}
