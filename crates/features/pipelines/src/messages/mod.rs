//! The records between the engine and the workers. Both kinds have one JSON object as their value.

mod result;
mod task;
#[cfg(test)]
mod tests;

use std::fmt;

use bytes::Bytes;
use ottla_service::records::RecordHeader;

pub(crate) use self::result::{ReportedOutput, WorkerReport, WorkerResult};
pub(crate) use self::task::{TaskInput, TaskMessage, is_of_type, source_json};
use crate::stored::InstanceId;

/// A committed record of the source, of a result topic or of the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogRecord {
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
}

/// The name of one task, which its result repeats: `STAGE.ATTEMPT.NONCE.INSTANCE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskToken<'a> {
    pub stage: &'a str,
    pub attempt: u32,
    pub nonce: u64,
    pub instance: InstanceId,
}

impl<'a> TaskToken<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.splitn(4, '.');
        Some(Self {
            stage: parts.next()?,
            attempt: parts.next()?.parse().ok()?,
            nonce: u64::from_str_radix(parts.next()?, 16).ok()?,
            instance: InstanceId::parse(parts.next()?, None)?,
        })
    }
}

impl fmt::Display for TaskToken<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{:x}.{}", self.stage, self.attempt, self.nonce, self.instance)
    }
}
