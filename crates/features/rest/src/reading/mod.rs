//! Reads of records, in *pages*: the records of one response, within one reservation of memory.
//!
//! | Module | Task |
//! | --- | --- |
//! | `by_offset` | a read without an instance |
//! | `tail` | a live tail by server-sent events |
//! | `delivery` | a response that reports whether its connection has taken it |
//! | `render` | the records of a page as JSON |
//! | `fetcher`, `collector` | the batches at some positions, and the records in them |

mod by_offset;
mod collector;
mod delivery;
mod fetcher;
mod render;
mod tail;

use std::time::Duration;

use ottla_http_server::{HttpRequest, HttpResult, HttpRoute, RouteTable};
use ottla_service::{IsolationLevel, QuotaUse};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use by_offset::{OffsetRead, ReadStart, read_from, with_read_parameters};
pub use collector::{CollectedRecord, RecordCollector};
pub use delivery::{counted_bytes, respond_and_report};
pub use fetcher::{
    CollectedPage, PageFetcher, PageTerms, PartitionEnd, ReadPosition, reserve_page,
};
pub use render::{RecordInJson, RecordStyle, RenderState, RenderedRecords, render};

use crate::RestState;
use crate::formats::{EmbeddedFormat, OWN_TYPES, RecordFormats};
use crate::limits::POLL_WAIT_MAX;

/// The records of transactions that a reader sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReadIsolation {
    /// Only those of committed transactions.
    ReadCommitted,
    /// Also those of open and aborted ones.
    ReadUncommitted,
}

impl From<ReadIsolation> for IsolationLevel {
    fn from(isolation: ReadIsolation) -> Self {
        match isolation {
            ReadIsolation::ReadCommitted => Self::ReadCommitted,
            ReadIsolation::ReadUncommitted => Self::ReadUncommitted,
        }
    }
}

/// The formats in the query of a read.
#[derive(Deserialize, JsonSchema)]
struct FormatQuery {
    /// The format of values. By default that of the media type in Accept, or else binary.
    format: Option<EmbeddedFormat>,
    /// The format of keys. By default that of values.
    key_format: Option<EmbeddedFormat>,
}

pub fn add_routes(table: &mut RouteTable<RestState>) {
    let path = "/topics/{topic}/partitions/{partition}/records";
    let read = HttpRoute::get(path, "readRecords", "Reads records from an offset on.");
    let read = with_read_parameters(read).query::<FormatQuery>().produces(OWN_TYPES);
    table.add(read.returns::<by_offset::OffsetPage>(), by_offset::read_records);
    let summary = "Sends the records of a topic as server-sent events.";
    let tail = HttpRoute::get("/topics/{topic}/tail", "tailRecords", summary)
        .query::<tail::TailQuery>()
        .query::<FormatQuery>()
        .header(
            "Last-Event-ID",
            "The id of the last event that the client has. It replaces `from`.",
        )
        .produces(&["text/event-stream"])
        .returns_text("A stream of events, each with one record.");
    table.add(tail.quota(QuotaUse::Read), tail::tail);
}

/// The formats that a read asks for.
fn requested_formats(request: &HttpRequest) -> HttpResult<RecordFormats> {
    let FormatQuery { format, key_format } = request.query()?;
    Ok(RecordFormats::new(key_format, format.or(EmbeddedFormat::of_media_type(request.accepted()))))
}

/// The wait for records that a request asks for; `None` for a negative one, which means the default.
pub fn wait_of(timeout_ms: Option<i64>) -> Option<Duration> {
    let ms = u64::try_from(timeout_ms?).ok()?;
    Some(Duration::from_millis(ms).min(POLL_WAIT_MAX))
}
