//! The documents that a transactional id owns, through the library's private calls.

mod older;

use std::fs;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use ottla::{ErrorKind, Fault, Options, Ottla, Producer, ProducerOptions, Record, Start};
use ottla_library::owned::{self, OwnedChange, OwnedClient, OwnedHold, OwnedOutcome, OwnedVersion};
use ottla_model::TopicId;
use ottla_tests::ottla::Ottla as Server;
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};

const ID: &str = "orders-source";
const TOPIC: &str = "orders";

fn position(expected: OwnedVersion, value: &str) -> OwnedChange {
    OwnedChange::new("source", expected).put("position", value.to_owned())
}

fn applied(outcome: OwnedOutcome) -> Result<OwnedVersion> {
    match outcome {
        OwnedOutcome::Applied(version) => Ok(version),
        OwnedOutcome::Conflict => bail!("the id has another version"),
    }
}

async fn producer(instance: &Ottla) -> Result<Producer> {
    Ok(instance.producer_with(ProducerOptions::transactional(ID)).await?)
}

async fn send(producer: &mut Producer, value: &str) -> Result<()> {
    producer.send(TOPIC, [Record::new(value.to_owned()).with_partition(0)]).await?;
    Ok(())
}

/// Commits a record, with its value as the position.
async fn append(
    producer: &mut Producer,
    expected: OwnedVersion,
    value: &str,
) -> Result<OwnedVersion> {
    send(producer, value).await?;
    applied(owned::commit(producer, &position(expected, value)).await?)
}

/// Checks that exactly these records are committed, and that the last one is the position.
async fn check_committed(instance: &Ottla, expected: &[&str]) -> Result<()> {
    let mut reader = instance.reader(TOPIC, Start::Earliest).await?;
    instance.producer().await?.send(TOPIC, [Record::new("end").with_partition(0)]).await?;
    let mut values: Vec<String> = Vec::new();
    let wait = Wait::new("the last record", SOON);
    while values.last().is_none_or(|last| last != "end") {
        for record in reader.poll(Duration::from_millis(200)).await? {
            values.push(String::from_utf8(record.value.unwrap_or_default().to_vec())?);
        }
        wait.pause().await?;
    }
    values.pop();
    ensure!(values == expected, "{values:?}");
    let read = OwnedClient::new(instance).read(ID, "").await?;
    let stored = read.get("position").map(|value| &value[..]);
    ensure!(stored == expected.last().map(|last| last.as_bytes()), "{read:?}");
    Ok(())
}

#[tokio::test]
async fn a_position_commits_with_its_records_through_a_kill_and_a_successor() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("owned-kill")?;
    let mut server = Server::start_new(&scratch).await?;
    let instance = ottla::connect(&server.bootstrap()).await?;
    let mut first = producer(&instance).await?;
    let version = append(&mut first, OwnedVersion::NONE, "1").await?;
    send(&mut first, "2").await?;
    let stale = owned::commit(&mut first, &position(OwnedVersion::NONE, "2")).await?;
    ensure!(stale == OwnedOutcome::Conflict);

    server.kill().await?;
    server.start().await?;
    let version = applied(owned::commit(&mut first, &position(version, "2")).await?)?;
    send(&mut first, "fenced").await?;
    let mut second = producer(&instance).await?;
    let fenced = owned::commit(&mut first, &position(version, "fenced")).await;
    ensure!(fenced.as_ref().is_err_and(|error| error.kind() == ErrorKind::Fenced), "{fenced:?}");
    append(&mut second, version, "3").await?;
    check_committed(&instance, &["1", "2", "3"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_lost_response_is_repeated_without_a_second_effect() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance = ottla::open("memory:").await?;
    let mut client = OwnedClient::new(&instance);
    let mut producer = producer(&instance).await?;
    let lose = async || instance.inject(Fault::drop_response().on("EndTxn")).await;
    lose().await?;
    let version = applied(client.change(ID, &position(OwnedVersion::NONE, "0")).await?)?;
    lose().await?;
    let version = append(&mut producer, version, "1").await?;
    append(&mut producer, version, "2").await?;
    check_committed(&instance, &["1", "2"]).await?;

    lose().await?;
    client.delete(ID).await?;
    ensure!(client.list("", "").await?.is_empty());
    ensure!(client.delete(ID).await.is_err_and(|error| error.kind() == ErrorKind::NotFound));
    Ok(instance.close().await?)
}

#[tokio::test]
async fn a_restore_keeps_an_archived_position_and_takes_a_later_one_back_with_its_records()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("owned-restore")?;
    let mut server = Server::new(&scratch, "ottla")?
        .objects_only("inline records hurry the archive")
        .env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "1h");
    server.start().await?;
    let instance = ottla::connect(&server.bootstrap()).await?;
    let mut client = OwnedClient::new(&instance);
    let mut first = producer(&instance).await?;
    let archived = append(&mut first, OwnedVersion::NONE, "1").await?;
    ensure!(client.await_archive(ID, archived).await?);
    let later = append(&mut first, archived, "2").await?;
    server.kill().await?;
    fs::remove_dir_all(server.data().join("controller"))?;
    server.succeed("controller restore").await?;
    server.start().await?;

    // The leader may have archived the second commit of its own accord.
    let restored = client.read(ID, "").await?.version;
    let is_kept = restored.is_same(later);
    ensure!(is_kept || restored.is_same(archived), "{restored:?}");
    let mut second = producer(&instance).await?;
    if !is_kept {
        let of_lost_time = owned::commit(&mut second, &position(later, "3")).await?;
        ensure!(of_lost_time == OwnedOutcome::Conflict);
        append(&mut second, archived, "2").await?;
    }
    ensure!(client.await_archive(ID, later).await? == is_kept);
    check_committed(&instance, &["1", "2"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_hold_is_listed_and_named_by_a_purge_until_its_id_is_deleted() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("owned-hold")?;
    let mut server = Server::new(&scratch, "ottla")?.env("OTTLA__SWEEP__CONDEMNED_DELAY", "0ms");
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, 1).await?;
    let mut raw = RawClient::connect(&server.bootstrap()).await?;
    let request = kafka_protocol::messages::MetadataRequest::default().with_topics(None);
    let topics = raw.call(12, &request).await?.topics;
    let held = topics.iter().filter(|topic| !topic.is_internal);
    let hold = |id: u128| OwnedHold { topic: TopicId(id), offsets: Vec::new() };
    let holds = held.map(|topic| hold(topic.topic_id.as_u128())).collect();

    let instance = ottla::connect(&server.bootstrap()).await?;
    let mut client = OwnedClient::new(&instance);
    client.change(ID, &position(OwnedVersion::NONE, "0").holding(holds)).await?;
    let owners = client.list("source", "position").await?;
    ensure!(owners.len() == 1 && owners[0].held_topics == [TOPIC], "{owners:?}");
    instance.producer().await?.send(TOPIC, [Record::new("held")]).await?;
    let line = format!("transactional id {ID} holds topic {TOPIC}");
    let (status, printed, errors) = server.run_beside("topic purge orders").await?;
    ensure!(
        status.code() == Some(3) && (printed.clone() + &errors).contains(&line),
        "{printed}{errors}"
    );
    client.delete(ID).await?;
    let (_, printed, errors) = server.run_beside("topic purge orders").await?;
    ensure!(!(printed + &errors).contains(&line));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_read_only_instance_says_that_it_has_no_documents() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("owned-read-only")?;
    let bucket = scratch.path().join("bucket").display().to_string();
    ottla::open(&bucket).await?.close().await?;
    let instance = Options::new().read_only().open(&bucket).await?;
    let read = OwnedClient::new(&instance).read(ID, "").await;
    ensure!(read.as_ref().is_err_and(|error| error.to_string().contains("read-only")), "{read:?}");
    scratch.done();
    Ok(())
}
