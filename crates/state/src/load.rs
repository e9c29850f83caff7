//! Loading a state from its records: the reverse of [`super::records`].

use ottla_format::codec::DecodeError;
use ottla_format::state::{ExtentEntry, StateKey, StateRecord};
use ottla_model::{AppliedIndex, ClusterId, Offset, PartitionId};
use thiserror::Error;

use super::State;
use super::tables::extents::inline_bytes;
use super::tables::partition::Partition;

/// Why a state cannot be loaded. Every error means that the file or tree with the records is
/// unusable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LoadError {
    /// A record cannot be read.
    #[error("a record of the state cannot be read: {0}")]
    Decode(#[from] DecodeError),
    /// Records contradict each other.
    #[error("the records of the state do not fit each other: {what} ({key:?})")]
    Inconsistent {
        /// The contradiction.
        what: &'static str,
        /// The record at which it shows.
        key: StateKey,
    },
    /// Each record is valid, but some are missing, or belong to another state.
    #[error("the state has digest {computed:032x}, {stored:032x} was recorded for it")]
    Digest {
        /// The digest that was stored with the records.
        stored: u128,
        /// The digest of the records.
        computed: u128,
    },
}

/// The facts about a state that its records do not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateIdentity {
    /// The cluster whose state it is.
    pub cluster: ClusterId,
    /// The last applied entry.
    pub applied: AppliedIndex,
    /// Its digest.
    pub digest: u128,
}

/// Builds a state from its records, in the order of [`State::records`] or of their keys.
#[derive(Debug)]
pub struct StateLoader {
    identity: StateIdentity,
    state: State,
}

impl StateLoader {
    /// A loader without records.
    pub fn new(identity: StateIdentity) -> Self {
        let mut state = State::new(identity.cluster);
        state.applied = identity.applied;
        Self { identity, state }
    }

    /// Adds the next record.
    pub fn load(&mut self, record: StateRecord) -> Result<(), LoadError> {
        self.state.load(record)
    }

    /// Verifies that the records are complete and make the state of the identity.
    pub fn finish(mut self) -> Result<State, LoadError> {
        self.state.finish_load()?;
        let (stored, computed) = (self.identity.digest, self.state.digest_after_load());
        if computed != stored {
            return Err(LoadError::Digest { stored, computed });
        }
        self.state.tracker.digest.set(computed);
        Ok(self.state)
    }
}

impl State {
    /// The identity of this state, which a load of its records needs.
    pub fn identity(&self) -> StateIdentity {
        StateIdentity { cluster: self.cluster, applied: self.applied, digest: self.digest() }
    }

    /// Builds the state of `identity` from the bytes of its records; see [`StateLoader`].
    pub fn from_records(
        identity: StateIdentity,
        records: impl IntoIterator<Item = (impl AsRef<[u8]>, impl AsRef<[u8]>)>,
    ) -> Result<Self, LoadError> {
        let mut loader = StateLoader::new(identity);
        for (key, value) in records {
            loader.load(StateRecord::decode(key.as_ref(), value.as_ref())?)?;
        }
        loader.finish()
    }

    fn load(&mut self, record: StateRecord) -> Result<(), LoadError> {
        let key = record.key();
        let inconsistent = |what| LoadError::Inconsistent { what, key };
        match record {
            StateRecord::Counters(counters) => self.tracker.counters = counters,
            StateRecord::Topic(id, entry) => self.topics.load(id, entry, &mut self.tracker),
            StateRecord::Partition(id, entry) => self
                .topics
                .load_partition(id, Partition::load(entry))
                .ok_or(inconsistent("a partition out of place"))?,
            StateRecord::Extents(id, first, extents) => {
                self.tracker.counts.extents += extents.len() as u64;
                self.tracker.counts.inline_bytes += inline_bytes(&extents);
                self.load_extents(id, first, extents).ok_or(inconsistent("extents out of place"))?
            }
            StateRecord::Producer(id, producer, entry) => {
                self.tracker.counts.producers += 1;
                self.topics
                    .partition_mut(id)
                    .ok_or(inconsistent("a producer without its partition"))?
                    .producers
                    .load(producer, entry);
            }
            StateRecord::Objects(chunk, objects) => {
                self.tracker.counts.objects += objects.len() as u64;
                self.objects.load_chunk(chunk, objects);
            }
            StateRecord::Broker(id, entry) => self.brokers.load(id, entry),
            StateRecord::Outcome(id, seq, outcome) => {
                self.brokers
                    .broker_mut(id)
                    .ok_or(inconsistent("an outcome without its broker"))?
                    .outcomes
                    .insert(seq, outcome);
            }
            StateRecord::DeletedTopics(topics) => self.topics.load_deleted(topics),
            StateRecord::Group(number, entry) => {
                self.groups.load(number, entry).ok_or(inconsistent("a group out of place"))?;
            }
            StateRecord::GroupOffset(number, partition, offset) => {
                self.groups
                    .insert_offset(number, partition, offset)
                    .ok_or(inconsistent("an offset without its group"))?;
                self.tracker.counts.group_offsets += 1;
            }
            StateRecord::Lease(job, lease) => self.leases.load(job, lease),
            StateRecord::ProducerIds(entry) => self.producer_ids.load(entry),
            StateRecord::EntityConfigs(configs) => self.entity_configs.load(configs),
            StateRecord::Sweep(entry) => self.sweep_times.load(entry),
            StateRecord::GroupFence(number, fence) => {
                let loaded = self.groups.load_fence(number, fence);
                loaded.ok_or(inconsistent("a fence without its group"))?;
            }
        }
        Ok(())
    }

    fn load_extents(
        &mut self,
        id: PartitionId,
        first: Offset,
        extents: Vec<ExtentEntry>,
    ) -> Option<()> {
        let Self { topics, tracker, .. } = self;
        if extents.first()?.base_offset != first {
            return None;
        }
        topics.partition_mut(id)?.extents.push_chunk(extents, |extent| {
            let key = StateKey::Extents(id, extent.base_offset);
            tracker.digest.add(&key, |out| extent.put(out))
        })
    }

    /// Checks that no partition is missing, and builds the indexes that no record holds.
    fn finish_load(&mut self) -> Result<(), LoadError> {
        for topic in self.topics.iter() {
            if !topic.is_complete() {
                let key = StateKey::Topic(topic.info().id);
                return Err(LoadError::Inconsistent { what: "partitions are missing", key });
            }
        }
        self.topics.index_producers();
        let groups = self.groups.by_number.values();
        let of_groups = groups.map(|group| group.text_bytes()).sum::<u64>();
        self.tracker.counts.text_bytes += of_groups + self.entity_configs.text_bytes();
        Ok(())
    }
}
