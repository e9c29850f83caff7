//! The fetched records of the source and of the result topics, until they are judged.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_env::delay;
use ottla_jobs::JobMemoryAccount;
use ottla_model::Offset;
use ottla_service::ServiceErrorKind;
use ottla_service::owned::OwnedHold;
use ottla_service::records::is_transient;

use super::layout::{EngineLayout, InputTopic};
use crate::error::{PipelineError, PipelineResult};
use crate::judge::{PipelineJudge, ResultPlace};
use crate::limits::READ_PAUSE;
use crate::log::{InputPosition, LogFetchError, LogReader, PipelineAccess, ReadReservation};
use crate::messages::LogRecord;
use crate::reports::PipelineNotice;
use crate::stored::{PipelineProgress, TopicPositions};

/// One partition that the engine reads.
pub(super) struct InputPartition {
    /// The stage of a result topic; `None` for the source.
    pub slot: Option<usize>,
    /// The position of its next fetch.
    pub position: InputPosition,
    pub records: VecDeque<LogRecord>,
    /// The memory of the fetch that those come from. One record keeps its whole batch.
    bytes: usize,
    last_stable: i64,
    /// Its high watermark at the mark of [`EngineInputs`].
    marked_end: i64,
    high_watermark: i64,
    is_blocked: bool,
}

/// All of them. The source and the results are each fetched again only when their records are judged, which bounds the
/// memory.
pub(super) struct EngineInputs<'a> {
    access: PipelineAccess<'a>,
    reader: LogReader<'a>,
    layout: EngineLayout,
    pub results: Vec<InputPartition>,
    pub source: Vec<InputPartition>,
    /// The steady time before which all stored results are judged.
    pub heard_until: i64,
    /// The steady time before a fetch whose high watermarks are not reached yet.
    mark: Option<i64>,
    pub source_error: Option<String>,
}

impl InputPartition {
    /// The offset of its first record that is not judged.
    fn judged_until(&self) -> i64 {
        self.records.front().map_or(self.position.offset, |record| record.offset)
    }
}

impl<'a> EngineInputs<'a> {
    /// Continues at the stored positions. A topic that was created again is read from its beginning.
    pub fn new(
        access: PipelineAccess<'a>,
        layout: EngineLayout,
        progress: &mut PipelineProgress,
        memory: &JobMemoryAccount,
    ) -> Self {
        let mut results = Vec::new();
        for (slot, topic) in &layout.results {
            results.extend(partitions_of(topic, Some(*slot), &mut progress.stages[*slot].results));
        }
        let mut source = Vec::new();
        if let Ok(topic) = &layout.source {
            if topic.stored_id != progress.source.topic {
                let message = format!(
                    "the source {} was deleted and created again: records that were unread then start no instance",
                    topic.name
                );
                note_loss(access, progress, message);
            }
            source = partitions_of(topic, None, &mut progress.source);
        }
        Self {
            access,
            reader: LogReader::within(access, memory),
            source_error: layout.source.as_ref().err().cloned(),
            layout,
            results,
            source,
            heard_until: -1,
            mark: None,
        }
    }

    pub fn has_results(&self) -> bool {
        self.results.iter().any(|input| !input.records.is_empty())
    }

    pub fn has_source_records(&self) -> bool {
        self.source.iter().any(|input| !input.records.is_empty())
    }

    /// Whether all results are judged that the last fetch has seen.
    pub fn is_caught_up(&self) -> bool {
        self.mark.is_none()
    }

    /// Fetches further records. Returns false if the session has to start again.
    pub async fn fetch(
        &mut self,
        judge: &mut PipelineJudge,
        wants_source: bool,
        wait: Duration,
    ) -> PipelineResult<bool> {
        let wants_results = !self.has_results();
        let wants_source = wants_source && !self.has_source_records();
        // Each fetch begins with another partition, so that a busy one starves none.
        for inputs in [&mut self.results, &mut self.source] {
            let steps = inputs.len().min(1);
            inputs.rotate_left(steps);
        }
        let results = self.results.iter_mut().filter(|_| wants_results);
        let source = self.source.iter_mut().filter(|input| wants_source && !input.is_blocked);
        let mut inputs: Vec<&mut InputPartition> = results.chain(source).collect();
        if inputs.is_empty() {
            return Ok(true);
        }
        let positions: Vec<InputPosition> = inputs.iter().map(|input| input.position).collect();
        let mut failures = Vec::new();
        let mut has_advanced = false;
        let is_behind = inputs.iter().any(|input| input.position.offset < input.last_stable);
        let fetched = self.reader.fetch(&positions, wait, is_behind).await;
        for (input, fetched) in inputs.iter_mut().zip(fetched) {
            match fetched {
                Ok(fetch) => {
                    has_advanced |= fetch.next > input.position.offset;
                    input.records = fetch.records.into();
                    input.bytes = fetch.bytes;
                    input.last_stable = fetch.bounds.last_stable.0;
                    input.position.offset = fetch.next;
                    input.high_watermark = fetch.bounds.high_watermark.0;
                }
                Err(error) => {
                    input.last_stable = 0;
                    failures.push((input.slot, input.position, error));
                }
            }
        }
        // A fetch that a quota has refused has no offsets.
        let has_ends =
            self.results.iter().all(|input| input.high_watermark >= input.position.offset);
        if wants_results
            && has_ends
            && self.mark.is_none()
            && failures.iter().all(|(slot, ..)| slot.is_none())
        {
            self.mark = Some(judge.now.steady);
            self.results.iter_mut().for_each(|input| input.marked_end = input.high_watermark);
        }
        if !has_advanced && (is_behind || !failures.is_empty()) {
            delay(READ_PAUSE).await;
        }
        for (slot, position, error) in failures {
            if !self.handle_failure(judge, slot, position, error).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The memory of the last fetch.
    pub fn take_memory(&mut self) -> Option<ReadReservation> {
        self.reader.take_memory()
    }

    /// Drops the records that are not judged yet, as far as they exceed a bound. They are fetched again. Returns the memory
    /// of the others.
    pub fn trim(&mut self, bytes_max: usize) -> usize {
        let mut kept = 0;
        for input in self.results.iter_mut().chain(&mut self.source) {
            if !input.records.is_empty() && kept + input.bytes <= bytes_max {
                kept += input.bytes;
            } else {
                input.position.offset = input.judged_until();
                input.records = VecDeque::new();
            }
        }
        kept
    }

    /// Notes how far the results are judged.
    pub fn note_heard(&mut self) {
        if self.results.iter().all(|input| input.judged_until() >= input.marked_end)
            && let Some(time) = self.mark.take()
        {
            self.heard_until = time;
        }
    }

    /// Stores the positions behind the judged records.
    pub fn store_positions(&self, progress: &mut PipelineProgress) {
        for input in self.results.iter().chain(&self.source) {
            let positions =
                input.slot.map_or(&mut progress.source, |slot| &mut progress.stages[slot].results);
            positions.set(input.position.partition, input.judged_until());
        }
    }

    /// The holds that keep the unread records.
    pub fn holds(&self, progress: &PipelineProgress) -> Vec<OwnedHold> {
        let hold = |topic: &InputTopic, positions: &TopicPositions| OwnedHold {
            topic: topic.id,
            offsets: positions.offsets.iter().copied().map(Offset).collect(),
        };
        let results = self
            .layout
            .results
            .iter()
            .map(|(slot, topic)| hold(topic, &progress.stages[*slot].results));
        results
            .chain(self.layout.source.iter().map(|topic| hold(topic, &progress.source)))
            .collect()
    }

    async fn handle_failure(
        &mut self,
        judge: &mut PipelineJudge,
        slot: Option<usize>,
        position: InputPosition,
        error: LogFetchError,
    ) -> PipelineResult<bool> {
        let InputPosition { partition, offset, .. } = position;
        let topic =
            slot.map_or(self.layout.source.as_ref().ok(), |slot| self.layout.results.get(&slot));
        let name = &topic.expect("only known topics are fetched").name;
        let place = format!("the topic {name}, partition {partition}, at offset {offset}");
        let inputs = if slot.is_some() { &mut self.results } else { &mut self.source };
        let input = inputs
            .iter_mut()
            .find(|input| input.slot == slot && input.position.partition == partition);
        let input = input.expect("it was fetched");
        let reason = match error {
            LogFetchError::Refused(kind) if is_transient(kind) => return Ok(true),
            // The next session finds out which topics it has.
            LogFetchError::Refused(
                ServiceErrorKind::UnknownTopic
                | ServiceErrorKind::UnknownTopicId
                | ServiceErrorKind::TopicDenied,
            ) => return Ok(false),
            LogFetchError::Refused(ServiceErrorKind::OffsetOutOfRange) => {
                let (_, bounds) = self.access.bounds(name).await?;
                let start = bounds.get(partition as usize).map_or(0, |bounds| bounds.log_start.0);
                if start > offset {
                    let progress = &mut judge.documents.progress;
                    progress.counts.lost += if slot.is_none() { start.abs_diff(offset) } else { 0 };
                    let message =
                        format!("{} unread offsets were deleted in {place}", start - offset);
                    note_loss(self.access, progress, message);
                    input.position.offset = start;
                    return Ok(true);
                }
                "the partition ends before it".to_owned()
            }
            LogFetchError::Unreadable { end, reason } => match slot {
                Some(slot) => {
                    judge.refuse(
                        ResultPlace { slot, partition, offset },
                        &format!("its batch is unreadable: {reason}"),
                    );
                    input.position.offset = end.max(offset + 1);
                    return Ok(true);
                }
                None => format!(
                    "{reason}; delete the records before offset {end}, then pause and resume the pipeline"
                ),
            },
            LogFetchError::Refused(kind) => format!("{kind:?}"),
        };
        let message = format!("cannot read {place}: {reason}");
        if slot.is_some() {
            return Err(PipelineError::conflict(message));
        }
        input.is_blocked = true;
        self.source_error = Some(message);
        Ok(true)
    }
}

fn partitions_of(
    topic: &InputTopic,
    slot: Option<usize>,
    positions: &mut TopicPositions,
) -> Vec<InputPartition> {
    if positions.topic != topic.stored_id {
        *positions = TopicPositions::new(topic.stored_id);
    }
    let input = |partition| InputPartition {
        slot,
        position: InputPosition { topic: topic.id, partition, offset: positions.get(partition) },
        records: VecDeque::new(),
        bytes: 0,
        last_stable: 0,
        marked_end: 0,
        high_watermark: 0,
        is_blocked: false,
    };
    (0..topic.partitions).map(input).collect()
}

fn note_loss(access: PipelineAccess<'_>, progress: &mut PipelineProgress, message: String) {
    tracing::warn!(pipeline = access.names.0, namespace = %access.caller.namespace(), "{message}");
    progress.last_loss = Some(PipelineNotice { time: access.service.now().0, message });
}
