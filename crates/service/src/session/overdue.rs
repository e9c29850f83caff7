//! The effects of an overdue session on the write path and on health.
//!
//! Groups and routing read the [`SessionStatus`] themselves.
//!
//! Writes stay refused after the renewal, until a commit without objects is applied. A new leader renews sessions at
//! once, and commits only when it has proved that it owns the bucket, which can take seconds. The oldest records of a
//! producer expire meanwhile, so it sends the others again and again, each time under a new producer epoch.

use ottla_control_api::{AuthorSource, ObjectCommits, SessionStatus};
use ottla_env::Random;
use ottla_storage::write::until_commits_pass;
use ottla_telemetry::{FaultKind, Metrics};

use crate::context::CurrentWriter;

/// See the module.
pub(crate) struct OverdueEffects<'a> {
    pub session: &'a SessionStatus,
    pub writer: &'a CurrentWriter,
    pub commits: &'a dyn ObjectCommits,
    pub author: &'a AuthorSource,
    pub random: &'a Random,
    pub metrics: &'a Metrics,
}

impl OverdueEffects<'_> {
    /// Tells the writer and the faults whenever the session becomes overdue or is renewed. Never returns.
    pub async fn run(self) {
        loop {
            self.session.until_overdue_is(true).await;
            let detail =
                "no leader has renewed it in time, so the broker refuses writes and groups";
            self.metrics.faults.begin(FaultKind::NoSession, detail);
            self.writer.set_session_overdue(true);
            self.session.until_overdue_is(false).await;
            self.metrics.faults.end(FaultKind::NoSession);
            let commits_pass =
                until_commits_pass(self.commits, || self.author.author(), self.random);
            tokio::select! {
                biased;
                () = self.session.until_overdue_is(true) => {}
                () = commits_pass => self.writer.set_session_overdue(false),
            }
        }
    }
}
