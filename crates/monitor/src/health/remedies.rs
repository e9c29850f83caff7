//! The operator's next step for each kind of fault.

use ottla_telemetry::FaultKind;

/// The remedy, as an instruction.
pub(super) fn remedy(kind: FaultKind) -> &'static str {
    match kind {
        FaultKind::StoreUnreachable => {
            "check the store and this node's network; run `ottla object-store check` on its machine"
        }
        FaultKind::StoreDenied => {
            "correct this node's credentials, or allow them to read, write, list and delete objects"
        }
        FaultKind::StoreSlow => {
            "check the load of the store and of this node's network; `ottla object-store check` \
             measures the latency"
        }
        FaultKind::StoreFull => {
            "raise the store's quota or capacity; or delete topics or records, and then run `ottla \
             sweep run --force`"
        }
        FaultKind::GrowthBlocked => {
            "remove the cause, or lower the topic's ottla.partitions.max to its partitions"
        }
        FaultKind::StoreUnfenced | FaultKind::StoreRiskAccepted => {
            "upgrade the store or move to another one; until then, never start a copy of a \
             controller's files, and stop every node before a restore"
        }
        FaultKind::ForeignStore => {
            "point this node's object_store.url, endpoint or mount at the cluster's bucket again"
        }
        FaultKind::BucketUnproven => {
            "let this controller write to the store again; writes and deletions wait until then"
        }
        FaultKind::ArchiveBehind => {
            "let this controller write to the store again; a restore would lack the latest changes"
        }
        FaultKind::HistoryDiverged => {
            "stop every other copy of this cluster, keep the archive, and run `ottla controller \
             restore`"
        }
        FaultKind::MissingObjects => {
            "list them with `ottla fsck`, and put them back from a copy or an earlier version; `ottla fsck --repair` rebuilds an index object"
        }
        FaultKind::SteppedAside => {
            "mend the cause, usually its access to the store; it returns by itself"
        }
        FaultKind::RefusesRequests => {
            "mend the other findings first, then check this node's CPU limit and its log"
        }
        FaultKind::NoSession | FaultKind::NoLeader => {
            "check that a majority of the controllers runs, and that this node reaches them"
        }
        FaultKind::WatchBehind => "check the controllers' load, and this node's network to them",
        FaultKind::WrongNode => "correct the DNS record, node.controllers or rpc.advertise",
        FaultKind::SettingsDiffer => "set the same value on all these nodes, and restart them",
    }
}
