//! Broker 1 over a store with faults, beside a broker whose answers the test chooses.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::ControlPlane as _;
use ottla_control_api::watch::WatchStart;
use ottla_env::Random;
use ottla_format::command::RegisterBroker;
use ottla_model::{BrokerAuthor, BrokerId, ClientKey, ClusterId, ProcessNonce};
use ottla_object_io::faults::{FaultStore, WriteFault};
use ottla_object_io::{Store as _, keys, memory};
use ottla_storage::view::ViewTask;
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::broker;

use super::*;
use crate::late_requests::ChangeOutcome;

const SECOND: Duration = Duration::from_secs(1);
const LONG: Duration = Duration::from_secs(200);

struct Watched {
    watch: Arc<AsideWatch>,
    control: MemoryControl,
    store: Arc<FaultStore>,
    authors: Vec<BrokerAuthor>,
    others_can_write: Arc<AtomicBool>,
    _view: ViewTask,
}

impl Watched {
    async fn among(brokers: i32) -> Self {
        let (control, metrics) = (MemoryControl::default(), Metrics::new());
        let mut authors = Vec::new();
        for id in 1..=brokers {
            let profile = broker(id, "a").profile;
            let request = RegisterBroker { broker: BrokerId(id), nonce: ProcessNonce(1), profile };
            authors.push(control.register_broker(request).await.unwrap().author);
        }
        let (view, task) = View::start(control.watch(WatchStart::default()), &metrics);
        let store = FaultStore::new(memory(), Random::seeded(1));
        let others_can_write = Arc::new(AtomicBool::new(true));
        let answer = others_can_write.clone();
        let watch = Arc::new(AsideWatch {
            store: StoreAccess::new(store.clone(), ClusterId(1), BrokerId(1), Random::seeded(2)),
            refusals: Arc::default(),
            view,
            sessions: Arc::new(control.clone()),
            author: AuthorSource::fixed(authors[0]),
            is_aside: Default::default(),
            metrics,
            any_can_write: Box::new(move |_| {
                Box::pin(std::future::ready(answer.load(Ordering::Relaxed)))
            }),
        });
        let running = watch.clone();
        tokio::spawn(async move {
            tokio::join!(running.run(), running.refusals.report_to(&running.metrics.faults))
        });
        Self { watch, control, store, authors, others_can_write, _view: task }
    }

    /// Begins an upload that fails.
    fn upload(&self) {
        let store = self.watch.store.clone();
        tokio::spawn(async move { store.put("object", Bytes::from_static(b"x").into()).await });
    }

    fn lose_store(&self) {
        self.store.set_outage(true);
        self.upload();
    }

    /// The time until the broker is shown as draining, or as serving.
    async fn until_draining_is(&self, is_draining: bool) -> Duration {
        let began = Instant::now();
        while self.watch.is_draining() != is_draining {
            assert!(began.elapsed() < LONG);
            delay(SECOND / 10).await;
        }
        began.elapsed()
    }

    fn has_fault(&self) -> bool {
        let is_aside = *self.watch.is_aside.borrow();
        assert_eq!(self.watch.metrics.faults.is_active(FaultKind::SteppedAside), is_aside);
        is_aside
    }
}

#[tokio::test(start_paused = true)]
async fn a_broker_whose_store_hangs_leaves_within_15_seconds() {
    let watched = Watched::among(2).await;
    (0..10).for_each(|_| watched.store.script_write(WriteFault::AnswerLost));
    watched.upload();
    assert!(watched.until_draining_is(true).await < 15 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_broker_returns_later_after_each_relapse_and_then_sends_nothing() {
    let watched = Watched::among(2).await;
    delay(LONG).await;
    assert_eq!(watched.store.puts().len(), 0);
    for probes in [5, 10, 20] {
        watched.lose_store();
        watched.until_draining_is(true).await;
        delay(10 * SECOND).await;
        assert!(watched.has_fault());
        watched.store.set_outage(false);
        let absent = watched.until_draining_is(false).await;
        assert!(absent >= (probes - 1) * SECOND && absent <= (probes + 1) * SECOND, "{absent:?}");
        assert!(!watched.has_fault());
    }
    let puts = watched.store.puts().len();
    delay(LONG).await;
    assert_eq!(watched.store.puts().len(), puts);
    let probes = watched.store.list(&keys::probe_folder(ClusterId(1), BrokerId(1))).await;
    assert_eq!(probes.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_broker_stays_through_an_outage_for_all_and_through_its_end() {
    let watched = Watched::among(2).await;
    watched.others_can_write.store(false, Ordering::Relaxed);
    watched.lose_store();
    delay(LONG + SECOND / 2).await;
    assert!(!watched.watch.is_draining());
    // The store returns between the broker's probe and that of its witness.
    watched.store.set_outage(false);
    watched.store.script_write(WriteFault::Refused);
    watched.others_can_write.store(true, Ordering::Relaxed);
    delay(2 * SECOND).await;
    assert!(!watched.watch.is_draining() && !watched.watch.store.is_in_doubt());
}

#[tokio::test(start_paused = true)]
async fn the_last_broker_that_serves_neither_probes_nor_leaves() {
    let watched = Watched::among(2).await;
    watched.control.drain_broker(watched.authors[1]).await.unwrap();
    watched.lose_store();
    delay(LONG).await;
    assert!(!watched.watch.is_draining() && watched.store.puts().len() <= 1);
}

#[tokio::test(start_paused = true)]
async fn a_drained_broker_notices_that_it_has_lost_the_store() {
    let watched = Watched::among(2).await;
    watched.control.drain_broker(watched.authors[0]).await.unwrap();
    watched.lose_store();
    delay(15 * SECOND).await;
    assert!(watched.has_fault(), "it would keep the producers that it still has");
    watched.store.set_outage(false);
    delay(LONG).await;
    assert!(watched.watch.is_draining() && !watched.has_fault());
}

#[tokio::test(start_paused = true)]
async fn the_fault_ends_when_no_other_broker_is_left() {
    let watched = Watched::among(2).await;
    watched.lose_store();
    delay(15 * SECOND).await;
    assert!(watched.has_fault());
    watched.control.fence_broker(watched.authors[1]).await.unwrap();
    delay(2 * SECOND).await;
    assert!(!watched.has_fault(), "clients see it again, so it is ready");
}

#[tokio::test(start_paused = true)]
async fn the_return_undoes_a_late_command_and_no_drain() {
    let watched = Watched::among(2).await;
    watched.lose_store();
    watched.until_draining_is(true).await;
    watched.control.drain_broker(watched.authors[0]).await.unwrap();
    watched.store.set_outage(false);
    delay(LONG).await;
    assert!(watched.watch.is_draining() && !watched.has_fault());

    watched.control.undrain_broker(watched.authors[0]).await.unwrap();
    watched.until_draining_is(false).await;
    watched.control.step_aside(watched.authors[0]).await.unwrap();
    delay(2 * SECOND).await;
    assert!(!watched.watch.is_draining());
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_refuses_most_changes_leaves_if_another_can_write() {
    let watched = Watched::among(2).await;
    watched.others_can_write.store(false, Ordering::Relaxed);
    let refusals = watched.watch.refusals.clone();
    let client = tokio::spawn(async move {
        loop {
            refusals.note(ClientKey::NONE, ChangeOutcome::Refused);
            delay(SECOND / 4).await;
        }
    });
    delay(LONG).await;
    assert!(watched.watch.metrics.faults.is_active(FaultKind::RefusesRequests));
    assert!(!watched.watch.is_draining(), "the others do no better");
    watched.others_can_write.store(true, Ordering::Relaxed);
    assert!(watched.until_draining_is(true).await < 5 * SECOND);
    client.abort();
    watched.until_draining_is(false).await;
    delay(LONG).await;
    assert!(!watched.watch.is_draining());
    assert_eq!(watched.watch.metrics.faults.active(), []);
}
