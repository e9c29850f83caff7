//! The stores and the directory that a backup or a restore works with.

use std::sync::Arc;

use anyhow::Result;
use ottla_config::Config;
use ottla_env::Random;
use ottla_env::disk::LocalDisk;
use ottla_node::{NodeOptions, object_store};
use ottla_object_io::{StoreAt, StoreOptions};
use ottla_operations::RestoredDirectory;
use ottla_telemetry::Metrics;

/// Opens the store at `url`, or that of the settings.
pub fn open_store(
    config: &Config,
    url: Option<&str>,
    random: &Random,
    read_only: bool,
) -> Result<(StoreAt, StoreOptions)> {
    let (url, options) = object_store(config, url)?;
    let options = StoreOptions { read_only, ..options };
    let store = ottla_object_io::open(&url.to_string(), &options, random.clone(), Metrics::new())?;
    Ok((StoreAt { url, store }, options))
}

/// The place for the new files of the controller in the settings.
pub fn new_directory(options: &NodeOptions) -> RestoredDirectory {
    RestoredDirectory {
        node: options.cluster.node_id,
        disk: Arc::new(LocalDisk::default()),
        data_dir: options.data_dir.clone(),
    }
}
