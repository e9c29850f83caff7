//! `ottla object`: what operators see of the objects of a running cluster, and how a damaged one shows.

use std::fs;

use anyhow::{Result, ensure};
use ottla_format::object::OBJECT_HEADER_BYTES;
use ottla_tests::killed::TOPIC;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, topic};

use super::written_objects;

/// Runs a command that must end with this exit code and say this.
async fn fail(server: &Ottla, command: &str, code: i32, reason: &str) -> Result<()> {
    let (status, output, complaints) = server.run_beside(command).await?;
    ensure!(status.code() == Some(code), "{command}: {status}, {output}{complaints}");
    ensure!(complaints.contains(reason), "{command}: {complaints}");
    Ok(())
}

#[tokio::test]
async fn operators_see_the_objects_and_which_one_is_damaged() -> Result<()> {
    ottla_tests::isolate!(Light);
    const OBJECTS: usize = 3;
    let scratch = Scratch::new("objects-shown")?;
    let mut server = Ottla::new(&scratch, "ottla")?.objects_only("each batch needs an object");
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 1).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    for at in 0..OBJECTS {
        let values = [format!("only record of {at}")];
        let request = topic::produce_request(TOPIC, 0, topic::batch(&values, 0, None)?);
        client.call(version::PRODUCE, &request).await?;
    }
    let objects = written_objects(&server)?;
    ensure!(objects.len() == OBJECTS, "{objects:?}");
    let names = objects.iter().filter_map(|path| path.file_name()?.to_str());
    let names: Vec<&str> = names.collect();

    let listed = server.succeed("object ls").await?;
    ensure!(listed.lines().count() == 1 + OBJECTS, "{listed}");
    ensure!(names.iter().all(|name| listed.contains(*name)), "not {names:?}: {listed}");
    let usage = server.succeed("object usage").await?;
    let is_lowest_level = |line: &str| line.split_whitespace().take(2).eq(["0", "3"]);
    ensure!(usage.lines().any(is_lowest_level) && usage.contains(TOPIC), "{usage}");
    let shown = server.succeed(&format!("object inspect {} -o json", names[0])).await?;
    ensure!(shown.contains("\"records\": 1") && shown.contains("\"writtenBy\": "), "{shown}");
    // A copy is inspected without a cluster.
    let copied = scratch.path().join("copied");
    fs::copy(&objects[0], &copied)?;
    let nowhere = Ottla::new(&scratch, "nowhere")?.objects_only("each batch needs an object");
    let shown = nowhere.succeed(&format!("object inspect {}", copied.display())).await?;
    ensure!(shown.contains("written by") && shown.contains("RECORDS"), "{shown}");
    let verified = server.succeed("object verify --sample 2").await?;
    ensure!(verified.starts_with("2 objects with 2 extents were read, "), "{verified}");
    let orphans = server.succeed("object orphans").await?;
    ensure!(orphans.lines().count() == 1, "{orphans}");
    fs::write(objects[0].with_file_name("stray"), "of nobody")?;
    let orphans = server.succeed("object orphans").await?;
    ensure!(orphans.lines().count() == 2 && orphans.contains("/stray "), "{orphans}");

    let mut bytes = fs::read(&objects[0])?;
    bytes[OBJECT_HEADER_BYTES + 70] ^= 1;
    fs::write(&objects[0], bytes)?;
    fail(&server, &format!("object inspect {}", names[0]), 1, "is damaged: ").await?;
    let damaged = "1 record ranges (extents) are damaged: run `ottla fsck --deep`";
    fail(&server, "object verify", 10, damaged).await?;
    // Another attempt is another object.
    let missing = names[0].replace(".0", ".9");
    let absent = "neither a local file nor an object";
    fail(&server, &format!("object inspect {missing}"), 4, absent).await?;
    scratch.done();
    Ok(())
}
