//! `ottla fsck --repair` and the sweep in a damaged bucket.

use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_tests::killed::flip;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, topic};

use super::{file_with, position_of, run, succeed, sweep_at_once, write};

/// Enough objects for a merge.
const RECORDS: i64 = 40;

#[tokio::test]
async fn a_repair_loses_only_the_damaged_batch_and_keeps_the_object() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-salvage")?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .objects_only("a merge needs many objects")
        .env("OTTLA__MERGE__AGE", "1h");
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    let value = |offset: i64| format!("order-{offset:03}");
    for offset in 0..RECORDS {
        write(&server, "orders", &value(offset)).await?;
    }
    succeed(&server, "merge run").await?;
    server.stop().await?;
    let merged = file_with(&server, "merged", &value(0))?;
    let record = position_of(&value(17), &fs::read(&merged)?).context("no record")?;
    // In the object's header, and in one record.
    flip(&merged, 30, 0)?;
    flip(&merged, record as u64, 0)?;
    let damaged = fs::read(&merged)?;

    sweep_at_once(&mut server);
    server.start().await?;
    let said = succeed(&server, "fsck --deep --repair --yes").await?;
    ensure!(said.contains("lost-records  1\n") && said.contains("39 records were saved"), "{said}");
    let wait = Wait::new("the sweep of the damaged object", SOON);
    while merged.exists() {
        wait.pause().await?;
    }
    ensure!(fs::read(file_with(&server, "damaged", &value(0))?)? == damaged);
    succeed(&server, "fsck --deep").await?;
    let read = topic::read(&server.bootstrap(), "orders", 0).await?.records;
    let read: Vec<_> = read.into_iter().map(|(offset, _, value)| (offset, value)).collect();
    let expected = (0..RECORDS).filter(|offset| *offset != 17).map(|at| (at, value(at)));
    ensure!(read == expected.collect::<Vec<_>>(), "{read:?}");
    scratch.done();
    Ok(())
}

async fn a_repair_and_a_restore_write_the_marker_again(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-marker")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    write(&server, "orders", "kept").await?;
    server.stop().await?;
    let marker = server.data().join("objects/ottla-cluster");
    let whole = fs::read(&marker)?;

    fs::write(&marker, "noise")?;
    let (code, said) = run(&server, "fsck").await?;
    ensure!(code == Some(10) && said.contains("'ottla-cluster' is damaged"), "{said}");
    let said = succeed(&server, "fsck --repair").await?;
    ensure!(fs::read(&marker)? == whole, "{said}");

    fs::remove_file(&marker)?;
    fs::remove_dir_all(server.data().join("controller"))?;
    let said = succeed(&server, "controller restore").await?;
    ensure!(fs::read(&marker)? == whole, "{said}");
    server.start().await?;
    ensure!(topic::read(&server.bootstrap(), "orders", 0).await?.records.len() == 1);
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_repair_and_a_restore_write_the_marker_again);

/// Waits until the server reports missing objects, or stops to.
async fn until_fault_is(server: &Ottla, log_start: usize, line: &str) -> Result<()> {
    let wait = Wait::new("a line about missing objects", SOON);
    let is_wanted = |found: &str| found.contains(line) && found.contains("missing_objects");
    while !server.output()[log_start..].lines().any(is_wanted) {
        wait.pause().await?;
    }
    Ok(())
}

#[tokio::test]
async fn an_orphan_stays_while_a_live_object_is_missing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-orphans")?;
    let mut server =
        Ottla::new(&scratch, "ottla")?.objects_only("the orphan is another attempt of an upload");
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    write(&server, "orders", "only-copy").await?;
    server.stop().await?;
    // The attempts 0 and 256 of an object share their folder.
    let live = file_with(&server, "wal", "only-copy")?;
    let attempt: u32 =
        live.extension().and_then(|it| it.to_str()).context("no attempt")?.parse()?;
    let orphan = live.with_extension((attempt + 256).to_string());
    fs::rename(&live, &orphan)?;

    sweep_at_once(&mut server);
    server.start().await?;
    let (code, said) = run(&server, "sweep run --force --yes").await?;
    ensure!(orphan.exists(), "the only copy was deleted: {said}");
    ensure!(code == Some(1) && said.contains("1 live objects are missing"), "{said}");
    // The command has taken the lease, so the node's earlier report may be withdrawn.
    server.stop().await?;
    let log_start = server.output().len();
    server.start().await?;
    until_fault_is(&server, log_start, "fault began").await?;

    let whole = scratch.path().join("whole");
    fs::copy(&orphan, &whole)?;
    fs::rename(&whole, &live)?;
    until_fault_is(&server, log_start, "fault ended").await?;
    let wait = Wait::new("the sweep of the orphan", SOON);
    while orphan.exists() {
        wait.pause().await?;
    }
    ensure!(topic::read(&server.bootstrap(), "orders", 0).await?.records.len() == 1);
    scratch.done();
    Ok(())
}
