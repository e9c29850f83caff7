//! Extents that only an index object lists: they are read, checked, restored, repaired and purged like any others.

use ottla_env::Clock;

use super::purge::holders;
use super::*;

const ROUNDS: usize = 3;

/// The records of each partition in a round. Together they are just enough for a finished object.
const ROUND_RECORDS: usize = 18;
const RECORD_BYTES: usize = 950_000;

fn value(partition: i32, offset: usize) -> String {
    format!("<{partition}:{offset}>{}", "v".repeat(RECORD_BYTES))
}

/// The names of the objects that `object ls` lists with a level.
async fn live_objects(server: &Ottla, level: &str) -> Result<Vec<String>> {
    let listed = server.succeed("object ls -o json").await?;
    let listed: serde_json::Value = serde_json::from_str(&listed)?;
    let objects = listed["items"].as_array().context("no items")?.iter();
    let wanted = objects.filter(|object| {
        let own = if object["isIndex"] == true {
            "index".to_owned()
        } else {
            object["level"].to_string()
        };
        own == level && object["extents"] != 0
    });
    Ok(wanted.filter_map(|object| Some(object["object"].as_str()?.to_owned())).collect())
}

fn file_of(server: &Ottla, name: &str) -> Result<PathBuf> {
    let mut files = Vec::new();
    files_below(&server.data().join("objects"), &mut files)?;
    files.into_iter().find(|file| file.ends_with(name)).with_context(|| format!("no file {name}"))
}

/// A server with three finished objects of two partitions, and one index object.
async fn indexed_server(scratch: &Scratch) -> Result<Ottla> {
    let mut server = hasty(scratch)?.objects_only("each batch needs an object");
    server.start().await?;
    server.succeed("merge pause").await?;
    let bootstrap = server.bootstrap();
    // No segment ends during the test.
    topic::create_with(&bootstrap, TOPIC, 2, &[("retention.ms", "-1")]).await?;
    let time = Clock::system().now().0;
    let mut client = RawClient::connect(&bootstrap).await?;
    for offset in 0..ROUNDS * ROUND_RECORDS {
        for partition in 0..2 {
            let batch = topic::batch(&[value(partition, offset)], time, None)?;
            client.call(version::PRODUCE, &topic::produce_request(TOPIC, partition, batch)).await?;
        }
        if (offset + 1) % ROUND_RECORDS == 0 {
            server.succeed("merge run").await?;
        }
    }
    topic::set_config(&bootstrap, None, "ottla.merge.large.from.bytes", "0").await?;
    server.succeed("merge run").await?;
    ensure!(live_objects(&server, "1").await?.len() == ROUNDS);
    ensure!(live_objects(&server, "index").await?.len() == 1);
    Ok(server)
}

/// Reads a partition from an offset on. It has exactly these offsets.
async fn check_records(server: &Ottla, partition: i32, offsets: &[usize]) -> Result<()> {
    let read = topic::read_from(&server.bootstrap(), TOPIC, partition, offsets[0] as i64).await?;
    let found: Vec<usize> = read.records.iter().map(|(offset, ..)| *offset as usize).collect();
    ensure!(found == offsets, "partition {partition} has {found:?}");
    let is_whole =
        read.records.iter().all(|(offset, _, found)| *found == value(partition, *offset as usize));
    ensure!(is_whole, "partition {partition} has other values");
    Ok(())
}

fn offsets_from(first: usize) -> Vec<usize> {
    (first..ROUNDS * ROUND_RECORDS).collect()
}

#[tokio::test]
async fn listed_records_survive_the_sweep_and_a_restore_and_a_purge_removes_deleted_ones()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-indexed")?;
    let mut server = indexed_server(&scratch).await?;
    let wait = Wait::new("the sweep", SOON);
    while objects(&server)? > ROUNDS + 1 {
        wait.pause().await?;
    }
    let index = live_objects(&server, "index").await?.remove(0);
    let content = server.succeed(&format!("object inspect {index}")).await?;
    ensure!(content.contains("2 lists with 24 extents in 3 objects"), "{content}");
    server.stop().await?;
    fs::remove_dir_all(server.data().join("controller"))?;
    server.succeed("controller restore --yes").await?;
    server.start().await?;
    check_records(&server, 0, &offsets_from(0)).await?;
    check_records(&server, 1, &offsets_from(25)).await?;
    server.succeed("fsck --deep").await?;

    let mut client = RawClient::connect(&server.bootstrap()).await?;
    ensure!(delete_records(&mut client, TOPIC, 20).await? == (20, 0));
    check_records(&server, 0, &offsets_from(20)).await?;
    server.succeed("merge resume").await?;
    server.succeed("topic purge").await?;
    let left = holders(&server, "<0:19>")?;
    ensure!(left.is_empty(), "{left:?}");
    check_records(&server, 0, &offsets_from(20)).await?;
    check_records(&server, 1, &offsets_from(0)).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_repair_rebuilds_a_lost_index_object_and_gives_up_only_what_a_lost_object_had()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-index-lost")?;
    let mut server = indexed_server(&scratch).await?;
    let pinned = live_objects(&server, "1").await?;
    let index = live_objects(&server, "index").await?.remove(0);
    fs::remove_file(file_of(&server, &index)?)?;
    let (status, table, complaints) = server.run_beside("fsck").await?;
    ensure!(
        status.code() == Some(10) && table.contains("lost-records  0\n"),
        "{table}{complaints}"
    );
    ensure!(complaints.contains("--repair rebuilds it"), "{complaints}");
    server.succeed("fsck --repair").await?;
    check_records(&server, 0, &offsets_from(0)).await?;

    server.succeed("merge run").await?;
    let second = file_of(&server, &pinned[1])?;
    fs::remove_file(&second)?;
    let (_, table, complaints) = server.run_beside("fsck").await?;
    ensure!(table.contains("lost-records  36\n"), "{table}{complaints}");
    ensure!(complaints.contains(&format!("the records 18 to 35 of {TOPIC}-1")), "{complaints}");

    // The index object is damaged as well.
    let index = file_of(&server, &live_objects(&server, "index").await?.remove(0))?;
    let mut bytes = fs::read(&index)?;
    bytes[OBJECT_HEADER_BYTES + 10] ^= 1;
    fs::write(&index, bytes)?;
    let (status, _, complaints) = server.run_beside("fsck").await?;
    ensure!(!status.success() && complaints.contains("--repair rebuilds it"), "{complaints}");
    let (status, _, complaints) = server.run_beside("fsck --repair").await?;
    ensure!(!status.success() && complaints.contains("skips 36 records"), "{complaints}");
    server.succeed("fsck --repair --yes").await?;
    server.succeed("fsck --deep").await?;
    server.kill().await?;
    server.start().await?;
    let left: Vec<usize> = (0..ROUND_RECORDS).chain(offsets_from(2 * ROUND_RECORDS)).collect();
    for partition in 0..2 {
        check_records(&server, partition, &left).await?;
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_repair_saves_the_intact_batches_of_a_pinned_object() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-pinned-damaged")?;
    let server = indexed_server(&scratch).await?;
    let second = file_of(&server, &live_objects(&server, "1").await?[1])?;
    let mut bytes = fs::read(&second)?;
    bytes[OBJECT_HEADER_BYTES + RECORD_BYTES + 1_000] ^= 1;
    fs::write(&second, bytes)?;
    let (_, table, complaints) = server.run_beside("fsck --deep --repair --yes").await?;
    ensure!(table.contains("lost-records  1\n"), "{table}{complaints}");
    server.succeed("fsck --deep").await?;
    let mut left = offsets_from(0);
    left.remove(ROUND_RECORDS + 1);
    check_records(&server, 0, &left).await?;
    check_records(&server, 1, &offsets_from(0)).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_repair_forgets_a_missing_object_whose_listed_records_are_deleted() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-pinned-deleted")?;
    let server = indexed_server(&scratch).await?;
    let oldest = live_objects(&server, "1").await?.remove(0);
    fs::remove_file(file_of(&server, &oldest)?)?;
    for partition in 0..2 {
        let trim = format!("topic trim {TOPIC} --partition {partition} --to {ROUND_RECORDS} --yes");
        server.succeed(&trim).await?;
    }
    let (status, table, complaints) = server.run_beside("fsck").await?;
    ensure!(!status.success() && complaints.contains(&oldest), "{table}{complaints}");
    server.succeed("fsck --repair").await?;
    ensure!(!live_objects(&server, "1").await?.contains(&oldest));
    check_records(&server, 1, &offsets_from(ROUND_RECORDS)).await?;
    scratch.done();
    Ok(())
}
