//! Loading a state from its records: the reverse of [`super::records`].

use ottla_format::codec::DecodeError;
use ottla_format::state::{StateKey, StateRecord};
use ottla_model::{AppliedIndex, ClusterId};
use thiserror::Error;

use super::State;

/// Why a state cannot be loaded. Every error means that the file or tree with the records is
/// unusable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LoadError {
    /// A record cannot be read.
    #[error("cannot decode a state record: {0}")]
    Decode(#[from] DecodeError),
    /// Records contradict each other.
    #[error("the state records are inconsistent: {what} ({key:?})")]
    Inconsistent {
        /// The contradiction.
        what: &'static str,
        /// The record at which it shows.
        key: StateKey,
    },
    /// Each record is valid, but some are missing, or belong to another state.
    #[error("state digest mismatch: computed {computed:032x}, stored {stored:032x}")]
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
        if let StateRecord::Counters(counters) = record {
            self.state.tracker.counters = counters;
            return Ok(());
        }
        let key = record.key();
        self.state.load_into_table(record).map_err(|what| LoadError::Inconsistent { what, key })
    }

    /// Verifies that the records are complete and make the state of the identity.
    pub fn finish(mut self) -> Result<State, LoadError> {
        let finished = self.state.finish_load_of_tables();
        finished.map_err(|(what, key)| LoadError::Inconsistent { what, key })?;
        self.state.tracker.counts.text_bytes = self.state.text_bytes_of_tables();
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
}
