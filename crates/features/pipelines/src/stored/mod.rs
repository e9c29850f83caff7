//! All bytes of a pipeline that outlive its engine. `docs/formats/pipelines.md` describes them.
//!
//! | Module | Stored in |
//! | --- | --- |
//! | `documents` | the documents of the transactional id: versions, positions and counts |
//! | `instance` | the running and the failed partition of the state topic, and the history topic |
//! | `payload` | the third partition of the state topic |

mod documents;
mod instance;
mod payload;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use ottla_format::codec::ByteReader;
use ottla_format::wire_value::WireValue;

pub(crate) use self::documents::{
    OWNER_KEY, PROGRESS_KEY, PipelineDocuments, PipelineProgress, PipelineVersion, StageProgress,
    TopicPositions, WRITER_KEY, WriterMark, version_key,
};
pub(crate) use self::instance::{
    InstanceId, InstanceRecord, LateResult, StagePhase, StageRun, TaskClock, TaskPlace,
};
pub(crate) use self::payload::{KeptOutput, KeptSource, payload_key, payload_owner};
use crate::error::{PipelineError, PipelineResult};

/// The partitions of the state topic.
pub(crate) const RUNNING_PARTITION: i32 = 0;
pub(crate) const FAILED_PARTITION: i32 = 1;
pub(crate) const PAYLOAD_PARTITION: i32 = 2;
pub(crate) const STATE_PARTITIONS: i32 = 3;

/// The first byte of each value.
const FORMAT_VERSION: u8 = 1;

/// A value behind its version.
pub(crate) fn encode(value: &impl WireValue) -> Bytes {
    let mut bytes = Vec::with_capacity(256);
    encode_into(value, &mut bytes);
    bytes.into()
}

/// The same in the place of a buffer's content.
pub(crate) fn encode_into(value: &impl WireValue, bytes: &mut Vec<u8>) {
    bytes.clear();
    bytes.push(FORMAT_VERSION);
    value.put(bytes);
}

/// Reads such a value.
pub(crate) fn decode<T: WireValue>(bytes: &[u8], what: &'static str) -> PipelineResult<T> {
    let Some((&FORMAT_VERSION, rest)) = bytes.split_first() else {
        let message = format!("a later release or another program has written the stored {what}");
        return Err(PipelineError::conflict(message));
    };
    let mut reader = ByteReader::new(rest);
    let value = T::read(&mut reader, what).and_then(|value| reader.finish(what).map(|()| value));
    value.map_err(|error| PipelineError::conflict(format!("the stored {what} is damaged: {error}")))
}

/// The beginning of a reason, as it is stored.
pub(crate) fn shortened(reason: &str) -> String {
    reason[..reason.floor_char_boundary(crate::limits::REASON_BYTES_MAX)].to_owned()
}
