//! The list of sources, and the reading, opening and deletion of one.

use ottla_appends::{
    SOURCE_KEY, SOURCE_KIND, SourceRefusal, SourceWriter, listed_summary, read_summary,
};
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult, no_content};
use ottla_model::ResourceType;
use ottla_service::owned::{OwnedDocuments, OwnerQuery};
use schemars::JsonSchema;
use serde::Serialize;

use super::replies::{DescribedSource, ShownPosition, of_cause, of_refusal, of_source_service};
use super::writing_port;
use crate::RestState;
use crate::errors::{of_service, unavailable};

/// Up to 1,000 sources, by name.
#[derive(Serialize, JsonSchema)]
pub struct SourcePage {
    sources: Vec<DescribedSource>,
    /// The `after` of the next page; null behind the last source.
    next_after: Option<String>,
}

pub async fn list(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let query = OwnerQuery {
        after: request.query_value("after").unwrap_or_default(),
        kind: SOURCE_KIND.to_owned(),
        key: SOURCE_KEY.to_owned(),
    };
    let owners = state.backend.service.list_owners(request.caller(), &query).await;
    let owners = owners.map_err(of_service)?;
    let mut sources = Vec::with_capacity(owners.len());
    for owner in &owners {
        let mut source = listed_summary(&owner.id, owner.value.as_deref());
        if source.is_none() {
            let owned = read(&state, &request, &owner.id).await?;
            // One unreadable source does not hide the others.
            source = read_summary(&owner.id, &owned).unwrap_or_default();
        }
        sources.extend(source.map(DescribedSource::from));
    }
    let next_after = owners.last().map(|owner| owner.id.clone());
    Ok(request.json(&SourcePage { sources, next_after }))
}

pub async fn get(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let name = request.parameter("source");
    let owned = read(&state, &request, name).await?;
    let source = read_summary(name, &owned).and_then(|found| found.ok_or(SourceRefusal::Missing));
    let source = source.map_err(|refusal| of_refusal(name, &refusal))?;
    if request.flag("archived") {
        let service = &state.backend.service;
        let waited = service.await_owned_archive(request.caller(), name, owned.version).await;
        if !waited.map_err(of_service)? {
            return Err(unavailable("the cluster has been restored meanwhile; retry"));
        }
    }
    Ok(request.json(&DescribedSource::from(source)))
}

pub async fn open(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let port = writing_port(&state, &request)?;
    let name = port.name;
    let _turn = state.source_turns.wait(&port).await?;
    let access = port.service.access(port.caller);
    let entry = access.audit("OpenSource", ResourceType::TransactionalId, name);
    let surroundings = port.surroundings();
    let opened = SourceWriter::open(port, surroundings).await;
    let opened = opened.map_err(|failed| of_cause(name, failed.cause));
    entry.finish(&opened);
    let writer = opened?;
    let position = ShownPosition::of(writer.position());
    Ok(request.json(&DescribedSource { name: name.to_owned(), epoch: writer.epoch(), position }))
}

pub async fn delete(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let name = request.parameter("source");
    let owned = read(&state, &request, name).await?;
    if let Err(refusal @ SourceRefusal::OtherKind(_)) = read_summary(name, &owned) {
        return Err(of_refusal(name, &refusal));
    }
    let deleted = state.backend.service.delete_owned(request.caller(), name).await;
    deleted.map(|()| no_content()).map_err(|error| of_source_service(name, error))
}

async fn read(state: &RestState, request: &HttpRequest, name: &str) -> HttpResult<OwnedDocuments> {
    let owned = state.backend.service.read_owned(request.caller(), name, SOURCE_KEY).await;
    owned.map_err(|error| of_source_service(name, error))
}
