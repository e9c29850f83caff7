//! Writes of records.
//!
//! | Module | Task |
//! | --- | --- |
//! | `batched` | the produce of v2: one list of records |
//! | `streamed`, `streamed_record`, `splitter` | the produce of v3: a stream of objects |
//! | `v3_batch` | the batch of v3: one list of such objects |
//! | `v3_append` | the steps that those two share |
//! | `receipts` | the response to a list of records |
//! | `fields` | keys, values, headers and timestamps from JSON |
//! | `appender`, `channels` | the storage of records, each with its own outcome |

mod appender;
mod batched;
mod channels;
mod fields;
mod receipts;
mod splitter;
mod streamed;
mod streamed_record;
mod v3_append;
mod v3_batch;

use axum::http::StatusCode;
use ottla_http_server::{HttpRoute, RouteTable};
use ottla_service::QuotaUse;

pub use appender::TopicAppender;
pub use batched::SentRecordV2;
pub use channels::ProducerChannels;
pub use fields::{RecordEncoder, SentHeaders, malformed};
pub use receipts::{ProduceResponseV2, SchemaIds, check_conversions, respond_with_receipts};

use self::batched::ProduceRequestV2;
use self::streamed_record::{StreamedReceipt, StreamedRecord};
use self::v3_batch::{BatchOutcomesV3, ProduceBatchV3};
use crate::RestState;
use crate::formats::{PLAIN_JSON, RECORD_TYPES};
use crate::metadata::with_partition;

pub fn add_routes(table: &mut RouteTable<RestState>) {
    let batched = |route: HttpRoute| {
        let route = route.body::<ProduceRequestV2<'static>>().consumes(RECORD_TYPES);
        route.returns::<ProduceResponseV2>().quota(QuotaUse::Write)
    };
    let to_topic = HttpRoute::post("/topics/{topic}", "produceV2", "Writes records to a topic.");
    table.add(batched(to_topic), batched::produce);
    let path = "/topics/{topic}/partitions/{partition}";
    let to_partition =
        HttpRoute::post(path, "producePartitionV2", "Writes records to a partition.");
    table.add(batched(with_partition(to_partition)), batched::produce);
    let streamed = HttpRoute::post(
        "/v3/clusters/{cluster_id}/topics/{topic_name}/records",
        "produceRecords",
        "Writes a stream of records, and answers each in order when it is durable.",
    );
    let streamed = streamed.body::<StreamedRecord<'static>>().consumes(&[PLAIN_JSON]);
    let streamed = streamed.produces(&[PLAIN_JSON]).returns::<StreamedReceipt>();
    table.add(streamed.quota(QuotaUse::Write), streamed::produce);
    let batch = HttpRoute::post(
        "/v3/clusters/{cluster_id}/topics/{topic_name}/records:batch",
        "produceRecordBatch",
        "Writes a list of records, and returns the outcome of each under its id.",
    );
    let batch =
        batch.body::<ProduceBatchV3<'static>>().consumes(&[PLAIN_JSON]).produces(&[PLAIN_JSON]);
    let batch = batch.returns_with::<BatchOutcomesV3>(StatusCode::MULTI_STATUS);
    table.add(batch.quota(QuotaUse::Write), v3_batch::produce);
}
