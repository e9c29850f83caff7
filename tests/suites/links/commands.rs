//! `ottla link` and `ottla apply` between two Ottla clusters: files, secrets, rights and bad input.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::security::{ADMIN, PASSWORD, SecurityFiles};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, ports, process, topic};
use tokio::process::Command;

use super::{link, two_clusters, until_copied};

/// The password of the link at its source.
const SOURCE_PASSWORD: &str = "hush-at-the-source";

const LINK_SECRET: &str = "hush-in-the-settings";

/// Runs a command at a node. It must end with this code, print this text, and print no secret. Returns its output.
async fn typed(node: &Ottla, line: &str, input: &str, code: i32, text: &str) -> Result<String> {
    let mut command = Command::new(binary()?);
    let admin = format!("127.0.0.1:{}", node.admin_port());
    command.env_clear().args(line.split(' ')).args(["--admin", &admin]);
    let ended = process::output(command, input.as_bytes(), SOON).await?;
    let output = String::from_utf8(ended.stdout)?;
    let all = format!("{output}{}", String::from_utf8(ended.stderr)?);
    let is_right = ended.status.code() == Some(code) && all.contains(text);
    ensure!(is_right && !all.contains("hush"), "{line}: {}, for {text:?}:\n{all}", ended.status);
    Ok(output)
}

async fn ends(node: &Ottla, line: &str, code: i32, text: &str) -> Result<String> {
    typed(node, line, "", code, text).await
}

/// Fails if a file at or below this path has a secret. Returns the number of files.
fn check_files(path: &Path) -> Result<usize> {
    if path.is_dir() {
        return fs::read_dir(path)?.map(|entry| check_files(&entry?.path())).sum();
    }
    let text = String::from_utf8_lossy(&fs::read(path)?).into_owned();
    ensure!(!text.contains("hush-"), "{} has a secret", path.display());
    Ok(1)
}

#[tokio::test]
async fn an_export_has_a_link_without_mirrors() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("link-export")?;
    let (east, west) = two_clusters(&scratch).await?;
    ensure!(!west.ask("export").await?.contains("links"));
    west.ask(&format!("link create east --source {}", east.bootstrap())).await?;
    ends(&west, "export", 0, "links:\n- name: east").await?;
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn apply_creates_a_link_once_and_leaves_its_topics_to_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("link-apply")?;
    let (east, west) = two_clusters(&scratch).await?;
    east.ask("topic create orders --partitions 3").await?;
    east.ask("topic create payments").await?;
    typed(&east, "topic produce orders", "a\nb\nc\n", 0, "").await?;
    let state = format!(
        "links: [{{name: east, source: '{}', rate: 1MiB}}]\n\
         topics: [{{name: own}}, {{name: orders, configs: {{retention.ms: 30d}}}}]",
        east.bootstrap()
    );
    let apply = "apply -f -";
    let prune = "apply -f - --prune --yes";
    typed(&west, "apply -f - --dry-run", &state, 0, "2 changes planned").await?;
    ensure!(link(&west, "list").await?["links"] == serde_json::json!([]));
    typed(&west, apply, &state, 0, "2 changes applied").await?;
    typed(&west, apply, &state, 0, "up to date").await?;
    ends(&west, "link status east --wait", 0, "lag: 0 records").await?;
    ends(&west, "link verify east", 0, "3 records equal, 0 different").await?;
    typed(&west, prune, &state, 0, "up to date").await?;
    typed(&west, prune, "topics: [{name: own}]", 0, "up to date").await?;
    let exported = ends(&west, "export", 0, "rate: 1MiB").await?;
    typed(&west, prune, &exported, 0, "up to date").await?;

    let state = state.replace("1MiB", "2MiB");
    typed(&west, apply, &state, 0, "update  link  east").await?;
    ensure!(until_copied(&west, "east").await?["settings"]["rate"] == 2 << 20);
    ends(&west, "link promote east --yes", 0, "Writable now:\n  orders\n  payments").await?;
    // The entry of `orders` applies now, and `payments` stays.
    let applied = typed(&west, prune, &state, 0, "retention.ms: ").await?;
    ensure!(!applied.contains("payments") && !applied.contains("link"), "{applied}");
    typed(&west, prune, "links: []", 0, "delete  link  east").await?;
    ends(&west, "link status east", 4, "no link has the name east").await?;
    ends(&west, "topic describe payments", 0, "").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_password_of_a_source_is_in_no_output_file_or_object() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("link-secrets")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut east = files.secure(Ottla::new(&scratch, "east")?);
    let mut west = files
        .secure(Ottla::new(&scratch, "west")?)
        .env("OTTLA__SECURITY__LINK_SECRET", LINK_SECRET);
    tokio::try_join!(east.start(), west.start())?;
    let login = |user| {
        let ca = files.path("ca.crt");
        let password = files.path("password");
        format!("--tls-ca {ca} --user {user} --password-file {password}")
    };
    let admin = login(ADMIN);
    let alice = login("alice");
    files.replace("reader", SOURCE_PASSWORD)?;
    files
        .ask(&east, &format!("user create reader --new-password-file {}", files.path("reader")))
        .await?;
    files.allow(&east, "reader", "orders").await?;
    files.ask(&east, "topic create orders").await?;
    typed(&east, &format!("topic produce orders {admin}"), "a\nb\n", 0, "").await?;
    files.create_user(&west, "alice").await?;
    files
        .ask(&west, "acl create --allow-principal User:alice --operation describe --cluster")
        .await?;
    let properties = |user: &str, password: &str| {
        let ca = files.path("ca.crt");
        let text = format!(
            "security.protocol=SASL_SSL\nssl.ca.location={ca}\nsasl.username={user}\nsasl.password={password}"
        );
        files.replace("source.properties", &text)
    };
    let source = format!(
        "--source {} --source-config {}",
        east.bootstrap(),
        files.path("source.properties")
    );

    properties("reader", "hush-but-wrong")?;
    ends(&west, &format!("link create east {source} {admin}"), 1, "source: ").await?;
    properties("reader", SOURCE_PASSWORD)?;
    ends(&east, &format!("link create east {source} {admin}"), 2, "set security.link_secret")
        .await?;
    ends(&west, &format!("link create east {source} {admin}"), 0, "link east is created").await?;
    ends(&west, &format!("link status east --wait {alice}"), 0, "mirroring").await?;
    ends(&west, &format!("link list -o json {alice}"), 0, "\"kind\": \"Link\"").await?;
    ends(&west, &format!("link verify east {admin}"), 0, "2 records equal").await?;
    let create = format!("create other {source}");
    let plan = format!("plan {source}");
    files.ask(&east, "topic create hidden").await?;
    ends(&west, &format!("link {plan} {admin}"), 0, "the link lacks DESCRIBE").await?;
    let switches = ["promote east --yes", "failover east --yes", "delete east --yes"];
    for line in [&create, &plan, "pause east", "resume east", "verify east"].iter().chain(&switches)
    {
        ends(&west, &format!("link {line} {alice}"), 5, "User:alice lacks ALTER").await?;
    }

    let exported = ends(&west, &format!("export {admin}"), 0, "links:\n- name: east").await?;
    typed(&west, &format!("apply -f - {admin}"), &exported, 0, "up to date").await?;
    let state = format!(
        "links: [{{name: east, source: '{}', sourceConfigFile: source.properties}}]",
        east.bootstrap()
    );
    files.replace("state.yaml", &state)?;
    let apply = format!("apply -f {} {admin}", files.path("state.yaml"));
    ends(&west, &apply, 0, "up to date").await?;
    properties(ADMIN, PASSWORD)?;
    ends(&west, &format!("{apply} --dry-run"), 0, "update  link  east").await?;

    check_traces(&mut west, &files, &admin).await?;
    scratch.done();
    Ok(())
}

/// Fails if the debug bundle, the log or the data of a node has a secret. It stops the node.
async fn check_traces(node: &mut Ottla, files: &SecurityFiles, admin: &str) -> Result<()> {
    let bundle = files.path("bundle.tar.gz");
    ends(node, &format!("debug bundle --file {bundle} {admin}"), 0, "").await?;
    let mut unpack = Command::new("tar");
    unpack.args(["-xzOf", &bundle]);
    let bundle = process::run(unpack, SOON).await?;
    ensure!(bundle.contains("link_secret") && !bundle.contains("hush-"), "{bundle}");
    node.stop().await?;
    ensure!(node.output().contains("CreateLink") && !node.output().contains("hush-"));
    // The default bucket is a folder of the data directory.
    ensure!(check_files(node.data())? > 0);
    Ok(())
}

#[tokio::test]
async fn bad_input_changes_nothing_and_names_the_mistake() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("link-input")?;
    let (east, west) = two_clusters(&scratch).await?;
    east.ask("topic create orders").await?;
    let create = format!("link create east --source {}", east.bootstrap());
    for (flags, code, text) in [
        ("--topic (", 2, "a pattern is a regular expression"),
        ("--prefix a/b", 2, "a prefix has only"),
        ("--rate 1", 2, "a rate is at least"),
        ("--rate fast", 2, "--rate"),
        ("--source-option hush", 2, "takes KEY=VALUE"),
        ("--source-option pasword=hush", 2, "pasword is not supported"),
        ("--source-config missing.properties", 1, "missing.properties"),
        ("--schema-registry http://a:hush@127.0.0.1:1", 2, "stored in the clear"),
    ] {
        ends(&west, &format!("{create} {flags}"), code, text).await?;
    }
    ends(&west, &create.replace("east", "a/b"), 2, "the name of a link").await?;
    ends(&east, &create, 2, "the source is this cluster").await?;
    let closed = format!("link create east --source 127.0.0.1:{}", ports::free()?);
    ends(&west, &closed, 1, "source: ").await?;
    for line in ["status a/b", "pause east", "verify east", "failover east -y", "delete east -y"] {
        ends(&west, &format!("link {line}"), 4, "no link has the name").await?;
    }
    ensure!(link(&west, "list").await?["links"] == serde_json::json!([]));

    ends(&west, &format!("{create} --topic orders --topic none"), 0, "no topic matches").await?;
    ends(&west, &create, 1, "pass --replace").await?;
    until_copied(&west, "east").await?;
    ends(&west, "link promote east --topic none --yes", 4, "has no topic none").await?;
    ends(&west, "link failover east", 1, "not confirmed").await?;
    ends(&west, "link failover east --dry-run", 0, "1 mirror concerned").await?;
    ends(&west, "link pause east", 0, "done").await?;
    ends(&west, "link status east --wait", 10, "link east is paused").await?;
    east.ask("topic create none").await?;
    ends(&west, "link verify east", 10, "topic none: the link has not created it").await?;
    typed(&west, "link delete east", "east\n", 0, "of that name:\n  orders").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_name_that_an_alias_has_is_left_out_and_stops_no_promotion() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-aliases")?;
    let (east, west) = two_clusters(&scratch).await?;
    topic::create(&east.bootstrap(), "orders", 1).await?;
    topic::create(&east.bootstrap(), "sales", 1).await?;
    topic::create(&west.bootstrap(), "own", 1).await?;
    west.ask("alias create sales own").await?;
    let plan = link(&west, &format!("plan --source {}", east.bootstrap())).await?.to_string();
    ensure!(plan.contains("an alias has the name sales") && plan.contains("cuts"), "{plan}");
    let prefixed = link(&west, &format!("plan --source {} --prefix e.", east.bootstrap())).await?;
    ensure!(prefixed["not_copied"].to_string().contains("pipelines"), "{prefixed}");
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    let promoted = link(&west, "promote east --yes").await?;
    ensure!(promoted["may_be_missing"].to_string().contains("topic sales"), "{promoted}");
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn apply_gives_no_schema_an_id_that_a_new_link_is_about_to_copy() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("link-apply-schemas")?;
    let mut east = Ottla::new(&scratch, "east")?.with_http()?;
    let mut west = Ottla::new(&scratch, "west")?.with_http()?;
    tokio::try_join!(east.start(), west.start())?;
    let links = format!(
        "links: [{{name: east, source: '{}', schemaRegistry: '{}'}}]",
        east.bootstrap(),
        east.registry().url()
    );
    let both = format!("{links}\nschemas: [{{subject: own, schema: '\"long\"'}}]");
    let apply = format!("apply -f - --schema-registry {}", west.registry().url());
    typed(&west, &apply, &both, 1, "link east copies schemas with their ids").await?;
    typed(&west, &apply, &links, 0, "1 change applied").await?;
    typed(&west, &apply, &both, 0, "1 change applied").await?;
    drop((east, west));
    scratch.done();
    Ok(())
}
