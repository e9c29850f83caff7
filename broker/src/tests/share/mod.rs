//! Share groups, as their consumers see them. The group is `g`, and its topic `t`.

mod letters;
mod records;
mod sessions;

use std::ops::Range;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::*;
use ottla_test_kit::TestNetwork;
use ottla_test_kit::share::requests::{self, ACCEPT, REJECT, RELEASE, RENEW, SessionRequests};
use ottla_wire::codec::LAG;

use super::{create, fetched, name, produced};
use crate::testing::{Client, World, batch};

/// A member with its connection.
pub(super) struct Sharer {
    client: Client,
    session: SessionRequests,
}

/// The acquired offsets, with their counts.
fn acquired(response: &ShareFetchResponse) -> Vec<(Range<i64>, i16)> {
    assert_eq!(response.error_code, 0);
    let found = &response.responses[0].partitions[0];
    assert_eq!((found.error_code, found.acknowledge_error_code), (0, 0));
    found
        .acquired_records
        .iter()
        .map(|one| (one.first_offset..one.last_offset + 1, one.delivery_count))
        .collect()
}

impl Sharer {
    pub async fn start(world: &World, member: &str) -> Self {
        Self::start_on(world.client().await, member).await
    }

    async fn start_on(mut client: Client, member: &str) -> Self {
        let session =
            SessionRequests::new("g", member, create(&mut client, "t").await.topics[0].topic_id);
        let mut sharer = Self { client, session };
        if sharer.progress().await.0 < 0 {
            assert_eq!(
                sharer.client.call(0, &requests::reset("g", "t", 0..1, 0)).await.error_code,
                0
            );
        }
        sharer
    }

    /// Writes batches of two records.
    async fn write(&mut self, batches: usize) {
        for _ in 0..batches {
            assert_eq!(produced(&mut self.client, "t", batch(&["a", "b"])).await.error_code, 0);
        }
    }

    async fn configure(&mut self, name: &str, value: &str) -> i16 {
        self.client.call(1, &requests::configure(Some("g"), &[(name, value)])).await.responses[0]
            .error_code
    }

    pub async fn acquire(&mut self, records: i32) -> Vec<(Range<i64>, i16)> {
        acquired(
            &self.client.call(2, &self.session.fetch(records, &[]).with_max_wait_ms(3_000)).await,
        )
    }

    async fn acknowledge(&mut self, offsets: Range<i64>, types: &[i8]) -> i16 {
        let response = self.client.call(2, &self.session.acknowledge(offsets, types)).await;
        response
            .responses
            .first()
            .map_or(response.error_code, |topic| topic.partitions[0].error_code)
    }

    /// The start offset and the lag.
    async fn progress(&mut self) -> (i64, i128) {
        let described = self.client.call(1, &requests::describe("g", "t", 0..1)).await;
        let found = &described.groups[0].topics[0].partitions[0];
        (found.start_offset, LAG.get(&found.unknown_tagged_fields))
    }
}
