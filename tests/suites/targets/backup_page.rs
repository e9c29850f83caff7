//! The commands of `docs/operations/backup.md`, read from the page and run by a shell.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ottla_env::{Clock, delay};
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::binary;
use ottla_tests::process::{self, Process};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, http, ports, root};
use tokio::process::Command;

use super::{RUN_WITHIN, Shell};

const ORDERS: &str = "apples\npears\n";
/// Longer than a step of the clock by which a store dates its objects.
const STORE_CLOCK_STEP: Duration = Duration::from_millis(1_100);

/// The shell blocks of the page, with the page's places replaced.
fn blocks(places: &[(&str, String)]) -> Result<Vec<String>> {
    let page = std::fs::read_to_string(root().join("docs/operations/backup.md"))?;
    let page = places.iter().fold(page, |page, (written, place)| page.replace(written, place));
    let blocks = page.split("```sh").skip(1).filter_map(|rest| rest.split("```").next());
    let blocks: Vec<String> = blocks.map(|block| block.trim().to_owned()).collect();
    ensure!(!blocks.concat().contains("s3://"), "a bucket without a replacement: {blocks:?}");
    Ok(blocks)
}

/// A shell that stops at the first error, and has the binary under test as `ottla`.
fn bash(directory: &Path, script: &str) -> Command {
    let mut bash = Command::new("bash");
    bash.args(["-e", "-o", "pipefail", "-c", &format!("PATH=$PWD/bin\n{script}")]);
    bash.current_dir(directory);
    bash
}

/// Starts the page's server, and waits until it has the topic.
async fn serve(directory: &Path, block: &str, (kafka, admin): (u16, u16)) -> Result<Process> {
    let log = directory.join("restored.log");
    let mut server = Process::start("ottla", bash(directory, &format!("exec {block}")), &log)?;
    let wait = Wait::new("the restored node", SOON);
    while !matches!(http::get(admin, "/readyz").await, Ok((200, _))) {
        server.check_running()?;
        wait.pause().await?;
    }
    let consume = format!("topic consume orders --exit --bootstrap 127.0.0.1:{kafka}");
    ensure!(Shell::new(directory).ask(&consume).await? == ORDERS, "the copy has other records");
    Ok(server)
}

/// A cluster whose first controller does not lead. `old.toml` has its broker's settings.
async fn old_cluster(scratch: &Scratch, route: Route) -> Result<Cluster> {
    let mut cluster = Cluster::new(scratch, 3, &["a"], None)?.on_route(route);
    cluster.start().await?;
    cluster.lead_with(2).await?;
    let listed = (1..).zip(&cluster.controllers);
    let listed: Vec<String> =
        listed.map(|(id, node)| format!("{id}@{}", node.rpc_address())).collect();
    let (listed, broker, here) = (listed.join(","), &cluster.brokers[0], scratch.path().display());
    let (kafka, rpc, admin) = (broker.bootstrap(), broker.rpc_address(), broker.admin_port());
    let settings = format!(
        "node = {{ roles = 'broker,compactor', id = 11, controllers = '{listed}' }}\n\
         kafka = {{ listen = '{kafka}', advertise = '{kafka}' }}\n\
         rpc = {{ listen = '{rpc}', advertise = '{rpc}' }}\n\
         admin = {{ listen = '127.0.0.1:{admin}' }}\n\
         object_store = {{ url = 'file://{here}/objects' }}\n"
    );
    std::fs::write(scratch.path().join("old.toml"), settings)?;
    Ok(cluster)
}

/// Waits until the state in the archive has the topic's object, and returns a time of that state.
async fn until_archived(shell: Shell<'_>) -> Result<String> {
    let wait = Wait::new("the records in the archive", SOON);
    loop {
        let now = ottla::utc(Clock::system().now());
        delay(STORE_CLOCK_STEP).await;
        let preview = format!(
            "controller restore --from file://{}/objects --at {now} --data-dir unused --dry-run",
            shell.directory.display()
        );
        let found = process::output(shell.command(&preview)?, &[], RUN_WITHIN).await?.stdout;
        let found = String::from_utf8(found)?;
        if found.lines().any(|line| line.starts_with("objects ") && !line.ends_with(" 0")) {
            return Ok(now);
        }
        wait.pause().await.context(found)?;
    }
}

async fn the_steps_of_the_page_bring_a_deleted_topic_back(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("targets-backup-page")?;
    let (here, shell) = (scratch.path(), Shell::new(scratch.path()));
    std::fs::create_dir(here.join("bin"))?;
    std::os::unix::fs::symlink(binary()?.canonicalize()?, here.join("bin/ottla"))?;
    let cluster = old_cluster(&scratch, route).await?;
    shell.change("topic create orders --config old.toml").await?;
    shell.run("topic produce orders --config old.toml", ORDERS, 0).await?;
    let before = until_archived(shell).await?;
    shell.change("topic delete orders --yes --config old.toml").await?;

    let (kafka, rpc, admin) = (ports::free()?, ports::free()?, ports::free()?);
    let steps = |copy: &str, time: String| {
        let folder = |name: &str| format!("file://{}/{name}", here.display());
        blocks(&[
            ("s3://records/ottla", folder("objects")),
            ("s3://records/copy", folder(&format!("{copy}-objects"))),
            ("s3://backups/ottla", folder("backups")),
            ("/var/lib/copy", copy.to_owned()),
            ("TIME", time),
            (":19092", format!(":{kafka}")),
            (":19093", format!(":{rpc}")),
            (":19094", format!(":{admin}")),
        ])
    };
    let run = async |block: &str| process::run(bash(here, block), RUN_WITHIN).await;
    let first = steps("first", before)?;
    let [pause, preview, restore, server, copy_back, resume, backup, _] = &first[..] else {
        bail!("the page has other steps: {first:?}");
    };
    run(pause).await?;
    ensure!(shell.is_paused("sweep", "--config old.toml").await?);
    run(preview).await?;
    ensure!(!here.join("first").exists(), "the preview has written files");
    run(restore).await?;
    let mut restored = serve(here, server, (kafka, admin)).await?;
    run(copy_back).await?;
    ensure!(shell.ask("topic consume orders --exit --config old.toml").await? == ORDERS);
    restored.kill().await?;
    run(resume).await?;
    ensure!(!shell.is_paused("sweep", "--config old.toml").await?);

    until_archived(shell).await?;
    run(backup).await?;
    delay(STORE_CLOCK_STEP).await;
    let second = steps("second", ottla::utc(Clock::system().now()))?;
    run(&second[7]).await?;
    drop((serve(here, &second[3], (kafka, admin)).await?, cluster));
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(the_steps_of_the_page_bring_a_deleted_topic_back);
