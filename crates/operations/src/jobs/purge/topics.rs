//! The deleted records that consumers can still read.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::view::Extent;
use ottla_control_api::{
    CallError, FindExtents, MergePlan, PartitionCleanup, TypedCalls as _, queries,
};
use ottla_format::hold::RecordHold;
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId, TopicName};
use ottla_storage::merge::{CompactionRemains, MergeError};

use crate::access::ClusterAccess;
use crate::error::OperationError;
use crate::object_extents::{ObjectExtents, with_lists};

/// The bytes of the extents that one request looks up.
const PAGE_BYTES: u64 = 256 << 20;

/// The partitions that a line of the verdict names.
const NAMED_PARTITIONS_MAX: usize = 10;

/// The partitions of a purge's topics at one moment.
#[derive(Default)]
pub(super) struct TopicSurvey {
    partitions: BTreeMap<PartitionId, (TopicName, PartitionCleanup)>,
    /// The leader is of a version without the query.
    is_unknown: bool,
}

/// The result of the check of all partitions.
pub(super) struct TopicVerdict {
    pub tombstones: u64,
    /// A line for each obstacle.
    pub remaining: Vec<String>,
}

/// The reason why a partition may still have deleted records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    Untrimmed,
    OpenTransaction,
    Held,
    Uncompacted,
    Unreadable,
    OpaqueBatch,
    LastTombstone,
}

impl Obstacle {
    fn explanation(self) -> &'static str {
        match self {
            Self::Untrimmed => {
                "expired records are in their grace period of up to five minutes; repeat the purge after it"
            }
            Self::OpenTransaction => {
                "an open transaction holds back key compaction, so replaced values may remain; end it \
                 (`ottla txn list --open`), and repeat the purge"
            }
            Self::Held => {
                "records are not compacted, so replaced values may remain. The topic has a hold; see its \
                 holders below"
            }
            Self::Uncompacted => {
                "records are not compacted, so replaced values may remain. They are within \
                 min.compaction.lag.ms, or beside an open transaction or an unreadable object; remove \
                 the cause, and repeat the purge"
            }
            Self::Unreadable => "an object cannot be read and checked; run `ottla fsck --deep`",
            Self::OpaqueBatch => {
                "a batch is malformed or too large to rewrite, so replaced values may remain; trim past it"
            }
            Self::LastTombstone => {
                "the last record is an expired tombstone, which stays with its key so that readers reach \
                 the end; produce another record there, and repeat the purge"
            }
        }
    }
}

impl TopicSurvey {
    pub async fn take(
        access: &ClusterAccess,
        topics: &[(TopicId, TopicName)],
    ) -> Result<Self, CallError> {
        let mut survey = Self::default();
        for (topic, name) in topics {
            let partitions = match access.control.ask(queries::topic_cleanup(*topic)).await {
                Ok(partitions) => partitions,
                Err(CallError::Internal(_)) => return Ok(Self { is_unknown: true, ..survey }),
                Err(error) => return Err(error),
            };
            for (index, cleanup) in (0..).zip(partitions) {
                let id = PartitionId { topic: *topic, index: PartitionIndex(index) };
                survey.partitions.insert(id, (name.clone(), cleanup));
            }
        }
        Ok(survey)
    }

    /// Whether the records that had expired in an earlier survey are trimmed.
    pub fn is_trimmed_for(&self, earlier: &Self) -> bool {
        self.beside(earlier).all(|(.., now, then)| now.bounds.log_start >= then.retained_from)
    }

    /// Whether the transactions that an earlier survey had in compacted partitions have ended.
    pub fn is_stable_for(&self, earlier: &Self) -> bool {
        self.beside(earlier).all(|(.., now, then)| {
            now.clean_until.is_none() || now.bounds.last_stable >= then.bounds.high_watermark
        })
    }

    pub fn uncompacted_topics(&self) -> Vec<TopicName> {
        let firsts = self.partitions.iter().filter(|(id, _)| id.index == PartitionIndex(0));
        let uncompacted = firsts.filter(|(_, (_, cleanup))| cleanup.clean_until.is_none());
        uncompacted.map(|(_, (name, _))| name.clone()).collect()
    }

    /// Whether a hold may keep records of this survey from retention or from key compaction.
    ///
    /// Retention removes the oldest records first, so it does not wait for a hold that it has not reached.
    pub fn is_delayed_by(&self, topic: TopicId, hold: &RecordHold) -> bool {
        let partition = |index| PartitionId { topic, index: PartitionIndex(index) };
        self.partitions.range(partition(0)..=partition(i32::MAX)).any(|(id, (_, cleanup))| {
            let start = hold.start(id.index);
            let is_reached = cleanup.clean_until.is_some() || start <= cleanup.retained_from;
            is_reached && start.max(cleanup.retained_from) < cleanup.bounds.high_watermark
        })
    }

    /// Compares this survey with the one from the start of the purge, and reads the compacted partitions.
    pub async fn judge(
        &self,
        access: &ClusterAccess,
        wanted: &Self,
        held: &BTreeSet<TopicId>,
    ) -> Result<TopicVerdict, OperationError> {
        let mut tombstones = 0;
        let mut places: BTreeMap<Obstacle, Vec<String>> = BTreeMap::new();
        for (id, name, now, then) in self.beside(wanted) {
            let remains = read_remains(access, id, now).await?;
            tombstones += remains.map_or(0, |remains| remains.tombstones);
            for (obstacle, offset) in obstacles(now, then, remains) {
                let is_held = obstacle == Obstacle::Uncompacted && held.contains(&id.topic);
                let obstacle = if is_held { Obstacle::Held } else { obstacle };
                let place = format!("{}/{} at offset {offset}", name.as_str(), id.index.0);
                places.entry(obstacle).or_default().push(place);
            }
        }
        let mut remaining: Vec<String> = places.into_iter().map(line).collect();
        if self.is_unknown || wanted.is_unknown {
            remaining.push(
                "compacted topics may keep replaced values, and the leader's version cannot tell: \
                 upgrade the controllers"
                    .to_owned(),
            );
        }
        Ok(TopicVerdict { tombstones, remaining })
    }

    /// The partitions that both surveys have, with their progress in this one and in the earlier one.
    fn beside<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = (PartitionId, &'a TopicName, &'a PartitionCleanup, &'a PartitionCleanup)>
    {
        self.partitions
            .iter()
            .filter_map(|(id, (name, now))| Some((*id, name, now, &earlier.partitions.get(id)?.1)))
    }
}

/// The obstacles of a partition, each with its offset. `remains` is `None` if it cannot be read.
fn obstacles(
    now: &PartitionCleanup,
    wanted: &PartitionCleanup,
    remains: Option<CompactionRemains>,
) -> Vec<(Obstacle, Offset)> {
    let mut found = Vec::new();
    if now.bounds.log_start < wanted.retained_from {
        found.push((Obstacle::Untrimmed, now.bounds.log_start));
    }
    let end = wanted.bounds.high_watermark;
    if let Some(clean_until) = now.clean_until.filter(|until| *until < end) {
        found.push(if now.bounds.last_stable < end {
            (Obstacle::OpenTransaction, now.bounds.last_stable)
        } else {
            (Obstacle::Uncompacted, clean_until)
        });
    }
    let Some(remains) = remains else {
        found.push((Obstacle::Unreadable, now.bounds.log_start));
        return found;
    };
    found.extend(remains.last_opaque.map(|offset| (Obstacle::OpaqueBatch, offset)));
    let is_kept =
        |offset: &Offset| offset.plus(1) == now.bounds.last_stable && *offset < now.expired_until;
    let last_tombstone = remains.last_tombstone.filter(is_kept);
    found.extend(last_tombstone.map(|offset| (Obstacle::LastTombstone, offset)));
    found
}

fn line((obstacle, mut places): (Obstacle, Vec<String>)) -> String {
    if let more @ 1.. = places.len().saturating_sub(NAMED_PARTITIONS_MAX) {
        places.truncate(NAMED_PARTITIONS_MAX);
        places.push(format!("and {more} more partitions"));
    }
    format!("{}: {}", places.join(", "), obstacle.explanation())
}

/// Reads the clean part of a partition, if it is compacted. `None`: an object cannot be read.
async fn read_remains(
    access: &ClusterAccess,
    partition: PartitionId,
    cleanup: &PartitionCleanup,
) -> Result<Option<CompactionRemains>, OperationError> {
    let mut remains = CompactionRemains::default();
    let mut from = cleanup.bounds.log_start;
    while let Some(end) = cleanup.clean_until.filter(|end| from < *end) {
        let find = FindExtents { partition, from, max_bytes: PAGE_BYTES };
        let mut page = access.control.ask(queries::find_extents(find)).await?;
        page.extents.retain(|extent| extent.base_offset < end);
        let Some(last) = page.extents.last() else {
            // Retention may have passed `from`.
            let log_start = page.bounds.map(|bounds| bounds.log_start);
            from = log_start.filter(|start| *start > from).unwrap_or(end);
            continue;
        };
        from = last.last_offset.plus(1);
        let extents = page.extents.iter().map(|extent| (partition, Extent::clone(extent)));
        let plan = MergePlan::of_extents(&extents.collect::<Vec<_>>());
        // Index objects can list records from the time before the topic was compacted.
        let ObjectExtents { mut plan, broken } = with_lists(access, plan, |_| true).await?;
        if !broken.is_empty() {
            return Ok(None);
        }
        plan.extents.retain(|extent| {
            extent.base_offset < end && extent.last_offset >= cleanup.bounds.log_start
        });
        remains = match Box::pin(access.merger().find_remains(&plan, remains)).await {
            Err(MergeError::Input { .. }) => return Ok(None),
            found => found?,
        };
    }
    Ok(Some(remains))
}
