//! The binary on the command line: pages, tables, errors, exit codes.

#![allow(clippy::unwrap_used, reason = "what tests are made of fails by panic, too")]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output};

use tempfile::TempDir;

use crate::deadline::Finish;

fn ottla(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(arguments).env_clear().current_dir(std::env::temp_dir());
    command
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Asserts that the command failed with `code` and one line that holds all of `parts`.
#[track_caller]
fn assert_one_line(output: &Output, code: i32, parts: &[&str]) {
    let error = text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{error}");
    assert!(error.starts_with("ottla: "), "{error}");
    assert_eq!(error.lines().count(), 1, "{error}");
    for part in parts {
        assert!(error.contains(part), "{part:?} is not in: {error}");
    }
    assert!(output.stdout.is_empty(), "{}", text(&output.stdout));
}

#[test]
fn generated_pages_are_fresh() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let output = ottla(&["docs"]).current_dir(top).finish();
    assert!(output.status.success(), "{}", text(&output.stderr));
}

#[test]
fn stale_pages_are_reported_with_the_command_that_renews_them() {
    let output = ottla(&["docs"]).current_dir(TempDir::new().unwrap().path()).finish();
    assert_one_line(&output, 1, &["config.md", "cargo run -p ottla -- docs --write"]);
}

#[test]
fn the_version_and_the_api_table_are_printed() {
    let version = text(&ottla(&["version"]).finish().stdout);
    assert_eq!(
        version,
        format!("ottla {} ({})\n", env!("CARGO_PKG_VERSION"), env!("OTTLA_COMMIT"))
    );
    let table = text(&ottla(&["api-versions"]).finish().stdout);
    assert!(table.lines().any(|l| l.split_whitespace().eq(["0", "Produce", "0", "13"])), "{table}");
}

#[test]
fn bash_completes_commands_and_values() {
    // As bash calls it: the command, the word so far, the word before it.
    let complete = r#"source <("$0" completions bash)
        COMP_WORDS=(ottla topic de) COMP_CWORD=2
        _ottla ottla de topic && echo "${COMPREPLY[*]}"
        COMP_WORDS=(ottla topic list -o j) COMP_CWORD=4
        _ottla ottla j -o && echo "${COMPREPLY[*]}""#;
    let arguments = ["-c", complete, env!("CARGO_BIN_EXE_ottla")];
    let output = Command::new("bash").args(arguments).finish();
    assert_eq!(text(&output.stdout), "describe delete\njson\n", "{}", text(&output.stderr));
}

#[test]
fn wrong_usage_ends_with_2() {
    for arguments in [&["nonsense"][..], &["server", "--no-such-flag"], &["config"], &[]] {
        let output = ottla(arguments).finish();
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
    }
    let output = ottla(&["server", "--kafka-listen", "nowhere"]).finish();
    assert_one_line(&output, 2, &["flag --kafka-listen", "nowhere", "127.0.0.1:9092"]);
}

#[test]
fn settings_are_printed_with_their_origins() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("ottla.yaml");
    fs::write(&file, "node:\n  zone: east\n").unwrap();
    let file = file.to_str().unwrap();
    let output = ottla(&["config", "print", "--origin", "--config", file, "--node-id", "7"])
        .env("OTTLA__CACHE__BYTES", "64MiB")
        .finish();
    let printed = text(&output.stdout);
    let line = |key: &str| printed.lines().find(|l| l.starts_with(key)).unwrap_or_default();
    assert!(line("id = 7 ").ends_with("# flag --node-id"), "{printed}");
    assert!(line("zone = ").ends_with(&format!("# config file {file}")), "{printed}");
    assert!(line("bytes = \"64MiB\"").ends_with("# environment OTTLA__CACHE__BYTES"), "{printed}");
    assert!(line("auto_create_topics = true").ends_with("# default"), "{printed}");
}

#[test]
fn wrong_settings_are_found_without_a_start() {
    let variable = ("OTTLA__KAFKA__LISTN", "127.0.0.1:1");
    let output = ottla(&["config", "check"]).env(variable.0, variable.1).finish();
    assert_one_line(&output, 1, &[variable.0, "did you mean kafka.listen?"]);

    let output = ottla(&["config", "check", "--object-store", "gcs://b"]).finish();
    assert_one_line(&output, 1, &["object_store.url", "gcs://b", "s3://bucket/prefix"]);

    let output = ottla(&["config", "check", "--kafka-listen", "0.0.0.0:1"]).finish();
    assert_one_line(&output, 1, &["--kafka-advertise"]);

    let spread = ["config", "check", "--controllers=1@n1:1,2@n2:1", "--object-store=s3://b"];
    assert_one_line(&ottla(&spread).finish(), 1, &["127.0.0.1:9092", "--kafka-advertise"]);

    let check = ottla(&["config", "check"]).env("OTTLA__LOG__FILTER", "a=b c").finish();
    assert_one_line(&check, 1, &["log.filter"]);

    assert!(ottla(&["config", "check"]).finish().status.success());
}

/// A server on free ports.
fn server(data_dir: &str) -> Command {
    ottla(&[
        "server",
        "--kafka-listen=127.0.0.1:0",
        "--admin-listen=127.0.0.1:0",
        "--rpc-listen=127.0.0.1:0",
        "--data-dir",
        data_dir,
    ])
}

#[test]
fn an_unusable_directory_prevents_the_start() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("file");
    fs::write(&file, "").unwrap();
    let output = server(file.join("below").to_str().unwrap()).finish();
    assert_one_line(&output, 1, &["file/below", "Not a directory", "--data-dir"]);
}

#[test]
fn a_port_in_use_prevents_the_start() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let flags = ["--admin-listen", "--rpc-listen", "--kafka-listen"];
    for flag in flags {
        let dir = TempDir::new().unwrap();
        let mut server = ottla(&["server", "--data-dir", dir.path().to_str().unwrap()]);
        for other in flags {
            server.args([other, if other == flag { &address } else { "127.0.0.1:0" }]);
        }
        let output = server.env("OTTLA__LOG__FILTER", "off").finish();
        assert_one_line(&output, 1, &[&address, "in use", flag]);
    }
}

#[test]
fn fsck_refuses_a_directory_without_a_node_and_changes_nothing() {
    let empty = TempDir::new().unwrap();
    let path = empty.path().to_str().unwrap();
    let output = ottla(&["fsck", "--data-dir", path]).finish();
    assert_one_line(&output, 1, &["no node data", path, "--data-dir"]);
    assert_eq!(fs::read_dir(path).unwrap().count(), 0);
}
