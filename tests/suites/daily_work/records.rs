//! Records from standard input and to standard output.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::topic;
use rdkafka::config::ClientConfig;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::{Value, json};

use super::{FIRST_MS, Operator, RUN_WITHIN, write_minutes};

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

#[tokio::test]
async fn records_keep_their_bytes_and_are_found_by_time_and_from_the_end() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-records")?;
    let server = Ottla::start_new(&scratch).await?;
    let operator = Operator { bootstrap: server.bootstrap() };
    produces_lines(&operator).await?;
    consumes_from_positions(&operator).await?;
    consumes_everything_of_another_producer(&operator).await?;
    scratch.done();
    Ok(())
}

async fn produces_lines(operator: &Operator) -> Result<()> {
    operator.ask("topic create lines -p 1 -c max.message.bytes=300").await?;
    let produce = "topic produce lines -k =";
    operator.run(produce, "\u{feff}a=1\r\nb=2\r\n\r\n \r\n".as_bytes(), 0).await?;
    let utf16: Vec<u8> = "\u{feff}c=é".encode_utf16().flat_map(u16::to_le_bytes).collect();
    operator.run(produce, &utf16, 0).await?;
    let long = format!("f=6\nlong={}\nnever=0\n", "x".repeat(400));
    for (input, reason) in [
        ("d=4\ne=5\nalone\nnever=0\n", "line 3 has no key separator '='; lines 1 to 2 are stored"),
        ("\nnever=0\n", "line 1 has no key separator '=' (it is blank); nothing is stored"),
        (&long, "line 2 is longer than the topic's max.message.bytes"),
    ] {
        let (_, errors) = operator.run(produce, input.as_bytes(), 1).await?;
        ensure!(errors.contains(reason), "{errors}");
    }
    operator.prints("topic consume lines -e -k :", "a:1\nb:2\nc:é\nd:4\ne:5\nf:6\n").await?;

    // More than one batch of this topic holds.
    let bytes = b"\xef\xbb\xbf\x1b[2J\xff\r\n".repeat(50);
    operator.run("topic produce lines --raw", &bytes, 0).await?;
    ensure!(operator.run("topic consume lines --from 6 --exit", b"", 0).await?.0 == bytes);
    operator.refuses("topic produce lines -p 1", 4, "topic lines has no partition 1").await
}

async fn consumes_from_positions(operator: &Operator) -> Result<()> {
    topic::create(&operator.bootstrap, "times", 3).await?;
    write_minutes(&operator.bootstrap, "times", &[0, 1, 0, 1, 0, 0]).await?;
    for (flags, expected) in [
        ("--last 3", "m3\nm4\nm5\n"),
        ("--last 2 --partition 1 --print-partition --print-offset", "1\t0\tm1\n1\t1\tm3\n"),
        ("--last 100 --follow --count 2", "m0\nm1\n"),
        ("--from -1 --exit", "m5\nm3\n"),
        ("--from 2025-12-23T14:03:30Z --exit", "m4\nm5\n"),
        (&format!("--offset @{} -p 1 -e", FIRST_MS / 1_000 + 180), "m3\n"),
        ("--from 1m --exit", ""),
        ("--from-beginning --max-messages 1 --property print.key=true", "\tm0\n"),
        ("--from end --timeout-ms 1", ""),
    ] {
        operator.prints(&format!("topic consume times {flags}"), expected).await?;
    }
    operator.refuses("topic consume times --from end -n 1 --timeout-ms 1", 6, "no record").await
}

async fn consumes_everything_of_another_producer(operator: &Operator) -> Result<()> {
    operator.ask("topic create codecs -p 1").await?;
    // A producer sends a batch uncompressed unless that makes it shorter.
    let value = "compressible ".repeat(100);
    for codec in CODECS {
        let producer: BaseProducer = ClientConfig::new()
            .set("bootstrap.servers", &operator.bootstrap)
            .set("compression.codec", codec)
            .set("enable.idempotence", "true")
            .create()?;
        let headers = [Some(&b"\xfe"[..]), None, Some(b"")].into_iter();
        let headers =
            headers.fold(OwnedHeaders::new(), |all, value| all.insert(Header { key: "h", value }));
        let record = BaseRecord::to("codecs").key(b"\xff\0").payload(&value).headers(headers);
        producer.send(record).map_err(|(error, _)| error)?;
        producer.send(BaseRecord::<str, str>::to("codecs").key("")).map_err(|(error, _)| error)?;
        producer.flush(RUN_WITHIN)?;
    }
    let printed = operator.ask("topic consume codecs --exit -o json").await?;
    let records: Vec<Value> =
        printed.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    ensure!(records.len() == 2 * CODECS.len(), "{printed}");
    let headers = json!([
        {"key": "h", "value": "\u{fffd}", "valueBase64": "/g=="},
        {"key": "h", "value": null},
        {"key": "h", "value": ""},
    ]);
    for [full, tombstone] in records.as_chunks().0 {
        ensure!(full["keyBase64"] == "/wA=" && full["value"] == *value, "{full}");
        ensure!(full["headerList"] == headers && full["headers"] == json!({"h": ""}), "{full}");
        ensure!(tombstone["key"] == "" && tombstone["value"].is_null(), "{tombstone}");
    }
    Ok(())
}

#[tokio::test]
async fn the_last_records_are_counted_without_markers_and_aborted_ones() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-last")?;
    let node = Ottla::start_new(&scratch).await?;
    let operator = Operator { bootstrap: node.bootstrap() };
    let instance = ottla::connect(&node.bootstrap()).await?;
    instance.create_topic("orders", 2, &[]).await?;
    let mut producer =
        instance.producer_with(ottla::ProducerOptions::transactional("shop")).await?;
    for number in 0..4 {
        let record = |value: String| {
            ottla::Record::new(value).with_partition(number % 2).with_timestamp(number.into())
        };
        producer.send("orders", [record(format!("m{number}"))]).await?;
        producer.commit().await?;
        producer.send("orders", vec![record("aborted".to_owned()); 9]).await?;
        producer.abort().await?;
    }
    for (flags, expected) in [
        ("--last 1 --partition 0", "m2\n"),
        ("--last 2 --partition 1", "m1\nm3\n"),
        ("--last 3", "m1\nm2\nm3\n"),
        ("--last 9", "m0\nm1\nm2\nm3\n"),
        ("--last 0", ""),
    ] {
        operator.prints(&format!("topic consume orders {flags}"), expected).await?;
    }
    scratch.done();
    Ok(())
}
