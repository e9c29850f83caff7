//! DescribeClientQuotas (key 48), versions 0–1: the quotas that were set, by a filter.
//!
//! - v1: flexible versions.
//!
//! Sources: KIP-546, Kafka's `DescribeClientQuotasRequest.json`, `ClientQuotasImage.describe`.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use kafka_protocol::messages::{ApiKey, DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::{ConfigEntity, EntityKind};

use super::Handler;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::security::quotas;
use crate::service::{Caller, Service, ServiceError, ServiceErrorKind as Kind};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeClientQuotas,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<DescribeClientQuotasResponse>,
};

/// Kafka's numbers for the ways to match clients of a kind.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    match describe(service, caller, request).await {
        Ok(entries) => DescribeClientQuotasResponse::default().with_entries(Some(entries)),
        Err(error) => DescribeClientQuotasResponse::default()
            .with_error_code(error.code())
            .with_error_message(error.text())
            .with_entries(None),
    }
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

async fn describe(
    service: &Service,
    caller: &Caller,
    request: DescribeClientQuotasRequest,
) -> Result<Vec<EntryData>, ServiceError> {
    let filter = Filter::new(&request)?;
    let set = service.entity_configs(caller).await?;
    let matching = set.into_iter().filter(|(entity, _)| filter.matches(entity));
    let entries = matching.map(|(entity, quotas)| entry(&entity, &quotas));
    // A user may have credentials only.
    Ok(entries.filter(|entry| !entry.values.is_empty()).collect())
}

/// The kinds of clients that a quota must be for; `Some`: with this name, or the default.
struct Filter {
    kinds: BTreeMap<EntityKind, Option<Option<String>>>,
    /// It must be for no others.
    is_strict: bool,
}

impl Filter {
    fn new(request: &DescribeClientQuotasRequest) -> Result<Self, ServiceError> {
        let mut kinds = BTreeMap::new();
        for component in &request.components {
            let name = &*component.entity_type;
            if name.is_empty() {
                return Err(quotas::invalid("Unexpected empty filter component entity type"));
            }
            let Some(kind) = quotas::kind_of(name) else {
                let message = format!("Unsupported entity type {name}");
                return Err(ServiceError::new(Kind::Unsupported, message));
            };
            let wanted = match (component.match_type, component._match.as_deref()) {
                (EXACT, Some(name)) => Some(Some(name.to_owned())),
                (DEFAULT, None) => Some(None),
                (ANY, None) => None,
                (other, _) => {
                    let message = format!("Match type {other} is not valid with this match string");
                    return Err(quotas::invalid(message));
                }
            };
            if kinds.insert(kind, wanted).is_some() {
                let message =
                    format!("Entity type {name} cannot appear more than once in the filter.");
                return Err(quotas::invalid(message));
            }
        }
        if kinds.contains_key(&EntityKind::Ip) && kinds.len() > 1 {
            return Err(quotas::invalid("An IP cannot be combined with a user or client id"));
        }
        Ok(Self { kinds, is_strict: request.strict })
    }

    fn matches(&self, entity: &ConfigEntity) -> bool {
        let matches = |(kind, wanted): (&EntityKind, &Option<Option<String>>)| {
            let found = entity.get(kind);
            found.is_some_and(|found| wanted.as_ref().is_none_or(|wanted| wanted == found))
        };
        // Brokers have configs of the same form.
        !entity.contains_key(&EntityKind::Broker)
            && !entity.contains_key(&EntityKind::Group)
            && (!self.is_strict || entity.len() == self.kinds.len())
            && self.kinds.iter().all(matches)
    }
}

fn entry(entity: &ConfigEntity, quotas: &BTreeMap<String, String>) -> EntryData {
    let parts = entity.iter().filter_map(|(kind, name)| {
        let kind = StrBytes::from_static_str(quotas::name_of(*kind)?);
        let name = name.as_deref().map(kafka_text);
        Some(EntityData::default().with_entity_type(kind).with_entity_name(name))
    });
    // Quotas are numbers. Credentials, which are configs of users too, are not.
    let values = quotas.iter().filter_map(|(name, value)| {
        Some(ValueData::default().with_key(kafka_text(name)).with_value(value.parse().ok()?))
    });
    EntryData::default().with_entity(parts.collect()).with_values(values.collect())
}
