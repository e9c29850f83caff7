//! Chooses the neighbours among a partition's small files that are worth merging.
//!
//! A merge must multiply the size of its largest file, or give a file that is never merged again.
//! So a row is written a logarithmic number of times.

use std::ops::Range;

use crate::limits::{CHEAP_MERGE_BYTES, MERGE_FILES_MIN};

/// The bounds of one merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TierLimits {
    pub target_bytes: u64,
    pub files_max: usize,
}

impl TierLimits {
    pub fn is_small(&self, bytes: u64) -> bool {
        bytes < self.target_bytes / 2
    }

    /// The merges among files of these sizes, oldest first. A quiet partition expects no more files.
    pub fn runs(&self, sizes: &[u64], is_quiet: bool) -> Vec<Range<usize>> {
        let mut runs = Vec::new();
        let mut start = 0;
        while start < sizes.len() {
            let length = self.longest_run(&sizes[start..], is_quiet);
            runs.extend(length.map(|length| start..start + length));
            start += length.unwrap_or(1);
        }
        runs
    }

    fn longest_run(&self, sizes: &[u64], is_quiet: bool) -> Option<usize> {
        let mut total = 0_u64;
        let mut largest = 0;
        let mut longest = None;
        for (count, size) in (1..=self.files_max).zip(sizes) {
            total = total.saturating_add(*size);
            largest = largest.max(*size);
            if total > self.target_bytes {
                break;
            }
            let is_final = total >= self.target_bytes / 4 * 3;
            let fills_tier = count >= MERGE_FILES_MIN && largest <= total / 4;
            let is_cheap = total <= CHEAP_MERGE_BYTES;
            let settles = is_quiet && (is_cheap || largest <= total / 3 * 2);
            if count >= 2 && (is_final || fills_tier || settles) {
                longest = Some(count);
            }
        }
        longest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_rewritten_a_few_times_and_few_small_files_remain() {
        let limits = TierLimits { target_bytes: 128 << 20, files_max: 64 };
        for (size, is_quiet, rewrites_max) in
            [(10_000, false, 5), (5 << 20, false, 2), (200_000, true, 12)]
        {
            let mut sizes = Vec::new();
            let mut rewritten = 0;
            for _ in 0..5000 {
                sizes.push(size);
                for run in limits.runs(&sizes, is_quiet).into_iter().rev() {
                    let total: u64 = sizes[run.clone()].iter().sum();
                    rewritten += total;
                    sizes.splice(run, [total]);
                }
                sizes.retain(|size| limits.is_small(*size));
                assert!(sizes.len() < 24, "{sizes:?}");
            }
            assert!(rewritten <= rewrites_max * 5000 * size, "{size}: {}", rewritten / size / 5000);
        }
    }
}
