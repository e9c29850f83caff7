//! Objects with records that are missing in the store.

use ottla_env::Random;
use ottla_object_io::claim_bucket;

use super::*;
use crate::limits::MISSING_LOOKS;
use crate::sweep::missing::MissingObjects;

const OBJECTS: u64 = 8;

/// A store with objects of a cluster, the first `missing` of which are deleted. One of them was reported.
async fn world_without(missing: u64) -> World {
    let mut world = World::new();
    world.options.missing_age = Duration::from_secs(3_600);
    claim_bucket(&*world.store, CLUSTER, &Random::seeded(1)).await.unwrap();
    let object = |seq| {
        let (id, name) = (ObjectId(seq), object_name(seq));
        KnownObject { id, name, size: 1, live_bytes: 1, extents: 1, level: 0, condemned_at: None }
    };
    for seq in missing..OBJECTS {
        world.put(&object_name(seq)).await;
    }
    world.control.lock().live.known = (0..OBJECTS).map(object).collect();
    world.control.lock().live.reported = vec![object(0)];
    world
}

/// Looks for missing objects twice a minute.
async fn look(sweeper: &Sweeper, missing: &mut MissingObjects, minutes: u64) {
    for _ in 0..2 * minutes {
        let reported = sweeper.parts.control.take_missing_objects().await.unwrap();
        sweeper.skip_missing(&reported, missing).await.unwrap();
        tokio::time::advance(Duration::from_secs(30)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn missing_objects_can_be_put_back_for_a_time_of_its_own() {
    let world = world_without(2).await;
    // It says how long uploads are left alone, and nothing of people.
    assert_eq!(world.options.orphan_age, Duration::ZERO);
    let (sweeper, mut missing) = (world.sweeper(), MissingObjects::default());
    look(&sweeper, &mut missing, 55).await;
    assert_eq!(world.control.lock().live.skipped, []);
    assert_eq!(world.metrics.sweep.missing.get(), 2);
    // An operator has put the first one back.
    world.put(&object_name(0)).await;
    look(&sweeper, &mut missing, 10).await;
    assert_eq!(world.control.lock().live.skipped, [ObjectId(1)]);
    assert_eq!(world.metrics.sweep.skipped_partitions.get(), 1);
    assert_eq!(world.metrics.sweep.missing.get(), 0);
}

/// Retention has deleted them, or an operator has given them up.
#[tokio::test(start_paused = true)]
async fn an_object_that_no_records_need_any_more_is_not_missing() {
    let mut world = world_without(3).await;
    world.options.share_percent = 50;
    let (sweeper, mut missing) = (world.sweeper(), MissingObjects::default());
    look(&sweeper, &mut missing, 10).await;
    assert_eq!(world.metrics.sweep.missing.get(), 3);
    let known = std::mem::take(&mut world.control.lock().live.known);
    let needed = known.into_iter().filter(|object| object.id != ObjectId(1));
    let needed = needed.map(|object| match object.id {
        ObjectId(0) => KnownObject { extents: 0, ..object },
        _ => object,
    });
    world.control.lock().live.known = needed.collect();
    look(&sweeper, &mut missing, 10).await;
    assert_eq!(world.metrics.sweep.missing.get(), 1);
    look(&sweeper, &mut missing, 50).await;
    assert_eq!(world.control.lock().live.skipped, [ObjectId(2)]);
}

/// The store vanishes as a whole during the last hour, as an unmounted directory does.
#[tokio::test(start_paused = true)]
async fn the_store_is_checked_again_right_before_records_are_given_up() {
    let world = world_without(1).await;
    let (sweeper, mut missing) = (world.sweeper(), MissingObjects::default());
    look(&sweeper, &mut missing, 55).await;
    for seq in 1..OBJECTS {
        world.store.delete(&keys::object(CLUSTER, &object_name(seq))).await.unwrap();
    }
    look(&sweeper, &mut missing, 30).await;
    assert_eq!(world.control.lock().live.skipped, []);
    assert_eq!(world.metrics.sweep.refused.get(), 1);
}

/// Its next pass is under a new lease.
#[tokio::test(start_paused = true)]
async fn the_time_of_missing_objects_goes_on_after_a_failed_pass() {
    let mut world = world_without(1).await;
    world.options.interval = Duration::from_secs(30);
    let sweep = world.start();
    for _ in 0..13 {
        ottla_env::delay(Duration::from_secs(300)).await;
        // The reply about condemned objects is lost, and the pass fails.
        world.condemn(100..101).await;
        world.control.lock().loses_reply = true;
    }
    assert!(world.control.lock().leases_granted > 5);
    assert_eq!(world.control.lock().live.skipped, [ObjectId(0)]);
    sweep.stop().await;
}

#[test]
fn a_person_has_a_day_unless_the_settings_say_otherwise() {
    let options = SweepOptions::default();
    assert_eq!(options.missing_age, Duration::from_secs(86_400));
    assert!(options.missing_age > options.orphan_age);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_given_up_while_much_of_the_store_or_its_marker_is_missing() {
    for lacks_marker in [false, true] {
        let world = world_without(if lacks_marker { 1 } else { OBJECTS / 2 }).await;
        if lacks_marker {
            world.store.delete(keys::MARKER).await.unwrap();
        }
        look(&world.sweeper(), &mut MissingObjects::default(), 200).await;
        assert_eq!(world.control.lock().live.skipped, []);
        assert_eq!(world.metrics.sweep.refused.get(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_does_not_answer_says_nothing_of_its_objects() {
    let world = world_without(1).await;
    let faults = ottla_object_io::faults::FaultStore::new(world.store.clone(), Random::seeded(1));
    let parts = SweepParts { store: Arc::clone(&faults) as _, ..world.parts() };
    let (sweeper, mut missing) = (Sweeper::new(parts, world.options), MissingObjects::default());
    faults.set_outage(true);
    look(&sweeper, &mut missing, 100).await;
    faults.set_outage(false);
    look(&sweeper, &mut missing, u64::from(MISSING_LOOKS)).await;
    assert_eq!(world.control.lock().live.skipped, []);
}
