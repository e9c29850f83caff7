//! Reading the inputs of a merge side by side, with the next [windows](super::windows) in flight.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use ottla_control_api::{MERGED_EXTENT_BYTES, MergePlan, PlannedExtent};
use ottla_env::background_runtime;
use ottla_format::object::TimeIndex;
use ottla_model::{ExtentFlags, ObjectId, ObjectOrigin};
use ottla_object_io::{ReadCause, Store, StoreError, StoreErrorKind, keys};
use ottla_wire::batch::{self, BATCH_HEADER_BYTES};
use tokio::task::{JoinSet, yield_now};

use super::batches::{FinalBatch, final_batches};
use super::headers::VerifiedHeaders;
use super::held::HeldInputs;
use super::outcomes::Outcomes;
use super::uploads::OutputUploads;
use super::windows::{ReadWindow, range_of, windows_of};
use super::{MergeError, MergeParts, input_of, is_damage};
use crate::limits::{
    MERGE_CHUNK_BYTES, MERGE_OUTPUT_BYTES, MERGE_OUTPUTS_BYTES, MERGE_READS_AHEAD,
    MERGE_READS_AHEAD_MAX, MERGE_WINDOWS_BYTES,
};
use crate::time_index::limits::PART_BYTES_MIN;
use crate::time_index::read_time_index;

type WindowBytes = Result<Bytes, StoreError>;

/// See the module.
pub(super) struct Inputs<'a> {
    parts: &'a MergeParts,
    plan: &'a MergePlan,
    unrequested: std::vec::IntoIter<ReadWindow>,
    /// Each with its one task.
    in_flight: VecDeque<(ReadWindow, JoinSet<WindowBytes>)>,
    /// The window of each input that is being read.
    current: BTreeMap<u32, (Range<u64>, WindowBytes)>,
    /// The inputs whose header could not be verified.
    unverified: BTreeMap<u32, StoreError>,
    time_indexes: BTreeMap<u32, TimeIndex>,
    /// Bytes of extents since the thread was last yielded to other tasks.
    bytes_since_yield: u64,
    held: HeldInputs,
    headers: VerifiedHeaders,
}

impl<'a> Inputs<'a> {
    /// A reader of these extents of a plan. Nothing is read yet.
    pub fn new(parts: &'a MergeParts, plan: &'a MergePlan, extents: &[PlannedExtent]) -> Self {
        let unrequested = windows_of(extents, parts.memory).into_iter();
        let (in_flight, current, unverified, time_indexes) = Default::default();
        Self {
            parts,
            plan,
            unrequested,
            in_flight,
            current,
            unverified,
            time_indexes,
            bytes_since_yield: 0,
            held: HeldInputs::default(),
            headers: VerifiedHeaders::default(),
        }
    }

    /// The same after earlier merges: its memory counts with theirs, and their checks of headers hold.
    pub fn after(self, earlier: &OutputUploads) -> Self {
        earlier.headers.keep_inputs_of(self.plan);
        Self { held: earlier.held.clone(), headers: earlier.headers.clone(), ..self }
    }

    /// Whether outputs may refer to the windows of these extents. They would also keep the bytes between the extents, and a
    /// small node has no memory for the rest of a window.
    pub fn can_be_shared(&self, extents: &[PlannedExtent]) -> bool {
        let windows = self.unrequested.as_slice().iter();
        let read: u64 = windows.map(|window| window.range.end - window.range.start).sum();
        let used: u64 = extents.iter().map(|planned| u64::from(planned.length)).sum();
        used >= read / 4 * 3 && self.spare_bytes() >= MERGE_WINDOWS_BYTES.at(self.parts.memory)
    }

    /// The memory of outputs beyond one that grows and one in flight.
    fn spare_bytes(&self) -> usize {
        MERGE_OUTPUTS_BYTES.at(self.parts.memory).saturating_sub(2 * MERGE_OUTPUT_BYTES)
    }

    /// Whether the next window is requested now. A directory has no latency to hide.
    fn reads_ahead(&self) -> bool {
        let Some(next) = self.unrequested.as_slice().first() else { return false };
        let room = MERGE_WINDOWS_BYTES.at(self.parts.memory) + self.spare_bytes() / 2;
        let fits = self.held.bytes() + (next.range.end - next.range.start) <= room as u64;
        let may_exceed = fits && self.parts.store.charges_for_requests();
        self.in_flight.len() < if may_exceed { MERGE_READS_AHEAD_MAX } else { MERGE_READS_AHEAD }
    }

    /// Reads the time indexes of merged objects, some at the same time. An extent that is shorter than a part
    /// has one time, which the plan names: no index is read for it. Damage counts when it is in the records.
    pub async fn read_time_indexes(&mut self) -> Result<(), MergeError> {
        let MergeParts { store, cluster, .. } = self.parts;
        let long =
            self.plan.extents.iter().filter(|planned| u64::from(planned.length) >= PART_BYTES_MIN);
        let with_parts: BTreeSet<u32> = long.map(|planned| planned.input).collect();
        let indexed: Vec<_> = (0..)
            .zip(&self.plan.inputs)
            .filter(|(input, object)| {
                with_parts.contains(input)
                    && matches!(object.name.origin, ObjectOrigin::Merged { .. })
            })
            .map(|(input, object)| {
                (input, object.id, keys::object(*cluster, &object.name), object.size)
            })
            .collect();
        for together in indexed.chunks(MERGE_READS_AHEAD_MAX) {
            let reads = together
                .iter()
                .map(|(.., key, size)| read_time_index(&**store, key, *size, ReadCause::Merge));
            for ((input, number, ..), read) in together.iter().zip(join_all(reads).await) {
                match read {
                    Ok(index) => self.time_indexes.extend(index.map(|index| (*input, index))),
                    Err(error) if is_damage(&error) => {}
                    Err(error) => return Err(classify(&**store, *number, error).await),
                }
            }
        }
        Ok(())
    }

    /// Splits the next slice off an extent, and returns it with its batches: a few MiB of a long extent, or all of
    /// another one. `None` at its end.
    pub async fn next_slice(
        &mut self,
        rest: &mut PlannedExtent,
    ) -> Result<Option<(PlannedExtent, Vec<FinalBatch>)>, MergeError> {
        if rest.length == 0 {
            return Ok(None);
        }
        let bytes = match self.read_slice(rest).await {
            Ok(bytes) => bytes,
            Err(error) => {
                return Err(classify(&*self.parts.store, input_of(self.plan, rest), error).await);
            }
        };
        let mut slice = PlannedExtent { length: bytes.len() as u32, ..*rest };
        let (index, outcomes) =
            (self.time_indexes.get(&rest.input), Outcomes::of(self.plan, rest.partition));
        let batches = final_batches(&slice, bytes, index, outcomes)
            .map_err(|reason| MergeError::of_input(self.plan, rest, reason))?;
        if let Some(last) = batches.last().filter(|_| slice.length < rest.length) {
            slice.last_offset = last.last_offset();
        }
        rest.base_offset = slice.last_offset.plus(1);
        rest.position.0 += u64::from(slice.length);
        rest.length -= slice.length;
        Ok(Some((slice, batches)))
    }

    async fn read_slice(&mut self, planned: &PlannedExtent) -> WindowBytes {
        if !planned.flags.contains(ExtentFlags::LONG) {
            return self.read(planned).await;
        }
        let Range { start, end } = range_of(planned);
        let mut slice = BytesMut::new();
        while let at = start + slice.len() as u64
            && at < end.min(start + MERGED_EXTENT_BYTES)
        {
            let body = end.min(at + BATCH_HEADER_BYTES as u64);
            let head = self.read_range(planned.input, at..body).await?;
            slice.extend_from_slice(&head);
            // The check of the batches names the damage.
            let next = batch::parse_head(&head).map(|header| at + u64::from(header.length));
            let Some(next) = next.ok().filter(|next| *next <= end) else { break };
            slice.extend_from_slice(&self.read_range(planned.input, body..next).await?);
        }
        Ok(self.held.hold(slice.freeze()))
    }

    /// Reads the bytes of an extent. Extents come in their order; some may be left out.
    ///
    /// # Errors
    /// When the store does not return the bytes, or they are those of another object.
    pub async fn read(&mut self, planned: &PlannedExtent) -> WindowBytes {
        self.read_range(planned.input, range_of(planned)).await
    }

    async fn read_range(&mut self, input: u32, range: Range<u64>) -> WindowBytes {
        let length = (range.end - range.start) as usize;
        self.yield_thread(length as u64).await;
        let mut bytes = BytesMut::new();
        while bytes.len() < length {
            let part = self.read_part(input, range.start + bytes.len() as u64..range.end).await?;
            if part.len() == length {
                return Ok(part);
            }
            bytes.reserve(length - bytes.len());
            bytes.extend_from_slice(&part);
        }
        Ok(self.held.hold(bytes.freeze()))
    }

    /// The first bytes of a range, as many as their window has.
    async fn read_part(&mut self, input: u32, range: Range<u64>) -> WindowBytes {
        loop {
            if let Some(error) = self.unverified.get(&input) {
                return Err(error.clone());
            }
            if let Some((window, bytes)) =
                self.current.get(&input).filter(|(window, _)| window.contains(&range.start))
            {
                let within = |position: u64| (position.min(window.end) - window.start) as usize;
                let part = bytes.clone()?.slice(within(range.start)..within(range.end));
                if range.end >= window.end {
                    self.current.remove(&input);
                }
                return Ok(part);
            }
            self.receive().await.ok_or_else(|| StoreError::Internal {
                key: format!("input {input}"),
                reason: "the plan does not name the object of an extent, or its read was cancelled"
                    .to_owned(),
            })?;
        }
    }

    /// Requests further windows, and waits for the oldest.
    async fn receive(&mut self) -> Option<()> {
        while self.reads_ahead()
            && let Some(window) = self.unrequested.next()
        {
            let name = self.plan.inputs.get(window.input as usize)?.name;
            let (store, key) =
                (Arc::clone(&self.parts.store), keys::object(self.parts.cluster, &name));
            let (mut task, ReadWindow { range, is_first, .. }) = (JoinSet::new(), window.clone());
            let buffer = self.held.reserve(range.end - range.start);
            let headers = self.headers.clone();
            let read = async move {
                let bytes = store.get_range(&key, range.clone(), ReadCause::Merge).await?;
                if bytes.len() as u64 != range.end - range.start {
                    return Err(StoreError::Corrupt { key, reason: "it is truncated".to_owned() });
                } else if is_first {
                    headers
                        .verify(&*store, key, &name, (range.start == 0).then_some(&bytes))
                        .await?;
                }
                Ok(buffer.fill(bytes))
            };
            task.spawn_on(read, &background_runtime());
            self.in_flight.push_back((window, task));
        }
        let (window, mut task) = self.in_flight.pop_front()?;
        match task.join_next().await?.ok()? {
            Err(error) if window.is_first => drop(self.unverified.insert(window.input, error)),
            read => drop(self.current.insert(window.input, (window.range, read))),
        }
        Some(())
    }

    /// Yields the thread to other tasks once per [`MERGE_CHUNK_BYTES`]. Most extents are in memory when they are read.
    /// A merge would otherwise verify and copy a whole output without a pause, while requests of clients wait.
    async fn yield_thread(&mut self, next_bytes: u64) {
        self.bytes_since_yield += next_bytes;
        if self.bytes_since_yield >= MERGE_CHUNK_BYTES as u64 {
            self.bytes_since_yield = 0;
            yield_now().await;
        }
    }
}

/// Attributes a failed read to its object or to the store. A status cannot: a disabled encryption key and expired
/// credentials both give 403. A read of the cluster's marker shows whether the store serves other objects.
pub(super) async fn classify(store: &dyn Store, number: ObjectId, error: StoreError) -> MergeError {
    if !is_damage(&error) && store.get(keys::MARKER).await.is_err() {
        return MergeError::Read(error);
    }
    let is_refused = matches!(error.kind(), StoreErrorKind::Denied | StoreErrorKind::Invalid);
    MergeError::Input { number, reason: error.to_string(), is_refused }
}
