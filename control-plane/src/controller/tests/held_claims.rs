//! The times at which a leader has a lease without a commit of its own before: by a loan, and for connected producers.

use std::time::Duration;

use ottla_env::delay;
use ottla_format::claim::ClaimKind;
use ottla_format::command::{CommandBody, CommitObjects, CommitOffsets, CommittedOffset};
use ottla_model::{BrokerAuthor, GroupId, ObjectSeq, Offset};
use tokio::time::{Instant, timeout};

use super::cluster::{TestCluster, propose};
use super::harness::{PARTITION, register};
use super::slow_store::{ArchivingCluster, set_latency};
use crate::archive::newest_claim;
use crate::limits::{CLAIM_LEASE, PRODUCERS_EXPECTED_FOR};

const SECOND: Duration = Duration::from_secs(1);

/// A commit that waits for no request is quicker.
const QUICK: Duration = Duration::from_millis(100);

/// It needs a lease, and no object.
fn empty_commit(author: BrokerAuthor) -> CommandBody {
    CommandBody::CommitObjects(CommitObjects { author, frontier: ObjectSeq(0), objects: vec![] })
}

impl ArchivingCluster {
    /// Registers a broker, and commits for it.
    async fn begin_commits(&self) -> BrokerAuthor {
        let author = register(&self.members[&self.leader].controller.api(), 2).await.author;
        propose(&self.members, empty_commit(author)).await;
        author
    }

    async fn commits_within(&self, author: BrokerAuthor, time: Duration) -> bool {
        timeout(time, propose(&self.members, empty_commit(author))).await.is_ok()
    }

    async fn claim_kind(&self) -> ClaimKind {
        newest_claim(&*self.store, self.cluster).await.unwrap().unwrap().kind
    }

    async fn stop_leader(&mut self) {
        self.members.remove(&self.leader).unwrap().stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_commit_waits_for_the_store_after_a_planned_change_of_the_leader() {
    let machines = TestCluster::new(3);
    let _entered = machines.network.enter();
    let mut cluster = ArchivingCluster::start(&machines).await;
    let author = cluster.begin_commits().await;
    cluster.followers().iter().for_each(|node| set_latency(&cluster.faults[node], 3 * QUICK));
    cluster.stop_leader().await;
    let stopped = Instant::now();
    while stopped.elapsed() < 2 * CLAIM_LEASE {
        assert!(cluster.commits_within(author, QUICK).await, "after {:?}", stopped.elapsed());
        delay(QUICK).await;
    }
}

/// A restore waits for a held claim, and not for a released one.
#[tokio::test(start_paused = true)]
async fn a_loan_ends_with_the_lease_that_the_bucket_shows() {
    let machines = TestCluster::new(3);
    let _entered = machines.network.enter();
    let mut cluster = ArchivingCluster::start(&machines).await;
    let author = cluster.begin_commits().await;
    let claimed_by = Instant::now();
    cluster.followers().iter().for_each(|node| cluster.faults[node].set_outage(true));
    cluster.stop_leader().await;
    assert!(cluster.commits_within(author, QUICK).await);
    assert_eq!(cluster.claim_kind().await, ClaimKind::Held);
    delay(CLAIM_LEASE - claimed_by.elapsed()).await;
    assert!(!cluster.commits_within(author, CLAIM_LEASE).await);
}

#[tokio::test(start_paused = true)]
async fn a_claim_is_held_for_as_long_as_producers_are_reported() {
    let machines = TestCluster::new(1);
    let _entered = machines.network.enter();
    let cluster = ArchivingCluster::start(&machines).await;
    let author = cluster.begin_commits().await;
    let api = cluster.members[&1].controller.api();
    for is_reported in [true, false] {
        for _ in 0..PRODUCERS_EXPECTED_FOR.as_secs() {
            api.renew_session(author).await.unwrap();
            if is_reported {
                api.report_producers(author.broker).await.unwrap();
            }
            delay(2 * SECOND).await;
        }
        assert_eq!(cluster.claim_kind().await == ClaimKind::Held, is_reported);
        cluster.faults[&1].set_outage(true);
        assert_eq!(cluster.commits_within(author, QUICK).await, is_reported);
        cluster.faults[&1].set_outage(false);
    }
}

#[tokio::test(start_paused = true)]
async fn only_offsets_that_change_cause_requests() {
    let machines = TestCluster::new(1);
    let _entered = machines.network.enter();
    let cluster = ArchivingCluster::start(&machines).await;
    let author = cluster.begin_commits().await;
    let api = cluster.members[&1].controller.api();
    let puts_of = async |offset: i64| {
        let before = cluster.faults[&1].puts().len();
        for _ in 0..4 {
            let committed =
                CommittedOffset { offset: Offset(offset), leader_epoch: -1, metadata: "".into() };
            let group = GroupId::from("idle");
            let commit =
                CommitOffsets { author, group, offsets: vec![(PARTITION, committed)], fence: None };
            api.renew_session(author).await.unwrap();
            assert_eq!(api.commit_offsets(commit).await.unwrap(), []);
            delay(5 * SECOND).await;
        }
        cluster.faults[&1].puts().len() - before
    };
    assert!(puts_of(7).await > 0);
    assert_eq!(puts_of(7).await, 0);
    assert!(puts_of(8).await > 0);
}
