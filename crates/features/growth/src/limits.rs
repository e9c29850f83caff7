//! Every bound of this crate, with its reason.

use std::time::Duration;

/// The pause between two steps, and so the shortest slice of a window.
pub const STEP_INTERVAL: Duration = Duration::from_secs(1);

/// The slices of a window. The load has to be high in each, so a spike of half a window does nothing.
pub const WINDOW_SLICES: u32 = 4;

/// The most topics in a cool-down, whose entries fit into a checkpoint. Further ones wait for their growth.
pub const COOLDOWNS_MAX: usize = 1_000;
