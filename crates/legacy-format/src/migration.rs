//! The steps of a migration, in their order.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::disk::Disk;
use ottla_env::{compiled_once, spawn_blocking};
use ottla_model::{BrokerId, FeatureLevel};
use ottla_object_io::Store;

use crate::bucket::check_store;
use crate::convert::convert;
use crate::directory::V1Directory;
use crate::error::MigrationError;

/// The migration of one data directory.
#[derive(Clone, Debug)]
pub struct Migration {
    /// The disk of the directory.
    pub disk: Arc<dyn Disk>,
    /// `node.data_dir`.
    pub data_dir: PathBuf,
    /// `node.id`.
    pub node: BrokerId,
    /// The controller's new id in Raft: random, and not 0.
    pub raft_id: u64,
    /// The level of the migrated cluster. No other node takes part in it, so it may be the newest.
    pub feature_level: FeatureLevel,
    /// `controller.accept_loss_up_to`.
    pub accept_loss_up_to: Option<u64>,
}

impl Migration {
    /// Migrates the directory, or completes an interrupted migration. A directory of today's format
    /// stays as it is. The future can be dropped at any point.
    ///
    /// # Errors
    /// When the files are damaged, do not belong to `store`, or cannot be written.
    #[compiled_once]
    pub async fn run(self, store: &dyn Store) -> Result<(), MigrationError> {
        let (disk, data_dir) = (Arc::clone(&self.disk), self.data_dir.clone());
        let Some(directory) = spawn_blocking(move || V1Directory::open(disk, &data_dir)).await??
        else {
            return Ok(());
        };
        let identity = directory.identity;
        if u64::try_from(self.node.0) != Ok(identity.node) {
            return Err(MigrationError::OtherNode { found: identity.node, expected: self.node });
        }
        if identity.is_switching {
            tracing::info!(cluster = %identity.cluster, "completing an interrupted migration");
        } else {
            tracing::info!(cluster = %identity.cluster, "migrating the data directory of ottla 0.1.0");
            self.stage(directory.clone(), store).await?;
        }
        spawn_blocking(move || directory.switch()).await??;
        tracing::info!("migrated the data directory; ottla 0.1.0 cannot open it any more");
        Ok(())
    }

    async fn stage(self, directory: V1Directory, store: &dyn Store) -> Result<(), MigrationError> {
        let (cluster, old_files) = (directory.identity.cluster, directory.clone());
        let old = spawn_blocking(move || old_files.recover()).await??;
        check_store(store, cluster, &old, self.accept_loss_up_to).await?;
        tracing::info!(
            topics = old.topics.len(),
            partitions = old.partitions.len(),
            objects = old.objects.len(),
            groups = old.groups.len(),
            "writing the new files"
        );
        spawn_blocking(move || {
            let state = convert(old, cluster, self.feature_level)?;
            directory.stage((self.node, self.raft_id), &state)
        })
        .await?
    }
}
