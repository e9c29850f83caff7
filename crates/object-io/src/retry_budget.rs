//! The budget for retries and hedges.
//!
//! Retries and hedges help when one request in a hundred fails or is slow. When all requests do,
//! they only add load to an overloaded store. So each first attempt deposits a part of a further
//! one, and each retry or hedge withdraws a whole one.

use std::sync::atomic::{AtomicU32, Ordering};

use crate::limits::{RETRY_BUDGET_HUNDREDTHS_MAX, RETRY_DEPOSIT_HUNDREDTHS};

/// The cost of a retry or hedge, in hundredths.
const COST: u32 = 100;

#[derive(Debug)]
pub(crate) struct RetryBudget(AtomicU32);

impl RetryBudget {
    /// A full budget.
    pub(crate) fn new() -> Self {
        Self(AtomicU32::new(RETRY_BUDGET_HUNDREDTHS_MAX))
    }

    /// Adds the part of a first attempt.
    pub(crate) fn deposit(&self) {
        self.change(|saved| {
            Some((saved + RETRY_DEPOSIT_HUNDREDTHS).min(RETRY_BUDGET_HUNDREDTHS_MAX))
        });
    }

    /// Removes the cost of a retry or hedge. Returns `false` when the budget is too small.
    pub(crate) fn withdraw(&self) -> bool {
        self.change(|saved| saved.checked_sub(COST))
    }

    fn change(&self, next: impl FnMut(u32) -> Option<u32>) -> bool {
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_store_receives_at_most_half_as_many_retries() {
        let budget = RetryBudget::new();
        while budget.withdraw() {}
        let mut retries = 0;
        for _ in 0..1_000 {
            budget.deposit();
            retries += u32::from(budget.withdraw());
        }
        assert_eq!(retries, 500);
    }
}
