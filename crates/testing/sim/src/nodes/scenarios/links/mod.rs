//! A link between two clusters, through kills, a cut and a stale worker, and through a failover and its reversal.
//!
//! K1: after a promotion, both sides give a `read_committed` reader the same records at the same offsets.
//! K2: a record that is acknowledged after a switch is at its offset. K3: a reversal loses no committed record.
//! `switches` has K4 to K7, and `points` has K8.

mod clients;
mod defects;
mod points;
pub(super) mod sites;
mod switches;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_env::delay;
use ottla_links::reports::{CreateLinkOptions, CreatedLink, SwitchReport};
use ottla_links::{LinkDefinition, LinkError, LinkSecret, LinkSettings, Links};
use ottla_model::{AclOperation, PartitionId, PartitionIndex, Principal};
use ottla_service::records::{NewRecord, RecordProducer, RecordProducerOptions};
use ottla_service::{Caller, IsolationLevel, Service, ServiceError};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::PlainBatch;

use self::clients::SurvivingProducers;
pub(super) use self::defects::{SwitchDefect, append_despite_fence, commit_as_duplicates};
use self::sites::{EAST, Sites, WEST};
use super::{RuleDefect, Scenario};
use crate::nodes::layout::Layout;
use crate::nodes::lock;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

pub(super) const TOPIC: &str = "orders";
const LINK: &str = "link";
const SWITCH_WITH_CLIENTS: &str = "switch_with_clients";

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "link_through_faults",
        layout: Layout::one_node,
        run: copy_through_faults,
        defect: Some((RuleDefect::StaleCopierAccepted, "K1")),
    },
    Scenario {
        name: "failover_and_back",
        layout: Layout::one_node,
        run: fail_over_and_back,
        defect: Some((RuleDefect::CopiedProducersRemembered, "K2")),
    },
    Scenario {
        name: SWITCH_WITH_CLIENTS,
        layout: Layout::one_node,
        run: switches::switch_with_clients,
        defect: Some((RuleDefect::Switch(SwitchDefect::ProducerIdsShared), "K4")),
    },
    Scenario {
        name: "failover_at_a_point",
        layout: Layout::one_node,
        run: points::fail_over_at_a_point,
        defect: Some((RuleDefect::Switch(SwitchDefect::PositionsStayBehind), "K8")),
    },
];

/// The defects of a scenario after that of its row. They share its run without a defect.
pub(super) fn further_defects(scenario: &str) -> &'static [(RuleDefect, &'static str)] {
    match scenario {
        SWITCH_WITH_CLIENTS => &[
            (RuleDefect::Switch(SwitchDefect::OldSequencesExpected), "K4"),
            (RuleDefect::Switch(SwitchDefect::CompactedPartitionKept), "K5"),
            (RuleDefect::Switch(SwitchDefect::OffsetsOvertakeRecords), "K6"),
            (RuleDefect::Switch(SwitchDefect::OffsetsNotRewound), "K6"),
            (RuleDefect::Switch(SwitchDefect::OffsetsOnlyMoveForward), "K6"),
            (RuleDefect::Switch(SwitchDefect::GenerationNotRaised), "K7"),
        ],
        _ => &[],
    }
}

/// The way in which the worker of a link misses the end of its lease.
#[derive(Clone, Copy)]
enum WorkerAbsence {
    /// It may learn of that end before its upload has ended.
    Frozen,
    /// It cannot reach its controller, so its commit is always late.
    CutOff,
}

/// The committed records of a topic's first partition.
pub(super) struct ReadLog {
    partition: PartitionId,
    has_open_transaction: bool,
    pub values: BTreeMap<i64, Bytes>,
    /// The last value of each key that is not deleted.
    latest: BTreeMap<Bytes, Bytes>,
}

fn copy_through_faults(world: &mut World) -> Result<(), Violation> {
    let mut sites = Sites::start(world, ottla_control_api::LINK_JOB_KIND)?;
    sites.link(EAST, WEST, false)?;
    let mut is_stopped = sites.write(EAST);
    for victim in [Some(0), Some(3), None] {
        sites.pass(6_000)?;
        let victim = victim.map_or_else(|| sites.worker(), Ok)?;
        sites.servers[victim].kill(true);
        sites.pass(1_000)?;
        sites.start_all()?;
        is_stopped.store(true, Ordering::SeqCst);
        is_stopped = sites.write(EAST);
    }
    sites.world.shared.network.cut(&sites.addresses(EAST), &sites.addresses(WEST));
    sites.pass(5_000)?;
    sites.world.shared.network.heal();
    for absence in [WorkerAbsence::Frozen, WorkerAbsence::CutOff, WorkerAbsence::CutOff] {
        sites.pass(8_000)?;
        sites.replace_worker(absence)?;
    }
    is_stopped.store(true, Ordering::SeqCst);
    sites.promote(WEST)?;
    sites.compare()
}

fn fail_over_and_back(world: &mut World) -> Result<(), Violation> {
    let mut sites = Sites::start(world, ottla_control_api::LINK_JOB_KIND)?;
    let is_stopped = sites.write(EAST);
    sites.link(EAST, WEST, false)?;
    let mut producers = SurvivingProducers::default();
    producers.add(&mut sites, EAST)?;
    producers.write(&mut sites, EAST[0], &[TOPIC])?;
    sites.pass(12_000)?;
    sites.world.shared.network.cut(&sites.addresses(EAST), &sites.addresses(WEST));
    sites.pass(3_000)?;
    is_stopped.store(true, Ordering::SeqCst);
    sites.fail_over(WEST)?;
    let before = sites.read(EAST, TOPIC)?;
    lock(&defects::FACTS).earlier_producers.extend(producers.sequences.keys());
    producers.add(&mut sites, WEST)?;
    let acknowledged = producers.write(&mut sites, WEST[1], &[TOPIC])?;
    let stored = sites.read(WEST, TOPIC)?.values;
    for record in acknowledged {
        if stored.get(&record.offset.0) != Some(&record.value) {
            return Err(format!("K2: this is acknowledged, and not there: {record:?}"));
        }
    }
    sites.world.shared.network.heal();
    let saved = sites.link(WEST, EAST, true)?.ok_or("K3: the reversal has saved nothing")?;
    sites.promote(EAST)?;
    let mut after = sites.read(EAST, TOPIC)?.values;
    after.extend(sites.read(EAST, &saved)?.values);
    match before.values.iter().find(|(offset, value)| after.get(offset) != Some(value)) {
        Some(lost) => Err(format!("K3: {lost:?} is lost")),
        None => sites.compare(),
    }
}

impl Sites<'_> {
    /// Creates the link. Returns the topic of the records that a reversal has saved.
    fn link(
        &mut self,
        source: [usize; 2],
        target: [usize; 2],
        reverse: bool,
    ) -> Result<Option<String>, Violation> {
        let settings = LinkSettings { topics: vec![TOPIC.to_owned()], ..self.settings(source) };
        let created = self.create_link(target, settings, reverse)?;
        let topics = created.map_err(|error| error.to_string())?.plan.topics;
        Ok(topics.into_iter().find_map(|topic| topic.saved_in))
    }

    /// The settings of a link for all topics of a site.
    fn settings(&self, source: [usize; 2]) -> LinkSettings {
        let source =
            self.addresses(source).iter().map(|address| format!("{address}:9092")).collect();
        LinkSettings { source, ..LinkSettings::default() }
    }

    fn create_link(
        &mut self,
        target: [usize; 2],
        settings: LinkSettings,
        reverse: bool,
    ) -> Result<Result<CreatedLink, LinkError>, Violation> {
        let definition =
            LinkDefinition { name: LINK.to_owned(), settings, client: BTreeMap::new() };
        let options = CreateLinkOptions { replace: false, reverse };
        let create = |service| async move {
            links(&service).create(&caller(&service), &definition, options).await
        };
        self.call(target[0], create)
    }

    fn fail_over(&mut self, site: [usize; 2]) -> Result<SwitchReport, Violation> {
        let failover =
            |service| async move { links(&service).fail_over(&caller(&service), LINK, &[]).await };
        self.call(site[0], failover)?.map_err(|error| error.to_string())
    }

    /// Starts a plain and a transactional producer at each broker. They end when the flag is set.
    pub(super) fn write(&self, site: [usize; 2]) -> Arc<AtomicBool> {
        let is_stopped = Arc::<AtomicBool>::default();
        for broker in site {
            for id in [None, Some(format!("writer-{broker}-{}", self.world.now_ms))] {
                let service = self.service(broker);
                let is_stopped = Arc::clone(&is_stopped);
                self.servers[broker].spawn(async move {
                    while Box::pin(produce(&service, id.as_deref(), &is_stopped)).await.is_err() {
                        delay(Duration::from_millis(200)).await;
                    }
                });
            }
        }
        is_stopped
    }

    /// The broker that runs the link.
    fn worker(&mut self) -> Result<usize, Violation> {
        let find = |sites: &Self| {
            let state = sites.servers[WEST[0] - 1].state()?.state();
            let job = state.leases().iter().map(|(job, _)| job).find(|job| job.is_stored())?;
            let holder = state.lease(job)?.holder.broker;
            WEST.into_iter().find(|broker| sites.servers[*broker].node_id() == holder)
        };
        self.until("no broker runs the link", |sites| find(sites).is_some())?;
        Ok(find(self).expect("it was just found"))
    }

    /// Gives the link to the other broker while its worker is away during an upload, for less than a session.
    fn replace_worker(&mut self, absence: WorkerAbsence) -> Result<(), Violation> {
        let worker = self.worker()?;
        self.servers[worker].store.forget_requests();
        // A link that has stopped uploads nothing, and fails its promotion.
        let end_ms = self.world.now_ms + 3_000;
        self.until("time stands", |sites| {
            sites.world.now_ms >= end_ms || !sites.servers[worker].store.puts().is_empty()
        })?;
        match absence {
            WorkerAbsence::Frozen => {
                self.servers[worker].frozen_until_ms = self.world.now_ms + 3_000
            }
            WorkerAbsence::CutOff => {
                let controller = self.servers[WEST[0] - 1].address();
                self.world.shared.network.cut(&[self.servers[worker].address()], &[controller]);
            }
        }
        let other = WEST[usize::from(worker == WEST[0])];
        for is_paused in [true, false] {
            let pause = |service| async move {
                links(&service).set_paused(&caller(&service), LINK, is_paused).await
            };
            drop(self.call(other, pause)?);
        }
        self.pass(3_000)?;
        self.world.shared.network.heal();
        Ok(())
    }

    fn promote(&mut self, site: [usize; 2]) -> Result<(), Violation> {
        let mut reason = String::new();
        for _ in 0..60 {
            let promote = |service| async move {
                links(&service).promote(&caller(&service), LINK, &[]).await
            };
            match self.call(site[0], promote)?.map(|report| report.waiting_for) {
                Ok(None) => return Ok(()),
                Ok(Some(waiting_for)) => reason = waiting_for,
                Err(error) => reason = error.message,
            }
            self.pass(2_000)?;
        }
        Err(format!("K1: the link is not promoted: {reason}"))
    }

    pub(super) fn read(&mut self, site: [usize; 2], topic: &str) -> Result<ReadLog, Violation> {
        // Transactions in flight end.
        self.pass(3_000)?;
        let log = self.read_now(site, topic)?;
        match log.has_open_transaction {
            true => Err(format!("K1: a transaction is open in {topic}")),
            false => Ok(log),
        }
    }

    fn read_now(&mut self, site: [usize; 2], topic: &str) -> Result<ReadLog, Violation> {
        let name = topic.to_owned();
        self.call(site[0], |service| read(service, name))?
            .map_err(|error| format!("K1: cannot read {topic}: {error}"))
    }

    fn compare(&mut self) -> Result<(), Violation> {
        let east = self.read(EAST, TOPIC)?.values;
        let west = self.read(WEST, TOPIC)?.values;
        match east == west {
            true if east.len() >= 20 => Ok(()),
            true => Err(format!("only {} records were written", east.len())),
            false => Err(format!(
                "K1: {} records in the east differ from {} in the west",
                east.len(),
                west.len()
            )),
        }
    }
}

pub(super) fn caller(service: &Service) -> Caller {
    service.local_caller(Principal::anonymous(), (Ipv4Addr::LOCALHOST, 1).into(), "sim")
}

fn links(service: &Service) -> Links {
    Links::new(service.clone(), LinkSecret::default())
}

/// Writes until the flag is set. Transactions have one to four batches, and a third of them abort.
async fn produce(
    service: &Service,
    id: Option<&str>,
    is_stopped: &AtomicBool,
) -> Result<(), ServiceError> {
    let options =
        RecordProducerOptions { transactional_id: id.map(Into::into), ..Default::default() };
    let mut producer = RecordProducer::start(service, caller(service), options).await?;
    let random = service.random();
    while !is_stopped.load(Ordering::SeqCst) {
        for _ in 0..=random.below(4) {
            let record =
                NewRecord { value: Some(random.u64().to_string().into()), ..NewRecord::default() };
            producer.send(TOPIC, vec![record]).await?.remove(0)?;
        }
        match id {
            Some(_) if random.chance(0.33) => producer.abort_transaction().await?,
            Some(_) => producer.commit_transaction().await?,
            None => {}
        }
    }
    Ok(())
}

async fn read(service: Service, topic: String) -> anyhow::Result<ReadLog> {
    let mirrors = service.mirrors(&caller(&service), AclOperation::Describe)?;
    let found = mirrors.topics().await?.into_iter().find(|known| known.name.as_str() == topic);
    let topic = found.ok_or_else(|| anyhow::anyhow!("it does not exist"))?;
    let partition = PartitionId { topic: topic.id, index: PartitionIndex(0) };
    let bounds = mirrors.positions(&[topic]).await?[&partition].bounds;
    let has_open_transaction = bounds.last_stable < bounds.high_watermark;
    let mut log = ReadLog {
        partition,
        has_open_transaction,
        values: BTreeMap::new(),
        latest: BTreeMap::new(),
    };
    let mut offset = bounds.log_start;
    while offset < bounds.last_stable {
        let fetched =
            mirrors.read(partition, offset, 1_000, IsolationLevel::ReadCommitted).await?.records;
        for batch in fetched.joined().iter() {
            let batch = batch?;
            let plain = PlainBatch::new(batch.bytes, &mut Scratch::default())?;
            for record in plain.records().flatten().filter(|_| batch.is_visible()) {
                log.values.insert(record.offset, plain.share(record.value.unwrap_or_default()));
                let Some(key) = record.key else { continue };
                match record.value {
                    Some(value) => log.latest.insert(plain.share(key), plain.share(value)),
                    None => log.latest.remove(key),
                };
            }
            offset.0 = batch.end();
        }
        delay(Duration::from_millis(1)).await;
    }
    Ok(log)
}
