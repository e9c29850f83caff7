//! Objects that a lost control plane has left in the bucket: an operator deletes them, and no records with them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ottla_model::{AppliedIndex, Attempt, ClusterId, ObjectName};
use ottla_object_io::keys;
use ottla_tests::killed::{
    PARTITIONS, TOPIC, files_below, read_all, until_archived, write_batches,
};
use ottla_tests::ottla::Ottla;
use ottla_tests::{Route, Scratch, topic};

use super::{controller, restore};

/// Copies an object to the key of another attempt, as an upload that was never committed. Returns the cluster and the
/// new file.
fn leave_an_upload(objects: &Path) -> Result<(ClusterId, PathBuf)> {
    let mut files = Vec::new();
    files_below(objects, &mut files)?;
    let is_object = |file: &&PathBuf| file.iter().any(|part| part == "wal");
    let written = files.iter().find(is_object).context("no object was written")?;
    let key = written.strip_prefix(objects)?.to_str().context("a strange key")?;
    let cluster = key.split('/').next().and_then(ClusterId::parse).context("no cluster")?;
    let name = keys::object_name(cluster, key).context("no name")?;
    let left = objects.join(keys::object(cluster, &ObjectName { attempt: Attempt(9), ..name }));
    fs::create_dir_all(left.parent().context("no folder")?)?;
    fs::copy(written, &left)?;
    Ok((cluster, left))
}

/// Runs a sweep of foreign objects beside the server. Returns whether it succeeded, and all that it prints.
async fn sweep(server: &Ottla, flag: &str) -> Result<(bool, String)> {
    let command = format!("sweep run --foreign{flag}");
    let (status, printed, complaints) = server.run_beside(&command).await?;
    Ok((status.success(), printed + &complaints))
}

#[tokio::test]
async fn operators_delete_what_a_lost_control_plane_has_left() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-foreign")?;
    let server = Ottla::new(&scratch, "ottla")?
        .objects_only("the leftover is the upload of a broker")
        .env("OTTLA__SWEEP__ORPHAN_AGE", "0ms");
    // No pass of the node removes the height below.
    let mut server = server.env("OTTLA__SWEEP__INTERVAL", "1h");
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    write_batches(&server, Route::Object, 1).await?;
    let log = read_all(&bootstrap).await?;
    until_archived(&server).await?;
    server.kill().await?;
    let objects = server.data().join("objects");
    let (cluster, left) = leave_an_upload(&objects)?;
    fs::remove_dir_all(controller(&server))?;
    restore(&server, "").await?;
    server.start().await?;

    let (is_done, found) = sweep(&server, " --dry-run").await?;
    let is_found = found.contains(" foreign objects, ") && !found.starts_with("0 ");
    ensure!(is_done && is_found && left.exists(), "{found}");
    // Nobody answers.
    let (is_done, asked) = sweep(&server, "").await?;
    ensure!(!is_done && asked.contains("nothing was deleted") && left.exists(), "{asked}");
    // The height of another restore, which this control plane does not know.
    let height = objects.join(keys::height(cluster, AppliedIndex(u64::MAX)));
    fs::write(&height, "")?;
    let (is_done, refused) = sweep(&server, " --yes").await?;
    ensure!(!is_done && refused.contains("has replaced it") && left.exists(), "{refused}");
    fs::remove_file(&height)?;

    let (is_done, swept) = sweep(&server, " --yes").await?;
    ensure!(is_done && !left.exists(), "{swept}");
    let name = left.file_name().context("no name")?.to_string_lossy();
    ensure!(swept.contains("reason=\"foreign\"") && swept.contains(&*name), "{swept}");
    ensure!(read_all(&bootstrap).await? == log, "other records than before");
    server.stop().await?;
    let (status, _, complaints) = server.run("fsck").await?;
    ensure!(status.success(), "{complaints}");
    scratch.done();
    Ok(())
}
