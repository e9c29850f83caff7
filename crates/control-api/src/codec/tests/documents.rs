//! Samples of the messages about documents.

use ottla_format::command::{DocumentRange, DocumentRefusal};
use ottla_format::state::DocumentEntry;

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
    vec![QueryResult::Documents(page), QueryResult::CrowdedTables(vec![crowded])]
}

pub(super) fn replies() -> Vec<CommandReply> {
    let results = [Ok(()), Err(DocumentRefusal::Conflict), Err(DocumentRefusal::Full)];
    results.map(CommandReply::DocumentsChanged).into()
}
