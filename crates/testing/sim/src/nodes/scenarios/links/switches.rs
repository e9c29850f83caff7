//! Clients go from the east to the west in a failover, and return after a reversal and a promotion.
//!
//! | Promise | Holds after each switch |
//! | --- | --- |
//! | K4 | No producer id is issued twice. Every idempotent producer continues with its sequences, and its records are at their offsets |
//! | K5 | The sites have the same value for each key, although the east has compacted keys that only it had overwritten |
//! | K6 | An exactly-once application has an offset, and a committed output for each input before it. This also holds while the reversed link catches up |
//! | K7 | A second reversal at the live site fails, and changes nothing |
//!
//! The input is copied completely before the failover. So its reversal moves no records, and leaves the topic's id.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_format::command::CopiedGroup;
use ottla_links::LinkSettings;
use ottla_model::{AclOperation, Offset};
use ottla_service::records::NewRecord;
use ottla_service::{NewTopic, Service, TopicChangeOptions};

use super::clients::{
    AcknowledgedRecord, Application, INPUT, INPUTS_PER_TRANSACTION, OUTPUT, OUTPUT_BYTES,
    OutgoingBatch, SurvivingProducers, committed_offset, output_key,
};
use super::defects::FACTS;
use super::sites::{EAST, Sites, WEST};
use super::{TOPIC, caller};
use crate::nodes::lock;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The compacted topic.
const PRICES: &str = "prices";
/// The first application has offsets before the link lags, and the second does not.
const APPLICATIONS: [&str; 2] = ["early", "late"];
/// The records of the input that are there from the start.
const INPUTS: usize = 40;
/// The offset of the applications at the east when the sites are cut apart.
const OFFSET_AT_CUT: Offset = Offset(24);
/// The link copies one transaction in a second.
const RATE: u64 = OUTPUT_BYTES as u64 * INPUTS_PER_TRANSACTION as u64;
/// The seconds in which a link or a key compaction must have done its work.
const WAIT_SECONDS_MAX: u32 = 60;

struct SwitchRun<'a> {
    sites: Sites<'a>,
    producers: SurvivingProducers,
    /// All records of those producers.
    acknowledged: Vec<AcknowledgedRecord>,
    /// The topic with the records that the reversal has moved, by their earlier topic.
    saved_in: BTreeMap<String, String>,
}

pub(super) fn switch_with_clients(world: &mut World) -> Result<(), Violation> {
    let mut run = SwitchRun {
        sites: Sites::start(world, ottla_control_api::LINK_JOB_KIND)?,
        producers: SurvivingProducers::default(),
        acknowledged: Vec::new(),
        saved_in: BTreeMap::new(),
    };
    run.create_topics()?;
    run.copy_to_west()?;
    run.diverge()?;
    run.fail_over()?;
    run.fail_back()?;
    run.repeat_reversal()?;
    run.check_acknowledged(EAST)
}

impl SwitchRun<'_> {
    fn create_topics(&mut self) -> Result<(), Violation> {
        // Without a short retention, key compaction joins all extents, and any reversal copies that one again.
        let compaction = [
            ("cleanup.policy", Some("compact,delete")),
            ("retention.ms", Some("3600000")),
            ("segment.ms", Some("1000")),
            ("max.compaction.lag.ms", Some("1000")),
        ];
        let topics = [TOPIC, INPUT, OUTPUT, PRICES].map(|name| NewTopic {
            name,
            partitions: Some(1),
            replication_factor: None,
            assignments: Vec::new(),
            configs: if name == PRICES { compaction.to_vec() } else { Vec::new() },
        });
        let topics = Vec::from(topics);
        let create = |service: Service| async move {
            service.create_topics(&caller(&service), topics, TopicChangeOptions::default()).await
        };
        for (_, created) in self.sites.call(EAST[0], create)? {
            created.map_err(|error| error.to_string())?;
        }
        self.send(EAST, OutgoingBatch::plain(INPUT, vec![NewRecord::default(); INPUTS]))
    }

    /// Ends when the west has all records and offsets.
    fn copy_to_west(&mut self) -> Result<(), Violation> {
        // The brokers of the west have a block of ids from before the link.
        SurvivingProducers::default().add(&mut self.sites, WEST)?;
        self.producers.add(&mut self.sites, EAST)?;
        self.set_prices(EAST, &["a", "b", "c", "d"], Some("copied"))?;
        let settings = self.settings(EAST);
        self.sites.create_link(WEST, settings, false)?.map_err(|error| error.to_string())?;
        self.producers.add(&mut self.sites, EAST)?;
        self.produce(EAST[0], &[TOPIC, INPUT])?;
        // The first prices are in an extent of their own, which ends before the common end.
        self.sites.pass(2_000)?;
        self.set_prices(EAST, &["e", "f"], Some("copied"))?;
        let end = Offset(INPUTS_PER_TRANSACTION);
        self.process(EAST, &[(APPLICATIONS[0], end)])?;
        self.wait("K6: the offset does not follow", |run| {
            Ok(run.offset(WEST, APPLICATIONS[0])? == Some(end))
        })
    }

    /// The link lags and is then cut, while the east goes on.
    fn diverge(&mut self) -> Result<(), Violation> {
        self.process(EAST, &APPLICATIONS.map(|name| (name, OFFSET_AT_CUT)))?;
        self.wait("K6: a group gets no offset while the link lags", |run| {
            Ok(run.offset(WEST, APPLICATIONS[1])?.is_some())
        })?;
        let network = &self.sites.world.shared.network;
        network.cut(&self.sites.addresses(EAST), &self.sites.addresses(WEST));
        self.produce(EAST[1], &[TOPIC])?;
        self.set_prices(EAST, &["a", "b", "e", "g"], Some("only in the east"))?;
        self.set_prices(EAST, &["c"], None)?;
        let crash = |service| Application::crash(service, APPLICATIONS[0]);
        self.sites.call(EAST[0], crash)?.map_err(|error| error.to_string())?;
        self.wait("the east does not compact its keys", |run| {
            let values = run.sites.read_now(EAST, PRICES)?.values;
            Ok(values.values().filter(|value| **value == "copied").count() == ["d", "f"].len())
        })
    }

    fn fail_over(&mut self) -> Result<(), Violation> {
        self.note_east_offsets(WEST)?;
        self.sites.fail_over(WEST)?;
        self.note_producers();
        let prices = self.sites.read_now(WEST, PRICES)?.values;
        lock(&FACTS).compacted_end = Offset(prices.keys().last().map_or(0, |last| last + 1));
        let offsets = self.check_offsets(WEST)?;
        // The offsets that the east still has must be too high at the failback, too.
        let outputs = self.sites.read_now(WEST, OUTPUT)?.latest;
        let last = OFFSET_AT_CUT.0 - INPUTS_PER_TRANSACTION - 1;
        if APPLICATIONS.iter().all(|name| outputs.contains_key(&output_key(name, last))) {
            return Err("the link has not lagged".to_owned());
        }
        self.producers.add(&mut self.sites, WEST)?;
        self.produce(WEST[0], &[TOPIC, INPUT])?;
        self.set_prices(WEST, &["b", "h"], Some("new in the west"))?;
        self.continue_from(WEST, offsets)
    }

    fn fail_back(&mut self) -> Result<(), Violation> {
        self.sites.world.shared.network.heal();
        self.produce(WEST[1], &[TOPIC, INPUT])?;
        self.note_east_offsets(EAST)?;
        lock(&FACTS).is_failback = true;
        let settings = self.settings(WEST);
        let created = self.sites.create_link(EAST, settings, true)?;
        let topics = created.map_err(|error| error.to_string())?.plan.topics;
        self.saved_in =
            topics.into_iter().filter_map(|topic| Some((topic.name, topic.saved_in?))).collect();
        // A failover could come at any moment while the reversed link catches up.
        for _ in 0..12 {
            self.check_offsets(EAST)?;
            self.sites.pass(500)?;
        }
        self.sites.promote(EAST)?;
        self.note_producers();
        let east = self.sites.read_now(EAST, PRICES)?.latest;
        let west = self.sites.read_now(WEST, PRICES)?.latest;
        if east != west {
            return Err(format!("K5: the east has {east:?}, and the west has {west:?}"));
        }
        let offsets = self.check_offsets(EAST)?;
        let wanted = self.check_offsets(WEST)?;
        if offsets != wanted {
            return Err(format!("K6: the east has {offsets:?}, and the west has {wanted:?}"));
        }
        self.producers.add(&mut self.sites, EAST)?;
        self.produce(EAST[0], &[TOPIC, INPUT])?;
        self.continue_from(EAST, offsets)
    }

    fn repeat_reversal(&mut self) -> Result<(), Violation> {
        let before = self.describe(EAST)?;
        let settings = self.settings(WEST);
        let repeated = self.sites.create_link(EAST, settings, true)?;
        let after = self.describe(EAST)?;
        if let Some(change) = after.iter().find(|line| !before.contains(line)) {
            return Err(format!("K7: a second reversal has this effect: {change}"));
        }
        if repeated.is_ok() || before != after {
            return Err(format!(
                "K7: a second reversal returns {repeated:?}, and leaves {after:?}"
            ));
        }
        self.produce(EAST[1], &[TOPIC, INPUT])
    }

    fn settings(&self, source: [usize; 2]) -> LinkSettings {
        LinkSettings { rate: Some(RATE), ..self.sites.settings(source) }
    }

    fn note_producers(&self) {
        lock(&FACTS).earlier_producers.extend(self.producers.sequences.keys());
    }

    fn note_east_offsets(&mut self, site: [usize; 2]) -> Result<(), Violation> {
        let input = self.sites.read_now(site, INPUT)?.partition;
        let groups = APPLICATIONS.map(|name| CopiedGroup {
            group: name.into(),
            offsets: BTreeMap::from([(input, (OFFSET_AT_CUT, "".into()))]),
        });
        lock(&FACTS).east_offsets = groups.into();
        Ok(())
    }

    /// One line for each topic, partition and link of a site.
    fn describe(&mut self, site: [usize; 2]) -> Result<Vec<String>, Violation> {
        self.sites.call(site[0], describe)?.map_err(|error| error.to_string())
    }

    fn wait(
        &mut self,
        missing: &str,
        is_done: impl Fn(&mut Self) -> Result<bool, Violation>,
    ) -> Result<(), Violation> {
        for _ in 0..WAIT_SECONDS_MAX {
            if is_done(self)? {
                return Ok(());
            }
            self.sites.pass(1_000)?;
        }
        Err(missing.to_owned())
    }

    fn send(&mut self, site: [usize; 2], batch: OutgoingBatch) -> Result<(), Violation> {
        let delivered = self.sites.call(site[0], |service| batch.deliver(service))?;
        delivered.map(drop).map_err(|error| error.to_string())
    }

    fn set_prices(
        &mut self,
        site: [usize; 2],
        keys: &[&'static str],
        value: Option<&'static str>,
    ) -> Result<(), Violation> {
        let records = keys.iter().map(|key| NewRecord {
            key: Some(Bytes::from(*key)),
            value: value.map(Bytes::from),
            ..NewRecord::default()
        });
        self.send(site, OutgoingBatch::plain(PRICES, records.collect()))
    }

    fn produce(&mut self, broker: usize, topics: &[&'static str]) -> Result<(), Violation> {
        self.acknowledged.extend(self.producers.write(&mut self.sites, broker, topics)?);
        Ok(())
    }

    /// Each acknowledged record is at its offset, in its topic or among the records that the reversal has moved.
    fn check_acknowledged(&mut self, site: [usize; 2]) -> Result<(), Violation> {
        for topic in [TOPIC, INPUT] {
            let mut logs = vec![self.sites.read_now(site, topic)?.values];
            if let Some(saved) = self.saved_in.get(topic) {
                logs.push(self.sites.read_now(site, saved)?.values);
            }
            for record in self.acknowledged.iter().filter(|record| record.topic == topic) {
                if !logs.iter().any(|log| log.get(&record.offset.0) == Some(&record.value)) {
                    return Err(format!("K4: this is acknowledged, and not there: {record:?}"));
                }
            }
        }
        Ok(())
    }

    /// Runs applications side by side, each up to its offset.
    fn process(
        &mut self,
        site: [usize; 2],
        ends: &[(&'static str, Offset)],
    ) -> Result<(), Violation> {
        let process = |service: Service| {
            let runs: Vec<_> = ends
                .iter()
                .map(|(name, end)| Application::run(service.clone(), name, *end))
                .collect();
            join_all(runs)
        };
        for result in self.sites.call(site[0], process)? {
            result.map_err(|error| format!("K6: an application does not continue: {error}"))?;
        }
        Ok(())
    }

    /// Each application commits one more transaction.
    fn continue_from(
        &mut self,
        site: [usize; 2],
        mut offsets: Vec<(&'static str, Offset)>,
    ) -> Result<(), Violation> {
        offsets.iter_mut().for_each(|(_, offset)| *offset = offset.plus(INPUTS_PER_TRANSACTION));
        self.process(site, &offsets)?;
        self.check_offsets(site).map(drop)
    }

    fn offset(
        &mut self,
        site: [usize; 2],
        application: &'static str,
    ) -> Result<Option<Offset>, Violation> {
        let found = self.sites.call(site[0], |service| committed_offset(service, application))?;
        found.map_err(|error| format!("cannot read the offset of {application}: {error}"))
    }

    /// Returns the offset of each application. One without an offset would begin at the end of its input.
    fn check_offsets(
        &mut self,
        site: [usize; 2],
    ) -> Result<Vec<(&'static str, Offset)>, Violation> {
        let mut offsets = Vec::new();
        for name in APPLICATIONS {
            let offset = self.offset(site, name)?.ok_or(format!("K6: {name} has no offset"))?;
            offsets.push((name, offset));
        }
        // After the offsets, because a link may be at work.
        let outputs = self.sites.read_now(site, OUTPUT)?.latest;
        for (name, offset) in &offsets {
            let mut inputs = 0..offset.0;
            if let Some(input) = inputs.find(|at| !outputs.contains_key(&output_key(name, *at))) {
                return Err(format!("K6: {name} is at {offset} without an output for {input}"));
            }
        }
        Ok(offsets)
    }
}

async fn describe(service: Service) -> anyhow::Result<Vec<String>> {
    let mirrors = service.mirrors(&caller(&service), AclOperation::Describe)?;
    let topics = mirrors.topics().await?;
    let mut lines = Vec::new();
    for topic in &topics {
        lines.push(format!("topic {} is {:?} with {:?}", topic.name, topic.id, topic.configs));
    }
    for (partition, position) in mirrors.positions(&topics).await? {
        lines.push(format!("{partition:?} ends at {}", position.bounds.high_watermark));
    }
    for (job, status) in mirrors.links(None).await? {
        lines.push(format!("the link {job:?} is paused: {}", status.entry.is_paused));
    }
    Ok(lines)
}
