//! The last step of a change that is dangerous to undo: the wait until a restore would keep it.
//!
//! A request waits once, after all its changes and their audit lines. When the archive is late, each success becomes a
//! time-out, although the change is in force.
//!
//! A request that changes nothing waits too, and so does a deletion that finds nothing. It may be the repetition of one
//! that timed out, and its client would take the answer for the confirmation.

use ottla_control_api::{NotArchived, confirm_archived};
use ottla_groups::GroupError;
use tokio::time::Instant;

use super::Service;
use crate::late_requests::deadlines::graced;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind, TokenRefusal};

const ABSENCE_NOT_ARCHIVED: &str = "it does not exist, but its deletion may not yet be archived in \
    the object store, so a restore could bring it back: see `ottla cluster health`";

/// The error of one part of a request, with or without a text.
pub trait PartError {
    fn kind(&self) -> Kind;

    fn timed_out(message: &'static str) -> Self;
}

impl PartError for Kind {
    fn kind(&self) -> Kind {
        *self
    }

    fn timed_out(_: &'static str) -> Self {
        Self::TimedOut
    }
}

impl PartError for ServiceError {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn timed_out(message: &'static str) -> Self {
        Self::fixed(Kind::TimedOut, message)
    }
}

impl Service {
    /// Waits until the archive has the changes that succeeded. `deadline` is the client's own, if it sets one.
    pub(crate) async fn confirm_changes<T, E: PartError>(
        &self,
        mut results: Vec<&mut Result<T, E>>,
        deadline: Option<Instant>,
    ) {
        results.retain(|result| result.is_ok());
        self.confirm_deletions(results, deadline).await;
    }

    /// The same for deletions, which also wait when their resource does not exist.
    pub(crate) async fn confirm_deletions<T, E: PartError>(
        &self,
        mut results: Vec<&mut Result<T, E>>,
        deadline: Option<Instant>,
    ) {
        results.retain(|result| result.as_ref().err().is_none_or(|error| is_absence(error.kind())));
        if results.is_empty() || self.is_archived_by(deadline).await {
            return;
        }
        for result in results {
            let message = if result.is_ok() { NotArchived::MESSAGE } else { ABSENCE_NOT_ARCHIVED };
            *result = Err(E::timed_out(message));
        }
    }

    async fn is_archived_by(&self, deadline: Option<Instant>) -> bool {
        let context = &*self.context;
        let confirm = |until| confirm_archived(&*context.control, &context.random, until);
        if confirm(deadline).await.is_ok() {
            return true;
        }
        let now = Instant::now();
        let graced = graced(deadline.map_or(now, |deadline| deadline.min(now)));
        graced > now && confirm(Some(graced)).await.is_ok()
    }

    /// The result of a single change, once the archive has it.
    pub async fn confirmed<T, E: PartError>(&self, mut result: Result<T, E>) -> Result<T, E> {
        self.confirm_changes(vec![&mut result], None).await;
        result
    }
}

fn is_absence(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::UnknownTopic
            | Kind::UnknownTopicId
            | Kind::ResourceNotFound
            | Kind::Group(GroupError::GroupNotFound)
            | Kind::Token(TokenRefusal::NotFound)
    )
}
