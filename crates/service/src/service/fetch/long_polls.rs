//! The early end of a connection's long polls.
//!
//! Responses leave in the order of the requests, so a Fetch that waits for records also delays the
//! responses behind it. When one of those needs memory that others may want, the Fetch in front
//! answers with the records that there are. Its maximum wait is a maximum, and Kafka would not have
//! started the request behind.

use ottla_env::compiled_once;
use tokio::sync::watch;

/// Notifies the fetches of one connection that wait for records. Cheap to clone; clones share it.
#[derive(Clone, Debug, Default)]
pub struct LongPolls(watch::Sender<Interruptions>);

#[derive(Debug, Default)]
struct Interruptions {
    /// The client left or the broker stops: no Fetch waits any more.
    closed: bool,
    /// How often the waiting fetches were interrupted.
    count: u64,
}

/// The wait of one Fetch.
#[derive(Debug)]
pub(crate) struct LongPoll {
    polls: LongPolls,
    /// The interruptions before this one began.
    count_before: u64,
}

impl LongPolls {
    /// Begins the wait of a Fetch, before the requests behind it start.
    pub(crate) fn begin(&self) -> LongPoll {
        LongPoll { polls: self.clone(), count_before: self.0.borrow().count }
    }

    /// Interrupts the fetches that wait, and all later ones.
    pub fn close(&self) {
        self.0.send_modify(|interruptions| interruptions.closed = true);
    }

    /// Interrupts the fetches that wait.
    pub fn interrupt(&self) {
        self.0.send_modify(|interruptions| interruptions.count += 1);
    }
}

impl LongPoll {
    /// Waits until this Fetch is interrupted. Cancel safe, and can be repeated.
    #[compiled_once]
    pub async fn interrupted(&self) {
        let is_interrupted = |now: &Interruptions| now.closed || now.count > self.count_before;
        // Fails only when the sender is gone, and `self` holds it.
        let _ = self.polls.0.subscribe().wait_for(is_interrupted).await;
    }
}
