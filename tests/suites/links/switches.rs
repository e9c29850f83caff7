//! A failover and a failback issue no identifier twice, lose no key, and let no offset overtake its outputs.

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::InitProducerIdRequest;
use ottla_env::Clock;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::topic::ProducerSequence;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::{Value, json};

use super::traffic::{self, numbered};
use super::{link, two_clusters, until_copied, until_status};

async fn new_producer_id(node: &Ottla) -> Result<i64> {
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    let response = RawClient::connect(&node.bootstrap()).await?.call(4, &request).await?;
    ensure!(response.error_code == 0, "{response:?}");
    Ok(response.producer_id.0)
}

/// Writes one record to `orders`, and returns the error code and the offset.
async fn produce(node: &Ottla, producer_id: i64, sequence: i32) -> Result<(i16, i64)> {
    let from = ProducerSequence { producer_id, epoch: 0, sequence };
    let batch = topic::batch(&["order".to_owned()], Clock::system().now().0, Some(from))?;
    topic::produce_one(&node.bootstrap(), &topic::produce_request("orders", 0, batch)).await
}

async fn until_committed(node: &Ottla, name: &str, offset: i64) -> Result<()> {
    let wait = Wait::new("the group's offset", SOON);
    while traffic::committed(&node.bootstrap(), name)? != Some(offset) {
        wait.pause().await?;
    }
    Ok(())
}

async fn refusal(node: &Ottla, command: &str) -> Result<String> {
    Ok(format!(
        "{:#}",
        link(node, command).await.err().with_context(|| format!("{command} succeeds"))?
    ))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_producer_continues_at_each_site_and_the_later_switch_wins() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-survivor")?;
    let (east, west) = two_clusters(&scratch).await?;
    topic::create(&east.bootstrap(), "orders", 1).await?;
    let survivor = new_producer_id(&east).await?;
    let at_east = new_producer_id(&east).await?;
    // The west's broker now has a block with the east's ids.
    new_producer_id(&west).await?;
    assert_eq!(produce(&east, survivor, 0).await?, (0, 0));
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    link(&west, "failover east --yes").await?;
    let at_west = new_producer_id(&west).await?;
    assert_eq!(produce(&west, survivor, 1).await?, (0, 1));
    assert_eq!(produce(&west, at_east, 0).await?, (0, 2));
    assert_eq!(produce(&west, at_west, 0).await?, (0, 3), "it is taken for a duplicate");
    assert_eq!(link(&west, "failover east --yes").await?["switched_earlier"], json!(["orders"]));

    let back = format!("reverse back --source {} --yes", west.bootstrap());
    link(&east, &back).await?;
    link(&east, "promote back --yes").await?;
    assert_eq!(produce(&east, survivor, 2).await?, (0, 4));
    assert_eq!(produce(&east, at_west, 1).await?, (0, 5));
    let refused = refusal(&east, &back).await?;
    ensure!(refused.contains("has taken it back"), "{refused}");
    assert_eq!(produce(&east, survivor, 3).await?, (0, 6));

    // The right direction works, and so does the next round, in which no record is written.
    link(&west, &format!("reverse east --source {} --yes", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    link(&west, "failover east --yes").await?;
    assert_eq!(link(&east, &back).await?["plan"]["topics"][0]["action"], "reverse");
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_waits_for_its_outputs_and_goes_back_in_a_reversal() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-outputs")?;
    let (source, mirror) = two_clusters(&scratch).await?;
    let east = &source.bootstrap();
    let west = &mirror.bootstrap();
    for name in ["inputs", "outputs"] {
        topic::create(east, name, 1).await?;
    }
    traffic::write(east, "inputs", 0, &numbered("input", 0..200))?;
    traffic::write(east, "outputs", 0, &numbered("output", 0..20))?;
    traffic::commit(east, "inputs", 20)?;
    link(&mirror, &format!("create east --source {east} --rate 16KiB")).await?;
    until_committed(&mirror, "inputs", 20).await?;

    // Each batch uses up the link's rate for more than a minute.
    for first in [20, 110] {
        traffic::write(east, "outputs", 0, &numbered(&"x".repeat(12_000), first..first + 90))?;
    }
    traffic::commit(east, "inputs", 200)?;
    // A group without a copied offset shows that the link has read that commit.
    source
        .ask_as_client("group reset-offsets audit --topic outputs --to latest --create --yes")
        .await?;
    let wait = Wait::new("the first offset of a new group", SOON);
    while !mirror.ask_as_client("group list").await?.contains("audit") {
        wait.pause().await?;
    }
    let report = link(&mirror, "failover east --yes").await?["may_be_missing"].to_string();
    ensure!(traffic::values(west, "outputs")?.len() < 200, "the link has kept up");
    assert_eq!(traffic::committed(west, "inputs")?, Some(20));
    for part in [
        "beyond the copy: audit",
        "topic outputs, partition 0: the source has offsets",
        "ACLs",
        "share groups",
    ] {
        ensure!(report.contains(part), "{part} is not in {report}");
    }

    link(&source, &format!("reverse back --source {west} --yes")).await?;
    link(&source, "promote back --yes").await?;
    assert_eq!(traffic::committed(east, "inputs")?, Some(20));
    drop((source, mirror));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reversal_brings_back_what_the_cut_records_have_removed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-recopied")?;
    let (source, mirror) = super::divergence::quickly_purged_source(&scratch).await?;
    let east = &source.bootstrap();
    let west = &mirror.bootstrap();
    topic::create_with(east, "balances", 1, &[("cleanup.policy", "compact")]).await?;
    topic::create(east, "orders", 1).await?;
    let producer = traffic::producer(east, &[("message.max.bytes", "20000")])?;
    let write = |keys: std::ops::Range<usize>, value: &str| {
        for key in numbered("account", keys) {
            producer
                .send(BaseRecord::to("balances").key(&key).payload(value))
                .map_err(|(error, _)| error)?;
        }
        producer.flush(SOON)
    };
    // Large values, so that the partition has several extents.
    write(0..3_000, &"x".repeat(4_000))?;
    traffic::write(east, "orders", 0, &numbered("order", 0..5))?;
    traffic::write(east, "orders", 0, &numbered("order", 5..10))?;
    link(&mirror, &format!("create east --source {east}")).await?;
    until_copied(&mirror, "east").await?;
    link(&mirror, "failover east --yes").await?;

    write(0..3, "unmirrored")?;
    traffic::write(east, "orders", 0, &numbered("unmirrored", 0..5))?;
    assert_eq!(
        topic::delete_records(&mut RawClient::connect(east).await?, "orders", 5).await?,
        (5, 0)
    );
    let wait = Wait::new("the key compaction", SOON);
    while traffic::values(east, "balances")?.len() > 3_000 {
        source.run_beside("topic purge").await?;
        wait.pause().await?;
    }
    let reversal = link(&source, &format!("reverse back --source {west} --yes")).await?;
    assert_eq!(
        reversal["plan"]["topics"][0]["surplus"],
        json!([{"partition": 0, "start": 3_000, "end": 3_003}])
    );
    until_copied(&source, "back").await?;
    link(&source, "verify back").await?;
    assert_eq!(traffic::same_values(west, east, "balances")?.len(), 3_000);
    assert_eq!(traffic::same_values(west, east, "orders")?.len(), 10);
    drop((source, mirror));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mistaken_commands_are_noticed_and_the_log_start_follows_on_request() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-mistakes")?;
    let (east, west) = two_clusters(&scratch).await?;
    let source = &east.bootstrap();
    for name in ["orders", "pii-users"] {
        topic::create(source, name, 1).await?;
    }
    traffic::write(source, "orders", 0, &numbered("order", 0..10))?;
    let flags = format!(
        "--source {source} --exclude-topic pii-* --exclude-topic pii-.* --exclude-group a,b"
    );
    let warnings =
        link(&west, &format!("create east {flags}")).await?["plan"]["warnings"].to_string();
    let is_right =
        warnings.contains("pii-* excludes no topic") && warnings.contains("a,b excludes no group");
    ensure!(is_right && !warnings.contains("pii-.*"), "{warnings}");
    until_copied(&west, "east").await?;

    // With a prefix, this cluster is a valid source.
    let other = format!("create east --source {} --prefix own. --replace", west.bootstrap());
    let refused = refusal(&west, &other).await?;
    ensure!(refused.contains("come from cluster"), "{refused}");

    link(&west, &format!("create east {flags} --log-start --replace")).await?;
    traffic::commit(source, "orders", 7)?;
    topic::delete_records(&mut RawClient::connect(source).await?, "orders", 7).await?;
    let mut client = RawClient::connect(&west.bootstrap()).await?;
    let wait = Wait::new("the log start", SOON);
    while topic::log_start(&mut client, "orders", 0).await? != 7 {
        wait.pause().await?;
    }
    assert_eq!(traffic::committed(&west.bootstrap(), "orders")?, Some(7));
    until_status(&west, "east", |status: &Value| status["settings"]["log_start"] == true).await?;
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_switched_topic_is_a_conflict_once_its_source_has_another_of_that_name() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-replaced")?;
    let (east, west) = two_clusters(&scratch).await?;
    for command in ["topic create kept", "topic create replaced"] {
        east.ask_as_client(command).await?;
    }
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    link(&west, "failover east --topic replaced --yes").await?;
    for command in ["topic delete replaced --yes", "topic create replaced"] {
        east.ask_as_client(command).await?;
    }
    let plan = link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    assert_eq!(plan["plan"]["topics"][1]["action"], "conflict", "{plan}");
    let promoted = link(&west, "promote east --yes").await?["may_be_missing"].to_string();
    ensure!(promoted.contains("topic replaced"), "{promoted}");
    drop((east, west));
    scratch.done();
    Ok(())
}
