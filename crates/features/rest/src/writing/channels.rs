//! The channels of the connections that produce. The write path learns from a channel whether its client waits for
//! each acknowledgement.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use ottla_env::VitalTasks;
use ottla_model::Principal;
use ottla_service::{Caller, ClientChannel, Service};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{PRODUCER_CHANNEL_IDLE, PRODUCER_CHANNELS_MAX};

/// The channels by connection and user: a proxy sends the requests of many users on one connection.
pub struct ProducerChannels(Mutex<BTreeMap<(SocketAddr, Principal), KeptChannel>>);

struct KeptChannel {
    channel: Arc<ClientChannel>,
    used: Instant,
}

impl ProducerChannels {
    /// No channel yet. A task closes idle ones as long as this exists.
    pub fn start(tasks: &VitalTasks) -> Arc<Self> {
        let channels = Arc::new(Self(Mutex::default()));
        drop(tasks.spawn("the expiry of HTTP producers", close_idle(Arc::downgrade(&channels))));
        channels
    }

    /// The channel of a caller's connection.
    pub fn of(&self, service: &Service, caller: &Caller) -> Arc<ClientChannel> {
        let key = (caller.address, caller.principal.clone());
        let mut channels = self.0.lock();
        if let Some(kept) = channels.get_mut(&key) {
            kept.used = Instant::now();
            return Arc::clone(&kept.channel);
        }
        let channel = Arc::new(service.open_channel(caller));
        if channels.len() < PRODUCER_CHANNELS_MAX {
            channels
                .insert(key, KeptChannel { channel: Arc::clone(&channel), used: Instant::now() });
        }
        channel
    }
}

async fn close_idle(channels: Weak<ProducerChannels>) {
    while let Some(live) = channels.upgrade() {
        live.0.lock().retain(|_, kept| kept.used.elapsed() < PRODUCER_CHANNEL_IDLE);
        drop(live);
        ottla_env::delay(PRODUCER_CHANNEL_IDLE).await;
    }
}
