//! Dead letters (KIP-1191). A group's coordinator writes them, and two that disagree about that role do no harm.
//!
//! 1. It builds a batch for the first dead records of a partition.
//! 2. The control plane stores the plan of that batch, and assigns a producer epoch to it.
//! 3. The batch takes the usual write path, which stores one first batch per epoch.
//! 4. The control plane finds that epoch in the dead-letter topic, and finishes the records.
//!
//! After a failure at any step, the next attempt gets the same plan. So each record has exactly one letter.

use std::ops::Range;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{DueLetters, ShareConfigs};
use ottla_format::command::ShareOperation;
use ottla_format::state::{DeadCause, DeliveryRange, DeliveryState};
use ottla_model::{GroupId, Offset, PartitionId};
use ottla_storage::read::ReadError;
use ottla_wire::batch::builder::BatchBuilder;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{FetchedRecord, PlainBatch};
use tokio::sync::Mutex;

use crate::configs::group;
use crate::service::resolver::check_changeable;
use crate::service::{
    AclOperation, Caller, IsolationLevel, Service, ServiceError, ServiceErrorKind as Kind,
    TopicKey, partition_of,
};
use crate::share::limits::{
    LETTER_HEADERS_MAX, LETTER_SOURCE_BYTES_MAX, LETTER_WRITES, LETTERS_BYTES, LETTERS_INTERVAL,
    LETTERS_MAX,
};
use crate::share::read_from;

/// The letters of one batch, while it is built.
struct LetterBatch {
    /// The topic, the partition and the group of the records.
    origin: [String; 3],
    /// The records without a letter, the first one last.
    left: Vec<DeliveryRange>,
    /// The limit of the dead-letter topic.
    bytes_max: usize,
    builder: BatchBuilder,
    offsets: Vec<Range<Offset>>,
    count: usize,
    is_full: bool,
}

impl LetterBatch {
    fn next(&self) -> Option<Offset> {
        self.left.last().filter(|_| !self.is_full).map(|range| range.offsets.start)
    }

    /// Adds the letters of the records below `end`. One that `source` lacks has only the headers of its origin.
    fn add_until(&mut self, end: Offset, source: Option<&PlainBatch>) {
        let mut records = source
            .into_iter()
            .flat_map(|batch| batch.records_within(LETTER_HEADERS_MAX))
            .flatten()
            .peekable();
        while let Some(offset) = self.next().filter(|offset| *offset < end) {
            while records.next_if(|record| record.offset < offset.0).is_some() {}
            let mut fits = self.push(records.next_if(|record| record.offset == offset.0));
            if !fits && self.count == 0 {
                tracing::warn!(origin = ?self.origin, %offset, "a dead letter exceeds max.message.bytes; omitting its content");
                fits = self.push(None);
            }
            self.is_full = !fits || self.count == LETTERS_MAX;
        }
    }

    fn push(&mut self, content: Option<FetchedRecord<'_>>) -> bool {
        let range = self.left.last_mut().expect("the caller has found a next record");
        let ([topic, partition, group], at) = (&self.origin, range.offsets.start);
        let (offset, count) = (at.0.to_string(), range.count.to_string());
        let message = match range.state {
            DeliveryState::Dead(DeadCause::Rejected) => "Offset rejected by client.",
            _ => "Offset delivery count exceeded the threshold.",
        };
        let headers: [(&str, &str); 6] = [
            ("__dlq.errors.topic", topic),
            ("__dlq.errors.partition", partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", group),
            ("__dlq.errors.delivery.count", &count),
            ("__dlq.errors.message", message),
        ];
        let mut letter = content.unwrap_or_default();
        // A producer must not forge an origin.
        letter.headers.retain(|(name, _)| !name.starts_with(b"__dlq.errors."));
        letter
            .headers
            .extend(headers.map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))));
        if !self.builder.push(
            &letter,
            if self.count == 0 { self.bytes_max } else { self.bytes_max.min(LETTERS_BYTES) },
        ) {
            return false;
        }
        (range.offsets.start, self.count) = (at.plus(1), self.count + 1);
        self.left.pop_if(|range| range.offsets.is_empty());
        match self.offsets.last_mut() {
            Some(last) if last.end == at => last.end = at.plus(1),
            _ => self.offsets.push(at..at.plus(1)),
        }
        true
    }
}

impl Service {
    /// The topic with this name, if the caller may direct dead letters to it.
    pub(in crate::service) fn letter_topic(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<Arc<TopicInfo>, ServiceError> {
        let refusal = |reason: &str| {
            ServiceError::new(
                Kind::InvalidConfig,
                format!("The dead-letter topic {name:?} {reason}."),
            )
        };
        let topic = match self.resolver(caller).topic(AclOperation::Write, TopicKey::Name(name)) {
            Err(Kind::UnknownTopic) => return Err(refusal("does not exist: create it")),
            found => found.map_err(ServiceError::explained)?,
        };
        check_changeable(&topic).map_err(|_| refusal("is internal: choose another one"))?;
        if topic
            .configs
            .get(ShareConfigs::TOPIC_TAKES_LETTERS)
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
        {
            return Err(refusal("has errors.deadletterqueue.group.enable=false"));
        }
        match self.context.cluster.of_topic(&topic).keys_required {
            true => Err(refusal("is compacted, and would lose letters: set cleanup.policy=delete")),
            false => Ok(topic),
        }
    }

    /// Never returns.
    pub(super) async fn write_dead_letters(self) {
        let (caller, groups) = (self.own_caller("ottla-dead-letters"), &self.context.groups);
        loop {
            let configs = groups.configs().all();
            let has_topic = |id: &&str| {
                ShareConfigs::new(&configs, id).text(ShareConfigs::LETTER_TOPIC).is_some()
            };
            let is_own = |id: &GroupId| {
                groups.coordinators().of(id).is_ok_and(|one| one.author.broker == groups.own())
            };
            let own = group::names(&configs)
                .filter(has_topic)
                .map(GroupId::from)
                .filter(is_own)
                .collect();
            if !self.write_all_letters(&caller, own).await {
                ottla_env::delay(LETTERS_INTERVAL).await;
            }
        }
    }

    /// Writes one batch for each partition of these groups. Returns whether any was stored.
    async fn write_all_letters(&self, caller: &Caller, mut groups: Vec<GroupId>) -> bool {
        let (mut after, mut has_stored, decompression) = (None, false, &Mutex::new(()));
        while !groups.is_empty() {
            let page =
                self.context.control.due_letters(groups.clone(), after).await.unwrap_or_default();
            let Some(last) = page.last() else { break };
            groups.retain(|group| *group >= last.group);
            after = Some(last.source);
            let mut writes = stream::iter(page).map(|due| async move {
                let written = self.write_letters(caller, &due, decompression).await;
                written.inspect_err(|error| {
                    self.context.metrics.share().letter_failures.inc();
                    tracing::warn!(group = %due.group, %error, "cannot write dead letters; their partition stalls");
                })
            }).buffer_unordered(LETTER_WRITES);
            while let Some(written) = writes.next().await {
                has_stored |= written == Ok(true);
            }
        }
        has_stored
    }

    /// Returns `false` if another broker or an operator has changed the records meanwhile.
    async fn write_letters(
        &self,
        caller: &Caller,
        due: &DueLetters,
        decompression: &Mutex<()>,
    ) -> Result<bool, ServiceError> {
        let (context, source) = (&*self.context, due.source);
        let topic = self.letter_topic(caller, &due.topic)?;
        let origin = context.view.topic(source.topic).ok_or(Kind::UnknownTopicId)?;
        let planned = due.planned.filter(|target| target.topic == topic.id);
        let target =
            planned.map_or_else(|| partition_of(&topic, source.index.0 % topic.partitions), Ok)?;
        let empty = || LetterBatch {
            origin: [
                origin.name.to_string(),
                source.index.0.to_string(),
                due.group.as_str().to_owned(),
            ],
            left: due.ranges.iter().rev().cloned().collect(),
            bytes_max: context.cluster.of_topic(&topic).batch_bytes_max,
            builder: BatchBuilder::default(),
            offsets: Vec::new(),
            count: 0,
            is_full: false,
        };
        let is_short =
            |batch: &LetterBatch| batch.count == 0 || (planned.is_some() && !batch.left.is_empty());
        let mut batch = if due.copies {
            self.copy_records(source, empty(), decompression).await?
        } else {
            empty()
        };
        // Also for a plan from before a change of the configs.
        if is_short(&batch) {
            batch = empty();
            batch.add_until(Offset(i64::MAX), None);
        }
        if is_short(&batch) {
            return Err(ServiceError::fixed(
                Kind::BatchTooLarge,
                "raise max.message.bytes of the dead-letter topic",
            ));
        }
        let plan = ShareOperation::PlanLetters { source, offsets: batch.offsets, target };
        let Some(producer) =
            self.share.operate(&due.group, plan).await?.ok().and_then(|outcome| outcome.producer)
        else {
            return Ok(false);
        };
        let bytes = batch.builder.finish(producer, context.clock.now());
        self.produce_own(caller, (TopicKey::Id(target.topic), target.index.0), bytes).await?;
        context.metrics.share().letters.add(batch.count as u64);
        Ok(true)
    }

    async fn copy_records(
        &self,
        source: PartitionId,
        mut batch: LetterBatch,
        decompression: &Mutex<()>,
    ) -> Result<LetterBatch, ServiceError> {
        while let Some(offset) = batch.next() {
            let records = match read_from(
                &self.context,
                (source, offset),
                1,
                IsolationLevel::ReadUncommitted,
            )
            .await
            {
                Err(ReadError::OffsetOutOfRange) => {
                    batch.add_until(offset.plus(1), None);
                    continue;
                }
                read => {
                    read.map_err(|error| ServiceError::new(Kind::Storage, error.to_string()))?
                }
            };
            let end = records
                .next_offset
                .ok_or(ServiceError::fixed(Kind::Storage, "the record is not readable yet"))?;
            let _turn = decompression.lock().await;
            let copied = ottla_env::spawn_blocking(move || {
                let plain = PlainBatch::within(
                    &records.pieces.concat(),
                    LETTER_SOURCE_BYTES_MAX,
                    &mut Scratch::default(),
                );
                let plain = plain.inspect_err(|error| tracing::warn!(%source, %offset, %error, "cannot copy a batch into dead letters"));
                batch.add_until(end, plain.ok().as_ref());
                batch
            });
            batch = copied.await.map_err(|_| Kind::Internal)?;
        }
        Ok(batch)
    }
}
