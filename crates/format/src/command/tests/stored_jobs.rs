//! Samples of the commands of stored jobs.

use std::sync::Arc;

use bytes::Bytes;

use super::*;

pub(super) fn samples() -> Vec<Command> {
    let job = JobId((1 << 32) + 300);
    let spec = Bytes::from_static(b"topic=orders");
    let definition =
        JobDefinition { kind: "mirror".into(), name: "orders".into(), spec, owner: None };
    let changes = [
        JobChange::Create(Arc::new(definition)),
        JobChange::Pause(job),
        JobChange::Resume(job),
        JobChange::Delete(job),
    ];
    let updates = [
        JobUpdate::Checkpoint(JobCheckpoint { revision: 300, bytes: Bytes::from_static(b"7") }),
        JobUpdate::Failure(Some("no such topic".into())),
        JobUpdate::Failure(None),
    ];
    let report = |update| CommandBody::ReportJob(ReportJob { job, lease: LeaseEpoch(301), update });
    timed(changes.map(CommandBody::ChangeJob).into_iter().chain(updates.map(report)).collect())
}
