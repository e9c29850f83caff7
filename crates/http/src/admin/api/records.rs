//! Reads of records.
//!
//! A request does a bounded amount of work within its user's quota, and returns a cursor. The node keeps nothing between requests: a client
//! continues a search, or follows a topic, by sending the cursor again. Partitions take turns in the cursor's order.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use ottla_control_api::PartitionBounds;
use ottla_model::{AclOperation, ResourceType};
use ottla_service::{
    Caller, FetchOptions, FetchOutcome, FetchedRecords, IsolationLevel, Service,
    ServiceErrorKind as Kind, TopicKey, WantedPartition,
};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::Instant;

use super::list::UpTo;
use super::position::{SeekKind, seek};
use super::record_page::{RecordPage, RecordScan, ScannedPartition};
use super::{ApiCall, ApiError, ApiResult};

/// The partitions of a cursor, which has to fit into a URL.
const CURSOR_PARTITIONS_MAX: usize = 1_000;

/// The partitions and the bytes of one fetch.
const FETCH_PARTITIONS_MAX: usize = 16;
const FETCH_BYTES_MAX: usize = 2 << 20;

/// No further fetch begins after this time.
const SCAN_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct RecordsQuery {
    /// The topic.
    topic: String,
    /// One of its partitions. Not set: all, up to 1,000.
    partition: Option<i32>,
    /// The first position.
    #[serde(default)]
    from: SeekKind,
    /// The records before the end, which the partitions share; the offset; or the milliseconds since 1970.
    at: Option<u64>,
    /// The cursor of the previous page. It replaces `partition`, `from` and `at`.
    cursor: Option<String>,
    /// Only records with this text in their key, their value or a header.
    #[serde(default)]
    filter: String,
    /// Whether keys and values that name a schema are also decoded, and searched as JSON. Needs DESCRIBE on one of the
    /// schema's subjects.
    #[serde(default)]
    decode: bool,
    /// The most records of the page.
    #[serde(default)]
    limit: UpTo<1_000, 50>,
    /// The most bytes of each key, value and header.
    #[serde(default)]
    field_bytes: UpTo<1_048_576, 16_384>,
}

/// Partitions with their next offsets.
type RecordCursor = VecDeque<(i32, i64)>;

pub(super) async fn read_records(call: &ApiCall, query: RecordsQuery) -> ApiResult<RecordPage> {
    let (service, caller) = call.caller()?;
    let (_, partitions) = service.topic_overview(&caller, &query.topic).await?;
    let bounds: Vec<PartitionBounds> = partitions.into_iter().map(|(bounds, _)| bounds).collect();
    if !service.permits(&caller, AclOperation::Read, ResourceType::Topic, &query.topic) {
        // The fetch audits the denial.
        fetch((&service, &caller), &query.topic, &[(0, 0)]).await?;
    }
    let cursor = match &query.cursor {
        Some(text) => parse_cursor(text, &bounds)
            .ok_or_else(|| ApiError::invalid("the cursor does not fit this topic; seek again"))?,
        None => first_cursor((&service, &caller), &query, &bounds).await?,
    };
    let is_unread = |(index, offset): &(i32, i64)| *offset < bounds[*index as usize].last_stable.0;
    let (mut unread, mut done): (RecordCursor, RecordCursor) =
        cursor.into_iter().partition(is_unread);
    let mut scan = RecordScan::new(&query.filter, query.limit.0, query.field_bytes.0);
    let began = Instant::now();
    if query.decode {
        scan.decode_for(SCAN_TIME_MAX);
    }
    while !unread.is_empty() && scan.room() > 0 && began.elapsed() < SCAN_TIME_MAX {
        let share = (scan.room() / unread.len()).max(1);
        let wanted: Vec<_> =
            unread.drain(..unread.len().min(scan.room()).min(FETCH_PARTITIONS_MAX)).collect();
        let Some(fetched) = fetch((&service, &caller), &query.topic, &wanted).await? else {
            wanted.into_iter().rev().for_each(|position| unread.push_front(position));
            break;
        };
        let is_empty = fetched.iter().all(|records| records.length == 0);
        let partitions = wanted
            .into_iter()
            .zip(fetched)
            .map(|((index, next), records)| ScannedPartition { index, next, records, share });
        let mut work = ScanWork { scan, partitions: partitions.collect() };
        work = work.run(call, &query.topic).await?;
        scan = work.scan;
        for partition in work.partitions {
            let position = (partition.index, partition.next);
            if is_unread(&position) && !is_empty { &mut unread } else { &mut done }
                .push_back(position);
        }
    }
    let cursor: Vec<String> =
        unread.iter().chain(&done).map(|(index, offset)| format!("{index}.{offset}")).collect();
    Ok(scan.finish(cursor.join("_"), unread.is_empty()))
}

/// A page, and the result of one fetch for it.
struct ScanWork {
    scan: RecordScan,
    partitions: Vec<ScannedPartition>,
}

impl ScanWork {
    /// Adds the fetched records to the page, and reads the schemas that they need.
    async fn run(mut self, call: &ApiCall, topic: &str) -> ApiResult<Self> {
        let (service, caller) = call.caller()?;
        loop {
            let turn = call.shared.turns.decoding.acquire(call.key()).await;
            let decode = move || {
                let _turn = turn;
                self.partitions.iter_mut().for_each(|partition| self.scan.add(partition));
                self
            };
            self = service.work_for(&caller, decode).await;
            let Some(schemas) = self.scan.wanted_schemas() else { return Ok(self) };
            schemas.read_wanted(&call.registry()?.call(&caller), topic).await;
        }
    }
}

/// Retention may have passed a cursor, which then continues at the log start.
fn parse_cursor(text: &str, bounds: &[PartitionBounds]) -> Option<RecordCursor> {
    let mut seen = BTreeSet::new();
    let positions = text.split('_').map(|position| {
        let (index, offset) = position.split_once('.')?;
        let (index, offset): (usize, i64) = (index.parse().ok()?, offset.parse().ok()?);
        let bounds = bounds.get(index).filter(|bounds| offset <= bounds.high_watermark.0)?;
        (seen.insert(index) && seen.len() <= CURSOR_PARTITIONS_MAX)
            .then_some((index as i32, offset.max(bounds.log_start.0)))
    });
    positions.collect()
}

async fn first_cursor(
    broker: (&Service, &Caller),
    query: &RecordsQuery,
    bounds: &[PartitionBounds],
) -> ApiResult<RecordCursor> {
    let all = (0..).zip(bounds.iter().copied());
    let partitions: Vec<_> =
        all.filter(|(index, _)| query.partition.is_none_or(|wanted| wanted == *index)).collect();
    match partitions.len() {
        0 => return Err(Kind::UnknownTopic.into()),
        1..=CURSOR_PARTITIONS_MAX => {}
        _ => {
            return Err(ApiError::invalid(format!(
                "this topic has more than {CURSOR_PARTITIONS_MAX} partitions; name one"
            )));
        }
    }
    let with_records =
        partitions.iter().filter(|(_, one)| one.log_start < one.last_stable).count().max(1);
    let at = query.at.map(|at| {
        if query.from == SeekKind::Last { (at / with_records as u64).max(at.min(1)) } else { at }
    });
    let offsets = seek(broker, (&query.topic, &partitions), query.from.position(at)?).await?;
    Ok(partitions.iter().map(|(index, _)| *index).zip(offsets).collect())
}

/// `None`: the user has to pause for a quota.
async fn fetch(
    (service, caller): (&Service, &Caller),
    topic: &str,
    positions: &[(i32, i64)],
) -> ApiResult<Option<Vec<FetchedRecords>>> {
    let max_bytes = (FETCH_BYTES_MAX / positions.len()) as i32;
    let wanted = positions.iter().map(|&(index, offset)| {
        (TopicKey::Name(topic), WantedPartition { index, offset, max_bytes })
    });
    let options = FetchOptions {
        max_bytes: FETCH_BYTES_MAX,
        isolation: IsolationLevel::ReadCommitted,
        ignores_refusals: true,
        ..FetchOptions::default()
    };
    let mut channel = service.open_channel(caller);
    let fetched =
        service.fetch(caller, &mut channel, wanted, &options).records(|_, outcome| match outcome {
            FetchOutcome::Read { records, .. } => Ok(records),
            FetchOutcome::Refused(kind) | FetchOutcome::Failed(kind) => Err(ApiError::from(kind)),
            FetchOutcome::Moved(_) | FetchOutcome::Redirected(_) => Err(Kind::WrongBroker.into()),
        });
    let fetched = fetched.await.map_err(|_| Kind::TimedOut)?;
    let records: ApiResult<Vec<_>> =
        fetched.topics.into_iter().flat_map(|topic| topic.partitions).collect();
    Ok(fetched.pause.is_zero().then_some(records?))
}
