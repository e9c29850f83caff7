//! The life of a server: its addresses, its stop, conflicts with another one, and commands about it.

#![allow(clippy::print_stderr, reason = "the log of a server that hung")]
#![allow(clippy::unwrap_used, reason = "what tests are made of fails by panic, too")]

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Output, Stdio};

use tempfile::TempDir;

use crate::deadline::{DEADLINE, Deadline, Finish};

const DATA_DIR: &str = "data";

/// `ottla server` on free ports, in a directory of its own.
fn command(dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(["server", "--kafka-listen=127.0.0.1:0", "--admin-listen=127.0.0.1:0"]);
    command.arg("--rpc-listen=127.0.0.1:0");
    command.args(["--data-dir", DATA_DIR]).env_clear().current_dir(dir);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// A ready server. Killed when dropped, or at its deadline.
struct Server {
    child: Child,
    kafka: String,
    admin: String,
    banner: String,
    _stdout: BufReader<ChildStdout>,
    stderr: ChildStderr,
    deadline: Option<Deadline>,
}

impl Server {
    fn start(command: &mut Command) -> Self {
        let mut child = command.spawn().unwrap();
        let deadline = Some(Deadline::start(&child, DEADLINE));
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let mut stderr = child.stderr.take().unwrap();
        let mut banner = String::new();
        while !banner.contains("Ctrl-C") {
            if stdout.read_line(&mut banner).unwrap() == 0 {
                let mut why = String::new();
                stderr.read_to_string(&mut why).unwrap();
                panic!("the server ended: {why}");
            }
        }
        let after = |label: &str| {
            let rest = banner.lines().find_map(|line| line.trim().strip_prefix(label));
            rest.unwrap().split_whitespace().next().unwrap().to_owned()
        };
        let admin = after("Admin").replace("http://", "");
        let kafka = after("Kafka clients");
        Self { kafka, admin, banner, child, _stdout: stdout, stderr, deadline }
    }

    fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.admin).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    /// Runs another command about this server. Returns its exit code and its output.
    fn ask(&self, arguments: &str) -> (Option<i32>, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        command.args(arguments.split(' ')).env_clear();
        command.env("OTTLA_ADMIN", &self.admin).env("OTTLA_BOOTSTRAP", &self.kafka);
        let output = command.finish();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    }

    fn signal(&self, name: &str) {
        let sent = Command::new("kill").args(["-s", name, &self.child.id().to_string()]).status();
        assert!(sent.unwrap().success());
    }

    /// Waits for the end and returns the log.
    fn wait(&mut self) -> (ExitStatus, String) {
        let mut logs = String::new();
        self.stderr.read_to_string(&mut logs).unwrap();
        (self.child.wait().unwrap(), logs)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if self.deadline.take().is_some_and(Deadline::cancel) {
            let mut log = String::new();
            let _ = self.stderr.read_to_string(&mut log);
            eprintln!("the server was killed after {DEADLINE:?}:\n{log}");
        }
    }
}

#[track_caller]
fn assert_refused(output: &Output, parts: &[&str]) {
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    let errors: Vec<&str> = printed.lines().filter(|line| line.starts_with("ottla: ")).collect();
    assert_eq!(errors.len(), 1, "{printed}");
    for part in parts {
        assert!(errors[0].contains(part), "{part:?} is not in: {printed}");
    }
}

#[test]
fn a_server_with_a_banner_is_ready_and_stops_with_0() {
    for signal in ["TERM", "INT"] {
        let dir = TempDir::new().unwrap();
        let mut server = Server::start(&mut command(dir.path()));
        assert!(server.get("/readyz").ends_with("ready\n"));
        assert!(server.get("/livez").ends_with("ok\n"));
        let metrics = server.get("/metrics");
        assert!(metrics.contains("\nottla_raft_is_leader 1\n"), "{metrics}");
        assert!(metrics.contains("\nprocess_resident_memory_bytes "), "{metrics}");
        TcpStream::connect(&server.kafka).unwrap();
        server.signal(signal);
        let (status, logs) = server.wait();
        assert_eq!(status.code(), Some(0), "{logs}");
        assert!(dir.path().join(DATA_DIR).join("objects").is_dir());
    }
}

#[test]
fn the_banner_and_the_benchmark_warn_of_a_development_build() {
    let dir = TempDir::new().unwrap();
    let server = Server::start(&mut command(dir.path()));
    let mut bench = Command::new(env!("CARGO_BIN_EXE_ottla"));
    bench.args("bench produce --rate 100 --producers 1 --duration 1s -o json".split(' '));
    let output = bench.env_clear().env("OTTLA_BOOTSTRAP", &server.kafka).finish();
    serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap();
    for printed in [&server.banner, &String::from_utf8(output.stderr).unwrap()] {
        assert_eq!(printed.contains("development build"), cfg!(debug_assertions), "{printed}");
    }
}

#[test]
fn a_killed_server_does_not_prevent_the_next_start() {
    let dir = TempDir::new().unwrap();
    let cluster = |server: &Server| server.get("/metrics").contains("ottla_raft_is_leader 1");
    let first = Server::start(&mut command(dir.path()));
    assert!(cluster(&first));
    drop(first);
    assert!(cluster(&Server::start(&mut command(dir.path()))));
}

#[test]
fn a_second_process_on_the_directory_names_the_first() {
    let dir = TempDir::new().unwrap();
    let first = Server::start(&mut command(dir.path()));
    let owner = format!("process {}", first.child.id());
    // The very same command line, with the ports of the first.
    let mut second = command(dir.path());
    second.env("OTTLA__ADMIN__LISTEN", &first.admin);
    assert_refused(&second.finish(), &["in use by", &owner, "--data-dir"]);
}

#[test]
fn another_clusters_objects_are_not_touched() {
    let (mine, other) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let mut first = Server::start(&mut command(mine.path()));
    first.signal("TERM");
    first.wait();
    let objects = mine.path().join(DATA_DIR).join("objects");
    let url = format!("file://{}", objects.display());
    let output = command(other.path()).args(["--object-store", &url]).finish();
    assert_refused(&output, &["belongs to another cluster", &url]);
}

#[test]
fn a_directory_of_a_newer_format_or_of_another_node_is_refused() {
    let dir = TempDir::new().unwrap();
    let mut first = Server::start(&mut command(dir.path()));
    first.signal("TERM");
    first.wait();
    let output = command(dir.path()).args(["--node-id", "2"]).finish();
    assert_refused(&output, &["belongs to node 1", "this is node 2"]);

    let identity = dir.path().join(DATA_DIR).join("controller/identity");
    fs::write(&identity, "something that was never ours").unwrap();
    assert_refused(&command(dir.path()).finish(), &["controller/identity"]);
}

#[test]
fn a_dry_run_says_what_would_change_and_changes_nothing() {
    let dir = TempDir::new().unwrap();
    let server = Server::start(&mut command(dir.path()));
    let content = "orders has 3 partitions with up to 0 records; nothing was deleted\n";
    let others = "0 other brokers serve clients, 0 of them in its zone; nothing was changed\n";
    for (arguments, code, output) in [
        ("topic create orders --partitions 3 --dry-run", 0, "valid; nothing was created\n"),
        ("topic create orders --partitions 3", 0, "done\n"),
        ("topic delete orders --dry-run", 0, content),
        ("topic delete orders --yes", 0, "done\n"),
        ("topic delete orders --dry-run", 4, ""),
        ("node drain 1 --dry-run", 0, others),
        ("node forget 99 --yes", 4, ""),
        ("quorum remove 99 --dry-run", 4, ""),
        ("quorum remove 99 --yes", 4, ""),
        ("quorum promote 99", 4, ""),
    ] {
        assert_eq!(server.ask(arguments), (Some(code), output.to_owned()), "{arguments}");
    }
}

#[test]
fn json_logs_are_one_object_per_line() {
    let dir = TempDir::new().unwrap();
    let mut server = Server::start(command(dir.path()).args(["--log-format", "json"]));
    server.signal("TERM");
    let (_, logs) = server.wait();
    assert!(logs.lines().count() > 0);
    for line in logs.lines() {
        assert!(line.starts_with("{\"timestamp\":\"") && line.ends_with('}'), "{line}");
    }
}
