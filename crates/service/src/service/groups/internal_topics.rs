//! The creation of the repartition and changelog topics of Streams groups.
//!
//! The coordinator only names the missing topics. The broker with the member's connection creates them, as if the member
//! had asked for that: its rights, quotas and limits apply, the audit log names it, and a late heartbeat creates nothing.
//!
//! A user has one attempt at a time for a group. After a failure it has none for two heartbeat intervals, and its members
//! read the reason in their status. A user without the right therefore delays no other user.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_groups::streams::topology::InternalTopic;
use ottla_model::{GroupId, Principal};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::limits::{CHANGE_WAIT_MAX, TOPICS_PER_REQUEST_MAX};
use crate::service::{
    Caller, NewTopic, Service, ServiceError, ServiceErrorKind as Kind, TopicChangeOptions,
};

/// The attempts that a broker remembers. Further groups try with each heartbeat.
const ATTEMPTS_MAX: usize = 10_000;

/// The topics whose failure a status tells, as in Kafka.
const SHOWN_FAILURES_MAX: usize = 3;

/// The beginning of a reason that a status has. A reason may quote a config.
const REASON_BYTES_MAX: usize = 300;

/// A user and its group.
type AttemptKey = (Principal, GroupId);

/// The attempts that are in flight, or have failed a moment ago.
#[derive(Default)]
pub(super) struct CreationAttempts(Mutex<BTreeMap<AttemptKey, CreationAttempt>>);

struct CreationAttempt {
    /// The earliest time of the next one.
    until: Instant,
    /// The reason of the last failure.
    failure: Option<Arc<str>>,
}

impl CreationAttempts {
    /// Begins an attempt. Fails with the last failure, if there is one, while the next attempt is not due.
    fn begin(&self, key: &AttemptKey) -> Result<(), Option<Arc<str>>> {
        let now = Instant::now();
        let mut attempts = self.0.lock();
        let failure = match attempts.get(key) {
            Some(last) if now < last.until => return Err(last.failure.clone()),
            last => last.and_then(|last| last.failure.clone()),
        };
        attempts.retain(|_, attempt| now < attempt.until);
        if attempts.len() < ATTEMPTS_MAX {
            attempts.insert(key.clone(), CreationAttempt { until: now + CHANGE_WAIT_MAX, failure });
        }
        Ok(())
    }

    fn end(&self, key: AttemptKey, failure: Option<Arc<str>>, back_off: Duration) {
        let mut attempts = self.0.lock();
        attempts.remove(&key);
        if failure.is_some() && attempts.len() < ATTEMPTS_MAX {
            attempts.insert(key, CreationAttempt { until: Instant::now() + back_off, failure });
        }
    }
}

impl Service {
    /// Creates the topics that a member's group lacks, if an attempt is due. Returns the last failure.
    pub(super) async fn create_internal_topics(
        &self,
        caller: &Caller,
        group: &GroupId,
        missing: &[InternalTopic],
        heartbeat_interval: Duration,
    ) -> Option<Arc<str>> {
        let attempts = &self.recent.creations;
        let key = (caller.principal.clone(), group.clone());
        if let Err(failure) = attempts.begin(&key) {
            return failure;
        }
        let failure = self.create_missing(caller, missing).await.err().map(Arc::from);
        attempts.end(key, failure.clone(), 2 * heartbeat_interval);
        failure
    }

    /// The heartbeat waits meanwhile. The next one creates the topics for which there was no time.
    async fn create_missing(
        &self,
        caller: &Caller,
        missing: &[InternalTopic],
    ) -> Result<(), String> {
        let requested = missing.iter().take(TOPICS_PER_REQUEST_MAX).map(new_topic).collect();
        let creation = self.create_topics(caller, requested, TopicChangeOptions::default());
        let Ok(results) = timeout(CHANGE_WAIT_MAX, creation).await else { return Ok(()) };
        let failed = results.into_iter().filter_map(|(place, result)| Some((place, result.err()?)));
        let failed: Vec<_> = failed.filter(|(_, error)| error.kind != Kind::TopicExists).collect();
        let shown = failed.iter().take(SHOWN_FAILURES_MAX);
        let shown: Vec<String> = shown
            .map(|(place, error)| format!("{} ({})", missing[*place].name, reason(error)))
            .collect();
        match failed.len() - shown.len() {
            _ if failed.is_empty() => Ok(()),
            0 => Err(shown.join(", ")),
            more => Err(format!("{} and {more} more", shown.join(", "))),
        }
    }
}

fn new_topic(topic: &InternalTopic) -> NewTopic<'_> {
    let configs = topic.configs.iter();
    NewTopic {
        name: &topic.name,
        partitions: Some(topic.partitions),
        // The protocol's default is 0, and that of the clients' config is -1.
        replication_factor: Some(topic.replication_factor)
            .filter(|factor| !matches!(factor, -1 | 0)),
        assignments: Vec::new(),
        configs: configs.map(|(name, value)| (name.as_str(), Some(value.as_str()))).collect(),
    }
}

fn reason(error: &ServiceError) -> String {
    if error.kind == Kind::TopicDenied {
        return "the user needs CREATE on the topic or on the cluster".to_owned();
    }
    let mut reason = error.to_string();
    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    reason
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACK_OFF: Duration = Duration::from_secs(10);

    fn key(user: &str, group: &str) -> AttemptKey {
        (Principal::user(user), group.into())
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_delays_only_its_own_user_and_group() {
        let attempts = CreationAttempts::default();
        let own = key("alice", "g");
        assert_eq!(attempts.begin(&own), Ok(()));
        assert_eq!(attempts.begin(&own), Err(None));
        attempts.end(own.clone(), Some("denied".into()), BACK_OFF);
        assert_eq!(attempts.begin(&own), Err(Some("denied".into())));
        assert_eq!(attempts.begin(&key("bob", "g")), Ok(()));
        assert_eq!(attempts.begin(&key("alice", "h")), Ok(()));

        tokio::time::advance(BACK_OFF).await;
        assert_eq!(attempts.begin(&own), Ok(()));
        attempts.end(own, None, BACK_OFF);
        assert!(attempts.0.lock().is_empty(), "the others were cancelled, and have expired");
    }
}
