use std::cell::Cell;

use bytes::Bytes;
use ottla_archive::ArchiveListing;
use ottla_format::command::{
    Command, CommandBody, CommitBatch, CommitObject, CommitObjects, CreateTopic, RegisterBroker,
};
use ottla_model::{
    AppliedIndex, Attempt, BrokerAuthor, BrokerId, BytePosition, ObjectId, ObjectName, ObjectSeq,
    PartitionId, PartitionIndex, ProcessNonce, TopicId, TopicName,
};
use ottla_object_io::faults::FaultStore;
use ottla_object_io::{Payload, StoreUrl, keys};

use super::*;

const OLD: ClusterId = ClusterId(1);
const OBJECTS: u64 = 30;
const AT: TimestampMs = TimestampMs(i64::MAX);

fn apply(state: &mut State, body: CommandBody) {
    let (index, time) = (AppliedIndex(state.applied().0 + 1), state.time());
    state.apply(index, &Command { time, body });
}

fn name(author: BrokerAuthor, seq: u64) -> ObjectName {
    ObjectName::wal(author, ProcessNonce(7), ObjectSeq(seq), Attempt(0))
}

/// The store of a cluster with one partition, which has a record in each of its objects. The archive has
/// its state.
async fn old_cluster() -> (OldCluster, Vec<ObjectName>) {
    let store = ottla_object_io::memory();
    let random = Random::seeded(1);
    claim_bucket(&*store, OLD, &random).await.unwrap();
    let mut state = State::new(OLD);
    let epoch = state.next_broker_epoch();
    let author = BrokerAuthor { broker: BrokerId(1), epoch };
    let (broker, nonce, profile) = (author.broker, ProcessNonce(7), Default::default());
    apply(&mut state, CommandBody::RegisterBroker(RegisterBroker { broker, nonce, profile }));
    let topic = TopicId(5);
    let create = CreateTopic {
        id: topic,
        name: TopicName::new("fruit").unwrap(),
        partitions: 1,
        replication_factor: 1,
        configs: Default::default(),
    };
    apply(&mut state, CommandBody::CreateTopic(create));
    for seq in (0..OBJECTS).map(ObjectSeq) {
        let batch = CommitBatch {
            partition: PartitionId { topic, index: PartitionIndex(0) },
            position: BytePosition(0),
            length: 8,
            last_offset_delta: 0,
            max_timestamp: TimestampMs(1),
            producer: None,
            transaction: None,
        };
        let object = CommitObject { seq, attempt: Attempt(0), size: 8, batches: vec![batch] };
        let commit = CommitObjects { author, frontier: seq, objects: vec![object] };
        apply(&mut state, CommandBody::CommitObjects(commit));
        let body = Payload::from(Bytes::from(seq.0.to_be_bytes().to_vec()));
        store.put(&keys::object(OLD, &name(author, seq.0)), body).await.unwrap();
    }
    let writer = LineWriter { store: store.clone(), cluster: OLD, line: line_of(&state) };
    writer.write_state(&state, 9).await.unwrap();
    let objects = StoreAt { url: StoreUrl::Memory, store: store.clone() };
    let old = OldCluster { objects, archive: store, at: AT, without_missing: false };
    (old, (0..OBJECTS).map(|seq| name(author, seq)).collect())
}

async fn copy(
    old: &OldCluster,
    new: &StoreAt,
    progress: impl FnMut(CopyProgress),
) -> Result<OldState, RestoreError> {
    old.copy_to(new, &StoreOptions::default(), &Random::seeded(3), progress).await
}

#[tokio::test]
async fn a_copy_that_was_cut_off_continues_and_is_a_cluster_at_its_end() {
    let (old, names) = old_cluster().await;
    let faults = FaultStore::new(ottla_object_io::memory(), Random::seeded(2));
    let new = StoreAt { url: StoreUrl::Memory, store: faults.clone() };
    let cut_off = |progress: CopyProgress| faults.set_outage(progress.objects >= 10);
    copy(&old, &new, cut_off).await.unwrap_err();
    faults.set_outage(false);
    assert_eq!(bucket_owner(&*new.store).await.unwrap(), None, "no server starts on it");
    let noted = UnfinishedCopy::read(&*new.store).await.unwrap().unwrap();

    let other = OldCluster { at: TimestampMs(5), ..old_cluster().await.0 };
    let refused = copy(&other, &new, |_| {}).await.unwrap_err().to_string();
    assert!(refused.contains("continue it with --at"), "{refused}");

    // From now on the old archive is not needed.
    let old = OldCluster { archive: ottla_object_io::memory(), ..old };
    let mut first = None;
    let done =
        copy(&old, &new, |progress| _ = first.get_or_insert(progress.objects)).await.unwrap();
    assert!(first >= Some(10), "{first:?}");
    assert_eq!((done.needed.objects, done.needed.bytes), (OBJECTS, OBJECTS * 8));
    let cluster = done.state.cluster();
    assert_eq!((done.cluster, cluster), (OLD, noted.cluster));
    assert_eq!(bucket_owner(&*new.store).await.unwrap(), Some(cluster));
    assert_eq!(UnfinishedCopy::read(&*new.store).await.unwrap(), None);
    for (seq, name) in names.iter().enumerate() {
        let body = new.store.get(&keys::object(cluster, name)).await.unwrap();
        assert_eq!(*body, (seq as u64).to_be_bytes());
    }
    let archived = read_archive(&*new.store, cluster).await.unwrap();
    assert_eq!(archived.state.digest(), done.state.digest());
    let refused = copy(&old, &new, |_| {}).await.unwrap_err().to_string();
    assert!(refused.contains("belongs to cluster"), "{refused}");
}

/// A state can have millions of objects.
#[tokio::test]
async fn a_copy_is_prepared_when_its_turn_comes() {
    let (old, names) = old_cluster().await;
    let new = StoreAt { url: StoreUrl::Memory, store: ottla_object_io::memory() };
    let (options, random) = (StoreOptions::default(), Random::seeded(3));
    let copier = ObjectCopier::new(old.objects.clone(), new, &options, random);
    let prepared = Cell::new(0);
    let objects = names.into_iter().map(|name| {
        prepared.set(prepared.get() + 1);
        NeededObject { id: ObjectId(prepared.get()), name, bytes: 8 }
    });
    let mut at_first_copy = None;
    let copied = |_: &NeededObject, _| _ = at_first_copy.get_or_insert(prepared.get());
    let missing = copy_objects(&copier, (OLD, ClusterId(2)), objects, copied).await.unwrap();
    assert_eq!((missing, prepared.get()), (Vec::new(), OBJECTS));
    assert!(at_first_copy.is_some_and(|prepared| prepared < OBJECTS / 2), "{at_first_copy:?}");
}

#[tokio::test]
async fn records_that_are_gone_are_named_and_left_out_on_request() {
    let (mut old, names) = old_cluster().await;
    old.objects.store.delete(&keys::object(OLD, &names[3])).await.unwrap();
    let new = StoreAt { url: StoreUrl::Memory, store: ottla_object_io::memory() };
    for refused in [old.examine().await, copy(&old, &new, |_| {}).await] {
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains("records 3 to 3 of fruit-0 in "), "{refused}");
    }
    assert_eq!(UnfinishedCopy::read(&*new.store).await.unwrap(), None, "nothing was written");
    old.without_missing = true;
    assert_eq!(old.examine().await.unwrap().missing.len(), 1);
    let done = copy(&old, &new, |_| {}).await.unwrap();
    assert_eq!((done.needed.objects, done.missing.len()), (OBJECTS - 1, 1));
}

#[tokio::test]
async fn a_time_before_the_archive_is_refused_with_its_first_time() {
    let (old, _) = old_cluster().await;
    let old = OldCluster { at: TimestampMs(0), ..old };
    let refused = old.examine().await.unwrap_err().to_string();
    assert!(refused.contains("back to 1970-01-01T00:00:00.000Z: its first state is"), "{refused}");
}

#[tokio::test]
async fn a_backup_has_the_state_once() {
    let (old, _) = old_cluster().await;
    let (store, backups) = (&*old.objects.store, ottla_object_io::memory());
    let random = Random::seeded(4);
    let backup = async || crate::back_up(store, &backups, &random).await.unwrap();
    assert!(backup().await.bytes.is_some());
    assert_eq!(backup().await.bytes, None, "nothing has happened since");
    let listing = ArchiveListing::read(&*backups, OLD).await.unwrap();
    assert_eq!(listing.snapshots(listing.newest_line().unwrap()).count(), 1);
    let of_backup = OldCluster { archive: backups.clone(), ..old };
    assert_eq!(of_backup.examine().await.unwrap().needed.objects_needed, OBJECTS);
}

/// Changes a byte of each snapshot in an archive.
async fn damage_snapshots(store: &dyn Store, cluster: ClusterId) {
    for listed in store.list(&keys::archived_snapshot_folder(cluster)).await.unwrap() {
        let mut bytes = store.get(&listed.key).await.unwrap().to_vec();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        store.put(&listed.key, Bytes::from(bytes).into()).await.unwrap();
    }
}

#[tokio::test]
async fn a_damaged_backup_is_not_an_empty_cluster() {
    let (old, _) = old_cluster().await;
    let backups = ottla_object_io::memory();
    crate::back_up(&*old.objects.store, &backups, &Random::seeded(4)).await.unwrap();
    damage_snapshots(&*backups, OLD).await;
    let old = OldCluster { archive: backups, ..old };
    let new = StoreAt { url: StoreUrl::Memory, store: ottla_object_io::memory() };
    for refused in [old.examine().await, copy(&old, &new, |_| {}).await] {
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains("cannot be read: ") && refused.contains("/archive/"), "{refused}");
    }
    assert_eq!(UnfinishedCopy::read(&*new.store).await.unwrap(), None, "nothing was written");
}

#[tokio::test]
async fn a_damaged_state_of_an_unfinished_copy_is_written_again() {
    let (old, _) = old_cluster().await;
    let faults = FaultStore::new(ottla_object_io::memory(), Random::seeded(2));
    let new = StoreAt { url: StoreUrl::Memory, store: faults.clone() };
    let cut_off = |progress: CopyProgress| faults.set_outage(progress.objects >= 10);
    copy(&old, &new, cut_off).await.unwrap_err();
    faults.set_outage(false);
    let noted = UnfinishedCopy::read(&*new.store).await.unwrap().unwrap();
    damage_snapshots(&*new.store, noted.cluster).await;
    let done = copy(&old, &new, |_| {}).await.unwrap();
    assert_eq!(done.needed.objects, OBJECTS);
    let archived = read_archive(&*new.store, noted.cluster).await.unwrap();
    assert_eq!(archived.state.digest(), done.state.digest());
}
