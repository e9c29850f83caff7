//! The deletes that wait while the bucket lacks live objects.

use ottla_telemetry::FaultKind;

use super::*;

/// Makes an object live in the control plane, without putting it.
fn add_live(world: &World, id: u64, name: ObjectName, size: u64) {
    let id = ObjectId(id);
    let object =
        KnownObject { id, name, size, live_bytes: 1, extents: 1, level: 0, condemned_at: None };
    let mut state = world.control.lock();
    state.live.known.push(object);
    state.standings.insert(name, ObjectStanding::Committed);
}

#[tokio::test]
async fn no_orphan_is_deleted_until_the_listing_has_all_live_objects() {
    let world = World::new();
    world.put_with_standing(0, ObjectStanding::Orphan).await;
    add_live(&world, 1, object_name(1), 1);
    let forced = Sweeper::new(world.parts(), SweepOptions { share_percent: 100, ..world.options });
    let pass = forced.sweep_orphans().await.unwrap();
    assert_eq!((pass.missing, pass.orphans, pass.deleted), (1, 1, 0));
    world.put(&object_name(1)).await;
    let pass = forced.sweep_orphans().await.unwrap();
    assert_eq!((pass.missing, pass.deleted), (0, 1));
}

#[tokio::test]
async fn a_truncated_object_counts_as_missing() {
    let world = World::new();
    world.put_with_standing(0, ObjectStanding::Orphan).await;
    add_live(&world, 1, object_name(1), 2);
    world.put(&object_name(1)).await;
    let pass = world.sweeper().sweep_orphans().await.unwrap();
    assert_eq!((pass.missing, pass.deleted), (1, 0));
}

#[tokio::test]
async fn the_possible_inputs_of_a_missing_merged_object_stay_and_younger_objects_go() {
    let world = World::new();
    let merged = 2 * SWEEP_BATCH as u64 + 5;
    world.condemn(0..merged).await;
    add_live(&world, merged, merged_name(merged), 1);
    world.condemn(merged + 1..merged + 4).await;
    let sweeper = world.sweeper();
    assert_eq!(sweeper.sweep_condemned(None).await.unwrap().deleted, 3);
    assert_eq!(world.stored().await, (0..merged).collect::<Vec<_>>());

    world.put(&merged_name(merged)).await;
    sweeper.review_missing().await.unwrap();
    assert!(sweeper.sweep_condemned(None).await.unwrap().deleted > 0);
}

#[tokio::test]
async fn foreign_objects_stay_while_a_live_object_is_missing() {
    let world = World::new();
    world.put(&merged_name(7)).await;
    add_live(&world, 1, object_name(1), 1);
    let sweeper = world.sweeper();
    let found = sweeper.find_foreign().await.unwrap();
    assert_eq!(found.names, [merged_name(7)]);
    assert_eq!(sweeper.delete_foreign(&found.names).await, Err(SweepError::ObjectsMissing(1)));
    assert_eq!(world.stored().await, [7]);
}

#[tokio::test(start_paused = true)]
async fn the_fault_lasts_until_each_missing_object_is_back_or_given_up() {
    let mut world = World::new();
    world.options.interval = Duration::from_secs(1);
    add_live(&world, 1, object_name(1), 1);
    add_live(&world, 2, object_name(2), 1);
    let has_fault_soon = async || {
        ottla_env::delay(Duration::from_secs(5)).await;
        world.metrics.faults.is_active(FaultKind::MissingObjects)
    };
    let sweep = world.start();
    assert!(has_fault_soon().await, "no broker has to read them");
    world.put(&object_name(2)).await;
    assert!(has_fault_soon().await);
    world.control.lock().live.known[0].extents = 0;
    assert!(!has_fault_soon().await);

    add_live(&world, 3, object_name(3), 1);
    assert!(has_fault_soon().await);
    world.control.lock().lease = Some((author(2), LeaseEpoch(9)));
    assert!(!has_fault_soon().await, "the holder of the lease reports it");
    sweep.stop().await;
}
