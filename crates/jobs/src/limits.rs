//! The bounds and times of the runner, each with its reason.

use std::time::Duration;

/// The pause between two looks at the stored jobs and at the nodes that run them.
pub(crate) const LIST_INTERVAL: Duration = Duration::from_secs(2);

/// Running jobs move to a node only after it has been up for this time, so a node that keeps crashing interrupts none.
pub(crate) const HOST_SETTLE_TIME: Duration = Duration::from_secs(10);

/// The jobs that a node hands over at a time. Each pauses until its new worker has started.
pub(crate) const HAND_OVERS_AT_ONCE: usize = 4;

/// A hand-over has missed its target if the job has no other holder after this time.
pub(crate) const HAND_OVER_TIME_MAX: Duration = Duration::from_secs(60);

/// The first and the longest pause of a node's hand-overs after one has missed its target.
pub(crate) const HAND_OVER_BACK_OFF: [Duration; 2] =
    [Duration::from_secs(30), Duration::from_secs(3_600)];

/// The first and the longest time for which a job that has failed on a node is not moved back to it.
pub(crate) const DECLINE_TIME: [Duration; 2] =
    [Duration::from_secs(600), Duration::from_secs(6 * 3_600)];

/// The memory that the runner reserves for a step, unless the kind states another size.
pub(crate) const STEP_BYTES_DEFAULT: usize = 1 << 20;

/// A tenant holds at most this many times the memory that it leaves free: three quarters if it is alone.
pub(crate) const TENANT_FACTOR: usize = 3;

/// The same for the memory that one worker keeps, within the share of its tenant.
pub(crate) const WORKER_FACTOR: usize = 7;

/// Workers may keep one part in this many of the budget between their steps. The rest is always there for steps.
pub(crate) const KEPT_SHARE: usize = 2;

/// A reservation of one part in this many of the budget is an ordinary one, for which memory is set aside.
pub(crate) const PORTIONS: usize = 16;
