//! The queries of monitoring. Each visits a bounded number of partitions or offsets, and one extent for each.

use ottla_control_api::{
    SURVEY_PAGE, SurveyedGroup, SurveyedObjects, SurveyedOffset, SurveyedTopic,
};
use ottla_model::{GroupId, Offset, PartitionId, TimestampMs, TopicId};

use super::State;

/// The bytes of a name that count as one partition or offset of a page.
const NAME_BYTES_PER_ITEM: usize = 32;

impl State {
    /// See [`Surveys::survey_topics`](ottla_control_api::Surveys::survey_topics).
    pub fn survey_topics(&self, from: TopicId, max: usize) -> Vec<SurveyedTopic> {
        let topics = self.topics.from(from).map(|topic| SurveyedTopic {
            id: topic.info().id,
            name: topic.info().name.clone(),
            partitions: topic
                .partitions()
                .map(|(_, one)| (one.bounds(), one.extents().bytes()))
                .collect(),
        });
        page(topics, max, |topic| (topic.name.as_str(), topic.partitions.len()))
    }

    /// See [`Surveys::survey_groups`](ottla_control_api::Surveys::survey_groups).
    pub fn survey_groups(&self, from: &GroupId, max: usize) -> Vec<SurveyedGroup> {
        let groups = self.groups.listed_from(from).map(|group| {
            let entry = &group.entry;
            let committed = group.offsets.iter().map(|(id, stored)| (*id, stored.committed.offset));
            let shared = self
                .share_group(&entry.id)
                .into_iter()
                .flat_map(|number| self.deliveries.of_group(number, None));
            let offsets =
                committed.chain(shared.map(|((_, id), deliveries)| (id, deliveries.start())));
            SurveyedGroup {
                id: entry.id.clone(),
                members: entry.metadata.as_ref().map_or(0, |stored| stored.members.len() as u32),
                idle_ms: entry.idle_since.map_or(0, |since| self.ms_since(since)),
                offsets: offsets
                    .filter_map(|(id, offset)| self.survey_offset(id, offset))
                    .collect(),
            }
        });
        page(groups, max, |group| (group.id.as_str(), group.offsets.len()))
    }

    /// `None` for a negative offset, which clients read as no offset.
    fn survey_offset(&self, id: PartitionId, committed: Offset) -> Option<SurveyedOffset> {
        let partition = self.topics.partition(id).filter(|_| committed.0 >= 0)?;
        let bounds = partition.bounds();
        // Consumers commit the offset after their last record, which may be a marker's.
        let marker = i64::from(self.transactions.counts().0 > 0);
        let unread = Offset(committed.0.saturating_add(marker)).max(bounds.log_start);
        let extent = (unread < bounds.high_watermark)
            .then(|| partition.extents().from_offset(unread).next());
        let unread_since_ms =
            extent.flatten().map(|extent| extent.max_timestamp.0).filter(|ms| *ms > 0);
        Some(SurveyedOffset { partition: id, committed, bounds, unread_since_ms })
    }

    /// The totals of all objects.
    pub fn survey_objects(&self) -> SurveyedObjects {
        let index = self.objects.index();
        SurveyedObjects {
            levels: index.levels.to_vec(),
            condemned: index.condemned,
            condemned_ms: self
                .objects
                .condemned()
                .get_min()
                .map_or(0, |(at, _)| self.ms_since(*at)),
            unmerged_ms: self.merge_backlog().age_ms.map_or(0, |ms| ms.max(0).unsigned_abs()),
        }
    }

    fn ms_since(&self, time: TimestampMs) -> u64 {
        self.time().0.saturating_sub(time.0).max(0).unsigned_abs()
    }
}

/// The first items, up to the one that reaches `max`. `size` has an item's name and the number of its parts.
fn page<T>(items: impl Iterator<Item = T>, max: usize, size: fn(&T) -> (&str, usize)) -> Vec<T> {
    let (mut left, mut found) = (max.min(SURVEY_PAGE), Vec::new());
    for item in items {
        let (name, parts) = size(&item);
        left = left.saturating_sub(parts.max(1) + name.len() / NAME_BYTES_PER_ITEM);
        found.push(item);
        if left == 0 {
            break;
        }
    }
    found
}
