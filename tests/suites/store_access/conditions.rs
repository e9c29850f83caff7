//! Real nodes on a store that ignores conditions, is full, or refuses requests.

use anyhow::{Result, ensure};
use ottla_object_io::testing::{MockResponse, MockS3};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::raw::RawClient;
use ottla_tests::scratch::Scratch;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{process, topic};
use tokio::process::Command;

const ACCEPTED: &str = "OTTLA__CONTROLLER__ACCEPT_UNFENCED_STORE";

fn node(scratch: &Scratch, s3: &MockS3) -> Result<Ottla> {
    let node = Ottla::new(scratch, "node")?.without_inherited_variables().on_s3_at(&s3.endpoint());
    Ok(node.flag("--object-store", &format!("s3://{}", MockS3::BUCKET)))
}

async fn write(node: &Ottla, name: &str, value: &str) -> Result<i16> {
    let request = topic::produce_request(name, 0, topic::batch(&[value.to_owned()], 0, None)?);
    Ok(topic::produce_one(&node.bootstrap(), &request).await?.0)
}

fn command(arguments: &str) -> Result<Command> {
    let mut command = Command::new(binary()?);
    command.args(arguments.split(' '));
    Ok(command)
}

async fn until_doctor_finds(node: &Ottla, finding: &str) -> Result<()> {
    let wait = Wait::new("the finding", SOON);
    let doctor = format!("doctor --admin 127.0.0.1:{}", node.admin_port());
    while !String::from_utf8(process::output(command(&doctor)?, b"", SOON).await?.stdout)?
        .contains(finding)
    {
        wait.pause().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_store_that_is_no_fence_is_refused_by_a_new_cluster_and_reported_by_an_old_one()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("store-unfenced")?;
    let s3 = MockS3::start().await;
    s3.intercept(|request| {
        request.headers.remove("if-none-match");
        None
    });
    let mut server = node(&scratch, &s3)?;
    for _ in 0..2 {
        let (status, said) = server.start_refused().await?;
        let is_clear = said.contains("If-None-Match") && said.contains("accept_unfenced_store");
        ensure!(status.code() == Some(1) && is_clear, "{status}: {said}");
    }
    server.set_env(ACCEPTED, "true");
    server.start().await?;
    until_doctor_finds(&server, "store_risk_accepted").await?;
    server.stop().await?;
    server.remove_env(ACCEPTED);
    server.start().await?;
    server.until_logged(&["WARN", "store_unfenced", "If-None-Match"]).await?;
    until_doctor_finds(&server, "store_unfenced").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_restore_founds_no_cluster_on_a_store_that_is_no_fence() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("store-unfenced-restore")?;
    let mut old = Ottla::start_new(&scratch).await?;
    topic::create(&old.bootstrap(), "orders", 1).await?;
    old.stop().await?;
    let s3 = MockS3::start().await;
    s3.intercept(|request| {
        request.headers.remove("if-none-match");
        None
    });
    let mut new = node(&scratch, &s3)?;
    let from = old.data().join("objects");
    let restore = format!("controller restore --at 0s --from file://{}", from.display());
    let (status, _, said) = new.run(&restore).await?;
    ensure!(status.code() == Some(1) && said.contains("If-None-Match"), "{status}: {said}");
    ensure!(s3.objects().is_empty());
    new.set_env(ACCEPTED, "true");
    new.succeed(&restore).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_start_waits_for_a_store_that_is_unavailable_and_a_stop_reports_one() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("store-unavailable")?;
    let s3 = MockS3::start().await;
    let refuse = || s3.intercept(|_| Some(MockResponse::error(503, "ServiceUnavailable")));
    refuse();
    let mut server = node(&scratch, &s3)?;
    server.spawn()?;
    server.until_logged(&["WARN", "waiting for the object store", "503"]).await?;
    s3.intercept(|_| None);
    server.until_ready(SOON).await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    ensure!(write(&server, "orders", "first").await? == 0);

    s3.intercept(|request| {
        let is_refused = request.method == "PUT" && request.path.contains("/archive/");
        is_refused.then(|| MockResponse::error(503, "ServiceUnavailable"))
    });
    ensure!(write(&server, "orders", "second").await? == 0);
    let status = server.terminate(2 * ottla::DRAIN_MAX).await?;
    let said = server.output();
    ensure!(
        status.code() == Some(1) && said.contains("stopped before the archive"),
        "{status}: {said}"
    );
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_full_bucket_is_read_after_a_restart_and_a_forced_sweep_makes_room() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("store-full")?;
    let s3 = MockS3::start().await;
    let mut server = node(&scratch, &s3)?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    for name in ["large", "kept"] {
        topic::create_in_class(&bootstrap, name, 1, "bulk").await?;
        ensure!(write(&server, name, &format!("a record of {name}")).await? == 0);
    }
    let holds = |value: &str| {
        let is_in = |body: &[u8]| body.windows(value.len()).any(|bytes| bytes == value.as_bytes());
        s3.objects().values().any(|body| is_in(body))
    };
    // The bucket is full until an object with records is deleted.
    let mut has_room = false;
    s3.intercept(move |request| {
        let has_records = request.path.contains("/wal/") && !request.path.contains("/probe/");
        has_room |= request.method == "DELETE" && has_records;
        let is_refused = request.method == "PUT" && !has_room;
        is_refused.then(|| MockResponse::error(403, "QuotaExceeded"))
    });
    server.kill().await?;
    server.start().await?;
    ensure!(topic::read(&bootstrap, "large", 0).await?.records.len() == 1);
    until_doctor_finds(&server, "store_full").await?;

    let (status, _, said) = server.run_beside("sweep run --force --yes").await?;
    ensure!(status.code() == Some(3) && said.contains("still full"), "{status}: {said}");
    let mut client = RawClient::connect(&bootstrap).await?;
    topic::delete_records(&mut client, "large", 1).await?;
    ensure!(topic::log_start(&mut client, "large", 0).await? == 1);
    let (status, _, said) = server.run_beside("sweep run").await?;
    ensure!(status.code() == Some(3) && said.contains("--force"), "{status}: {said}");
    ensure!(holds("a record of large"));
    server.succeed("sweep run --force --yes").await?;
    ensure!(!holds("a record of large") && holds("a record of kept"));
    ensure!(write(&server, "kept", "after").await? == 0);
    server.stop().await?;
    server.succeed("fsck --deep").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_check_doctor_and_the_cost_name_a_replicated_bucket() -> Result<()> {
    ottla_tests::isolate!(Light);
    const REPLICATION: &str = "<ReplicationConfiguration><Role>a</Role><Rule><ID>abroad</ID>\
        <Status>Enabled</Status><Destination><Bucket>b</Bucket></Destination></Rule>\
        </ReplicationConfiguration>";
    let scratch = Scratch::new("store-replicated")?;
    let s3 = MockS3::start().await;
    s3.intercept(|request| request.has("replication").then(|| MockResponse::new(200, REPLICATION)));
    let mut server = node(&scratch, &s3)?;
    server.start().await?;
    until_doctor_finds(&server, "costly_bucket").await?;
    let cost = server.ask("cluster cost").await?;
    let check = server.succeed("object-store check --requests 1").await?;
    for said in [cost, check] {
        ensure!(said.contains("the replication rule abroad"), "{said}");
    }
    scratch.done();
    Ok(())
}
