//! Whether this broker is cut off from the rest of the cluster, while its clients still reach it.
//!
//! A broker that cannot renew its session cannot commit. When no controller leads, all brokers have the same
//! trouble, and clients stay where they are: they can read recent records. When only this broker has it, its
//! clients must go to others, and nobody else can tell them so. Therefore a broker whose session is overdue
//! asks the brokers of other zones whether they are there. Without an answer it is cut off: it shows the
//! brokers of its zone as draining, itself among them, until its session is renewed.
//!
//! In a cluster with one zone it asks all others, and sends its clients to them.
//!
//! Dead brokers are as silent as those behind a cut network. So a broker also counts as cut off when it is the last
//! one, as one of three combined nodes is after the loss of two. It then refuses fetches that it could serve.
//! Otherwise the clients of a broker behind a cut network would stay with it.
//!
//! Producers wait for the outcome of batches that a cut-off broker cannot commit. They are told at once that these
//! may or may not be stored, instead of after their time-out: the broker may be back before its session ends. They
//! repeat the request, and get the error that sends them to the others.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_control_api::BrokerInfo;
use ottla_model::{BrokerId, HostPort};
use ottla_storage::view::View;
use ottla_storage::zone::ZoneMember;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::limits::{CUT_OFF_ASKED_MAX, CUT_OFF_PAUSE, CUT_OFF_SILENCE};

/// The brokers as the clients of a cut-off broker see them. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct CutOffBrokers(watch::Sender<Option<Arc<[BrokerInfo]>>>);

impl CutOffBrokers {
    /// These, or else the registered ones. The same pointer while none changes.
    pub fn or(&self, registered: Arc<[BrokerInfo]>) -> Arc<[BrokerInfo]> {
        self.0.borrow().clone().unwrap_or(registered)
    }

    /// Waits until this broker is cut off.
    pub async fn until_cut_off(&self) {
        let mut brokers = self.0.subscribe();
        // Not an error: this holds the sender.
        let _ = brokers.wait_for(Option::is_some).await;
    }

    /// Replaces them: `Some` while this broker is cut off.
    pub fn set(&self, brokers: Option<Arc<[BrokerInfo]>>) {
        let was_cut_off = self.0.borrow().is_some();
        match (was_cut_off, &brokers) {
            (false, Some(_)) => {
                tracing::warn!("no other node answers: redirecting clients to other brokers");
            }
            (true, None) => tracing::info!("other nodes answer again: clients may come back"),
            _ => {}
        }
        self.0.send_if_modified(|present| {
            let is_changed = *present != brokers;
            // The same pointer while none changes.
            if is_changed {
                *present = brokers;
            }
            is_changed
        });
    }
}

/// Asks nodes whether they are there; true after the first answer.
type Reach = Box<dyn Fn(Vec<HostPort>) -> BoxFuture<'static, bool> + Send + Sync>;

/// The way to find out.
pub(crate) struct CutOffWatch {
    own: BrokerId,
    view: Arc<View>,
    cut_off: CutOffBrokers,
    reach: Reach,
}

impl CutOffWatch {
    /// A watch that asks as a member of a zone.
    pub fn new(member: ZoneMember, view: Arc<View>, cut_off: CutOffBrokers) -> Self {
        let own = member.broker;
        let reach = move |nodes: Vec<HostPort>| {
            let member = member.clone();
            let reached = async move { member.reaches_any(&nodes, CUT_OFF_SILENCE).await };
            Box::pin(reached) as BoxFuture<'static, bool>
        };
        Self { own, view, cut_off, reach: Box::new(reach) }
    }

    /// Watches until the session's task ends. `renewed` has the time of the last renewal of a session, which
    /// lasts for `session`.
    pub async fn run(self, mut renewed: watch::Receiver<Instant>, session: Duration) {
        loop {
            let overdue_at = *renewed.borrow_and_update() + session;
            tokio::select! {
                biased;
                changed = renewed.changed() => match changed {
                    Ok(()) => continue,
                    Err(_) => return,
                },
                () = sleep_until(overdue_at) => {}
            }
            // Until a renewal, or the end of the session's task.
            while timeout(CUT_OFF_PAUSE, renewed.changed()).await.is_err() {
                self.cut_off.set(self.brokers_when_cut_off().await);
            }
            self.cut_off.set(None);
        }
    }

    /// The brokers as clients should see them when this one is cut off; `None` when it is not.
    async fn brokers_when_cut_off(&self) -> Option<Arc<[BrokerInfo]>> {
        let brokers = self.view.brokers();
        let is_own = |broker: &BrokerInfo| broker.author.broker == self.own;
        let own_zone = &brokers.iter().find(|broker| is_own(broker))?.profile.az;
        let has_others = brokers.iter().any(|broker| broker.profile.az != *own_zone);
        let is_near = |broker: &BrokerInfo| match has_others {
            true => broker.profile.az == *own_zone,
            false => is_own(broker),
        };
        let asked = brokers.iter().filter(|broker| !is_near(broker)).take(CUT_OFF_ASKED_MAX);
        let asked: Vec<_> = asked.map(|broker| broker.profile.internal.clone()).collect();
        if asked.is_empty() || (self.reach)(asked).await {
            return None;
        }
        let shown = brokers.iter().map(|broker| BrokerInfo {
            draining: broker.draining || is_near(broker),
            ..broker.clone()
        });
        Some(shown.collect())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use ottla_control_api::ControlPlane as _;
    use ottla_control_api::view::ClusterView;
    use ottla_control_api::watch::WatchStart;
    use ottla_env::delay;
    use ottla_telemetry::Metrics;
    use ottla_test_kit::MemoryControl;
    use ottla_test_kit::values::broker;

    use super::*;

    const SESSION: Duration = Duration::from_secs(9);

    #[tokio::test(start_paused = true)]
    async fn clients_are_sent_to_other_zones_when_none_of_them_answers() {
        let control = MemoryControl::default();
        let (view, _task) = View::start(control.watch(WatchStart::default()), &Metrics::new());
        let brokers = vec![broker(1, "a"), broker(2, "a"), broker(3, "b")];
        control.publish_reset(ClusterView { brokers, ..ClusterView::default() });
        let (cut_off, others_answer) = (CutOffBrokers::default(), Arc::new(AtomicBool::default()));
        let draining = || {
            let brokers = cut_off.or(view.brokers());
            let draining = brokers.iter().filter(|broker| broker.draining);
            draining.map(|broker| broker.author.broker.0).collect::<Vec<_>>()
        };
        let answer = others_answer.clone();
        let watch = CutOffWatch {
            own: BrokerId(1),
            view: view.clone(),
            cut_off: cut_off.clone(),
            reach: Box::new(move |nodes| {
                assert_eq!(nodes.len(), 1, "those of other zones");
                Box::pin(std::future::ready(answer.load(Ordering::Relaxed)))
            }),
        };
        let renewed = watch::Sender::new(Instant::now());
        tokio::spawn(watch.run(renewed.subscribe(), SESSION));
        delay(SESSION - Duration::from_secs(1)).await;
        assert_eq!(draining(), [0; 0]);
        delay(Duration::from_secs(4)).await;
        assert_eq!(draining(), [1, 2]);

        renewed.send_replace(Instant::now());
        delay(Duration::from_secs(1)).await;
        assert_eq!(draining(), [0; 0]);

        // The next time, all have the same trouble.
        others_answer.store(true, Ordering::Relaxed);
        delay(SESSION * 3).await;
        assert_eq!(draining(), [0; 0]);
    }
}
