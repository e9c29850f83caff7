//! The resident memory of a large state, and the times to load it.

use std::path::Path;

use ottla_control_plane::checkpoint::Checkpoint;
use ottla_control_plane::snapshot;
use tokio::time::Instant;

use crate::gib;
use crate::model::CLUSTER;

/// Loads the snapshot of a modelled state, and prints the figures of one with `peak_bytes`. Needs a process of its own.
pub fn measure(file: &Path, peak_bytes: u64) {
    let before = resident();
    let bytes = std::fs::read(file).unwrap();
    let snapshot_bytes = bytes.len() as u64;
    let began = Instant::now();
    let (_, mut restored) = snapshot::load_bytes("snapshot", bytes, CLUSTER).unwrap();
    let scale = peak_bytes as f64 / restored.size().bytes() as f64;
    let seconds = |began: Instant| began.elapsed().as_secs_f64() * scale;
    let restore = seconds(began);
    let resident = gib(resident() - before) * scale;
    let snapshot = gib(snapshot_bytes) * scale;

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (copy, dirty) = restored.cut_checkpoint();
    Checkpoint::open(&path, CLUSTER).unwrap().0.write(&copy, &dirty, b"").unwrap();
    let began = Instant::now();
    let (_checkpoint, loaded) = Checkpoint::open(&path, CLUSTER).unwrap();
    let restart = seconds(began);
    assert_eq!(loaded.unwrap().state.digest(), restored.digest());
    println!(
        "    1/{scale:.0} of its peak: {resident:.2} GiB resident; a snapshot of {snapshot:.2} GiB loads in {restore:.0} s, a checkpoint in {restart:.0} s"
    );
}

fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
}
