//! The migration from format 1 in a real process: interrupted, refused, and followed by operations.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::killed::files_below;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};

use super::data_set::DataSet;

/// The number of objects in the store whose key has this part.
fn objects(server: &Ottla, part: &str) -> Result<usize> {
    let (store, mut files) = (server.data().join("objects"), Vec::new());
    files_below(&store, &mut files)?;
    let keys = files.iter().filter_map(|file| file.strip_prefix(&store).ok());
    Ok(keys.filter(|key| key.to_string_lossy().contains(part)).count())
}

/// The unit tests of `ottla-legacy-format` cut the power at every operation of the disk.
#[tokio::test]
async fn a_migration_that_is_killed_after_each_of_its_log_lines_is_completed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let lines = [
        "migrating the data directory",
        "loaded the state of format 1",
        "writing the new files",
        "verified the new files",
        "migrated the data directory",
    ];
    for (at, line) in lines.into_iter().enumerate() {
        let scratch = Scratch::new(&format!("releases-killed-{at}"))?;
        let (data, mut server) = DataSet::unpack(&scratch, "0.1.0", "killed").await?;
        server.spawn()?;
        let begin = tokio::time::Instant::now();
        // The pause of a `Wait` would outlast the migration.
        while !server.output().contains(line) {
            ensure!(begin.elapsed() < SOON, "the server does not log {line:?}");
            ottla_env::delay(std::time::Duration::from_millis(1)).await;
        }
        server.kill().await?;
        server.start_within(SOON).await?;
        data.check(&server).await?;
        server.kill().await?;
        scratch.done();
    }
    Ok(())
}

#[tokio::test]
async fn commands_and_a_wrong_store_leave_a_directory_of_format_1_as_it_is() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("releases-refused")?;
    let (data, server) = DataSet::unpack(&scratch, "0.1.0", "stopped").await?;
    let identity = server.data().join("controller/identity");
    let before = fs::read(&identity)?;
    for command in ["fsck", "merge run", "sweep run", "controller restore"] {
        let (status, _, errors) = server.run(command).await?;
        let is_helpful = errors.contains("0.1.0") && errors.contains("`ottla server`");
        ensure!(!status.success() && is_helpful, "{command}: {status}: {errors}");
    }
    let own = format!("file://{}/objects", server.data().display());
    let mut server = server.flag("--object-store", &format!("{own}-mistyped"));
    let (status, output) = server.start_refused().await?;
    ensure!(status.code() == Some(1) && output.contains("--object-store"), "{output}");
    ensure!(fs::read(&identity)? == before, "the directory has changed");
    let mut server = server.flag("--object-store", &own);
    server.start_within(SOON).await?;
    data.check(&server).await?;
    server.stop().await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_migrated_cluster_is_merged_swept_and_restored_from_its_archive() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("releases-operated")?;
    let (mut data, server) = DataSet::unpack(&scratch, "0.1.0", "killed").await?;
    let mut server = server
        .env("OTTLA__SWEEP__INTERVAL", "200ms")
        .env("OTTLA__SWEEP__CONDEMNED_DELAY", "1s")
        .env("OTTLA__SWEEP__SHARE_PERCENT", "100");
    let written = objects(&server, "/wal/")?;
    server.start_within(SOON).await?;
    server.succeed("merge run").await?;
    let wait = Wait::new("the sweep to delete the merged objects of 0.1.0", SOON);
    // A listing fails when the sweep deletes a file under it.
    while !objects(&server, "/wal/").is_ok_and(|left| left < written / 2) {
        wait.pause().await?;
    }
    data.continue_producers(&server).await?;
    server.stop().await?;
    ensure!(objects(&server, "/merged/")? > 0);
    fs::remove_dir_all(server.data().join("controller"))?;
    server.succeed("controller restore").await?;
    server.start_within(SOON).await?;
    data.check_restored(&server).await?;
    server.stop().await?;
    server.succeed("fsck --deep").await?;
    scratch.done();
    Ok(())
}

/// 0.1.0 accepted every id that is not negative, also those that later versions choose for nodes and commands.
#[tokio::test]
async fn a_node_with_any_id_of_0_1_0_is_migrated() -> Result<()> {
    ottla_tests::isolate!(Light);
    for id in [0, 100_000_000, i32::MAX.unsigned_abs()] {
        let scratch = Scratch::new(&format!("releases-migrated-{id}"))?;
        let (mut data, server) = DataSet::unpack(&scratch, "0.1.0", "stopped").await?;
        // Both headers have the node id at byte 24, and end with their checksum.
        for (file, checked) in [("identity", 32), ("raft/0000000000000000.log", 40)] {
            let path = server.data().join("controller").join(file);
            let mut bytes = fs::read(&path)?;
            bytes[24..32].copy_from_slice(&u64::from(id).to_le_bytes());
            let checksum = crc32c::crc32c(&bytes[..checked]);
            bytes[checked..checked + 4].copy_from_slice(&checksum.to_le_bytes());
            fs::write(&path, bytes)?;
        }
        let mut server = server.flag("--node-id", &id.to_string());
        server.start_within(SOON).await?;
        server.succeed("sweep run").await?;
        data.continue_producers(&server).await?;
        data.check(&server).await?;
        server.stop().await?;
        scratch.done();
    }
    Ok(())
}
