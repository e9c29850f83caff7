//! The lasting faults of one process.
//!
//! The part that detects a fault reports it here, as often as it likes. The log gets one line when
//! the fault begins and one when it ends, a gauge shows it meanwhile, and `ottla cluster health`
//! collects the faults of all nodes. A kind has at most one fault, so each kind has one reporter.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::FAULT_DETAIL_CHARS_MAX;
use crate::metrics::GaugeVec;

/// Declares each kind once: its id, and its summary, which is also its documentation.
macro_rules! fault_kinds {
    ($($kind:ident = $id:literal, $summary:literal;)+) => {
        /// A kind of lasting fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FaultKind {
            $(#[doc = $summary] $kind,)+
        }

        impl FaultKind {
            /// Every kind.
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            /// The stable name in metrics, logs, JSON and calls between nodes.
            pub fn id(self) -> &'static str {
                match self {
                    $(Self::$kind => $id,)+
                }
            }

            /// The fault in a few words.
            pub fn summary(self) -> &'static str {
                match self {
                    $(Self::$kind => $summary,)+
                }
            }
        }
    };
}

fault_kinds! {
    StoreUnreachable = "store_unreachable", "the object store is unreachable";
    StoreDenied = "store_denied", "the object store denies access";
    StoreSlow = "store_slow", "the object store is slow";
    StoreFull = "store_full", "the object store is full";
    StoreUnfenced = "store_unfenced", "the object store cannot keep a second copy of the cluster out";
    StoreRiskAccepted = "store_risk_accepted", "a setting accepts an object store that is no fence";
    ForeignStore = "foreign_store", "the object store is not the cluster's own";
    BucketUnproven = "bucket_unproven", "the control plane cannot prove that it owns the bucket";
    ArchiveBehind = "archive_behind", "the archive is behind";
    HistoryDiverged = "history_diverged", "the history has diverged from the bucket";
    MissingObjects = "missing_objects", "live objects are missing from the bucket";
    SteppedAside = "stepped_aside", "the broker has stepped aside";
    RefusesRequests = "refuses_requests", "the broker refuses most changes";
    NoSession = "no_session", "the broker has no session";
    NoLeader = "no_leader", "the node has no contact with a leader";
    WatchBehind = "watch_behind", "the broker's view of the metadata is behind";
    WrongNode = "wrong_node", "another node answers at the address of a peer";
    SettingsDiffer = "settings_differ", "settings differ between nodes";
    GrowthBlocked = "growth_blocked", "a topic cannot get the partitions that its load needs";
}

impl FaultKind {
    /// The kind with this [`id`](Self::id). A later release may have kinds that this one lacks.
    pub fn from_id(id: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.id() == id)
    }
}

/// A fault that has begun and not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveFault {
    /// The kind.
    pub kind: FaultKind,
    /// The latest detail.
    pub detail: String,
    /// The time since it began.
    pub lasted: Duration,
}

#[derive(Debug)]
struct BegunFault {
    since: Instant,
    detail: String,
}

/// The faults of one process.
#[derive(Debug)]
pub struct Faults {
    begun: Mutex<BTreeMap<FaultKind, BegunFault>>,
    gauges: GaugeVec<1>,
}

impl Faults {
    /// No faults. Every kind gets its series at once, so that an alert sees the step from 0 to 1.
    pub(crate) fn new(gauges: GaugeVec<1>) -> Self {
        for kind in FaultKind::ALL {
            gauges.with([kind.id()]).set(0);
        }
        Self { begun: Mutex::default(), gauges }
    }

    /// Begins a fault, or replaces the detail of one that has begun.
    ///
    /// `detail` says what and where, in lower case without a full stop. `cluster health` prints it
    /// between the kind's summary and its remedy.
    pub fn begin(&self, kind: FaultKind, detail: impl Display) {
        let detail: String = detail.to_string().chars().take(FAULT_DETAIL_CHARS_MAX).collect();
        let mut begun = self.begun.lock();
        if let Some(fault) = begun.get_mut(&kind) {
            fault.detail = detail;
            return;
        }
        self.gauges.with([kind.id()]).set(1);
        tracing::warn!(fault = kind.id(), "fault began: {}: {detail}", kind.summary());
        begun.insert(kind, BegunFault { since: Instant::now(), detail });
    }

    /// Ends a fault, if it has begun.
    pub fn end(&self, kind: FaultKind) {
        let mut begun = self.begun.lock();
        let Some(fault) = begun.remove(&kind) else { return };
        self.gauges.with([kind.id()]).set(0);
        let seconds = fault.since.elapsed().as_secs_f64();
        tracing::info!(fault = kind.id(), "fault ended after {seconds:.1} s: {}", kind.summary());
    }

    /// Stops reporting a fault that may still exist, because another node watches for it.
    pub fn hand_over(&self, kind: FaultKind) {
        if self.begun.lock().remove(&kind).is_some() {
            self.gauges.with([kind.id()]).set(0);
            tracing::info!(fault = kind.id(), "fault left to another node: {}", kind.summary());
        }
    }

    /// Whether a fault of this kind has begun and not ended.
    pub fn is_active(&self, kind: FaultKind) -> bool {
        self.begun.lock().contains_key(&kind)
    }

    /// The faults that have begun and not ended, in the order of their kinds.
    pub fn active(&self) -> Vec<ActiveFault> {
        let active = |(kind, fault): (&FaultKind, &BegunFault)| ActiveFault {
            kind: *kind,
            detail: fault.detail.clone(),
            lasted: fault.since.elapsed(),
        };
        self.begun.lock().iter().map(active).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Metrics;

    #[tokio::test(start_paused = true)]
    async fn a_repeated_report_keeps_the_beginning_and_replaces_the_detail() {
        let metrics = Metrics::new();
        metrics.faults.begin(FaultKind::StoreSlow, "first");
        tokio::time::advance(Duration::from_secs(3)).await;
        metrics.faults.begin(FaultKind::StoreSlow, "second");
        let expected = ActiveFault {
            kind: FaultKind::StoreSlow,
            detail: "second".to_owned(),
            lasted: Duration::from_secs(3),
        };
        assert_eq!(metrics.faults.active(), [expected]);
    }

    #[test]
    fn the_gauge_of_a_kind_is_one_while_its_fault_lasts() {
        let metrics = Metrics::new();
        let shows = |value: u8| {
            metrics.render().contains(&format!("ottla_fault_active{{kind=\"no_session\"}} {value}"))
        };
        metrics.faults.end(FaultKind::NoSession);
        assert!(shows(0));
        metrics.faults.begin(FaultKind::NoSession, "");
        metrics.faults.end(FaultKind::StoreSlow);
        assert!(shows(1) && metrics.faults.is_active(FaultKind::NoSession));
        metrics.faults.end(FaultKind::NoSession);
        assert!(shows(0) && metrics.faults.active().is_empty());
    }

    #[test]
    fn a_long_detail_is_cut() {
        let metrics = Metrics::new();
        metrics.faults.begin(FaultKind::WrongNode, "é".repeat(FAULT_DETAIL_CHARS_MAX + 1));
        assert_eq!(metrics.faults.active()[0].detail, "é".repeat(FAULT_DETAIL_CHARS_MAX));
    }

    #[test]
    fn every_kind_has_an_id_of_its_own() {
        for kind in FaultKind::ALL {
            assert_eq!(FaultKind::from_id(kind.id()), Some(*kind));
        }
        assert_eq!(FaultKind::from_id("of_a_later_release"), None);
    }
}
