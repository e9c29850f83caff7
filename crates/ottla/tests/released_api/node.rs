//! A node, backup and restore.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use ottla::{
    BackupReport, BrokerReport, COMMAND_HEADER, ClusterOptions, ClusterReport, ControllerReport,
    CopyProgress, DRAIN_MAX, Node, NodeEnd, NodeEnvironment, NodeOptions, OldCluster, OldState,
    Recommitted, RestoreReport, RestoredDirectory, StaleCopyCheck, WriteSettings, back_up,
    object_store, parse_time, restore, restore_without_missing, utc,
};
use ottla_config::{Config, Roles, Sources};
use ottla_control_api::ControlPlane;
use ottla_control_plane::archive::ArchivedState;
use ottla_control_plane::controller::{Controller, OpenedController, StartError};
use ottla_control_plane::state::State;
use ottla_env::disk::Disk;
use ottla_env::{Clock, Random};
use ottla_format::feature_level::FeatureLevel;
use ottla_model::{AppliedIndex, BrokerId, ClusterId, HostPort, TimestampMs};
use ottla_object_io::faults::FaultStore;
use ottla_object_io::{ClaimError, Store, StoreAt, StoreError, StoreOptions, StoreUrl, UrlError};
use ottla_service::{BrokerEnd, BrokerOptions};
use ottla_storage::merge::MergeOptions;
use ottla_storage::sweep::SweepOptions;
use ottla_storage::write::WriteOptions;
use ottla_telemetry::Metrics;

use super::gives;

type Wrapper<T> = Box<dyn FnOnce(Arc<T>) -> Arc<T> + Send>;
type Observer = Box<dyn Fn(&Controller) + Send + Sync>;

fields! { ClusterReport {
    cluster: String, term: u64, controllers: Vec<ControllerReport>, brokers: Vec<BrokerReport>
} }
fields! { ControllerReport {
    node: Option<i32>, raft_id: String, address: String, role: String, missing_entries: Option<u64>
} }
fields! { BrokerReport {
    node: i32, zone: String, endpoints: Vec<String>, address: String, version: String, state: String
} }
fields! { BackupReport {
    cluster: ClusterId, applied: AppliedIndex, written: TimestampMs, bytes: Option<u64>
} }
fields! { CopyProgress {
    objects: u64, bytes: u64, by_service: u64, objects_needed: u64, bytes_needed: u64
} }
fields! { OldCluster {
    objects: StoreAt, archive: Arc<dyn Store>, at: TimestampMs, without_missing: bool
} }
fields! { OldState {
    cluster: ClusterId, state: State, written: TimestampMs, needed: CopyProgress,
    missing: Vec<String>, damaged: Vec<String>
} }
fields! { Recommitted {
    objects: u64, records: u64, unknown_topic_records: u64, refused_records: u64,
    left_out: Vec<String>, shared_partitions: Vec<String>
} }
fields! { RestoreReport { archived: ArchivedState, archived_up_to: u64, recommitted: Recommitted } }
fields! { RestoredDirectory { node: BrokerId, disk: Arc<dyn Disk>, data_dir: PathBuf } }
fields! { ClusterOptions {
    roles: Roles, node_id: BrokerId, controllers: Vec<(BrokerId, HostPort)>, listen: SocketAddr,
    advertise: HostPort, feature_level_max: FeatureLevel
} }
fields! { NodeEnvironment {
    wrap_disk: Wrapper<dyn Disk>, wrap_store: Wrapper<dyn Store>,
    wrap_control: Wrapper<dyn ControlPlane>, observe_controller: Observer, clock: Clock,
    random: Random
} }
fields! { NodeOptions {
    cluster: ClusterOptions, data_dir: PathBuf, admin_listen: SocketAddr, store_url: String,
    store: StoreOptions, write: WriteSettings, cache_bytes: usize, merge: MergeOptions,
    sweep: SweepOptions, controller: ottla_config::Controller, archive_tail_pieces_max: u64,
    offsets_retention: Duration, condemned_delay: Duration, broker: BrokerOptions
} }

const _: fn(NodeEnd) = |end| match end {
    NodeEnd::Broker(end) => drop::<BrokerEnd>(end),
    NodeEnd::Controller(reason) => drop::<String>(reason),
    NodeEnd::Task(task) => _ = <&'static str>::to_owned(&task),
};

type OpenedStore = Result<(StoreUrl, StoreOptions)>;

const _: &str = COMMAND_HEADER;
const _: Duration = DRAIN_MAX;
const _: fn(&Config, Option<&str>) -> OpenedStore = object_store;
const _: fn(TimestampMs) -> String = utc;
const _: fn(&str, TimestampMs) -> Result<TimestampMs, String> = parse_time;
const _: fn(&Config) -> Result<NodeOptions> = NodeOptions::new;
const _: fn(&NodeOptions) -> Option<AppliedIndex> = NodeOptions::accept_loss_up_to;
const _: fn(&ClusterOptions) -> bool = ClusterOptions::is_alone;
const _: fn(&WriteSettings, &dyn Store) -> WriteOptions = WriteSettings::for_store;
const _: fn(&Node) -> Option<SocketAddr> = Node::kafka_address;
const _: fn(&Node) -> SocketAddr = Node::admin_address;
const _: fn(&Node) -> BrokerId = Node::node_id;
const _: fn(&Node) -> ClusterId = Node::cluster_id;
const _: fn(&Node) -> &Controller = Node::controller;
const _: fn(&Node) -> &Arc<Metrics> = Node::metrics;
const _: fn(&mut StaleCopyCheck, AppliedIndex) -> Result<(), StartError> = StaleCopyCheck::compare;
const _: fn(&StaleCopyCheck) -> bool = StaleCopyCheck::is_loss_accepted;

const _: fn(&NodeOptions, NodeEnvironment, Node) = |options, environment, node| {
    gives::<Result<Node>>(Node::start(options, environment));
    gives::<NodeEnd>(Node::ended(&node));
    gives::<()>(Node::stop(node));
};

const _: fn(&Arc<dyn Store>, RestoredDirectory, &Random) = |store, directory, random| {
    gives::<Result<BackupReport>>(back_up(&**store, store, random));
    gives::<Result<()>>(RestoredDirectory::check(&directory));
    gives::<Result<RestoreReport>>(restore(store, Some(directory), random));
};

const _: fn(Node, &Arc<dyn Store>, RestoredDirectory, &Random) =
    |node, store, directory, random| {
        gives::<Result<()>>(Node::try_stop(node));
        gives::<Result<RestoreReport>>(restore_without_missing(store, Some(directory), random));
    };

signatures! { OldCluster {
    local fn copy_to(
        this: &OldCluster, new: &StoreAt, options: &StoreOptions, random: &Random,
        progress: impl FnMut(CopyProgress)
    ) -> Result<OldState>;
} }

const _: fn(&OldCluster, &StoreAt, &StoreOptions, &Random) = |old, new, options, random| {
    let mut last = CopyProgress::default();
    gives::<Result<OldState>>(old.examine());
    gives::<Result<OldState>>(old.copy_to(new, options, random, |progress| last = progress));
};

const _: fn(StaleCopyCheck, &mut OpenedController, &Controller, &dyn Store, &Random) =
    |mut check, opened, controller, store, random| {
        let control: &dyn ControlPlane = &*controller.api();
        let accepted = Some(AppliedIndex(1));
        gives::<Result<StaleCopyCheck>>(StaleCopyCheck::read(store, ClusterId(1), accepted));
        gives::<Result<bool, StartError>>(check.prepare(opened));
        gives::<Result<()>>(check.accept_loss(controller, control, store, random));
        gives::<Result<()>>(check.write_height(controller, store, random));
    };

fn config(flags: &[(&'static str, &str)]) -> Config {
    let flags = flags.iter().map(|(flag, value)| (*flag, (*value).to_owned())).collect();
    Sources { flags, ..Sources::default() }.load().unwrap().config
}

#[test]
fn constants_keep_their_values() {
    assert_eq!((COMMAND_HEADER, DRAIN_MAX), ("ottla-command", Duration::from_secs(20)));
}

#[test]
fn a_wrong_url_is_the_cause_below_its_setting() {
    let error = NodeOptions::new(&config(&[("object-store", "gcs://b")])).unwrap_err();
    assert_eq!((error.to_string().as_str(), error.chain().count()), ("object_store.url", 2));
    let cause = error.downcast_ref::<UrlError>().unwrap();
    assert_eq!(format!("{error:#}"), format!("object_store.url: {cause}"));
}

#[tokio::test]
async fn a_port_in_use_is_an_io_error() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let directory = tempfile::tempdir().unwrap();
    let flags = [("admin-listen", &*address), ("data-dir", directory.path().to_str().unwrap())];
    let options = NodeOptions::new(&config(&flags)).unwrap();
    let error = Node::start(&options, NodeEnvironment::default()).await.map(drop).unwrap_err();
    assert_eq!(error.downcast_ref().map(io::Error::kind), Some(io::ErrorKind::AddrInUse));
    assert!(error.to_string().contains(&address), "{error}");
}

#[tokio::test]
async fn a_failure_of_the_store_is_found_by_its_type() {
    let (faults, random) =
        (FaultStore::new(ottla_object_io::memory(), Random::seeded(1)), Random::seeded(2));
    faults.set_outage(true);
    let store: Arc<dyn Store> = faults;
    let error = StaleCopyCheck::read(&*store, ClusterId(1), None).await.unwrap_err();
    assert!(error.is::<StoreError>(), "{error:#}");
    let backup = back_up(&*store, &ottla_object_io::memory(), &random).await.unwrap_err();
    for error in [backup, restore(&store, None, &random).await.unwrap_err()] {
        assert!(error.is::<ClaimError>(), "{error:#}");
        assert!(error.chain().any(|cause| cause.is::<StoreError>()), "{error:#}");
    }
}
