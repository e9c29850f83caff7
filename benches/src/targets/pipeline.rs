//! The measures of a pipeline. Its rival is the same three stages, chained by hand with transactions on the same node.

use super::Target::{self, AtLeast, AtMost};
use super::{Measure, measure};

/// The rows of one figure.
#[derive(Clone, Copy, Debug)]
pub struct Comparison {
    pub by_hand: Measure,
    pub pipeline: Measure,
    pub ratio: Measure,
}

/// From the first record of a burst to its last output.
pub const RATE: Comparison = Comparison {
    by_hand: measure("Three stages by hand, saturated", "records/s", Target::None),
    pipeline: measure("Pipeline of three stages, saturated", "records/s", Target::None),
    ratio: measure("Rate: pipeline ÷ by hand", "ratio", AtLeast(0.5)),
};
/// From the send of a source record to the poll of its committed output.
pub const LOW_RATE_LATENCY: Comparison = Comparison {
    by_hand: measure("Three stages by hand at 50 records/s, p50", "ms", Target::None),
    pipeline: measure("Pipeline of three stages at 50 records/s, p50", "ms", Target::None),
    ratio: measure("Latency at 50 records/s: pipeline ÷ by hand", "ratio", AtMost(1.5)),
};
/// The same at a rate at which every transaction has several records.
pub const MODERATE_RATE_LATENCY: Comparison = Comparison {
    by_hand: measure("Three stages by hand at 2,000 records/s, p50", "ms", Target::None),
    pipeline: measure("Pipeline of three stages at 2,000 records/s, p50", "ms", Target::None),
    ratio: measure("Latency at 2,000 records/s: pipeline ÷ by hand", "ratio", AtMost(1.5)),
};
/// The node's CPU time for the results of 10,000 instances of 10 KB.
pub const ORDERED_CPU: Measure = measure("CPU for results in order", "s", Target::None);
pub const SHUFFLED_CPU: Measure = measure("CPU for shuffled results", "s", Target::None);
pub const SHUFFLED_RATIO: Measure =
    measure("CPU for results: shuffled ÷ in order", "ratio", AtMost(2.0));
