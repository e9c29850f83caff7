//! A migration that is interrupted at any operation of the disk ends with the same state.

use std::fs;
use std::io::ErrorKind;

use ottla_env::disk::{DiskFault, MemoryDisk, PowerLoss};

use super::fixture::{ENDINGS, Fixture, migrated_state, migration};
use crate::identity::V1Identity;

/// Whether 0.1.0 would start on the disk.
fn has_format_1(disk: &MemoryDisk) -> bool {
    let identity = disk.directory("data/controller").read("identity").unwrap();
    V1Identity::decode(&identity).is_ok_and(|identity| !identity.is_switching)
}

#[tokio::test]
async fn a_loss_of_power_or_an_error_at_every_operation_loses_nothing() {
    let data = Fixture::new("killed");
    let (store, original) = (data.store().await, data.in_memory());
    let mut old_files = data.files("controller");
    old_files.retain(|path, _| !path.starts_with("checkpoint"));
    let undisturbed = original.after(PowerLoss::LosesNothing);
    migration(undisturbed.clone(), "data").run(&*store).await.unwrap();
    let expected = migrated_state(&migration(undisturbed.clone(), "data")).identity();
    assert!(undisturbed.operations() > 30);

    for at in 0..undisturbed.operations() {
        for fault in [DiskFault::PowerLoss, DiskFault::Error(ErrorKind::StorageFull)] {
            let disk = original.after(PowerLoss::LosesNothing);
            disk.fail_at(at, fault);
            // The removal of leftovers may fail without an error.
            let _ = migration(disk.clone(), "data").run(&*store).await;
            let disks = match fault {
                DiskFault::PowerLoss => {
                    disk.power_losses(2).into_iter().map(|loss| disk.after(loss)).collect()
                }
                DiskFault::Error(_) => vec![disk],
            };
            for disk in disks {
                let root = disk.directory("data/controller");
                let is_kept =
                    |(path, bytes): (&String, _)| root.read(path).ok().as_ref() == Some(bytes);
                assert!(!has_format_1(&disk) || old_files.iter().all(is_kept), "{fault:?} at {at}");
                let again = migration(disk.clone(), "data").run(&*store).await;
                again.unwrap_or_else(|error| panic!("{fault:?} at {at}: {error}"));
                let durable = migration(disk.after(PowerLoss::LosesAll), "data");
                assert_eq!(migrated_state(&durable).identity(), expected, "{fault:?} at {at}");
            }
        }
    }
}

#[tokio::test]
async fn a_migration_leaves_only_new_files_and_a_second_one_changes_nothing() {
    for ending in ENDINGS {
        let data = Fixture::new(ending);
        let store = data.store().await;
        fs::create_dir_all(data.path("controller/migration/checkpoint")).unwrap();
        fs::write(data.path("controller/migration/checkpoint/db"), "left over").unwrap();
        data.migration().run(&*store).await.unwrap();
        let files = data.files("controller");
        let applied = migrated_state(&data.migration()).applied().0;
        let snapshot = format!("snapshots/snapshot-{applied:020}.snap");
        let expected = ["identity", "raft/0000000000000000.log", "raft/vote", &snapshot];
        assert_eq!(files.keys().collect::<Vec<_>>(), expected);
        data.migration().run(&*store).await.unwrap();
        assert!(data.files("controller") == files);
    }
}
