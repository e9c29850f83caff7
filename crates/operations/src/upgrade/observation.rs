//! The questions that a plan asks. A leader of 0.2.0 answers each of them, and none changes the state.

use std::sync::Arc;

use ottla_client::failure::Failure;
use ottla_control_api::MergeConfigs;
use ottla_control_api::stray_names::find_stray_names;
use ottla_model::ClusterId;
use tokio::time::timeout;

use super::checklist::ChecklistSubjects;
use super::manual::RELEASES;
use super::rewrites::{needed_bytes, rewrites_objects};
use super::{NodeVersion, UpgradeStatus};
use crate::access::{
    ClusterPlace, ControlAccess, FoundCluster, Intent, check_marker, objects_in_store,
};
use crate::error::OperationError;
use crate::limits::LEADER_WITHIN;

/// A cluster before its upgrade.
#[derive(Debug)]
pub(super) struct ObservedRelease {
    pub cluster: ClusterId,
    pub feature_level: u16,
    pub processes: ObservedProcesses,
    /// The needed bytes of each object; empty unless the raise rewrites them.
    pub object_sizes: Vec<u64>,
    pub large_from_bytes: u64,
    /// `None`: the state cannot be read.
    pub subjects: Option<ChecklistSubjects>,
}

/// The nodes of that cluster.
#[derive(Debug)]
pub(super) enum ObservedProcesses {
    /// Its controllers, and its running brokers and compactors.
    Running(Vec<NodeVersion>),
    /// A single node, which is stopped.
    Stopped,
    /// A stopped node of 0.1.0.
    Format1,
}

impl ObservedRelease {
    /// Asks for everything that a raise to `target` depends on.
    pub(super) async fn read(found: FoundCluster, target: u16) -> Result<Self, Failure> {
        match &found.place {
            ClusterPlace::Running(running) => {
                // The usual proof of a store makes the leader write to it.
                if found.config.object_store.url.is_some() {
                    check_marker(&found.config, running.cluster).await?;
                }
                let nodes = UpgradeStatus::read(running).await?.nodes;
                let access = ControlAccess {
                    cluster: running.cluster,
                    control: Arc::clone(&running.control),
                    store: (),
                    random: running.random.clone(),
                    metrics: Arc::clone(&running.metrics),
                    stopped: None,
                };
                Ok(Self::of_state(&access, ObservedProcesses::Running(nodes), target).await?)
            }
            ClusterPlace::Stopped(directory) if directory.is_format_1() => {
                let (cluster, objects) = objects_in_store(&found.config).await?;
                Ok(Self {
                    cluster,
                    feature_level: RELEASES[0].1,
                    processes: ObservedProcesses::Format1,
                    object_sizes: objects.iter().map(|object| object.size).collect(),
                    large_from_bytes: MergeConfigs::DEFAULT.large_from_bytes,
                    subjects: None,
                })
            }
            ClusterPlace::Stopped(_) => {
                let access = Box::pin(ControlAccess::without_store(found, Intent::Preview)).await?;
                let observed = Self::of_state(&access, ObservedProcesses::Stopped, target).await;
                access.close().await;
                Ok(observed?)
            }
        }
    }

    async fn of_state(
        access: &ControlAccess,
        processes: ObservedProcesses,
        target: u16,
    ) -> Result<Self, OperationError> {
        let feature_level = access.control.feature_level().await?.0;
        let configs = access.control.entity_configs().await?;
        let object_sizes = if rewrites_objects(feature_level, target) {
            needed_bytes(&access.objects().await?)
        } else {
            Vec::new()
        };
        let tables = timeout(LEADER_WITHIN, access.security_tables()).await;
        let subjects = match tables {
            Ok(Ok(tables)) => {
                let stray_names = find_stray_names(&*access.control, &tables).await?;
                Some(ChecklistSubjects::new(&tables, &configs, stray_names))
            }
            Ok(Err(_)) | Err(_) => None,
        };
        Ok(Self {
            cluster: access.cluster,
            feature_level,
            processes,
            object_sizes,
            large_from_bytes: MergeConfigs::new(&configs).large_from_bytes,
            subjects,
        })
    }
}
