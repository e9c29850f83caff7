//! Ordered appends. `ottla_appends` has the rules.
//!
//! A broker keeps nothing of a source. Each request reads its document, and has a producer of its own.
//!
//! | Module | Task |
//! | --- | --- |
//! | `append` | the append |
//! | `manage` | the list of sources; the reading, opening and deletion of one |
//! | `replies` | positions and errors in JSON |
//! | `turns` | the order of one broker's requests for a source |

mod append;
mod manage;
mod replies;
mod turns;

use axum::http::StatusCode;
use ottla_appends::ServiceSourcePort;
use ottla_http_server::{HttpRequest, HttpResult, HttpRoute, RouteTable};
use ottla_model::ResourceType;
use ottla_service::{AclOperation, QuotaUse};

pub use turns::SourceTurns;

use self::replies::{DescribedSource, SourceFailure};
use crate::RestState;
use crate::formats::{
    AVRO_V2, BINARY_V2, JSON_SCHEMA_V2, JSON_V2, OWN_TYPES, PLAIN_JSON, PROTOBUF_V2,
};

/// The media types of an append. Plain JSON stands for the format `json`.
const APPEND_TYPES: &[&str] =
    &[PLAIN_JSON, BINARY_V2, JSON_V2, AVRO_V2, PROTOBUF_V2, JSON_SCHEMA_V2];

pub fn add_routes(table: &mut RouteTable<RestState>) {
    let list = HttpRoute::get("/sources", "listSources", "Lists sources with their positions.")
        .query_parameter::<String>("after", "The `next_after` of the previous page.");
    table.add(list.produces(OWN_TYPES).returns::<manage::SourcePage>(), manage::list);
    let get = HttpRoute::get("/sources/{source}", "getSource", "Reads the position of a source.")
        .query_parameter::<String>("archived", "`true` waits until a restore would keep it.");
    table.add(get.produces(OWN_TYPES).returns::<DescribedSource>(), manage::get);
    let summary = "Forgets a source and its position. Its records stay.";
    let delete = HttpRoute::delete("/sources/{source}", "deleteSource", summary);
    table.add(delete.produces(OWN_TYPES).returns_nothing(StatusCode::NO_CONTENT), manage::delete);
    let summary = "Gives a source a new epoch, which fences its earlier writers.";
    let open = HttpRoute::post("/sources/{source}/open", "openSource", summary);
    table.add(open.produces(OWN_TYPES).returns::<DescribedSource>(), manage::open);
    let summary = "Stores the records that a source lacks with their last position, all or none.";
    let append = HttpRoute::post("/sources/{source}/records", "appendToSource", summary)
        .body::<append::SourceAppend<'static>>()
        .consumes(APPEND_TYPES)
        .produces(OWN_TYPES)
        .returns::<append::SourceAppended>()
        .returns_with::<SourceFailure>(StatusCode::CONFLICT);
    table.add(append.quota(QuotaUse::Write), append::append);
}

/// The port to the source of a request. It checks the right to write before the request waits, or creates anything.
fn writing_port<'a>(
    state: &'a RestState,
    request: &'a HttpRequest,
) -> HttpResult<ServiceSourcePort<'a>> {
    let service = &*state.backend.service;
    let caller = request.caller();
    let name = request.parameter("source");
    service.access(caller).require(AclOperation::Write, ResourceType::TransactionalId, name)?;
    Ok(ServiceSourcePort { service, caller, channel: state.channels.of(service, caller), name })
}
