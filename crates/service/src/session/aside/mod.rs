//! A broker that cannot write to the store, or refuses most changes for another reason, steps aside while others can write.
//!
//! # Leaving
//!
//! The broker acts only when it doubts its access ([`StoreAccess`]) and knows another broker that serves clients. It
//! steps aside after three results in this order: its probe fails, a witness can write, and its next probe fails, too.
//! A store that fails or recovers for all brokers never gives that order, so all stay. Lasting refusals
//! ([`RefusalMeter`]) count as a failed probe.
//!
//! The control plane then shows the broker as draining. Its partitions, groups and share of the zone cache move as in
//! a drain. The control plane ignores the command from the last broker that serves.
//!
//! # Returning
//!
//! The broker returns after a run of successful probes. The run doubles when it has to leave again soon, so a store
//! that comes and goes moves clients ever less often. The command for the return does not undo an operator's drain.
//!
//! # Lost and late commands
//!
//! Both commands are idempotent, and the broker repeats them until its view shows the state that it wants. That covers
//! a lost reply, a new registration, and a command that arrives after the opposite one.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_control_api::{AuthorSource, BrokerInfo, BrokerSessions, Retriable as _};
use ottla_env::{compiled_once, delay};
use ottla_storage::view::View;
use ottla_storage::witness::StoreAccess;
use ottla_telemetry::{FaultKind, Metrics};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::late_requests::RefusalMeter;
use crate::limits::{
    ASIDE_COMMAND_MAX, ASIDE_RELAPSE_WITHIN, PROBE_INTERVAL, RETURN_PROBES_MAX, RETURN_PROBES_MIN,
};
use crate::routing::witnesses::choose_witnesses;

/// Asks brokers whether one of them can write to the store.
pub(crate) type AskWitnesses =
    Box<dyn Fn(Vec<BrokerInfo>) -> BoxFuture<'static, bool> + Send + Sync>;

/// See the module.
pub(crate) struct AsideWatch {
    pub store: Arc<StoreAccess>,
    pub refusals: Arc<RefusalMeter>,
    pub view: Arc<View>,
    pub sessions: Arc<dyn BrokerSessions>,
    pub author: AuthorSource,
    pub is_aside: watch::Sender<bool>,
    pub metrics: Arc<Metrics>,
    pub any_can_write: AskWitnesses,
}

/// The end of the last absence.
struct LastReturn {
    at: Instant,
    /// The run of probes that it needed.
    probes: u32,
    /// The change of the brokers after which the control plane has last been told of the return.
    told_after: Option<Instant>,
}

impl AsideWatch {
    /// Steps aside and returns as often as needed. Never returns. Dropping it is safe at any moment.
    #[compiled_once]
    pub async fn run(&self) {
        let mut last: Option<LastReturn> = None;
        for round in 0.. {
            delay(PROBE_INTERVAL).await;
            let failure = match self.failure_of_this_broker(round).await {
                None => self.refusals_of_this_broker(round).await,
                failure => failure,
            };
            if let Some(error) = failure {
                let recent = last.filter(|last| last.at.elapsed() < ASIDE_RELAPSE_WITHIN);
                let probes = recent.map_or(RETURN_PROBES_MIN, |last| 2 * last.probes);
                let probes = probes.min(RETURN_PROBES_MAX);
                self.stay_aside(error, probes).await;
                last = Some(LastReturn { at: Instant::now(), probes, told_after: None });
            }
            if let Some(last) = &mut last {
                self.step_back_in(last).await;
            }
            if !self.store.is_in_doubt() {
                self.store.clean_up().await;
            }
        }
    }

    /// The store's error, if this broker cannot write while another one can. A drained broker has producers, too.
    async fn failure_of_this_broker(&self, round: usize) -> Option<String> {
        if !self.store.is_in_doubt() {
            return None;
        }
        let witnesses = self.witnesses(round);
        if witnesses.is_empty() || self.store.probe().await.is_ok() {
            return None;
        }
        if !(self.any_can_write)(witnesses).await {
            return None;
        }
        // An upload may have succeeded meanwhile, on a store that is only slow.
        let error = self.store.probe().await.err().filter(|_| self.store.is_in_doubt())?;
        Some(error.to_string())
    }

    /// The same for a broker that refuses most changes. A broker without a session has its own way to move clients.
    async fn refusals_of_this_broker(&self, round: usize) -> Option<String> {
        let is_refusing = || {
            self.refusals.is_lasting()
                && !self.is_draining()
                && !self.metrics.faults.is_active(FaultKind::NoSession)
        };
        if !is_refusing() || !(self.any_can_write)(self.witnesses(round)).await {
            return None;
        }
        // A fault of the whole cluster may just have ended.
        let continues = self.refusals.continue_for(PROBE_INTERVAL).await;
        (continues && is_refusing())
            .then(|| "it has refused most changes of its clients".to_owned())
    }

    /// Stays out of the metadata until this number of probes has succeeded in a row.
    async fn stay_aside(&self, mut error: String, probes: u32) {
        let has_others = || !self.witnesses(0).is_empty();
        let mut succeeded = 0;
        while succeeded < probes {
            if !self.is_draining() && has_others() {
                let command = self.sessions.step_aside(self.author.author());
                if let Ok(Err(error)) = timeout(ASIDE_COMMAND_MAX, command).await {
                    tracing::debug!(%error, "could not step aside");
                }
            }
            delay(PROBE_INTERVAL).await;
            // Clients see all brokers again when none is left that serves.
            self.set_aside((self.is_draining() && has_others()).then_some(error.as_str()));
            match self.store.probe().await {
                Ok(()) => {
                    succeeded += 1;
                    self.store.clean_up().await;
                }
                Err(failure) => (succeeded, error) = (0, failure.to_string()),
            }
        }
        self.set_aside(None);
    }

    /// Publishes whether this broker is aside, and for which error.
    fn set_aside(&self, error: Option<&str>) {
        self.is_aside.send_replace(error.is_some());
        let Some(error) = error else { return self.metrics.faults.end(FaultKind::SteppedAside) };
        let detail = format_args!("other brokers can write, and this one cannot: {error}");
        self.metrics.faults.begin(FaultKind::SteppedAside, detail);
    }

    /// Tells the control plane of the return, once for each change of the brokers that shows this one as draining.
    async fn step_back_in(&self, last: &mut LastReturn) {
        let change = Some(self.view.brokers_since());
        if last.told_after == change || !self.is_draining() {
            return;
        }
        match timeout(ASIDE_COMMAND_MAX, self.sessions.step_back_in(self.author.author())).await {
            Ok(Err(error)) if error.is_retriable() => tracing::debug!(%error, "could not return"),
            Ok(_) => last.told_after = change,
            Err(_) => tracing::debug!("could not return in time"),
        }
    }

    fn is_draining(&self) -> bool {
        let own = self.author.author().broker;
        self.view.brokers().iter().any(|broker| broker.author.broker == own && broker.draining)
    }

    /// Some of the other brokers that could take this one's clients.
    fn witnesses(&self, round: usize) -> Vec<BrokerInfo> {
        let own = self.author.author().broker;
        choose_witnesses(&self.view.brokers(), own, round, |broker| !broker.draining)
    }
}
