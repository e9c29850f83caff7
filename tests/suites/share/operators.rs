//! Kafka's tools and `ottla group`.

use ottla_test_kit::share::requests::{ACCEPT, REJECT, RELEASE, SessionRequests};
use ottla_tests::kafka_tools::KafkaTools;
use serde_json::Value;

use super::*;

#[tokio::test]
#[ignore = "make test-long"]
async fn the_tools_of_kafka_consume_describe_reset_and_delete() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("share-tools")?;
    let cluster = start_cluster(&scratch).await?;
    let bootstrap = &cluster.bootstrap();
    topic::create(bootstrap, TOPIC, 2).await?;
    write(bootstrap, 0..2, &["job"; 50]).await?;
    let mut tools = KafkaTools::start(bootstrap)?;
    tools.expect("features", "describe", &["share.version"]).await?;
    tools
        .output("configs", "--alter --group workers --add-config share.auto.offset.reset=earliest")
        .await?;
    let read = tools
        .output_to_the_end(
            "console-share-consumer",
            "--topic jobs --group workers --max-messages 100",
        )
        .await?;
    assert_eq!(read.lines().filter(|line| *line == "job").count(), 100);
    for (arguments, shown) in [
        ("--list --state", "workers Empty"),
        ("--describe --group workers", "50 0"),
        ("--describe --group workers --state", "Empty 0"),
        (
            "--reset-offsets --group workers --topic jobs --to-earliest --execute",
            "workers jobs 1 0",
        ),
        ("--describe --group workers", "0 50"),
    ] {
        tools.expect("share-groups", arguments, &[shown]).await?;
    }
    tools.expect("groups", "--list", &["workers Share share"]).await?;
    tools
        .expect(
            "share-consumer-perf-test",
            "--topic jobs --group workers --num-records 100 --threads 2",
            &[" 100, "],
        )
        .await?;
    tools
        .expect("share-groups", "--delete-offsets --group workers --topic jobs", &["Successful"])
        .await?;
    tools.expect("share-groups", "--delete --group workers", &["successful"]).await?;
    assert_eq!(tools.output("share-groups", "--list").await?.trim(), "");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_cli_and_the_admin_api_show_lag_records_in_flight_and_redeliveries() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("share-cli")?;
    let node = ottla_tests::ottla::Ottla::start_new(&scratch).await?;
    topic::create(&node.bootstrap(), TOPIC, 1).await?;
    write(&node.bootstrap(), 0..1, &["job"; 10]).await?;
    let mut client = RawClient::connect(&node.bootstrap()).await?;
    let id =
        client.call(0, &requests::reset("workers", TOPIC, 0..1, 0)).await?.responses[0].topic_id;
    let mut session = SessionRequests::new("workers", "m", id);
    for acknowledged in [&[][..], &[(0, 0..2, ACCEPT), (0, 2..5, RELEASE), (0, 5..6, REJECT)]] {
        client.call(2, &session.fetch(10, acknowledged).with_max_wait_ms(60_000)).await?;
    }
    write(&node.bootstrap(), 0..1, &["job"]).await?;
    let figures = async || {
        let shown: Value =
            serde_json::from_str(&node.ask_as_client("group lag workers -o json").await?)?;
        anyhow::Ok(
            ["committed", "lag", "inFlight", "redelivered", "failed"]
                .map(|key| shown["items"][0][key].clone()),
        )
    };
    assert_eq!(figures().await?, [2, 8, 7, 3, 1]);
    let (_, body) = ottla_tests::http::get(node.admin_port(), "/v1/group?group=workers").await?;
    ensure!(body.contains(r#""inFlight":7"#) && body.contains(r#""redelivered":3"#), "{body}");
    assert_eq!(serde_json::from_str::<Value>(&body)?["lag"], 8);
    let waiting = ottla_tests::wait::Wait::new("the group in the list", ottla_tests::wait::SOON);
    let listed = loop {
        let (_, body) = ottla_tests::http::get(node.admin_port(), "/v1/groups").await?;
        match serde_json::from_str::<Value>(&body)?["items"].get(0) {
            Some(listed) => break listed.clone(),
            None => waiting.pause().await?,
        }
    };
    ensure!(listed["lag"] == 8 && listed["protocol"] == "share", "{listed}");
    for command in ["group list", "group describe workers"] {
        let shown = node.ask_as_client(command).await.context(command)?;
        ensure!(shown.contains("share"), "{shown}");
    }
    node.ask_as_client("group reset-offsets workers --topic jobs --to-offset 9 --execute").await?;
    assert_eq!(figures().await?, [9, 2, 0, 0, 0]);
    node.ask_as_client("group delete workers --yes").await?;
    ensure!(!node.ask_as_client("group list").await?.contains("workers"));
    scratch.done();
    Ok(())
}
