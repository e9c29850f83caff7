//! A problem within a record, with the path to it.

use std::fmt;

use crate::json::excerpt;
use crate::limits::{CONVERTED_BYTES_MAX, PAYLOAD_DEPTH_MAX};
use crate::protobuf::types::{ProtoField, ProtoMessage};
use crate::protobuf::wire::WireFault;
use crate::{BudgetExceeded, PayloadError};

/// The steps of a path that an error shows: the innermost ones.
const SHOWN_STEPS_MAX: usize = 16;

#[derive(Debug)]
pub(in crate::protobuf) struct FieldFault {
    /// The innermost step comes first.
    steps: Vec<String>,
    problem: String,
}

impl FieldFault {
    pub fn new(problem: impl Into<String>) -> Self {
        Self { steps: Vec::new(), problem: problem.into() }
    }

    pub fn missing(field: &ProtoField) -> Self {
        Self::new("the field is required, but missing").in_field(field)
    }

    pub fn too_deep() -> Self {
        Self::new(format!("messages are nested more than {PAYLOAD_DEPTH_MAX} levels deep"))
    }

    pub fn too_large() -> Self {
        Self::new(format!("the result has more than {CONVERTED_BYTES_MAX} bytes"))
    }

    pub fn in_field(mut self, field: &ProtoField) -> Self {
        self.steps.push(format!(".{}", field.name));
        self
    }

    /// Adds the position in a list, or the key in a map.
    pub fn in_item(mut self, key: impl ToString) -> Self {
        self.steps.push(format!("[{}]", excerpt(&key.to_string())));
        self
    }

    pub fn of_record(self, message: &ProtoMessage) -> PayloadError {
        PayloadError::new(format!("{}{}: {}", message.local_name(), self.path(), self.problem))
    }

    fn path(&self) -> String {
        let omission = if self.steps.len() > SHOWN_STEPS_MAX { ".." } else { "" };
        let steps = self.steps.iter().take(SHOWN_STEPS_MAX).rev();
        steps.fold(omission.to_owned(), |path, step| path + step)
    }
}

impl fmt::Display for FieldFault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path().trim_start_matches('.') {
            "" => formatter.write_str(&self.problem),
            path => write!(formatter, "{path}: {}", self.problem),
        }
    }
}

impl From<WireFault> for FieldFault {
    fn from(problem: WireFault) -> Self {
        Self::new(problem)
    }
}

impl From<BudgetExceeded> for FieldFault {
    fn from(exceeded: BudgetExceeded) -> Self {
        Self::new(exceeded.to_string())
    }
}
