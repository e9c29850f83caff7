//! Objects in real S3 servers, versitygw and MinIO, and in emulators of Azure's and Google's, instead of a folder. A mock
//! plays a store with many flaws.

use anyhow::{Result, ensure};
use ottla_object_io::testing::{MockRequest, MockResponse, MockS3};
use ottla_tests::azurite::Azurite;
use ottla_tests::google_storage::GoogleStorage;
use ottla_tests::history::{ProducerKind, anomalies};
use ottla_tests::killed::{until_moved, until_route_is_used};
use ottla_tests::load::{Load, LoadOptions};
use ottla_tests::ottla::Ottla;
use ottla_tests::s3_server::{S3Server, S3Software};
use ottla_tests::versitygw::{BUCKET, Versitygw};
use ottla_tests::{Route, Scratch, short_or, topic};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ottla_env::Clock;

const TOPIC: &str = "in-a-bucket";
const PRODUCERS: [ProducerKind; 2] = [ProducerKind::Idempotent, ProducerKind::Retrying];

async fn records_in_a_bucket_survive_kills_of_broker_and_store(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("s3")?;
    let mut s3 = Versitygw::start_new(&scratch).await?;
    let server = Ottla::new(&scratch, "ottla")?.on_route(route).on_s3(&s3);
    records_survive_kills(server, route, async || s3.restart().await).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(records_in_a_bucket_survive_kills_of_broker_and_store);

#[tokio::test]
async fn records_in_minio_survive_kills_of_broker_and_store() -> Result<()> {
    ottla_tests::isolate!(Light, "minio");
    let scratch = Scratch::new("minio")?;
    let mut minio = S3Server::start(&scratch, S3Software::Minio).await?;
    let server = Ottla::new(&scratch, "ottla")?.on_s3_at(&minio.endpoint());
    let (status, output, complaints) = server.run("object-store check --requests 5").await?;
    ensure!(status.success() && !output.contains("failed"), "{output}{complaints}");
    records_survive_kills(server, Route::Inline, async || minio.restart().await).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn records_in_azure_survive_kills_of_the_broker() -> Result<()> {
    ottla_tests::isolate!(Light, "azurite");
    let scratch = Scratch::new("azure")?;
    let azurite = Azurite::start_new(&scratch).await?;
    let server = Ottla::new(&scratch, "ottla")?.on_azure(&azurite);
    let (status, output, complaints) = server.run("object-store check --requests 5").await?;
    ensure!(status.success() && !output.contains("failed"), "{output}{complaints}");
    // The emulator writes its index every few seconds only, so it must not be killed.
    records_survive_kills(server, Route::Inline, async || Ok(())).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn records_in_google_cloud_storage_survive_kills_of_broker_and_store() -> Result<()> {
    ottla_tests::isolate!(Light, "go");
    let scratch = Scratch::new("google")?;
    let mut gcs = GoogleStorage::start_new(&scratch).await?;
    let server = Ottla::new(&scratch, "ottla")?.on_google(&gcs);
    let (status, output, complaints) = server.run("object-store check --requests 5").await?;
    ensure!(status.success() && !output.contains("failed"), "{output}{complaints}");
    records_survive_kills(server, Route::Inline, async || gcs.restart().await).await?;
    scratch.done();
    Ok(())
}

/// Large batches go into objects on either route.
async fn records_survive_kills(
    mut server: Ottla,
    route: Route,
    mut restart_store: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    server.start().await?;
    let bootstrap = server.bootstrap();
    // On a bucket, one node writes only this class inline.
    topic::create_in_class(&bootstrap, TOPIC, PRODUCERS.len() as i32, "low-latency").await?;
    let load = Load::start_with(&bootstrap, TOPIC, &PRODUCERS, 11, LoadOptions::mixed());
    until_route_is_used(&server, route).await?;
    for _ in 0..short_or(1, 3) {
        load.until_acknowledged(6).await?;
        server.kill().await?;
        server.start().await?;
        load.until_acknowledged(6).await?;
        restart_store().await?;
    }
    load.until_acknowledged(6).await?;
    let history = load.stop().await?;
    until_moved(&server).await?;
    server.kill().await?;
    server.start().await?;
    let mut log = BTreeMap::new();
    for partition in 0..PRODUCERS.len() as i32 {
        log.insert(partition, topic::read(&bootstrap, TOPIC, partition).await?);
    }
    let found = anomalies(&history, &log);
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    ensure!(log.values().all(|content| content.end > 10), "too few records to show anything");
    Ok(())
}

#[tokio::test]
async fn a_bucket_of_another_cluster_is_refused() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("s3-foreign")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let mut owner = Ottla::new(&scratch, "owner")?.on_s3(&s3);
    owner.start().await?;
    owner.stop().await?;
    let output = owner.output();
    let cluster = output
        .split_once("cluster=")
        .and_then(|(_, rest)| rest.split_whitespace().next())
        .unwrap_or_default();
    let mut other = Ottla::new(&scratch, "other")?.on_s3(&s3);
    let (status, said) = other.start_refused().await?;
    ensure!(!status.success(), "it started");
    ensure!(!cluster.is_empty() && said.contains(cluster), "{cluster} is not named:\n{said}");
    owner.start().await?;
    scratch.done();
    Ok(())
}

/// The files below a folder.
fn files(folder: &Path) -> Result<BTreeSet<PathBuf>> {
    let mut found = BTreeSet::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.append(&mut files(&path)?);
        } else {
            found.insert(path);
        }
    }
    Ok(found)
}

#[tokio::test]
async fn a_check_beside_a_cluster_finds_a_good_store_and_leaves_nothing() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("s3-check")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let mut owner = Ottla::new(&scratch, "owner")?.on_s3(&s3);
    owner.start().await?;
    owner.stop().await?;
    let bucket = scratch.path().join("s3").join(BUCKET);
    let before = files(&bucket)?;
    let checking = Ottla::new(&scratch, "checking")?.on_s3(&s3);
    let (status, output, complaints) = checking.run("object-store check --requests 5").await?;
    ensure!(status.success(), "{output}{complaints}");
    ensure!(!output.contains("failed") && output.contains("put "), "{output}");
    ensure!(output.contains("CRC32C, which the store checks"), "{output}");
    ensure!(files(&bucket)? == before, "the objects are not the same");
    owner.start().await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_check_says_what_to_do() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("s3-check-fails")?;
    let mut s3 = Versitygw::start_new(&scratch).await?;
    let good = Ottla::new(&scratch, "good")?.on_s3(&s3);
    let (status, _, complaints) = good.run("object-store check s3://nowhere").await?;
    ensure!(status.code() == Some(1) && complaints.contains("create the bucket"), "{complaints}");
    let wrong = Ottla::new(&scratch, "wrong")?.on_s3(&s3).env("AWS_SECRET_ACCESS_KEY", "wrong");
    let (status, _, complaints) = wrong.run("object-store check").await?;
    ensure!(status.code() == Some(1) && complaints.contains("secret key"), "{complaints}");
    s3.kill().await?;
    let (status, output, complaints) = good.run("object-store check -o json").await?;
    ensure!(status.code() == Some(1) && complaints.contains("endpoint"), "{complaints}");
    ensure!(output.contains(r#""result": "skipped""#), "{output}");
    scratch.done();
    Ok(())
}

/// A store that echoes CRCs without checking them, lacks DeleteObjects, and requires encryption. It begins each listing
/// with an empty page, refuses each create once, and shows only its lifecycle rule. The network damages the first upload
/// of records, of a merge and of the archive.
fn flawed_store() -> impl FnMut(&mut MockRequest) -> Option<MockResponse> {
    const RULE: &str = "<LifecycleConfiguration><Rule><ID>daily</ID><Status>Enabled</Status>\
        <Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>";
    const EMPTY_PAGE: &str =
        "<ListBucketResult><NextContinuationToken>2</NextContinuationToken></ListBucketResult>";
    let refusals = [(409, "Conflict"), (429, "SlowDown"), (400, "KMS.ThrottlingException")];
    let (mut intact, mut refused) = (vec!["/wal/", "/merged/", "/archive/"], BTreeSet::new());
    move |request| {
        let is_put = request.method == "PUT";
        let is_plain = request.header("x-amz-server-side-encryption-aws-kms-key-id") != Some("k");
        if (is_put && is_plain) || request.has("versioning") || request.has("uploads") {
            return Some(MockResponse::error(403, "AccessDenied"));
        } else if request.has("lifecycle") {
            return Some(MockResponse::new(200, RULE));
        } else if request.has("delete") {
            return Some(MockResponse::error(405, "MethodNotAllowed"));
        } else if request.has("list-type") && !request.has("continuation-token") {
            return Some(MockResponse::new(200, EMPTY_PAGE));
        } else if request.header("if-none-match").is_some() && refused.insert(request.path.clone())
        {
            let (status, code) = refusals[refused.len() % refusals.len()];
            return Some(MockResponse::error(status, code));
        }
        for name in ["x-amz-checksum-crc32c", "x-amz-checksum-crc64nvme"] {
            let sent = request.headers.remove_entry(name);
            request.response_headers.extend(sent);
        }
        if let Some(hit) = intact.iter().position(|area| is_put && request.path.contains(area)) {
            intact.remove(hit);
            request.damage();
        }
        None
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flawed_store_keeps_every_record_and_its_flaws_are_named() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("flawed")?;
    let s3 = MockS3::start().await;
    s3.intercept(flawed_store());
    let mut server = Ottla::new(&scratch, "ottla")?
        .on_s3_at(&s3.endpoint())
        .flag("--object-store", &format!("s3://{}/ottla", MockS3::BUCKET))
        // Each of forty records waits for an object of its own.
        .env("OTTLA__PRODUCE__LINGER", "5ms")
        .env("OTTLA__OBJECT_STORE__KMS_KEY_ID", "k");

    let (status, output, complaints) = server.run("object-store check --requests 1").await?;
    ensure!(status.code() == Some(1) && complaints.contains("'daily' deletes"), "{complaints}");
    ensure!(!complaints.contains("check failed"), "{complaints}");
    for part in ["Content-MD5", "refuses DeleteObjects", "cannot read the bucket's versioning"] {
        ensure!(output.contains(part), "{part:?} is missing:\n{output}");
    }
    ensure!(s3.objects().is_empty(), "{:?} remain", s3.objects().keys());

    server.start().await?;
    server.until_logged(&["uploads are verified", "Content-MD5"]).await?;
    server.until_logged(&["WARN", "'daily' deletes"]).await?;
    // Enough objects for a merge.
    let values: Vec<String> = (0..40).map(|number| format!("record {number}")).collect();
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 1).await?;
    for value in values.chunks(1) {
        let batch = topic::batch(value, Clock::system().now().0, None)?;
        let (error, _) =
            topic::produce_one(&bootstrap, &topic::produce_request(TOPIC, 0, batch)).await?;
        ensure!(error == 0, "error {error}");
    }
    server.succeed("merge run").await?;
    server.until_logged(&["upload attempt failed", "/wal/", "is damaged"]).await?;
    server.until_logged(&["repeating a damaged upload", "/archive/"]).await?;
    let merges = s3.requests().into_iter().filter(|one| one.method == "PUT");
    ensure!(
        merges.filter(|one| one.path.contains("/merged/")).count() >= 2,
        "no merge was repeated"
    );

    server.stop().await?;
    server.start().await?;
    let read = topic::read(&bootstrap, TOPIC, 0).await?.records;
    ensure!(read.iter().map(|(_, _, value)| value).eq(&values), "{read:?}");
    let (_, _, complaints) = server.run_beside("fsck --deep").await?;
    let has_damage = complaints.contains("damaged") || complaints.contains("missing");
    ensure!(complaints.contains("'daily' deletes") && !has_damage, "{complaints}");
    scratch.done();
    Ok(())
}
