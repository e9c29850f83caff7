//! Runs each test in a process of its own: see [`crate::isolate`].
//!
//! The thread that cargo's test runner starts for a test only supervises. It checks the test's tools, waits for room on
//! the machine, and starts the same program again for this one test. That child runs the test's body.
//!
//! * Tests share no log subscriber, limit of open files or ports.
//! * The child leads a process group. The deadline kills the group, also when the test blocks a thread.
//! * The child kills its group when the supervisor ends, so Ctrl-C leaves no server behind.
//!
//! `OTTLA_TEST_SLOTS` sets the room on the machine (default: five per core), `OTTLA_TEST_DEADLINE` the deadline (`20m`).

use std::io::{self, Write};
use std::num::NonZero;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::sync::LazyLock;
use std::time::Duration;
use std::{env, fs, thread};

use anyhow::{Context, Result, bail, ensure};
use tokio::process::Command;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::process::send_signal;
use crate::{durations, ports, scratch, short_or, tools};

/// The first line of an asynchronous test: its [`Weight`], then the tools that it uses.
///
/// ```text
/// ottla_tests::isolate!(Heavy, "java", "kafka");
/// ```
///
/// The rest of the test runs in a process of its own, with a deadline. A missing tool skips the test, and
/// `tests/tools/summary.sh` lists it; with `CI=true` the test fails.
#[macro_export]
macro_rules! isolate {
    ($weight:ident $(, $tool:literal)*) => {
        if $crate::isolation::supervise($crate::isolation::Weight::$weight, &[$($tool),*]).await? {
            return Ok(());
        }
    };
}

/// The last resort for a wait without a bound. It exceeds every bound of a wait, whose message says more.
const DEADLINE: Duration = Duration::from_secs(10 * 60);
/// The same with `OTTLA_LONG=1`.
const DEADLINE_LONG: Duration = Duration::from_secs(60 * 60);
/// Lines of a failed test's error that the summary repeats.
const CAUSE_LINES: usize = 20;
/// Tests wait for most of their time.
const SLOTS_PER_CORE: u32 = 5;
/// Names the test that a child runs. A debugger sets it to stay in one process.
const CHILD_OF: &str = "OTTLA_TEST_ISOLATED";
/// Set when the child's standard input closes with its supervisor.
const SUPERVISED: &str = "OTTLA_TEST_SUPERVISED";

static SLOTS: LazyLock<u32> = LazyLock::new(|| {
    let cores = thread::available_parallelism().map_or(1, NonZero::get) as u32;
    let chosen = env::var("OTTLA_TEST_SLOTS").ok().and_then(|slots| slots.parse().ok());
    chosen.map_or(SLOTS_PER_CORE * cores, NonZero::get)
});
/// Grants slots in order of arrival, so light tests cannot starve a heavy one.
static FREE_SLOTS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(*SLOTS as usize));

/// The share of the machine that a test reserves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weight {
    /// It mostly waits: one slot.
    Light,
    /// It keeps a core busy, with a JVM or a flood of requests: two slots.
    Heavy,
    /// It keeps all cores busy: all slots.
    Alone,
}

/// Returns `false` in the child, which continues with the body of the test. Elsewhere returns `true` after the
/// child has passed or the test was skipped.
pub async fn supervise(weight: Weight, declared: &'static [&'static str]) -> Result<bool> {
    let test = test_name()?;
    if env::var(CHILD_OF).is_ok_and(|isolated| isolated == test) {
        tools::declare(declared)?;
        if env::var_os(SUPERVISED).is_some() {
            thread::spawn(end_with_supervisor);
        }
        return Ok(false);
    }
    let record = skip_record(&test);
    if record.exists() {
        fs::remove_file(&record)?;
    }
    let missing = tools::missing(declared)?.join("\n");
    if missing.is_empty() {
        let slots = match weight {
            Weight::Light => 1,
            Weight::Heavy => SLOTS.min(2),
            Weight::Alone => *SLOTS,
        };
        // The deadlines of the tests that hold the slots bound this wait.
        let _slots = FREE_SLOTS.acquire_many(slots).await?;
        run_child(&test).await?;
    } else {
        let is_ci = env::var_os("CI").is_some_and(|set| set == "true");
        ensure!(!is_ci, "CI=true requires every tool. {missing}");
        skip(&missing)?;
    }
    if let Ok(reasons) = fs::read_to_string(&record) {
        // Unlike `eprint!`, this is not captured for a test that passes.
        io::stderr().write_all(format!("skipped {test}: {reasons}").as_bytes())?;
    }
    Ok(true)
}

/// Records for `tests/tools/summary.sh` that the current test does not run. Each line is a reason with its remedy.
pub fn skip(reasons: &str) -> Result<()> {
    let record = skip_record(&test_name()?);
    fs::create_dir_all(record.parent().context("no folder")?)?;
    Ok(fs::write(record, format!("{reasons}\n"))?)
}

fn skip_record(test: &str) -> PathBuf {
    tools::folder().join("skipped").join(test)
}

/// The test runner names the thread of a test after it.
fn test_name() -> Result<String> {
    Ok(thread::current().name().context("not the thread of a test")?.to_owned())
}

#[allow(clippy::print_stdout, reason = "the test runner captures it as the test's output")]
async fn run_child(test: &str) -> Result<()> {
    let deadline = match env::var("OTTLA_TEST_DEADLINE") {
        Ok(chosen) => durations::parse(&chosen)?,
        Err(_) => short_or(DEADLINE, DEADLINE_LONG),
    };
    fs::create_dir_all(scratch::parent())?;
    let log = scratch::parent().join(format!("{test}-{}.out", process::id()));
    let begin = Instant::now();
    let ended = run_until(test, deadline, &log).await;
    record_time(test, begin.elapsed())?;
    let output = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    fs::remove_file(&log)?;
    print!("{output}");
    if let Err(error) = &ended {
        record_failure(test, &output, error)?;
    }
    ended?;
    ensure!(output.contains("ok. 1 passed"), "the process of the test ran no test named {test}");
    Ok(())
}

/// Records the time for `tests/tools/report.sh`. The test runner's own would include the wait for slots.
fn record_time(test: &str, elapsed: Duration) -> Result<()> {
    let folder = tools::folder().join("times");
    fs::create_dir_all(&folder)?;
    let mut times = fs::File::options().create(true).append(true).open(folder.join("tests"))?;
    Ok(times.write_all(format!("{} ottla-tests {test}\n", elapsed.as_secs()).as_bytes())?)
}

/// Records the cause for `tests/tools/summary.sh`. Other jobs of `make test` bury the test runner's own report.
fn record_failure(test: &str, output: &str, error: &anyhow::Error) -> Result<()> {
    let is_cause = |line: &&str| line.starts_with("Error: ") || line.contains(" panicked at ");
    let lines = output.lines().skip_while(|line| !is_cause(line)).filter(|line| !line.is_empty());
    let lines = lines.take_while(|line| !line.eq_ignore_ascii_case("stack backtrace:"));
    let cause: Vec<&str> = lines.take(CAUSE_LINES).collect();
    let cause = if cause.is_empty() { error.to_string() } else { cause.join("\n") };
    let folder = tools::folder().join("failed");
    fs::create_dir_all(&folder)?;
    Ok(fs::write(folder.join(test), cause + "\n")?)
}

async fn run_until(test: &str, deadline: Duration, log: &Path) -> Result<()> {
    let output = fs::File::create(log)?;
    let mut command = Command::new(env::current_exe()?);
    command.args([test, "--exact", "--include-ignored", "--nocapture", "--quiet", "--color=never"]);
    command.env(CHILD_OF, test).env(SUPERVISED, "1");
    let block = ports::reserve_block()?;
    command.env(ports::START, block.start.to_string());
    command.stdin(Stdio::piped()).stdout(output.try_clone()?).stderr(output).process_group(0);
    let mut child = command.spawn().context("start the process of the test")?;
    let id = child.id().context("no process id")?;
    // Waiting would close it.
    let _lifeline = child.stdin.take();
    let Ok(status) = timeout(deadline, child.wait()).await else {
        send_signal(&format!("-{id}"), "KILL").await?;
        scratch::show_logs_of_process(id);
        bail!("the test exceeded its deadline of {deadline:?}");
    };
    let status = status?;
    ensure!(status.success(), "the test failed, see its output: {status}");
    Ok(())
}

/// Kills this process with its group when its standard input ends.
fn end_with_supervisor() {
    // An error of the pipe is its end, too.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    let error = process::Command::new("sh").args(["-c", "kill -s KILL 0"]).exec();
    panic!("cannot end the processes of the test: {error}");
}
