//! A server that was killed after some load, and the checks of its next starts.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;

use crate::history::ProducerKind;
use crate::load::Load;
use crate::ottla::Ottla;
use crate::topic::{self, PartitionContent};

/// The topic under load.
pub const TOPIC: &str = "restarted";
/// Its partitions.
pub const PARTITIONS: i32 = 3;
/// Longer than the time after which the checkpoint is written behind (3 s).
const CHECKPOINT_WRITTEN: Duration = Duration::from_secs(5);
/// Longer than the time after which an idle log marks its synced length (100 ms).
const LOG_MARKED: Duration = Duration::from_secs(1);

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

/// Runs load for this time.
pub async fn load_for(time: Duration, bootstrap: &str, seed: u64) -> Result<()> {
    let load =
        Load::start(bootstrap, TOPIC, &[ProducerKind::Idempotent; PARTITIONS as usize], seed);
    delay(time).await;
    ensure!(!load.stop().await?.is_empty());
    Ok(())
}

impl KilledServer {
    /// Runs a load, waits for a checkpoint, runs more load that only the log holds, and kills the
    /// server.
    pub async fn after_load(server: Ottla) -> Result<Self> {
        let mut server = server;
        server.start().await?;
        let bootstrap = server.bootstrap();
        topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
        load_for(Duration::from_secs(1), &bootstrap, 1).await?;
        delay(CHECKPOINT_WRITTEN).await;
        load_for(Duration::from_secs(1), &bootstrap, 2).await?;
        let log = read_all(&bootstrap).await?;
        ensure!(log.values().all(|content| content.end > 100), "too little load to show anything");
        delay(LOG_MARKED).await;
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
