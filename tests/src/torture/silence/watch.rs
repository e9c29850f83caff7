//! The task that finds the silences of clients.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::delay;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{ExplainedSilence, SILENCE_MIN, Silence, WatchedClient};
use crate::torture::timeline::FaultChange;

/// Time between two looks at the clients.
const LOOK_PAUSE: Duration = Duration::from_millis(100);
/// The wait for a client continues so long beyond its bound, to measure a slow return.
const OVERTIME: Duration = Duration::from_secs(30);

/// Follows clients until it is dropped.
pub(in crate::torture) struct SilenceWatch {
    seen: Arc<Mutex<SeenClients>>,
    _looking: JoinSet<()>,
}

struct SeenClients {
    clients: Vec<SeenClient>,
    silences: Vec<Silence>,
}

struct SeenClient {
    watched: WatchedClient,
    count: u64,
    /// When `count` was first seen.
    since: Instant,
    /// Its present silence is already reported, so nobody waits for it.
    is_given_up: bool,
}

impl SeenClient {
    fn silence(&self, end: Instant, is_over: bool) -> Silence {
        let WatchedClient { name, kind, progress, rest } = &self.watched;
        let begin = end.min(self.since + *rest);
        let last_error = progress.take_error();
        Silence { client: name.clone(), kind: *kind, begin, end, is_over, last_error }
    }
}

impl SeenClients {
    fn new(clients: Vec<WatchedClient>, since: Instant) -> Self {
        let see = |watched: WatchedClient| {
            let count = watched.progress.count();
            SeenClient { watched, count, since, is_given_up: false }
        };
        Self { clients: clients.into_iter().map(see).collect(), silences: Vec::new() }
    }

    fn look(&mut self, now: Instant) {
        for client in &mut self.clients {
            let count = client.watched.progress.count();
            if count == client.count {
                continue;
            }
            // This also forgets an error that no silence has followed.
            let silence = client.silence(now, true);
            if now - silence.begin > SILENCE_MIN {
                self.silences.push(silence);
            }
            client.count = count;
            client.since = now;
            client.is_given_up = false;
        }
    }

    /// Whether a client is still awaited since `begin`. Gives up those whose time is over.
    fn awaits_any(&mut self, begin: Instant, now: Instant) -> bool {
        let mut awaits = false;
        for client in &mut self.clients {
            if client.since > begin || client.is_given_up {
                continue;
            }
            if now - begin < client.watched.kind.served_within() + OVERTIME {
                awaits = true;
            } else {
                self.silences.push(client.silence(now, false));
                client.is_given_up = true;
            }
        }
        awaits
    }
}

impl SilenceWatch {
    pub(in crate::torture) fn start(clients: Vec<WatchedClient>) -> Self {
        let seen = Arc::new(Mutex::new(SeenClients::new(clients, Instant::now())));
        let shared = Arc::clone(&seen);
        let mut looking = JoinSet::new();
        looking.spawn(async move {
            loop {
                delay(LOOK_PAUSE).await;
                shared.lock().look(Instant::now());
            }
        });
        Self { seen, _looking: looking }
    }

    /// Waits until every client has had another success, or is given up. Call it after the last fault.
    pub(in crate::torture) async fn until_served(&self) {
        let begin = Instant::now();
        self.seen.lock().look(begin);
        while self.seen.lock().awaits_any(begin, Instant::now()) {
            delay(LOOK_PAUSE).await;
        }
    }

    /// The silences since the last call.
    pub(in crate::torture) fn take(&self, faults: &[FaultChange]) -> Vec<ExplainedSilence> {
        let silences = std::mem::take(&mut self.seen.lock().silences);
        silences.into_iter().map(|silence| ExplainedSilence::new(silence, faults)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::Progress;
    use crate::torture::silence::ClientKind;

    #[test]
    fn a_long_gap_is_a_silence_and_a_client_that_never_returns_is_reported_once() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let progress = Progress::default();
        let client = WatchedClient::new("producer", ClientKind::Plain, &progress);
        let mut seen = SeenClients::new(vec![client], begin);
        for second in [15, 31, 32] {
            seen.look(at(second - 1));
            progress.note();
            seen.look(at(second));
        }
        progress.note_error("refused".to_owned());
        assert!(seen.awaits_any(at(40), at(99)));
        assert!(!seen.awaits_any(at(40), at(100)));
        assert!(!seen.awaits_any(at(200), at(300)));

        let found =
            seen.silences.iter().map(|silence| (silence.begin, silence.end, silence.is_over));
        assert_eq!(found.collect::<Vec<_>>(), [(at(15), at(31), true), (at(32), at(100), false)]);
        assert_eq!(seen.silences[1].last_error.as_deref(), Some("refused"));
    }
}
