//! The phases of a stopping broker, as its listeners and connections see them.
//!
//! `broker` has the whole order of a stop, and `connection::farewell` the part of a producer's connection.

use ottla_env::compiled_once;
use tokio::sync::watch;

/// How far a stop has come. It never goes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StopPhase {
    /// The broker accepts connections. It may have left the metadata.
    Serving,
    /// The listeners are closed. Open connections are served.
    Farewell,
    /// The other brokers were told to hold their responses to KafkaJS.
    Holding,
    /// The connections of remaining producers close, and their last records are stored.
    Parting,
    /// The broker reads no request, and answers those in flight.
    Draining,
}

/// The progress of a broker's stop.
pub struct StopProgress {
    phase: watch::Receiver<StopPhase>,
    /// The open connections.
    connections: watch::Sender<usize>,
    /// Those whose producer cannot be sent to another broker.
    producers: watch::Sender<usize>,
}

/// Counts a client that a stop waits for, until it is dropped.
#[derive(Debug)]
pub struct AwaitedClient(watch::Sender<usize>);

impl StopProgress {
    pub(crate) fn new(phase: watch::Receiver<StopPhase>) -> Self {
        Self { phase, connections: watch::Sender::new(0), producers: watch::Sender::new(0) }
    }

    /// Whether the stop is in this phase or a later one.
    pub fn has_reached(&self, phase: StopPhase) -> bool {
        *self.phase.borrow() >= phase
    }

    /// Waits for this phase or a later one. Cancel safe.
    pub async fn until(&self, phase: StopPhase) {
        // An error means that the broker is gone.
        let _ = self.phase.clone().wait_for(|present| *present >= phase).await;
    }

    /// Makes the hand-over of clients wait for one more connection.
    pub fn count_connection(&self) -> AwaitedClient {
        AwaitedClient::new(&self.connections)
    }

    /// Waits until no connection is open.
    #[compiled_once]
    pub async fn until_disconnected(&self) {
        // Not an error: this holds the sender.
        let _ = self.connections.subscribe().wait_for(|count| *count == 0).await;
    }

    /// Makes the stop wait for one more producer.
    pub fn count_producer(&self) -> AwaitedClient {
        AwaitedClient::new(&self.producers)
    }

    /// Waits until no producer remains.
    #[compiled_once]
    pub async fn until_producers_left(&self) {
        // Not an error: this holds the sender.
        let _ = self.producers.subscribe().wait_for(|count| *count == 0).await;
    }
}

impl AwaitedClient {
    fn new(count: &watch::Sender<usize>) -> Self {
        count.send_modify(|count| *count += 1);
        Self(count.clone())
    }
}

impl Drop for AwaitedClient {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}
