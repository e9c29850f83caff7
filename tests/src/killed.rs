//! A server that was killed after some load, and the checks of its next starts.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::Route;
use crate::history::ProducerKind;
use crate::load::{Load, LoadOptions};
use crate::ottla::Ottla;
use crate::topic::{self, PartitionContent};
use crate::wait::{SOON, Wait};

/// The topic under load.
pub const TOPIC: &str = "restarted";
/// Its partitions.
pub const PARTITIONS: i32 = 3;
/// The batches of each producer in one step of a test.
pub const BATCHES: u64 = 30;

/// A killed server, with the content of its topic.
#[derive(Debug)]
pub struct KilledServer {
    /// The server; not running.
    pub server: Ottla,
    /// The content of the topic before the kill.
    pub log: BTreeMap<i32, PartitionContent>,
}

/// The state as a start found it: applied index and digest, before the broker registers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredState {
    /// The last applied entry.
    pub applied: String,
    /// The digest there.
    pub digest: String,
}

/// Reads all partitions of the topic.
pub async fn read_all(bootstrap: &str) -> Result<BTreeMap<i32, PartitionContent>> {
    topic::read_all(bootstrap, TOPIC, PARTITIONS).await
}

/// Starts an idempotent producer of small batches for each partition.
pub fn start_load(bootstrap: &str, seed: u64) -> Load {
    let kinds = [ProducerKind::Idempotent; PARTITIONS as usize];
    Load::start_with(bootstrap, TOPIC, &kinds, seed, LoadOptions::small())
}

/// Writes at least [`BATCHES`] to each partition.
pub async fn write_batches(server: &Ottla, route: Route, seed: u64) -> Result<()> {
    let load = start_load(&server.bootstrap(), seed);
    until_route_is_used(server, route).await?;
    load.until_acknowledged(BATCHES).await?;
    load.stop().await.map(drop)
}

/// Waits until a broker under load has written on this route since its start.
pub async fn until_route_is_used(broker: &Ottla, route: Route) -> Result<()> {
    let label = match route {
        Route::Inline => ("route", "inline"),
        Route::Object => ("route", "object"),
    };
    let wait = Wait::new("a batch on the route of the test", SOON);
    while broker.scrape().await?.sum("ottla_produce_route_bytes_total", &[label]) == 0.0 {
        wait.pause().await?;
    }
    Ok(())
}

/// Waits until a single node, or a leader, has moved all inline records into objects.
pub async fn until_moved(server: &Ottla) -> Result<()> {
    let wait = Wait::new("the move of the inline records", SOON);
    while server.metric("ottla_inline_bytes").await? != Some(0.0) {
        wait.pause().await?;
    }
    Ok(())
}

/// Waits until the archive of a single node has all changes up to now.
pub async fn until_archived(server: &Ottla) -> Result<()> {
    const WRITES: &str = "ottla_archive_lag_seconds_count";
    let wait = Wait::new("a write to the archive", SOON);
    // The first write may have been in flight already.
    for _ in 0..2 {
        let before = server.scrape().await?;
        // Any command causes a write.
        topic::keep_records(&server.bootstrap()).await?;
        while server.scrape().await?.since(&before, WRITES, &[]) == 0.0 {
            wait.pause().await?;
        }
    }
    Ok(())
}

/// Waits until the checkpoint, which is written behind the log, has the topic.
async fn until_checkpointed(server: &Ottla) -> Result<()> {
    let has_topic = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(TOPIC);
    let wait = Wait::new("the topic in the checkpoint", SOON);
    loop {
        let mut files = Vec::new();
        files_below(&server.data().join("controller/checkpoint"), &mut files)?;
        if files.iter().any(|file| fs::read(file).is_ok_and(has_topic)) {
            return Ok(());
        }
        wait.pause().await?;
    }
}

/// The objects with records in a server's own directory.
pub fn record_objects(server: &Ottla) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    files_below(&server.data().join("objects"), &mut files)?;
    files.retain(|file| file.iter().any(|part| part == "wal" || part == "merged"));
    Ok(files)
}

impl KilledServer {
    /// Runs a load, waits for a checkpoint, runs more load that only the log holds, and kills the
    /// server.
    pub async fn after_load(server: Ottla, route: Route) -> Result<Self> {
        let mut server = server.on_route(route);
        server.start().await?;
        let bootstrap = server.bootstrap();
        topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
        write_batches(&server, route, 1).await?;
        until_checkpointed(&server).await?;
        write_batches(&server, route, 2).await?;
        let log = read_all(&bootstrap).await?;
        server.kill().await?;
        Ok(Self { server, log })
    }

    /// The folder of the control plane's files.
    pub fn controller(&self) -> PathBuf {
        self.server.data().join("controller")
    }

    /// Restores a copy of the control plane's files, and removes the heights and the archive that later
    /// starts left in the bucket. Another recovery can then begin from the same state.
    pub fn restore_files(&self, kept: &Path) -> Result<()> {
        copy(kept, &self.controller())?;
        let (objects, mut files) = (self.server.data().join("objects"), Vec::new());
        files_below(&objects, &mut files)?;
        let is_of_control_plane = |file: &&PathBuf| {
            let key = file.strip_prefix(&objects).unwrap_or(file);
            key.iter().any(|part| part == "height" || part == "archive")
        };
        files.iter().filter(is_of_control_plane).try_for_each(|file| Ok(fs::remove_file(file)?))
    }

    /// Starts the server, compares the content of the topic, and kills the server.
    pub async fn check(&mut self) -> Result<RecoveredState> {
        let before = self.server.output().len();
        self.server.start().await?;
        let log = read_all(&self.server.bootstrap()).await?;
        ensure!(log == self.log, "other records than before the kill");
        self.server.kill().await?;
        recovered_state(&self.server.output().split_off(before))
    }

    /// Starts and kills the server; returns the recovered state.
    pub async fn state(&mut self) -> Result<RecoveredState> {
        let before = self.server.output().len();
        self.server.start().await?;
        self.server.kill().await?;
        recovered_state(&self.server.output().split_off(before))
    }

    /// Starts the server. The start must end with status 1, one line that contains all of `words`,
    /// and no change to the log.
    pub async fn expect_refused_start(&mut self, words: &[&str]) -> Result<()> {
        let before = segments(&self.controller())?;
        let contents: Vec<_> = before.iter().map(fs::read).collect::<Result<_, _>>()?;
        let (status, output) = self.server.start_refused().await?;
        ensure!(status.code() == Some(1), "it ended with {status}");
        let line = output.lines().find(|line| line.starts_with("ottla: "));
        let line = line.with_context(|| format!("no line for the operator:\n{output}"))?;
        for word in words {
            ensure!(line.contains(word), "no '{word}' in: {line}");
        }
        let after = segments(&self.controller())?;
        ensure!(before == after, "other files than before");
        for (path, content) in after.iter().zip(contents) {
            ensure!(fs::read(path)? == content, "{} was changed", path.display());
        }
        Ok(())
    }
}

fn recovered_state(output: &str) -> Result<RecoveredState> {
    let line = output
        .lines()
        .find(|line| line.contains("the control plane is ready"))
        .context("no line about the control plane")?;
    let field = |name: &str| {
        let (_, rest) = line.split_once(&format!("{name}=")).with_context(|| line.to_owned())?;
        anyhow::Ok(rest.split_whitespace().next().unwrap_or_default().to_owned())
    };
    Ok(RecoveredState { applied: field("applied")?, digest: field("digest")? })
}

/// Copies a folder to the place of another.
pub fn copy(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let path = entry?.path();
        let target = to.join(path.file_name().unwrap_or_default());
        if path.is_dir() {
            copy(&path, &target)?;
        } else {
            fs::copy(&path, &target)?;
        }
    }
    Ok(())
}

/// Overwrites `bytes` at `position`.
pub fn overwrite(path: &Path, position: u64, bytes: &[u8]) -> Result<()> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    file.seek(SeekFrom::Start(position))?;
    Ok(file.write_all(bytes)?)
}

/// Flips one bit of a file.
pub fn flip(path: &Path, byte: u64, bit: u64) -> Result<()> {
    let content = fs::read(path)?;
    let old = content.get(usize::try_from(byte)?).context("behind the end")?;
    overwrite(path, byte, &[old ^ (1 << bit)])
}

/// All files below a folder.
pub fn files_below(folder: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            files_below(&path, found)?;
        } else {
            found.push(path);
        }
    }
    Ok(())
}

/// The files of the Raft log, in order.
pub fn segments(controller: &Path) -> Result<Vec<PathBuf>> {
    with_ending(&controller.join("raft"), "log")
}

/// The snapshots, in order.
pub fn snapshots(controller: &Path) -> Result<Vec<PathBuf>> {
    with_ending(&controller.join("snapshots"), "snap")
}

fn with_ending(folder: &Path, ending: &str) -> Result<Vec<PathBuf>> {
    let mut found: Vec<PathBuf> = fs::read_dir(folder)?
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == ending))
        .collect();
    found.sort();
    Ok(found)
}
