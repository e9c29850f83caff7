//! Stored jobs on real compactors. Those that are killed are processes of their own: this executable again.

use std::process::{Child, Command, Stdio};

use ottla_control_api::{HeldLease, TypedCalls as _, commands};
use ottla_format::command::{Fenced, JobCheckpoint, JobUpdate, ReportJob};
use ottla_model::JobId;
use ottla_test_kit::counting_job::{self, count_of};

use super::*;

/// The node id, the controller and the object store of a compactor, separated by spaces.
const COMPACTOR: &str = "OTTLA_TEST_COMPACTOR";
const TEST: &str = "jobs::a_job_moves_after_a_hang_and_after_a_kill_and_its_old_workers_are_fenced";
const HANGS_AT: u64 = 5;

struct Compactor(Child);

impl Drop for Compactor {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[derive(Debug)]
struct Counting;

impl ottla_node::Feature for Counting {
    fn job(&self, _: &ottla_node::JobSurroundings) -> Option<ottla_jobs::JobKind> {
        Some(counting_job::kind())
    }
}

async fn start_compactor(place: &str) -> Node {
    let [id, controller, store] = place.splitn(3, ' ').collect::<Vec<_>>()[..] else {
        panic!("{place}")
    };
    let options = super::options_with(
        &[|_, _| Ok(std::sync::Arc::new(Counting))],
        &[
            ("roles", "compactor"),
            ("node-id", id),
            ("controllers", controller),
            ("object-store", store),
        ],
    );
    start(&options).await
}

/// Runs until the test has ended, which closes its standard input.
async fn run_compactor(place: &str) {
    let _node = start_compactor(place).await;
    ottla_env::spawn_blocking(|| std::io::stdin().lines().count()).await.unwrap();
}

/// Waits until the job has reached a count on another node than that of `old`.
async fn counted(service: &Service, job: JobId, count: u64, old: Option<HeldLease>) -> HeldLease {
    loop {
        let status =
            service.job_status(&caller(service, Principal::anonymous()), job).await.unwrap();
        let lease = status
            .lease
            .filter(|lease| old.is_none_or(|old| old.holder.broker != lease.holder.broker));
        match lease.filter(|_| count_of(&status.entry.checkpoint.bytes) >= count) {
            Some(lease) => return lease,
            None => ottla_env::delay(POLL).await,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_moves_after_a_hang_and_after_a_kill_and_its_old_workers_are_fenced() {
    if let Ok(place) = std::env::var(COMPACTOR) {
        return run_compactor(&place).await;
    }
    let directory = tempfile::tempdir().unwrap();
    let store = format!("file://{}", directory.path().display());
    let node = start(&options(&[("object-store", &store)])).await;
    let service = node.service().unwrap();
    let mut compactors = [11, 12].map(|id| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.env(COMPACTOR, format!("{id} {}@{} {store}", node.node_id(), node.rpc_address()));
        let child =
            command.args(["--exact", TEST]).stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        Some(Compactor(child.unwrap()))
    });
    let control = node.controller().api();
    let moves = async {
        // Otherwise a job would have nowhere to go.
        while control.ask(ottla_control_api::queries::brokers()).await.unwrap().len() < 3 {
            ottla_env::delay(POLL).await;
        }
        let owner = caller(service, Principal::user("ada"));
        let job = service
            .create_job(&owner, "count", "sample", HANGS_AT.to_string().into())
            .await
            .unwrap();
        let hung = counted(service, job, HANGS_AT, None).await;
        let killed = counted(service, job, HANGS_AT + 1, Some(hung)).await;
        compactors[killed.holder.broker.0 as usize - 11] = None;
        counted(service, job, HANGS_AT + 10, Some(killed)).await;
        for old in [hung, killed] {
            let update =
                JobUpdate::Checkpoint(JobCheckpoint { revision: u64::MAX, bytes: "0".into() });
            let late =
                control.apply(commands::report_job(ReportJob { job, lease: old.epoch, update }));
            assert_eq!(late.await.unwrap().reply, Err(Fenced));
        }
        let status = service.job_status(&owner, job).await.unwrap();
        assert_eq!(status.entry.definition.owner.as_ref().unwrap().principal, owner.principal);
        service.set_job_paused(&owner, job, true).await.unwrap();
        assert_eq!(service.job_status(&owner, job).await.unwrap().lease, None);
        service.delete_job(&owner, job).await.unwrap();
        assert_eq!(service.list_jobs(&owner).await.unwrap(), []);
    };
    timeout(WITHIN, Box::pin(moves)).await.unwrap();
    drop(compactors);
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_joins_gets_half_of_the_running_jobs() {
    let directory = tempfile::tempdir().unwrap();
    let store = format!("file://{}", directory.path().display());
    // This node lacks the kind.
    let node = start(&options(&[("object-store", &store)])).await;
    let service = node.service().unwrap();
    let place = |id: i32| format!("{id} {}@{} {store}", node.node_id(), node.rpc_address());
    let owner = caller(service, Principal::user("ada"));
    let mut jobs = Vec::new();
    for name in ["a", "b", "c", "d"] {
        jobs.push(service.create_job(&owner, "count", name, "0".into()).await.unwrap());
    }
    let until_held_by = async |wanted: [i32; 4]| loop {
        let mut holders = Vec::new();
        for job in &jobs {
            let lease = service.job_status(&owner, *job).await.unwrap().lease;
            holders.extend(lease.map(|lease| lease.holder.broker.0));
        }
        holders.sort_unstable();
        if holders == wanted {
            return;
        }
        ottla_env::delay(POLL).await;
    };
    let first = start_compactor(&place(11)).await;
    timeout(WITHIN, Box::pin(until_held_by([11; 4]))).await.unwrap();
    let second = start_compactor(&place(12)).await;
    timeout(WITHIN, Box::pin(until_held_by([11, 11, 12, 12]))).await.unwrap();
    first.stop().await.unwrap();
    timeout(WITHIN, Box::pin(until_held_by([12; 4]))).await.unwrap();
    second.stop().await.unwrap();
    node.stop().await.unwrap();
}
