//! The conversion of settings into the options of each part.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_config::Config;
use ottla_control_plane::limits::ARCHIVE_TAIL_PIECES_MAX;
use ottla_format::limits::AZ_BYTES_MAX;
use ottla_groups::{ConsumerGroupOptions, GroupOptions};
use ottla_model::{AppliedIndex, Az};
use ottla_object_io::{
    Encryption, S3Credentials, S3Options, Store, StoreOptions, StoreUrl, check_endpoint,
};
use ottla_service::{BrokerOptions, EdgeOptions};
use ottla_storage::budget::MemoryScale;
use ottla_storage::merge::MergeOptions;
use ottla_storage::sweep::SweepOptions;
use ottla_storage::write::WriteOptions;

use crate::cluster_options::ClusterOptions;
use crate::feature::{FeatureMaker, NodeFeatures};
use crate::jobs::JobOptions;
use crate::listener_options::listeners;
use crate::memory::unplanned_jobs_bytes;
use crate::operator_options::OperatorOptions;
use crate::options_error::{OptionsError, require};
use crate::security::SecurityOptions;

/// The directory of objects in the data directory, when no store is named.
const OBJECTS: &str = "objects";

/// The options of a node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// Its place in the cluster.
    pub cluster: ClusterOptions,
    /// Whether it opens the port for other nodes. Only a cluster of one node can do without.
    pub has_rpc_listener: bool,
    /// The absolute path of the node's files.
    pub data_dir: PathBuf,
    /// The admin listener and monitoring.
    pub operator: OperatorOptions,
    /// The URL of the object store.
    pub store_url: String,
    /// The options of the object store.
    pub store: StoreOptions,
    /// The write path.
    pub write: WriteSettings,
    /// Memory for cached object data.
    pub cache_bytes: usize,
    /// The jobs of a compactor.
    pub jobs: JobOptions,
    /// Its features.
    pub features: NodeFeatures,
    /// The control plane's files.
    pub controller: ottla_config::Controller,
    /// The bounds of a controller that are no settings.
    pub bounds: ControllerBounds,
    /// The time that the control plane keeps the offsets of a group without members.
    pub offsets_retention: Duration,
    /// The broker. Without listeners it opens no socket, and Kafka clients do not see it.
    pub broker: BrokerOptions,
    /// TLS, authentication and authorization, of all ports.
    pub security: SecurityOptions,
}

/// The settings of the write path. Some defaults depend on the opened store.
#[derive(Clone, Debug)]
pub struct WriteSettings(ottla_config::Produce);

impl WriteSettings {
    /// The options for a store.
    pub fn for_store(&self, store: &dyn Store) -> WriteOptions {
        let defaults = WriteOptions::for_store(store);
        let settings = &self.0;
        WriteOptions {
            linger: settings.linger,
            size_max: settings.object_size.as_usize(),
            put_rate: settings.put_rate.map_or(defaults.put_rate, f64::from),
            put_burst: f64::from(settings.put_burst),
            seal_interval_min: settings.seal_interval_min,
            uploads_max: settings.uploads_max as usize,
            budget_bytes: settings.budget_bytes.as_usize(),
            ..defaults
        }
    }
}

/// The bounds of a controller that are no settings.
#[derive(Clone, Copy, Debug)]
pub struct ControllerBounds {
    /// Pieces of the archived log between two archived snapshots; lower only in simulations.
    pub archive_tail_pieces_max: u64,
    /// The memory of the state at which producers have to wait for merges. It follows the memory limit.
    pub state_bytes_max: u64,
}

impl NodeOptions {
    /// The log entry up to which a loss is accepted; see [`crate::StaleCopyCheck`].
    pub fn accept_loss_up_to(&self) -> Option<AppliedIndex> {
        self.controller.accept_loss_up_to.map(AppliedIndex)
    }

    /// Converts the settings, and checks how they fit together.
    ///
    /// # Errors
    /// When a setting is invalid, or contradicts another one.
    pub fn new(config: &Config, features: &[FeatureMaker]) -> Result<Self, OptionsError> {
        crate::bucket_only::check_settings(config)?;
        let data_dir = std::path::absolute(&config.node.data_dir).map_err(OptionsError::DataDir)?;
        let store_url = store_url(config.object_store.url.as_deref(), &data_dir);
        let parsed: StoreUrl = store_url.parse()?;
        let cluster = ClusterOptions::new(config)?;
        cluster.check_store(config.object_store.url.as_deref(), &parsed)?;
        let store = store_options(config)?;
        check_endpoint(&parsed, &store.s3).map_err(OptionsError::Invalid)?;
        let broker = broker_options(config, &cluster, &parsed)?;
        Ok(Self {
            security: SecurityOptions::new(config, &cluster, &broker.listeners)?,
            broker,
            cluster,
            has_rpc_listener: true,
            data_dir,
            operator: OperatorOptions::new(config)?,
            store_url,
            store,
            write: WriteSettings(config.produce.clone()),
            cache_bytes: config.cache.bytes.as_usize(),
            jobs: JobOptions {
                merge: MergeOptions { interval: config.merge.interval, age: config.merge.age },
                sweep: sweep_options(config),
                condemned_delay: config.sweep.condemned_delay,
                memory_bytes: unplanned_jobs_bytes(config),
            },
            features: NodeFeatures::new(features, config, &parsed)?,
            controller: config.controller.clone(),
            bounds: ControllerBounds {
                archive_tail_pieces_max: ARCHIVE_TAIL_PIECES_MAX,
                state_bytes_max: u64::MAX,
            },
            offsets_retention: config.kafka.offsets_retention,
        })
    }
}

/// The options of the sweep.
pub fn sweep_options(config: &Config) -> SweepOptions {
    SweepOptions {
        interval: config.sweep.interval,
        orphan_age: config.sweep.orphan_age,
        missing_age: config.sweep.missing_age,
        share_percent: config.sweep.share_percent,
    }
}

/// The object store of the settings, or the one at `url` with their options.
///
/// # Errors
/// When the URL or the options are invalid.
pub fn object_store(
    config: &Config,
    url: Option<&str>,
) -> Result<(StoreUrl, StoreOptions), OptionsError> {
    let data_dir = std::path::absolute(&config.node.data_dir).map_err(OptionsError::DataDir)?;
    let parsed = store_url(url.or(config.object_store.url.as_deref()), &data_dir).parse()?;
    let options = store_options(config)?;
    // The endpoint of the settings says nothing about another directory, such as that of a backup.
    if url.is_none() || !matches!(parsed, StoreUrl::File(_)) {
        check_endpoint(&parsed, &options.s3).map_err(OptionsError::Invalid)?;
    }
    Ok((parsed, options))
}

fn store_url(url: Option<&str>, data_dir: &Path) -> String {
    match url {
        Some(url) => url.to_owned(),
        None => format!("file://{}", data_dir.join(OBJECTS).display()),
    }
}

fn store_options(config: &Config) -> Result<StoreOptions, OptionsError> {
    let settings = &config.object_store;
    let credentials = match (&settings.access_key_id, &settings.secret_access_key) {
        (Some(key_id), Some(secret)) => Some(S3Credentials {
            key_id: key_id.reveal().to_owned(),
            secret: secret.reveal().to_owned(),
            key_id_file: key_id.file().map(Path::to_owned),
            secret_file: secret.file().map(Path::to_owned),
        }),
        (None, None) => None,
        _ => {
            let message = "object_store.access_key_id and object_store.secret_access_key must be set together";
            return Err(OptionsError::Invalid(message.to_owned()));
        }
    };
    let (kind, key_id) = (settings.encryption.as_deref(), settings.kms_key_id.as_deref());
    let encryption =
        Encryption::new(kind, key_id, settings.kms_bucket_key).map_err(OptionsError::Invalid)?;
    let url = settings.url.as_deref().and_then(|url| url.parse().ok());
    if encryption.is_some() && !matches!(url, None | Some(StoreUrl::S3 { .. })) {
        return Err(OptionsError::Invalid(Encryption::ONLY_S3.to_owned()));
    }
    let s3 = S3Options {
        endpoint: settings.endpoint.clone(),
        region: settings.region.clone(),
        path_style: settings.path_style,
        allow_http: settings.allow_http,
        credentials,
        encryption,
    };
    Ok(StoreOptions { s3, ..StoreOptions::default() })
}

/// The place of the records in the form that tools take for one shared by all brokers.
fn log_dir(store: &StoreUrl) -> String {
    match store {
        StoreUrl::Memory => "remote://memory".to_owned(),
        StoreUrl::File(path) => format!("remote://{}", path.display()),
        StoreUrl::S3 { .. } | StoreUrl::Azure { .. } | StoreUrl::Google { .. } => {
            let url = store.to_string();
            let place = url.split_once("://").map_or(url.as_str(), |(_, place)| place);
            format!("remote://{place}")
        }
    }
}

fn broker_options(
    config: &Config,
    cluster: &ClusterOptions,
    store: &StoreUrl,
) -> Result<BrokerOptions, OptionsError> {
    let kafka = &config.kafka;
    let az_bytes = config.node.zone.len();
    require!(
        az_bytes <= AZ_BYTES_MAX,
        "node.zone is {az_bytes} bytes long; use at most {AZ_BYTES_MAX}"
    );
    Ok(BrokerOptions {
        listeners: listeners(config)?,
        client_zones: kafka.client_zones.clone(),
        internal: cluster.advertise.clone(),
        // Its port is known when it listens.
        admin: None,
        registry: None,
        node_id: cluster.node_id,
        az: Az(config.node.zone.clone()),
        log_dir: log_dir(store),
        auto_create_topics: kafka.auto_create_topics,
        num_partitions: kafka.num_partitions,
        default_replication_factor: kafka.default_replication_factor,
        groups: group_options(config)?,
        check_large_batches: config.produce.check_large_batches,
        edge: EdgeOptions {
            connections_max: kafka.connections_max,
            connections_per_address_max: kafka.connections_per_address,
            connections_rate: kafka.connections_rate,
            idle_max: kafka.connections_max_idle,
            responses_bytes: kafka.answer_bytes.as_usize(),
            fetch_sessions_max: config.fetch.sessions_max,
            memory: MemoryScale::FULL,
        },
        feature_level_max: cluster.feature_level_max,
    })
}

fn group_options(config: &Config) -> Result<GroupOptions, OptionsError> {
    let (kafka, groups) = (&config.kafka, &config.consumer_groups);
    require!(
        groups.heartbeat_interval < groups.session_timeout,
        "consumer_groups.heartbeat_interval must be shorter than consumer_groups.session_timeout"
    );
    require!(
        groups.session_timeout_min <= groups.session_timeout_max
            && groups.heartbeat_interval_min <= groups.heartbeat_interval_max,
        "consumer_groups.session_timeout_min and heartbeat_interval_min must not be longer than \
         their _max settings"
    );
    require!(
        config.groups.session_timeout_min <= config.groups.session_timeout_max,
        "groups.session_timeout_min must not be longer than groups.session_timeout_max"
    );
    Ok(GroupOptions {
        initial_rebalance_delay: kafka.group_initial_rebalance_delay,
        session_timeout_min: config.groups.session_timeout_min,
        session_timeout_max: config.groups.session_timeout_max,
        offsets_retention: kafka.offsets_retention,
        consumers: ConsumerGroupOptions {
            session_timeout: groups.session_timeout,
            heartbeat_interval: groups.heartbeat_interval,
            migration: groups.migration_policy,
            session_timeout_min: groups.session_timeout_min,
            session_timeout_max: groups.session_timeout_max,
            heartbeat_interval_min: groups.heartbeat_interval_min,
            heartbeat_interval_max: groups.heartbeat_interval_max,
        },
        members_max: usize::from(config.groups.members_max),
    })
}

#[cfg(test)]
mod tests {
    use ottla_config::Sources;
    use ottla_model::HostPort;

    use super::*;

    fn options(flags: &[(&'static str, &str)]) -> Result<NodeOptions, OptionsError> {
        let flags = flags.iter().map(|(flag, value)| (*flag, (*value).to_owned())).collect();
        NodeOptions::new(&Sources { flags, ..Sources::default() }.load().unwrap().config, &[])
    }

    #[test]
    fn a_zone_or_host_that_is_too_long_is_refused() {
        let long = "z".repeat(256);
        let refused = |flag, value: &str, setting: &str| {
            let error = options(&[(flag, value)]).unwrap_err().to_string();
            assert!(error.contains(setting) && error.contains("at most 255"), "{error}");
        };
        refused("zone", &long, "node.zone");
        refused("kafka-advertise", &format!("{long}:9092"), "kafka.advertise");
        refused("rpc-advertise", &format!("{long}:9093"), "rpc.advertise");
        assert!(options(&[("zone", &long[1..])]).is_ok());
    }

    #[test]
    fn objects_are_in_the_data_directory_unless_a_store_is_named() {
        let in_data_dir = options(&[("data-dir", "/var/lib/ottla")]).unwrap();
        assert_eq!(in_data_dir.store_url, "file:///var/lib/ottla/objects");
        let named = options(&[("object-store", "s3://bucket/prefix")]).unwrap();
        assert_eq!(named.store_url, "s3://bucket/prefix");
        assert_eq!(named.broker.log_dir, "remote://bucket/prefix");
        let refused = options(&[("object-store", "gcs://bucket")]).unwrap_err();
        let OptionsError::StoreUrl(cause) = &refused else { panic!("{refused:?}") };
        let refused = format!("{refused}: {cause}");
        assert!(refused.starts_with("object_store.url: 'gcs://bucket' is not"), "{refused}");
    }

    #[test]
    fn the_settings_have_the_defaults_of_the_broker() {
        let edge = options(&[]).unwrap().broker.edge;
        assert_eq!(edge, EdgeOptions::default());
        assert_eq!(edge.idle_max, Duration::from_secs(600), "connections.max.idle.ms");
    }

    #[test]
    fn a_wildcard_is_never_advertised_to_clients() {
        let advertised = |flags: &[(&'static str, &str)]| {
            options(flags).map(|o| o.broker.listeners[0].advertise.clone())
        };
        assert_eq!(advertised(&[]).unwrap(), HostPort::new("127.0.0.1", 9092));
        let wildcard = ("kafka-listen", "0.0.0.0:9092");
        assert!(advertised(&[wildcard]).unwrap_err().to_string().contains("--kafka-advertise"));
        let named = advertised(&[wildcard, ("kafka-advertise", "broker.example:19092")]).unwrap();
        assert_eq!(named, HostPort::new("broker.example", 19092));
    }

    #[test]
    fn a_wildcard_is_never_advertised_to_other_nodes() {
        let advertised = |flags: &[(&'static str, &str)]| options(flags).map(|o| o.broker.internal);
        assert_eq!(advertised(&[]).unwrap(), HostPort::new("127.0.0.1", 9093));
        let wildcard = ("rpc-listen", "[::]:9093");
        assert_eq!(advertised(&[wildcard]).unwrap(), HostPort::new("::1", 9093));
        let named = advertised(&[wildcard, ("rpc-advertise", "node-1.example:19093")]).unwrap();
        assert_eq!(named, HostPort::new("node-1.example", 19093));
    }
}
