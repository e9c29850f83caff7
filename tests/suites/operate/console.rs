//! The console in Chromium, and its API.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::process::run;
use ottla_tests::security::{ADMIN, OidcProvider, PASSWORD};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, http, root, tool, topic};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::{Value, json};
use tokio::process::Command;

use super::shell;
use super::workload::client_config;

/// Leaves a screenshot of each page in `target/console`.
#[tokio::test]
#[ignore = "make test-long"]
async fn people_log_in_and_use_every_page_within_their_rights() -> Result<()> {
    ottla_tests::isolate!(Heavy, "chromium", "console", "node");
    let scratch = Scratch::new("console")?;
    let source = Ottla::start_new(&scratch).await?;
    for name in ["invoices", "orders"] {
        topic::create(&source.bootstrap(), name, 1).await?;
    }
    let variables = [("LINK_SOURCE", source.bootstrap())];
    let cluster = run_in_chromium(&scratch, "console.test.js", &variables).await?;
    cluster.brokers[0].until_logged(&["ResetOffsets", "billing"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn the_console_agrees_with_the_commands_and_audits_its_changes() -> Result<()> {
    ottla_tests::isolate!(Heavy, "chromium", "console", "node");
    let scratch = Scratch::new("console-work")?;
    let cluster = run_in_chromium(&scratch, "daily-work.test.js", &[]).await?;
    let broker = &cluster.brokers[0];
    for [action, name] in [
        ["CreateTopics", "refunds"],
        ["IncrementalAlterConfigs", "refunds"],
        ["ProduceRecord", "refunds"],
        ["RegisterSchema", "notes-"],
        ["DeleteSchemas", "notes-"],
        ["DeleteGroups", "auditors"],
        ["DeleteTopics", "refunds"],
        ["AlterUserScramCredentials", "erin"],
        ["DeleteAcls", "erin"],
        ["AlterClientQuotas", "erin"],
    ] {
        broker.until_logged(&[action, name]).await?;
    }
    let log = broker.output();
    ensure!(!log.contains("-of-erin") && !log.contains("content-of-a-record"));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_operator_enters_a_namespace_whose_user_has_no_page_of_the_cluster() -> Result<()> {
    ottla_tests::isolate!(Heavy, "chromium", "console", "node");
    let scratch = Scratch::new("console-namespaces")?;
    let cluster = run_in_chromium(&scratch, "namespaces.test.js", &[]).await?;
    cluster.brokers[0].until_logged(&["DeleteNamespace", "red"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_pipeline_has_a_graph_and_its_failed_instance_is_retried() -> Result<()> {
    ottla_tests::isolate!(Heavy, "chromium", "console", "node");
    let scratch = Scratch::new("console-pipelines")?;
    let cluster = run_in_chromium(&scratch, "pipelines.test.js", &[]).await?;
    cluster.brokers[0].until_logged(&["RetryInstances", "orders"]).await?;
    scratch.done();
    Ok(())
}

/// Runs a file of `tests/console` against a secured cluster, and returns that.
async fn run_in_chromium(
    scratch: &Scratch,
    file: &str,
    variables: &[(&str, String)],
) -> Result<Cluster> {
    let mut cluster = Cluster::new(scratch, 1, &["a", "b"], None)?
        .with_http()?
        .env("OTTLA__MONITORING__INTERVAL", "1s")
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0s")
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", ADMIN)
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", PASSWORD);
    let urls: Vec<_> = cluster
        .brokers
        .iter()
        .map(|one| format!("http://127.0.0.1:{}/", one.admin_port()))
        .collect();
    let provider =
        OidcProvider::start_with_console(scratch, Duration::from_secs(600), &urls[0]).await?;
    let with_oidc = |node| {
        provider
            .configure(node)
            .env("OTTLA__CONSOLE__OIDC_CLIENT_ID", "console")
            .env("OTTLA__CONSOLE__OIDC_CLIENT_SECRET", PASSWORD)
    };
    cluster.brokers = cluster.brokers.into_iter().map(with_oidc).collect();
    cluster.start().await?;
    cluster.brokers[0].until_logged(&["Console", &urls[0]]).await?;
    let mut tests = Command::new("node");
    tests.arg(root().join("tests/console").join(file)).current_dir(scratch.path());
    tests.envs([
        ("OTTLA_BOOTSTRAP", &*cluster.bootstrap()),
        ("OTTLA_USER", ADMIN),
        ("OTTLA_PASSWORD", PASSWORD),
        ("CONSOLES", &urls.join(" ")),
        ("REGISTRY", &cluster.brokers[0].registry().url()),
    ]);
    tests.envs([
        ("BINARY", binary()?),
        ("CHROMIUM", tool("bin/chromium")?),
        ("SCREENSHOTS", root().join("target/console")),
    ]);
    tests.env(
        "NODE_PATH",
        std::env::join_paths([tool("console/node_modules")?, tool("node/node_modules")?])?,
    );
    tests.envs(variables.iter().cloned());
    run(tests, 5 * SOON).await?;
    Ok(cluster)
}

#[tokio::test]
#[ignore = "make test-long"]
async fn the_api_conforms_to_its_description() -> Result<()> {
    ottla_tests::isolate!(Heavy, "monitoring");
    let scratch = Scratch::new("console-api")?;
    let mut node = Ottla::new(&scratch, "ottla")?
        .with_http()?
        .env("OTTLA__MONITORING__INTERVAL", "500ms")
        .with_acls()
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS");
    node.start().await?;
    let registry = node.registry().basic(ADMIN, PASSWORD);
    registry
        .post("/subjects/orders-value/versions", &json!({"schema": "\"int\""}))
        .await?
        .json(200)?;
    let script = "unset OTTLA_ADMIN; ottla topic create spare; ottla topic create orders --partitions 2; seq 20 | ottla topic produce orders
        printf '\\0\\0\\0\\0\\1\\2' | ottla topic produce orders --raw
        ottla group reset-offsets billing --topic orders --to 0 --create --yes
        echo secret | ottla user create alice --new-password-file -
        ottla acl create --allow-principal User:alice --operation read --topic orders
        ottla quota set --name user=alice producer_byte_rate=1MiB";
    let mut setup = shell(0, script)?;
    setup.env("OTTLA_BOOTSTRAP", node.bootstrap());
    run(setup, SOON).await?;
    let mut check = Command::new(tool("monitoring/bin/schemathesis")?);
    check.current_dir(scratch.path()).env("NODE_ADDRESS", node.rpc_address());
    check.arg("--config-file").arg(root().join("tests/monitoring/schemathesis.toml"));
    check.arg("run").arg(root().join("docs/reference/openapi.json"));
    check.args([
        "--url",
        &format!("http://127.0.0.1:{}", node.admin_port()),
        "--auth",
        &format!("{ADMIN}:{PASSWORD}"),
    ]);
    println!("{}", run(check, 9 * SOON).await?);
    ensure!(!node.output().contains("panic"));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn pages_have_each_committed_record_once_and_no_other() -> Result<()> {
    ottla_tests::isolate!(Light);
    // Later than the transaction markers, which a lookup by time finds too.
    let base = (UNIX_EPOCH.elapsed()? + 10 * SOON).as_millis() as i64;
    let scratch = Scratch::new("console-records")?;
    let node = Ottla::start_new(&scratch).await?;
    node.ask("topic create t --partitions 20").await?;
    let producer: BaseProducer = client_config(&node.bootstrap(), "")
        .set("transactional.id", "t")
        .set("compression.type", "zstd")
        .create()?;
    producer.init_transactions(SOON)?;
    for (round, outcome) in (0..).zip(["kept", "aborted", "kept", "open"]) {
        producer.begin_transaction()?;
        for number in 1..=100 {
            let value = format!("{outcome} {}", if number % 10 == 0 { "needle" } else { "hay" });
            let record = BaseRecord::<(), _>::to("t")
                .partition(number % 19)
                .timestamp(base + round * 100 + i64::from(number));
            producer.send(record.payload(&value)).map_err(|(error, _)| error)?;
        }
        producer.flush(SOON)?;
        match outcome {
            "kept" => producer.commit_transaction(SOON)?,
            "aborted" => producer.abort_transaction(SOON)?,
            _ => {}
        }
    }
    for (query, count) in [
        ("limit=7", 200),
        ("limit=1000", 200),
        ("limit=3&filter=needle", 20),
        (&format!("from=time&at={}", base + 251), 50),
        ("partition=1&from=offset&at=2", 10),
        ("from=end", 0),
        (&format!("limit=7&from=time&at={}&until=time&untilAt={}", base + 11, base + 41), 30),
        ("limit=7&from=last&at=30", 30),
    ] {
        let (mut cursor, mut times) = (String::new(), BTreeSet::new());
        for pages in 0.. {
            let (_, body) =
                http::get(node.admin_port(), &format!("/v1/records?topic=t&{query}{cursor}"))
                    .await?;
            let page: Value = serde_json::from_str(&body)?;
            for time in page["items"]
                .as_array()
                .context(body)?
                .iter()
                .filter_map(|one| one["timestamp"].as_i64())
            {
                ensure!(
                    matches!(time - base, 1..=100 | 201..=300) && times.insert(time),
                    "{query}: record {time}"
                );
            }
            ensure!(pages < 100, "{query}: the cursor does not advance");
            cursor = format!("&cursor={}", page["cursor"].as_str().context("no cursor")?);
            if page["isAtEnd"] == true {
                break;
            }
        }
        ensure!(times.len() == count, "{query}: {times:?}");
        let is_newest = times.first() == Some(&(base + 271));
        ensure!(is_newest || !query.contains("last"), "{query}: {times:?}");
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_api_registers_a_schema_encodes_by_it_and_deletes_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("console-schemas")?;
    let node = Ottla::start_new(&scratch).await?;
    node.ask("topic create t").await?;
    let api = node.admin_api().header("ottla-command", "1");
    for (schema, status) in [("\"int\"", 200), ("\"string\"", 409), ("{", 400)] {
        api.post("/v1/schema", &json!({"subject": "s", "schema": schema})).await?.json(status)?;
    }
    for (value, status) in [("7", 200), ("text", 400)] {
        let record = json!({"topic": "t", "value": value, "valueSchema": {"subject": "s"}});
        api.post("/v1/records", &record).await?.json(status)?;
    }
    let page = api.get("/v1/records?topic=t&from=start&decode=true").await?.text();
    ensure!(page.contains(r#""subject":"s""#), "{page}");
    for (path, status) in [
        ("/v1/subject?subject=s&permanent=true", 409),
        ("/v1/schema?subject=s&version=2", 404),
        ("/v1/schema?subject=s&version=1", 200),
        ("/v1/subject?subject=s&permanent=true", 200),
    ] {
        api.delete(path).await?.json(status).context(path)?;
    }
    api.get("/v1/subject?subject=s").await?.json(404)?;
    scratch.done();
    Ok(())
}
