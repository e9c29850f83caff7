//! Quotas as Kafka's tools see them: the clients that they are for, and their names and values. Shared by
//! DescribeClientQuotas and AlterClientQuotas.
//!
//! Source: `ClientQuotaControlManager`, `QuotaConfig`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::security::{QuotaEntity, QuotaKind};
use ottla_format::limits::ENTITY_TEXT_BYTES_MAX;

use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
/// Kafka's name for the entity type of addresses.
pub const IP: &str = "ip";

/// An error with a text, as all of these requests have it.
pub fn invalid(message: impl Into<String>) -> ServiceError {
    ServiceError::new(Kind::InvalidRequest, message)
}

/// Whether quotas can be for entities of this type.
pub fn is_entity_type(name: &str) -> bool {
    [USER, CLIENT_ID, IP].contains(&name)
}

/// The types and names of an entity; no name stands for the default.
pub fn parts(entity: &QuotaEntity) -> impl Iterator<Item = (&'static str, Option<&str>)> {
    let (first, second) = match entity {
        QuotaEntity::User(user) => ((USER, user), None),
        QuotaEntity::ClientId(id) => ((CLIENT_ID, id), None),
        QuotaEntity::UserAndClientId(user, id) => ((USER, user), Some((CLIENT_ID, id))),
        QuotaEntity::Ip(address) => ((IP, address), None),
    };
    std::iter::once(first).chain(second).map(|(kind, name)| (kind, name.as_deref()))
}

/// The clients that a quota is for.
pub fn entity<'a>(
    parts: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<QuotaEntity, ServiceError> {
    let mut names = BTreeMap::new();
    for (kind, name) in parts {
        if !is_entity_type(kind) {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if name.is_some_and(str::is_empty) {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
        if name.is_some_and(|name| name.len() > ENTITY_TEXT_BYTES_MAX) {
            return Err(invalid(format!("A {kind} is limited to {ENTITY_TEXT_BYTES_MAX} bytes")));
        }
        if names.insert(kind, name.map(Arc::<str>::from)).is_some() {
            return Err(invalid(format!(
                "The client quota entity has more than one component of type {kind}"
            )));
        }
    }
    match [USER, CLIENT_ID, IP].map(|kind| names.remove(kind)) {
        [Some(user), Some(id), None] => Ok(QuotaEntity::UserAndClientId(user, id)),
        [Some(user), None, None] => Ok(QuotaEntity::User(user)),
        [None, Some(id), None] => Ok(QuotaEntity::ClientId(id)),
        [None, None, Some(Some(address))] if address.parse::<std::net::IpAddr>().is_err() => {
            Err(invalid(format!("{address} is not a valid IP")))
        }
        [None, None, Some(address)] => Ok(QuotaEntity::Ip(address)),
        [None, None, None] => Err(invalid("Invalid empty client quota entity")),
        [_, _, Some(_)] => Err(invalid("An IP cannot be combined with a user or client id")),
    }
}

/// The quota with this name, if these clients can have it.
pub fn kind(entity: &QuotaEntity, name: &str) -> Result<QuotaKind, ServiceError> {
    let is_address = matches!(entity, QuotaEntity::Ip(_));
    let fits = |kind: &QuotaKind| is_address == (*kind == QuotaKind::ConnectionCreationRate);
    let kind = QuotaKind::of_name(name).filter(fits);
    kind.ok_or_else(|| invalid(format!("Invalid configuration key {name}")))
}

/// Checks the value of a quota.
pub fn value(kind: QuotaKind, value: f64) -> Result<f64, ServiceError> {
    let name = kind.name();
    if value <= 0.0 {
        return Err(invalid(format!("Quota {name} must be greater than 0")));
    }
    if !value.is_finite() {
        return Err(invalid(format!("Invalid value {value} for configuration {name}")));
    }
    let is_whole =
        !matches!(kind, QuotaKind::RequestPercentage | QuotaKind::ControllerMutationRate);
    if is_whole && value.fract() != 0.0 {
        return Err(invalid(format!("Configuration {name} must be a Long value")));
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(parts: &[(&str, Option<&str>)]) -> Result<QuotaEntity, ServiceError> {
        entity(parts.iter().copied())
    }

    #[test]
    fn quotas_are_for_users_client_ids_both_or_addresses() {
        for accepted in [
            &[("user", Some("alice"))][..],
            &[("client-id", Some("app"))],
            &[("user", Some("alice")), ("client-id", None)],
            &[("ip", Some("10.0.0.1"))],
        ] {
            assert_eq!(parts(&of(accepted).unwrap()).collect::<Vec<_>>(), accepted);
        }
        assert!(of(&[("client-id", None), ("user", Some("alice"))]).is_ok());
        for refused in [
            &[][..],
            &[("broker", Some("1"))],
            &[("user", Some(""))],
            &[("user", None), ("user", Some("bob"))],
            &[("user", None), ("ip", None)],
            &[("ip", Some("nowhere"))],
        ] {
            assert!(of(refused).is_err(), "{refused:?}");
        }
    }

    #[test]
    fn each_kind_of_clients_has_quotas_of_its_own() {
        let (user, ip) = (of(&[("user", None)]).unwrap(), of(&[("ip", None)]).unwrap());
        let check = |entity, name, given| value(kind(entity, name)?, given);
        assert_eq!(check(&user, "producer_byte_rate", 1e6), Ok(1e6));
        assert_eq!(check(&user, "request_percentage", 12.5), Ok(12.5));
        assert_eq!(check(&ip, "connection_creation_rate", 7.0), Ok(7.0));
        assert!(check(&user, "producer_byte_rate", 0.5).is_err());
        assert!(check(&user, "connection_creation_rate", 7.0).is_err());
        assert!(check(&ip, "producer_byte_rate", 7.0).is_err());
        for refused in [f64::NAN, f64::INFINITY, 0.0, -1.0] {
            assert!(check(&user, "request_percentage", refused).is_err(), "{refused}");
        }
    }
}
