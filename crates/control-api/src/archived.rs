//! The confirmation that a restore would keep a change.
//!
//! A restore undoes every command that the archive lacks. The caller of a change that is dangerous to undo therefore
//! waits for the archive before it reports success. The change is in force meanwhile.
//!
//! The wait is a query after the command. A late reply to the command itself would delay all later replies to its
//! broker, which keep their order.

use std::time::Duration;

use ottla_env::{Random, delay};
use ottla_model::AppliedIndex;
use thiserror::Error;
use tokio::time::{Instant, timeout_at};

use crate::{BackOff, CallError, ControlPlane, Retriable as _, TypedCalls as _, queries};

/// The longest wait for the archive. An idle leader needs four requests to the store, for its claim and the log. They
/// may take two seconds each.
pub const CONFIRMATION_WAIT_MAX: Duration = Duration::from_secs(9);

/// A change is in force, and the archive is not known to have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{}", Self::MESSAGE)]
pub struct NotArchived;

impl NotArchived {
    /// The text of the error.
    pub const MESSAGE: &str = "the change is applied, but not yet archived in the object store, so a \
        restore would undo it. The controllers keep trying: see `ottla cluster health`";
}

/// Waits until the archive has every command that was replied to before this call, for [`CONFIRMATION_WAIT_MAX`] or
/// until an earlier `deadline`. A cluster without an archive has no restore, and confirms at once.
///
/// # Errors
/// When the archive is late, or no leader answers. The leader keeps trying to write it.
pub async fn confirm_archived(
    control: &dyn ControlPlane,
    random: &Random,
    deadline: Option<Instant>,
) -> Result<(), NotArchived> {
    let latest = Instant::now() + CONFIRMATION_WAIT_MAX;
    let deadline = deadline.map_or(latest, |deadline| deadline.min(latest));
    timeout_at(deadline, until_archived(control, random, None)).await.unwrap_or(Err(NotArchived))
}

/// Waits until the archive has one entry of the log, for [`CONFIRMATION_WAIT_MAX`]. An old entry costs one query.
///
/// # Errors
/// Those of [`confirm_archived`].
pub async fn confirm_entry_archived(
    control: &dyn ControlPlane,
    random: &Random,
    entry: AppliedIndex,
) -> Result<(), NotArchived> {
    let deadline = Instant::now() + CONFIRMATION_WAIT_MAX;
    let archived = until_archived(control, random, Some(entry));
    timeout_at(deadline, archived).await.unwrap_or(Err(NotArchived))
}

async fn until_archived(
    control: &dyn ControlPlane,
    random: &Random,
    mut entry: Option<AppliedIndex>,
) -> Result<(), NotArchived> {
    let mut back_off = BackOff::new(random.clone());
    loop {
        let answer = match control.ask(queries::archived(entry)).await {
            // A leader of an earlier version waits for two seconds, and does not tell the outcome.
            Err(CallError::Internal(_)) => control.await_archive().await.map(|()| None),
            answer => answer,
        };
        match answer {
            Ok(None) => return Ok(()),
            // The entry stays the same, or a busy cluster with a slow store would never confirm.
            Ok(missing) => entry = missing,
            Err(error) if error.is_retriable() => {}
            Err(_) => return Err(NotArchived),
        }
        delay(back_off.next_pause()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use async_trait::async_trait;
    use ottla_format::command::CommandBody;

    use super::*;
    use crate::watch::{Watch, WatchStart};
    use crate::{AppliedCommand, CallFuture};
    use crate::{Query, QueryResult};

    const ENTRY: Option<AppliedIndex> = Some(AppliedIndex(7));

    /// Gives its answers in order, and then none.
    struct Leader {
        answers: Vec<Result<QueryResult, CallError>>,
        asked: Mutex<Vec<Query>>,
    }

    #[async_trait]
    impl ControlPlane for Leader {
        fn propose(&self, _: CommandBody) -> CallFuture<AppliedCommand> {
            unreachable!("a confirmation writes nothing")
        }

        async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
            let at = self.asked.lock().unwrap().len();
            self.asked.lock().unwrap().push(query);
            match self.answers.get(at) {
                Some(answer) => answer.clone(),
                None => std::future::pending().await,
            }
        }

        fn watch(&self, _: WatchStart) -> Box<dyn Watch> {
            unreachable!("a confirmation watches nothing")
        }
    }

    async fn confirm(
        answers: Vec<Result<QueryResult, CallError>>,
    ) -> (Result<(), NotArchived>, Vec<Query>) {
        let leader = Leader { answers, asked: Mutex::default() };
        let result = confirm_archived(&leader, &Random::seeded(1), None).await;
        (result, leader.asked.into_inner().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_leader_is_asked_for_the_same_entry() {
        let deposed = Err(CallError::NotLeader { leader: None });
        let answers =
            vec![Ok(QueryResult::Archived(ENTRY)), deposed, Ok(QueryResult::Archived(None))];
        let asked = [None, ENTRY, ENTRY].map(Query::Archived).to_vec();
        assert_eq!(confirm(answers).await, (Ok(()), asked));
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_leader_confirms_nothing() {
        let began = Instant::now();
        assert_eq!(confirm(Vec::new()).await.0, Err(NotArchived));
        assert_eq!(began.elapsed(), CONFIRMATION_WAIT_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_of_an_earlier_version_waits_as_it_does_for_a_move() {
        let unknown = Err(CallError::Internal("unknown query".to_owned()));
        let answers = vec![unknown, Ok(QueryResult::Applied(AppliedIndex(7)))];
        let asked = vec![Query::Archived(None), Query::AwaitArchive];
        assert_eq!(confirm(answers).await, (Ok(()), asked));
    }
}
