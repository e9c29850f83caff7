//! Data directories as targets: copies, moved ones, and the settings of their last start.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_config::Sources;
use ottla_format::node_identity::NodeIdentity;
use ottla_model::BrokerId;
use tempfile::TempDir;

use super::*;

const IDENTITY: NodeIdentity =
    NodeIdentity { cluster: ClusterId(7), node: BrokerId(2), raft_id: 9 };
/// Addresses without a listener.
const NOWHERE: (&str, &str) = ("RPC__LISTEN", "127.0.0.1:1");
const THREE: (&str, &str) = ("NODE__CONTROLLERS", "1@127.0.0.1:2,2@127.0.0.1:1,3@127.0.0.1:3");

fn sources(data_dir: &Path, settings: &[(&str, &str)]) -> Sources {
    let variable =
        |(name, value): &(&str, &str)| (format!("OTTLA__{name}").into(), (*value).into());
    let environment = settings.iter().map(variable).collect();
    Sources { file: None, environment, flags: vec![("data-dir", data_dir.display().to_string())] }
}

/// The directory of a node that has run with these settings.
fn stopped_node(root: &TempDir, settings: &[(&str, &str)]) -> PathBuf {
    let path = root.path().join("node");
    fs::create_dir_all(path.join("controller")).unwrap();
    fs::write(path.join("controller/identity"), IDENTITY.encode()).unwrap();
    let settings = [&[("NODE__ID", "2"), NOWHERE], settings].concat();
    record_start(&sources(&path, &settings).load().unwrap()).unwrap();
    path
}

fn copy_of(node: &Path) -> PathBuf {
    let copy = node.with_file_name("copy");
    fs::create_dir_all(copy.join("controller")).unwrap();
    fs::create_dir_all(copy.join("objects")).unwrap();
    for file in ["controller/identity", "last-start"] {
        fs::copy(node.join(file), copy.join(file)).unwrap();
    }
    copy
}

async fn find(data_dir: &Path, settings: &[(&str, &str)]) -> Result<FoundCluster, AccessError> {
    TargetSettings::load(sources(data_dir, settings)).unwrap().find().await
}

async fn may_use(data_dir: &Path, store: &str) -> bool {
    let ClusterPlace::Stopped(stopped) = find(data_dir, &[]).await.unwrap().place else {
        panic!("no node runs");
    };
    let url = store.parse().unwrap();
    stopped.refuse_store_of_original(&url).and(stopped.refuse_store_of_other_start(&url)).is_ok()
}

#[tokio::test]
async fn a_stopped_node_keeps_its_settings_unless_others_are_given() {
    let root = TempDir::new().unwrap();
    let node = stopped_node(
        &root,
        &[
            ("SWEEP__CONDEMNED_DELAY", "1d"),
            ("SWEEP__ORPHAN_AGE", "1d"),
            ("KAFKA__OFFSETS_RETENTION", "30d"),
            ("CONTROLLER__ACCEPT_LOSS_UP_TO", "5"),
            ("OBJECT_STORE__URL", "s3://records"),
        ],
    );
    let config = find(&node, &[("SWEEP__ORPHAN_AGE", "1s")]).await.unwrap().config;
    let day = Duration::from_secs(86_400);
    assert_eq!((config.sweep.condemned_delay, config.kafka.offsets_retention), (day, 30 * day));
    assert_eq!((config.node.id, config.sweep.orphan_age), (2, Duration::from_secs(1)));
    assert_eq!((config.controller.accept_loss_up_to, config.object_store.url), (None, None));
}

#[tokio::test]
async fn restored_files_inherit_nothing_and_a_damaged_record_is_named() {
    let root = TempDir::new().unwrap();
    let node = stopped_node(&root, &[THREE]);
    let restored = NodeIdentity { raft_id: 10, ..IDENTITY };
    fs::write(node.join("controller/identity"), restored.encode()).unwrap();
    assert!(find(&node, &[NOWHERE]).await.unwrap().config.node.controllers.0.is_empty());
    fs::write(node.join("last-start"), [0xff, 0, b'=']).unwrap();
    assert!(matches!(find(&node, &[NOWHERE]).await, Err(AccessError::LastStart(..))));
}

#[tokio::test]
async fn copies_and_originals_do_not_mix_and_a_moved_directory_is_no_copy() {
    let root = TempDir::new().unwrap();
    let node = stopped_node(&root, &[("OBJECT_STORE__URL", "s3://records")]);
    let copy = copy_of(&node);
    assert!(may_use(&node, "s3://records").await);
    assert!(!may_use(&node, "s3://copy-of-records").await);
    assert!(!may_use(&copy, "s3://records").await);
    assert!(may_use(&copy, "s3://copy-of-records").await);
    assert!(may_use(&copy, &format!("file://{}/objects", copy.display())).await);
    fs::remove_dir_all(&node).unwrap();
    assert!(may_use(&copy, "s3://records").await);
}

#[tokio::test]
async fn only_the_own_directory_of_one_of_several_controllers_leads_to_their_cluster() {
    let root = TempDir::new().unwrap();
    let node = stopped_node(&root, &[THREE]);
    assert!(
        matches!(find(&node, &[]).await, Err(AccessError::NoController(asked)) if asked.len() == 3)
    );
    assert!(matches!(find(&copy_of(&node), &[]).await, Err(AccessError::CopyOfMember { .. })));
    let mistyped = root.path().join("nod");
    assert!(matches!(find(&mistyped, &[THREE]).await, Err(AccessError::NoData(_))));
    let broker = [THREE, ("NODE__ROLES", "broker"), ("NODE__ID", "11")];
    assert!(matches!(find(&mistyped, &broker).await, Err(AccessError::NoController(_))));
}

#[tokio::test]
async fn the_ports_of_another_node_do_not_go_with_the_directory_of_a_running_one() {
    let root = TempDir::new().unwrap();
    let node = stopped_node(&root, &[]);
    let server = File::create(node.join("controller/lock")).unwrap();
    server.lock().unwrap();
    let refused = find(&node, &[("RPC__LISTEN", "127.0.0.1:2")]).await;
    assert!(matches!(refused, Err(AccessError::OtherPort { running: 1, given: 2, .. })));
}

#[tokio::test]
async fn a_command_on_a_stopped_node_is_not_mistaken_for_its_server() {
    let root = TempDir::new().unwrap();
    let node = stopped_node(&root, &[]);
    let _first = find(&node, &[]).await.unwrap();
    let its_controller = File::create(node.join("controller/lock")).unwrap();
    its_controller.lock().unwrap();
    tokio::time::pause();
    assert!(matches!(find(&node, &[]).await, Err(AccessError::Busy(_))));
}
