//! The routes of instances. Each turns its request into a command.

use axum::http::StatusCode;
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult, HttpRoute, RouteTable, no_content};
use ottla_service::{QuotaUse, ServiceErrorKind as Kind, random_uuid};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::commands::{
    AssignmentV2, InstanceCommand, InstanceKey, NamedOffsetV2, OffsetListV2, PartitionListV2,
    PollTerms, PositionsV2, SubscribedTopicsV2, SubscriptionV2,
};
use super::consumer::of_group;
use super::directory::{InstanceAnswer, NameOrigin};
use super::settings::NewInstanceV2;
use crate::RestState;
use crate::errors::{BAD_REQUEST, UNKNOWN_PARTITION, UNPROCESSABLE, failure, quoted};
use crate::formats::EmbeddedFormat;
use crate::json_text::BoundedList;
use crate::limits::{INSTANCE_TEXT_BYTES_MAX, PARTITIONS_MAX, REQUEST_BYTES_MAX};
use crate::reading::{RecordInJson, respond_and_report};
use crate::writing::malformed;

/// The characters that a segment of a path has in percent-encoding.
const ESCAPED_IN_PATH: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

const INSTANCE: &str = "/consumers/{group}/instances/{instance}";
const SUBSCRIPTION: &str = "/consumers/{group}/instances/{instance}/subscription";
const ASSIGNMENTS: &str = "/consumers/{group}/instances/{instance}/assignments";
const POSITIONS: &str = "/consumers/{group}/instances/{instance}/positions";
const BEGINNING: &str = "/consumers/{group}/instances/{instance}/positions/beginning";
const END: &str = "/consumers/{group}/instances/{instance}/positions/end";
const OFFSETS: &str = "/consumers/{group}/instances/{instance}/offsets";
const RECORDS: &str = "/consumers/{group}/instances/{instance}/records";

/// A new instance.
#[derive(Serialize, JsonSchema)]
struct CreatedInstanceV2 {
    instance_id: String,
    /// Any broker serves this path.
    base_uri: String,
}

/// The offsets of the last processed records. Without any, a commit stores the positions.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct CommitV2 {
    offsets: Option<BoundedList<NamedOffsetV2, PARTITIONS_MAX>>,
}

/// The terms of a poll.
#[derive(Deserialize, JsonSchema)]
struct PollQuery {
    /// The wait for a record in milliseconds; at most 60,000.
    timeout: Option<i64>,
    /// The most bytes of keys and values. The first record may have more.
    max_bytes: Option<i64>,
    /// Further fields of each record, with a comma between them: `headers`, `timestamp`.
    include: Option<String>,
}

pub fn add_routes(table: &mut RouteTable<RestState>) {
    let done = |route: HttpRoute| route.returns_nothing(StatusCode::NO_CONTENT);
    let route =
        HttpRoute::post("/consumers/{group}", "createInstance", "Creates a consumer instance.");
    table.add(route.optional_body::<NewInstanceV2>().returns::<CreatedInstanceV2>(), create);
    let route = HttpRoute::delete(INSTANCE, "deleteInstance", "Deletes an instance.");
    table.add(done(route), |state, request| run(state, request, InstanceCommand::Delete));
    let route =
        HttpRoute::post(SUBSCRIPTION, "subscribe", "Joins the group, with topics or a pattern.");
    table.add(done(route.body::<SubscriptionV2>()), |state, request| {
        run_with_body(state, request, InstanceCommand::Subscribe)
    });
    let route = HttpRoute::get(SUBSCRIPTION, "getSubscription", "Lists the subscribed topics.");
    table.add(route.returns::<SubscribedTopicsV2>(), |state, request| {
        run(state, request, InstanceCommand::GetSubscription)
    });
    let route = HttpRoute::delete(SUBSCRIPTION, "unsubscribe", "Gives up all partitions.");
    table.add(done(route), |state, request| run(state, request, InstanceCommand::Unsubscribe));
    let route = HttpRoute::post(ASSIGNMENTS, "assign", "Assigns partitions, without the group.");
    table.add(done(route.body::<PartitionListV2>()), |state, request| {
        run_with_body(state, request, InstanceCommand::Assign)
    });
    let route =
        HttpRoute::get(ASSIGNMENTS, "getAssignments", "Lists the partitions of an instance.");
    table.add(route.returns::<AssignmentV2>(), |state, request| {
        run(state, request, InstanceCommand::GetAssignment)
    });
    add_offset_routes(table);
    let route =
        HttpRoute::get(RECORDS, "pollRecords", "Returns the next records.").changing_state();
    table
        .add(route.query::<PollQuery>().returns::<Vec<RecordInJson>>().quota(QuotaUse::Read), poll);
}

fn add_offset_routes(table: &mut RouteTable<RestState>) {
    let done = |route: HttpRoute| route.returns_nothing(StatusCode::NO_CONTENT);
    let route = HttpRoute::post(POSITIONS, "seek", "Sets the next records to read.");
    table.add(done(route.body::<PositionsV2>()), |state, request| {
        run_with_body(state, request, InstanceCommand::Seek)
    });
    let route = HttpRoute::post(BEGINNING, "seekToBeginning", "Continues at the first records.");
    table.add(done(route.body::<PartitionListV2>()), |state, request| {
        run_with_body(state, request, InstanceCommand::SeekToBeginning)
    });
    let route = HttpRoute::post(END, "seekToEnd", "Continues behind the last records.");
    table.add(done(route.body::<PartitionListV2>()), |state, request| {
        run_with_body(state, request, InstanceCommand::SeekToEnd)
    });
    let summary =
        "Commits the offsets behind the named ones. Without a body, commits the positions.";
    let route = HttpRoute::post(OFFSETS, "commitOffsets", summary).optional_body::<CommitV2>();
    table.add(route.returns::<Vec<NamedOffsetV2>>(), commit);
    let route = HttpRoute::get(
        OFFSETS,
        "getCommittedOffsets",
        "Returns the committed offsets of the partitions in the body.",
    );
    table.add(route.optional_body::<PartitionListV2>().returns::<OffsetListV2>(), get_committed);
}

/// The object in the body of a request, if it has one.
async fn read_optional<T: DeserializeOwned>(request: &mut HttpRequest) -> HttpResult<Option<T>> {
    let body = request.read_text(REQUEST_BYTES_MAX).await?;
    match body.trim_ascii() {
        b"" | b"null" => Ok(None),
        [b'[', ..] => Err(failure(UNPROCESSABLE, "the body must be a JSON object")),
        json => serde_json::from_slice(json).map(Some).map_err(|error| malformed(&error)),
    }
}

fn key_of(request: &HttpRequest, name: &str) -> InstanceKey {
    let principal = request.caller().principal.to_string();
    InstanceKey { principal, group: request.parameter("group").to_owned(), name: name.to_owned() }
}

async fn create(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let sent: NewInstanceV2 = read_optional(&mut request).await?.unwrap_or_default();
    let settings = sent.settings()?;
    let service = &state.backend.service;
    let group = request.parameter("group");
    if group.len() > INSTANCE_TEXT_BYTES_MAX {
        return Err(failure(
            UNPROCESSABLE,
            format!("the name of a group has at most {INSTANCE_TEXT_BYTES_MAX} bytes"),
        ));
    }
    let allowed =
        service.groups(request.caller()).authorize_consumer(group.into(), std::iter::empty());
    allowed.map_err(|error| of_group(Kind::Group(error)))?;
    let (name, origin) = match sent.name()? {
        Some(name) => (name.to_owned(), NameOrigin::Chosen),
        None => (format!("rest-consumer-{}", random_uuid(service.random())), NameOrigin::Random),
    };
    Box::pin(state.instances.create(request.caller(), &key_of(&request, &name), origin, settings))
        .await?;
    let base_uri = format!(
        "{}/consumers/{}/instances/{}",
        request.base_url(),
        utf8_percent_encode(group, ESCAPED_IN_PATH),
        utf8_percent_encode(&name, ESCAPED_IN_PATH)
    );
    Ok(request.json(&CreatedInstanceV2 { instance_id: name, base_uri }))
}

async fn run(
    state: RestState,
    request: HttpRequest,
    command: InstanceCommand,
) -> HttpResult<HttpResponse> {
    let key = key_of(&request, request.parameter("instance"));
    let is_poll = matches!(command, InstanceCommand::Poll(_));
    let InstanceAnswer { text, report } = tokio::select! {
        biased;
        answer = Box::pin(state.instances.run(request.caller(), key, command)) => answer?,
        end = request.caller().until_ended(), if is_poll => return Err(end),
    };
    Ok(match report {
        Some(report) => respond_and_report(&request, text, move || report.delivered()),
        None if text.is_empty() => no_content(),
        None => request.respond(StatusCode::OK, text),
    })
}

async fn run_with_body<T: DeserializeOwned>(
    state: RestState,
    mut request: HttpRequest,
    command: fn(T) -> InstanceCommand,
) -> HttpResult<HttpResponse> {
    let missing = || failure(UNPROCESSABLE, "this request needs a JSON object");
    let command = command(read_optional(&mut request).await?.ok_or_else(missing)?);
    run(state, request, command).await
}

async fn commit(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let sent: Option<CommitV2> = read_optional(&mut request).await?;
    let offsets = sent.and_then(|sent| sent.offsets).map(|offsets| OffsetListV2 { offsets });
    run(state, request, InstanceCommand::Commit(offsets)).await
}

async fn get_committed(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let missing = || failure(UNKNOWN_PARTITION, r#"this GET needs a body: {"partitions": [...]}"#);
    let named = read_optional(&mut request).await?.ok_or_else(missing)?;
    run(state, request, InstanceCommand::GetCommitted(named)).await
}

async fn poll(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let query: PollQuery = request.query()?;
    let mut terms = PollTerms {
        timeout_ms: query.timeout,
        bytes_max: query
            .max_bytes
            .and_then(|bytes| usize::try_from(bytes).ok())
            .filter(|bytes| *bytes > 0),
        format: EmbeddedFormat::of_media_type(request.accepted()),
        has_headers: false,
        has_timestamps: false,
    };
    for field in query.include.iter().flat_map(|fields| fields.split_terminator(',')) {
        match field {
            "headers" => terms.has_headers = true,
            "timestamp" => terms.has_timestamps = true,
            _ => {
                return Err(failure(
                    BAD_REQUEST,
                    format!("include has {}; use headers or timestamp", quoted(field)),
                ));
            }
        }
    }
    run(state, request, InstanceCommand::Poll(terms)).await
}
