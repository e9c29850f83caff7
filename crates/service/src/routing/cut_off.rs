//! Whether this broker is cut off from the control plane, while its clients still reach it.
//!
//! A broker that cannot renew its session cannot commit, and learns of no new records. When no controller leads, all
//! brokers have the same trouble, and consumers stay where they are: they can read recent records. When only this
//! broker has it, its clients must go to others, and nobody else can tell them so. Therefore a broker whose session is
//! overdue asks other brokers. It is cut off in two cases:
//!
//! * *Another broker has a session.* This one shows that broker's list of brokers, with itself as draining. Its view
//!   has missed changes, so it stays cut off until its own session is renewed.
//! * *No node of another zone answers.* It shows the brokers of its zone as draining, itself among them. In a cluster
//!   with one zone it asks all others, and sends its clients to them.
//!
//! Dead brokers are as silent as those behind a cut network. So a broker also counts as cut off when it is the last
//! one, as one of three combined nodes is after the loss of two. It then refuses fetches that it could serve.
//! Otherwise the clients of a broker behind a cut network would stay with it.
//!
//! Producers wait for the outcome of batches that a cut-off broker cannot commit. They are told at once that these
//! may or may not be stored, instead of after their time-out: the broker may be back before its session ends. They
//! repeat the request, and get the error that sends them to the others.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_control_api::{BrokerInfo, SessionStatus};
use ottla_env::compiled_once;
use ottla_model::HostPort;
use ottla_storage::view::View;
use ottla_storage::zone::ZoneMember;
use tokio::sync::watch;

use super::placement::serving;
use super::witnesses::{choose_witnesses, first_turn, in_turn};
use crate::limits::{CUT_OFF_ASKED_MAX, CUT_OFF_PAUSE, CUT_OFF_SILENCE};

/// The brokers as the clients of a cut-off broker see them. Clones share them.
#[derive(Clone, Default)]
pub struct CutOffBrokers(watch::Sender<Option<Arc<[BrokerInfo]>>>);

impl CutOffBrokers {
    /// These, or else the registered ones. The same pointer while none changes.
    pub fn or(&self, registered: Arc<[BrokerInfo]>) -> Arc<[BrokerInfo]> {
        self.0.borrow().clone().unwrap_or(registered)
    }

    /// Waits until this broker is cut off.
    #[compiled_once]
    pub async fn until_cut_off(&self) {
        let mut brokers = self.0.subscribe();
        // Not an error: this holds the sender.
        let _ = brokers.wait_for(Option::is_some).await;
    }

    /// Waits until this broker is not cut off.
    #[compiled_once]
    pub async fn until_connected(&self) {
        let _ = self.0.subscribe().wait_for(Option::is_none).await;
    }

    /// Replaces them: `Some` while this broker is cut off.
    pub fn set(&self, brokers: Option<Arc<[BrokerInfo]>>) {
        let was_cut_off = self.0.borrow().is_some();
        match (was_cut_off, &brokers) {
            (false, Some(_)) => {
                tracing::warn!("this broker is cut off: redirecting clients to other brokers");
            }
            (true, None) => {
                tracing::info!("this broker is not cut off any more: clients may come back")
            }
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

/// Asks brokers whether they have a session; the registered brokers as the first such one knows them.
type AskSessions =
    Box<dyn Fn(Vec<BrokerInfo>) -> BoxFuture<'static, Option<Vec<BrokerInfo>>> + Send + Sync>;

/// The way to find out.
pub(crate) struct CutOffWatch {
    own: BrokerInfo,
    view: Arc<View>,
    cut_off: CutOffBrokers,
    reach: Reach,
    ask_sessions: AskSessions,
}

impl CutOffWatch {
    /// A watch that asks as a member of a zone.
    pub fn new(
        member: &ZoneMember,
        own: BrokerInfo,
        view: Arc<View>,
        cut_off: CutOffBrokers,
    ) -> Self {
        let (reaching, asking) = (member.clone(), member.clone());
        let reach: Reach = Box::new(move |nodes| {
            let member = reaching.clone();
            Box::pin(async move { member.reaches_any(&nodes, CUT_OFF_SILENCE).await })
        });
        let ask_sessions: AskSessions = Box::new(move |brokers| {
            let member = asking.clone();
            Box::pin(
                async move { member.brokers_of_any_with_session(&brokers, CUT_OFF_SILENCE).await },
            )
        });
        Self { own, view, cut_off, reach, ask_sessions }
    }

    /// Asks others whenever the session is overdue. Never returns.
    #[compiled_once]
    pub async fn run(&self, session: &SessionStatus) {
        loop {
            session.until_overdue_is(true).await;
            tokio::select! {
                biased;
                () = session.until_overdue_is(false) => {}
                () = self.ask_others() => {}
            }
            self.cut_off.set(None);
        }
    }

    /// Asks again and again, and shows clients the result.
    async fn ask_others(&self) {
        let mut witnessed: Option<Arc<[BrokerInfo]>> = None;
        for round in 0.. {
            // A witness knows brokers that have joined since this one's view stopped.
            let known = witnessed.clone().unwrap_or_else(|| self.view.brokers());
            let witnesses = choose_witnesses(&known, self.own.author.broker, round, |_| true);
            let (of_witness, when_silent) =
                tokio::join!((self.ask_sessions)(witnesses), self.brokers_when_silent());
            witnessed = of_witness.map(|brokers| self.without_own(brokers)).or(witnessed);
            self.cut_off.set(witnessed.clone().or(when_silent));
            ottla_env::delay(CUT_OFF_PAUSE).await;
        }
    }

    /// A witness's brokers as this one's clients should see them. Even drained ones serve better than this one.
    fn without_own(&self, mut registered: Vec<BrokerInfo>) -> Arc<[BrokerInfo]> {
        registered.retain(|broker| broker.author.broker != self.own.author.broker);
        let others = serving(&registered).into_iter();
        let others = others.map(|broker| BrokerInfo { draining: false, ..broker });
        others.chain([BrokerInfo { draining: true, ..self.own.clone() }]).collect()
    }

    /// The brokers as clients should see them when no far node answers; `None` when one does.
    async fn brokers_when_silent(&self) -> Option<Arc<[BrokerInfo]>> {
        let brokers = self.view.brokers();
        let is_own = |broker: &BrokerInfo| broker.author.broker == self.own.author.broker;
        let own_zone = &brokers.iter().find(|broker| is_own(broker))?.profile.az;
        let has_others = brokers.iter().any(|broker| broker.profile.az != *own_zone);
        let is_near = |broker: &BrokerInfo| match has_others {
            true => broker.profile.az == *own_zone,
            false => is_own(broker),
        };
        let far = brokers.iter().filter(|broker| !is_near(broker)).collect();
        // The same ones in each round, so that clients are not sent back and forth.
        let asked = in_turn(far, first_turn(&brokers, self.own.author.broker), CUT_OFF_ASKED_MAX);
        let asked: Vec<_> = asked.iter().map(|broker| broker.profile.internal.clone()).collect();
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
    use std::future::ready;
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use ottla_control_api::ControlPlane as _;
    use ottla_control_api::view::ClusterView;
    use ottla_control_api::watch::WatchStart;
    use ottla_env::delay;
    use ottla_storage::view::ViewTask;
    use ottla_telemetry::Metrics;
    use ottla_test_kit::MemoryControl;
    use ottla_test_kit::values::broker;
    use tokio::time::Instant;

    use super::*;

    const SESSION: Duration = Duration::from_secs(9);

    /// Broker 1, which knows broker 2 in its zone and broker 3 in another.
    struct Watched {
        view: Arc<View>,
        cut_off: CutOffBrokers,
        renewed: watch::Sender<Instant>,
        others_answer: Arc<AtomicBool>,
        /// The brokers that a witness with a session knows.
        witnessed: Arc<Mutex<Option<Vec<BrokerInfo>>>>,
        _view: (ViewTask, MemoryControl),
    }

    impl Watched {
        fn start() -> Self {
            let control = MemoryControl::default();
            let (view, task) = View::start(control.watch(WatchStart::default()), &Metrics::new());
            let brokers = vec![broker(1, "a"), broker(2, "a"), broker(3, "b")];
            control.publish_reset(ClusterView { brokers, ..ClusterView::default() });
            let others_answer = Arc::new(AtomicBool::default());
            let witnessed = Arc::new(Mutex::new(None));
            let (answer, of_witness) = (others_answer.clone(), witnessed.clone());
            let cut_off = CutOffBrokers::default();
            let watch = CutOffWatch {
                own: broker(1, "a"),
                view: view.clone(),
                cut_off: cut_off.clone(),
                reach: Box::new(move |nodes| {
                    assert_eq!(nodes.len(), 1, "those of other zones");
                    Box::pin(ready(answer.load(Ordering::Relaxed)))
                }),
                ask_sessions: Box::new(move |_| {
                    Box::pin(ready(of_witness.lock().unwrap().clone()))
                }),
            };
            let (session, renewed) = ottla_test_kit::followed_session();
            tokio::spawn(async move { watch.run(&session).await });
            Self { view, cut_off, renewed, others_answer, witnessed, _view: (task, control) }
        }

        /// The brokers that clients see.
        fn shown(&self) -> Vec<i32> {
            let brokers = serving(&self.cut_off.or(self.view.brokers()));
            brokers.iter().map(|broker| broker.author.broker.0).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn clients_are_sent_to_other_zones_when_none_of_them_answers() {
        let watched = Watched::start();
        delay(SESSION - Duration::from_secs(1)).await;
        assert_eq!(watched.shown(), [1, 2, 3]);
        delay(Duration::from_secs(4)).await;
        assert_eq!(watched.shown(), [3]);

        watched.renewed.send_replace(Instant::now());
        delay(Duration::from_secs(1)).await;
        assert_eq!(watched.shown(), [1, 2, 3]);

        // The next time, all have the same trouble.
        watched.others_answer.store(true, Ordering::Relaxed);
        delay(SESSION * 3).await;
        assert_eq!(watched.shown(), [1, 2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_broker_is_not_cut_off_because_one_large_zone_is_down() {
        let control = MemoryControl::default();
        let (view, _task) = View::start(control.watch(WatchStart::default()), &Metrics::new());
        let zones = ["down", "own", "other"];
        let mut brokers: Vec<_> = (0..60).map(|id| broker(id, zones[id as usize / 20])).collect();
        for broker in &mut brokers {
            let profile = Arc::make_mut(&mut broker.profile);
            profile.internal = HostPort::new(&profile.az.0, 9093);
        }
        let own = brokers[20].clone();
        control.publish_reset(ClusterView { brokers, ..ClusterView::default() });
        delay(CUT_OFF_PAUSE).await;
        let mut watch = CutOffWatch {
            own,
            view,
            cut_off: CutOffBrokers::default(),
            reach: Box::new(|nodes| Box::pin(ready(nodes.iter().any(|node| node.host == "other")))),
            ask_sessions: Box::new(|_| Box::pin(ready(None))),
        };
        assert_eq!(watch.brokers_when_silent().await, None);

        watch.reach =
            Box::new(|nodes| Box::pin(ready(nodes.iter().any(|node| node.host == "own"))));
        assert!(watch.brokers_when_silent().await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn clients_are_sent_to_the_brokers_of_a_witness_until_the_session_is_renewed() {
        let watched = Watched::start();
        watched.others_answer.store(true, Ordering::Relaxed);
        let witnessed = |brokers| *watched.witnessed.lock().unwrap() = brokers;
        witnessed(Some(vec![broker(1, "a"), broker(3, "b"), broker(4, "a")]));
        delay(SESSION + Duration::from_secs(1)).await;
        assert_eq!(watched.shown(), [3, 4]);

        witnessed(Some(vec![BrokerInfo { draining: true, ..broker(3, "b") }]));
        delay(2 * CUT_OFF_PAUSE).await;
        assert_eq!(watched.shown(), [3], "a drained broker has the new records at least");
        witnessed(None);
        delay(SESSION).await;
        assert_eq!(watched.shown(), [3]);

        watched.renewed.send_replace(Instant::now());
        delay(CUT_OFF_PAUSE).await;
        assert_eq!(watched.shown(), [1, 2, 3]);
    }
}
