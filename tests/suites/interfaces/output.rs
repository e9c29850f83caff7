//! The JSON that commands print, from runs of the scripts in `scripts/`.
//!
//! Each test starts the servers of a script. `scripts/prelude.sh` says how a script records the output of a command.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use ottla::{ProducerOptions, Record, SourceRecord, Start};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::postgres::Postgres;
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, ports, process, root};
use serde_json::{Deserializer, Value, json};
use tokio::process::Command;

use super::listing::Listing;
use super::{check, releases};

const SCRIPTS: &str = "tests/suites/interfaces/scripts";

/// The bound for a whole script, which runs up to a hundred commands.
const SCRIPT_WITHIN: Duration = Duration::from_secs(5 * 60);

/// Begins each recorded command in the output of a script. JSON cannot contain it.
const RECORD_SEPARATOR: char = '\u{1e}';

const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";

/// The bootstrap user of [`secured_node`].
const USER: &str = "admin";
const PASSWORD: &str = "admin-secret";

/// The folder and the variables in which scripts run.
struct Shell {
    directory: PathBuf,
    variables: Vec<(&'static str, String)>,
}

impl Shell {
    /// Its commands go to `server`.
    fn new(scratch: &Scratch, server: &Ottla) -> Result<Self> {
        let directory = scratch.path().join("home");
        fs::create_dir_all(directory.join("bin"))?;
        symlink(binary()?.canonicalize()?, directory.join("bin/ottla"))?;
        let variables = vec![
            ("PATH", format!("{}/bin:{}", directory.display(), env::var("PATH")?)),
            ("HOME", directory.display().to_string()),
            ("OTTLA_BOOTSTRAP", server.bootstrap()),
            ("OTTLA_ADMIN", admin_address(server)),
        ];
        Ok(Self { directory, variables })
    }

    fn with(mut self, name: &'static str, value: String) -> Self {
        self.variables.push((name, value));
        self
    }

    fn with_login(self) -> Self {
        self.with("OTTLA_USER", USER.to_owned()).with("OTTLA_PASSWORD", PASSWORD.to_owned())
    }

    /// Adds the other cluster of a link.
    fn with_source(self, source: &Ottla) -> Self {
        self.with("SOURCE", source.bootstrap()).with("SOURCE_ADMIN", admin_address(source))
    }

    /// Runs a script, and compares the keys that it records with those of the releases.
    async fn check(&self, script: &str) -> Result<()> {
        let mut bash = Command::new("bash");
        bash.arg(root().join(SCRIPTS).join(format!("{script}.sh"))).current_dir(&self.directory);
        bash.env_clear().envs(self.variables.iter().cloned());
        let ended = process::output(bash, b"", SCRIPT_WITHIN).await?;
        let errors = String::from_utf8_lossy(&ended.stderr);
        ensure!(ended.status.success(), "{script}.sh: {}\n{errors}", ended.status);
        recorded_keys(&String::from_utf8(ended.stdout)?)?.check(&format!("output/{script}.txt"))
    }
}

fn admin_address(server: &Ottla) -> String {
    format!("127.0.0.1:{}", server.admin_port())
}

/// The keys that each recorded command has printed.
fn recorded_keys(printed: &str) -> Result<Listing> {
    let mut listing = Listing::default();
    for record in printed.split(RECORD_SEPARATOR).skip(1) {
        let (command, output) = record.split_once('\n').context("no output")?;
        ensure!(!output.trim().is_empty(), "{command} has printed nothing");
        // `ottla topic consume` prints a document for each record.
        for document in Deserializer::from_str(output).into_iter() {
            listing.add_json(
                command,
                "",
                &document.with_context(|| format!("{command}: {output}"))?,
            );
        }
    }
    Ok(listing)
}

/// The changes of a plan, each with the types of its keys. The wording of a detail may change.
fn planned_changes(plan: &str) -> Result<Listing> {
    let plan: Value = serde_json::from_str(plan)?;
    let mut listing = Listing::default();
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for change in plan["items"].as_array().context("no items")? {
        let words = ["action", "kind", "namespace", "name"].map(|key| change[key].as_str());
        let name = words.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let count = counts.entry(name.clone()).or_default();
        *count += 1;
        listing.add_json(&format!("{name} (change {count})"), "", change);
    }
    Ok(listing)
}

fn plan_breaks(released: &str, present: &str) -> Result<Vec<String>> {
    Ok(planned_changes(released)?.missing_in(&planned_changes(present)?))
}

fn node_with_registry(scratch: &Scratch, name: &str) -> Result<Ottla> {
    let address = format!("127.0.0.1:{}", ports::free()?);
    Ok(Ottla::new(scratch, name)?.flag("--registry-listen", &address))
}

/// A node with a registry, logins and ACLs.
fn secured_node(scratch: &Scratch) -> Result<Ottla> {
    Ok(node_with_registry(scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", USER)
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", PASSWORD))
}

#[tokio::test]
async fn commands_about_records_keep_their_keys() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("interfaces-records")?;
    let mut server = node_with_registry(&scratch, "ottla")?;
    server.start().await?;

    // No command makes a member of a group, an open transaction or a source.
    let client = ottla::connect(&server.bootstrap()).await?;
    client.create_topic("payments", 1, &[]).await?;
    let mut source = client.open_source("shop-db").await?;
    source.set_note("a note")?;
    source.append(&[SourceRecord::new(1, "payments", Record::new("first"))]).await?;
    let mut member = client.consumer("billing", &["payments"], Start::Earliest).await?;
    let wait = Wait::new("the first record", SOON);
    while member.poll(Duration::from_millis(100)).await?.is_empty() {
        wait.pause().await?;
    }
    member.commit().await?;
    client.producer().await?.send("payments", [Record::new("unread")]).await?;
    let options = ProducerOptions::transactional("billing-1").transaction_timeout(SCRIPT_WITHIN);
    let mut producer = client.producer_with(options).await?;
    producer.send("payments", [Record::new("open")]).await?;
    producer.send_offsets(&mut member).await?;

    Shell::new(&scratch, &server)?.check("records").await?;
    drop(server);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn commands_about_resources_keep_their_keys() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("interfaces-resources")?;
    let registry = format!("127.0.0.1:{}", ports::free()?);
    let mut server = secured_node(&scratch)?;
    let mut source = Ottla::new(&scratch, "source")?.flag("--registry-listen", &registry);
    tokio::try_join!(server.start(), source.start())?;
    let shell = Shell::new(&scratch, &server)?.with_login().with_source(&source);
    shell.with("SOURCE_REGISTRY", format!("http://{registry}")).check("resources").await?;
    drop((server, source));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn apply_keeps_its_keys_and_its_plans() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("interfaces-apply")?;
    let mut server = secured_node(&scratch)?;
    let mut source = Ottla::new(&scratch, "source")?;
    tokio::try_join!(server.start(), source.start())?;
    let shell = Shell::new(&scratch, &server)?.with_login().with_source(&source);
    shell.check("apply").await?;
    for plan in ["first-plan.json", "second-plan.json"] {
        let present = fs::read_to_string(shell.directory.join(plan))?;
        check(&format!("apply/{plan}"), &present, plan_breaks)?;
    }
    drop((server, source));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn commands_about_links_keep_their_keys() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("interfaces-links")?;
    let mut server = Ottla::new(&scratch, "ottla")?;
    let mut source = Ottla::new(&scratch, "source")?;
    tokio::try_join!(server.start(), source.start())?;
    Shell::new(&scratch, &server)?.with_source(&source).check("links").await?;
    drop((server, source));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn commands_about_the_cluster_keep_their_keys() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("interfaces-cluster")?;
    let server = Ottla::new(&scratch, "ottla")?;
    let first = format!("1@{}", server.rpc_address());
    let store = format!("file://{}/objects", scratch.path().display());
    let mut server = server
        .flag("--controllers", &first)
        .flag("--object-store", &store)
        .flag("--zone", "a")
        .env("OTTLA__MONITORING__INTERVAL", "1s");
    // The cluster begins at an old feature level, so that an upgrade has something to plan.
    server.set_env(LEVEL_MAX, "8");
    server.start().await?;
    server.stop().await?;
    server.remove_env(LEVEL_MAX);
    server.start().await?;
    let learner = Ottla::new(&scratch, "learner")?;
    let second = format!("2@{}", learner.rpc_address());
    let mut learner = learner
        .flag("--roles", "controller")
        .flag("--node-id", "2")
        .flag("--controllers", &format!("{first},{second}"))
        .flag("--object-store", &store);
    let shell = Shell::new(&scratch, &server)?.with("STORE", store).with("LEARNER", second);
    shell.check("cluster").await?;
    learner.spawn()?;
    shell.check("quorum").await?;
    drop((server, learner));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn commands_about_storage_keep_their_keys() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("interfaces-storage")?;
    let store = format!("file://{}/objects", scratch.path().display());
    let mut server = Ottla::new(&scratch, "ottla")?
        .objects_only("the commands list objects")
        .flag("--object-store", &store)
        .env("OTTLA__MERGE__AGE", "1d")
        .env("OTTLA__PRODUCE__LINGER", "10ms")
        .env("OTTLA__SWEEP__INTERVAL", "1s")
        .env("OTTLA__SWEEP__CONDEMNED_DELAY", "1s");
    server.start().await?;
    let shell = Shell::new(&scratch, &server)?.with("STORE", store);
    shell.check("storage").await?;
    server.stop().await?;
    shell.check("restore").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn commands_about_an_outbox_keep_their_keys() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let scratch = Scratch::new("interfaces-outbox")?;
    let (server, database) =
        tokio::try_join!(Ottla::start_new(&scratch), Postgres::start(&scratch))?;
    database.sql(OUTBOX_TABLE).await?;
    let mut relay = OutboxRelay::new(&scratch, &database.url(), &server.bootstrap(), &[]);
    relay.start().await?;
    Shell::new(&scratch, &server)?.with("DATABASE_URL", database.url()).check("outbox").await?;
    drop((relay, server, database));
    scratch.done();
    Ok(())
}

/// A new command needs no script until its release is saved.
#[test]
fn each_release_has_the_keys_of_all_its_commands() -> Result<()> {
    for release in releases()? {
        let mut recorded = String::new();
        for entry in fs::read_dir(release.join("output"))? {
            recorded.push_str(&fs::read_to_string(entry?.path())?);
        }
        let flags = Listing::parse(&fs::read_to_string(release.join("flags.txt"))?)?;
        let manual = fs::read_to_string(release.join("commands.txt"))?;
        let mut lacking = Vec::new();
        for (command, flags) in flags.groups().flat_map(|(_, commands)| commands) {
            let is_alias = !manual.lines().any(|line| line == command);
            for (flag, typed) in [("--output", " -o json"), ("--json", " --json")] {
                let is_run =
                    |line: &str| line.starts_with(&format!("{command} ")) && line.contains(typed);
                if flags.contains(flag) && !is_alias && !recorded.lines().any(is_run) {
                    lacking.push(format!("{command}{typed}"));
                }
            }
        }
        ensure!(lacking.is_empty(), "{} has no output of {lacking:#?}", release.display());
    }
    Ok(())
}

#[test]
fn a_key_that_a_command_has_lost_is_named() -> Result<()> {
    let printed = "\u{1e}ottla a\n{\"key\": 1}\n{\"value\": 2}\n\u{1e}ottla b\n{\"value\": 3}\n";
    let present = recorded_keys(&printed.replace("\"value\": 2", ""))?;
    assert_eq!(recorded_keys(printed)?.missing_in(&present), ["ottla a: value is missing"]);
    Ok(())
}

#[test]
fn a_change_that_a_plan_has_lost_is_named() -> Result<()> {
    let topic = json!({"action": "create", "kind": "topic", "name": "carts", "namespace": "shop"});
    let user = json!({"action": "create", "kind": "user", "name": "alice"});
    let both = json!({"items": [topic, user]}).to_string();
    let one = json!({"items": [user]}).to_string();
    assert_eq!(plan_breaks(&both, &one)?, ["create topic shop carts (change 1) is missing"]);
    assert_eq!(plan_breaks(&one, &both)?, [""; 0]);
    Ok(())
}
