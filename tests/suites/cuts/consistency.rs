//! The records that a cut has.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use ottla::{CutOptions, ErrorKind, Ottla, ProducerOptions, Record, Start};
use ottla_tests::Scratch;
use ottla_tests::wait::{SOON, Wait};
use serde_json::{Value, json};

use super::{CutSite, read_range, records};

const HOUR: Duration = Duration::from_secs(3_600);

async fn write_numbers(client: &Ottla) -> Result<()> {
    let mut producer = client.producer().await?;
    for number in 0.. {
        producer.send("a", [Record::new(format!("{number}")).with_partition(number % 3)]).await?;
    }
    Ok(())
}

async fn relay(client: &Ottla, relayed: &Cell<usize>) -> Result<()> {
    let mut reader = client.reader("a", Start::Earliest).await?;
    let mut producer = client.producer().await?;
    loop {
        for cause in reader.poll(Duration::from_millis(200)).await? {
            producer.send("b", [Record::new(cause.value.unwrap_or_default())]).await?;
            relayed.set(relayed.get() + 1);
        }
    }
}

#[tokio::test]
async fn cuts_beside_a_relay_have_no_effect_without_its_cause_and_their_ranges_tile() -> Result<()>
{
    ottla_tests::isolate!(Light);
    const CUTS: usize = 5;
    let scratch = Scratch::new("cuts-relay")?;
    let site = CutSite::start(&scratch, &[]).await?;
    let client = site.client().await?;
    client.create_topic("a", 3, &[]).await?;
    client.create_topic("b", 2, &[]).await?;
    let relayed = Cell::new(0);
    let cutting = async {
        for number in 0..CUTS {
            let before = relayed.get();
            let wait = Wait::new("relayed records", SOON);
            while relayed.get() < before + 3 {
                wait.pause().await?;
            }
            site.run(&format!("ottla cut create cut-{number}"), 0).await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        biased;
        done = Box::pin(cutting) => done?,
        ended = Box::pin(write_numbers(&client)) => ended?,
        ended = Box::pin(relay(&client, &relayed)) => ended?,
    }
    let first = site.follower().await?;
    let second = site.follower().await?;
    let names = first.cuts().await?;
    assert_eq!(names.len(), CUTS);
    let mut earlier = None;
    let mut tiled = Vec::new();
    for name in names {
        let cut = first.cut(&name).await?;
        let range = read_range(&[&first, &second], earlier.as_ref(), &cut, 4).await?;
        assert!(range.iter().any(|value| value.starts_with("b:")), "{name}: {range:?}");
        tiled.extend(range);
        tiled.sort();
        assert_eq!(read_range(&[&second], None, &cut, 1).await?, tiled, "{name}");
        let of = |topic| tiled.iter().filter_map(|value| value.strip_prefix(topic)).collect();
        let causes: BTreeSet<&str> = of("a:");
        let effects: BTreeSet<&str> = of("b:");
        assert!(effects.is_subset(&causes), "{name}: {tiled:?}");
        assert_eq!(causes.len() + effects.len(), tiled.len(), "{name}: {tiled:?}");
        earlier = Some(cut);
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_cut_has_all_of_a_transaction_or_nothing_also_behind_an_open_one() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cuts-transactions")?;
    let site = CutSite::start(&scratch, &[]).await?;
    let client = site.client().await?;
    client.create_topic("a", 1, &[]).await?;
    client.create_topic("b", 1, &[]).await?;
    let options = ProducerOptions::transactional("slow").transaction_timeout(HOUR / 6);
    let mut slow = client.producer_with(options).await?;
    let mut fast = client.producer_with(ProducerOptions::transactional("fast")).await?;
    let mut plain = client.producer().await?;
    plain.send("a", records(&["first"])).await?;
    slow.send("a", records(&["slow"])).await?;
    fast.send("a", records(&["fast"])).await?;
    fast.send("b", records(&["fast"])).await?;
    fast.commit().await?;
    fast.send("a", records(&["aborted"])).await?;
    fast.abort().await?;
    plain.send("a", records(&["plain", "too"])).await?;
    site.says("ottla cut create one 2>&1", 0, "offsets alone are not exact").await?;
    site.prints("ottla cut describe one --spark", "{\"a\":{\"0\":1},\"b\":{\"0\":2}}\n").await?;

    let follower = site.follower().await?;
    let readers = [&follower, &client];
    let one = follower.cut("one").await?;
    let check_one = async || {
        site.prints("ottla topic consume a --until-cut one", "first\nfast\nplain\ntoo\n").await?;
        for count in [1, 3, 11] {
            let values = read_range(&readers, None, &one, count).await?;
            assert_eq!(values, ["a:fast", "a:first", "a:plain", "a:too", "b:fast"], "{count}");
        }
        anyhow::Ok(())
    };
    Box::pin(check_one()).await?;
    slow.send("b", records(&["slow"])).await?;
    slow.commit().await?;
    client.create_topic("c", 2, &[]).await?;
    plain.send("c", records(&["new"])).await?;
    site.run("ottla cut create two && ottla topic add-partitions b --total 2", 0).await?;
    plain.send("a", records(&["last"])).await?;
    Box::pin(check_one()).await?;

    let two = follower.cut("two").await?;
    assert_eq!([one.has_exact_offsets(), two.has_exact_offsets()], [false, true]);
    assert_eq!(read_range(&readers, Some(&one), &two, 3).await?, ["a:slow", "b:slow", "c:new"]);
    site.prints("ottla topic consume a --from-cut one --until-cut two", "slow\n").await?;
    site.prints("ottla topic consume c --from-cut one --until-cut two", "new\n").await?;
    site.prints("ottla topic consume a --from-cut one --count 2", "slow\nlast\n").await?;
    let starts = site.run("ottla cut describe one --spark --until-cut two", 0).await?;
    let expected = json!({"a": {"0": 1}, "b": {"0": 2, "1": 0}, "c": {"0": 0, "1": 0}});
    assert_eq!(serde_json::from_str::<Value>(&starts)?, expected);

    let reset = "ottla group reset-offsets g --topic a --to-cut two --create --yes -o json";
    let reset: Value = serde_json::from_str(&site.run(reset, 0).await?)?;
    assert_eq!(reset["items"][0]["partitions"][0]["after"], 9, "{reset}");
    let admin = site.server.admin_api();
    let preview = admin.get("/v1/offset-reset?group=g&topic=a&cut=one").await?.json(200)?;
    assert_eq!(preview["offsets"], json!([{"partition": 0, "from": 9, "to": 1}]));
    scratch.done();
    Ok(())
}

async fn until_trimmed(client: &Ottla, topic: &str, log_start: i64) -> Result<()> {
    let wait = Wait::new("retention", SOON);
    while client.offsets(topic).await?[0].start < log_start {
        wait.pause().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_hold_keeps_records_from_retention_and_their_loss_is_an_error() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cuts-hold")?;
    // A purge waits for the sweep.
    let hasty = [("OTTLA__SWEEP__INTERVAL", "200ms"), ("OTTLA__SWEEP__CONDEMNED_DELAY", "500ms")];
    let site = CutSite::start(&scratch, &hasty).await?;
    let client = site.client().await?;
    let mut producer = client.producer().await?;
    client.create_topic("held", 1, &[]).await?;
    client.create_topic("free", 1, &[]).await?;
    site.run("ottla cut create empty", 0).await?;
    producer.send("held", records(&["old"])).await?;
    producer.send("free", records(&["old"])).await?;
    site.run("ottla cut create kept --topic held --hold 1h && ottla cut create loose", 0).await?;
    producer.send("held", records(&["new"])).await?;
    client.configure_topic("held", &[("retention.ms", "1")]).await?;
    client.configure_topic("free", &[("retention.ms", "1")]).await?;
    until_trimmed(&client, "free", 1).await?;
    let (status, _, errors) = site.server.run_beside("topic purge held").await?;
    assert!(status.code() == Some(3) && errors.contains("cut kept holds topic held"), "{errors}");

    // The archive has the trim once it has this cut.
    site.run("ottla cut create next --topic held --hold 1h --hold-from kept", 0).await?;
    let follower = site.follower().await?;
    let kept = follower.cut("kept").await?;
    assert_eq!(read_range(&[&follower], None, &kept, 2).await?, ["held:old"]);
    let loose = follower.cut("loose").await?;
    for reader in [&follower, &client] {
        let lost = read_range(&[reader], None, &loose, 1).await.err();
        assert_eq!(lost.map(|error| error.kind()), Some(ErrorKind::NotFound));
    }
    let between = "ottla topic consume free --from-cut empty --until-cut loose";
    site.says(between, 1, "offsets 0 to 0 are deleted").await?;
    site.says("ottla topic consume free --until-cut loose 2>&1", 0, "are deleted").await?;

    site.run("ottla cut delete kept --yes", 0).await?;
    until_trimmed(&client, "held", 1).await?;
    site.prints("ottla topic consume held --exit", "new\n").await?;
    site.run("ottla cut delete next --yes", 0).await?;
    until_trimmed(&client, "held", 2).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_embedded_node_has_cuts_and_refuses_the_splits_of_another_topic_or_cluster() -> Result<()>
{
    ottla_tests::isolate!(Light);
    fn kind<T>(result: Result<T, ottla::Error>) -> Option<ErrorKind> {
        result.err().map(|error| error.kind())
    }
    let topics = ottla::open("memory:").await?;
    topics.producer().await?.send("t", records(&["a", "b"])).await?;
    let first = topics.create_cut("first", CutOptions::new().topic("t").hold(HOUR)).await?;
    assert_eq!(first.held_until(), Some(first.created() + 3_600_000));
    assert_eq!(first.offsets("t")?[0].end, 2);
    assert_eq!(
        kind(topics.create_cut("first", CutOptions::new()).await),
        Some(ErrorKind::AlreadyExists)
    );
    topics.restart().await?;
    assert_eq!(topics.cut("first").await?, first);
    assert_eq!(read_range(&[&topics], None, &first, 2).await?, ["t:a", "t:b"]);

    topics.delete_topic("t").await?;
    topics.producer().await?.send("t", records(&["c", "d"])).await?;
    let second = topics.create_cut("second", CutOptions::new()).await?;
    assert_eq!(kind(read_range(&[&topics], None, &first, 1).await), Some(ErrorKind::NotFound));
    let other = ottla::open("memory:").await?;
    for refused in [
        kind(second.splits(Some(&first), 1)),
        kind(first.splits(Some(&second), 1)),
        kind(second.splits(None, 0)),
        kind(other.split_reader(&second.splits(None, 1)?[0])),
        kind("T1NQTA".parse::<ottla::Split>()),
    ] {
        assert_eq!(refused, Some(ErrorKind::Invalid));
    }
    topics.delete_cut("first").await?;
    assert_eq!(topics.cuts().await?, ["second"]);
    assert_eq!(kind(topics.cut("first").await), Some(ErrorKind::NotFound));
    other.close().await?;
    Ok(topics.close().await?)
}
