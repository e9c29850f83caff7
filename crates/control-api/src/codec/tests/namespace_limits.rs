//! Samples of the messages about the limits of namespaces.

use std::collections::BTreeMap;

use ottla_model::{BrokerId, TopicId};

use crate::namespace_limits::{
    CrowdedShare, MeasuredUse, MetadataReport, NamespaceGrants, NamespaceMeasure, NamespaceReport,
    NamespaceStanding, RateKey, RateOwner, RecordFlow, ShareKind,
};
use crate::security::SecurityTable;
use crate::{BoundedTable, CrowdedTable, Query, QueryResult};

fn rates() -> BTreeMap<RateKey, u64> {
    let rate = |owner, flow| (RateKey { owner, flow }, 250_000);
    [
        rate(RateOwner::NamespaceLimit("red".into()), RecordFlow::Produce),
        rate(RateOwner::NamespaceGuarantee("red".into()), RecordFlow::Fetch),
        rate(RateOwner::TopicGuarantee(TopicId(7)), RecordFlow::Produce),
    ]
    .into()
}

pub(super) fn queries() -> Vec<Query> {
    let report = NamespaceReport {
        broker: BrokerId(2),
        demands: rates(),
        connections: [("red".into(), 3)].into(),
        needs_stored_bytes: true,
    };
    let start = Query::AdmitShareStart("g".into(), vec![super::PARTITION]);
    vec![Query::ReportNamespaces(report), Query::NamespaceUsage, Query::MetadataReport, start]
}

pub(super) fn results() -> Vec<QueryResult> {
    let grants = NamespaceGrants {
        rates: rates(),
        other_connections: [("red".into(), 5)].into(),
        stored_bytes: [("default".into(), 1 << 40)].into(),
    };
    let used = MeasuredUse { amount: 50_000, table_percent: 25 };
    let standing = NamespaceStanding {
        id: 7 << 80,
        limits: [("partitions".to_owned(), "10".to_owned())].into(),
        used: NamespaceMeasure::ALL[..16].iter().map(|measure| (*measure, used)).collect(),
    };
    let memory = [(NamespaceMeasure::MetadataBytes, used)].into();
    let kinds = [
        ShareKind::Memory,
        ShareKind::Producers,
        ShareKind::Schemas,
        ShareKind::UserSchemas,
        ShareKind::Jobs,
    ];
    let share = |kind| CrowdedShare {
        namespace: "red".into(),
        kind,
        used: 900,
        max: 1_000,
        has_refused: true,
        parts: [("jobs".to_owned(), 900)].into(),
    };
    let report = MetadataReport {
        usage: [("red".into(), NamespaceStanding { used: memory, ..standing.clone() })].into(),
        crowded: kinds.map(share).into(),
    };
    let crowded =
        |table| CrowdedTable { table: BoundedTable::Security(table), percent: 81, main_user: None };
    vec![
        QueryResult::CrowdedTables(
            [SecurityTable::Namespaces, SecurityTable::Aliases].map(crowded).into(),
        ),
        QueryResult::NamespaceGrants(grants),
        QueryResult::NamespaceUsage([("red".into(), standing)].into()),
        QueryResult::MetadataReport(report),
    ]
}
