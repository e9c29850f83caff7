//! Samples of the messages about stored jobs.

use ottla_format::command::{JobCheckpoint, JobDefinition, JobRefusal};
use ottla_format::state::JobEntry;
use ottla_model::{BrokerAuthor, BrokerEpoch, BrokerId, Principal};

use super::*;
use crate::{JobHostReport, JobHosts, JobStatus, JobSummary, ListedJobHost};

const JOB: JobId = JobId((1 << 32) + 300);

fn host_report() -> JobHostReport {
    let author = BrokerAuthor { broker: BrokerId(3), epoch: BrokerEpoch(300) };
    JobHostReport { author, kinds: vec!["mirror".into()], declined: [JOB].into() }
}

pub(super) fn queries() -> Vec<Query> {
    vec![Query::Jobs, Query::Job(JOB), Query::ReportJobHost(host_report())]
}

pub(super) fn results() -> Vec<QueryResult> {
    let summary = JobSummary {
        job: JOB,
        kind: "mirror".into(),
        name: "orders".into(),
        stored_user: Some(Principal::user("ada")),
        is_paused: true,
    };
    let definition = JobDefinition {
        kind: "mirror".into(),
        name: "orders".into(),
        spec: "topic=orders".into(),
        owner: None,
    };
    let entry = JobEntry {
        definition: Arc::new(definition),
        is_paused: false,
        checkpoint: JobCheckpoint { revision: 300, bytes: "7".into() },
        failure: Some("no such topic".into()),
    };
    let hosts = JobHosts {
        hosts: vec![ListedJobHost { report: host_report(), age_ms: 12_000 }],
        holders: [(JOB, BrokerId(4))].into(),
    };
    vec![
        QueryResult::Jobs(vec![summary]),
        QueryResult::Job(Some(JobStatus { entry, lease: None })),
        QueryResult::JobHosts(hosts),
    ]
}

pub(super) fn replies() -> Vec<CommandReply> {
    vec![
        CommandReply::JobChanged(Ok(JOB)),
        CommandReply::JobChanged(Err(JobRefusal::Exists)),
        CommandReply::JobReported(Err(Fenced)),
        CommandReply::LeaseGranted(Err(LeaseRefusal::Stopped)),
    ]
}
