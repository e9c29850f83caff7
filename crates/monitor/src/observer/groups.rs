//! The lag of groups, and the rule by which one is stalled.
//!
//! **Lag in seconds** comes from the largest timestamp of the first unread extent, so it costs no request to the store.
//! It is a lower bound. A merge makes extents longer, so the earliest estimate is kept while the offset stands still.
//!
//! **A stall** is measured by the observer's own clock, because timestamps are the producers' choice. A partition
//! *waits* from the observation that finds readable records behind the committed offset until that offset moves.
//!
//! **A mirrored topic** has the offsets of groups that run at its source. They are judged only while they have members here.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use ottla_control_api::{
    CallError, ControlPlane, SURVEY_PAGE, ShareProgress, SurveyedGroup, SurveyedOffset,
};
use ottla_model::{GroupId, PartitionId, PartitionIndex, TopicId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::topics::ObservedTopics;
use super::{ObservedFeature, ObserverOptions, extended, matches_name};
use crate::limits::{OBSERVED_OFFSETS_MAX, PLOTTED_GROUPS_MAX, SHARE_QUERIES_MAX};

/// So many unread offsets at the end of an idle partition may all be markers of transactions.
const MARKERS_MAX: i64 = 8;

/// The partitions without an offset that are followed for one group.
const UNREAD_PARTITIONS_MAX: usize = 16;

/// A group without members and commits for so long is retired, not stalled.
const RETIRED_AFTER_MS: u64 = 3_600_000;

/// The interval at which the sinks of Kafka Connect commit by default.
const CONNECT_COMMIT_INTERVAL: Duration = Duration::from_secs(60);

/// The longest wait that counts as a group's habit.
const USUAL_WAIT_MAX: Duration = Duration::from_secs(15 * 60);

/// The time for which a loss of records is reported.
const LOSS_REPORTED: Duration = Duration::from_secs(10 * 60);

/// A group at the last observation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupFigures {
    /// Its id.
    pub id: String,
    /// The number of its members.
    pub members: u32,
    /// The topics in which it has offsets.
    pub topics: Vec<TopicLagFigures>,
}

/// A group's lag in one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicLagFigures {
    /// The topic.
    pub topic: String,
    /// The sum over its partitions.
    pub lag: i64,
    /// The largest of its partitions.
    pub lag_seconds: i64,
    /// Whether a partition has waited for too long.
    pub is_stalled: bool,
}

/// A group's lag at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LagPoint {
    /// Milliseconds since 1970.
    pub time: i64,
    /// In records.
    pub lag: i64,
    /// A lower bound on the age of the oldest unread record.
    pub lag_seconds: i64,
}

/// The knowledge about a group that only the observer has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GroupPast {
    /// The oldest first.
    pub history: VecDeque<LagPoint>,
    /// The time of the first unread record, by topic id, partition and committed offset.
    pub unread_since_ms: Vec<((u128, i32, i64), i64)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ObservedOffset {
    pub surveyed: SurveyedOffset,
    waits_since: Option<Instant>,
    /// The length of its wait, if that is too long.
    pub stalled_seconds: Option<u32>,
    /// The unfinished records of a share group, whose members finish them in any order.
    unfinished: Option<i64>,
    /// Whether records wait for their dead letters.
    pub has_dead_records: bool,
    /// Whether it has read all records before an open transaction, which the previous observation had too.
    pub is_behind_transaction: bool,
}

impl ObservedOffset {
    /// The lag as `ottla group lag` counts it.
    pub fn lag(&self) -> i64 {
        self.unfinished.unwrap_or_else(|| self.surveyed.lag())
    }
}

/// A partition without a committed offset, in a topic of which the group reads others.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnreadPartition {
    pub partition: PartitionId,
    /// Its high watermark when it was first seen.
    first_end: i64,
    /// The observation that found new records in it.
    waits_since: Option<Instant>,
    /// The length of its wait, if that is too long.
    pub stalled_seconds: Option<u32>,
}

/// A committed offset that the log start has passed.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordLoss {
    pub offset: SurveyedOffset,
    seen: Instant,
}

#[derive(Debug, Default)]
pub(super) struct ObservedGroup {
    pub figures: GroupFigures,
    /// In the order of their partitions.
    offsets: Vec<ObservedOffset>,
    /// In the order of their partitions.
    pub unread: Vec<UnreadPartition>,
    /// The longest wait that its latest commits have ended.
    usual_wait: Duration,
    pub history: VecDeque<LagPoint>,
    /// Whether it is a share group; `None` until the control plane is asked.
    pub is_shared: Option<bool>,
    /// Its latest loss, if that is recent.
    pub loss: Option<RecordLoss>,
    /// Whether the settings or its long silence exempt it from findings.
    pub is_ignored: bool,
}

impl ObservedGroup {
    /// Its offset in the partition of another one.
    fn offset(&self, other: &SurveyedOffset) -> Option<&ObservedOffset> {
        let at = self.offsets.binary_search_by_key(&other.partition, |one| one.surveyed.partition);
        at.ok().map(|at| &self.offsets[at])
    }

    /// Its topics, each with its offsets.
    pub fn topics(&self) -> impl Iterator<Item = (&TopicLagFigures, &[ObservedOffset])> {
        self.figures.topics.iter().zip(by_topic(&self.offsets))
    }
}

#[derive(Debug, Default)]
pub(super) struct ObservedGroups {
    pub by_id: BTreeMap<String, ObservedGroup>,
    /// The offsets of the groups that did not fit.
    pub omitted_offsets: usize,
    offsets: usize,
    plotted: usize,
}

/// The surroundings of one observation of groups.
pub(super) struct GroupBasis<'a> {
    pub topics: &'a ObservedTopics,
    pub mirrors: &'a BTreeSet<TopicId>,
    pub features: &'a [std::sync::Arc<dyn ObservedFeature>],
    pub previous: &'a ObservedGroups,
    pub options: &'a ObserverOptions,
    pub time_ms: i64,
    pub now: Instant,
}

impl ObservedGroups {
    pub async fn survey(
        control: &dyn ControlPlane,
        basis: &GroupBasis<'_>,
    ) -> Result<Self, CallError> {
        let (mut groups, mut next) = (Self::default(), Some(String::new()));
        let mut queries_left = SHARE_QUERIES_MAX;
        while let Some(from) = next {
            let page = control.survey_groups(GroupId(from.into()), SURVEY_PAGE).await?;
            next = page.last().map(|last| format!("{}\0", last.id.as_str()));
            for group in page {
                let mut progress = None;
                if queries_left > 0 && basis.may_be_shared(&group) {
                    queries_left -= 1;
                    progress = Some(control.share_progress(group.id.clone(), None).await?);
                }
                groups.insert(group, progress.as_deref(), basis);
            }
        }
        Ok(groups)
    }

    /// `progress` is that of a share group, empty for another group, and `None` if it was not asked for.
    pub fn insert(
        &mut self,
        mut surveyed: SurveyedGroup,
        progress: Option<&[ShareProgress]>,
        basis: &GroupBasis<'_>,
    ) {
        // A topic may be younger than the survey of topics.
        surveyed.offsets.retain(|one| basis.topics.names.contains_key(&one.partition.topic));
        if self.offsets >= OBSERVED_OFFSETS_MAX {
            self.omitted_offsets += surveyed.offsets.len();
            return;
        }
        self.offsets += surveyed.offsets.len().max(1);
        let unknown = ObservedGroup::default();
        let earlier = basis.previous.by_id.get(surveyed.id.as_str()).unwrap_or(&unknown);
        let mut group = basis.follow(&surveyed, progress.unwrap_or_default(), earlier);
        if !group.is_ignored {
            group.unread = basis.unread_partitions(&surveyed, &group, earlier);
        }
        group.is_shared = progress.map(|progress| !progress.is_empty()).or(earlier.is_shared);
        if self.plotted < PLOTTED_GROUPS_MAX && surveyed.idle_ms < RETIRED_AFTER_MS {
            let topics = group.figures.topics.iter();
            let lag = topics.clone().map(|one| one.lag).fold(0, i64::saturating_add);
            let lag_seconds = topics.map(|one| one.lag_seconds).max().unwrap_or(0);
            group.history =
                extended(&earlier.history, LagPoint { time: basis.time_ms, lag, lag_seconds });
            self.plotted += 1;
        }
        self.by_id.insert(group.figures.id.clone(), group);
    }

    pub fn past(&self, id: &str) -> GroupPast {
        let Some(group) = self.by_id.get(id) else { return GroupPast::default() };
        let unread = group.offsets.iter().filter_map(|ObservedOffset { surveyed: one, .. }| {
            Some((
                (one.partition.topic.0, one.partition.index.0, one.committed.0),
                one.unread_since_ms?,
            ))
        });
        GroupPast {
            history: group.history.clone(),
            unread_since_ms: unread.take(SURVEY_PAGE).collect(),
        }
    }
}

impl GroupBasis<'_> {
    /// Whether the group has lag, and is not known to be another kind of group. Only an empty one changes its kind.
    fn may_be_shared(&self, group: &SurveyedGroup) -> bool {
        let earlier = self.previous.by_id.get(group.id.as_str());
        let is_other = earlier.is_some_and(|earlier| {
            earlier.is_shared == Some(false) && (earlier.figures.members > 0 || group.members == 0)
        });
        !is_other && group.offsets.iter().any(|offset| offset.lag() > 0)
    }

    /// Whether a link copies the group's offsets in a topic, and nobody here reads it.
    fn is_copied(&self, group: &SurveyedGroup, topic: TopicId) -> bool {
        group.members == 0 && self.mirrors.contains(&topic)
    }

    /// The latest offset whose records were deleted unread. A marker at the end of a partition is never read.
    fn loss(&self, group: &SurveyedGroup, earlier: &ObservedGroup) -> Option<RecordLoss> {
        let is_overtaken = |offset: &&SurveyedOffset| {
            let has_deleted = earlier.offset(offset).map_or(group.members > 0, |before| {
                before.surveyed.bounds.log_start < offset.bounds.log_start
            });
            has_deleted && offset.bounds.log_start.0 - offset.committed.0 > 1
        };
        let mut own =
            group.offsets.iter().filter(|one| !self.is_copied(group, one.partition.topic));
        let found = own.find(is_overtaken);
        let latest = found.map(|offset| RecordLoss { offset: *offset, seen: self.now });
        latest.or(earlier.loss).filter(|loss| self.now - loss.seen < LOSS_REPORTED)
    }

    fn follow(
        &self,
        group: &SurveyedGroup,
        progress: &[ShareProgress],
        earlier: &ObservedGroup,
    ) -> ObservedGroup {
        let (patience, mut ended_wait) = (self.patience(group, earlier.usual_wait), None);
        let mut follow = |mut surveyed: SurveyedOffset| {
            let mut before = earlier.offset(&surveyed);
            let at = progress.binary_search_by_key(&surveyed.partition, |one| one.partition);
            let shared = at.ok().map(|at| &progress[at]);
            let has_dead_records = shared.is_some_and(|shared| shared.dead > 0);
            let is_blocked = before.is_some_and(|one| is_blocked(&one.surveyed, &surveyed));
            let has_grown = before
                .is_some_and(|one| one.surveyed.bounds.last_stable < surveyed.bounds.last_stable);
            if let Some(moved) = before.take_if(|one| one.surveyed.committed != surveyed.committed)
            {
                ended_wait = ended_wait.max(Some(self.now - moved.waits_since.unwrap_or(self.now)));
            }
            let unread = surveyed.unread_below(surveyed.bounds.last_stable);
            let begins = has_dead_records
                || (has_grown && unread > 1)
                || (unread > MARKERS_MAX && group.members > 0);
            let waits_since = before
                .and_then(|one| one.waits_since)
                .or(begins.then_some(self.now))
                .filter(|_| unread > 0 && !self.is_copied(group, surveyed.partition.topic));
            if let Some(known) = before.and_then(|one| one.surveyed.unread_since_ms)
                && surveyed.committed >= surveyed.bounds.log_start
            {
                surveyed.unread_since_ms = surveyed.unread_since_ms.min(Some(known));
            }
            let wait = waits_since.map(|since| self.now - since).filter(|wait| *wait >= patience);
            ObservedOffset {
                surveyed,
                waits_since,
                stalled_seconds: wait.map(|wait| wait.as_secs() as u32),
                unfinished: shared.map(|shared| shared.lag.cast_signed()),
                has_dead_records,
                is_behind_transaction: is_blocked && unread <= 1,
            }
        };
        let offsets: Vec<ObservedOffset> = group.offsets.iter().map(|one| follow(*one)).collect();
        let topics = by_topic(&offsets).map(|run| TopicLagFigures {
            topic: self.topics.names[&run[0].surveyed.partition.topic].clone(),
            lag: run.iter().map(ObservedOffset::lag).fold(0, i64::saturating_add),
            lag_seconds: seconds_since(
                run.iter().filter_map(|one| one.surveyed.unread_since_ms).min(),
                self.time_ms,
            ),
            is_stalled: run.iter().any(|one| one.stalled_seconds.is_some()),
        });
        ObservedGroup {
            figures: GroupFigures {
                id: group.id.as_str().to_owned(),
                members: group.members,
                topics: topics.collect(),
            },
            offsets,
            usual_wait: ended_wait.unwrap_or(earlier.usual_wait).min(USUAL_WAIT_MAX),
            loss: self.loss(group, earlier),
            is_ignored: patience == Duration::MAX,
            ..ObservedGroup::default()
        }
    }

    /// The first partitions that a group lacks in its topics, each with its wait.
    fn unread_partitions(
        &self,
        surveyed: &SurveyedGroup,
        group: &ObservedGroup,
        earlier: &ObservedGroup,
    ) -> Vec<UnreadPartition> {
        let patience = self.patience(surveyed, group.usual_wait);
        let mut unread = Vec::new();
        for (figures, offsets) in group.topics() {
            let topic = offsets[0].surveyed.partition.topic;
            if self.is_copied(surveyed, topic) {
                continue;
            }
            let bounds = &self.topics.by_name[&figures.topic].bounds;
            let all = (0..).map(|index| PartitionId { topic, index: PartitionIndex(index) });
            let lacking = all.zip(bounds).filter(|(partition, _)| {
                offsets.binary_search_by_key(partition, |one| one.surveyed.partition).is_err()
            });
            for (partition, [_, end]) in lacking.take(UNREAD_PARTITIONS_MAX - unread.len()) {
                let before = earlier.unread.iter().find(|one| one.partition == partition);
                let first_end = before.map_or(*end, |one| one.first_end);
                let begins = (end - first_end > MARKERS_MAX).then_some(self.now);
                let waits_since = before.and_then(|one| one.waits_since).or(begins);
                let wait = waits_since.map(|since| self.now - since);
                let stalled_seconds =
                    wait.filter(|wait| *wait >= patience).map(|wait| wait.as_secs() as u32);
                unread.push(UnreadPartition { partition, first_end, waits_since, stalled_seconds });
            }
        }
        unread
    }

    /// The wait from which a group is stalled.
    fn patience(&self, group: &SurveyedGroup, usual_wait: Duration) -> Duration {
        let id = group.id.as_str();
        if group.idle_ms >= RETIRED_AFTER_MS
            || self.features.iter().any(|feature| feature.watches_group(id))
            || self.options.ignored_groups.iter().any(|pattern| matches_name(pattern, id))
        {
            return Duration::MAX;
        }
        let known =
            if id.starts_with("connect-") { CONNECT_COMMIT_INTERVAL } else { Duration::ZERO };
        self.options.stall_time.max(2 * usual_wait.max(known))
    }
}

/// Whether the same transaction is open in two surveys of a partition.
fn is_blocked(earlier: &SurveyedOffset, later: &SurveyedOffset) -> bool {
    let stable = later.bounds.last_stable;
    earlier.bounds.last_stable == stable && stable < earlier.bounds.high_watermark
}

fn by_topic(offsets: &[ObservedOffset]) -> impl Iterator<Item = &[ObservedOffset]> {
    offsets.chunk_by(|one, next| one.surveyed.partition.topic == next.surveyed.partition.topic)
}

/// The whole seconds from a timestamp until now; 0 without one, or for one in the future.
pub fn seconds_since(time_ms: Option<i64>, now_ms: i64) -> i64 {
    time_ms.map_or(0, |time_ms| now_ms.saturating_sub(time_ms).max(0) / 1_000)
}
