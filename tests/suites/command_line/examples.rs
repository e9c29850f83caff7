//! Every example in a help text runs, as typed, and succeeds.
//!
//! The examples come from `--help` of the binary, and each belongs to exactly one [`Stage`]. So a new example runs
//! without a change here, and fails if it needs something that its stage lacks.

use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_tests::process::Process;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, tool};
use serde_json::Value;

use super::machine::Machine;
use super::run;

/// The `ottla.toml` of the examples. An example that waits for a sweep has no time for the default delays.
const SETTINGS: &str = r#"
node.controllers = "1@10.0.0.1:9093"
kafka.listen = "0.0.0.0:9092"
kafka.advertise = "10.0.0.1:9092"
admin.listen = "0.0.0.0:9094"
object_store.url = "s3://records/ottla"
sweep.interval = "1s"
sweep.condemned_delay = "1s"
"#;

const NODE_1: &str =
    "ottla server --config ottla.toml --registry-listen 0.0.0.0:8081 --rest-listen 127.0.0.1:8082";

const BROKER_11: &str = "ottla server --config ottla.toml --roles broker --node-id 11 \
    --kafka-listen 10.0.0.11:19092 --kafka-advertise 10.0.0.11:19092 --rpc-listen 10.0.0.11:9093 \
    --admin-listen 10.0.0.11:19094";

const CONTROLLER_4: &str = "ottla server --config ottla.toml --roles controller --node-id 4 \
    --controllers 1@10.0.0.1:9093,4@10.0.0.4:9093 --data-dir fourth --admin-listen 10.0.0.4:19094";

/// Makes the topic `orders` with twelve records in its first partition, and the group `billing`.
const ORDERS: &str = "ottla topic delete orders --yes
    ottla topic create orders --partitions 3 &&
    seq 12 | sed 's/^/key:/' > orders.txt &&
    ottla topic produce orders --partition 0 --key-separator : < orders.txt &&
    ottla group reset-offsets billing --topic orders --to earliest --create --yes";

/// A Python program that leaves a transaction of `billing-1` open.
const OPEN_TRANSACTION: &str = "from confluent_kafka import Producer
p = Producer({'bootstrap.servers': '10.0.0.1:9092', 'transactional.id': 'billing-1'})
p.init_transactions(); p.begin_transaction(); p.produce('orders', 'open'); p.flush()";

/// Makes the pipeline `billing`, whose first two instances fail. The third runs, and the fourth completes.
const FAILED_INSTANCE: &str = r#"ottla apply -f - <<< '{topics: [{name: receipts, partitions: 1}],
        pipelines: [{name: billing, source: receipts, stages: [{name: price}]}]}' &&
    seq 4 | ottla topic produce receipts &&
    ottla topic consume pipeline.billing.price.tasks --count 4 |
    sed -e '/"instance":"0-2-/d' -e '/"instance":"0-3-/s/.*"task":"\([^"]*\)".*/{"task": "\1"}/' \
        -e 's/.*"task":"\([^"]*\)".*/{"task": "\1", "error": "no price", "retry": false}/' |
    ottla topic produce pipeline.billing.price.results"#;

/// A Python program that makes the source `billing-db`.
const OPEN_SOURCE: &str = "import http.client
rest = http.client.HTTPConnection('127.0.0.1', 8082)
rest.request('POST', '/sources/billing-db/open'); assert rest.getresponse().status == 200";

/// The nouns whose examples need a cluster with security, or with a schema registry.
const SECURED_NOUNS: [&str; 5] = ["user", "acl", "quota", "profile", "schema"];

/// Writes the files that their examples name.
const CREDENTIALS: &str = "for user in admin alice bob; do echo $user-secret > $user.password; done &&
    printf '%s\\n' security.protocol=SASL_PLAINTEXT sasl.username=admin sasl.password=admin-secret \\
    > client.properties";

/// The files that the examples of `ottla schema` name.
const SCHEMA_FILES: [[&str; 2]; 4] = [
    ["order.avsc", r#"{"type": "record", "name": "Order", "fields": []}"#],
    ["money.proto", "syntax = 'proto3'; message Money { int64 cents = 1; }"],
    [
        "invoice.proto",
        "syntax = 'proto3'; import 'money.proto'; message Invoice { Money sum = 1; }",
    ],
    [
        "registry.properties",
        "schema.registry.url=localhost\nbasic.auth.user.info=admin:admin-secret",
    ],
];

const SECURED_SERVER: &str = "OTTLA__KAFKA__SECURITY_PROTOCOL=SASL_PLAINTEXT \
    OTTLA__SECURITY__AUTHORIZATION=true OTTLA__SECURITY__BOOTSTRAP_USER=admin \
    OTTLA__SECURITY__BOOTSTRAP_PASSWORD_FILE=admin.password ottla server --registry-listen 8081";

/// The other cluster of the examples of `ottla link`.
const LINK_SOURCE: &str = "ottla server --data-dir source --kafka-listen 10.0.0.2:9092 \
    --rpc-listen 127.0.0.1:19093 --admin-listen 127.0.0.1:19094";

/// Gives that cluster the topic `orders`.
const SOURCE_ORDERS: &str = "echo security.protocol=PLAINTEXT > client.properties &&
    export OTTLA_ADMIN=127.0.0.1:19094 &&
    ottla topic create orders && seq 12 | ottla topic produce orders";

/// Lets it take the topic `invoices` over from the local one.
const TAKEN_INVOICES: &str =
    "ottla topic create invoices && seq 3 | ottla topic produce invoices &&
    export OTTLA_ADMIN=127.0.0.1:19094 &&
    ottla link create west --source 127.0.0.1:9092 --topic invoices &&
    ottla link status west --wait && ottla link failover west --yes";

/// The words by which an example needs more than a fresh server.
const NEEDS: [&str; 7] = ["orders", "billing", "ottla.toml", "s3://", "10.0.0.", " 11", "$"];

/// The situation in which an example runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// No node runs, and the example starts one.
    Start,
    /// `ottla server` runs with its defaults, and no test has prepared anything.
    Fresh,
    /// A cluster runs with [`SETTINGS`], topics and groups.
    Cluster,
    /// A server runs with SASL and authorization, and variables name its bootstrap user.
    Secured,
    /// `ottla server` runs with its defaults, beside the source of a link.
    Linked,
    /// A database runs; `outbox::examples` runs these.
    Outbox,
    /// Only the bucket of that cluster is left.
    Lost,
}

#[derive(Debug)]
struct Example {
    /// The words of the command whose help has it, without `ottla`.
    page: String,
    line: String,
    stage: Stage,
}

impl Example {
    /// Some lines are repeated: a slow controller refuses a change of members, a slow disk is unhealthy, and the first
    /// archive follows a start by a moment.
    async fn run(&self, machine: &Machine) -> Result<()> {
        match ["$RAFT_ID", "cluster health", "doctor", "backup"]
            .iter()
            .any(|word| self.line.contains(word))
        {
            true => machine.until_success(&self.line).await,
            false => machine.run(&self.line).await.map(drop),
        }
    }
}

/// The examples of all commands, in the order of the help.
async fn examples() -> Result<Vec<Example>> {
    let (mut pages, mut examples) = (vec![String::new()], Vec::new());
    while let Some(page) = pages.pop() {
        let (help, _) = run(&format!("{page} --help"), 0).await?;
        let section = |heading: &'static str| {
            let lines = help.lines().skip_while(move |line| *line != heading).skip(1);
            lines.take_while(|line| !line.is_empty()).map(str::trim)
        };
        let lines: Vec<&str> = section("Examples:").collect();
        ensure!(!lines.is_empty(), "ottla {page} has no example");
        for (at, line) in lines.into_iter().enumerate() {
            let is_plain = !NEEDS.iter().any(|word| line.contains(word));
            let stage = match line {
                _ if line.contains("controller restore") || page == "controller prepare" => {
                    Stage::Lost
                }
                _ if line.contains("ottla server") => Stage::Start,
                _ if SECURED_NOUNS.iter().any(|noun| page.starts_with(noun)) => Stage::Secured,
                _ if page.starts_with("link ") => Stage::Linked,
                _ if page.starts_with("outbox") => Stage::Outbox,
                _ if page.is_empty() || (at == 0 && is_plain) => Stage::Fresh,
                _ => Stage::Cluster,
            };
            let is_first_seen = at == 0 && !page.contains(' ');
            ensure!(is_plain || !is_first_seen, "ottla {page} must begin with a simpler example");
            examples.push(Example { page: page.clone(), line: line.to_owned(), stage });
        }
        let below = section("Commands:").filter_map(|line| line.split(' ').next());
        let below: Vec<&str> = below.filter(|name| *name != "help").collect();
        pages.extend(below.iter().rev().map(|name| format!("{page} {name}").trim().to_owned()));
    }
    ensure!(examples.iter().any(|one| one.page == "cluster upgrade finalize"), "{examples:?}");
    Ok(examples)
}

fn of(examples: &[Example], stage: Stage) -> impl Iterator<Item = &Example> {
    examples.iter().filter(move |example| example.stage == stage)
}

async fn stop(mut server: Process) -> Result<()> {
    server.signal("TERM").await?;
    let status = server.wait(SOON).await?;
    ensure!(status.success(), "SIGTERM ended the server with {status}");
    Ok(())
}

fn write_settings(machine: &Machine) -> Result<()> {
    Ok(fs::write(machine.directory.join("ottla.toml"), SETTINGS)?)
}

#[tokio::test]
async fn the_examples_start_a_server_work_on_a_fresh_one_and_restore_it() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("examples-fresh")?;
    let Some(mut machine) = Machine::start(&scratch).await? else { return Ok(()) };
    let examples = examples().await?;
    ensure!(examples[0].stage == Stage::Start, "the first example needs a server");
    for (at, example) in of(&examples, Stage::Start).enumerate() {
        let name = format!("start-{at}");
        machine.enter_new_directory(&name)?;
        write_settings(&machine)?;
        let server = machine.serve(&name, &example.line).await?;
        for example in of(&examples, Stage::Fresh).filter(|_| at == 0) {
            example.run(&machine).await?;
        }
        stop(server).await?;
    }

    run_secured(&mut machine, &examples).await?;

    machine.enter_new_directory("lost")?;
    write_settings(&machine)?;
    machine.variables.push(("TIME", "0s".to_owned()));
    for (at, example) in of(&examples, Stage::Lost).enumerate() {
        match example.line.contains("ottla server") {
            true => stop(machine.serve(&format!("restored-{at}"), &example.line).await?).await?,
            false => drop(machine.run(&example.line).await?),
        }
    }
    drop(machine);
    scratch.done();
    Ok(())
}

async fn run_secured(machine: &mut Machine, examples: &[Example]) -> Result<()> {
    machine.enter_new_directory("secured")?;
    machine.run(CREDENTIALS).await?;
    for [name, text] in SCHEMA_FILES {
        fs::write(machine.directory.join(name), text)?;
    }
    let server = machine.serve("secured", SECURED_SERVER).await?;
    let anonymous = machine.variables.clone();
    let login = [("OTTLA_USER", "admin"), ("OTTLA_PASSWORD", "admin-secret")];
    machine.variables.extend(login.map(|(name, value)| (name, value.to_owned())));
    for example in of(examples, Stage::Secured) {
        example.run(machine).await?;
    }
    machine.variables = anonymous;
    stop(server).await
}

#[tokio::test]
async fn the_examples_of_links_work_beside_a_source() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("examples-links")?;
    let Some(mut machine) = Machine::start(&scratch).await? else { return Ok(()) };
    let examples = examples().await?;
    machine.enter_new_directory("links")?;
    let servers = tokio::try_join!(
        machine.serve("local", "ottla server"),
        machine.serve("source", LINK_SOURCE)
    )?;
    machine.run(SOURCE_ORDERS).await?;
    let examples: Vec<&Example> = of(&examples, Stage::Linked).collect();
    for page in examples.chunk_by(|one, next| one.page == next.page) {
        if page[0].page == "link reverse" {
            machine.run(TAKEN_INVOICES).await?;
        }
        for example in page {
            example.run(&machine).await?;
        }
    }
    ensure!(items(&machine, "ottla link list -o json").await?[0]["mirrored_topics"] == 1);
    drop((servers, machine));
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn the_other_examples_work_on_a_cluster() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw", "python");
    let scratch = Scratch::new("examples-cluster")?;
    let Some(mut machine) = Machine::start(&scratch).await? else { return Ok(()) };
    let examples = examples().await?;
    let mut examples: Vec<&Example> = of(&examples, Stage::Cluster).collect();
    // A removed controller cannot lead, and the others should not wait for its elections.
    examples.sort_by_key(|one| (one.page.starts_with("quorum"), one.page == "quorum remove"));
    machine.enter_new_directory("cluster")?;
    write_settings(&machine)?;
    let mut nodes = vec![machine.serve("node-1", NODE_1).await?];
    let mut noun = "";
    for page in examples.chunk_by(|one, next| one.page == next.page) {
        write_settings(&machine)?;
        let before = std::mem::replace(&mut noun, page[0].page.split(' ').next().unwrap_or(""));
        if noun != before {
            nodes.extend(prepare(&mut machine, noun).await?);
        }
        let needs_orders = page
            .iter()
            .any(|example| example.line.contains("orders") || example.line.contains("billing"));
        if needs_orders && !["pipeline", "source"].contains(&noun) {
            machine.run(ORDERS).await?;
        }
        if noun == "table" && page[0].line.contains("orders") {
            machine.run("ottla topic alter orders --set ottla.iceberg.mode=key_value").await?;
        }
        if page[0].page == "quorum remove" {
            let first = raft_id(&machine, 1).await?;
            machine.until_success(&format!("ottla quorum transfer-leader {first}")).await?;
        }
        for example in page {
            example.run(&machine).await?;
        }
    }
    drop((nodes, machine));
    scratch.done();
    Ok(())
}

/// Provides what the examples of a noun speak of. Returns the node that it has started.
async fn prepare(machine: &mut Machine, noun: &str) -> Result<Option<Process>> {
    match noun {
        "node" => return machine.serve("broker-11", BROKER_11).await.map(Some),
        "quorum" => {
            let controller = machine.serve("controller-4", CONTROLLER_4).await?;
            machine.run("ottla quorum add-learner 4@10.0.0.4:9093").await?;
            machine.variables.push(("RAFT_ID", raft_id(machine, 4).await?));
            return Ok(Some(controller));
        }
        "topic" => {
            let schema =
                r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}"#;
            fs::write(machine.directory.join("order.avsc"), schema)?;
            machine.run("ottla schema register orders-value --file order.avsc").await?;
        }
        "txn" => {
            machine.run(ORDERS).await?;
            machine
                .run(&format!("{} -c \"{OPEN_TRANSACTION}\"", tool("python/bin/python")?.display()))
                .await?;
        }
        "pipeline" => {
            machine.run(FAILED_INSTANCE).await?;
            machine
                .until_success("ottla pipeline describe billing | grep '2 failed, 1 completed'")
                .await?;
        }
        "source" => {
            let python = tool("python/bin/python")?;
            machine.run(&format!("{} -c \"{OPEN_SOURCE}\"", python.display())).await?;
        }
        "object" => {
            machine.run(ORDERS).await?;
            // This record is too long for the inline route.
            machine.run("seq -s , 15000 | ottla topic produce orders").await?;
            let objects = items(machine, "ottla object ls -o json").await?;
            let name =
                objects.last().and_then(|one| one["object"].as_str()).context("no object")?;
            machine.variables.push(("OBJECT", name.to_owned()));
            machine.run(r#"cp "$(find ~/s3/records -name "$OBJECT")" downloaded-object"#).await?;
        }
        _ => {}
    }
    Ok(None)
}

async fn items(machine: &Machine, line: &str) -> Result<Vec<Value>> {
    let output: Value = serde_json::from_str(&machine.run(line).await?)?;
    output["items"].as_array().cloned().context("no items")
}

async fn raft_id(machine: &Machine, node: i32) -> Result<String> {
    let members = items(machine, "ottla quorum status -o json").await?;
    let member = members.iter().find(|member| member["node"] == node);
    Ok(member.and_then(|one| one["raft_id"].as_str()).context("no such controller")?.to_owned())
}
