//! How a controller runs.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::disk::{Disk, LocalDisk};
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_model::{BrokerId, HostPort};
use ottla_rpc::Peers;

use crate::limits::{CONDEMNED_DELAY, OFFSETS_RETENTION, SESSION, SNAPSHOT_ENTRIES};
use crate::raft::{MemberAddress, RaftServer};
use crate::raft_log::LogOptions;

/// How long a condemned object stays in the bucket.
#[derive(Clone, Copy, Debug)]
pub struct CondemnedDelay {
    /// Less than the default breaks I-LIVE for slow readers: for tests.
    pub time: Duration,
    /// The delay begins when the archive has the command that condemned the object. Otherwise a control plane that
    /// is rebuilt from the archive may lack records.
    pub after_archive: bool,
}

/// How a controller runs.
#[derive(Clone, Debug)]
pub struct ControllerOptions {
    /// The process's data directory; the controller uses `controller/` in it.
    pub data_dir: PathBuf,
    /// The process's id, as brokers have it. Raft has another number for this node, which is in the
    /// data directory.
    pub node_id: BrokerId,
    /// The address that other controllers connect to, not one to listen on. `None` only for a controller that
    /// stays alone.
    pub address: Option<HostPort>,
    /// The controllers that form the cluster at their first start, this one among them, with the addresses of
    /// all. Empty: this one is a cluster of its own.
    pub voters: BTreeMap<BrokerId, HostPort>,
    /// Calls to the other controllers. `None` only for a controller that stays alone.
    pub peers: Option<Peers>,
    /// The answers to them. They must be offered to the others before the controller is opened: at a first
    /// start the controllers ask each other who they are.
    pub raft_server: RaftServer,
    /// A broker that is silent for this long is fenced.
    pub session: Duration,
    /// Sizes of the log.
    pub log: LogOptions,
    /// Entries after which a snapshot is written.
    pub snapshot_entries: u64,
    /// How long the offsets of a group without members are kept.
    pub offsets_retention: Duration,
    /// The highest feature level of a cluster that this controller takes part in: the newest one, or a lower
    /// one as if an older version ran here.
    pub feature_level_max: FeatureLevel,
    /// The changes that this controller makes when it first leads.
    pub first_term: FirstTermOptions,
    /// How long a condemned object stays in the bucket.
    pub condemned_delay: CondemnedDelay,
    /// The memory of the state at which producers have to wait for merges.
    pub state_bytes_max: u64,
    /// The disk of the data directory.
    pub disk: Arc<dyn Disk>,
}

/// The changes that a controller makes when it first leads.
#[derive(Clone, Copy, Debug, Default)]
pub struct FirstTermOptions {
    /// Raise the cluster's feature level to this.
    pub raise_feature_level_to: Option<FeatureLevel>,
    /// Turn the inline route on in a cluster that no broker has joined yet.
    pub inline_in_new_cluster: bool,
    /// Seconds since 1970: a start within a day from then steps time to the wall clock.
    pub accept_clock_step_at: Option<u64>,
}

impl ControllerOptions {
    /// The defaults, for a data directory and a node.
    pub fn new(data_dir: impl Into<PathBuf>, node_id: BrokerId) -> Self {
        Self {
            data_dir: data_dir.into(),
            node_id,
            address: None,
            voters: BTreeMap::new(),
            peers: None,
            raft_server: RaftServer::default(),
            session: SESSION,
            log: LogOptions::default(),
            snapshot_entries: SNAPSHOT_ENTRIES,
            offsets_retention: OFFSETS_RETENTION,
            feature_level_max: NEWEST,
            first_term: FirstTermOptions::default(),
            condemned_delay: CondemnedDelay { time: CONDEMNED_DELAY, after_archive: false },
            state_bytes_max: u64::MAX,
            disk: Arc::new(LocalDisk::default()),
        }
    }

    /// This controller as a member of the control plane.
    pub(super) fn member_address(&self) -> Option<MemberAddress> {
        let address = self.address.clone()?;
        Some(MemberAddress { node: Some(self.node_id), address })
    }
}
