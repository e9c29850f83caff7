//! The harness itself: skipped tests, undeclared tools and the deadline. These tests run others of this program.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};
use ottla_tests::killed::files_below;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::{output, run};
use ottla_tests::wait::Wait;
use ottla_tests::{Scratch, root, tool};
use tokio::process::Command;

const WITHIN: Duration = Duration::from_secs(60);
/// With this variable, the test of the deadline starts a server and hangs.
const HANGS: &str = "OTTLA_TEST_HANGS";
/// A test whose only tool is promtool.
const OF_PROMTOOL: &str = "metrics::promtool_finds_nothing_to_say";
const NO_PROMTOOL: &str = "promtool is missing: promtool is not on the PATH, and neither apt nor \
                           micromamba provides it. To get it: install promtool (part of Prometheus).";

/// A system with a shell and its basic programs, but no package manager and no tool.
struct BareSystem {
    scratch: Scratch,
    is_ci: bool,
}

impl BareSystem {
    async fn new(test: &str, is_ci: bool) -> Result<Self> {
        let scratch = Scratch::new(test)?;
        let programs = "bash cat dirname grep mkdir rm sed sort tail xargs";
        let link =
            format!("mkdir bin; for it in {programs}; do ln -s \"$(command -v $it)\" bin; done");
        let mut shell = Command::new("sh");
        shell.args(["-ec", &link]).current_dir(scratch.path());
        run(shell, WITHIN).await?;
        Ok(Self { scratch, is_ci })
    }

    async fn run(&self, program: PathBuf, arguments: &[&str]) -> Result<(bool, String)> {
        let folder = self.scratch.path();
        let mut command = Command::new(program);
        command.args(arguments).env("PATH", folder.join("bin"));
        command.env("OTTLA_TOOLS", folder.join("tools")).env("CI", self.is_ci.to_string());
        outcome(command).await
    }

    async fn script(&self, name: &str, arguments: &[&str]) -> Result<(bool, String)> {
        self.run(root().join("tests/tools").join(name), arguments).await
    }

    async fn test(&self, name: &str) -> Result<(bool, String)> {
        self.run(env::current_exe()?, &["--exact", name]).await
    }
}

/// Whether the program succeeds, and all that it prints.
async fn outcome(command: Command) -> Result<(bool, String)> {
    let ended = output(command, b"", WITHIN).await?;
    let printed = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    Ok((ended.status.success(), printed))
}

#[tokio::test]
async fn a_missing_tool_skips_its_tests_and_the_summary_names_them() -> Result<()> {
    ottla_tests::isolate!(Light);
    let system = BareSystem::new("harness-skip", false).await?;
    let (passed, said) = system.test(OF_PROMTOOL).await?;
    ensure!(!passed && said.contains("run tests/tools/install.sh promtool"), "untried: {said}");

    let (passed, said) = system.script("install.sh", &["promtool", "rust-tests"]).await?;
    ensure!(passed && said.contains(NO_PROMTOOL), "{said}");
    ensure!(said.contains("rust-tests is missing: librdkafka is missing: cargo is not"), "{said}");
    let (passed, said) = system.test(OF_PROMTOOL).await?;
    ensure!(passed && said.contains(&format!("skipped {OF_PROMTOOL}: {NO_PROMTOOL}")), "{said}");

    let summary = format!("\nSkipped tests: 1\n\n{NO_PROMTOOL}\n  {OF_PROMTOOL}\n");
    for expected in [summary, String::new()] {
        let (passed, said) = system.script("summary.sh", &[]).await?;
        ensure!(passed && said == expected, "{said}");
    }
    system.scratch.done();
    Ok(())
}

#[tokio::test]
async fn in_ci_a_missing_tool_fails_the_installation_and_its_tests() -> Result<()> {
    ottla_tests::isolate!(Light);
    let system = BareSystem::new("harness-ci", true).await?;
    let installed = system.script("install.sh", &["promtool"]).await?;
    for (passed, said) in [installed, system.test(OF_PROMTOOL).await?] {
        ensure!(!passed && said.contains(NO_PROMTOOL) && said.contains("CI=true"), "{said}");
    }
    system.scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_undeclared_tool_is_refused_by_name() -> Result<()> {
    ottla_tests::isolate!(Light);
    for (path, name) in [("bin/kcat", "kcat"), ("bin/client-sarama", "go"), ("java/jars", "java")] {
        let refusal = tool(path).err().context(path)?.to_string();
        ensure!(refusal.ends_with(&format!("add \"{name}\" to its isolate! line")), "{refusal}");
    }
    Ok(())
}

#[tokio::test]
async fn the_deadline_prints_the_servers_log_and_ends_the_server() -> Result<()> {
    ottla_tests::isolate!(Light);
    if env::var_os(HANGS).is_some() {
        let scratch = Scratch::new("harness-hanging")?;
        let _server = Ottla::start_new(&scratch).await?;
        return std::future::pending().await;
    }
    // On a busy machine, a short deadline passes before the server logs.
    for deadline in ["2s", "10s", "40s"] {
        let said = hang_until(deadline).await?;
        if said.contains("ottla.log\n") && said.contains(" INFO ") {
            return until_server_has_ended(&said).await;
        }
    }
    bail!("the server's log is not printed")
}

/// Runs the test above so that it hangs, and checks the report of its failure. Returns its output.
async fn hang_until(deadline: &str) -> Result<String> {
    let test = "harness::the_deadline_prints_the_servers_log_and_ends_the_server";
    let system = BareSystem::new("harness-deadline", false).await?;
    let mut command = Command::new(env::current_exe()?);
    command.args(["--exact", test]).env("OTTLA_TEST_DEADLINE", deadline);
    command.env(HANGS, "1").env_remove("OTTLA_TEST_ISOLATED");
    command.env("OTTLA_TOOLS", system.scratch.path().join("tools"));
    let (passed, said) = outcome(command).await?;
    let cause = format!("the test exceeded its deadline of {deadline}");
    ensure!(!passed && said.contains(&cause), "{said}");
    let (_, summary) = system.script("summary.sh", &[]).await?;
    ensure!(summary.ends_with(&format!("\nFailed: {test}\n  {cause}\n")), "{summary}");
    system.scratch.done();
    Ok(said)
}

/// Waits until no process uses the folder that a failed test names, and removes it.
async fn until_server_has_ended(said: &str) -> Result<()> {
    let folder = said.lines().find_map(|line| line.strip_prefix("files of the failed test: "));
    let folder = folder.with_context(|| format!("no folder: {said}"))?;
    let wait = Wait::new("the end of the server", WITHIN);
    while is_argument_of_a_process(folder)? {
        wait.pause().await?;
    }
    Ok(fs::remove_dir_all(folder)?)
}

fn is_argument_of_a_process(text: &str) -> Result<bool> {
    let arguments =
        |process: &Path| fs::read_to_string(process.join("cmdline")).unwrap_or_default();
    Ok(fs::read_dir("/proc")?.flatten().any(|process| arguments(&process.path()).contains(text)))
}

#[test]
fn every_asynchronous_test_begins_with_its_isolation() -> Result<()> {
    let mut files = Vec::new();
    files_below(&root().join("tests/suites"), &mut files)?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "rs"));
    let mut tests = 0;
    for file in files {
        let source = fs::read_to_string(&file)?;
        let mut starts: Vec<&str> = source.split("\n#[tokio::test").skip(1).collect();
        for call in source.split("\nottla_tests::on_both_routes!(").skip(1) {
            let name = call.split([',', ')']).next().unwrap_or_default().trim();
            let start = source.find(&format!("fn {name}(")).context(name.to_owned())?;
            starts.push(&source[start..]);
        }
        for test in starts {
            let (head, body) = test.split_once("{\n").context("a test without a body")?;
            let is_isolated = body.trim_start().starts_with("ottla_tests::isolate!(");
            ensure!(is_isolated, "{}: no isolate! line in {head}", file.display());
            tests += 1;
        }
    }
    ensure!(tests > 100, "only {tests} tests found");
    Ok(())
}
