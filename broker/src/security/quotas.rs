//! Quotas as Kafka's tools see them: the clients that they are for, and their names and values. Shared by
//! DescribeClientQuotas and AlterClientQuotas.
//!
//! Quotas are kept and shown. Nothing enforces them yet.
//!
//! Source: `ClientQuotaControlManager`, `QuotaConfig`.

use ottla_format::command::{ConfigEntity, EntityKind};
use ottla_format::limits::ENTITY_TEXT_BYTES_MAX;

use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// Kafka's names for the kinds of clients.
const KINDS: [(&str, EntityKind); 3] =
    [("user", EntityKind::User), ("client-id", EntityKind::ClientId), ("ip", EntityKind::Ip)];

/// The quotas of users and client ids, and whether each is a whole number.
const OF_CLIENTS: &[(&str, bool)] = &[
    ("consumer_byte_rate", true),
    ("controller_mutation_rate", false),
    ("producer_byte_rate", true),
    ("request_percentage", false),
];

/// The quotas of addresses.
const OF_ADDRESSES: &[(&str, bool)] = &[("connection_creation_rate", true)];

/// An error with a text, as all of these requests have it.
pub(crate) fn invalid(message: impl Into<String>) -> ServiceError {
    ServiceError::new(Kind::InvalidRequest, message)
}

/// The kind of clients with this name.
pub(crate) fn kind_of(name: &str) -> Option<EntityKind> {
    KINDS.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind)
}

/// Kafka's name for a kind of clients; `None` for a broker.
pub(crate) fn name_of(kind: EntityKind) -> Option<&'static str> {
    KINDS.iter().find(|(_, known)| *known == kind).map(|(name, _)| *name)
}

/// The clients that a quota is for.
pub(crate) fn entity<'a>(
    parts: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<ConfigEntity, ServiceError> {
    let mut entity = ConfigEntity::new();
    for (kind, name) in parts {
        let Some(known) = kind_of(kind) else {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        };
        if name.is_some_and(str::is_empty) {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
        if name.is_some_and(|name| name.len() > ENTITY_TEXT_BYTES_MAX) {
            return Err(invalid(format!("A {kind} is limited to {ENTITY_TEXT_BYTES_MAX} bytes")));
        }
        if entity.insert(known, name.map(str::to_owned)).is_some() {
            return Err(invalid(format!(
                "The client quota entity has more than one component of type {kind}"
            )));
        }
    }
    let is_address = entity.contains_key(&EntityKind::Ip);
    if entity.is_empty() || (is_address && entity.len() > 1) {
        return Err(invalid("Invalid empty client quota entity"));
    }
    if let Some(Some(address)) = entity.get(&EntityKind::Ip)
        && address.parse::<std::net::IpAddr>().is_err()
    {
        return Err(invalid(format!("{address} is not a valid IP")));
    }
    Ok(entity)
}

/// Checks a quota for these clients, and returns its value as it is kept.
pub(crate) fn value(entity: &ConfigEntity, name: &str, value: f64) -> Result<String, ServiceError> {
    let is_address = entity.contains_key(&EntityKind::Ip);
    let known = if is_address { OF_ADDRESSES } else { OF_CLIENTS };
    let Some((_, is_whole)) = known.iter().find(|(known, _)| *known == name) else {
        return Err(invalid(format!("Invalid configuration key {name}")));
    };
    if *is_whole && value.fract() != 0.0 {
        return Err(invalid(format!("Configuration {name} must be a Long value")));
    }
    if !value.is_finite() || value < 0.0 {
        return Err(invalid(format!("Invalid value {value} for configuration {name}")));
    }
    Ok(value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(parts: &[(&str, Option<&str>)]) -> Result<ConfigEntity, ServiceError> {
        entity(parts.iter().copied())
    }

    #[test]
    fn quotas_are_for_users_client_ids_both_or_addresses() {
        assert!(parts(&[("user", Some("alice"))]).is_ok());
        assert!(parts(&[("client-id", None), ("user", Some("alice"))]).is_ok());
        assert!(parts(&[("ip", Some("10.0.0.1"))]).is_ok());
        for refused in [
            &[][..],
            &[("broker", Some("1"))],
            &[("user", Some(""))],
            &[("user", None), ("user", Some("bob"))],
            &[("user", None), ("ip", None)],
            &[("ip", Some("nowhere"))],
        ] {
            assert!(parts(refused).is_err(), "{refused:?}");
        }
    }

    #[test]
    fn each_kind_of_clients_has_quotas_of_its_own() {
        let (user, ip) = (parts(&[("user", None)]).unwrap(), parts(&[("ip", None)]).unwrap());
        assert_eq!(value(&user, "producer_byte_rate", 1e6).unwrap(), "1000000");
        assert_eq!(value(&user, "request_percentage", 12.5).unwrap(), "12.5");
        assert_eq!(value(&ip, "connection_creation_rate", 7.0).unwrap(), "7");
        assert!(value(&user, "producer_byte_rate", 0.5).is_err());
        assert!(value(&user, "connection_creation_rate", 7.0).is_err());
        assert!(value(&ip, "producer_byte_rate", 7.0).is_err());
        assert!(value(&user, "request_percentage", f64::NAN).is_err());
    }
}
