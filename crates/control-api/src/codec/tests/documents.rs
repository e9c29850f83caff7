//! Samples of the messages about documents.

use ottla_format::command::{
    DocumentRange, DocumentRefusal, OwnedReceipt, OwnedRefusal, OwnedVersion, TransactionRefusal,
};
use ottla_format::state::DocumentEntry;
use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch};

use super::*;
use crate::{BoundedTable, CrowdedTable, DocumentPage, DocumentRead};

pub(super) fn queries() -> Vec<Query> {
    let range = DocumentRange::Prefix("a/".into());
    vec![Query::Documents(vec![DocumentRead { range, after: Some("a/1".into()) }])]
}

pub(super) fn results() -> Vec<QueryResult> {
    let entry = DocumentEntry { key: "a/2".into(), revision: AppliedIndex(300), value: "7".into() };
    let found = vec![vec![entry]];
    let page = DocumentPage { applied: AppliedIndex(301), losses: 2, found, is_cut: true };
    let crowded = CrowdedTable { table: BoundedTable::Documents, percent: 81, main_user: None };
    let owned = CrowdedTable { table: BoundedTable::OwnedDocuments, ..crowded.clone() };
    let crowded = [crowded, owned].map(|table| QueryResult::CrowdedTables(vec![table]));
    [QueryResult::Documents(page)].into_iter().chain(crowded).collect()
}

pub(super) fn replies() -> Vec<CommandReply> {
    let results = [Ok(()), Err(DocumentRefusal::Conflict), Err(DocumentRefusal::Full)];
    let version = OwnedVersion { revision: AppliedIndex(300), nonce: u64::MAX, losses: 1 };
    let producer = Some(ProducerIdAndEpoch { id: ProducerId(9), epoch: ProducerEpoch(2) });
    let owned = [
        Ok(OwnedReceipt { version, producer }),
        Err(OwnedRefusal::Conflict),
        Err(OwnedRefusal::Transaction(TransactionRefusal::Fenced)),
        Err(OwnedRefusal::OwnerFull),
        Err(OwnedRefusal::TableFull),
        Err(OwnedRefusal::HoldsFull),
        Err(OwnedRefusal::ClosedNamespace),
    ];
    let changed = results.map(CommandReply::DocumentsChanged);
    changed.into_iter().chain(owned.map(CommandReply::OwnedChanged)).collect()
}
