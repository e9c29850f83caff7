//! The reasons for which a restore refuses, and the records that it keeps without a place.

use ottla_control_api::ObjectStanding;
use ottla_format::claim::{Claim, ClaimKind, EntryMark};
use ottla_model::{JobId, JobOutput, LeaseNonce, ObjectId};

use super::*;

const NEW_TOPIC: TopicId = TopicId(6);

fn wal(seq: u64) -> ObjectName {
    let author = BrokerAuthor { broker: BrokerId(1), epoch: epoch(0) };
    ObjectName::wal(author, ProcessNonce(1), ObjectSeq(seq), Attempt(0))
}

fn directory() -> RestoredDirectory {
    let disk = Arc::new(MemoryDisk::default());
    RestoredDirectory { node: BrokerId(1), disk, data_dir: "/data".into() }
}

impl LostCluster {
    async fn gaps(&self) -> ArchiveGaps {
        let archived = read_archive(&*self.store, CLUSTER).await.unwrap();
        ArchiveGaps::find(&*self.store, &archived).await.unwrap()
    }

    async fn carry_out(&self) -> RestoreOutcome {
        let plan = RestorePlan::of_copy(&self.store).await.unwrap();
        plan.carry_out(directory(), &Random::seeded(3)).await.unwrap()
    }

    async fn delete(&self, name: &ObjectName) {
        self.store.delete(&keys::object(CLUSTER, name)).await.unwrap();
    }
}

#[tokio::test]
async fn a_missing_object_stops_a_restore_before_it_writes() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    cluster.upload((1, epoch(0)), 0, 0, 100).await;
    let line = line_of(&cluster.carry_out().await.report.archived.state);
    assert_eq!(cluster.gaps().await, ArchiveGaps::default());
    cluster.delete(&wal(0)).await;

    let random = Random::seeded(4);
    let refused = restore(&cluster.store, Some(directory()), &random).await.unwrap_err();
    assert!(refused.to_string().contains("records 0 to 0 of fruit-0 in "), "{refused}");
    let archived = read_archive(&*cluster.store, CLUSTER).await.unwrap();
    assert_eq!((archived.line, archived.pieces), (line, 0));
    let report = restore_without_missing(&cluster.store, Some(directory()), &random).await.unwrap();
    assert!(report.recommitted.left_out[1].starts_with("records 0 to 0 of fruit-0"));
}

#[tokio::test]
async fn a_height_above_the_archive_is_a_gap_that_alone_loses_no_records() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    write_height(&*cluster.store, CLUSTER, AppliedIndex(1), &[]).await.unwrap();
    assert_eq!(cluster.gaps().await.height, None);
    write_height(&*cluster.store, CLUSTER, AppliedIndex(50), &[]).await.unwrap();
    let gaps = cluster.gaps().await;
    assert_eq!((gaps.height, gaps.loses_records()), (Some(AppliedIndex(50)), false));
}

#[tokio::test]
async fn a_leaders_claim_above_the_archive_is_a_gap_and_a_fence_is_none() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    let kinds = [(ClaimKind::Released, Some(AppliedIndex(50))), (ClaimKind::Loss, None)];
    for (number, (kind, height)) in (1..).zip(kinds) {
        let claim = Claim {
            cluster: CLUSTER,
            number,
            kind,
            holder: 1,
            term: 1,
            line: ArchiveLine(0),
            entry: EntryMark::at(50),
            next_object: ObjectId(0),
            lease_ms: 0,
            directory: None,
            address: String::new(),
            doubted: Vec::new(),
        };
        let key = keys::claim(CLUSTER, number);
        cluster.store.put_if_absent(&key, Bytes::from(claim.encode())).await.unwrap();
        assert_eq!(cluster.gaps().await.height, height);
    }
}

#[tokio::test]
async fn the_last_copies_of_a_link_are_not_missing() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    let link = JobId::stored_at(ottla_model::AppliedIndex(1));
    let copy = ObjectName::merged(link, LeaseNonce(9), JobOutput(0), Attempt(0));
    cluster.put(copy, &[(TOPIC, batch(0)), (NEW_TOPIC, batch(0))], 60_000).await;
    assert!(!cluster.gaps().await.loses_records());
}

#[tokio::test]
async fn late_records_that_only_a_merged_object_holds_are_missing() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    let batches = [(TOPIC, batch(0)), (TOPIC, batch(1)), (NEW_TOPIC, batch(0))];
    for (seq, batch) in (0..).zip(&batches) {
        cluster.put(wal(seq), std::slice::from_ref(batch), 100 + seq).await;
    }
    let merged = ObjectName::merged(JobId::MERGE, LeaseNonce(9), JobOutput(0), Attempt(0));
    cluster.put(merged, &batches, 60_000).await;
    assert!(!cluster.gaps().await.loses_records(), "the inputs are all there");
    for (seq, unplaced) in [(0, 1), (2, 2)] {
        cluster.delete(&wal(seq)).await;
        assert_eq!(cluster.gaps().await.unplaced_records, unplaced);
    }
}

#[tokio::test]
async fn objects_with_records_without_a_place_get_a_foreign_copy() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    cluster.put(wal(0), &[(TOPIC, batch(0))], 100).await;
    // Its first record keeps it live, until a merge moves that one.
    cluster.put(wal(1), &[(TOPIC, batch(1)), (NEW_TOPIC, batch(0))], 200).await;
    // Behind a gap in the producer's sequence.
    cluster.put(wal(2), &[(TOPIC, batch(5))], 300).await;
    let RestoreOutcome { report, kept, .. } = cluster.carry_out().await;
    assert_eq!(kept, [kept_name(&wal(1)), kept_name(&wal(2))]);
    assert_eq!(report.archived.state.standings(&kept), [ObjectStanding::Foreign; 2]);
    let bytes = async |name| cluster.store.get(&keys::object(CLUSTER, &name)).await.unwrap();
    assert_eq!(bytes(kept[0]).await, bytes(wal(1)).await);
}

#[tokio::test]
async fn an_archive_that_grows_shows_a_running_cluster() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    let archived = read_archive(&*cluster.store, CLUSTER).await.unwrap();
    let leader =
        LineWriter { store: Arc::clone(&cluster.store), cluster: CLUSTER, line: archived.line };
    let writing = async {
        for first in (archived.next..).step_by(20) {
            leader.write_piece(first, blank_entries(first)).await.unwrap();
            ottla_env::delay(Duration::from_millis(50)).await;
        }
    };
    let random = Random::seeded(4);
    let sign = tokio::select! {
        biased;
        found = check_liveness(&*cluster.store, &archived, (&[], &ottla_rpc::NodeTransport::Plaintext), &random) => found.unwrap().sign,
        () = writing => None,
    };
    assert_eq!(sign, Some(LifeSign::Writes));
}

#[tokio::test]
async fn a_drill_is_refused_for_missing_objects_and_never_for_the_running_original() {
    let cluster = LostCluster::with_brokers(&[1]).await;
    let mut plan = RestorePlan::of_copy(&cluster.store).await.unwrap();
    plan.gaps.unplaced_records = 3;
    assert!(plan.refuse_incomplete().is_err());
    plan.original = Some(HostPort::new("production", 9093));
    assert!(plan.refuse_incomplete().is_ok() && plan.refuse_running().is_ok());
    plan.gaps.missing_objects = 1;
    assert!(plan.refuse_incomplete().is_err());
    plan.life_sign = Some(LifeSign::Writes);
    assert!(matches!(plan.refuse_running(), Err(RestoreError::CopyInProgress(_))));
}
