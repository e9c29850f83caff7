//! All settings. A new one needs an entry here, its use in `ottla_node::options`, and
//! `cargo run -p ottla -- docs --write`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use ottla_model::{ClientZones, GroupMigration, HostPort};

use crate::define::section;
use crate::layers::SettingReader;
use crate::listeners::ListenerAddresses;
use crate::topology::{ControllerList, Roles};
use crate::value::{RawValue, Secret, SettingValue};
use crate::{ByteSize, SettingInfo};

section! {
    /// This process.
    pub struct Node in "node" {
        /// The roles of this process, separated by commas. A `broker` serves Kafka clients, a
        /// `controller` keeps the metadata, and a `compactor` merges small objects and deletes those
        /// that are not needed any more. Only a controller has files.
        roles: Roles = "broker,controller,compactor", flag "roles";
        /// The node's id in the cluster, and its broker id for clients. Each node of a cluster has
        /// its own.
        id: i32 = "1", range "0" to "2147480000", flag "node-id";
        /// The controllers of the cluster: the node id of each, and its host and port for other
        /// nodes. All nodes of a cluster have the same list. The controllers in it form the cluster
        /// at their first start, and a node that starts finds the others through them. Not set: this
        /// node is a cluster of its own.
        controllers: ControllerList = "", flag "controllers";
        /// The availability zone of this node.
        zone: String = "", flag "zone";
        /// Behave like a version of Ottla that knows no higher feature level than this. A new
        /// cluster of such nodes gets this level, which older versions can know, and no level above
        /// it while one of them runs. A node with a lower number than the cluster's level does not
        /// start. Not set: the newest level of this version.
        feature_level_max: Option<u16> = "";
        /// The directory of a controller's files: the control plane's log and snapshots, and the
        /// objects unless `object_store.url` is set. Other nodes write no files.
        data_dir: PathBuf = "./ottla-data", flag "data-dir";
    }
}

section! {
    /// The listener for Kafka clients, and the defaults of new topics.
    pub struct Kafka in "kafka" {
        /// The address on which Kafka clients connect.
        listen: SocketAddr = "127.0.0.1:9092", flag "kafka-listen";
        /// The host and port in the metadata for clients. Not set: `listen`. Required when `listen`
        /// is a wildcard address such as 0.0.0.0.
        advertise: Option<HostPort> = "", flag "kafka-advertise";
        /// Further listeners, each with a name and the address that it listens on:
        /// `INSIDE://10.0.0.1:9095,OUTSIDE://0.0.0.0:9096`. Clients see the addresses of the
        /// listener that they use, on all brokers that have it. `listen` is the listener PLAINTEXT.
        listeners: ListenerAddresses<SocketAddr> = "";
        /// The hosts and ports in the metadata for the clients of `listeners`, by name:
        /// `OUTSIDE://broker-1.example.com:9096`. A listener without one has its own address here.
        advertised_listeners: ListenerAddresses<HostPort> = "";
        /// The zones of clients that name none in their client id or `client.rack`: by listener or
        /// by address, `OUTSIDE=eu-1a,10.1.0.0/16=eu-1b`. A listener counts before an address. All
        /// brokers need the same.
        client_zones: ClientZones = "";
        /// Create a missing topic when a client requests its metadata and allows it
        /// (`auto.create.topics.enable`).
        auto_create_topics: bool = "true";
        /// The partitions of a topic that is created without a number (`num.partitions`).
        num_partitions: i32 = "1", range "1" to "10000";
        /// The replication factor of a topic that is created without one
        /// (`default.replication.factor`). Clients see the number; it has no effect, because the
        /// object store makes records durable.
        default_replication_factor: i16 = "1", range "1" to "1000";
        /// The time that the first rebalance of an empty group waits for more members
        /// (`group.initial.rebalance.delay.ms`).
        group_initial_rebalance_delay: Duration = "3s", range "0ms" to "5m";
        /// The time that a group without members keeps its offsets after the last member left and
        /// the last commit (`offsets.retention.minutes`). Then the group is deleted. A group with
        /// members loses those offsets of topics that it does not read any more so long after their
        /// last commit. All brokers and controllers need the same.
        offsets_retention: Duration = "7d", range "1s" to "3650d";
        /// The largest number of client connections. The limit of open files can lower it.
        connections_max: u32 = "50000", range "1" to "1000000";
        /// The largest number of client connections from one IPv4 address, or from one IPv6 /64.
        /// Loopback addresses have no such limit.
        connections_per_address: u32 = "1000", range "1" to "1000000";
        /// New client connections per second. Further ones wait. 0: no limit.
        connections_rate: u32 = "500", range "0" to "1000000";
        /// The time without a request after which a connection is closed
        /// (`connections.max.idle.ms`).
        connections_max_idle: Duration = "10m", range "1s" to "1d";
        /// The memory of responses that clients have not read yet, and the largest response.
        /// Without free memory, responses above 16 KiB wait, and a client that reads nothing for 10
        /// seconds is disconnected.
        answer_bytes: ByteSize = "256MiB", range "64MiB" to "1TiB";
    }
}

section! {
    /// The bounds of groups. All brokers need the same.
    pub struct Groups in "groups" {
        /// The shortest session timeout that a consumer may choose (`group.min.session.timeout.ms`).
        /// Consumers with `group.protocol=consumer` have that of the broker.
        session_timeout_min: Duration = "6s", range "10ms" to "1d";
        /// The longest one (`group.max.session.timeout.ms`).
        session_timeout_max: Duration = "30m", range "10ms" to "1d";
        /// The largest number of members in one group (`group.max.size`, `group.consumer.max.size`).
        members_max: u16 = "10000", range "1" to "10000";
    }
}

section! {
    /// The groups of consumers with `group.protocol=consumer` (KIP-848). All brokers need the same.
    pub struct ConsumerGroups in "consumer_groups" {
        /// The time without a heartbeat after which a member is removed
        /// (`group.consumer.session.timeout.ms`).
        session_timeout: Duration = "45s", range "6s" to "1h";
        /// The interval at which members send heartbeats (`group.consumer.heartbeat.interval.ms`).
        /// Members learn of another assignment with a heartbeat.
        heartbeat_interval: Duration = "5s", range "100ms" to "1m";
        /// The shortest session timeout that a single group can have as its config
        /// `consumer.session.timeout.ms` (`group.consumer.min.session.timeout.ms`).
        session_timeout_min: Duration = "45s", range "6s" to "1h";
        /// The longest one (`group.consumer.max.session.timeout.ms`).
        session_timeout_max: Duration = "1m", range "6s" to "1h";
        /// The shortest interval that a single group can have as its config
        /// `consumer.heartbeat.interval.ms` (`group.consumer.min.heartbeat.interval.ms`).
        heartbeat_interval_min: Duration = "5s", range "100ms" to "1m";
        /// The longest one (`group.consumer.max.heartbeat.interval.ms`).
        heartbeat_interval_max: Duration = "15s", range "100ms" to "1m";
        /// The changes of protocol that a group makes while it has members
        /// (`group.consumer.migration.policy`). `upgrade`: a classic group becomes a consumer group
        /// when the first consumer with `group.protocol=consumer` joins. `downgrade`: it becomes a
        /// classic one again when the last of them has left.
        migration_policy: GroupMigration = "bidirectional";
    }
}

section! {
    /// The listener for the other nodes of the cluster.
    pub struct Rpc in "rpc" {
        /// The address on which other nodes connect. Not set: for a controller in
        /// `node.controllers` its address there, or the port of it on all interfaces when the host
        /// is a name; else 127.0.0.1:9093. Connections have no authentication yet: keep the address
        /// off public networks.
        listen: Option<SocketAddr> = "", flag "rpc-listen";
        /// The host and port for other nodes. Not set: for a controller in `node.controllers` its
        /// address there, else `listen`. Required for other nodes when `listen` is a wildcard
        /// address such as 0.0.0.0.
        advertise: Option<HostPort> = "", flag "rpc-advertise";
    }
}

section! {
    /// The control plane's files on this node.
    pub struct Controller in "controller" {
        /// The size at which a file of the Raft log is closed. Each closed file causes a snapshot.
        /// The log keeps the entries since the second newest snapshot, in case the newest is
        /// damaged, and needs up to three times this size.
        log_file_size: ByteSize = "64MiB", range "64KiB" to "1GiB";
        /// The number of log entries after which a snapshot is written although no file is closed.
        /// It bounds the replay of a restart without a checkpoint.
        snapshot_entries: u32 = "200000", range "100" to "10000000";
        /// The time between two writes of the control plane's log to the object store, from which
        /// `ottla controller restore` rebuilds a lost control plane. Each is one request, by the
        /// leader alone, and an idle cluster sends none. 0: no archive.
        archive_interval: Duration = "750ms", range "0ms" to "1h";
        /// Start with a `node.data_dir` that is an older copy of itself, and give up the missing
        /// entries up to this number. A start with such a copy is refused and shows the number,
        /// which is valid for that copy only.
        accept_loss_up_to: Option<u64> = "";
        /// Raise the cluster's feature level to this number at the start. The level decides what
        /// the log and the state can contain. Raise it when all nodes run a version of Ottla that
        /// supports it and none will return to an older one. It is refused while a node that runs
        /// does not know it. It never falls. A new cluster has the newest level of its first node.
        raise_feature_level_to: Option<u16> = "";
        /// Step the time of record timestamps to the wall clock, forward or backward. The value is
        /// the present time in seconds since 1970 (`date +%s` on a machine with a correct clock); a
        /// start within the following day applies it. It repairs a cluster whose clock was wrong:
        /// otherwise its time follows the wall clock at most at twice real speed, and never
        /// backward. A step expires nothing.
        accept_clock_step_at: Option<u64> = "";
    }
}

section! {
    /// The HTTP listener for operators: `/livez`, `/readyz`, `/metrics`.
    pub struct Admin in "admin" {
        /// The address for operators and monitoring, over HTTP. It also takes orders, such as to drain
        /// a broker or to remove a controller, and has no authentication: keep it off public networks.
        listen: SocketAddr = "127.0.0.1:9094", flag "admin-listen";
    }
}

section! {
    /// The object store that keeps the records.
    pub struct ObjectStore in "object_store" {
        /// `file:///absolute/path`, `s3://bucket/prefix`, `az://container/prefix` (Azure Blob Storage),
        /// `gs://bucket/prefix` (Google Cloud Storage) or `memory:` (lost when the process ends). Not set: the
        /// directory `objects` in `node.data_dir`. A bucket and prefix belong to one cluster, and all its nodes
        /// have the same.
        url: Option<String> = "", flag "object-store";
        /// The URL of an S3-compatible service, of an Azure storage account, or of one that speaks Google's
        /// protocol. Not set: AWS, Azure or Google.
        endpoint: Option<String> = "";
        /// The bucket's region. Not set: `AWS_REGION`.
        region: Option<String> = "";
        /// Send the bucket's name in the path of a request instead of the host name. Most
        /// S3-compatible services need it.
        path_style: bool = "true";
        /// Allow an endpoint without TLS.
        allow_http: bool = "false";
        /// The key id for the S3 service. Not set: the first that exists of `AWS_ACCESS_KEY_ID`, a web
        /// identity, a profile file, the role of the container and that of the machine. With `az://`: the
        /// storage account. Not set: `AZURE_STORAGE_ACCOUNT_NAME` and its credentials from `AZURE_…`. Not
        /// used with `gs://`, which has `GOOGLE_APPLICATION_CREDENTIALS` or the machine's identity.
        access_key_id: Option<Secret> = "";
        /// The secret key of `access_key_id`, or the key of the storage account. With `s3://`, a change in the
        /// file of either takes effect within 10 s.
        secret_access_key: Option<Secret> = "";
    }
}

section! {
    /// The write path: the buffer that becomes an object, and its upload.
    pub struct Produce in "produce" {
        /// The longest time that a record waits in the buffer before its object is sealed. A
        /// topic's `ottla.linger.ms` overrides it.
        linger: Duration = "250ms", range "0ms" to "10s";
        /// The size at which a buffer is sealed at once.
        object_size: ByteSize = "8MiB", range "64KiB" to "256MiB";
        /// Objects per second that are sealed early, before `linger` has passed. Not set: 8 for
        /// stores that charge for requests, 400 for `file:` and `memory:`. An object whose only request is alone in the
        /// broker counts half.
        put_rate: Option<u32> = "", range "0" to "10000";
        /// Early objects that accumulate in quiet times for a burst.
        put_burst: u32 = "16", range "0" to "10000";
        /// The shortest time between two early objects.
        seal_interval_min: Duration = "2ms", range "0ms" to "10s";
        /// The largest number of concurrent uploads. There are fewer while the store refuses
        /// requests.
        uploads_max: u32 = "16", range "1" to "1024";
        /// The memory of records that are received and not durable yet. Without free memory
        /// producers wait. A Produce request larger than half of it is refused.
        budget_bytes: ByteSize = "256MiB", range "8MiB" to "1TiB";
        /// Decompress and check compressed batches above 64 KiB; smaller ones are always checked.
        /// Without it a wrong batch can stop consumers, and a wrong header can falsify offsets and
        /// look-ups by time.
        check_large_batches: bool = "true";
    }
}

section! {
    /// Fetches of consumers.
    pub struct Fetch in "fetch" {
        /// The largest number of fetch sessions, with which consumers name only changes in their
        /// requests (`max.incremental.fetch.session.cache.slots`). Further consumers name all their
        /// partitions each time. 0: no sessions.
        sessions_max: u32 = "1000", range "0" to "1000000";
    }
}

section! {
    /// The read cache: blocks of objects for fetches.
    pub struct Cache in "cache" {
        /// The memory of the cache.
        bytes: ByteSize = "256MiB", range "1MiB" to "1TiB";
    }
}

section! {
    /// The sweep, which deletes objects without live records.
    pub struct Sweep in "sweep" {
        /// The interval of the sweep. Each pass also writes the cluster's height to the store, so
        /// that an older copy of the data directory is recognised. An idle cluster sends no
        /// requests.
        interval: Duration = "20s", range "100ms" to "1d";
        /// The time that an object stays after its last record was deleted or moved. So long ago, but at most
        /// 69 hours, a state can be that `ottla controller restore --at` brings back. Set it on all
        /// controllers: other nodes do not read it. A shorter time than the default is for tests only: the
        /// object of a slow fetch could disappear.
        condemned_delay: Duration = "10m", range "0ms" to "30d";
        /// The age at which an object that was never committed is deleted.
        orphan_age: Duration = "1h", range "0ms" to "30d";
        /// The time in which an object with records that has vanished from the bucket can be put back. Then
        /// partitions that begin with its records begin behind them.
        missing_age: Duration = "1d", range "0ms" to "30d";
        /// The largest part of the bucket that is deleted, in percent: of its objects in one pass, and of
        /// its size in an hour. Objects that were written meanwhile make up for deleted ones, and 10 GiB can
        /// always go. Further objects without live records wait; `ottla sweep run --force` deletes them now.
        /// If more objects were never committed, none of those is deleted and the log has an error.
        share_percent: u32 = "25", range "1" to "100";
    }
}

section! {
    /// The merge, which moves the records of many small objects into few large ones.
    pub struct Merge in "merge" {
        /// The interval at which the node looks for objects that are worth a merge.
        interval: Duration = "10s", range "100ms" to "1d";
        /// Objects stay as they are until they reach this age.
        age: Duration = "1m", range "0ms" to "30d";
    }
}

section! {
    /// Logs, on standard error.
    pub struct Log in "log" {
        /// `text` for people, or `json` for machines with one object per line.
        format: LogFormat = "text", flag "log-format";
        /// Log levels, separated by commas: one for everything, and others for single modules.
        /// Examples: `info`, `warn,ottla_broker=debug`.
        filter: String = "info,openraft=error,openraft::raft=off,openraft::core::heartbeat=off";
    }
}

/// Declares the sections once, for the struct of all settings and for the lists.
macro_rules! config {
    ($($field:ident: $section:ident,)+) => {
        /// All settings of a process.
        #[derive(Clone, Debug, PartialEq)]
        pub struct Config {
            $(#[doc = concat!("Section `[", stringify!($field), "]`.")] pub $field: $section,)+
        }

        impl Config {
            pub(crate) fn read(reader: &mut SettingReader<'_>) -> Self {
                Self { $($field: $section::read(reader),)+ }
            }
        }

        /// Every setting, in the order of the reference page.
        pub fn settings() -> impl Iterator<Item = &'static SettingInfo> {
            [$($section::SETTINGS,)+].into_iter().flatten()
        }

        /// Every section: its name and its description.
        pub(crate) fn sections() -> impl Iterator<Item = (&'static str, &'static str)> {
            [$((stringify!($field), $section::DOC),)+].into_iter()
        }
    };
}

config! {
    node: Node,
    kafka: Kafka,
    groups: Groups,
    consumer_groups: ConsumerGroups,
    rpc: Rpc,
    controller: Controller,
    admin: Admin,
    object_store: ObjectStore,
    produce: Produce,
    fetch: Fetch,
    cache: Cache,
    merge: Merge,
    sweep: Sweep,
    log: Log,
}

pub(crate) fn section_names() -> impl Iterator<Item = &'static str> {
    sections().map(|(name, _)| name)
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

impl SettingValue for GroupMigration {
    const KIND: &'static str = "`disabled`, `upgrade`, `downgrade` or `bidirectional`";
    const PLACEHOLDER: &'static str = "POLICY";
    const EXPECTED: &'static str = "disabled, upgrade, downgrade or bidirectional";

    fn parse(raw: &RawValue) -> Option<Self> {
        let text = raw.text();
        Self::ALL.into_iter().find(|policy| policy.name().eq_ignore_ascii_case(&text))
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.name().to_owned())
    }
}

impl SettingValue for LogFormat {
    const KIND: &'static str = "`text` or `json`";
    const PLACEHOLDER: &'static str = "text|json";
    const EXPECTED: &'static str = "text or json";

    fn parse(raw: &RawValue) -> Option<Self> {
        match raw.text().as_str() {
            "text" => Some(Self::Text),
            "json" => Some(Self::Json),
            _ => None,
        }
    }

    fn show(&self) -> RawValue {
        let text = match self {
            Self::Text => "text",
            Self::Json => "json",
        };
        RawValue::Text(text.to_owned())
    }
}
