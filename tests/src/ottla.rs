//! The binary under test.

use std::io::PipeReader;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use tokio::process::Command;
use tokio::time::{Instant, timeout};

use crate::azurite::{self, Azurite};
use crate::google_storage::{self, GoogleStorage};
use crate::process::{self, Process};
use crate::scrape::Scrape;
use crate::versitygw::{ACCESS_KEY, BUCKET, SECRET_KEY, Versitygw};
use crate::wait::{SOON, Wait};
use crate::{Route, Scratch, http, ports, root};

/// Time of a start, at most.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// Time between two requests of `/readyz`.
const READY_POLL: Duration = Duration::from_millis(5);
/// Time of a clean stop, at most.
const STOP_WITHIN: Duration = Duration::from_secs(60);
/// Time of a command, at most.
const RUN_WITHIN: Duration = Duration::from_secs(60);

/// The binary under test: that of `OTTLA_BIN`, or else the one of this program's profile.
pub fn binary() -> Result<PathBuf> {
    let binary = match std::env::var_os("OTTLA_BIN") {
        Some(path) => PathBuf::from(path),
        None if cfg!(debug_assertions) => root().join("target/debug/ottla"),
        None => root().join("target/release/ottla"),
    };
    ensure!(binary.exists(), "{} is missing: run make dev, or make build", binary.display());
    Ok(binary)
}

/// One `ottla server` with its data folder and ports, running or not.
#[derive(Debug)]
pub struct Ottla {
    /// Another binary than the one under test.
    binary: Option<PathBuf>,
    data: PathBuf,
    log: PathBuf,
    kafka: u16,
    rpc: u16,
    /// Other nodes connect to this address instead of its own.
    reached_at: Option<SocketAddr>,
    /// Clients connect to this address instead of its own.
    serves_at: Option<SocketAddr>,
    admin: u16,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    open_files_max: Option<u32>,
    writes_no_file: bool,
    inherits_variables: bool,
    route: Route,
    process: Option<Process>,
}

impl Ottla {
    /// A server that is not started yet, with its data in `name` of the scratch folder.
    pub fn new(scratch: &Scratch, name: &str) -> Result<Self> {
        Ok(Self {
            binary: None,
            data: scratch.path().join(name),
            log: scratch.path().join(format!("{}.log", name.replace('/', "-"))),
            kafka: ports::free()?,
            rpc: ports::free()?,
            reached_at: None,
            serves_at: None,
            admin: ports::free()?,
            arguments: Vec::new(),
            environment: Vec::new(),
            open_files_max: None,
            writes_no_file: false,
            inherits_variables: true,
            route: Route::Inline,
            process: None,
        })
    }

    /// A server with default settings, ready.
    pub async fn start_new(scratch: &Scratch) -> Result<Self> {
        let mut server = Self::new(scratch, "ottla")?;
        server.start().await?;
        Ok(server)
    }

    /// Chooses the route of small batches, in a test of [`crate::on_both_routes`].
    pub fn on_route(mut self, route: Route) -> Self {
        self.route = route;
        self
    }

    /// Switches the inline route of a new cluster off. The reason tells the reader why the test differs from the defaults.
    pub fn objects_only(self, _reason: &'static str) -> Self {
        self.on_route(Route::Object)
    }

    /// Sets a flag.
    pub fn flag(mut self, flag: &str, value: &str) -> Self {
        match self.arguments.iter().position(|present| present == flag) {
            Some(at) => self.arguments[at + 1] = value.to_owned(),
            None => self.arguments.extend([flag.to_owned(), value.to_owned()]),
        }
        self
    }

    /// Adds an environment variable.
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.set_env(name, value);
        self
    }

    /// Sets an environment variable for the next start.
    pub fn set_env(&mut self, name: &str, value: &str) {
        self.remove_env(name);
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// The value of an environment variable that the test has set.
    pub fn variable(&self, name: &str) -> Option<&str> {
        let found = self.environment.iter().find(|(present, _)| present == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Removes an environment variable for the next start.
    pub fn remove_env(&mut self, name: &str) {
        self.environment.retain(|(present, _)| present != name);
    }

    /// Moves its main listener for the next start.
    pub fn set_kafka_port(&mut self, port: u16) {
        self.kafka = port;
    }

    /// Chooses the binary for the next start; `None` is the one under test.
    pub fn set_binary(&mut self, binary: Option<PathBuf>) {
        self.binary = binary;
    }

    /// Keeps the objects in a bucket.
    pub fn on_s3(self, s3: &Versitygw) -> Self {
        self.on_s3_at(&s3.endpoint())
    }

    /// The same through a proxy, which has this endpoint.
    pub fn on_s3_at(self, endpoint: &str) -> Self {
        self.flag("--object-store", &format!("s3://{BUCKET}/records"))
            .env("OTTLA__OBJECT_STORE__ENDPOINT", endpoint)
            .env("OTTLA__OBJECT_STORE__ALLOW_HTTP", "true")
            .env("OTTLA__OBJECT_STORE__REGION", "us-east-1")
            .env("AWS_ACCESS_KEY_ID", ACCESS_KEY)
            .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    }

    /// Keeps the records in an Azure container.
    pub fn on_azure(self, azurite: &Azurite) -> Self {
        self.flag("--object-store", &format!("az://{}/records", azurite::CONTAINER))
            .env("OTTLA__OBJECT_STORE__ENDPOINT", &azurite.endpoint())
            .env("OTTLA__OBJECT_STORE__ALLOW_HTTP", "true")
            .env("OTTLA__OBJECT_STORE__ACCESS_KEY_ID", azurite::ACCOUNT)
            .env("OTTLA__OBJECT_STORE__SECRET_ACCESS_KEY", azurite::KEY)
    }

    /// Keeps the records in a bucket of Google Cloud Storage.
    pub fn on_google(self, gcs: &GoogleStorage) -> Self {
        self.flag("--object-store", &format!("gs://{}/records", google_storage::BUCKET))
            .env("OTTLA__OBJECT_STORE__ENDPOINT", &gcs.endpoint())
            .env("OTTLA__OBJECT_STORE__ALLOW_HTTP", "true")
            .env("GOOGLE_SERVICE_ACCOUNT_KEY", google_storage::SERVICE_ACCOUNT)
    }

    /// Lets other nodes connect to another address, which forwards to its own.
    pub fn reached_at(mut self, address: SocketAddr) -> Self {
        self.reached_at = Some(address);
        self.flag("--rpc-advertise", &address.to_string())
    }

    /// Lets clients connect to another address, which forwards to its own.
    pub fn serves_at(mut self, address: SocketAddr) -> Self {
        self.serves_at = Some(address);
        self.flag("--kafka-advertise", &address.to_string())
    }

    /// Limits the open files of the process.
    pub fn open_files_max(mut self, files: u32) -> Self {
        self.open_files_max = Some(files);
        self
    }

    /// Forbids the process to write files: the first byte into one ends it.
    pub fn writes_no_file(mut self) -> Self {
        self.writes_no_file = true;
        self
    }

    /// Gives the process only the variables that the test sets.
    pub fn without_inherited_variables(mut self) -> Self {
        self.inherits_variables = false;
        self
    }

    fn command_of(&self, name: &str) -> Result<Command> {
        let binary = match &self.binary {
            Some(other) => other.clone(),
            None => binary()?,
        };
        let mut command = match self.open_files_max {
            None if self.writes_no_file => {
                let mut limited = Command::new("prlimit");
                limited.arg("--fsize=0").arg(binary);
                limited
            }
            None => Command::new(binary),
            Some(files) => {
                let mut shell = Command::new("sh");
                shell.arg("-c").arg(format!("ulimit -n {files} && exec \"$0\" \"$@\"")).arg(binary);
                shell
            }
        };
        command.args(name.split(' ')).arg("--data-dir").arg(&self.data);
        for (flag, port) in [
            ("--kafka-listen", self.kafka),
            ("--rpc-listen", self.rpc),
            ("--admin-listen", self.admin),
        ] {
            command.arg(flag).arg(format!("127.0.0.1:{port}"));
        }
        command.args(&self.arguments);
        if !self.inherits_variables {
            command.env_clear();
        }
        // A test that forgets its keys must not find the role of the machine.
        command.env("AWS_EC2_METADATA_DISABLED", "true");
        if name == "server" {
            command.envs(self.route.settings().iter().copied());
        }
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        Ok(command)
    }

    /// Starts the process and waits until `/readyz` says yes; returns how long that took.
    pub async fn start(&mut self) -> Result<Duration> {
        self.start_within(READY_WITHIN).await
    }

    /// The same with another time limit. A server that ended by itself is not running afterwards
    /// and can be started again.
    pub async fn start_within(&mut self, within: Duration) -> Result<Duration> {
        self.spawn()?;
        self.until_ready(within).await
    }

    /// Fails when the process has exited. The server is not running afterwards.
    pub fn check_running(&mut self) -> Result<()> {
        self.process()?.check_running().inspect_err(|_| self.process = None)
    }

    /// Waits until a spawned process is ready; returns how long that took.
    pub async fn until_ready(&mut self, within: Duration) -> Result<Duration> {
        let begin = Instant::now();
        while !self.is_ready().await {
            self.check_running()?;
            ensure!(begin.elapsed() < within, "{} is not ready after {within:?}", self.name());
            delay(READY_POLL).await;
        }
        Ok(begin.elapsed())
    }

    /// The name of its data folder.
    fn name(&self) -> String {
        self.data.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Starts the process and waits for its end: for starts that must be refused. Returns its exit
    /// status and what it printed during this start.
    pub async fn start_refused(&mut self) -> Result<(ExitStatus, String)> {
        let before = std::fs::metadata(&self.log).map_or(0, |log| log.len()) as usize;
        self.spawn()?;
        let status = self.process()?.wait(READY_WITHIN).await?;
        let output = self.output().split_off(before);
        self.process = None;
        Ok((status, output))
    }

    /// Starts the process without waiting until it is ready.
    pub fn spawn(&mut self) -> Result<()> {
        ensure!(self.process.is_none(), "it runs already");
        let command = self.command_of("server")?;
        self.process = Some(match self.writes_no_file {
            false => Process::start("ottla", command, &self.log)?,
            // Its log is no file of its own.
            true => Process::start_piped("ottla", command, &self.log)?,
        });
        Ok(())
    }

    /// Starts the process with its output into a pipe that nobody reads, and waits until it is
    /// ready. Returns the pipe's other end, which keeps it open.
    pub async fn start_unread(&mut self) -> Result<PipeReader> {
        ensure!(self.process.is_none(), "it runs already");
        let (unread, output) = std::io::pipe()?;
        let process = Process::start_into("ottla", self.command_of("server")?, output, &self.log)?;
        self.process = Some(process);
        let begin = Instant::now();
        while !self.is_ready().await {
            self.process()?.check_running()?;
            ensure!(begin.elapsed() < READY_WITHIN, "not ready after {READY_WITHIN:?}");
            delay(READY_POLL).await;
        }
        Ok(unread)
    }

    async fn is_ready(&self) -> bool {
        matches!(http::get(self.admin, "/readyz").await, Ok((200, _)))
    }

    /// `kill -9`.
    pub async fn kill(&mut self) -> Result<()> {
        self.process()?.kill().await?;
        self.process = None;
        Ok(())
    }

    /// SIGTERM, and waits for a clean end; returns how long that took.
    pub async fn stop(&mut self) -> Result<Duration> {
        let begin = Instant::now();
        let process = self.process()?;
        process.signal("TERM").await?;
        let status = process.wait(STOP_WITHIN).await?;
        self.process = None;
        ensure!(status.success(), "SIGTERM ended it with {status}");
        Ok(begin.elapsed())
    }

    /// Waits until the process ends by itself; returns its exit status.
    pub async fn wait_for_exit(&mut self) -> Result<ExitStatus> {
        let status = self.process()?.wait(READY_WITHIN).await?;
        self.process = None;
        Ok(status)
    }

    /// SIGTERM, and waits for its end with this time limit; returns its exit status.
    pub async fn terminate(&mut self, within: Duration) -> Result<ExitStatus> {
        let process = self.process()?;
        process.signal("TERM").await?;
        let status = process.wait(within).await?;
        self.process = None;
        Ok(status)
    }

    /// Runs another command of the binary, with its arguments, with the settings of this server, which
    /// must not be running; returns exit status, standard output and standard error.
    pub async fn run(&self, command: &str) -> Result<(ExitStatus, String, String)> {
        ensure!(self.process.is_none(), "it runs");
        self.run_beside(command).await
    }

    /// The same while the server runs.
    pub async fn run_beside(&self, command: &str) -> Result<(ExitStatus, String, String)> {
        let mut command = self.command_of(command)?;
        command.kill_on_drop(true).stdin(Stdio::null());
        let output = timeout(RUN_WITHIN, command.output()).await.context("it hangs")??;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok((output.status, text(&output.stdout), text(&output.stderr)))
    }

    /// The same for a command that has to succeed; returns its standard output.
    pub async fn succeed(&self, command: &str) -> Result<String> {
        let (status, printed, errors) = self.run_beside(command).await?;
        ensure!(status.success(), "ottla {command}: {status}\n{printed}{errors}");
        Ok(printed)
    }

    /// Runs a command of the binary about the cluster of this running node; returns what it prints.
    pub async fn ask(&self, command: &str) -> Result<String> {
        let is_login =
            |name: &str| ["OTTLA_USER", "OTTLA_PASSWORD", "OTTLA_TLS_CA"].contains(&name);
        let login: Vec<_> =
            self.environment.iter().filter(|(name, _)| is_login(name)).cloned().collect();
        run_command(command, ["--admin", &format!("127.0.0.1:{}", self.admin)], login).await
    }

    /// Runs a command of the binary that speaks to this broker as a Kafka client.
    pub async fn ask_as_client(&self, command: &str) -> Result<String> {
        run_command(command, ["--bootstrap", &self.bootstrap()], Vec::new()).await
    }

    /// Whether a process was started and its end not yet seen.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The running process.
    pub fn process(&mut self) -> Result<&mut Process> {
        self.process.as_mut().context("ottla is not running")
    }

    /// The output of all its runs.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Waits until a line of its output has all these parts.
    pub async fn until_logged(&self, parts: &[&str]) -> Result<()> {
        let wait = Wait::new("a line in the log", SOON);
        while !self.output().lines().any(|line| parts.iter().all(|part| line.contains(part))) {
            wait.pause().await.with_context(|| format!("no line has {parts:?}"))?;
        }
        Ok(())
    }

    /// Its data folder.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// The address for clients.
    pub fn bootstrap(&self) -> String {
        let own = SocketAddr::from(([127, 0, 0, 1], self.kafka));
        self.serves_at.unwrap_or(own).to_string()
    }

    /// The address for other nodes.
    pub fn rpc_address(&self) -> String {
        let own = SocketAddr::from(([127, 0, 0, 1], self.rpc));
        self.reached_at.unwrap_or(own).to_string()
    }

    /// The port of the admin listener.
    pub fn admin_port(&self) -> u16 {
        self.admin
    }

    /// The values of all metrics now.
    pub async fn scrape(&self) -> Result<Scrape> {
        Scrape::take(self.admin).await
    }

    /// The sum of a metric over its labels; `None` when there is no such metric.
    pub async fn metric(&self, name: &str) -> Result<Option<f64>> {
        let (status, body) = http::get(self.admin, "/metrics").await?;
        ensure!(status == 200, "/metrics answered {status}");
        let mut sum = None;
        for line in body.lines().filter(|line| !line.starts_with('#')) {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            if series.split('{').next() == Some(name) {
                *sum.get_or_insert(0.0) += value.parse::<f64>()?;
            }
        }
        Ok(sum)
    }
}

async fn run_command(
    command: &str,
    target: [&str; 2],
    login: Vec<(String, String)>,
) -> Result<String> {
    let mut asking = Command::new(binary()?);
    asking.args(command.split(' ')).args(target).envs(login);
    process::run(asking, RUN_WITHIN).await.with_context(|| format!("ottla {command}"))
}
