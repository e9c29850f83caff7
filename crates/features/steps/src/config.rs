//! The configs of endpoints. They may change between two openings.

use std::time::Duration;

use ottla_library::{Codec, Start};

use crate::limits::TRANSACTION_TIMEOUT_DEFAULT;

/// The config of an input.
#[derive(Clone, Debug)]
pub struct StepInputConfig {
    pub(crate) topics: Vec<String>,
    pub(crate) start: Start,
    pub(crate) first_step: u64,
    pub(crate) records_max: u64,
    pub(crate) skips_deleted: bool,
}

impl StepInputConfig {
    /// Reads the committed records of all partitions of these topics.
    pub fn new(topics: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            topics: topics.into_iter().map(Into::into).collect(),
            start: Start::Earliest,
            first_step: 0,
            records_max: u64::MAX,
            skips_deleted: false,
        }
    }

    /// The start in a topic that is new to the input. The default is the earliest record.
    #[must_use]
    pub fn start(self, start: Start) -> Self {
        Self { start, ..self }
    }

    /// The number of a new input's first step, for an engine that has made steps without it. The default is 0.
    #[must_use]
    pub fn first_step(self, first_step: u64) -> Self {
        Self { first_step, ..self }
    }

    /// The open step is full with this many records. Recorded steps keep their size.
    #[must_use]
    pub fn records_max(self, records_max: u64) -> Self {
        Self { records_max, ..self }
    }

    /// The open step passes records that were deleted before any step had them. By default they are an error.
    #[must_use]
    pub fn skip_deleted(self) -> Self {
        Self { skips_deleted: true, ..self }
    }
}

/// The config of an output.
#[derive(Clone, Debug)]
pub struct StepOutputConfig {
    pub(crate) topic: String,
    pub(crate) codec: Codec,
    pub(crate) transaction_timeout: Duration,
}

impl StepOutputConfig {
    /// Writes to this topic. A new output creates a missing one, unless the node's settings forbid that.
    pub fn new(topic: impl Into<String>) -> Self {
        Self {
            topic: topic.into(),
            codec: Codec::None,
            transaction_timeout: TRANSACTION_TIMEOUT_DEFAULT,
        }
    }

    /// Compresses batches.
    #[must_use]
    pub fn compression(self, codec: Codec) -> Self {
        Self { codec, ..self }
    }

    /// The time within which each write must end. The default is a minute.
    #[must_use]
    pub fn transaction_timeout(self, transaction_timeout: Duration) -> Self {
        Self { transaction_timeout, ..self }
    }
}
