//! The commits without membership that the audit log shows.
//!
//! A tool resets offsets with the same request that a consumer with assigned partitions sends every few seconds. The
//! log has every such commit of an admin client. Of other connections it has the first, and each one after a pause.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use ottla_model::GroupId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::caller::Caller;

/// Twice the interval of automatic commits.
const PAUSE: Duration = Duration::from_secs(10);

/// The commits that are remembered in one such time. Further connections are always logged.
const REMEMBERED_MAX: usize = 10_000;

/// The beginnings of the default client ids of Java's admin client and of `ottla`.
const ADMIN_CLIENTS: [&str; 2] = ["adminclient", "ottla"];

/// The last commit of each connection and group.
#[derive(Default)]
pub(super) struct RecentCommits(Mutex<LastCommitTimes>);

#[derive(Default)]
struct LastCommitTimes {
    last: BTreeMap<(SocketAddr, GroupId), Instant>,
    pruned: Option<Instant>,
}

impl RecentCommits {
    /// Notes a commit, and returns whether it is logged.
    pub fn is_notable(&self, caller: &Caller, group: &GroupId) -> bool {
        let mut times = self.0.lock();
        let now = Instant::now();
        if times.pruned.is_none_or(|pruned| now > pruned + PAUSE) {
            times.last.retain(|_, at| now <= *at + PAUSE);
            times.pruned = Some(now);
        }
        let key = (caller.address, group.clone());
        let before = times.last.remove(&key);
        if times.last.len() < REMEMBERED_MAX {
            times.last.insert(key, now);
        }
        before.is_none_or(|before| now > before + PAUSE)
            || ADMIN_CLIENTS.iter().any(|prefix| caller.client_id.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_consumer_is_logged_once_and_a_tool_every_time() {
        let commits = RecentCommits::default();
        let consumer = Caller::new(crate::LISTENER_DEFAULT.into(), ([127, 0, 0, 1], 5_000).into());
        let tool = Caller { client_id: "adminclient-1".into(), ..consumer.clone() };
        let mut logged = Vec::new();
        for (caller, seconds) in
            [(&consumer, 0), (&consumer, 5), (&consumer, 9), (&tool, 1), (&consumer, 11)]
        {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            logged.push(commits.is_notable(caller, &"g".into()));
        }
        assert_eq!(logged, [true, false, false, true, true]);
    }
}
