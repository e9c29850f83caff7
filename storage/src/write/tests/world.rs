//! A writer over a store and a control plane that can fail, and the checks of its objects.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use ottla_env::net::PeerClose;
use ottla_env::{Random, StoppableTask};
use ottla_format::object::{ObjectHeader, decode_object};
use ottla_model::{BatchProducer, ClientKey, ClusterId, ObjectName, ProcessNonce};
use ottla_object_io::faults::FaultStore;
use ottla_object_io::{Store as _, keys, memory};
use ottla_telemetry::Metrics;
use ottla_test_kit::{CallFaults, FaultyControlPlane, MemoryControl};
use tokio::time::Instant;

use crate::budget::Reservation;
use crate::write::testing::{
    AUTHOR, append_batch, control_plane, is_stored, partition, stored_offset,
};
use crate::write::{
    AppendBatch, AppendRequest, AppendResult, AppendTicket, BatchWriter, ClientWait, ConnectionId,
    InlineAccess, WriteOptions, WriteParts, WrittenObjects,
};

pub(super) const CLUSTER: ClusterId = ClusterId(9);
const NONCE: ProcessNonce = ProcessNonce(0xabc);
pub(super) const CLIENT: ClientKey = ClientKey::of_address(IpAddr::V4(Ipv4Addr::LOCALHOST));

pub(super) const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// The objects that the read cache received.
#[derive(Debug, Default)]
struct Written(Mutex<BTreeMap<ObjectName, Vec<u8>>>);

impl WrittenObjects for Written {
    fn insert_written(&self, name: &ObjectName, size: u64, chunks: Vec<Bytes>) {
        let object = chunks.concat();
        assert_eq!(object.len() as u64, size);
        self.0.lock().unwrap().insert(*name, object);
    }
}

pub(super) struct World {
    pub(super) parts: WriteParts,
    pub(super) options: WriteOptions,
    pub(super) writer: BatchWriter,
    pub(super) task: Option<StoppableTask>,
    pub(super) store: Arc<FaultStore>,
    pub(super) control: MemoryControl,
    /// Between the writer and the control plane.
    pub(super) network: Arc<FaultyControlPlane>,
    written: Arc<Written>,
    pub(super) metrics: Arc<Metrics>,
    /// Of all requests; 0 at first.
    pub(super) inline: InlineAccess,
    /// Of the next requests.
    pub(super) wait: ClientWait,
}

impl World {
    pub(super) fn new(
        store: Arc<FaultStore>,
        random: Random,
        change: impl FnOnce(&mut WriteOptions),
    ) -> Self {
        let control = control_plane(NONCE);
        let (inner, faults) = (Arc::new(control.clone()), CallFaults::default());
        let network = FaultyControlPlane::new(inner, random.clone(), faults);
        let (written, metrics) = (Arc::new(Written::default()), Metrics::new());
        let mut options = WriteOptions::for_store(&*store);
        change(&mut options);
        let parts = WriteParts {
            cluster: CLUSTER,
            author: AUTHOR,
            nonce: NONCE,
            store: store.clone(),
            control: network.clone(),
            written: written.clone(),
            random,
            metrics: metrics.clone(),
        };
        let (writer, task) = BatchWriter::start(parts.clone(), options.clone());
        let task = Some(task);
        Self {
            parts,
            options,
            writer,
            task,
            store,
            control,
            network,
            written,
            metrics,
            inline: InlineAccess::default(),
            wait: ClientWait::Until(PeerClose::default()),
        }
    }

    /// The store does not charge for requests.
    pub(super) fn on_free_store(change: impl FnOnce(&mut WriteOptions)) -> Self {
        let random = Random::seeded(1);
        Self::new(FaultStore::new(memory(), random.clone()), random, change)
    }

    /// The store charges for requests.
    pub(super) fn on_charging_store(change: impl FnOnce(&mut WriteOptions)) -> Self {
        let random = Random::seeded(1);
        Self::new(FaultStore::charging(memory(), random.clone()), random, change)
    }

    /// A buffer is sealed only when it is due.
    pub(super) fn without_early_seals(change: impl FnOnce(&mut WriteOptions)) -> Self {
        Self::on_free_store(|options| {
            (options.put_rate, options.put_burst) = (0.0, 0.0);
            change(options);
        })
    }

    pub(super) fn append(&self, batches: Vec<AppendBatch>) -> AppendTicket {
        self.append_as(0, ms(30_000), Arc::new(AtomicU32::new(1)), None, batches)
    }

    pub(super) fn append_as(
        &self,
        connection: u64,
        timeout: Duration,
        pending_produces: Arc<AtomicU32>,
        reservation: Option<Reservation>,
        batches: Vec<AppendBatch>,
    ) -> AppendTicket {
        self.writer.append(AppendRequest {
            arrival: Instant::now(),
            timeout,
            wait: self.wait.clone(),
            client: CLIENT,
            inline: self.inline,
            connection: ConnectionId(connection),
            pending_produces,
            reservation,
            batches,
        })
    }

    pub(super) fn append_one(&self, producer: Option<BatchProducer>) -> AppendTicket {
        self.append(vec![append_batch(partition(0), producer, 100)])
    }

    /// Replaces the writer by one with other parts. Nothing was appended yet.
    pub(super) fn replace_writer(&mut self, change: impl FnOnce(&mut WriteParts)) {
        change(&mut self.parts);
        let (writer, task) = BatchWriter::start(self.parts.clone(), self.options.clone());
        (self.writer, self.task) = (writer, Some(task));
    }

    pub(super) async fn stop(&mut self) {
        if let Some(task) = self.task.take() {
            task.stop().await;
        }
    }

    pub(super) fn seals(&self, reason: &str) -> u64 {
        self.metrics.produce.flushes.with([reason]).get()
    }

    /// Every committed object is complete in the store under the committed attempt, and the cache
    /// received the same bytes. No key was written twice.
    pub(super) async fn check_objects(&self) {
        for (seq, attempt) in &self.control.objects().attempts {
            let name = ObjectName::wal(AUTHOR, NONCE, *seq, *attempt);
            let object = self.store.get(&keys::object(CLUSTER, &name)).await.unwrap();
            let (header, _) = decode_object(&object).unwrap();
            assert!(ObjectHeader::belongs_to(&header, CLUSTER, &name));
            assert_eq!(self.written.0.lock().unwrap()[&name], object);
        }
        let puts = self.store.puts();
        let keys: BTreeSet<&String> = puts.iter().collect();
        assert_eq!(keys.len(), puts.len(), "a key was written twice");
    }
}

pub(super) fn all_stored(outcomes: &[AppendResult]) -> bool {
    outcomes.iter().all(is_stored)
}

pub(super) fn offset(outcome: AppendResult) -> i64 {
    stored_offset(&outcome).unwrap_or_else(|| panic!("not stored: {outcome:?}")).0
}
