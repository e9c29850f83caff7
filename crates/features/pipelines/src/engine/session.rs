//! The loop of an engine: fetch, decide, write, commit.
//!
//! A round takes all that has arrived during the one before, and waits for nothing more. So it costs two sequential
//! commits of the control plane, whatever its size. A round without a change writes nothing.
//!
//! A round holds working memory of the node's budget, and ends early when it gets no more. Between rounds an engine keeps its
//! running instances, then unjudged records, then payloads, as far as the budget allows. It reads the last two again if needed.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_format::feature_level::PIPELINE_CLOCKS_FROM;
use ottla_jobs::JobMemoryAccount;
use ottla_service::ClientTopic;
use ottla_service::owned::OwnedHold;
use tokio::time::Instant;

use super::LastingParts;
use super::inputs::EngineInputs;
use super::layout::EngineLayout;
use super::round_memory::RoundMemory;
use super::watch::EngineBoard;
use crate::error::PipelineResult;
use crate::judge::{
    FailedScan, JudgeTime, MissingState, PipelineJudge, RecoveredInstances, ResultPlace,
    SkippedTasks, TargetPartition,
};
use crate::limits::{
    BUSY_WAIT, DECISIONS_PER_TURN, HOLD_INTERVAL, IDLE_WAIT, LATE_INSTANCES_MAX,
    NEW_INSTANCE_BYTES, PAYLOAD_CACHE_BYTES, PAYLOAD_CACHE_BYTES_MAX, REJECTED_RESULTS_MAX,
    ROUND_BYTES, ROUND_DECISIONS_MAX, ROUND_QUOTA_TIME, ROUND_READS_MAX,
};
use crate::log::{LogReader, PipelineAccess, PipelineWriter, RoundFailure};
use crate::messages::{TaskToken, WorkerResult};
use crate::stored::{
    self, FAILED_PARTITION, InstanceId, PAYLOAD_PARTITION, PROGRESS_KEY, PipelineDocuments,
    PipelineProgress, RUNNING_PARTITION, version_key,
};

pub(super) struct EngineSession<'a> {
    access: PipelineAccess<'a>,
    lasting: &'a mut LastingParts,
    writer: PipelineWriter<'a>,
    judge: PipelineJudge,
    inputs: EngineInputs<'a>,
    state_topic: ClientTopic,
    payloads: LogReader<'a>,
    /// The origin of the steady time.
    began: Instant,
    committed: PipelineProgress,
    /// The holds that this session has stored, and when.
    holds: Option<(Vec<OwnedHold>, Instant)>,
    memory: JobMemoryAccount,
}

/// The memory of an engine between two rounds.
struct KeptMemory {
    /// Its instances have all that it may keep.
    is_short: bool,
    /// Its unjudged records and its payloads.
    record_bytes: usize,
}

impl Drop for EngineSession<'_> {
    fn drop(&mut self) {
        self.memory.keep(0);
    }
}

impl<'a> EngineSession<'a> {
    /// Loads the running instances. The takeover has ended the last transaction, so the ends of the topics stand still.
    pub async fn start(
        access: PipelineAccess<'a>,
        writer: PipelineWriter<'a>,
        documents: PipelineDocuments,
        layout: EngineLayout,
        lasting: &'a mut LastingParts,
        memory: JobMemoryAccount,
    ) -> PipelineResult<Self> {
        let (state_topic, state) = access.state(&documents).await?;
        let mut ends = BTreeMap::new();
        for (partition, bounds) in (0..).zip(&state) {
            ends.insert(TargetPartition::of_state(partition), bounds.high_watermark.0);
        }
        for target in layout.targets.tasks.values().copied() {
            let (_, tasks) = access.bounds(&layout.targets.topics[target].name).await?;
            for (partition, bounds) in (0..).zip(tasks) {
                ends.insert(TargetPartition { target, partition }, bounds.high_watermark.0);
            }
        }
        let mut payloads = LogReader::within(access, &memory);
        let mut recovered = RecoveredInstances::default();
        let offsets = documents.progress.floor..state[RUNNING_PARTITION as usize].high_watermark.0;
        let progress = &lasting.progress;
        let mut add = |record: crate::messages::LogRecord| {
            progress.note();
            recovered.add(&record);
        };
        payloads.scan(&state_topic, RUNNING_PARTITION, offsets, &mut add).await?;
        drop(payloads.take_memory());
        let committed = documents.progress.clone();
        let mut judge = PipelineJudge::new(
            documents,
            layout.targets.clone(),
            ends,
            access.service.random().u64(),
        );
        judge.now = JudgeTime { wall: access.service.now().0, steady: 0 };
        let began = Instant::now();
        let recover = move || judge.recover(recovered).map(|()| judge);
        let mut judge = access.service.work_for(access.caller, recover).await?;
        let inputs = EngineInputs::new(access, layout, &mut judge.documents.progress, &memory);
        Ok(Self {
            access,
            lasting,
            writer,
            judge,
            inputs,
            state_topic,
            payloads,
            began,
            committed,
            holds: None,
            memory,
        })
    }

    /// Works until the board asks for the end, or the session has to start again. It leaves no transaction open.
    pub async fn run(&mut self, board: &EngineBoard) -> PipelineResult<()> {
        let mut kept = self.trim_kept();
        loop {
            self.lasting.progress.note();
            self.set_time();
            // The first round always commits. Until then, a report would hide the failure of the last session.
            let source_error = self.inputs.source_error.as_deref();
            if let Some(end) = board.exchange(&mut self.judge, source_error, self.holds.is_some()) {
                return end;
            }
            let is_memory_short = kept.is_short;
            let has_room = self.judge.has_room(is_memory_short);
            let has_work = self.judge.has_work(is_memory_short)
                || self.inputs.has_results()
                || (has_room && self.inputs.has_source_records());
            let wait = if has_work { Duration::ZERO } else { self.wait().await };
            if !self.inputs.fetch(&mut self.judge, has_room, wait).await? {
                return Ok(());
            }
            let mut round = RoundMemory::new(&self.memory);
            round.add_read(self.inputs.take_memory());
            if has_work {
                round.reserve_unless_read(kept.record_bytes).await;
            }
            self.set_time();
            self.decide(&kept, &mut round).await?;
            round.settle(self.judge.round_bytes());
            if let Err(RoundFailure { error, rejected }) = Box::pin(self.commit()).await {
                self.writer.abort().await;
                if rejected.is_empty() {
                    return Err(error);
                }
                let room = REJECTED_RESULTS_MAX.saturating_sub(self.lasting.rejected.len());
                self.lasting.rejected.extend(rejected.into_iter().take(room));
                return Ok(());
            }
            kept = self.trim_kept();
        }
    }

    fn set_time(&mut self) {
        let steady = self.began.elapsed().as_millis() as i64;
        self.judge.now = JudgeTime { wall: self.access.service.now().0, steady };
        self.judge.stores_clocks = self.access.service.feature_level() >= PIPELINE_CLOCKS_FROM;
    }

    /// Drops what the budget does not allow between two rounds, and states the rest.
    fn trim_kept(&mut self) -> KeptMemory {
        let instance_bytes = self.instance_bytes();
        let spare = self.memory.kept_allowance().saturating_sub(instance_bytes);
        let input_bytes = self.inputs.trim(spare);
        let left = spare - input_bytes;
        let share = (left / 2).clamp(PAYLOAD_CACHE_BYTES, PAYLOAD_CACHE_BYTES_MAX);
        self.judge.payloads.trim(share.min(left));
        let record_bytes = input_bytes + self.judge.payloads.bytes();
        self.memory.keep(instance_bytes + record_bytes);
        KeptMemory { is_short: spare < NEW_INSTANCE_BYTES, record_bytes }
    }

    fn instance_bytes(&self) -> usize {
        self.judge.memory_bytes() - self.judge.payloads.bytes()
    }

    fn running(&self) -> u64 {
        self.judge.documents.progress.counts.running
    }

    /// The longest wait of the next fetch.
    async fn wait(&mut self) -> Duration {
        let longest = if self.committed.counts.running == 0 { IDLE_WAIT } else { BUSY_WAIT };
        let Some(due) = self.judge.next_timer() else { return longest };
        let left = due - self.judge.now.steady;
        if left > 0 {
            return longest.min(Duration::from_millis(left.unsigned_abs()));
        }
        // After a pause of this process, its view may lack the result that would end the timer.
        let is_current = self.inputs.is_caught_up() && self.access.service.reach_leader().await;
        if is_current { Duration::ZERO } else { longest }
    }

    /// The decisions of one round.
    async fn decide(&mut self, kept: &KeptMemory, round: &mut RoundMemory) -> PipelineResult<()> {
        // Other engines may have used the allowance up while this one has waited for its round.
        let instance_bytes = self.instance_bytes();
        let spare = self.memory.kept_allowance().saturating_sub(instance_bytes);
        let running_before = self.running();
        let running_max = running_before + (spare / NEW_INSTANCE_BYTES) as u64;
        let mut reads = 0;
        let mut decisions = 0;
        let allowance = self.access.service.produce_allowance(self.access.caller, ROUND_QUOTA_TIME);
        let bytes_max = allowance.map_or(ROUND_BYTES, |bytes| bytes.clamp(1, ROUND_BYTES));
        while decisions < ROUND_DECISIONS_MAX && self.judge.round_bytes() < bytes_max {
            match self.decide_one(self.running() >= running_max) {
                Ok(false) => break,
                Ok(true) => {
                    decisions += 1;
                    if !round.covers(self.judge.round_bytes()) {
                        break;
                    }
                    if decisions % DECISIONS_PER_TURN == 0 {
                        tokio::task::yield_now().await;
                    }
                }
                Err(_) if decisions > 0 && (reads >= ROUND_READS_MAX || !round.can_read()) => break,
                Err(missing) => {
                    reads += 1;
                    round.settle(self.judge.round_bytes());
                    match missing {
                        MissingState::Payload(offset) => self.load_payloads(offset).await?,
                        MissingState::Failed(key) => Box::pin(self.load_failed(key)).await?,
                    }
                    round.add_read(self.payloads.take_memory());
                }
            }
        }
        // Before the commit, so that the rounds of other engines see the new instances.
        let started = self.running().saturating_sub(running_before) as usize;
        self.memory.keep(instance_bytes + started * NEW_INSTANCE_BYTES + kept.record_bytes);
        Ok(())
    }

    /// Running instances come before new ones. Returns whether there was anything to decide.
    fn decide_one(&mut self, is_memory_short: bool) -> Result<bool, MissingState> {
        if self.judge.issue_next() {
            return Ok(true);
        }
        if let Some(input) = self.inputs.results.iter_mut().find(|input| !input.records.is_empty())
        {
            let record = &input.records[0];
            let slot = input.slot.expect("it has results");
            let place =
                ResultPlace { slot, partition: input.position.partition, offset: record.offset };
            self.judge.judge(
                place,
                record,
                self.lasting.rejected.get(&place).map(String::as_str),
            )?;
            input.records.pop_front();
            return Ok(true);
        }
        self.inputs.note_heard();
        if self.judge.fire_timer(self.inputs.heard_until)
            || self.judge.store_next_clock()
            || self.judge.issue_deferred()?
        {
            return Ok(true);
        }
        if !self.judge.has_room(is_memory_short) {
            return Ok(false);
        }
        if self.judge.admit_queued() {
            return Ok(true);
        }
        let next = self
            .inputs
            .source
            .iter_mut()
            .find_map(|input| Some((input.position.partition, input.records.pop_front()?)));
        Ok(next.map(|(partition, record)| self.judge.start(partition, &record)).is_some())
    }

    /// Reads a payload and its successors, which the next decisions usually need.
    async fn load_payloads(&mut self, offset: i64) -> PipelineResult<()> {
        let fetched = self.payloads.read(&self.state_topic, PAYLOAD_PARTITION, offset).await?;
        self.judge.add_payloads(offset, &fetched.records);
        Ok(())
    }

    /// Looks for an instance among the failed ones, and for those that the next results name.
    async fn load_failed(&mut self, key: InstanceId) -> PipelineResult<()> {
        let results = self.inputs.results.iter().flat_map(|input| &input.records);
        let named = results.filter_map(|record| {
            TaskToken::parse(&WorkerResult::read(record).token).map(|token| token.instance)
        });
        let wanted = named.filter(|key| !self.judge.is_running(*key)).take(LATE_INSTANCES_MAX);
        let failed = self.judge.documents.progress.counts.failed;
        let mut scan = FailedScan::new(failed, wanted.chain([key]));
        let (_, bounds) = self.access.state(&self.judge.documents).await?;
        let offsets = bounds[FAILED_PARTITION as usize].log_start.0..self.judge.failed_end();
        let progress = &self.lasting.progress;
        let mut add = |record: crate::messages::LogRecord| {
            progress.note();
            scan.add(&record);
        };
        self.payloads.scan(&self.state_topic, FAILED_PARTITION, offsets, &mut add).await?;
        self.judge.add_failed(scan);
        Ok(())
    }

    async fn commit(&mut self) -> Result<(), RoundFailure> {
        let floor = self.judge.documents.progress.floor;
        let writes = self.judge.end_round();
        let skips = self.judge.take_skips();
        let documents = &mut self.judge.documents;
        if writes.records.is_empty() {
            // Without instances it would move behind the marker of the last commit, which is worth no further one.
            documents.progress.floor = floor;
        }
        self.inputs.store_positions(&mut documents.progress);
        let mut change = self.writer.next_change();
        for version in documents.progress.remove_unused_versions() {
            documents.versions.remove(&version);
            change = change.remove(&version_key(version));
        }
        if self.holds.as_ref().is_none_or(|(_, since)| since.elapsed() >= HOLD_INTERVAL) {
            let holds = self.inputs.holds(&documents.progress);
            change.holds = Some(holds)
                .filter(|holds| self.holds.as_ref().is_none_or(|(held, _)| held != holds));
        }
        if writes.records.is_empty()
            && skips.is_empty()
            && change.holds.is_none()
            && documents.progress == self.committed
        {
            return Ok(());
        }
        let holds = change.holds.clone();
        let change = change.put(PROGRESS_KEY, stored::encode(&documents.progress));
        let ends = self.writer.write(&self.judge.targets.topics, &writes).await?;
        for SkippedTasks { slot, offsets } in skips {
            let stage = &self.judge.documents.progress.stages[slot].name;
            Box::pin(self.writer.skip_tasks(stage, offsets)).await;
        }
        self.writer.commit(change).await?;
        self.judge.committed(ends);
        self.committed.clone_from(&self.judge.documents.progress);
        if let Some(holds) = holds {
            self.holds = Some((holds, Instant::now()));
        }
        let stages = &self.committed.stages;
        self.lasting
            .rejected
            .retain(|place, _| place.offset >= stages[place.slot].results.get(place.partition));
        self.count_attempts();
        Ok(())
    }

    fn count_attempts(&mut self) {
        let metrics = self.access.service.metrics().pipelines();
        let attempts = std::mem::take(&mut self.judge.attempts);
        metrics.commits.inc();
        for (outcome, count) in [
            ("completed", attempts.completed),
            ("error", attempts.errors),
            ("refused", attempts.refused),
            ("timed_out", attempts.timed_out),
            ("ignored", attempts.ignored),
        ] {
            if count > 0 {
                metrics.attempts.with([outcome]).add(count);
            }
        }
    }
}
