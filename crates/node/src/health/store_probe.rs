//! The times at which a node probes its object store.
//!
//! An idle node with a healthy store never does. One task probes for all callers, so a caller that
//! stops waiting cancels no request, and many callers cause no more requests than one.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use ottla_env::delay;
use ottla_model::ClusterId;
use ottla_object_io::{STORE_FAULTS, Store, bucket_owner, keys, probe_store};
use ottla_rpc::LocalNode;
use ottla_telemetry::{ActiveFault, FaultKind, Faults};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::limits::{FAULT_PROBE_INTERVAL, FAULT_PROBE_TIME_MAX, PROBE_PAUSE_MIN, PROBE_WAIT_MAX};

/// The detail of a store that is slow by the time of a probe.
pub const OVERDUE_PROBE: &str = "a probe of four small requests has not ended in time";

/// See the module.
pub struct StoreProbe {
    store: Arc<dyn Store>,
    cluster: ClusterId,
    local: LocalNode,
    /// The time of the oldest request that no probe has answered.
    requested: watch::Sender<Option<Instant>>,
}

impl StoreProbe {
    /// The probe of a node. Its object is named after the node's id.
    pub fn new(store: Arc<dyn Store>, cluster: ClusterId, local: LocalNode) -> Self {
        Self { store, cluster, local, requested: watch::Sender::new(None) }
    }

    /// Waits for the end of the next probe. Returns its age if it does not end in time.
    pub async fn request(&self) -> Option<Duration> {
        let (mut requested, mut since) = (self.requested.subscribe(), Instant::now());
        self.requested.send_modify(|oldest| since = *oldest.get_or_insert(since));
        let ended = requested.wait_for(|oldest| *oldest != Some(since));
        timeout(PROBE_WAIT_MAX, ended).await.is_err().then(|| since.elapsed())
    }

    /// Probes when it is due. Never returns.
    pub async fn run(&self, faults: &Faults) {
        let mut requested = self.requested.subscribe();
        let is_lasting = |fault: &ActiveFault| {
            let is_probed =
                STORE_FAULTS.contains(&fault.kind) || fault.kind == FaultKind::ForeignStore;
            is_probed && fault.lasted >= FAULT_PROBE_INTERVAL
        };
        let mut was_overdue = false;
        loop {
            let request = requested.wait_for(Option::is_some);
            let is_requested = timeout(FAULT_PROBE_INTERVAL, request).await.is_ok();
            if is_requested || faults.active().iter().any(is_lasting) {
                was_overdue = self.probe(faults, was_overdue).await;
                self.requested.send_replace(None);
                delay(PROBE_PAUSE_MIN).await;
            }
        }
    }

    /// Probes once. Returns whether the store counts as slow for the time that the probe takes: each of its requests
    /// can be fast enough, and those of a hanging store count only when they end.
    async fn probe(&self, faults: &Faults, was_overdue: bool) -> bool {
        let key = keys::health_probe(self.cluster, self.local.id());
        let mut probe =
            pin!(join(probe_store(&*self.store, &key, faults), self.check_owner(faults)));
        let bound = if was_overdue { FAULT_PROBE_TIME_MAX } else { PROBE_WAIT_MAX };
        if timeout(bound, &mut probe).await.is_ok() {
            if was_overdue {
                faults.end(FaultKind::StoreSlow);
            }
            return false;
        }
        let is_only_sign = !STORE_FAULTS.iter().any(|kind| faults.is_active(*kind));
        if is_only_sign {
            faults.begin(FaultKind::StoreSlow, OVERDUE_PROBE);
        }
        probe.await;
        was_overdue || is_only_sign
    }

    /// A start refuses the bucket of another cluster, but a mount or an endpoint can change later.
    async fn check_owner(&self, faults: &Faults) {
        match bucket_owner(&*self.store).await {
            Ok(Some(owner)) if owner != self.cluster => {
                faults.begin(
                    FaultKind::ForeignStore,
                    format_args!("its marker names cluster {owner}"),
                );
            }
            Ok(_) => faults.end(FaultKind::ForeignStore),
            Err(error) => tracing::debug!(%error, "the probe cannot read the marker"),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::Random;
    use ottla_model::BrokerId;
    use ottla_object_io::faults::{FaultStore, ReadFault, WriteFault};
    use ottla_object_io::{StoreOptions, claim_bucket, memory, reliable};
    use ottla_telemetry::Metrics;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    async fn with_probe(test: impl AsyncFnOnce(&StoreProbe, &FaultStore, &Metrics)) {
        let (backend, metrics) = (FaultStore::new(memory(), Random::seeded(1)), Metrics::new());
        let options = StoreOptions::default();
        let store = reliable(backend.clone(), &options, Random::seeded(2), Arc::clone(&metrics));
        let probe = StoreProbe::new(store, ClusterId(1), LocalNode::new(BrokerId(1), None));
        tokio::select! {
            biased;
            () = test(&probe, &backend, &metrics) => {}
            () = probe.run(&metrics.faults) => unreachable!("it never returns"),
        }
    }

    fn writes(metrics: &Metrics) -> u64 {
        metrics.object_store.request_seconds.with(["put"]).count()
    }

    #[tokio::test(start_paused = true)]
    async fn a_healthy_store_is_probed_only_on_request_and_once_for_all_callers() {
        with_probe(async |probe, _, metrics| {
            delay(HOUR).await;
            assert_eq!(writes(metrics), 0);
            assert_eq!(join(probe.request(), probe.request()).await, (None, None));
            delay(HOUR).await;
            assert_eq!(writes(metrics), 1);
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_node_notices_the_end_of_a_fault() {
        with_probe(async |probe, store, metrics| {
            (0..3).for_each(|_| store.script_write(WriteFault::Refused));
            assert_eq!(probe.request().await, None);
            assert_eq!(metrics.faults.active().len(), 1);
            delay(3 * FAULT_PROBE_INTERVAL).await;
            assert_eq!(metrics.faults.active(), []);
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn the_marker_of_another_cluster_is_a_fault_while_it_is_there() {
        with_probe(async |probe, store, metrics| {
            claim_bucket(store, ClusterId(2), &Random::seeded(3)).await.unwrap();
            probe.request().await;
            assert!(metrics.faults.is_active(FaultKind::ForeignStore));
            store.delete(keys::MARKER).await.unwrap();
            delay(3 * FAULT_PROBE_INTERVAL).await;
            assert_eq!(metrics.faults.active(), []);
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_probe_is_a_fault_until_a_fast_one() {
        with_probe(async |probe, store, metrics| {
            store.script_read(ReadFault::Slow(PROBE_WAIT_MAX * 3 / 2));
            assert!(probe.request().await.is_some());
            delay(PROBE_WAIT_MAX).await;
            assert!(metrics.faults.is_active(FaultKind::StoreSlow));
            delay(3 * FAULT_PROBE_INTERVAL).await;
            assert_eq!(metrics.faults.active(), []);
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_does_not_wait_for_a_hanging_store() {
        with_probe(async |probe, store, _| {
            store.script_read(ReadFault::AnswerLost);
            assert_eq!(probe.request().await, Some(PROBE_WAIT_MAX));
            assert_eq!(probe.request().await, Some(2 * PROBE_WAIT_MAX));
        })
        .await;
    }
}
