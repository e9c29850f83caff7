//! All brokers append the same numbers for one source, through kills and a restore.
//!
//! A1: the committed records are the numbers up to the source's position, each once and in order.
//! A2: no acknowledged position is lost while a controller keeps its disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ottla_appends::{
    OrderedAppend, PositionedRecord, ServiceSourcePort, SourcePosition, SourceWriter,
};
use ottla_control_api::{AppliedCommand, CallError, ControlPlane};
use ottla_env::delay;
use ottla_format::command::{ChangeOwned, CommandBody, CommandReply, EndTransaction};
use ottla_service::Service;
use ottla_service::records::{GroupConsumer, GroupConsumerOptions};
use ottla_storage::read::IsolationLevel;
use tokio::sync::oneshot;

use super::links::caller;
use super::schemas::slow_archive;
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const SOURCE: &str = "counter";
const TOPIC: &str = "counted";

/// The new records of an append. It also repeats the last stored one.
const STEP: u64 = 5;

/// The appends between two faults.
const APPENDS: u64 = 6;

/// The pause of a writer between its appends.
const WRITER_PAUSE: Duration = Duration::from_millis(50);

/// The time between the two halves of a commit with the planted defect.
const SPLIT_PAUSE: Duration = Duration::from_millis(300);

/// The wait for a record that is due. It covers the joining of a group.
const READ_WAIT: Duration = Duration::from_secs(20);

/// The wait for a record beyond the position.
const SURPLUS_WAIT: Duration = Duration::from_secs(2);

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "rival_appends",
        layout: || small_cluster(3, ClientSet::Producers),
        run: World::append_through_kills,
        defect: Some((RuleDefect::PositionStoredApart, "A1")),
    },
    Scenario {
        name: "appends_through_a_restore",
        layout: slow_archive,
        run: World::append_through_restore,
        defect: None,
    },
];

/// The state that the writers of all brokers share.
#[derive(Default)]
struct AppendProgress {
    /// The highest position that a writer has received.
    acknowledged: AtomicU64,
    is_stopped: AtomicBool,
}

/// Reads the position, and appends the next numbers. Returns the new position; `None` after a failure.
async fn append_next(service: &Service) -> Option<u64> {
    let caller = caller(service);
    let channel = Arc::new(service.open_channel(&caller));
    let port = ServiceSourcePort { service, caller: &caller, channel, name: SOURCE };
    let surroundings = port.surroundings();
    let mut writer = SourceWriter::resume(port, surroundings, 0);
    let stored = writer.append(OrderedAppend::default()).await.ok()?.position;
    let stored = stored.and_then(|position| position.as_number()).unwrap_or(0);
    let positions: Vec<_> = (stored.max(1)..=stored + STEP).map(SourcePosition::number).collect();
    let records: Vec<_> = positions.iter().map(record_at).collect();
    let append = OrderedAppend { records: &records, ..OrderedAppend::default() };
    writer.append(append).await.ok()?.position?.as_number()
}

fn record_at(position: &SourcePosition) -> PositionedRecord<'_> {
    PositionedRecord {
        position,
        topic: TOPIC,
        key: None,
        value: Some(position.as_bytes()),
        headers: &[],
        timestamp: None,
        partition: Some(0),
    }
}

async fn keep_appending(service: Service, progress: Arc<AppendProgress>) {
    while !progress.is_stopped.load(Ordering::SeqCst) {
        if let Some(position) = append_next(&service).await {
            progress.acknowledged.fetch_max(position, Ordering::SeqCst);
        }
        delay(WRITER_PAUSE).await;
    }
}

/// Opens the source, which fences all writers, and compares its position with the records.
async fn audit(service: Service, acknowledged: u64) -> Result<(), Violation> {
    let caller = caller(&service);
    let channel = Arc::new(service.open_channel(&caller));
    let port = ServiceSourcePort { service: &service, caller: &caller, channel, name: SOURCE };
    let surroundings = port.surroundings();
    let opened = SourceWriter::open(port, surroundings).await;
    let opened = opened.map_err(|error| format!("the source does not open: {error:?}"))?;
    let position = opened.position().and_then(SourcePosition::as_number).unwrap_or(0);
    if position < acknowledged {
        return Err(format!("A2: the position is {position}, but {acknowledged} was acknowledged"));
    }
    let isolation = IsolationLevel::ReadCommitted;
    let options = GroupConsumerOptions { isolation, ..GroupConsumerOptions::default() };
    let mut consumer = GroupConsumer::new(&service, caller.clone(), "auditor", &[TOPIC], options);
    let mut numbers = Vec::new();
    loop {
        let wait = if (numbers.len() as u64) < position { READ_WAIT } else { SURPLUS_WAIT };
        let records = consumer.poll(wait).await;
        let records = records.map_err(|error| format!("the records are not read: {error}"))?;
        if records.is_empty() {
            break;
        }
        let values = records.iter().filter_map(|record| record.value.as_deref());
        numbers.extend(values.filter_map(|value| value.try_into().ok().map(u64::from_be_bytes)));
    }
    match numbers.iter().copied().eq(1..=position) {
        true => Ok(()),
        false => Err(format!("A1: the position is {position}, and the records are {numbers:?}")),
    }
}

/// The planted defect: one command stores the position, and a later one commits the records.
pub(super) async fn commit_apart(
    control: Arc<dyn ControlPlane>,
    change: ChangeOwned,
) -> Result<AppliedCommand, CallError> {
    let alone = ChangeOwned { producer: None, ..change.clone() };
    let mut stored = control.propose(CommandBody::ChangeOwned(alone)).await?;
    let Some(producer) = change.producer else { return Ok(stored) };
    let seen = stored.index;
    let CommandReply::OwnedChanged(Ok(receipt)) = &mut stored.reply else { return Ok(stored) };
    delay(SPLIT_PAUSE).await;
    let end = EndTransaction { id: change.id, seen, producer, commits: true, bumps_epoch: true };
    receipt.producer = match control.propose(CommandBody::EndTransaction(end)).await?.reply {
        CommandReply::TransactionChanged(Ok(next)) => Some(next),
        _ => Some(producer),
    };
    Ok(stored)
}

impl World {
    fn append_through_kills(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let mut acknowledged = 0;
        for fault in [Self::kill_leader, Self::kill_broker, Self::lose_power] {
            let progress = self.append_everywhere(acknowledged)?;
            fault(self);
            self.until_nodes_run()?;
            progress.is_stopped.store(true, Ordering::SeqCst);
            acknowledged = progress.acknowledged.load(Ordering::SeqCst);
        }
        let progress = self.append_everywhere(acknowledged)?;
        self.audit_source(&progress)
    }

    /// The restore takes positions back, with their records.
    fn append_through_restore(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let before = self.append_everywhere(0)?.acknowledged.load(Ordering::SeqCst);
        self.lose_all_disks();
        self.until_restored()?;
        let progress = self.append_everywhere(before)?;
        self.audit_source(&progress)
    }

    /// Starts a writer at each broker, and runs until they are some appends beyond a position.
    fn append_everywhere(&mut self, position: u64) -> Result<Arc<AppendProgress>, Violation> {
        let progress = Arc::new(AppendProgress::default());
        for at in 0..self.servers.len() {
            if let Some(service) = self.service_at(at) {
                self.servers[at].spawn(keep_appending(service, Arc::clone(&progress)));
            }
        }
        self.within(RETURN_MS_MAX, "the source does not advance", |_| {
            progress.acknowledged.load(Ordering::SeqCst) >= position + APPENDS * STEP
        })?;
        Ok(progress)
    }

    fn service_at(&self, at: usize) -> Option<Service> {
        self.servers[at].node()?.service().cloned()
    }

    fn audit_source(&mut self, progress: &AppendProgress) -> Result<(), Violation> {
        progress.is_stopped.store(true, Ordering::SeqCst);
        let acknowledged = progress.acknowledged.load(Ordering::SeqCst);
        let at = self.layout.first_broker();
        let service = self.service_at(at).ok_or("the broker does not run")?;
        let (result, mut received) = oneshot::channel();
        self.servers[at]
            .spawn(async move { drop(result.send(audit(service, acknowledged).await)) });
        self.within(2 * RETURN_MS_MAX, "the source is not audited", |_| !received.is_empty())?;
        received.try_recv().map_err(|error| error.to_string())?
    }
}
