//! The partitions of one session: as the client requested them last, and the offsets it was sent last.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_service::WantedPartition;
use ottla_storage::budget::Reservation;
use ottla_wire::fetch_response::{FetchTopic, PartitionResponse};
use ottla_wire::limits::REQUEST_ELEMENTS_MAX;
use uuid::Uuid;

use crate::limits::FETCH_SESSION_TOPIC_BYTES;

/// A topic as a client names it: by name or by id. The other one is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicReference<'a> {
    pub id: Uuid,
    pub name: &'a str,
}

/// The partitions of a session, in the order in which they share the bytes of a response.
#[derive(Debug)]
pub(crate) struct SessionPartitions {
    partitions: Vec<SessionPartition>,
    /// Each topic once.
    topics: BTreeSet<Arc<SessionTopic>>,
    memory: Reservation,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SessionTopic {
    id: Uuid,
    name: Box<str>,
}

#[derive(Debug)]
struct SessionPartition {
    topic: Arc<SessionTopic>,
    wanted: WantedPartition,
    sent: SentOffsets,
    /// Whether the last response had records of it, or an error. Then the others come before it in the next one.
    comes_last: bool,
}

/// The offsets of a partition in its last response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SentOffsets {
    high_watermark: i64,
    last_stable: i64,
    log_start: i64,
}

/// A partition that an incremental request names.
struct PartitionChange<'a> {
    topic: TopicReference<'a>,
    index: i32,
    /// Its place in the request.
    position: usize,
    /// `None`: it leaves the session.
    wanted: Option<WantedPartition>,
    is_known: bool,
}

impl SessionTopic {
    fn reference(&self) -> TopicReference<'_> {
        TopicReference { id: self.id, name: &self.name }
    }
}

impl SentOffsets {
    /// No response had the partition, or the last one had an error.
    const NONE: Self = Self { high_watermark: -1, last_stable: -1, log_start: -1 };

    fn of(response: &PartitionResponse) -> Self {
        if response.error_code != 0 {
            return Self::NONE;
        }
        Self {
            high_watermark: response.high_watermark,
            last_stable: response.last_stable_offset,
            log_start: response.log_start_offset,
        }
    }
}

impl SessionPartitions {
    /// The bytes of a session with so many partitions and topics. `names` has the length of the topic's
    /// name for each partition: a fetch may repeat it as often.
    pub fn bytes_of(partitions: usize, topics: usize, names: usize) -> usize {
        partitions * size_of::<SessionPartition>() + topics * FETCH_SESSION_TOPIC_BYTES + names
    }

    /// A session without partitions, and the memory for them.
    pub fn new(memory: Reservation) -> Self {
        Self { partitions: Vec::new(), topics: BTreeSet::new(), memory }
    }

    /// The partitions as a full request would name them.
    pub fn wanted(&self) -> impl Iterator<Item = (TopicReference<'_>, WantedPartition)> {
        self.partitions.iter().map(|partition| (partition.topic.reference(), partition.wanted))
    }

    /// Applies the partitions that a request names, and those that it forgets. A known partition keeps
    /// its place, a new one comes last. Returns their number, or `None` without memory for them, or
    /// when a full request could not name as many.
    pub fn update<'a>(
        &mut self,
        wanted: impl Iterator<Item = (TopicReference<'a>, WantedPartition)>,
        forgotten: impl Iterator<Item = (TopicReference<'a>, i32)>,
    ) -> Option<usize> {
        let wanted = wanted.map(|(topic, wanted)| (topic, wanted.index, Some(wanted)));
        let forgotten = forgotten.map(|(topic, index)| (topic, index, None));
        let changes = wanted.chain(forgotten).enumerate().map(|(position, change)| {
            let (topic, index, wanted) = change;
            PartitionChange { topic, index, position, wanted, is_known: false }
        });
        let mut changes: Vec<PartitionChange<'_>> = changes.collect();
        if changes.is_empty() {
            return Some(self.partitions.len());
        }
        // The last mention of a partition counts.
        changes.sort_by(|a, b| a.cmp_partition(b.topic, b.index).then(b.position.cmp(&a.position)));
        changes.dedup_by(|later, first| first.cmp_partition(later.topic, later.index).is_eq());
        self.partitions.retain_mut(|known| {
            let (topic, index) = (known.topic.reference(), known.wanted.index);
            let found = changes.binary_search_by(|change| change.cmp_partition(topic, index));
            let Ok(found) = found else { return true };
            changes[found].is_known = true;
            changes[found].wanted.inspect(|wanted| known.wanted = *wanted).is_some()
        });
        changes.retain(|change| !change.is_known && change.wanted.is_some());
        changes.sort_by_key(|change| change.position);
        self.partitions.reserve_exact(changes.len());
        for PartitionChange { topic, wanted, .. } in changes {
            let Some(wanted) = wanted else { continue };
            let topic = self.topic(topic);
            let sent = SentOffsets::NONE;
            self.partitions.push(SessionPartition { topic, wanted, sent, comes_last: false });
        }
        // One reference is the set's own.
        self.topics.retain(|topic| Arc::strong_count(topic) > 1);
        let is_legal = self.partitions.len() <= REQUEST_ELEMENTS_MAX;
        (is_legal && self.adjust_memory()).then_some(self.partitions.len())
    }

    /// The session's own copy of a topic. Consecutive partitions mostly have the same.
    fn topic(&mut self, named: TopicReference<'_>) -> Arc<SessionTopic> {
        if let Some(last) = self.partitions.last().filter(|last| last.topic.reference() == named) {
            return Arc::clone(&last.topic);
        }
        let topic = Arc::new(SessionTopic { id: named.id, name: named.name.into() });
        if let Some(known) = self.topics.get(&topic) {
            return Arc::clone(known);
        }
        self.topics.insert(Arc::clone(&topic));
        topic
    }

    fn adjust_memory(&mut self) -> bool {
        if self.partitions.capacity() > 2 * self.partitions.len() {
            self.partitions.shrink_to_fit();
        }
        let names = self.partitions.iter().map(|partition| partition.topic.name.len()).sum();
        let bytes = Self::bytes_of(self.partitions.capacity(), self.topics.len(), names);
        if bytes > self.memory.bytes() {
            return self.memory.try_grow(bytes - self.memory.bytes());
        }
        self.memory.resize(bytes);
        true
    }

    /// Notes what a response tells the client. `topics` has each partition of the session, in order.
    /// The response keeps all partitions when it is a full one, and else those with news: records, an
    /// error, another offset than before, or a broker to fetch from instead.
    ///
    /// Partitions with records come last in the next response, so that the limit on its bytes starves
    /// none. So do those with an error: the read of an unreadable partition uses up a part of the limit,
    /// too. Kafka's Java client does the same in its full requests.
    pub fn note_response(&mut self, topics: &mut Vec<FetchTopic>, is_full: bool) {
        let mut partitions = self.partitions.iter_mut();
        let mut is_reordered = false;
        for topic in topics.iter_mut() {
            topic.partitions.retain(|response| {
                let Some(partition) = partitions.next() else { return true };
                debug_assert_eq!(partition.wanted.index, response.index, "in the same order");
                let sent = SentOffsets::of(response);
                partition.comes_last = !response.records.is_empty() || response.error_code != 0;
                is_reordered |= partition.comes_last;
                let has_news = partition.comes_last
                    || response.preferred_read_replica != -1
                    || partition.sent != sent;
                partition.sent = sent;
                is_full || has_news
            });
        }
        topics.retain(|topic| !topic.partitions.is_empty());
        if is_reordered {
            self.partitions.sort_by_key(|partition| partition.comes_last);
        }
    }
}

impl PartitionChange<'_> {
    fn cmp_partition(&self, topic: TopicReference<'_>, index: i32) -> Ordering {
        (self.topic, self.index).cmp(&(topic, index))
    }
}
