//! Objects in real S3 servers, versitygw and MinIO, and in emulators of Azure's and Google's, instead of a folder.

use anyhow::{Result, ensure};
use ottla_tests::azurite::Azurite;
use ottla_tests::google_storage::GoogleStorage;
use ottla_tests::history::{ProducerKind, anomalies};
use ottla_tests::load::Load;
use ottla_tests::ottla::Ottla;
use ottla_tests::s3_server::{S3Server, S3Software};
use ottla_tests::versitygw::{BUCKET, Versitygw};
use ottla_tests::{Scratch, topic};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_env::delay;

const TOPIC: &str = "in-a-bucket";
const PRODUCERS: [ProducerKind; 2] = [ProducerKind::Idempotent, ProducerKind::Retrying];

#[tokio::test]
async fn records_in_a_bucket_survive_kills_of_broker_and_store() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("s3")?;
    let mut s3 = Versitygw::start_new(&scratch).await?;
    let server = Ottla::new(&scratch, "ottla")?.on_s3(&s3);
    records_survive_kills(server, async || s3.restart().await).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn records_in_minio_survive_kills_of_broker_and_store() -> Result<()> {
    ottla_tests::isolate!(Light, "minio");
    let scratch = Scratch::new("minio")?;
    let mut minio = S3Server::start(&scratch, S3Software::Minio).await?;
    let server = Ottla::new(&scratch, "ottla")?.on_s3_at(&minio.endpoint());
    let (status, output, complaints) = server.run("object-store check --requests 5").await?;
    ensure!(status.success() && !output.contains("failed"), "{output}{complaints}");
    records_survive_kills(server, async || minio.restart().await).await?;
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
    records_survive_kills(server, async || Ok(())).await?;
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
    records_survive_kills(server, async || gcs.restart().await).await?;
    scratch.done();
    Ok(())
}

async fn records_survive_kills(
    mut server: Ottla,
    mut restart_store: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PRODUCERS.len() as i32).await?;
    let load = Load::start(&bootstrap, TOPIC, &PRODUCERS, 11);
    for _ in 0..3 {
        delay(Duration::from_secs(1)).await;
        server.kill().await?;
        server.start().await?;
        delay(Duration::from_secs(1)).await;
        restart_store().await?;
    }
    delay(Duration::from_secs(1)).await;
    let history = load.stop().await?;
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
