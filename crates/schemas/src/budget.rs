//! A bound on work, counted in steps.

use crate::limits::{
    CONVERSION_STEPS_PER_BYTE, PAYLOAD_STEPS_BASE, PAYLOAD_STEPS_PER_BYTE, SCHEMA_STEPS_MAX,
};

/// The steps that an operation may still take. A step is about 100 ns, such as a visit of one node.
#[derive(Debug, Clone)]
pub struct WorkBudget {
    steps_left: u64,
}

/// An operation has used all steps of its [`WorkBudget`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the limit of work is exceeded")]
pub struct BudgetExceeded;

impl WorkBudget {
    /// A budget of exactly `steps`.
    pub fn new(steps: u64) -> Self {
        Self { steps_left: steps }
    }

    /// The budget for parsing or comparing schemas: about a second.
    pub fn for_schema() -> Self {
        Self::new(SCHEMA_STEPS_MAX)
    }

    /// The budget for reading or writing a payload of `bytes`.
    pub fn for_payload(bytes: usize) -> Self {
        let steps = (bytes as u64).saturating_mul(PAYLOAD_STEPS_PER_BYTE);
        Self::new(steps.saturating_add(PAYLOAD_STEPS_BASE))
    }

    /// The budget for a payload whose schema causes more work for each byte. That work may add
    /// about a second, so a large payload costs little more than under [`Self::for_payload`].
    pub(crate) fn for_payload_with(bytes: usize, schema_steps_per_byte: u64) -> Self {
        let steps = (bytes as u64).saturating_mul(schema_steps_per_byte).min(SCHEMA_STEPS_MAX);
        Self::new(Self::for_payload(bytes).steps_left.saturating_add(steps))
    }

    /// The budget for converting a payload of `bytes` between JSON and a binary format.
    pub(crate) fn for_conversion(bytes: usize) -> Self {
        Self::for_payload_with(bytes, CONVERSION_STEPS_PER_BYTE)
    }

    /// The steps that remain.
    pub(crate) fn steps_left(&self) -> u64 {
        self.steps_left
    }

    /// Uses `steps`. A failure empties the budget.
    #[inline]
    pub fn spend(&mut self, steps: u64) -> Result<(), BudgetExceeded> {
        let steps_left = self.steps_left.checked_sub(steps);
        self.steps_left = steps_left.unwrap_or(0);
        steps_left.map(drop).ok_or(BudgetExceeded)
    }
}
