//! Deleted means gone: no file of the bucket has the bytes of a deleted record.

use ottla_env::Clock;
use ottla_test_kit::keyed::{self, KeyedRecord};

use super::*;

/// The files of the bucket with this text.
pub(super) fn holders(server: &Ottla, text: &str) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    files_below(&server.data().join("objects"), &mut files)?;
    files.retain(|file| {
        fs::read(file).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text))
    });
    Ok(files)
}

/// Writes secrets beside records that stay, and deletes them in all four ways.
async fn delete_secrets(server: &Ottla) -> Result<()> {
    let (bootstrap, time) = (server.bootstrap(), Clock::system().now().0);
    let mut client = RawClient::connect(&bootstrap).await?;
    let mut request = topic::produce_request("", 0, Default::default()).with_topic_data(vec![]);
    for (name, policy, values) in [
        ("dropped", "delete", ["secret"; 2]),
        ("expired", "delete", ["secret"; 2]),
        ("trimmed", "delete", ["secret", "stays"]),
        ("compacted", "compact", ["secret", "stays"]),
    ] {
        topic::create_with(&bootstrap, name, 1, &[("cleanup.policy", policy)]).await?;
        let records = values.map(|value| KeyedRecord {
            time,
            key: Some("k".into()),
            value: Some(value.into()),
            headers: vec![],
        });
        request
            .topic_data
            .extend(topic::produce_request(name, 0, keyed::encode(&records)).topic_data);
    }
    client.call(version::PRODUCE, &request).await?;
    let wait = Wait::new("the move, then the expiry", 2 * SOON);
    while holders(server, "secret")?.iter().all(|file| file.to_string_lossy().contains("/archive/"))
    {
        wait.pause().await?;
    }
    topic::set_config(&bootstrap, Some("expired"), "retention.ms", "1").await?;
    topic::delete(&bootstrap, "dropped").await?;
    ensure!(delete_records(&mut client, "trimmed", 1).await? == (1, 0));
    while log_start(&mut client, "expired", 0).await? < 2 {
        wait.pause().await?;
    }
    Ok(())
}

/// The other records are there, also for a control plane from the renewed archive.
async fn check_rest(mut server: Ottla) -> Result<()> {
    server.stop().await?;
    fs::remove_dir_all(server.data().join("controller"))?;
    server.succeed("controller restore --yes").await?;
    server.start().await?;
    for name in ["trimmed", "compacted"] {
        let left = topic::read_from(&server.bootstrap(), name, 0, 1).await?.records;
        ensure!(matches!(&left[..], [(1, _, value)] if value == "stays"), "{name}: {left:?}");
    }
    server.succeed("fsck --deep").await.map(drop)
}

#[tokio::test]
async fn the_command_returns_when_objects_and_archive_have_no_deleted_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-purge-now")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    delete_secrets(&server).await?;
    server.succeed("sweep pause").await?;
    let (status, _, errors) = server.run_beside("topic purge").await?;
    ensure!(!status.success() && errors.contains("ottla sweep resume"), "{errors}");
    server.succeed("sweep resume").await?;
    ensure!(!holders(&server, "secret")?.is_empty());

    let backups = server.data().with_file_name("backups");
    let backup = format!("controller backup {}", backups.display());
    server.succeed(&backup).await?;
    let report = server.succeed("topic purge compacted dropped").await?;
    let left = holders(&server, "secret")?;
    ensure!(left.is_empty(), "{left:?}");
    ensure!(report.contains("no topic \"dropped\"") && report.contains("are gone"), "{report}");
    for (keep, deleted) in [("1h", false), ("0s", true)] {
        let report = server.succeed(&format!("{backup} --keep {keep}")).await?;
        ensure!(report.contains("deleted: 0.") != deleted, "{report}");
    }
    let mut files = Vec::new();
    files_below(&backups, &mut files)?;
    files.retain(|file| file.to_string_lossy().contains("/archive/"));
    ensure!(files.len() == 1, "{files:?}");
    check_rest(server).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn deleted_records_leave_the_bucket_without_a_command() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-purge-deadline")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    delete_secrets(&server).await?;
    topic::set_config(&server.bootstrap(), Some("compacted"), "max.compaction.lag.ms", "1").await?;
    let wait = Wait::new("the purge", 2 * SOON);
    while let Some(file) = holders(&server, "secret")?.pop() {
        // Each command advances replicated time, which an idle cluster does every ten seconds.
        topic::set_config(&server.bootstrap(), None, "ottla.purge.deadline.ms", "6000").await?;
        delay(Duration::from_millis(200)).await;
        wait.pause().await.with_context(|| file.display().to_string())?;
    }
    check_rest(server).await?;
    scratch.done();
    Ok(())
}
