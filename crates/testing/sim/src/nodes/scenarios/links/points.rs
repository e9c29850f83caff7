//! Writers of ordered appends move between the sites while brokers die and freeze. Each append has records in two topics.
//!
//! K8: after a failover at a consistent point, and after a promotion, each topic has every number up to its writer's position
//! exactly once, and no other.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::anyhow;
use ottla_appends::{
    OrderedAppend, PositionedRecord, SOURCE_KEY, ServiceSourcePort, SourcePosition, SourceWriter,
    read_summary,
};
use ottla_env::delay;
use ottla_service::Service;

use super::sites::{EAST, Sites, WEST};
use super::{WorkerAbsence, caller};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const TOPICS: [&str; 2] = ["debits", "credits"];
/// One for each broker of a site.
const WRITERS: [&str; 2] = ["first", "second"];

pub(super) fn fail_over_at_a_point(world: &mut World) -> Result<(), Violation> {
    let mut sites = Sites::start(world, ottla_control_api::LINK_JOB_KIND)?;
    let is_stopped = start_writers(&sites, EAST);
    sites.pass(2_000)?;
    let settings = sites.settings(EAST);
    sites.create_link(WEST, settings, false)?.map_err(|error| error.to_string())?;
    pass_some(&mut sites, 4_000)?;
    let worker = sites.worker()?;
    sites.servers[worker].kill(true);
    sites.start_all()?;
    pass_some(&mut sites, 6_000)?;
    sites.replace_worker(WorkerAbsence::Frozen)?;
    pass_some(&mut sites, 4_000)?;
    sites.world.shared.network.cut(&sites.addresses(EAST), &sites.addresses(WEST));
    sites.pass(2_000)?;
    is_stopped.store(true, Ordering::SeqCst);
    // The link gives up a point that is not complete after half a minute.
    let wait_ms = if sites.world.random.chance(0.5) { 35_000 } else { 0 };
    sites.pass(wait_ms)?;
    let report = sites.fail_over(WEST)?.may_be_missing;
    if !report.iter().any(|line| line.contains("consistent point")) {
        return Err(format!("K8: a link that keeps up has no consistent point: {report:?}"));
    }
    check(&mut sites, WEST)?;

    let is_stopped = start_writers(&sites, WEST);
    sites.world.shared.network.heal();
    let settings = sites.settings(WEST);
    sites.create_link(EAST, settings, true)?.map_err(|error| error.to_string())?;
    pass_some(&mut sites, 3_000)?;
    is_stopped.store(true, Ordering::SeqCst);
    sites.promote(EAST)?;
    check(&mut sites, EAST)?;
    let is_stopped = start_writers(&sites, EAST);
    sites.pass(3_000)?;
    is_stopped.store(true, Ordering::SeqCst);
    sites.pass(3_000)?;
    check(&mut sites, EAST)
}

/// Passes a time, and a random part of the interval of points.
fn pass_some(sites: &mut Sites<'_>, ms: u64) -> Result<(), Violation> {
    let further_ms = sites.world.random.below(2_000);
    sites.pass(ms + further_ms)
}

/// They end when the flag is set.
fn start_writers(sites: &Sites<'_>, site: [usize; 2]) -> Arc<AtomicBool> {
    let is_stopped = Arc::<AtomicBool>::default();
    for (broker, name) in site.into_iter().zip(WRITERS) {
        let service = sites.service(broker);
        let is_stopped = Arc::clone(&is_stopped);
        sites.servers[broker].spawn(async move {
            while Box::pin(write(&service, name, &is_stopped)).await.is_err() {
                delay(Duration::from_millis(200)).await;
            }
        });
    }
    is_stopped
}

/// Continues behind the stored position.
async fn write(service: &Service, name: &str, is_stopped: &AtomicBool) -> anyhow::Result<()> {
    let caller = &caller(service);
    let channel = Arc::new(service.open_channel(caller));
    let port = ServiceSourcePort { service, caller, channel, name };
    let surroundings = port.surroundings();
    let opened = Box::pin(SourceWriter::open(port, surroundings)).await;
    let mut writer = opened.map_err(|error| anyhow!("{error:?}"))?;
    while !is_stopped.load(Ordering::SeqCst) {
        let last = writer.position().and_then(SourcePosition::as_number).unwrap_or(0);
        let positions = [last + 1, last + 2].map(SourcePosition::number);
        let value = format!("{name} {}", last / 2);
        let records = positions.iter().zip(TOPICS).map(|(position, topic)| PositionedRecord {
            position,
            topic,
            key: None,
            value: Some(value.as_bytes()),
            headers: &[],
            timestamp: None,
            partition: Some(0),
        });
        let records: Vec<_> = records.collect();
        let append = OrderedAppend { records: &records, ..OrderedAppend::default() };
        Box::pin(writer.append(append)).await.map_err(|error| anyhow!("{error:?}"))?;
    }
    Ok(())
}

/// The number of appends that the position of a writer stands for.
async fn appends_of(service: Service, name: &'static str) -> anyhow::Result<u64> {
    let owned = service.read_owned(&caller(&service), name, SOURCE_KEY).await?;
    let summary = read_summary(name, &owned).map_err(|refusal| anyhow!("{refusal:?}"))?;
    let position = summary.and_then(|summary| summary.position?.as_number());
    Ok(position.ok_or_else(|| anyhow!("it has no position"))? / 2)
}

fn check(sites: &mut Sites<'_>, site: [usize; 2]) -> Result<(), Violation> {
    for name in WRITERS {
        let appends = sites.call(site[0], |service| appends_of(service, name))?;
        let appends = appends.map_err(|error| format!("K8: {name}: {error}"))?;
        let wanted: Vec<String> = (0..appends).map(|number| format!("{name} {number}")).collect();
        for topic in TOPICS {
            let values = sites.read_now(site, topic)?.values.into_values();
            let own: Vec<_> = values.filter(|value| value.starts_with(name.as_bytes())).collect();
            if own != wanted {
                let count = own.len();
                return Err(format!(
                    "K8: {name} is behind {appends} appends, and {topic} has {count}"
                ));
            }
        }
    }
    Ok(())
}
