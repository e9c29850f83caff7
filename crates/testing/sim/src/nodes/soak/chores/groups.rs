//! The chores of consumer, share and Streams groups. Each uses a group that lasts, and a new one that expires or is deleted.
//! In every second hour the member of the new one disappears without a word.

use std::time::Duration;

use anyhow::Context as _;
use ottla_env::delay;
use ottla_groups::streams::topology::{InternalTopic, StreamsTopology, Subtopology};
use ottla_groups::streams::{ProcessChanges, StreamsHeartbeat, StreamsLeave};
use ottla_groups::{ConsumerEpoch, ConsumerLeave, GroupError};
use ottla_model::ClientName;
use ottla_service::records::{AcknowledgeType, ShareConsumer};
use ottla_service::{ResourceKind, ServiceError, ServiceErrorKind};

use super::shift::{ChoreShift, POLL_WAIT, has_value, poll_until, promise};

pub const LASTING_CONSUMER_GROUP: &str = "consumers";
pub const LASTING_SHARE_GROUP: &str = "workers";
pub const LASTING_STREAMS_GROUP: &str = "streams";

const READ_TOPIC: &str = "read";
const QUEUE: &str = "queue";

/// A config that each new consumer group gets.
const SESSION_CONFIG: &str = "consumer.session.timeout.ms";

/// The lock of a record counts replicated time, so the default would leave one second.
const LOCK: (&str, &str) = ("share.record.lock.duration.ms", "60000");

const HEARTBEAT_PAUSE: Duration = Duration::from_secs(2);

/// The names among which one has its coordinator at a given broker.
const NAMES_TRIED: u32 = 100;

pub async fn set_up(shift: &ChoreShift) -> anyhow::Result<()> {
    shift.create_topic(READ_TOPIC, 2, &[]).await?;
    shift.create_topic(QUEUE, 1, &[]).await?;
    for (name, value) in [LOCK, ("share.auto.offset.reset", "earliest")] {
        shift.configure(ResourceKind::GROUP, LASTING_SHARE_GROUP, name, Some(value)).await?;
    }
    Ok(())
}

fn says_farewell(shift: &ChoreShift) -> bool {
    shift.hour.is_multiple_of(2)
}

/// The new group reads all records that the topic retains.
pub async fn consume(shift: ChoreShift) -> anyhow::Result<()> {
    let group = shift.name("consumers");
    shift.write(READ_TOPIC, &group).await?;
    shift.read(LASTING_CONSUMER_GROUP, READ_TOPIC, &group).await?;
    shift.configure(ResourceKind::GROUP, &group, SESSION_CONFIG, Some("50000")).await?;
    let mut consumer = shift.consumer(&group, READ_TOPIC);
    poll_until(&mut consumer, &group).await?;
    Box::pin(consumer.commit()).await?;
    if says_farewell(&shift) {
        Box::pin(consumer.close()).await?;
    }
    Ok(())
}

/// Kafka keeps the configs of a group that has expired.
pub async fn delete_config(shift: ChoreShift) -> anyhow::Result<()> {
    let group = shift.name("consumers");
    Ok(shift.configure(ResourceKind::GROUP, &group, SESSION_CONFIG, None).await?)
}

pub async fn share(shift: ChoreShift) -> anyhow::Result<()> {
    let value = shift.name("workers");
    let join = |group| ShareConsumer::new(&shift.service, shift.caller.clone(), group, &[QUEUE]);
    let mut brief = join(&value);
    // A new group begins at the end of the topic.
    Box::pin(brief.poll(1, HEARTBEAT_PAUSE)).await?;
    shift.write(QUEUE, &value).await?;
    // Its member keeps the record until the lock ends.
    Box::pin(brief.poll(1, POLL_WAIT)).await?;
    if says_farewell(&shift) {
        Box::pin(brief.close()).await?;
    }
    let mut lasting = join(LASTING_SHARE_GROUP);
    release_and_accept(&mut lasting, &value).await?;
    Ok(Box::pin(lasting.close()).await?)
}

/// As in Kafka, a share group never expires. The member of the hour before has surely lost its session.
pub async fn delete_share_group(shift: ChoreShift) -> anyhow::Result<()> {
    let Some(hour) = shift.hour.checked_sub(1) else { return Ok(()) };
    let group = ChoreShift { hour, ..shift.clone() }.name("workers");
    let deletion = shift.service.groups(&shift.caller).delete_groups(vec![group.as_str().into()]);
    match Box::pin(deletion).await.remove(0) {
        Ok(()) | Err(ServiceErrorKind::Group(GroupError::GroupNotFound)) => Ok(()),
        Err(kind) => Err(ServiceError::from(kind).into()),
    }
}

/// Releases each record once, and then accepts it. I-SHARE: the delivery count of a released record rises.
async fn release_and_accept(consumer: &mut ShareConsumer, value: &str) -> anyhow::Result<()> {
    let mut released = None;
    loop {
        for shared in Box::pin(consumer.poll(1, POLL_WAIT)).await? {
            let is_first = shared.delivery_count == 1;
            promise(!is_first || released != Some(shared.record.offset), || {
                format!("I-SHARE: {:?} has a first delivery again", shared.record)
            })?;
            let verdict = if is_first { AcknowledgeType::Release } else { AcknowledgeType::Accept };
            Box::pin(consumer.acknowledge(&[(&shared, verdict)])).await?;
            released = Some(shared.record.offset);
            if !is_first && has_value(&shared.record, value) {
                return Ok(());
            }
        }
    }
}

/// The service forwards no heartbeat of Streams, so a chore uses the groups that its own broker coordinates.
pub async fn stream(shift: ChoreShift) -> anyhow::Result<()> {
    let is_local = |group: &str| {
        let groups = shift.service.groups(&shift.caller);
        let coordinators = groups.real_coordinators();
        let coordinator = groups.route_to(&coordinators, &ClientName::from(group));
        coordinator.is_some_and(|broker| broker.author.broker == shift.service.options().node_id)
    };
    let mut names = (0..NAMES_TRIED).map(|number| shift.name(&format!("streams-{number:02}")));
    let group = names.find(|name| is_local(name)).context("the broker coordinates no group")?;
    let changelog = InternalTopic { name: shift.name("changelog").into(), ..Default::default() };
    until_tasks_are_assigned(&shift, &group, vec![changelog]).await?;
    if says_farewell(&shift) {
        leave_streams(&shift, &group).await?;
    }
    if is_local(LASTING_STREAMS_GROUP) {
        until_tasks_are_assigned(&shift, LASTING_STREAMS_GROUP, Vec::new()).await?;
        leave_streams(&shift, LASTING_STREAMS_GROUP).await?;
    }
    Ok(())
}

async fn until_tasks_are_assigned(
    shift: &ChoreShift,
    group: &str,
    changelog_topics: Vec<InternalTopic>,
) -> Result<(), ServiceError> {
    let subtopology = Subtopology {
        id: "0".into(),
        source_topics: vec![READ_TOPIC.into()],
        changelog_topics,
        ..Subtopology::default()
    };
    let topology = StreamsTopology { epoch: 0, subtopologies: vec![subtopology] };
    let mut epoch = 0;
    loop {
        let joins = epoch == 0;
        let heartbeat = StreamsHeartbeat {
            member: ConsumerEpoch { member_id: shift.name("member").into(), epoch },
            instance_id: None,
            client_id: shift.name("client").into(),
            client_host: "/simulated".into(),
            client: shift.caller.key(),
            version: 1,
            rebalance_timeout_ms: joins.then_some(30_000),
            topology: joins.then(|| topology.clone()),
            process: ProcessChanges {
                id: joins.then(|| shift.name("process").into()),
                ..ProcessChanges::default()
            },
            owned: joins.then(Default::default),
            task_offsets: None,
            task_end_offsets: None,
            endpoints_epoch: 0,
            requests_shutdown: false,
        };
        let groups = shift.service.groups(&shift.caller);
        let (progress, _) = Box::pin(groups.streams_heartbeat(group.into(), heartbeat)).await?;
        if progress.assigned.is_some_and(|roles| !roles.active.is_empty()) {
            return Ok(());
        }
        epoch = progress.epoch;
        delay(HEARTBEAT_PAUSE).await;
    }
}

async fn leave_streams(shift: &ChoreShift, group: &str) -> Result<(), ServiceError> {
    let member_id = shift.name("member").into();
    let member = ConsumerLeave { member_id, instance_id: None, returns: false };
    let leave = StreamsLeave { member, requests_shutdown: false };
    Box::pin(shift.service.groups(&shift.caller).streams_leave(group.into(), leave)).await
}

pub async fn delete_changelog(shift: ChoreShift) -> anyhow::Result<()> {
    Ok(shift.delete_topic(&shift.name("changelog")).await?)
}
