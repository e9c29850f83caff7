//! The tests of kafka-python.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::process::run;
use ottla_tests::{Scratch, tool};
use tokio::process::Command;

use super::{new_server, start_server};
use crate::namespaces::TeamNode;

const WITHIN: Duration = Duration::from_secs(900);
/// Tests that pass; a smaller number means that some were skipped.
const PASSED: usize = 54;
/// Tests that need something that Ottla lacks.
const EXCLUDED: [(&str, &str); 1] =
    [("test_admin_integration.py::test_create_describe_delete_acls", "an authorizer")];

/// Tests of brokers and controllers, which the clients of a namespace can neither see nor manage.
const OF_CLUSTER: [&str; 5] = [
    "test_describe_configs_broker_resource_returns_configs",
    "test_elect_leaders",
    "test_alter_replica_log_dirs",
    "test_describe_metadata_quorum",
    "test_alter_partition_reassignments",
];

/// Sessions are short, and groups hardly wait for members. Without any wait, the library's leader can assign before
/// it has its topic's metadata, and then stays without partitions. A transaction commits an offset in the second partition of an
/// automatically created topic.
const SETTINGS: [(&str, &str); 3] = [
    ("KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "500ms"),
    ("GROUPS__SESSION_TIMEOUT_MIN", "1s"),
    ("KAFKA__NUM_PARTITIONS", "4"),
];

#[tokio::test]
#[ignore = "make test-long"]
async fn kafka_pythons_own_tests_pass() -> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "kafka-python-tests");
    let scratch = Scratch::new("kafka-python-tests")?;
    let server = start_server(&scratch, &SETTINGS).await?;
    pass(&server.bootstrap(), &[]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn kafka_pythons_own_tests_pass_in_two_namespaces_at_once() -> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "kafka-python-tests");
    let scratch = Scratch::new("kafka-python-tests-namespaces")?;
    let teams = TeamNode::start(new_server(&scratch, &SETTINGS)?).await?;
    tokio::try_join!(pass(&teams.red, &OF_CLUSTER), pass(&teams.blue, &OF_CLUSTER))?;
    scratch.done();
    Ok(())
}

/// Runs all tests but the excluded ones, and these of the admin client.
async fn pass(bootstrap: &str, left_out: &[&str]) -> Result<()> {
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
    for test in left_out {
        command.arg(format!("--deselect=test/integration/test_admin_integration.py::{test}"));
    }
    command.env("PYTHONPATH", format!("{}:{}", tests.display(), tests.join("pytest").display()));
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    // The newest version that the library tells from the APIs that Ottla has.
    command.env("KAFKA_VERSION", "4.3.0").env("KAFKA_ROOT", &tests);
    command.env("KAFKA_URI", format!("kafka://{bootstrap}"));
    let output = run(command, WITHIN).await?;
    let summary = output.lines().rfind(|line| line.contains(" passed")).context("no summary")?;
    ensure!(summary.contains(&format!("{} passed", PASSED - left_out.len())), "{summary}");
    Ok(())
}
