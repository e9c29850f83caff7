//! The tests of kafka-python.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::process::run;
use ottla_tests::{Scratch, tool};
use tokio::process::Command;

use super::start_server;

const WITHIN: Duration = Duration::from_secs(900);
/// Tests that pass; a smaller number means that some were skipped.
const PASSED: &str = "54 passed";
/// Tests that need something that Ottla lacks.
const EXCLUDED: [(&str, &str); 1] =
    [("test_admin_integration.py::test_create_describe_delete_acls", "an authorizer")];

#[tokio::test]
#[ignore = "make test-long"]
async fn kafka_pythons_own_tests_pass() -> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "kafka-python-tests");
    let scratch = Scratch::new("kafka-python-tests")?;
    // Sessions are short, and groups hardly wait for members. Without any wait, the library's leader can assign before
    // it has its topic's metadata, and then stays without partitions. A transaction commits an offset in the second partition of an
    // automatically created topic.
    let settings = [
        ("KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "500ms"),
        ("GROUPS__SESSION_TIMEOUT_MIN", "1s"),
        ("KAFKA__NUM_PARTITIONS", "4"),
    ];
    let server = start_server(&scratch, &settings).await?;

    let tests = tool("kafka-python-tests")?;
    let mut command = Command::new(tool("python/bin/python")?);
    command.current_dir(&tests);
    command.args(["-m", "pytest", "--config-file=/dev/null", "--rootdir=.", "--tb=short", "-q"]);
    command.args(["-p", "no:cacheprovider", "test/integration"]);
    for suite in ["sasl", "ssl"] {
        command.arg(format!("--ignore=test/integration/test_{suite}_integration.py"));
    }
    for (test, _) in EXCLUDED {
        command.arg(format!("--deselect=test/integration/{test}"));
    }
    command.env("PYTHONPATH", format!("{}:{}", tests.display(), tests.join("pytest").display()));
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    // The newest version that the library tells from the APIs that Ottla has.
    command.env("KAFKA_VERSION", "4.2.0").env("KAFKA_ROOT", &tests);
    command.env("KAFKA_URI", format!("kafka://{}", server.bootstrap()));
    let output = run(command, WITHIN).await?;
    let summary = output.lines().rfind(|line| line.contains(" passed")).context("no summary")?;
    ensure!(summary.contains(PASSED), "{summary}");
    scratch.done();
    Ok(())
}
