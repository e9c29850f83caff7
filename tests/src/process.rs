//! A server process with its output in a log file. It ends when its value is dropped.

use std::fs::{File, OpenOptions};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::wait::{self, SOON, Wait};

/// A running server. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command` and appends its output to `log`.
    pub fn start(name: &str, command: Command, log: &Path) -> Result<Self> {
        let out: File = OpenOptions::new().create(true).append(true).open(log)?;
        Self::start_into(name, command, out, log)
    }

    /// The same with another destination of its output.
    pub fn start_into(
        name: &str,
        mut command: Command,
        output: impl Into<OwnedFd>,
        log: &Path,
    ) -> Result<Self> {
        let output = output.into();
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).kill_on_drop(true);
        let child = command.spawn().with_context(|| format!("start {name}: {command:?}"))?;
        Ok(Self { name: name.to_owned(), child, log: log.to_owned() })
    }

    /// The same for a process that cannot write the log itself.
    pub fn start_piped(name: &str, command: Command, log: &Path) -> Result<Self> {
        let mut out: File = OpenOptions::new().create(true).append(true).open(log)?;
        let (mut read, write) = std::io::pipe()?;
        // It ends with the process.
        thread::spawn(move || std::io::copy(&mut read, &mut out));
        Self::start_into(name, command, write, log)
    }

    /// Its process id, while it runs.
    pub fn id(&self) -> Result<u32> {
        self.child.id().with_context(|| format!("{} has ended", self.name))
    }

    /// Its output so far.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Fails when it has ended by itself.
    pub fn check_running(&mut self) -> Result<()> {
        match self.child.try_wait()? {
            None => Ok(()),
            Some(status) => {
                bail!("{} ended by itself: {status}; see {}", self.name, self.log.display())
            }
        }
    }

    /// `kill -9`, and waits for its end.
    pub async fn kill(&mut self) -> Result<()> {
        let killed = wait::within("the end of a killed process", SOON, self.child.kill()).await;
        killed?.with_context(|| format!("kill {}", self.name))
    }

    /// Sends a signal by name (`TERM`, `STOP`, …). After `STOP` it returns once the process is frozen.
    pub async fn signal(&self, signal: &str) -> Result<()> {
        let id = self.id()?;
        send_signal(&id.to_string(), signal).await?;
        let wait = Wait::new("the freeze of a process", SOON);
        while signal == "STOP" && has_running_thread(id) {
            wait.pause().await?;
        }
        Ok(())
    }

    /// Freezes it for a time.
    pub async fn pause(&self, time: Duration) -> Result<()> {
        self.signal("STOP").await?;
        ottla_env::delay(time).await;
        self.signal("CONT").await
    }

    /// Lets it run for 100 ms of every 500, as a CPU limit does.
    pub async fn throttle(&self, time: Duration) -> Result<()> {
        let until = tokio::time::Instant::now() + time;
        while tokio::time::Instant::now() < until {
            ottla_env::delay(Duration::from_millis(100)).await;
            self.pause(Duration::from_millis(400)).await?;
        }
        Ok(())
    }

    /// Waits for its end by itself.
    pub async fn wait(&mut self, within: Duration) -> Result<ExitStatus> {
        timeout(within, self.child.wait())
            .await
            .with_context(|| format!("{} still runs after {within:?}", self.name))?
            .with_context(|| format!("wait for {}", self.name))
    }

    /// Processor time of the process so far, user and system, in seconds.
    pub fn cpu_seconds(&self) -> Result<f64> {
        /// Clock ticks per second of `/proc/<pid>/stat` on every Linux that Rust supports.
        const TICKS: f64 = 100.0;
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.id()?))?;
        // The second field is the command in parentheses and may hold anything.
        let (_, fields) = stat.rsplit_once(')').context("unexpected /proc stat")?;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let ticks = |index: usize| -> Result<f64> {
            Ok(fields.get(index).context("short /proc stat")?.parse()?)
        };
        Ok((ticks(11)? + ticks(12)?) / TICKS)
    }

    /// Resident memory in bytes.
    pub fn resident_bytes(&self) -> Result<u64> {
        self.memory("VmRSS:")
    }

    /// The peak of its resident memory, in bytes.
    pub fn peak_resident_bytes(&self) -> Result<u64> {
        self.memory("VmHWM:")
    }

    fn memory(&self, name: &'static str) -> Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id()?))?;
        let line = status.lines().find(|line| line.starts_with(name)).context(name)?;
        let kib: u64 = line.split_whitespace().nth(1).context(name)?.parse()?;
        Ok(kib * 1024)
    }
}

/// Whether a thread is neither stopped nor ended. On a busy machine, threads run on until one of them has taken the signal.
fn has_running_thread(process: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten();
    let mut stats =
        threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("stat")).ok());
    stats.any(|stat| {
        stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with(['R', 'S', 'D']))
    })
}

/// Sends a signal by name to a process id, or to a process group as `-id`.
pub(crate) async fn send_signal(target: &str, signal: &str) -> Result<()> {
    let mut kill = Command::new("sh");
    kill.args(["-c", &format!("kill -s {signal} -- {target}")]);
    run(kill, SOON).await.map(drop)
}

/// Runs a program with this standard input to its end, whatever its exit status.
pub async fn output(mut command: Command, input: &[u8], within: Duration) -> Result<Output> {
    command.kill_on_drop(true).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("start {command:?}"))?;
    let mut stdin = child.stdin.take().context("no standard input")?;
    let write = async move {
        // The status and the errors of a program that ends early say more than the broken pipe.
        let _ = stdin.write_all(input).await;
    };
    let ended = timeout(within, async { tokio::join!(write, child.wait_with_output()).1 }).await;
    Ok(ended.with_context(|| format!("still runs after {within:?}: {command:?}"))??)
}

/// The end of a failed program's output that is shown: test runners write what failed there.
const SHOWN_OUTPUT_BYTES: usize = 8_000;

/// Runs a program to its end and returns its output; fails with its error output, and the end of the other one.
pub async fn run(mut command: Command, within: Duration) -> Result<String> {
    command.kill_on_drop(true).stdin(Stdio::null());
    let shown = format!("{command:?}");
    let output = timeout(within, command.output())
        .await
        .with_context(|| format!("still runs after {within:?}: {shown}"))?
        .with_context(|| format!("start {shown}"))?;
    if !output.status.success() {
        let end = &output.stdout[output.stdout.len().saturating_sub(SHOWN_OUTPUT_BYTES)..];
        let (errors, end) = (String::from_utf8_lossy(&output.stderr), String::from_utf8_lossy(end));
        bail!("{}: {shown}\n{end}\n{errors}", output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
