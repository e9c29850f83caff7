//! DescribeClientQuotas (key 48), versions 0–1: the quotas that were set, by a filter.
//!
//! - v1: flexible versions.
//!
//! Sources: KIP-546, Kafka's `DescribeClientQuotasRequest.json`, `ClientQuotasImage.describe`.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use kafka_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::security::{QuotaEntity, Quotas};
use ottla_service::security::quotas::entities;
use ottla_service::{ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{
    self, ApiResponse, CloseConnection, EncodedResponse, ErrorCodes, PendingResponse,
    RequestContext,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeClientQuotas,
    start: |request| Box::pin(respond(request)),
    refuse: request::refuse::<DescribeClientQuotasResponse>,
};

/// Kafka's numbers for the ways to match clients of a kind.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// Answers a request. The response may be far longer than the request: its memory is reserved before it is made.
async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, mut request, memory, responses, .. } = scope;
    let body: DescribeClientQuotasRequest = request.decode()?;
    let encoder = request.encoder(service);
    drop(request);
    let found = async { Ok((service.stored_quotas(caller).await?, Filter::new(&body)?)) };
    let (tables, filter) = match found.await {
        Ok(found) => found,
        Err(error) => {
            let response = DescribeClientQuotasResponse::refusal(body, encoder.version, &error);
            return encoder.encode(responses, response).await.map(PendingResponse::ready);
        }
    };
    let matching = || tables.quotas().filter(|(entity, _)| filter.matches(entity));
    let bytes: usize = matching().map(|(entity, quotas)| entry_bytes(entity, quotas)).sum();
    let reserved = responses.reserve(bytes.min(responses.bytes_max())).await?;
    let entries = matching().map(|(entity, quotas)| entry(entity, quotas)).collect();
    let response = DescribeClientQuotasResponse::default().with_entries(Some(entries));
    let frame = encoder.frame(response)?;
    drop((body, memory));
    let memory = responses.correct(reserved, frame.len()).await?;
    Ok(PendingResponse::ready(EncodedResponse { frame, memory }))
}

impl ApiResponse for DescribeClientQuotasResponse {
    type Request = DescribeClientQuotasRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default()
            .with_error_code(error.code())
            .with_error_message(error.text())
            .with_entries(None)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeClientQuotasResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

/// The kinds of clients that a quota must be for; `Some`: with this name, or the default.
struct Filter {
    kinds: BTreeMap<String, Option<Option<String>>>,
    /// It must be for no others.
    is_strict: bool,
}

impl Filter {
    fn new(request: &DescribeClientQuotasRequest) -> Result<Self, ServiceError> {
        let mut kinds = BTreeMap::new();
        for component in &request.components {
            let name = &*component.entity_type;
            if name.is_empty() {
                return Err(entities::invalid("Unexpected empty filter component entity type"));
            }
            if !entities::is_entity_type(name) {
                let message = format!("Unsupported entity type {name}");
                return Err(ServiceError::new(Kind::Unsupported, message));
            }
            let wanted = match (component.match_type, component._match.as_deref()) {
                (EXACT, Some(name)) => Some(Some(name.to_owned())),
                (DEFAULT, None) => Some(None),
                (ANY, None) => None,
                (other, _) => {
                    let message = format!("Match type {other} is not valid with this match string");
                    return Err(entities::invalid(message));
                }
            };
            if kinds.insert(name.to_owned(), wanted).is_some() {
                let message =
                    format!("Entity type {name} cannot appear more than once in the filter.");
                return Err(entities::invalid(message));
            }
        }
        if kinds.contains_key(entities::IP) && kinds.len() > 1 {
            return Err(entities::invalid("An IP cannot be combined with a user or client id"));
        }
        Ok(Self { kinds, is_strict: request.strict })
    }

    fn matches(&self, entity: &QuotaEntity) -> bool {
        let matches = |(kind, wanted): (&String, &Option<Option<String>>)| {
            entities::parts(entity).any(|(found, name)| {
                found == kind && wanted.as_ref().is_none_or(|wanted| wanted.as_deref() == name)
            })
        };
        (!self.is_strict || entities::parts(entity).count() == self.kinds.len())
            && self.kinds.iter().all(matches)
    }
}

fn entry(entity: &QuotaEntity, quotas: &Quotas) -> EntryData {
    let parts = entities::parts(entity).map(|(kind, name)| {
        EntityData::default()
            .with_entity_type(StrBytes::from_static_str(kind))
            .with_entity_name(name.map(kafka_text))
    });
    let values = quotas.iter().map(|(kind, value)| {
        ValueData::default().with_key(StrBytes::from_static_str(kind.name())).with_value(value)
    });
    EntryData::default().with_entity(parts.collect()).with_values(values.collect())
}

/// The memory of an entry as a structure, which is more than it takes encoded.
fn entry_bytes(entity: &QuotaEntity, quotas: &Quotas) -> usize {
    let part_bytes =
        |(_, name): (_, Option<&str>)| size_of::<EntityData>() + name.map_or(0, str::len);
    size_of::<EntryData>()
        + entities::parts(entity).map(part_bytes).sum::<usize>()
        + quotas.iter().count() * size_of::<ValueData>()
}
