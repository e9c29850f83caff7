//! AlterClientQuotas (key 49), versions 0–1: sets and removes quotas. They are kept for the whole cluster,
//! and each broker enforces them by itself. Clients that a request names twice keep their quotas.
//!
//! - v1: flexible versions.
//!
//! Sources: KIP-546, Kafka's `AlterClientQuotasRequest.json`,
//! `ClientQuotaControlManager.alterClientQuotas`.

use std::collections::BTreeMap;

use kafka_protocol::messages::alter_client_quotas_request::EntryData;
use kafka_protocol::messages::alter_client_quotas_response::{
    EntityData, EntryData as EntryResult,
};
use kafka_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_service::change_turns::ChangeTurns;
use ottla_service::repeated::repeated;
use ottla_service::security::quotas::entities;
use ottla_service::{Caller, QuotaAlteration, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterClientQuotas,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AlterClientQuotasResponse>,
};

/// The clients of an entry: their kinds and names.
type NamedClients = BTreeMap<StrBytes, Option<StrBytes>>;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    mut request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let editor = match service.quota_editor(caller) {
        Ok(editor) => editor,
        Err(kind) => return AlterClientQuotasResponse::refusal(request, version, &kind.into()),
    };
    let twice = repeated(request.entries.iter().map(clients));
    request.entries.retain(|entry| !twice.contains(&clients(entry)));
    let duplicate = entities::invalid("Duplicate client quota entity.");
    let mut results = Vec::with_capacity(request.entries.len());
    results.extend(twice.into_iter().map(|named| result(named, Err(duplicate.clone()))));
    let mut turns = ChangeTurns::new();
    let mut checked = Vec::with_capacity(request.entries.len());
    for entry in &request.entries {
        checked.push(turns.next().await.and_then(|()| alteration(entry)));
    }
    let altered = match request.validate_only {
        true => checked.into_iter().map(|checked| checked.map(drop)).collect(),
        false => editor.alter(checked).await,
    };
    let altered = request.entries.iter().zip(altered);
    results.extend(altered.map(|(entry, altered)| result(clients(entry), altered)));
    AlterClientQuotasResponse::default().with_entries(results)
}

impl ApiResponse for AlterClientQuotasResponse {
    type Request = AlterClientQuotasRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let results =
            request.entries.iter().map(|entry| result(clients(entry), Err(error.clone())));
        Self::default().with_entries(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AlterClientQuotasResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.entries.iter().for_each(|entry| count(entry.error_code));
    }
}

fn clients(entry: &EntryData) -> NamedClients {
    let parts = entry.entity.iter();
    parts.map(|part| (part.entity_type.clone(), part.entity_name.clone())).collect()
}

fn result(clients: NamedClients, altered: Result<(), ServiceError>) -> EntryResult {
    let part = |(kind, name)| EntityData::default().with_entity_type(kind).with_entity_name(name);
    let entity = clients.into_iter().map(part).collect();
    let result = EntryResult::default().with_entity(entity);
    match altered {
        Ok(()) => result.with_error_message(None),
        Err(error) => result.with_error_code(error.code()).with_error_message(error.text()),
    }
}

fn alteration(entry: &EntryData) -> Result<QuotaAlteration, ServiceError> {
    let parts = entry.entity.iter().map(|part| (&*part.entity_type, part.entity_name.as_deref()));
    let entity = entities::entity(parts)?;
    let mut values = BTreeMap::new();
    for quota in &entry.ops {
        // Also for a removal: the name must be one that clients of this kind can have.
        let kind = entities::kind(&entity, &quota.key)?;
        let value = (!quota.remove).then(|| entities::value(kind, quota.value)).transpose()?;
        if values.insert(kind, value).is_some() {
            return Err(entities::invalid(format!("Duplicate quota key {}", kind.name())));
        }
    }
    Ok(QuotaAlteration { entity, values })
}
