//! The faults with which a running node cannot do its job.
//!
//! A fault of the store is none of them. An outage hits all nodes at once, and their clients have
//! nowhere else to go. A broker that alone has lost the store steps aside, and is unready for that.

use ottla_telemetry::{FaultKind, Faults};

/// The reason why this node is not ready, if it has one.
pub fn unready_reason(faults: &Faults) -> Option<&'static str> {
    faults.active().iter().find(|fault| stops_node(fault.kind)).map(|fault| fault.kind.summary())
}

fn stops_node(kind: FaultKind) -> bool {
    match kind {
        FaultKind::ForeignStore
        | FaultKind::HistoryDiverged
        | FaultKind::SteppedAside
        | FaultKind::NoSession
        | FaultKind::NoLeader => true,
        // An outage of the store causes these on all nodes.
        FaultKind::StoreUnreachable
        | FaultKind::StoreDenied
        | FaultKind::StoreSlow
        | FaultKind::StoreFull
        | FaultKind::BucketUnproven
        | FaultKind::RefusesRequests
        | FaultKind::ArchiveBehind => false,
        // The node still serves.
        FaultKind::MissingObjects
        | FaultKind::StoreUnfenced
        | FaultKind::StoreRiskAccepted
        | FaultKind::WatchBehind
        | FaultKind::WrongNode
        | FaultKind::GrowthBlocked
        | FaultKind::SettingsDiffer => false,
    }
}
