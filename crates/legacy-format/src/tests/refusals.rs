//! A migration that is refused says why, and changes no file.

use std::fs;

use ottla_model::BrokerId;
use ottla_object_io::{Store, keys, memory};

use super::fixture::{Fixture, LOG, migrated_state};
use crate::Migration;

async fn assert_refused(data: &Fixture, migration: Migration, store: &dyn Store, part: &str) {
    let before = data.files("controller");
    let error = migration.run(store).await.unwrap_err().to_string();
    assert!(error.contains(part), "{part:?} is not in: {error}");
    assert!(data.files("controller") == before, "files have changed after: {error}");
}

#[tokio::test]
async fn another_node_id_and_another_store_are_refused() {
    let (data, other) = (Fixture::new("stopped"), Fixture::new("killed"));
    let second = Migration { node: BrokerId(2), ..data.migration() };
    assert_refused(&data, second, &*data.store().await, "--node-id 1").await;
    assert_refused(&data, data.migration(), &*other.store().await, "belongs to cluster").await;
    assert_refused(&data, data.migration(), &*memory(), "does not hold the records").await;
}

#[tokio::test]
async fn a_store_without_a_marker_is_known_by_its_objects() {
    let data = Fixture::new("stopped");
    let store = data.store().await;
    store.delete(keys::MARKER).await.unwrap();
    data.migration().run(&*store).await.unwrap();
}

#[tokio::test]
async fn an_older_copy_is_migrated_only_when_its_loss_is_accepted() {
    let data = Fixture::new("stopped");
    let marker = fs::read_to_string(data.path("objects/ottla-cluster")).unwrap();
    let cluster = marker.split_whitespace().last().unwrap();
    fs::write(data.path(&format!("objects/{cluster}/height/{:020}", 5_000)), "").unwrap();
    let store = data.store().await;
    let accepting = |height| Migration { accept_loss_up_to: Some(height), ..data.migration() };
    assert_refused(&data, data.migration(), &*store, "accept_loss_up_to = 5000").await;
    assert_refused(&data, accepting(4_999), &*store, "older copy").await;
    accepting(5_000).run(&*store).await.unwrap();
    // The start that follows finds the same loss, and applies it.
    assert!(migrated_state(&data.migration()).applied().0 < 5_000);
}

#[tokio::test]
async fn a_missing_or_cut_object_is_named_until_its_loss_is_accepted() {
    let data = Fixture::new("stopped");
    let old = data.recover().unwrap();
    let live = old.objects.values().find(|object| object.references > 0).unwrap();
    let name = format!("/{}", live.name);
    let key = data.files("objects").into_keys().find(|key| key.ends_with(&name)).unwrap();
    data.edit(&format!("objects/{key}"), |bytes| bytes.truncate(70));
    let store = data.store().await;
    assert_refused(&data, data.migration(), &*store, &key).await;
    store.delete(&key).await.unwrap();
    assert_refused(&data, data.migration(), &*store, &key).await;
    let accepting = Migration { accept_loss_up_to: Some(old.applied), ..data.migration() };
    accepting.run(&*store).await.unwrap();
}

#[tokio::test]
async fn a_log_that_is_damaged_or_has_lost_its_end_is_refused() {
    let data = Fixture::new("stopped");
    let (store, log) = (data.store().await, fs::read(data.path(LOG)).unwrap());
    data.edit(LOG, |bytes| bytes[10_000] ^= 1);
    assert_refused(&data, data.migration(), &*store, "0000000000000000.log is damaged").await;
    // It looks like a torn tail. Only the checkpoint knows better.
    fs::write(data.path(LOG), &log[..log.len() - 1_000]).unwrap();
    assert_refused(&data, data.migration(), &*store, "was applied").await;
    fs::remove_file(data.path(LOG)).unwrap();
    data.remove_checkpoint();
    assert_refused(&data, data.migration(), &*store, "was applied").await;
}
