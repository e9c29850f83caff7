//! Opens a controller's files, after their migration if they are those of Ottla 0.1.0.

use std::sync::Arc;

use ottla_control_plane::controller::{ControllerOptions, OpenedController, StartError};
use ottla_format::codec::DecodeError;
use ottla_legacy_format::Migration;

use crate::start_context::StartContext;
use crate::start_error::NodeStartError;

/// See the module. Only a server migrates: its settings name the node's own store.
pub async fn open_or_migrate(
    context: &StartContext<'_>,
    options: ControllerOptions,
) -> Result<OpenedController, NodeStartError> {
    let open =
        || OpenedController::open(options.clone(), &context.random, Arc::clone(&context.metrics));
    match open().await {
        Err(StartError::Identity { source: DecodeError::NotMigrated, .. }) => {}
        opened => return Ok(opened?),
    }
    let data_dir = context.options.data_dir.clone();
    let migration = Migration {
        disk: Arc::clone(&options.disk),
        data_dir: data_dir.clone(),
        node: options.node_id,
        raft_id: context.random.u64().max(1),
        feature_level: options.feature_level_max,
        accept_loss_up_to: context.options.controller.accept_loss_up_to,
    };
    let store = context.open_store(Box::new(|store| store)).await?;
    let migrated = Box::pin(migration.run(&*store)).await;
    migrated.map_err(|error| NodeStartError::Migration { data_dir, error: Box::new(error) })?;
    Ok(open().await?)
}
