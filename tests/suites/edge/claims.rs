//! F41: requests and batches of few bytes that claim very many. The benchmark `edge` has their times.

use anyhow::{Context, Result, ensure};
use ottla_tests::edge::bombs::{Bomb, bombs, header_bomb};
use ottla_tests::edge::{Edge, TOPIC};
use ottla_tests::raw::{RawClient, request_frame, version};
use ottla_tests::{short_or, topic};
use ottla_wire::apis::Api;

/// 2³² − 1 as an unsigned varint: a compact list of 2³² − 2 elements.
const MOST: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 0x0f];

/// 2³¹ − 1, the count of a classic list.
const MOST_CLASSIC: [u8; 4] = [0x7f, 0xff, 0xff, 0xff];

/// A body whose last bytes are a count: API key, version, the bytes before the count, the count.
fn count_bombs() -> Vec<(i16, i16, Vec<u8>)> {
    let compact = |head: &[u8]| [head, &MOST].concat();
    let classic = |head: &[u8]| [head, &MOST_CLASSIC].concat();
    vec![
        (0, 9, compact(&[0, 0, 1, 0, 0, 0, 1])), // Produce: topics
        (0, 9, compact(&[0, 0, 1, 0, 0, 0, 1, 2, 1])), // … partitions of the first
        (0, 3, classic(&[0xff, 0xff, 0, 1, 0, 0, 0, 1])),
        (1, 12, compact(&[0; 25])), // Fetch: topics
        (1, 12, compact(&[&[0; 25][..], &[2, 1]].concat())), // … partitions of the first
        (1, 12, compact(&[&[0; 25][..], &[1]].concat())), // … forgotten topics
        (1, 4, classic(&[0; 17])),
        (2, 7, compact(&[0; 5])),                // ListOffsets: topics
        (2, 7, compact(&[0, 0, 0, 0, 0, 2, 1])), // … partitions of the first
        (3, 12, compact(&[])),                   // Metadata: 309 GB in five bytes
        (3, 4, classic(&[])),                    // … 154 GB
        (8, 8, compact(&[1, 0, 0, 0, 0, 1, 0])), // OffsetCommit: topics
        (9, 8, compact(&[])),                    // OffsetFetch: groups
        (9, 8, compact(&[2, 1])),                // … topics of the first
        (10, 4, compact(&[0])),                  // FindCoordinator: keys
        (11, 9, compact(&[1, 0, 0, 0, 1, 0, 0, 0, 1, 1, 0, 1])), // JoinGroup: protocols
        (13, 4, compact(&[1])),                  // LeaveGroup: members
        (14, 5, compact(&[1, 0, 0, 0, 1, 1, 0, 0, 0])), // SyncGroup: assignments
        (19, 7, compact(&[])),                   // CreateTopics: 481 GB
        (19, 7, compact(&[2, 1, 0, 0, 0, 1, 0, 1])), // … assignments of the first
        (19, 7, compact(&[2, 1, 0, 0, 0, 1, 0, 1, 2, 0, 0, 0, 0])), // … brokers of its first
        (19, 7, compact(&[2, 1, 0, 0, 0, 1, 0, 1, 1])), // … configs of the first
        (20, 6, compact(&[])),                   // DeleteTopics: topics
        (20, 4, compact(&[])),                   // … names
        (23, 4, compact(&[0, 0, 0, 0])),         // OffsetForLeaderEpoch: topics
        (37, 2, compact(&[])),                   // CreatePartitions: topics
        (37, 2, compact(&[2, 1, 0, 0, 0, 1])),   // … assignments of the first
        (18, 3, compact(&[1, 1])),               // ApiVersions: tagged fields
        (22, 4, compact(&[0; 15])),              // InitProducerId: tagged fields
        (60, 0, compact(&[0])),                  // DescribeCluster: tagged fields
    ]
}

#[tokio::test]
async fn f41_a_count_that_the_bytes_cannot_hold_closes_that_connection_only() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut edge = Edge::start("count-bombs", &[]).await?;
    for round in 0..20 {
        for (key, api_version, body) in count_bombs() {
            let api = Api::find(key).context("not served")?;
            let mut client = RawClient::connect(&edge.bootstrap).await?;
            client.send_bytes(&request_frame(api, api_version, &body)).await?;
            let name = api.name;
            client.expect_close().await.with_context(|| format!("{name} {api_version}"))?;
        }
        if round % 5 == 0 {
            edge.serves_others().await?;
        }
    }
    edge.survived(64 << 20).await
}

/// Requests with true counts, whose elements need fifty times their bytes when decoded.
#[tokio::test]
async fn f41_very_many_small_elements_are_refused() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut edge = Edge::start("many-elements", &[]).await?;
    let api = Api::find(3).context("no Metadata")?;
    // 8 million topics with empty names.
    let count = 8_000_000u32;
    let mut body = count.to_be_bytes().to_vec();
    body.resize(4 + 2 * count as usize, 0);
    let frame = request_frame(api, 0, &body);
    for _ in 0..10 {
        let mut client = RawClient::connect(&edge.bootstrap).await?;
        // The server may close before it has read all.
        let _ = client.send_bytes(&frame).await;
        client.expect_close().await?;
        edge.record_peak_memory()?;
    }
    edge.survived(160 << 20).await
}

#[tokio::test]
async fn f41_a_batch_of_72_bytes_with_a_billion_headers_costs_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let edge = Edge::start("header-bomb", &[]).await?;
    let compacted = "compacted";
    topic::create_with(&edge.bootstrap, compacted, 1, &[("cleanup.policy", "compact")]).await?;
    assert_eq!(header_bomb().len(), 72);
    let mut client = RawClient::connect(&edge.bootstrap).await?;
    for name in [TOPIC, compacted] {
        for _ in 0..20 {
            let request = topic::produce_request(name, 0, header_bomb());
            let response = client.call(version::PRODUCE, &request).await?;
            let partition = &response.responses[0].partition_responses[0];
            ensure!(partition.error_code != 0, "{name}: {partition:?}");
        }
    }
    edge.survived(64 << 20).await
}

/// Limits of the unpacked length. A batch of any length may unpack to the first one, a longer one
/// to a multiple of its length, and none to more than the third.
const ANY_RATIO_BYTES: usize = 100 << 20;
const RATIO_MAX: usize = 1_000;
const UNPACKED_BYTES_MAX: usize = 400 << 20;

/// Batches of a topic whose rule needs to see the keys. The largest is of 2 MB.
#[tokio::test]
async fn f41_a_decompression_bomb_is_refused_within_its_cap() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    const INVALID_RECORD: i16 = 87;
    let rounds = short_or(2, 4);
    let bombs = bombs()?;
    let mut edge = Edge::start("decompression-bomb", &[]).await?;
    let name = "compacted";
    let configs = [("cleanup.policy", "compact"), ("max.message.bytes", "4194304")];
    topic::create_with(&edge.bootstrap, name, 1, &configs).await?;
    let mut client = RawClient::connect(&edge.bootstrap).await?;
    for bomb in &bombs {
        let Bomb { codec, packed, .. } = bomb;
        let cap = UNPACKED_BYTES_MAX.min(RATIO_MAX * packed.len()).max(ANY_RATIO_BYTES);
        let reason = format!("the records decompress to more than {cap} bytes");
        for _ in 0..rounds {
            let request = topic::produce_request(name, 0, bomb.batch());
            let response = client.call(version::PRODUCE, &request).await?;
            let partition = &response.responses[0].partition_responses[0];
            ensure!(partition.error_code == INVALID_RECORD, "{codec}: {partition:?}");
            let said = partition.error_message.as_deref().unwrap_or_default();
            ensure!(said.ends_with(&reason), "{codec}: {said:?} instead of {reason:?}");
        }
        edge.record_peak_memory()?;
        let (bytes, grown) = (packed.len(), edge.grown() >> 20);
        println!("f41: {bytes} bytes of {codec}: memory grew by {grown} MiB");
    }
    let counted = edge.server.metric("ottla_produce_rejected_total").await?;
    ensure!(counted == Some((bombs.len() * rounds) as f64), "counted as rejected: {counted:?}");
    edge.survived(64 << 20).await
}
