//! The bounds of a node's checks of itself.

use std::time::Duration;

use ottla_monitor::limits::NODE_REPORT_TIME_MAX;

/// A report waits this long for a probe of the store. A healthy store needs a tenth of it.
pub const PROBE_WAIT_MAX: Duration = Duration::from_secs(2);

const _: () = assert!(PROBE_WAIT_MAX.as_millis() < NODE_REPORT_TIME_MAX.as_millis());

/// During a fault a probe has three rounds. It ends the fault of a slow probe if each takes a second at most.
pub const FAULT_PROBE_TIME_MAX: Duration = Duration::from_secs(3);

/// The least pause between two probes, which bounds the cost of frequent health checks.
pub const PROBE_PAUSE_MIN: Duration = Duration::from_millis(250);

/// The time between two probes while the store has a fault, so that an idle node notices its end.
pub const FAULT_PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The time between two checks of an advertised address that is wrong.
pub const ADDRESS_CHECK_PAUSE: Duration = Duration::from_secs(60);

/// The time between a node's questions to the leader.
pub const LEADER_CONTACT_INTERVAL: Duration = Duration::from_secs(1);

/// A node without contact for this long has a fault. An election after a crash is shorter.
pub const LEADER_CONTACT_LOST: Duration = Duration::from_secs(5);

/// The pause before the first comparison of settings. It doubles, since nodes often start together.
pub const COMPARISON_PAUSE_FIRST: Duration = Duration::from_secs(1);

/// The longest such pause. Only a restart changes a setting.
pub const COMPARISON_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The time by which an override of the log filter may outlast its end.
pub const FILTER_EXPIRY_POLL: Duration = Duration::from_secs(1);
