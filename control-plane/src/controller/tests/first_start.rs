//! F30 and the first start: one cluster, whatever fails on the way.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use ottla_env::disk::{DiskFault, MemoryDisk, PowerLoss};
use ottla_format::command::CommandBody;
use ottla_model::{BrokerId, ClusterId};
use tokio::time::timeout;

use super::cluster::{TestCluster, propose, until_equal};
use crate::controller::StartError;

/// Runs all machines until their power is cut: the runtime is dropped with everything in it.
fn until_power_is_cut<T>(run: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(run)
}

/// The cluster of all controllers, once a command is committed. `None`: they did not get that far.
fn form(disks: &BTreeMap<i32, MemoryDisk>, seed: u64) -> Option<ClusterId> {
    until_power_is_cut(async {
        let mut cluster = TestCluster::new(3);
        cluster.disks.clone_from(disks);
        cluster.next_seed = AtomicU64::new(seed);
        let _entered = cluster.network.enter();
        let forming = async {
            let members = cluster.start_all().await;
            let (_, applied) = propose(&members, CommandBody::Tick).await;
            until_equal(&members, applied.index.0).await;
            let ids: Vec<_> =
                members.values().map(|member| member.controller.cluster_id()).collect();
            assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
            ids[0]
        };
        timeout(Duration::from_secs(20), forming).await.ok()
    })
}

#[test]
fn a_power_loss_at_any_moment_of_the_first_start_leaves_one_cluster() {
    let mut interrupted = 0;
    for (at, node) in (0..48).step_by(2).zip([1, 2, 3].into_iter().cycle()) {
        let mut disks: BTreeMap<i32, MemoryDisk> =
            (1..=3).map(|node| (node, MemoryDisk::default())).collect();
        disks.insert(node, MemoryDisk::with_fault(at, DiskFault::PowerLoss));
        let first = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| form(&disks, 1)))
            .ok()
            .flatten();
        interrupted += usize::from(first.is_none());
        let loss = PowerLoss::Random(at);
        let disks = disks.iter().map(|(node, disk)| (*node, disk.after(loss))).collect();
        let second = form(&disks, 100).expect("the next start forms the cluster");
        assert!(first.is_none_or(|first| first == second), "operation {at} of node {node}");
        assert_eq!(form(&disks, 200), Some(second), "operation {at} of node {node}");
    }
    assert!(interrupted > 10, "{interrupted}");
}

#[tokio::test(start_paused = true)]
async fn controllers_of_two_clusters_refuse_each_other_and_name_both() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut ids = Vec::new();
    for node in [1, 2] {
        let mut alone = TestCluster::new(0);
        alone.next_seed = AtomicU64::new(node as u64);
        alone.disks.insert(node, cluster.disks[&node].clone());
        alone.clocks.insert(node, cluster.clocks[&node].clone());
        let member = alone.start(node).await.unwrap();
        ids.push(member.controller.cluster_id());
        member.stop().await;
    }
    assert_ne!(ids[0], ids[1]);
    let (first, second) = tokio::join!(cluster.start(1), cluster.start(2));
    let errors: Vec<StartError> = [first, second].into_iter().filter_map(Result::err).collect();
    assert!(!errors.is_empty());
    for error in errors {
        let StartError::SeveralClusters(one, other) = &error else { panic!("{error}") };
        let found = [(one.node, one.cluster), (other.node, other.cluster)];
        assert!(found.contains(&(BrokerId(1), ids[0])) && found.contains(&(BrokerId(2), ids[1])));
    }
}
