//! The resident memory of a large state, and the times to load it.

use ottla_control_api::LARGE_OBJECT_BYTES;
use ottla_control_plane::checkpoint::Checkpoint;
use ottla_control_plane::snapshot;
use tokio::time::Instant;

use crate::gib;
use crate::model::{CLUSTER, GrowthLoad, VirtualCluster};

/// A state with more extents is measured with fewer partitions.
const MEASURED_EXTENTS_MAX: u64 = 2_000_000;

/// Builds a state with about these entries, and prints its figures. Needs a process of its own.
pub fn measure(partitions: u64, extents: u64, objects: u64) {
    let (scale, before) = (extents.div_ceil(MEASURED_EXTENTS_MAX), resident());
    let load = GrowthLoad {
        partitions,
        batch_bytes: 0,
        objects_per_second: 1,
        retention_ms: -1,
        age_seconds: 0,
        compactor_inputs: 0,
    };
    let mut cluster = VirtualCluster::new(load, scale);
    while let built = cluster.sample()
        && built.extents < extents
    {
        let has_enough_objects = built.objects * extents > objects * built.extents;
        let per_object = (extents / objects + u64::from(has_enough_objects)).max(1);
        cluster.add_finished((LARGE_OBJECT_BYTES / 4 * 3).div_ceil(per_object) as u32);
    }
    let resident = gib((resident() - before) * scale);
    let seconds = |began: Instant| began.elapsed().as_secs_f64() * scale as f64;

    let bytes = snapshot::to_bytes(&cluster.state, b"").unwrap();
    let (snapshot, began) = (gib(bytes.len() as u64 * scale), Instant::now());
    let (_, mut restored) = snapshot::load_bytes("snapshot", bytes, CLUSTER).unwrap();
    let restore = seconds(began);

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (copy, dirty) = restored.cut_checkpoint();
    Checkpoint::open(&path, CLUSTER).unwrap().0.write(&copy, &dirty, b"").unwrap();
    let began = Instant::now();
    let (_checkpoint, loaded) = Checkpoint::open(&path, CLUSTER).unwrap();
    let restart = seconds(began);
    assert_eq!(loaded.unwrap().state.digest(), cluster.state.digest());
    println!(
        "    1/{scale} of its peak: {resident:.2} GiB resident; a snapshot of {snapshot:.2} GiB loads in {restore:.0} s, a checkpoint in {restart:.0} s"
    );
}

fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
}
