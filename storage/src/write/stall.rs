//! Commits that keep failing, whatever the state of the session.
//!
//! A leader renews sessions without the object store, and commits nothing without it. The writer is *stalled* when its
//! calls have failed for [`COMMITS_STALLED_AFTER`] and its oldest object is still undecided. Replies about later objects
//! do not count: those only say "not yet". Inline flushes have a detector of their own.

use ottla_control_api::{CallError, ObjectCommits, retry};
use ottla_env::Random;
use ottla_format::command::CommitObjects;
use ottla_model::{BrokerAuthor, ObjectSeq};
use tokio::time::{Instant, timeout};

use crate::limits::{COMMIT_TIME_MAX, COMMITS_STALLED_AFTER};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct StallDetector {
    /// The oldest undecided object, and the first failure since it is the oldest.
    failing: Option<(ObjectSeq, Instant)>,
}

impl StallDetector {
    /// Notes a reply, after which `frontier` is the oldest undecided object.
    pub(super) fn note_reply(&mut self, frontier: ObjectSeq, has_failed: bool, now: Instant) {
        self.failing.take_if(|(oldest, _)| *oldest != frontier);
        if has_failed {
            self.failing.get_or_insert((frontier, now));
        }
    }

    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        self.failing.is_some_and(|(_, since)| now >= since + COMMITS_STALLED_AFTER)
    }
}

/// Waits until a commit without objects is applied. `author` returns the broker's present registration.
pub async fn until_commits_pass(
    commits: &dyn ObjectCommits,
    author: impl Fn() -> BrokerAuthor,
    random: &Random,
) {
    let commit_nothing = || {
        // A frontier never goes back, so this one changes nothing.
        let nothing =
            CommitObjects { author: author(), frontier: ObjectSeq(0), objects: Vec::new() };
        let reply = timeout(COMMIT_TIME_MAX, commits.commit_objects(nothing));
        async move {
            reply.await.unwrap_or_else(|late| Err(CallError::OutcomeUnknown(late.to_string())))
        }
    };
    // The writer meets an error that stays by itself.
    let _ = retry(random, None, commit_nothing).await;
}
