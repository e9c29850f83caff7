//! Reads of records.
//!
//! A request does a bounded amount of work within its user's quota, and returns a cursor. The node keeps nothing between requests: a client
//! continues a search, or follows a topic, by sending the cursor again. Partitions take turns in the cursor's order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::PartitionBounds;
use ottla_model::position::Position;
use ottla_model::{AclOperation, ResourceType};
use ottla_service::{
    BatchRead, Caller, FetchedRecords, IsolationLevel, Service, ServiceErrorKind as Kind, TopicKey,
    WantedPartition, is_internal,
};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::Instant;

use super::list::UpTo;
use super::newest::{NewestRanking, RANKED_MAX, RANKING_MARK};
use super::position::{SeekKind, seek};
use super::record_cursor::{CURSOR_PARTITIONS_MAX, UnreadRange, parse_ranges, ranges_text};
use super::record_page::{PagePlace, RecordPage, RecordScan, ScannedPartition};
use super::{ApiCall, ApiError, ApiResult};

/// The partitions and the bytes of one fetch.
const FETCH_PARTITIONS_MAX: usize = 16;
const FETCH_BYTES_MAX: usize = 2 << 20;

/// The partitions of one fetch of a ranking, which needs few bytes of each.
const RANKING_PARTITIONS_MAX: usize = 64;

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
    /// The number of the newest records, by timestamp; the offset; or the milliseconds since 1970.
    at: Option<u64>,
    /// Whether `last` counts offsets in each partition instead, as it does beyond 10,000.
    #[serde(default)]
    per_partition: bool,
    /// The position before which the read ends. Not set: its cursor also finds later records.
    until: Option<SeekKind>,
    /// The same as `at`, for `until`.
    until_at: Option<u64>,
    /// The `start` of a page. It replaces `partition` and `until`, so `last` finds the page before that one.
    before: Option<String>,
    /// The `cursor` or the `end` of the previous page. It replaces `partition` and all positions.
    cursor: Option<String>,
    /// Only records with this text in their key, their value or a header. The positions count all records.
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

/// One request's view of a topic.
struct TopicRead<'a> {
    call: &'a ApiCall,
    service: Arc<Service>,
    caller: Caller,
    query: &'a RecordsQuery,
    bounds: Vec<PartitionBounds>,
    /// The offsets of an internal topic do not count its records.
    has_gaps: bool,
    began: Instant,
}

/// The ranges of a read, and the ranking that has to narrow them first.
struct ReadPlan {
    ranges: Vec<UnreadRange>,
    ranking: Option<NewestRanking>,
}

pub(super) async fn read_records(call: &ApiCall, query: RecordsQuery) -> ApiResult<RecordPage> {
    let (service, caller) = call.caller()?;
    let (topic, partitions) = service.topic_overview(&caller, &query.topic).await?;
    let read = TopicRead {
        call,
        service,
        caller,
        query: &query,
        bounds: partitions.into_iter().map(|(bounds, _)| bounds).collect(),
        has_gaps: is_internal(&topic),
        began: Instant::now(),
    };
    if !read.service.permits(&read.caller, AclOperation::Read, ResourceType::Topic, &query.topic) {
        // The fetch audits the denial.
        read.fetch(&[UnreadRange { index: 0, next: 0, end: None }]).await?;
    }
    let ReadPlan { mut ranges, ranking } = match &query.cursor {
        Some(cursor) => read.continued(cursor).ok_or_else(unfit_cursor)?,
        None => read.plan().await?,
    };
    if let Some(ranking) = ranking {
        let ranking = read.rank(ranking, &mut ranges).await?;
        let remaining = read.remaining(&ranges);
        if remaining > 0 {
            let too_many =
                "so many of the newest records take too long to find; ask for at most 500";
            let cursor = ranking.cursor(&ranges).ok_or_else(|| too_many.to_owned())?;
            return Ok(RecordPage::without_records(cursor, remaining));
        }
        ranges = ranking.finish(&ranges, &read.bounds);
    }
    read.page(ranges).await
}

fn unfit_cursor() -> ApiError {
    ApiError::invalid("the cursor does not fit this topic; seek again")
}

impl TopicRead<'_> {
    fn remaining(&self, ranges: &[UnreadRange]) -> i64 {
        ranges.iter().map(|range| range.remaining(&self.bounds)).fold(0, i64::saturating_add)
    }

    fn is_unread(&self, range: &UnreadRange) -> bool {
        range.remaining(&self.bounds) > 0
    }

    fn has_time(&self) -> bool {
        self.began.elapsed() < SCAN_TIME_MAX
    }

    fn continued(&self, cursor: &str) -> Option<ReadPlan> {
        if cursor.contains(RANKING_MARK) {
            let (ranking, ranges) = NewestRanking::parse(cursor, &self.bounds)?;
            return Some(ReadPlan { ranges, ranking: Some(ranking) });
        }
        Some(ReadPlan { ranges: parse_ranges(cursor, &self.bounds)?, ranking: None })
    }

    /// The ranges between the positions of the query.
    async fn plan(&self) -> ApiResult<ReadPlan> {
        let query = self.query;
        let from = query.from.position(query.at)?;
        let is_bounded = query.before.is_some() || query.until.is_some();
        let ends = self.ends().await?;
        let starts = match from {
            Position::BeforeEnd(count) => {
                let count = if self.has_gaps && count > 0 { i64::MAX } else { count };
                let start_of = |end: &UnreadRange| {
                    let log_start = self.bounds[end.index as usize].log_start.0;
                    Position::BeforeEnd(count).within(&(log_start..end.next), None)
                };
                ends.iter().map(start_of).collect()
            }
            _ => self.seek(&ends, from).await?,
        };
        let ranges = ends.iter().zip(starts).map(|(end, next)| UnreadRange {
            index: end.index,
            next,
            end: Some(end.next.max(next)),
        });
        let mut ranges: Vec<UnreadRange> = ranges.collect();
        let is_ranked = |count: &u64| {
            query.from == SeekKind::Last
                && !query.per_partition
                && *count <= RANKED_MAX
                && self.remaining(&ranges) > count.cast_signed()
        };
        let count = query.at.filter(is_ranked);
        let ranking = count.map(|count| NewestRanking::new(count as usize, is_bounded));
        if ranking.is_none() && !is_bounded {
            ranges.iter_mut().for_each(|range| range.end = None);
        }
        Ok(ReadPlan { ranges, ranking })
    }

    /// The partitions of the query, each at the position where its committed records end for this read.
    async fn ends(&self) -> ApiResult<Vec<UnreadRange>> {
        let query = self.query;
        let mut ends = match &query.before {
            Some(text) => parse_ranges(text, &self.bounds).ok_or_else(unfit_cursor)?,
            None => {
                let mut ends = self.partitions()?;
                let until = query.until.unwrap_or(SeekKind::End).position(query.until_at)?;
                let offsets = self.seek(&ends, until).await?;
                ends.iter_mut().zip(offsets).for_each(|(end, offset)| end.next = offset);
                ends
            }
        };
        for end in &mut ends {
            let bounds = &self.bounds[end.index as usize];
            end.next = end.next.min(bounds.last_stable.0).max(bounds.log_start.0);
        }
        Ok(ends)
    }

    fn partitions(&self) -> ApiResult<Vec<UnreadRange>> {
        let all = 0..self.bounds.len() as i32;
        let wanted = all.filter(|index| self.query.partition.is_none_or(|wanted| wanted == *index));
        let ranges: Vec<_> =
            wanted.map(|index| UnreadRange { index, next: 0, end: None }).collect();
        match ranges.len() {
            0 => Err(Kind::UnknownTopic.into()),
            1..=CURSOR_PARTITIONS_MAX => Ok(ranges),
            _ => Err(ApiError::invalid(format!(
                "this topic has more than {CURSOR_PARTITIONS_MAX} partitions; name one"
            ))),
        }
    }

    async fn seek(&self, ranges: &[UnreadRange], position: Position) -> ApiResult<Vec<i64>> {
        let partitions: Vec<_> =
            ranges.iter().map(|range| (range.index, self.bounds[range.index as usize])).collect();
        seek((&self.service, &self.caller), (&self.query.topic, &partitions), position).await
    }

    /// Ranks the records of the ranges, as far as this request gets.
    async fn rank(
        &self,
        mut ranking: NewestRanking,
        ranges: &mut [UnreadRange],
    ) -> ApiResult<NewestRanking> {
        let mut width = RANKING_PARTITIONS_MAX;
        loop {
            let unread = ranges.iter_mut().filter(|range| self.is_unread(range));
            let unread: Vec<&mut UnreadRange> = unread.take(width).collect();
            let wanted: Vec<UnreadRange> = unread.iter().map(|range| **range).collect();
            if wanted.is_empty() {
                return Ok(ranking);
            }
            let Some(fetched) = self.fetch(&wanted).await? else { return Ok(ranking) };
            let empty = fetched.iter().filter(|records| records.length == 0).count();
            let is_empty = empty == fetched.len();
            if empty > 0 {
                // A batch is larger than its partition's part of the fetch.
                width = (width / 2).max(2);
            }
            let mut partitions = ScannedPartition::all(wanted, fetched, usize::MAX);
            let turn = self.call.shared.turns.decoding.acquire(self.call.key()).await;
            let decode = move || {
                let _turn = turn;
                ScannedPartition::rank_all(&mut partitions, &mut ranking);
                (ranking, partitions)
            };
            (ranking, partitions) = self.service.work_for(&self.caller, decode).await;
            for (range, partition) in unread.into_iter().zip(partitions) {
                *range = partition.range;
                range.next = range.end.filter(|_| is_empty).unwrap_or(range.next);
            }
            if !self.has_time() {
                return Ok(ranking);
            }
        }
    }

    /// The first records of the ranges.
    async fn page(&self, ranges: Vec<UnreadRange>) -> ApiResult<RecordPage> {
        let query = self.query;
        let (mut unread, mut done): (VecDeque<_>, VecDeque<_>) =
            ranges.iter().copied().partition(|range| self.is_unread(range));
        let mut scan = RecordScan::new(&query.filter, query.limit.0, query.field_bytes.0);
        if query.decode {
            scan.decode_for(SCAN_TIME_MAX);
        }
        while !unread.is_empty() && scan.room() > 0 && self.has_time() {
            let share = (scan.room() / unread.len()).max(1);
            let wanted: Vec<_> =
                unread.drain(..unread.len().min(scan.room()).min(FETCH_PARTITIONS_MAX)).collect();
            let Some(fetched) = self.fetch(&wanted).await? else {
                wanted.into_iter().rev().for_each(|range| unread.push_front(range));
                break;
            };
            let is_empty = fetched.iter().all(|records| records.length == 0);
            let partitions = ScannedPartition::all(wanted, fetched, share);
            let work = ScanWork { scan, partitions }.run(self.call, &query.topic).await?;
            scan = work.scan;
            for ScannedPartition { range, .. } in work.partitions {
                if self.is_unread(&range) && !is_empty { &mut unread } else { &mut done }
                    .push_back(range);
            }
        }
        let after = || unread.iter().chain(&done).copied();
        let earlier =
            |range: &UnreadRange| range.next - self.bounds[range.index as usize].log_start.0;
        let later = |range: UnreadRange| range.at(range.next).remaining(&self.bounds);
        let place = PagePlace {
            start: ranges_text(ranges.iter().map(|range| range.at(range.next))),
            end: ranges_text(after().map(|range| range.at(range.next))),
            earlier: ranges.iter().map(earlier).fold(0, i64::saturating_add),
            later: after().map(later).fold(0, i64::saturating_add),
        };
        let cursor = ranges_text(after());
        Ok(scan.finish(cursor, self.remaining(unread.make_contiguous()), place))
    }

    /// `None`: the user has to pause for a quota.
    async fn fetch(&self, ranges: &[UnreadRange]) -> ApiResult<Option<Vec<FetchedRecords>>> {
        let Self { service, caller, query, .. } = self;
        let max_bytes = (FETCH_BYTES_MAX / ranges.len()) as i32;
        let wanted = ranges.iter().map(|&UnreadRange { index, next, .. }| {
            (TopicKey::Name(&query.topic), WantedPartition { index, offset: next, max_bytes })
        });
        let read = BatchRead {
            partitions: wanted.collect(),
            max_wait: Duration::ZERO,
            max_bytes: FETCH_BYTES_MAX,
            isolation: IsolationLevel::ReadCommitted,
        };
        let mut channel = service.open_channel(caller);
        let fetched =
            service.read_batches(caller, &mut channel, read).await.map_err(|_| Kind::TimedOut)?;
        let records: Result<Vec<_>, Kind> =
            fetched.partitions.into_iter().map(|read| Ok(read?.records)).collect();
        Ok(fetched.pause.is_zero().then_some(records?))
    }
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
            schemas.read_wanted(&call.registry()?.for_records(&caller, topic)).await;
        }
    }
}
