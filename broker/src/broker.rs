//! A broker's life: the service layer with Kafka's listeners in front of it.
//!
//! The ports are bound first: a port in use fails the start before anything else happens, and the registration can name
//! the port. Clients see a registered broker in the metadata of others, so it listens at once. The system holds
//! connections until the service layer has started. Only then are they accepted.

use std::io;
use std::net::SocketAddr;
use std::ops::Deref;

use ottla_env::net::{self, Socket};
use ottla_env::{VitalTasks, compiled_once};
use ottla_service::{
    BrokerEnd, BrokerOptions, BrokerParts, ListenerOptions, RegisteredService, RunningService,
    ServiceStartError,
};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::forwarding::KafkaForwarding;
use crate::listener::{self, BoundListener, NamedListener};

/// Why a broker did not start.
#[derive(Debug, thiserror::Error)]
pub enum BrokerStartError {
    /// The address cannot be listened on.
    #[error("cannot listen on {address} for Kafka clients: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        error: io::Error,
    },
    /// Its service layer did not start.
    #[error(transparent)]
    Service(#[from] ServiceStartError),
}

/// A running broker. Dropping it ends its tasks at once; [`Broker::drain`] is the orderly way.
pub struct Broker {
    running: RunningService,
    /// In the order of the listeners.
    local_addresses: Vec<SocketAddr>,
    listener: JoinHandle<()>,
    door: InProcessDoor,
    /// Notices a panic of the listener.
    vital: VitalTasks,
}

/// Opens connections to a broker from its own process, without a port. Cheap to clone.
#[derive(Clone, Debug)]
pub struct InProcessDoor(mpsc::Sender<Socket>);

impl InProcessDoor {
    /// A connection that speaks Kafka's protocol; `None` once the broker stops.
    pub async fn connect(&self) -> Option<Socket> {
        let (near, far) = net::pipe();
        self.0.send(far).await.ok().map(|()| near)
    }
}

impl Deref for Broker {
    type Target = RunningService;

    fn deref(&self) -> &RunningService {
        &self.running
    }
}

impl Broker {
    /// Starts a broker. Returns when clients can connect.
    #[compiled_once]
    pub async fn start(
        mut options: BrokerOptions,
        parts: BrokerParts,
    ) -> Result<Self, BrokerStartError> {
        let bound = bind(&mut options.listeners)?;
        let local_addresses: Vec<_> = bound.iter().map(|bound| bound.local_address).collect();
        let registered = RegisteredService::new(options, parts).await?;
        let listening = listen(bound)?;
        let running = registered.start(&KafkaForwarding).await?;
        let vital = VitalTasks::default();
        let (door, in_process) = mpsc::channel(1);
        let serving = listener::serve(listening, in_process, running.service().clone());
        let listener = vital.spawn("the listener", serving);
        tracing::info!(addresses = ?local_addresses, "serving Kafka clients");
        Ok(Self { running, local_addresses, listener, door: InProcessDoor(door), vital })
    }

    /// The address of its first listener.
    pub fn local_address(&self) -> SocketAddr {
        self.local_addresses[0]
    }

    /// The addresses of its listeners, in the order of the options.
    pub fn local_addresses(&self) -> &[SocketAddr] {
        &self.local_addresses
    }

    /// Its entrance for clients in this process.
    pub fn door(&self) -> &InProcessDoor {
        &self.door
    }

    /// Waits until the broker has ended by itself. The process should then drain and end.
    pub async fn ended(&self) -> BrokerEnd {
        tokio::select! {
            biased;
            end = self.running.ended() => end,
            task = self.vital.failed() => BrokerEnd::Task(task),
        }
    }

    /// Sends the clients to other brokers, answers the requests in flight, and stops. Takes seconds.
    pub async fn drain(self) {
        let listener_ended = async {
            if let Err(error) = self.listener.await {
                tracing::error!(%error, "the listener task failed");
            }
        };
        self.running.drain(listener_ended).await;
    }
}

/// Reserves the addresses of all listeners.
fn bind(listeners: &mut [ListenerOptions]) -> Result<Vec<BoundListener>, BrokerStartError> {
    let bound = listeners.iter_mut().map(|listener| {
        let address = listener.listen;
        BoundListener::new(listener).map_err(|error| BrokerStartError::Listen { address, error })
    });
    bound.collect()
}

fn listen(bound: Vec<BoundListener>) -> Result<Vec<NamedListener>, BrokerStartError> {
    let listening = bound.into_iter().map(|listener| {
        let address = listener.local_address;
        listener.listen().map_err(|error| BrokerStartError::Listen { address, error })
    });
    listening.collect()
}
