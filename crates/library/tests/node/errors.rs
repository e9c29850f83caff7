//! The kinds and messages of the library's errors, on an instance in memory without a port.

use ottla_library::{Error, ErrorKind, Fault, Options, ReadOptions, Record, Start, open};

/// TOPIC_AUTHORIZATION_FAILED
const DENIED: i16 = 29;

#[track_caller]
fn expect_error<T>(result: Result<T, Error>, kind: ErrorKind, part: &str) -> Error {
    let Err(error) = result else { panic!("no error with {part:?}") };
    assert!(error.kind() == kind && error.to_string().contains(part), "{error:?}");
    error
}

#[tokio::test]
async fn a_bad_url_or_setting_is_named() {
    expect_error(open("ftp://host/topics").await, ErrorKind::Invalid, "ftp");
    let misspelt = Options::new().set("node.memory_limt", "1GiB").open("memory:").await;
    expect_error(misspelt, ErrorKind::Invalid, "node.memory_limt");
}

#[tokio::test]
async fn an_error_of_a_topic_names_the_topic_or_its_config() {
    let instance = open("memory:").await.unwrap();
    assert_eq!(instance.bootstrap_servers(), None);
    instance.create_topic("orders", 2, &[]).await.unwrap();
    expect_error(instance.create_topic("orders", 2, &[]).await, ErrorKind::AlreadyExists, "orders");
    expect_error(instance.create_topic("a b", 1, &[]).await, ErrorKind::Invalid, "a b");
    let configured = instance.configure_topic("orders", &[("retention.ms", "soon")]).await;
    expect_error(configured, ErrorKind::Invalid, "retention.ms");
    expect_error(instance.delete_topic("absent").await, ErrorKind::NotFound, "absent");
    expect_error(instance.offsets("absent").await, ErrorKind::NotFound, "absent");
    expect_error(instance.reader("absent", Start::Earliest).await, ErrorKind::NotFound, "absent");
    let beyond = ReadOptions::from(Start::Earliest).partition(2);
    expect_error(instance.reader("orders", beyond).await, ErrorKind::NotFound, "partition 2");
    instance.close().await.unwrap();
    expect_error(instance.topics().await, ErrorKind::Closed, "closed");
}

#[tokio::test]
async fn a_refused_send_has_kafkas_code_and_leaves_the_producer_usable() {
    let instance = open("memory:").await.unwrap();
    instance.create_topic("orders", 1, &[]).await.unwrap();
    let mut producer = instance.producer().await.unwrap();
    instance.inject(Fault::error(DENIED).on("Produce")).await.unwrap();
    let denied = producer.send("orders", [Record::new("denied")]).await;
    assert_eq!(expect_error(denied, ErrorKind::Denied, "orders").kafka_code(), Some(DENIED));
    let records = [Record::new("valid"), Record::new("unplaced").with_partition(7)];
    let refused = producer.send("orders", records).await.unwrap_err();
    assert_eq!(refused.refused_record(), Some(1), "{refused:?}");
    assert_eq!(producer.send("orders", [Record::new("stored")]).await.unwrap()[0].offset, 0);
    instance.close().await.unwrap();
}
