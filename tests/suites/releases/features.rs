//! The data set of `make_features.py`: inline records, transactions, a compacted topic, a share group, users and ACLs.

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::{
    DescribeTransactionsRequest, EndTxnRequest, GroupId, TransactionalId,
};
use ottla_test_kit::keyed;
use ottla_tests::driver::Client;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::security::SecurityFiles;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, committed, topic};

use super::data_set::{self, DataSet};

#[tokio::test]
async fn the_data_of_0_3_0_opens_on_a_directory() -> Result<()> {
    ottla_tests::isolate!(Light, "python");
    let scratch = Scratch::new("releases-features")?;
    let server = data_set::unpack_archive(&scratch, "0.3.0-features").await?;
    open(&scratch, server).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_data_of_0_3_0_opens_on_s3() -> Result<()> {
    ottla_tests::isolate!(Light, "python", "versitygw");
    let scratch = Scratch::new("releases-features-s3")?;
    let server = data_set::unpack_archive(&scratch, "0.3.0-features").await?;
    let s3 = Versitygw::start_new(&scratch).await?;
    open(&scratch, DataSet::move_to_s3(&scratch, server, &s3)?).await?;
    scratch.done();
    Ok(())
}

/// Reads everything and continues the unfinished work. Then reads it again at the newest feature level, merged.
async fn open(scratch: &Scratch, mut server: Ottla) -> Result<()> {
    server.start().await?;
    let bootstrap = server.bootstrap();
    check_records(&bootstrap).await?;
    check_group_offset(&bootstrap).await?;
    commit_open_transaction(&bootstrap).await?;
    continue_share_group(scratch, &bootstrap).await?;

    server.ask("cluster upgrade finalize").await?;
    let wait = Wait::new("the move of the inline records", SOON);
    while server.metric("ottla_inline_bytes").await? != Some(0.0) {
        wait.pause().await?;
    }
    server.succeed("merge run").await?;
    server.stop().await?;
    server.succeed("fsck --deep").await?;
    server.start().await?;
    check_records(&bootstrap).await?;
    let payments = committed::read(&bootstrap, "payments", 1).await?;
    ensure!(payments == [["committed", "open", "behind"]], "{payments:?}");
    server.stop().await?;
    check_users(scratch, server).await
}

async fn check_records(bootstrap: &str) -> Result<()> {
    let large = "large".repeat(4_000);
    let orders =
        [(0, "moved"), (1, &large), (2, "inline in the snapshot"), (3, "inline in the log")];
    check_topic(bootstrap, "orders", &orders).await?;
    check_topic(bootstrap, "latest", &[(1, "b1"), (3, "c1"), (4, "a3")]).await?;
    check_topic(bootstrap, "letters", &[(0, "reject")]).await
}

/// Compares offsets and values. A key is the first letter of its value.
async fn check_topic(bootstrap: &str, name: &str, expected: &[(i64, &str)]) -> Result<()> {
    let records = keyed::decode(&topic::read(bootstrap, name, 0).await?.bytes, &mut 0);
    let found = records
        .iter()
        .map(|(offset, record)| (*offset, record.key.as_deref(), record.value.as_deref()));
    let expected = expected.iter().map(|(offset, value)| (*offset, value.get(..1), Some(*value)));
    ensure!(found.eq(expected), "{name} has {records:?}");
    Ok(())
}

async fn check_group_offset(bootstrap: &str) -> Result<()> {
    let mut client = RawClient::connect(bootstrap).await?;
    let fetched = data_set::fetch_offsets(&mut client, &GroupId("readers".into())).await?;
    let orders = fetched.topics.first().context("the group has no offsets")?;
    ensure!(orders.partitions[0].committed_offset == 2, "{fetched:?}");
    Ok(())
}

async fn commit_open_transaction(bootstrap: &str) -> Result<()> {
    const END_TXN: i16 = 3;
    let visible = committed::read(bootstrap, "payments", 1).await?;
    ensure!(visible == [["committed"]], "{visible:?}");
    let id = TransactionalId("open".into());
    let mut client = RawClient::connect(bootstrap).await?;
    let describe = DescribeTransactionsRequest::default().with_transactional_ids(vec![id.clone()]);
    let described = client.call(0, &describe).await?;
    let open = &described.transaction_states[0];
    ensure!(open.transaction_state.as_str() == "Ongoing", "{open:?}");
    let commit = EndTxnRequest::default()
        .with_transactional_id(id)
        .with_producer_id(open.producer_id)
        .with_producer_epoch(open.producer_epoch)
        .with_committed(true);
    let ended = client.call(END_TXN, &commit).await?;
    ensure!(ended.error_code == 0, "{ended:?}");
    Ok(())
}

/// Only the released record returns, with its delivery count, before a new one.
async fn continue_share_group(scratch: &Scratch, bootstrap: &str) -> Result<()> {
    let batch = topic::batch(&["new".to_owned()], 1, None)?;
    let stored = topic::produce_one(bootstrap, &topic::produce_request("jobs", 0, batch)).await?;
    ensure!(stored == (0, 4), "{stored:?}");
    let log = scratch.path().join("worker.log");
    let worker = Client::Confluent.share(bootstrap, "jobs", "workers", "", &log)?;
    let wait = Wait::new("the delivery of the new record", SOON);
    while !worker.output().contains("delivered 0 4 1") {
        wait.pause().await?;
    }
    let output = worker.output();
    // Partition, offset and delivery count.
    let deliveries = output.lines().filter_map(|line| line.strip_prefix("delivered "));
    ensure!(deliveries.eq(["0 2 2", "0 4 1"]), "{output}");
    Ok(())
}

/// Each user logs in, and reads only the topic of its ACL.
async fn check_users(scratch: &Scratch, server: Ottla) -> Result<()> {
    let files = SecurityFiles::new(scratch)?;
    let mut server = files.secure(server);
    server.start().await?;
    let login =
        format!("--tls-ca {} --password-file {}", files.path("ca.crt"), files.path("password"));
    let consume = async |user: &str, name: &str| {
        server.ask_as_client(&format!("topic consume {name} --exit --user {user} {login}")).await
    };
    ensure!(consume("alice", "orders").await?.ends_with("inline in the log\n"));
    ensure!(consume("bob", "latest").await? == "b1\nc1\na3\n");
    ensure!(consume("alice", "latest").await.is_err());
    ensure!(consume("bob", "orders").await.is_err());
    Ok(())
}
