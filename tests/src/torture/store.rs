//! The object store under torture: one S3 server, which each zone reaches through a proxy of its own.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::cluster_network::ZONE_NAMES;
use super::plan::StoreEvent;
use super::report::Counts;
use crate::Scratch;
use crate::fault_proxy::{FaultProxy, ProxyFaults};
use crate::s3_server::{S3Server, S3Software};

/// The store with its present fault.
#[derive(Debug)]
pub(super) struct FaultyStore {
    server: S3Server,
    /// By zone.
    proxies: Vec<FaultProxy>,
    /// With the time of its end.
    fault: Option<(StoreEvent, Instant)>,
    /// The only zone that has this fault.
    faulty_zone: Option<usize>,
    health: StoreHealth,
}

/// The time since which a store has had no fault; `None` during one. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct StoreHealth(Arc<Mutex<Option<Instant>>>);

impl StoreHealth {
    /// Healthy from now on.
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(Some(Instant::now()))))
    }

    /// Whether the store had no fault since `then`, not even one that began and ended meanwhile.
    pub(super) fn was_healthy_since(&self, then: Instant) -> bool {
        self.0.lock().is_some_and(|since| since <= then)
    }

    fn set(&self, since: Option<Instant>) {
        *self.0.lock() = since;
    }
}

impl FaultyStore {
    /// Starts the server, and a proxy for each seed.
    pub(super) async fn start(
        scratch: &Scratch,
        software: S3Software,
        seeds: &[u64],
    ) -> Result<Self> {
        let server = S3Server::start(scratch, software).await?;
        let mut proxies = Vec::new();
        for seed in seeds {
            proxies.push(FaultProxy::start(server.address(), *seed).await?);
        }
        Ok(Self { server, proxies, fault: None, faulty_zone: None, health: StoreHealth::new() })
    }

    /// The endpoint for the nodes of a zone.
    pub(super) fn endpoint(&self, zone: usize) -> String {
        self.proxies[zone].endpoint()
    }

    pub(super) fn health(&self) -> &StoreHealth {
        &self.health
    }

    /// The present fault.
    pub(super) fn fault(&self) -> Option<StoreEvent> {
        self.fault.map(|(event, _)| event)
    }

    /// The name of the present fault.
    pub(super) fn fault_name(&self) -> Option<String> {
        Some(match (self.fault()?, self.faulty_zone) {
            (_, Some(zone)) => format!("store unreachable from zone {}", ZONE_NAMES[zone]),
            (StoreEvent::Faults(..), _) => "store fails requests".to_owned(),
            (StoreEvent::Unreachable(_), _) => "store unreachable".to_owned(),
            (StoreEvent::Kill(_), _) => "store killed".to_owned(),
            (StoreEvent::Freeze(_), _) => "store frozen".to_owned(),
        })
    }

    /// Whether all zones have a fault.
    pub(super) fn fails_everywhere(&self) -> bool {
        self.fault.is_some() && self.faulty_zone.is_none()
    }

    /// Requests with a fault so far.
    pub(super) fn faults(&self) -> u64 {
        self.proxies.iter().map(|proxy| proxy.counts().faults).sum()
    }

    /// Begins a fault in all zones, and counts an outage. Returns the time of its end.
    pub(super) async fn begin_fault(
        &mut self,
        event: StoreEvent,
        counts: &mut Counts,
    ) -> Result<Instant> {
        self.health.set(None);
        match event {
            StoreEvent::Faults(rates, _) => self.set_proxies(rates),
            StoreEvent::Unreachable(_) => self.set_proxies(unreachable()),
            StoreEvent::Kill(_) => self.server.kill().await?,
            StoreEvent::Freeze(_) => self.server.process().signal("STOP").await?,
        }
        counts.outages += u64::from(!matches!(event, StoreEvent::Faults(..)));
        Ok(self.note_fault(event))
    }

    /// Makes the store unreachable from one zone.
    pub(super) fn make_unreachable(&mut self, zone: usize, time: Duration) {
        self.health.set(None);
        self.proxies[zone].set(unreachable());
        self.faulty_zone = Some(zone);
        self.note_fault(StoreEvent::Unreachable(time));
    }

    /// Ends the fault whose time has come.
    pub(super) async fn end_fault(&mut self, now: Instant) -> Result<()> {
        let Some((event, _)) = self.fault.take_if(|(_, until)| *until <= now) else {
            return Ok(());
        };
        match event {
            StoreEvent::Faults(..) | StoreEvent::Unreachable(_) => {}
            StoreEvent::Kill(_) => self.server.restart().await?,
            StoreEvent::Freeze(_) => {
                self.server.process().signal("CONT").await.context("the S3 server")?;
            }
        }
        self.set_proxies(ProxyFaults::default());
        self.faulty_zone = None;
        self.health.set(Some(Instant::now()));
        Ok(())
    }

    fn note_fault(&mut self, event: StoreEvent) -> Instant {
        assert!(self.fault.is_none(), "the store has one fault at a time");
        let until = Instant::now() + event.time();
        self.fault = Some((event, until));
        until
    }

    fn set_proxies(&self, faults: ProxyFaults) {
        self.proxies.iter().for_each(|proxy| proxy.set(faults));
    }
}

fn unreachable() -> ProxyFaults {
    ProxyFaults { unreachable: true, ..ProxyFaults::default() }
}
