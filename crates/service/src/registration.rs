//! The broker's registration with the control plane, and the session that keeps it.
//!
//! # Contract
//!
//! A registration gives the broker an epoch, which all its commands carry. Another registration of the
//! same id, or the end of the session, fences the epoch: its commands are refused from then on (I-FENCE).
//! The session is renewed several times within its length. A failed renewal does not end it; only the
//! reply "fenced" does, to a renewal or to a commit.
//!
//! # When fenced
//!
//! A broker whose session ended (it was frozen, or cut off) registers again by itself: same process
//! nonce, new epoch. A new writer starts at sequence 0 of the new epoch. The old one's batches end as "not
//! stored" or "may be stored".
//!
//! A broker that was fenced by a *newer registration of its own id* ends with one line instead. Two
//! processes would fence each other for ever otherwise.
//!
//! A broker also ends when the control plane lacks something that the broker has seen of it: an operator went back to
//! an older copy and accepted the loss. The process may know topics, offsets and groups that were given up, and its
//! view would get no changes before the control plane has as many log entries again. A new process knows nothing.

use std::future::{Future, pending};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_control_api::{BrokerSessions, CallError, OpError, Registration, retry};
use ottla_env::Random;
use ottla_format::command::{RegisterBroker, RegisterRefusal};
use ottla_model::{AppliedIndex, BrokerAuthor, FeatureLevel};
use ottla_storage::view::View;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::limits;

/// Why a broker cannot register.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegisterError {
    /// Another process has registered the same id since.
    #[error(
        "another process has registered node id {0}, so this one must exit; check that node.id is \
         unique"
    )]
    ReplacedByNewer(i32),
    /// This version of Ottla is too old for the cluster.
    #[error(
        "the cluster has feature level {0}, which this version of ottla does not support; run the \
         same version as the other nodes"
    )]
    UnknownFeatureLevel(FeatureLevel),
    /// The control plane continues from an older state than this process knows.
    #[error(
        "the control plane continues from an older copy of its state, and this process has seen \
         data that was discarded; restart it"
    )]
    OlderState,
    /// The control plane stops, or refuses for good.
    #[error(transparent)]
    Call(CallError),
}

/// Registers the broker; repeated until there is a reply.
pub async fn register(
    sessions: &dyn BrokerSessions,
    random: &Random,
    command: &RegisterBroker,
) -> Result<Registration, RegisterError> {
    let is_logged = AtomicBool::new(false);
    let registered = retry(random, None, || async {
        let registered = sessions.register_broker(command.clone()).await;
        if let Err(OpError::Call(error)) = &registered
            && !is_logged.swap(true, Ordering::Relaxed)
        {
            tracing::info!(%error, "waiting for the control plane to register this broker");
        }
        registered
    });
    registered.await.map_err(|error| match error {
        OpError::Refused(RegisterRefusal::ReplacedByNewer) => {
            RegisterError::ReplacedByNewer(command.broker.0)
        }
        OpError::Refused(RegisterRefusal::UnknownFeatureLevel { level }) => {
            RegisterError::UnknownFeatureLevel(level)
        }
        OpError::Call(error) => RegisterError::Call(error),
    })
}

/// Registers a fenced broker again. `known` has its last registration, and the last log entry that it has seen.
pub(crate) async fn register_again(
    sessions: &dyn BrokerSessions,
    random: &Random,
    command: &RegisterBroker,
    known: (BrokerAuthor, AppliedIndex),
) -> Result<Registration, RegisterError> {
    let registration = register(sessions, random, command).await?;
    if is_continued(&registration, known) {
        Ok(registration)
    } else {
        Err(RegisterError::OlderState)
    }
}

/// Whether the control plane has everything that a process has seen of it before a registration.
fn is_continued(registration: &Registration, (last, seen): (BrokerAuthor, AppliedIndex)) -> bool {
    registration.applied > seen && registration.author.epoch.history() == last.epoch.history()
}

/// Keeps a session alive until it is fenced, and sends the time at which each renewal began to `renewed`.
/// `fenced_elsewhere` ends when something else learns that the epoch is over.
///
/// A broker with an automatic id also renews when its view shows a new broker. One that registers after the last
/// renewal counts as its replacement, which would hide its death from the health check.
pub(crate) async fn hold_session(
    sessions: &dyn BrokerSessions,
    registration: &Registration,
    view: Option<&View>,
    renewed: &watch::Sender<Instant>,
    fenced_elsewhere: impl Future<Output = ()>,
) {
    let session = Duration::from_millis(registration.session_ms);
    let period = session / limits::RENEWALS_PER_SESSION;
    let wait_max = session / limits::RENEWAL_WAITS_PER_SESSION;
    let mut fenced_elsewhere = pin!(fenced_elsewhere);
    let view = view.filter(|_| registration.author.broker.is_automatic());
    let (mut pause, mut newest) = (period, registration.author.epoch);
    loop {
        let joined = async move {
            match view {
                Some(view) => view.broker_after(newest).await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            () = &mut fenced_elsewhere => return,
            epoch = joined => newest = epoch,
            () = ottla_env::delay(pause) => {}
        }
        // An overdue broker refuses work, so a renewal has to follow an election closely.
        pause = session / limits::RENEWAL_RETRIES_PER_SESSION;
        let began = Instant::now();
        // One call that hangs must not cost the renewals after it.
        match timeout(wait_max, sessions.renew_session(registration.author)).await {
            Ok(Ok(_)) => {
                renewed.send_replace(began);
                pause = period;
            }
            Ok(Err(OpError::Refused(_))) => return,
            Ok(Err(OpError::Call(error))) => tracing::debug!(%error, "a session was not renewed"),
            Err(_) => tracing::debug!("a session's renewal was not answered in time"),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{BrokerEpoch, BrokerId, ClusterId};

    use super::*;

    #[test]
    fn a_registration_shows_whether_the_control_plane_went_back() {
        let author = |epoch| BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(epoch) };
        let known = (author(7), AppliedIndex(88_213));
        let is_continued = |epoch, applied| {
            let (cluster, author, applied) = (ClusterId(1), author(epoch), AppliedIndex(applied));
            is_continued(&Registration { cluster, author, applied, session_ms: 1 }, known)
        };
        assert!(is_continued(8, 88_214));
        assert!(!is_continued(8, 5_125));
        assert!(!is_continued(BrokerEpoch::PER_HISTORY, 88_214), "its log has grown meanwhile");
    }
}
