//! Topics: their creation, growth, deletion and description.
//!
//! A change begins with the leader's topics, and returns when this broker's view shows it. The changes of one request are
//! made a slice at a time, and each has its own result.

mod assignments;
mod create;
mod delete;
mod describe;
mod grow;
mod growth;
mod room;

pub use create::{CreatedTopic, NewTopic, random_uuid};
pub use delete::TopicDeletion;
pub use describe::{DescribedProducer, TopicSizes};
pub use grow::NewPartitions;
pub use growth::{GrowthService, KeyPosition};

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_control_api::CallError;
use ottla_model::AppliedIndex;
use ottla_storage::read::ReadError;
use ottla_storage::view::View;
use tokio::time::Instant;

use super::Service;
use super::change_turns::ChangeTurns;
use super::repeated::repeated;
use crate::late_requests::deadlines::{retry, timeout_at};
use crate::limits;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The terms of a request that changes topics.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicChangeOptions {
    /// Whether the changes are only checked.
    pub validate_only: bool,
    /// The time for all changes, at most [`limits::CHANGE_TIMEOUT_MAX`]; zero for [`limits::CHANGE_WAIT_MAX`].
    pub timeout: Duration,
}

/// The results of changes, each with the position of its topic in the request. Topics that the request has more than
/// once come first, once each, and are refused. The others follow in the order of the request, and
/// denied creations after them.
pub type TopicResults<T> = Vec<(usize, Result<T, ServiceError>)>;

impl Service {
    /// Waits until this broker has the leader's topics and aliases. By older ones, a change would take a new topic for
    /// absent, a deleted one for present, or a config for unchanged.
    pub(super) async fn catch_up_for_change(&self, deadline: Instant) -> Result<(), ServiceError> {
        let context = &*self.context;
        let catch_up = || async {
            context.reader.reach_leader().await.map_err(|error| match error {
                ReadError::Unavailable(error) => error,
                other => CallError::Unavailable(other.to_string()),
            })?;
            self.security.store.current().await.map(drop)
        };
        Ok(Box::pin(retry(&context.random, deadline, catch_up)).await?)
    }
}

/// Refuses the topics that a request has more than once. Returns their results, and the positions of the others.
fn refuse_repeated<R, K: Ord + Clone, T>(
    requested: &[R],
    key: impl Fn(&R) -> K,
) -> (TopicResults<T>, Vec<usize>) {
    let twice = repeated(requested.iter().map(&key));
    let (mut first_of_repeated, mut others) = (BTreeMap::new(), Vec::new());
    for (at, key) in requested.iter().map(&key).enumerate() {
        if twice.contains(&key) {
            first_of_repeated.entry(key).or_insert(at);
        } else {
            others.push(at);
        }
    }
    let duplicate = ServiceError::fixed(Kind::InvalidRequest, "Duplicate topic name.");
    let mut results = Vec::with_capacity(first_of_repeated.len() + others.len());
    results.extend(first_of_repeated.into_values().map(|at| (at, Err(duplicate.clone()))));
    (results, others)
}

/// Changes the topics at these positions of a request, which are all different. Each gets the error of `caught_up`.
async fn change_each<T, F: Future<Output = Result<T, ServiceError>>>(
    positions: Vec<usize>,
    caught_up: Result<(), ServiceError>,
    deadline: Instant,
    change: impl Fn(usize) -> F,
) -> TopicResults<T> {
    if let Err(error) = caught_up {
        return positions.into_iter().map(|at| (at, Err(error.clone()))).collect();
    }
    let change = |at: usize| change(positions[at]);
    let results = ChangeTurns::until(deadline).in_slices(positions.len(), |at| at, change).await;
    positions.into_iter().zip(results).collect()
}

/// The deadline of a change, from the time-out that the client sets; zero stands for the default.
pub(super) fn change_deadline(timeout: Duration) -> Instant {
    let timeout = if timeout.is_zero() { limits::CHANGE_WAIT_MAX } else { timeout };
    Instant::now() + timeout.min(limits::CHANGE_TIMEOUT_MAX)
}

/// Waits until `look` finds something in the view; `None` when the deadline passed or the view
/// ended.
pub(super) async fn wait_for<T>(
    view: &View,
    deadline: Instant,
    mut look: impl FnMut() -> Option<T>,
) -> Option<T> {
    loop {
        // Read before the look, so that no later change is missed.
        let applied = view.applied();
        if let Some(found) = look() {
            return Some(found);
        }
        let next = view.reached(AppliedIndex(applied.0 + 1));
        match timeout_at(deadline, next).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) | Err(_) => return None,
        }
    }
}
