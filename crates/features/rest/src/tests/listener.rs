//! The encodings of bodies, and the methods that every path has.

use std::io::Write as _;

use anyhow::{Result, ensure};
use serde_json::json;

use super::{column, create_instance, media_type, start};
use crate::limits::{PRODUCE_BYTES_MAX, REQUEST_BYTES_MAX};

const MARK: &[u8] = b"\xef\xbb\xbf";

fn gzip(plain: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(plain)?;
    Ok(encoder.finish()?)
}

#[tokio::test]
async fn a_body_may_have_a_byte_order_mark_and_be_compressed() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("t", 1, &[]).await?;
    let v2 = rest.header("content-type", &media_type("json")).header("content-encoding", "gzip");
    let long = "€".repeat(50_000);
    let text = format!("\u{feff}{}", json!({"records": [{"value": long}]}));
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for body in [text.as_bytes(), &gzip(text.as_bytes())?, &utf16] {
        v2.send("POST", "/topics/t", body).await?.json(200)?;
    }
    let stream = format!("/v3/clusters/{}/topics/t/records", broker.service().cluster_id());
    let object = json!({"value": {"type": "JSON", "data": long}}).to_string();
    let body = gzip(&[MARK, object.repeat(2).as_bytes()].concat())?;
    let answers =
        rest.header("content-encoding", "gzip").send("POST", &stream, &body).await?.text();
    ensure!(answers.lines().count() == 2, "{answers}");
    let read = rest.get("/topics/t/partitions/0/records?format=json").await?.json(200)?;
    ensure!(column(&read["records"], "value") == json!(vec![long; 5]));

    let mut event = rest.header("content-type", "application/octet-stream");
    for (name, value) in [("specversion", "1.0"), ("id", "1"), ("source", "s"), ("type", "t")] {
        event = event.header(&format!("ce-{name}"), value);
    }
    event.send("POST", "/topics/t/events", MARK).await?.json(200)?;
    ensure!(rest.get("/topics/t/partitions/0/events/5").await?.body == MARK);
    Ok(())
}

#[tokio::test]
async fn limits_apply_after_decompression() -> Result<()> {
    let (_broker, rest) = start().await?;
    let compressed = rest.header("content-encoding", "gzip");
    let padded = |bytes: usize| gzip(&[&b"{}"[..], &vec![b' '; bytes - 2]].concat());
    compressed.send("POST", "/consumers/g", &padded(REQUEST_BYTES_MAX)?).await?.json(200)?;
    compressed.send("POST", "/consumers/g", &padded(REQUEST_BYTES_MAX + 1)?).await?.error(413)?;
    let members = padded(1 << 20)?.repeat((PRODUCE_BYTES_MAX >> 20) + 1);
    let v2 = compressed.header("content-type", &media_type("json"));
    v2.send("POST", "/topics/t", &members).await?.error(413)?;
    let whole = padded(2)?;
    let message =
        compressed.send("POST", "/consumers/g", &whole[..whole.len() - 1]).await?.error(400)?;
    ensure!(message.contains("gzip"), "{message}");
    Ok(())
}

#[tokio::test]
async fn head_and_options_are_answered_and_poll_nothing() -> Result<()> {
    let (_broker, rest) = start().await?;
    let records = format!("{}/records", create_instance(&rest, "g", "a", json!({})).await?);
    let mut connection = rest.connect().await?;
    for (path, status) in [("/", 200), ("/topics", 200), ("/topics/missing", 404), (&records, 405)]
    {
        connection.send_head("HEAD", path, Some(0)).await?;
        // A body would spoil the next response.
        ensure!(connection.reply_head().await?.status == status, "{path}");
    }
    for (path, allowed) in [
        ("/topics/t", Some("GET, HEAD, OPTIONS, POST")),
        (&records, Some("GET, OPTIONS")),
        ("*", None),
    ] {
        let reply = connection.send("OPTIONS", path, b"").await?;
        ensure!(reply.status == 200 && reply.header("allow") == allowed, "{path}: {reply:?}");
    }
    connection.send("OPTIONS", "/nothing", b"").await?.error(404).map(drop)
}
