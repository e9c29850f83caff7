//! The options of a node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use ottla_config::Config;
use ottla_model::AppliedIndex;
use ottla_node::{
    ClusterOptions, ControllerBounds, JobOptions, NodeFeatures, OperatorOptions, SecurityOptions,
};
use ottla_object_io::{Store, StoreOptions, StoreUrl};
use ottla_service::BrokerOptions;
use ottla_storage::merge::MergeOptions;
use ottla_storage::sweep::SweepOptions;
use ottla_storage::write::WriteOptions;

use super::errors;

/// The options of a node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// Its place in the cluster.
    pub cluster: ClusterOptions,
    /// The absolute path of the node's files.
    pub data_dir: PathBuf,
    /// The address of the admin listener.
    pub admin_listen: SocketAddr,
    /// The URL of the object store.
    pub store_url: String,
    /// The options of the object store.
    pub store: StoreOptions,
    /// The write path, and the options without a field of their own, such as those of security.
    pub write: WriteSettings,
    /// Memory for cached object data.
    pub cache_bytes: usize,
    /// The merge.
    pub merge: MergeOptions,
    /// The sweep.
    pub sweep: SweepOptions,
    /// The control plane's files.
    pub controller: ottla_config::Controller,
    /// Pieces of the control plane's archived log between two archived snapshots. No setting; lower only in simulations.
    pub archive_tail_pieces_max: u64,
    /// The time that the control plane keeps the offsets of a group without members.
    pub offsets_retention: Duration,
    /// The time that the control plane keeps an object without a reference.
    pub condemned_delay: Duration,
    /// The broker.
    pub broker: BrokerOptions,
}

/// The settings of the write path. Some defaults depend on the opened store.
///
/// [`NodeOptions`] never gets another field, so this value also carries the node's security and monitoring. Take it from
/// the options of the same settings.
#[derive(Clone, Debug)]
pub struct WriteSettings {
    write: ottla_node::WriteSettings,
    security: SecurityOptions,
    operator: OperatorOptions,
    features: NodeFeatures,
    job_memory_bytes: usize,
}

impl WriteSettings {
    /// The options for a store.
    pub fn for_store(&self, store: &dyn Store) -> WriteOptions {
        self.write.for_store(store)
    }
}

impl NodeOptions {
    /// Converts the settings, and checks how they fit together.
    ///
    /// # Errors
    /// When a setting is invalid, or contradicts another one.
    pub fn new(config: &Config) -> Result<Self> {
        let options = ottla_node::NodeOptions::new(config, ottla_library::features::FEATURES)
            .map_err(errors::of_options)?;
        Ok(Self {
            cluster: options.cluster,
            data_dir: options.data_dir,
            admin_listen: config.admin.listen,
            store_url: options.store_url,
            store: options.store,
            write: WriteSettings {
                write: options.write,
                security: options.security,
                operator: options.operator,
                features: options.features,
                job_memory_bytes: options.jobs.memory_bytes,
            },
            cache_bytes: options.cache_bytes,
            merge: options.jobs.merge,
            sweep: options.jobs.sweep,
            controller: options.controller,
            archive_tail_pieces_max: options.bounds.archive_tail_pieces_max,
            offsets_retention: options.offsets_retention,
            condemned_delay: options.jobs.condemned_delay,
            broker: options.broker,
        })
    }

    /// The log entry up to which a loss is accepted; see [`StaleCopyCheck`](crate::StaleCopyCheck).
    pub fn accept_loss_up_to(&self) -> Option<AppliedIndex> {
        self.controller.accept_loss_up_to.map(AppliedIndex)
    }

    pub(super) fn into_inner(mut self) -> ottla_node::NodeOptions {
        self.write.operator.admin_listen = Some(self.admin_listen);
        // An embedded node opens only the ports that its options show.
        self.write.operator.http.clear();
        ottla_node::NodeOptions {
            cluster: self.cluster,
            has_rpc_listener: true,
            data_dir: self.data_dir,
            operator: self.write.operator,
            store_url: self.store_url,
            store: self.store,
            jobs: JobOptions {
                merge: self.merge,
                sweep: self.sweep,
                condemned_delay: self.condemned_delay,
                memory_bytes: self.write.job_memory_bytes,
            },
            features: self.write.features,
            write: self.write.write,
            security: self.write.security,
            cache_bytes: self.cache_bytes,
            controller: self.controller,
            bounds: ControllerBounds {
                archive_tail_pieces_max: self.archive_tail_pieces_max,
                state_bytes_max: u64::MAX,
            },
            offsets_retention: self.offsets_retention,
            broker: self.broker,
        }
    }
}

/// The object store of the settings, or the one at `url` with their options.
///
/// # Errors
/// When the URL or the options are invalid.
pub fn object_store(config: &Config, url: Option<&str>) -> Result<(StoreUrl, StoreOptions)> {
    ottla_node::object_store(config, url).map_err(errors::of_options)
}
