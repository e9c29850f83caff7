//! The two nodes of a connection.

use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_model::{BrokerId, ClusterId, FeatureLevel, Principal, SOFTWARE_VERSION};

use crate::limits::{VERSION_BYTES_MAX, ZONE_CHARS_MAX};
use crate::messages::NodeMessage;
use crate::{NodeTransport, RpcError};

/// The id by which a command introduces itself to nodes.
pub const COMMAND_NODE_ID: BrokerId = BrokerId(i32::MAX);

/// This node as its peers know it. Clones share the id and the cluster.
#[derive(Clone, Debug)]
pub struct LocalNode {
    id: Arc<AtomicI32>,
    process: u64,
    feature_level: FeatureLevel,
    cluster: Arc<OnceLock<ClusterId>>,
    transport: NodeTransport,
    zone: Arc<str>,
}

impl LocalNode {
    /// A node that belongs to a cluster, or to none yet.
    pub fn new(id: BrokerId, cluster: Option<ClusterId>) -> Self {
        let known = OnceLock::new();
        if let Some(cluster) = cluster {
            known.get_or_init(|| cluster);
        }
        let id = Arc::new(AtomicI32::new(id.0));
        let (cluster, transport) = (Arc::new(known), NodeTransport::Plaintext);
        Self {
            id,
            process: 0,
            feature_level: FeatureLevel::NONE,
            cluster,
            transport,
            zone: Arc::default(),
        }
    }

    /// The same node, which calls and is called in this way.
    #[must_use]
    pub fn with_transport(self, transport: NodeTransport) -> Self {
        Self { transport, ..self }
    }

    /// The way in which it calls and is called.
    pub fn transport(&self) -> &NodeTransport {
        &self.transport
    }

    /// The same node, which says that it knows no higher feature level than this.
    #[must_use]
    pub fn with_feature_level(self, feature_level: FeatureLevel) -> Self {
        Self { feature_level, ..self }
    }

    /// The same node with a random number, which tells it from another process with its id.
    #[must_use]
    pub fn with_process(self, process: u64) -> Self {
        Self { process, ..self }
    }

    /// The same node in an availability zone.
    #[must_use]
    pub fn with_zone(self, zone: &str) -> Self {
        Self { zone: zone.into(), ..self }
    }

    /// Its availability zone; may be empty.
    pub fn zone(&self) -> &str {
        &self.zone
    }

    /// Its node id; [`BrokerId::UNASSIGNED`] until an automatic one is chosen.
    pub fn id(&self) -> BrokerId {
        BrokerId(self.id.load(Ordering::Relaxed))
    }

    /// Sets the id of a node that has started without one.
    ///
    /// # Panics
    /// When it has one.
    pub fn assign(&self, id: BrokerId) {
        let before = self.id.swap(id.0, Ordering::Relaxed);
        assert_eq!(before, BrokerId::UNASSIGNED.0, "a process has one node id");
    }

    /// Whether a peer is another process of this cluster with this id.
    pub fn is_rival(&self, peer: &PeerNode, id: BrokerId) -> bool {
        peer.id == id && peer.cluster == self.cluster() && peer.process != self.process
    }

    /// Its cluster, once it has one.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster.get().copied()
    }

    /// Joins a cluster: from now on the node asks and answers everything.
    ///
    /// # Errors
    /// The cluster that the node belongs to already, when it is another one.
    pub fn join(&self, cluster: ClusterId) -> Result<(), ClusterId> {
        let joined = *self.cluster.get_or_init(|| cluster);
        if joined == cluster { Ok(()) } else { Err(joined) }
    }

    /// Refuses a peer of another cluster; `true`: both belong to the same one.
    pub(crate) fn check(&self, peer: &PeerNode) -> Result<bool, RpcError> {
        match (self.cluster(), peer.cluster) {
            (Some(ours), Some(theirs)) if ours != theirs => {
                let (us, them) = (self.id(), peer.id);
                Err(RpcError::Refused(format!(
                    "node {us} belongs to cluster {ours}, node {them} to cluster {theirs}"
                )))
            }
            (ours, theirs) => Ok(ours.is_some() && theirs.is_some()),
        }
    }

    pub(crate) fn to_message(&self) -> NodeMessage {
        let cluster_id = self.cluster().map(|cluster| cluster.0.to_be_bytes().to_vec());
        NodeMessage {
            node_id: self.id().0,
            cluster_id: cluster_id.unwrap_or_default().into(),
            software_version: SOFTWARE_VERSION.to_owned(),
            feature_level: self.feature_level.0.into(),
            process: self.process,
            zone: self.zone.to_string(),
        }
    }
}

/// The user of a command that calls a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operator {
    /// The user of its tunnel, or else the subject of its certificate.
    pub principal: Principal,
    /// The address of the command.
    pub address: IpAddr,
}

/// The node at the other end of a connection, as it says itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerNode {
    /// Its node id.
    pub id: BrokerId,
    /// Its cluster; `None`: it belongs to none yet.
    pub cluster: Option<ClusterId>,
    /// The version of its software.
    pub version: String,
    /// The newest feature level that it knows. [`FeatureLevel::NONE`]: it did not say.
    pub feature_level: FeatureLevel,
    /// Its availability zone; empty: it did not say.
    pub zone: String,
    /// Set if the caller is a command, and no node.
    pub operator: Option<Operator>,
    /// A random number of its process; 0: it did not say.
    process: u64,
}

impl PeerNode {
    pub(crate) fn from_message(node: NodeMessage) -> Result<Self, RpcError> {
        let NodeMessage { node_id, cluster_id, software_version, feature_level, process, zone } =
            node;
        let cluster = match (cluster_id.len(), <[u8; 16]>::try_from(&cluster_id[..])) {
            (0, _) => None,
            (_, Ok(id)) => Some(ClusterId(u128::from_be_bytes(id))),
            (bytes, _) => {
                return Err(RpcError::Refused(format!("invalid cluster id of {bytes} bytes")));
            }
        };
        let version = software_version.chars().take(VERSION_BYTES_MAX / 4).collect();
        let feature_level = FeatureLevel(u16::try_from(feature_level).unwrap_or(u16::MAX));
        let zone = zone.chars().take(ZONE_CHARS_MAX).collect();
        Ok(Self {
            id: BrokerId(node_id),
            cluster,
            version,
            feature_level,
            zone,
            operator: None,
            process,
        })
    }
}

impl fmt::Display for PeerNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} (version {})", self.id, self.version)
    }
}
