//! A sample of the command that changes documents.

use bytes::Bytes;
use ottla_model::AppliedIndex;

use super::*;

pub(super) fn samples() -> Vec<Command> {
    let ranges = [DocumentRange::Key("a/1".into()), DocumentRange::Prefix("b/".into())];
    let condition = |range| DocumentCondition { range, read_at: AppliedIndex(300), count: 1 };
    let writes = vec![
        DocumentWrite { key: "a/1".into(), value: Some(Bytes::from_static(b"value")) },
        DocumentWrite { key: "b/2".into(), value: None },
    ];
    let change = DocumentChange { conditions: ranges.map(condition).into(), writes };
    timed(vec![CommandBody::ChangeDocuments(change)])
}
