//! The loop of an engine: fetch, decide, write, commit.
//!
//! A round takes all that has arrived during the one before, and waits for nothing more. So it costs two sequential
//! commits of the control plane, whatever its size. A round without a change writes nothing.
//!
//! The next round is decided while the last one is written, and is itself written only after that commit. Three things wait
//! for the commit, because they need the last round's records to be readable: reads of the state topic, timers, and the
//! sightings of workers.
//!
//! A round holds working memory of the node's budget, and ends early when it gets no more. Between rounds an engine keeps its
//! running instances, then unjudged records, then payloads, as far as the budget allows. It reads the last two again if needed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_format::feature_level::PIPELINE_CLOCKS_FROM;
use ottla_jobs::JobMemoryAccount;
use ottla_service::ClientTopic;
use tokio::time::Instant;

use super::LastingParts;
use super::committer::{CommittedEnds, RoundCommitter, SealedRound};
use super::inputs::EngineInputs;
use super::layout::EngineLayout;
use super::round_memory::RoundMemory;
use super::watch::EngineBoard;
use crate::error::PipelineResult;
use crate::judge::{
    FailedScan, JudgeTime, MissingState, PipelineJudge, RecoveredInstances, ResultPlace,
    TargetPartition,
};
use crate::limits::{
    BUSY_WAIT, DECISIONS_PER_TURN, IDLE_WAIT, LATE_INSTANCES_MAX, NEW_INSTANCE_BYTES,
    PAYLOAD_CACHE_BYTES, PAYLOAD_CACHE_BYTES_MAX, REJECTED_RESULTS_MAX, ROUND_BYTES,
    ROUND_DECISIONS_MAX, ROUND_QUOTA_TIME, ROUND_READS_MAX,
};
use crate::log::{LogReader, PipelineAccess, RoundFailure};
use crate::messages::{TaskToken, WorkerResult};
use crate::stored::{
    FAILED_PARTITION, InstanceId, PAYLOAD_PARTITION, PipelineDocuments, PipelineProgress,
    RUNNING_PARTITION,
};

pub(super) struct EngineSession<'a> {
    access: PipelineAccess<'a>,
    lasting: &'a mut LastingParts,
    judge: PipelineJudge,
    inputs: EngineInputs<'a>,
    state_topic: ClientTopic,
    payloads: LogReader<'a>,
    /// The origin of the steady time.
    began: Instant,
    memory: JobMemoryAccount,
}

/// A round that still takes decisions.
struct OpenRound {
    memory: RoundMemory,
    kept: KeptMemory,
    decisions: usize,
    /// Its reads of the state topic.
    reads: usize,
    /// It has reached a bound.
    is_full: bool,
    /// Whether the round before it is still being written.
    is_ahead: bool,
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
        Ok(Self { access, lasting, judge, inputs, state_topic, payloads, began, memory })
    }

    /// Works until the board asks for the end, or the session has to start again. It leaves no transaction open.
    pub async fn run(
        &mut self,
        committer: &mut RoundCommitter<'_>,
        board: &EngineBoard,
    ) -> PipelineResult<()> {
        let mut sealed = None;
        loop {
            self.lasting.progress.note();
            let mut round = self.open_round();
            let continues = match sealed {
                Some(last) if !board.has_news() => {
                    Box::pin(self.decide_beside(committer, last, &mut round)).await?
                }
                last => {
                    if let Some(last) = last {
                        let outcome = committer.commit(last).await;
                        if !self.note_commit(outcome, &committer.committed)? {
                            return Ok(());
                        }
                    }
                    self.set_time();
                    // Until the first commit, a report would hide the failure of the last session.
                    let reports = committer.has_committed();
                    let source_error = self.inputs.source_error.as_deref();
                    if let Some(end) = board.exchange(&mut self.judge, source_error, reports) {
                        return end;
                    }
                    self.fetch(&mut round).await?
                }
            };
            if !continues {
                return Ok(());
            }
            self.decide(&mut round).await?;
            sealed = committer.seal(&mut self.judge, &self.inputs, round.memory);
        }
    }

    fn open_round(&mut self) -> OpenRound {
        OpenRound {
            memory: RoundMemory::new(&self.memory),
            kept: self.trim_kept(),
            decisions: 0,
            reads: 0,
            is_full: false,
            is_ahead: false,
        }
    }

    /// Commits the last round, and begins the next one meanwhile. Returns whether the session continues.
    async fn decide_beside(
        &mut self,
        committer: &mut RoundCommitter<'_>,
        last: SealedRound,
        round: &mut OpenRound,
    ) -> PipelineResult<bool> {
        let has_decided = AtomicBool::new(false);
        let commit = async {
            let ends = committer.commit(last).await?;
            Ok((ends, has_decided.load(Ordering::Relaxed)))
        };
        round.is_ahead = true;
        // A failed commit cancels the decisions, but a failed decision leaves no transaction open.
        let decide = async {
            let continues = self.decide_ahead(round).await;
            has_decided.store(true, Ordering::Relaxed);
            Ok(continues)
        };
        let joined = tokio::try_join!(biased; commit, decide);
        let ((ends, has_waited), continues) = match joined {
            Ok(outcomes) => outcomes,
            Err(failure) => return self.note_commit(Err(failure), &committer.committed),
        };
        round.is_ahead = false;
        if !self.note_commit(Ok(ends), &committer.committed)? || !continues? {
            return Ok(false);
        }
        // Records that have arrived during that wait would otherwise wait for another commit.
        if has_waited && !round.is_full && round.memory.can_read() {
            let has_room = self.judge.has_room(round.kept.is_short);
            return self.fetch_within(Duration::ZERO, has_room, round).await;
        }
        Ok(true)
    }

    async fn decide_ahead(&mut self, round: &mut OpenRound) -> PipelineResult<bool> {
        self.set_time();
        if !self.fetch(round).await? {
            return Ok(false);
        }
        self.decide(round).await?;
        Ok(true)
    }

    /// Returns whether the session continues.
    fn note_commit(
        &mut self,
        outcome: Result<CommittedEnds, RoundFailure>,
        committed: &PipelineProgress,
    ) -> PipelineResult<bool> {
        let known = &mut self.lasting.rejected;
        match outcome {
            Ok(ends) => {
                self.judge.committed(ends);
                let stages = &committed.stages;
                known.retain(|place, _| {
                    place.offset >= stages[place.slot].results.get(place.partition)
                });
                Ok(true)
            }
            Err(RoundFailure { error, rejected }) if rejected.is_empty() => Err(error),
            Err(RoundFailure { rejected, .. }) => {
                let room = REJECTED_RESULTS_MAX.saturating_sub(known.len());
                known.extend(rejected.into_iter().take(room));
                Ok(false)
            }
        }
    }

    /// The first fetch of a round. It waits unless there is work. Returns whether the session continues.
    async fn fetch(&mut self, round: &mut OpenRound) -> PipelineResult<bool> {
        let is_memory_short = round.kept.is_short;
        let has_room = self.judge.has_room(is_memory_short);
        let has_work = self.judge.has_work(is_memory_short)
            || self.inputs.has_results()
            || (has_room && self.inputs.has_source_records());
        let wait = if has_work { Duration::ZERO } else { self.wait().await };
        let continues = self.fetch_within(wait, has_room, round).await?;
        if continues && has_work {
            round.memory.reserve_unless_read(round.kept.record_bytes).await;
        }
        Ok(continues)
    }

    async fn fetch_within(
        &mut self,
        wait: Duration,
        has_room: bool,
        round: &mut OpenRound,
    ) -> PipelineResult<bool> {
        let continues = self.inputs.fetch(&mut self.judge, has_room, wait).await?;
        round.memory.add_read(self.inputs.take_memory());
        Ok(continues)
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
        let longest = if self.running() == 0 { IDLE_WAIT } else { BUSY_WAIT };
        let Some(due) = self.judge.next_timer() else { return longest };
        let left = due - self.judge.now.steady;
        if left > 0 {
            return longest.min(Duration::from_millis(left.unsigned_abs()));
        }
        // After a pause of this process, its view may lack the result that would end the timer.
        let is_current = self.inputs.is_caught_up() && self.access.service.reach_leader().await;
        if is_current { Duration::ZERO } else { longest }
    }

    /// Adds the decisions that the fetched records allow to a round.
    async fn decide(&mut self, round: &mut OpenRound) -> PipelineResult<()> {
        self.set_time();
        // Other engines may have used the allowance up while this one has waited for its round.
        let spare = self.memory.kept_allowance().saturating_sub(self.instance_bytes());
        let running_max = self.running() + (spare / NEW_INSTANCE_BYTES) as u64;
        let allowance = self.access.service.produce_allowance(self.access.caller, ROUND_QUOTA_TIME);
        let bytes_max = allowance.map_or(ROUND_BYTES, |bytes| bytes.clamp(1, ROUND_BYTES));
        while !round.is_full {
            match self.decide_one(round, self.running() >= running_max) {
                Ok(false) => break,
                Ok(true) => {
                    round.decisions += 1;
                    let bytes = self.judge.round_bytes();
                    round.is_full = !round.memory.covers(bytes)
                        || bytes >= bytes_max
                        || round.decisions >= ROUND_DECISIONS_MAX;
                    if round.decisions.is_multiple_of(DECISIONS_PER_TURN) {
                        tokio::task::yield_now().await;
                    }
                }
                Err(_) if round.is_ahead => break,
                Err(_)
                    if round.decisions > 0
                        && (round.reads >= ROUND_READS_MAX || !round.memory.can_read()) =>
                {
                    break;
                }
                Err(missing) => {
                    round.reads += 1;
                    round.memory.settle(self.judge.round_bytes());
                    match missing {
                        MissingState::Payload(offset) => self.load_payloads(offset).await?,
                        MissingState::Failed(key) => Box::pin(self.load_failed(key)).await?,
                    }
                    round.memory.add_read(self.payloads.take_memory());
                }
            }
        }
        round.memory.settle(self.judge.round_bytes());
        // Before the commit, so that the rounds of other engines see the new instances.
        self.memory.keep(self.instance_bytes() + round.kept.record_bytes);
        Ok(())
    }

    /// Running instances come before new ones. Returns whether there was anything to decide.
    fn decide_one(
        &mut self,
        round: &OpenRound,
        is_memory_short: bool,
    ) -> Result<bool, MissingState> {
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
        if (!round.is_ahead && self.judge.fire_timer(self.inputs.heard_until))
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
}
