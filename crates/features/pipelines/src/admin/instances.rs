//! Lists and histories of instances. They are read from the topics, so they need no engine and no index.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use ottla_env::compiled_once;
use ottla_model::printable;
use ottla_service::{Caller, ClientTopic};

use super::Pipelines;
use crate::error::{PipelineError, PipelineResult};
use crate::limits::{
    EVENTS_MAX, HISTORY_SEARCH_OFFSETS_MAX, HISTORY_WINDOW_OFFSETS, PAGE_INSTANCES,
    PAGE_INSTANCES_MAX, SCAN_BYTES_MAX, SCAN_INSTANCES_MAX,
};
use crate::log::{LogReader, PipelineAccess};
use crate::messages::LogRecord;
use crate::reports::{
    InstanceEvent, InstanceStage, InstanceStageState, PipelineInstance, PipelineInstancePage,
    PipelineInstanceQuery, PipelineInstanceState as State,
};
use crate::stored::{
    self, FAILED_PARTITION, InstanceId, InstanceRecord, LateResult, PipelineDocuments,
    RUNNING_PARTITION, StagePhase, StageRun,
};

/// The sections of a list, with the beginnings of their cursors.
const SECTIONS: [(State, &str); 3] =
    [(State::Running, "running."), (State::Failed, "failed."), (State::Completed, "completed.")];

/// The instances that a scan of the running or the failed partition looks for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct InstanceFilter {
    pub only: Option<InstanceId>,
    pub from: Option<InstanceId>,
    /// The stage that is active or has failed.
    pub slot: Option<usize>,
}

/// The last records of the first instances that pass a filter.
#[derive(Debug, Default)]
pub(super) struct InstanceScan {
    pub found: BTreeMap<InstanceId, Bytes>,
    /// The first instance for which it had no room. It is exact below that one.
    pub ceiling: Option<InstanceId>,
    bytes: usize,
}

impl InstanceScan {
    /// Reads the running or the failed instances.
    pub async fn of(
        access: PipelineAccess<'_>,
        documents: &PipelineDocuments,
        partition: i32,
        filter: InstanceFilter,
    ) -> PipelineResult<Self> {
        let (topic, bounds) = access.state(documents).await?;
        let bounds = bounds[partition as usize];
        let floor = if partition == RUNNING_PARTITION { documents.progress.floor } else { 0 };
        let offsets = floor.max(bounds.log_start.0)..bounds.last_stable.0;
        let mut scan = Self::default();
        LogReader::new(access)
            .scan(&topic, partition, offsets, &mut |record| scan.add(&record, filter))
            .await?;
        Ok(scan)
    }

    /// The record of one running or failed instance.
    pub async fn find(
        access: PipelineAccess<'_>,
        documents: &PipelineDocuments,
        partition: i32,
        key: InstanceId,
    ) -> PipelineResult<Option<InstanceRecord>> {
        let filter = InstanceFilter { only: Some(key), ..InstanceFilter::default() };
        let scan = Box::pin(Self::of(access, documents, partition, filter)).await?;
        scan.found.get(&key).map(|value| stored::decode(value, "instance")).transpose()
    }

    fn add(&mut self, record: &LogRecord, filter: InstanceFilter) {
        let Some(key) = record.key.as_deref().and_then(InstanceId::decode) else { return };
        if filter.only.is_some_and(|only| only != key)
            || Some(key) < filter.from
            || self.ceiling.is_some_and(|ceiling| key >= ceiling)
        {
            return;
        }
        self.bytes -= self.found.remove(&key).map_or(0, |value| value.len());
        let passes = |value: &&[u8]| filter.slot.is_none_or(|slot| is_at(value, slot));
        if let Some(value) = record.value.as_deref().filter(passes) {
            self.bytes += value.len();
            self.found.insert(key, Bytes::copy_from_slice(value));
        }
        while self.found.len() > SCAN_INSTANCES_MAX || self.bytes > SCAN_BYTES_MAX {
            let (last, value) = self.found.pop_last().expect("it has bytes");
            self.bytes -= value.len();
            self.ceiling = Some(last);
        }
    }

    /// Keeps the first instances. Returns the one with which the next scan begins.
    pub fn truncate(&mut self, count: usize) -> Option<InstanceId> {
        let next = self.found.keys().nth(count).copied();
        self.found.retain(|key, _| next.is_none_or(|next| *key < next));
        next.or(self.ceiling)
    }
}

fn is_at(value: &[u8], slot: usize) -> bool {
    let Ok(record) = stored::decode::<InstanceRecord>(value, "instance") else { return false };
    let stage = record.stages.iter().find(|stage| stage.slot == slot);
    stage.is_some_and(|stage| stage.is_active() || stage.phase == StagePhase::Failed)
}

/// Reads the id of an instance as a user types it.
pub(super) fn parse_id(documents: &PipelineDocuments, id: &str) -> PipelineResult<InstanceId> {
    InstanceId::parse(id, Some(documents.progress.source.topic)).ok_or_else(|| {
        PipelineError::invalid(format!(
            "\"{:.80}\" is no instance: use an id from `ottla pipeline instances`, or PARTITION-OFFSET",
            printable(id)
        ))
    })
}

/// The slot of a stage that a user names.
pub(super) fn find_slot(documents: &PipelineDocuments, stage: &str) -> PipelineResult<usize> {
    documents.progress.slot(stage).ok_or_else(|| {
        let known: Vec<&str> = documents.progress.stages.iter().map(|stage| &*stage.name).collect();
        PipelineError::invalid(format!(
            "unknown stage \"{:.60}\"; the stages are {}",
            printable(stage),
            known.join(", ")
        ))
    })
}

pub(super) fn invalid_cursor() -> PipelineError {
    PipelineError::invalid("the cursor is invalid: pass `next` of the last answer unchanged")
}

impl Pipelines {
    /// A page of instances. Needs READ on the state topic and on the history topic.
    #[compiled_once]
    pub async fn instances(
        &self,
        caller: &Caller,
        name: &str,
        query: &PipelineInstanceQuery,
    ) -> Result<PipelineInstancePage, PipelineError> {
        let access = self.access(caller, name)?;
        let documents = access.documents().await?;
        let slot = query.stage.as_deref().map(|stage| find_slot(&documents, stage)).transpose()?;
        let limit = query.limit.unwrap_or(PAGE_INSTANCES).clamp(1, PAGE_INSTANCES_MAX);
        let cursor = query.cursor.as_deref().unwrap_or(SECTIONS[0].1);
        let first = SECTIONS
            .iter()
            .position(|(_, prefix)| cursor.starts_with(prefix))
            .ok_or_else(invalid_cursor)?;
        let mut instances = Vec::new();
        for &(state, prefix) in &SECTIONS[first..] {
            if query.state.is_some_and(|wanted| wanted != state)
                || (slot.is_some() && state == State::Completed)
            {
                continue;
            }
            let from = cursor.strip_prefix(prefix).filter(|from| !from.is_empty());
            let room = limit - instances.len();
            let (found, next) = if state == State::Completed {
                let before = from.map(str::parse).transpose().map_err(|_| invalid_cursor())?;
                let (found, next) = Box::pin(completed_page(access, before, room)).await?;
                (found, next.map(|offset| offset.to_string()))
            } else {
                let from = from
                    .map(|id| InstanceId::parse(id, None).ok_or_else(invalid_cursor))
                    .transpose()?;
                let filter = InstanceFilter { only: None, from, slot };
                let mut scan =
                    Box::pin(InstanceScan::of(access, &documents, partition_of(state), filter))
                        .await?;
                let next = scan.truncate(room).map(|key| key.to_string());
                (scan.found.into_iter().collect(), next)
            };
            for (key, value) in found {
                instances.push(PipelineInstance {
                    history: Vec::new(),
                    ..described(&documents, key, stored::decode(&value, "instance")?, state)
                });
            }
            if let Some(next) = next {
                return Ok(PipelineInstancePage {
                    instances,
                    next: Some(format!("{prefix}{next}")),
                });
            }
        }
        Ok(PipelineInstancePage { instances, next: None })
    }

    /// One instance with its history. It needs the same rights.
    #[compiled_once]
    pub async fn instance(
        &self,
        caller: &Caller,
        name: &str,
        id: &str,
    ) -> Result<PipelineInstance, PipelineError> {
        let access = self.access(caller, name)?;
        let documents = access.documents().await?;
        let key = parse_id(&documents, id)?;
        let source = &documents.progress.source;
        if key.topic == source.topic && key.offset >= source.get(key.partition) {
            let message =
                format!("no instance has the id {key}: the pipeline has not read that record");
            return Err(PipelineError::not_found(message));
        }
        // In the order in which an instance moves.
        for state in [State::Running, State::Failed] {
            let found = InstanceScan::find(access, &documents, partition_of(state), key).await?;
            if let Some(record) = found {
                return Ok(described(&documents, key, record, state));
            }
        }
        match Box::pin(find_completed(access, key)).await? {
            Ok(record) => Ok(described(&documents, key, record, State::Completed)),
            Err(results) => Err(unknown_instance(&documents, key, &results)),
        }
    }
}

fn partition_of(state: State) -> i32 {
    if state == State::Failed { FAILED_PARTITION } else { RUNNING_PARTITION }
}

async fn history(access: PipelineAccess<'_>) -> PipelineResult<(ClientTopic, Range<i64>)> {
    let (topic, bounds) = access.bounds(&access.names.history_topic()).await?;
    Ok((topic, bounds.first().map_or(0..0, |bounds| bounds.log_start.0..bounds.last_stable.0)))
}

/// The last completed instances before an offset, the newest first, and the offset before which the next page ends.
async fn completed_page(
    access: PipelineAccess<'_>,
    before: Option<i64>,
    count: usize,
) -> PipelineResult<(Vec<(InstanceId, Bytes)>, Option<i64>)> {
    let (topic, offsets) = history(access).await?;
    let mut end = before.map_or(offsets.end, |before| before.min(offsets.end));
    let mut reader = LogReader::new(access);
    let mut found = Vec::new();
    // Each transaction also has a marker.
    let mut width = 2 * (count as i64 + 1);
    while end > offsets.start {
        let start = offsets.start.max(end - width);
        // The notes about late results have left room on the page.
        width = (2 * width).min(HISTORY_WINDOW_OFFSETS);
        let mut window = Vec::new();
        reader.scan(&topic, 0, start..end, &mut |record| window.push(record)).await?;
        for record in window.into_iter().rev() {
            if found.len() == count {
                return Ok((found, Some(record.offset + 1)));
            }
            found.extend(record.key.as_deref().and_then(InstanceId::decode).zip(record.value));
        }
        end = start;
    }
    Ok((found, None))
}

/// Searches the history from its end. The record also gets the events of the results that have come after its completion.
pub(super) async fn find_completed(
    access: PipelineAccess<'_>,
    key: InstanceId,
) -> PipelineResult<Result<InstanceRecord, LateResults>> {
    let (topic, offsets) = history(access).await?;
    let first = offsets.start.max(offsets.end - HISTORY_SEARCH_OFFSETS_MAX);
    let wanted = key.encode();
    let mut reader = LogReader::new(access);
    let mut end = offsets.end;
    let mut found = None;
    let mut notes = BTreeMap::new();
    while found.is_none() && end > first {
        let start = first.max(end - HISTORY_WINDOW_OFFSETS);
        let mut visit = |record: LogRecord| {
            let Some((key, value)) = record.key.zip(record.value) else { return };
            if key == wanted {
                found = Some((record.offset, value));
            } else if key.starts_with(&wanted)
                && notes.len() < EVENTS_MAX
                && let Some((_, Some(slot))) = stored::payload_owner(&key)
                && let Ok(late) = stored::decode::<LateResult>(&value, "late result")
            {
                notes.insert(record.offset, (slot, late));
            }
        };
        reader.scan(&topic, 0, start..end, &mut visit).await?;
        end = start;
    }
    let Some((offset, value)) = found else { return Ok(Err(notes)) };
    let mut record: InstanceRecord = stored::decode(&value, "instance")?;
    for (slot, late) in notes.split_off(&offset).into_values() {
        // A stage that has had only one task can only have got its result again.
        let is_retried = |stage: &StageRun| stage.slot == slot && stage.attempt > 1;
        if record.run > 1 || record.stages.iter().any(is_retried) {
            record.note_late(slot, late);
        }
    }
    Ok(Ok(record))
}

/// The notes of an instance's results that did not count, with their slots, by their offsets in the history.
type LateResults = BTreeMap<i64, (usize, LateResult)>;

fn unknown_instance(
    documents: &PipelineDocuments,
    key: InstanceId,
    results: &LateResults,
) -> PipelineError {
    let mut message = format!(
        "no instance has the id {key}: its record was filtered, it was discarded, or it has completed too long ago"
    );
    let stages = results.values().filter_map(|(slot, _)| documents.progress.stages.get(*slot));
    let names: BTreeSet<&str> = stages.map(|stage| stage.name.as_str()).collect();
    if !names.is_empty() {
        message += "; a valid result has come since, so the work was done in these stages: ";
        message += &Vec::from_iter(names).join(", ");
    }
    PipelineError::not_found(message)
}

fn described(
    documents: &PipelineDocuments,
    key: InstanceId,
    record: InstanceRecord,
    state: State,
) -> PipelineInstance {
    // An update during this request may have added the stage.
    let name_of = |slot: usize| {
        documents.progress.stages.get(slot).map_or_else(String::new, |stage| stage.name.clone())
    };
    let stages = record.stages.into_iter().map(|stage| InstanceStage {
        name: name_of(stage.slot),
        state: match stage.phase {
            StagePhase::Pending => InstanceStageState::Pending,
            StagePhase::Ready | StagePhase::Issued(_) | StagePhase::Timed(_) => {
                InstanceStageState::Running
            }
            StagePhase::Backoff(_) => InstanceStageState::Retrying,
            StagePhase::Completed(_) => InstanceStageState::Completed,
            StagePhase::Failed => InstanceStageState::Failed,
        },
        attempts: stage.attempt,
        error: stage.error,
    });
    let history = record.events.into_iter().map(|event| InstanceEvent {
        time: record.started.saturating_add(event.elapsed_ms),
        kind: event.kind,
        stage: name_of(event.slot),
        attempt: event.attempt,
        detail: event.detail,
    });
    let history: Vec<InstanceEvent> = history.collect();
    PipelineInstance {
        id: key.to_string(),
        partition: key.partition,
        offset: key.offset,
        version: record.version,
        run: record.run,
        state,
        started: record.started,
        updated: history.last().map_or(record.started, |event| event.time),
        stages: stages.collect(),
        history,
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::TopicId;

    use super::*;

    fn key(offset: i64) -> InstanceId {
        InstanceId { partition: 0, offset, topic: TopicId(1) }
    }

    #[test]
    fn pages_of_a_full_scan_miss_no_instance() {
        let count = SCAN_INSTANCES_MAX as i64 + 10;
        let record = |offset, value: Option<&'static [u8]>| LogRecord {
            key: Some(key(offset).encode().into()),
            value: value.map(Bytes::from_static),
            ..LogRecord::default()
        };
        let scan = |from| {
            let mut scan = InstanceScan::default();
            let written = (0..count).map(|offset| record(offset, Some(b"x")));
            let ended = (1..count - 1).map(|offset| record(offset, None));
            let filter = InstanceFilter { from, ..InstanceFilter::default() };
            written.chain(ended).for_each(|record| scan.add(&record, filter));
            let next = scan.truncate(5);
            (scan.found.into_keys().collect::<Vec<_>>(), next)
        };
        let (first, next) = scan(None);
        assert_eq!(first, [key(0)]);
        assert_eq!(scan(next), (vec![key(count - 1)], None));
    }
}
