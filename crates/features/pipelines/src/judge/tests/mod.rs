//! A judge on topics in memory.

mod crashes;
mod late;
mod reads;
mod timeouts;
mod verdicts;

use std::collections::BTreeMap;

use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs, TopicId};
use ottla_service::records::NewRecord;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::PlainBatch;
use serde_json::{Value, json};

use super::*;
use crate::definition::PipelineDefinition;
use crate::definition::tests::diamond;
use crate::reports::PipelineCounts;
use crate::stored::{self, PipelineProgress, RUNNING_PARTITION, TopicPositions};

/// The committed side of a pipeline, and its present judge.
struct Court {
    judge: PipelineJudge,
    committed: PipelineDocuments,
    /// By the name of the topic and the partition. `None` is a marker.
    logs: BTreeMap<(String, i32), Vec<Option<NewRecord>>>,
    /// The tasks that no test has taken yet.
    tasks: Vec<Value>,
    sources: i64,
    restarts: u64,
    /// The reads of the state topic so far.
    reads: usize,
}

/// The payloads that one read returns.
const READ_RECORDS: usize = 20;

fn targets_of(documents: &PipelineDocuments) -> TargetTopics {
    let mut targets = TargetTopics::default();
    let mut add = |name: String, partitions| {
        let topic = TargetTopic {
            name,
            id: TopicId(1),
            partitions,
            bytes_max: 2_000,
            needs_keys: false,
            is_validated: false,
        };
        targets.topics.push(topic);
        targets.topics.len() - 1
    };
    add("state".to_owned(), 3);
    add("history".to_owned(), 1);
    let stages = &documents.progress.stages;
    let tasks =
        stages.iter().map(|stage| add(format!("{}.tasks", stage.name), 2)).enumerate().collect();
    let outputs: Vec<usize> =
        stages.iter().map(|stage| add(format!("{}.out", stage.name), 1)).collect();
    let of_versions = documents.versions.iter().map(|(number, version)| {
        (*number, version.slots.iter().map(|slot| vec![Some(outputs[*slot])]).collect())
    });
    TargetTopics { tasks, outputs: of_versions.collect(), ..targets }
}

fn unpacked(writes: RoundWrites) -> BTreeMap<TargetPartition, Vec<NewRecord>> {
    let producer = ProducerIdAndEpoch { id: ProducerId(1), epoch: ProducerEpoch(0) };
    let copy = bytes::Bytes::copy_from_slice;
    let mut unpacked: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (place, partition) in writes.partitions {
        for batch in partition.batches {
            let bytes = batch.builder.finish(producer, TimestampMs(0));
            assert!(bytes.len() <= 2_000 || batch.records == 1, "a batch exceeds its topic");
            let plain = PlainBatch::new(&bytes, &mut Scratch::default()).unwrap();
            let records = plain.records().flatten().map(|record| NewRecord {
                key: record.key.map(copy),
                value: record.value.map(copy),
                headers: record
                    .headers
                    .iter()
                    .map(|(name, value)| (copy(name), value.map(copy)))
                    .collect(),
                ..NewRecord::default()
            });
            unpacked.entry(place).or_default().extend(records);
        }
    }
    unpacked
}

impl Court {
    fn new(definition: PipelineDefinition) -> Self {
        let mut progress = PipelineProgress::new(TopicId(1), TopicPositions::new(TopicId(2)));
        progress.add_version(&definition);
        let versions = [(1, Arc::new(PipelineVersion::new(definition, &progress).unwrap()))].into();
        let committed = PipelineDocuments { progress, versions, owner: None };
        let mut judge =
            PipelineJudge::new(committed.clone(), targets_of(&committed), BTreeMap::new(), 0);
        judge.stores_clocks = true;
        Self {
            judge,
            committed,
            logs: BTreeMap::new(),
            tasks: Vec::new(),
            sources: 0,
            restarts: 0,
            reads: 0,
        }
    }

    /// Replaces the judge, which loses all that is not committed.
    fn restart(&mut self) {
        self.restart_with(|_| {});
    }

    fn restart_with(&mut self, change: fn(&mut TargetTopics)) {
        let mut targets = targets_of(&self.committed);
        change(&mut targets);
        let ends = self.logs.iter().map(|((name, partition), log)| {
            let target = targets.topics.iter().position(|topic| topic.name == *name).unwrap();
            (TargetPartition { target, partition: *partition }, log.len() as i64)
        });
        let ends = ends.collect();
        self.restarts += 1;
        let PipelineJudge { now, stores_clocks, .. } = self.judge;
        self.judge = PipelineJudge::new(self.committed.clone(), targets, ends, self.restarts << 32);
        self.judge.now = now;
        self.judge.stores_clocks = stores_clocks;
        let mut recovered = RecoveredInstances::default();
        let floor = self.committed.progress.floor;
        let running = self.records("state", RUNNING_PARTITION);
        running
            .iter()
            .filter(|record| record.offset >= floor)
            .for_each(|record| recovered.add(record));
        self.judge.recover(recovered).unwrap();
    }

    fn records(&self, topic: &str, partition: i32) -> Vec<LogRecord> {
        let log = self.logs.get(&(topic.to_owned(), partition)).into_iter().flatten();
        let records = (0..).zip(log).filter_map(|(offset, record)| {
            let NewRecord { key, value, headers, .. } = record.clone()?;
            Some(LogRecord { offset, timestamp: 0, key, value, headers })
        });
        records.collect()
    }

    /// The keys of a partition of the state that key compaction would keep.
    fn kept(&self, partition: i32) -> BTreeMap<bytes::Bytes, bytes::Bytes> {
        let records = self.records("state", partition).into_iter();
        let last: BTreeMap<_, _> =
            records.map(|record| (record.key.unwrap(), record.value)).collect();
        last.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }

    fn outputs(&self, stage: &str) -> Vec<Value> {
        let records = self.records(&format!("{stage}.out"), 0);
        records
            .iter()
            .map(|record| serde_json::from_slice(record.value.as_ref().unwrap()).unwrap())
            .collect()
    }

    fn counts(&self) -> PipelineCounts {
        self.committed.progress.counts
    }

    /// Repeats a decision until its payloads are loaded.
    fn loading<T>(&mut self, decide: impl Fn(&mut PipelineJudge) -> Result<T, MissingState>) -> T {
        loop {
            match decide(&mut self.judge) {
                Ok(decided) => return decided,
                Err(MissingState::Payload(offset)) => {
                    let mut records = self.records("state", PAYLOAD_PARTITION);
                    records.retain(|record| record.offset >= offset);
                    records.truncate(READ_RECORDS);
                    self.judge.add_payloads(offset, &records);
                }
                Err(MissingState::Failed(key)) => {
                    let mut scan = FailedScan::new(self.counts().failed, [key]);
                    self.records("state", FAILED_PARTITION)
                        .iter()
                        .for_each(|record| scan.add(record));
                    self.judge.add_failed(scan);
                }
            }
            self.reads += 1;
        }
    }

    /// Ends a round without a commit. Its tasks can be read all the same.
    fn write(&mut self) -> BTreeMap<TargetPartition, Vec<NewRecord>> {
        while self.judge.issue_next()
            || self.judge.store_next_clock()
            || self.loading(PipelineJudge::issue_deferred)
        {}
        let writes = unpacked(self.judge.end_round());
        for (place, records) in &writes {
            if self.judge.targets.topics[place.target].name.ends_with(".tasks") {
                let values = records.iter().map(|record| record.value.as_ref().unwrap());
                self.tasks
                    .extend(values.map(|value| serde_json::from_slice::<Value>(value).unwrap()));
            }
        }
        self.tasks.sort_by_key(|task| task["source"]["offset"].as_i64());
        writes
    }

    fn commit(&mut self) {
        let mut ends = Vec::new();
        for (place, records) in self.write() {
            let name = self.judge.targets.topics[place.target].name.clone();
            let log = self.logs.entry((name, place.partition)).or_default();
            log.extend(records.into_iter().map(Some).chain([None]));
            ends.push((place, log.len() as i64));
        }
        self.judge.committed(ends);
        self.committed = self.judge.documents.clone();
    }

    fn start(&mut self, value: Value) {
        let value = Some(value.to_string().into());
        let record = LogRecord {
            offset: self.sources,
            key: Some("key".into()),
            value,
            ..LogRecord::default()
        };
        self.judge.start(0, &record);
        self.sources += 1;
    }

    /// Removes the tasks of a stage.
    fn take(&mut self, stage: &str) -> Vec<Value> {
        self.tasks.extract_if(.., |task| task["stage"] == stage).collect()
    }

    #[track_caller]
    fn take_one(&mut self, stage: &str) -> Value {
        let mut tasks = self.take(stage);
        assert_eq!(tasks.len(), 1, "{stage}: {tasks:?}");
        tasks.remove(0)
    }

    /// Judges a record of a stage's result topic.
    fn send(&mut self, stage: &str, key: &str, value: &str) {
        let slot = self.judge.documents.progress.slot(stage).unwrap();
        let record = LogRecord {
            key: Some(key.to_owned().into()),
            value: Some(value.to_owned().into()),
            ..LogRecord::default()
        };
        self.loading(|judge| {
            judge.judge(ResultPlace { slot, partition: 0, offset: 0 }, &record, None)
        });
    }

    fn answer(&mut self, task: &Value, result: Value) {
        self.send(task["stage"].as_str().unwrap(), &task["task"].to_string(), &result.to_string());
        self.commit();
    }

    fn succeed(&mut self, task: &Value, output: impl Into<Value>) {
        self.answer(task, json!({"outputs": {"x": output.into()}}));
    }

    /// Completes the only task of a stage.
    #[track_caller]
    fn complete(&mut self, stage: &str) {
        let task = self.take_one(stage);
        self.succeed(&task, stage);
    }

    fn pass(&mut self, ms: i64) {
        self.judge.now.wall += ms;
        self.judge.now.steady += ms;
        while self.judge.fire_timer(self.judge.now.steady) {}
        self.commit();
    }
}

/// A diamond with this many instances.
fn started(instances: i64) -> Court {
    let mut court = Court::new(diamond());
    (0..instances).for_each(|number| court.start(json!(number)));
    court.commit();
    court
}

#[test]
fn a_task_follows_all_of_its_conditions_and_has_only_its_dependencies() {
    for restarts in [false, true] {
        let mut court = started(1);
        for (stage, open, inputs) in [
            ("a", 1, json!({})),
            ("c", 2, json!({})),
            ("b", 1, json!({"a": {"x": "a"}})),
            ("d", 1, json!({"b": {"x": "b"}, "c": {"x": "c"}})),
        ] {
            if restarts {
                court.restart();
            }
            assert_eq!(court.tasks.len(), open, "{:?}", court.tasks);
            let task = court.take_one(stage);
            assert_eq!((&task["inputs"], &task["source"]["value"]), (&inputs, &json!(0)));
            court.succeed(&task, stage);
            assert_eq!(court.outputs(stage), [stage]);
        }
        assert_eq!(court.counts(), PipelineCounts { completed: 1, ..PipelineCounts::default() });
        assert_eq!(court.records("d.out", 0)[0].key, Some("key".into()));
        assert_eq!(court.records("history", 0).len(), 1);
        assert!((0..3).all(|partition| court.kept(partition).is_empty()));
        assert_eq!(court.judge.memory_bytes(), 0);
    }
}

#[test]
fn a_failed_instance_frees_its_room_and_runs_again_from_a_stage() {
    let mut court = Court::new(PipelineDefinition { max_running: 1, ..diamond() });
    court.start(json!(0));
    court.commit();
    court.complete("a");
    let failing = court.take_one("b");
    court.answer(&failing, json!({"error": "no", "retry": false}));
    assert!(!court.judge.has_room(false), "the other branch still runs");
    court.complete("c");
    assert!(court.judge.has_room(false) && court.tasks.is_empty());
    assert_eq!(court.counts(), PipelineCounts { failed: 1, ..PipelineCounts::default() });

    let (key, value) = court.kept(FAILED_PARTITION).pop_first().unwrap();
    let mut record: InstanceRecord = stored::decode(&value, "instance").unwrap();
    record.retry(court.committed.present(), Some(2), 0);
    let retried =
        NewRecord { key: Some(key), value: Some(stored::encode(&record)), ..NewRecord::default() };
    court.logs.get_mut(&("state".to_owned(), RUNNING_PARTITION)).unwrap().push(Some(retried));
    court.restart();
    assert!(court.judge.admit_queued());
    court.succeed(&failing, "of the first run");
    assert_eq!(court.tasks[0]["inputs"], json!({"a": {"x": "a"}}));
    ["b", "c", "d"].into_iter().for_each(|stage| court.complete(stage));
    assert_eq!(["a", "b", "c", "d"].map(|stage| court.outputs(stage).len()), [1, 1, 2, 1]);
    assert_eq!(court.records("c.out", 0)[1].headers[1].1, Some("2".into()));
}

#[test]
fn an_instance_keeps_a_stage_that_the_next_version_lacks() {
    let mut court = started(1);
    let mut next = diamond();
    next.stages.truncate(1);
    court.committed.progress.add_version(&next);
    let version = PipelineVersion::new(next, &court.committed.progress).unwrap();
    court.committed.versions.insert(2, Arc::new(version));
    court.restart();
    court.start(json!(1));
    court.commit();
    for task in court.take("a") {
        court.succeed(&task, task["version"].clone());
    }
    assert_eq!((court.outputs("a"), court.counts().completed), (vec![json!(1), json!(2)], 1));
    assert_eq!(court.committed.progress.remove_unused_versions(), [0_u32; 0]);
    ["b", "c", "d"].into_iter().for_each(|stage| court.complete(stage));
    assert_eq!(court.committed.progress.remove_unused_versions(), [1]);
}

#[test]
fn a_task_or_a_source_record_that_is_too_large_fails_only_its_instance() {
    let mut court = Court::new(diamond());
    for length in [1_600, 3_000, 1] {
        court.start(json!("x".repeat(length)));
    }
    court.commit();
    assert_eq!(court.take_one("a")["source"]["offset"], 2);
    let errors = court.kept(FAILED_PARTITION).into_values().map(|value| {
        stored::decode::<InstanceRecord>(&value, "instance")
            .unwrap()
            .stages
            .remove(0)
            .error
            .unwrap()
    });
    let errors: Vec<String> = errors.collect();
    assert!(errors[0].contains("raise max.message.bytes of a.tasks"), "{errors:?}");
    assert!(errors[1].contains("the source record is too large"), "{errors:?}");
}

#[test]
fn one_slow_instance_does_not_lengthen_a_recovery() {
    let mut definition = diamond();
    definition.stages.truncate(1);
    let mut court = Court::new(definition);
    court.start(json!("slow"));
    court.commit();
    let slow = court.take_one("a");
    let gap = crate::limits::RECOVERY_OFFSETS_MIN as usize + 10;
    court.logs.get_mut(&("state".to_owned(), RUNNING_PARTITION)).unwrap().resize(gap, None);
    court.restart();
    court.start(json!("fast"));
    court.commit();
    assert_eq!(court.committed.progress.floor, gap as i64);
    court.restart();
    court.succeed(&slow, "slow");
    assert_eq!(court.outputs("a"), ["slow"]);
}
