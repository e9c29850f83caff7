//! The quota that applies to a client, and the clients that share it.
//!
//! Source: Kafka's `ClientQuotaManager.DefaultQuotaCallback`.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_control_api::names::NameScope;
use ottla_control_api::security::{QuotaEntity, QuotaKind, SecuritySnapshot};
use ottla_model::NamespaceName;

/// The clients that share a quota. A default gives each user, client id or address its own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum QuotaSharers {
    User(Arc<str>),
    ClientId(NamespaceName, Arc<str>),
    UserAndClientId(Arc<str>, Arc<str>),
    Address(IpAddr),
    /// All callers of a namespace, under its limit.
    Namespace(NamespaceName),
}

/// The value and the sharers of the most specific quota of a kind. Unlike in Kafka, a default also applies to an empty
/// client id. `user` is the stored name, and only the quotas of its namespace apply.
pub(super) fn of_client(
    tables: &SecuritySnapshot,
    kind: QuotaKind,
    user: &Arc<str>,
    client_id: &Arc<str>,
) -> Option<(QuotaSharers, f64)> {
    let scope = NameScope::of_stored(user).allowing_reserved(tables.has_escaped_names());
    let local_user: Arc<str> = NamespaceName::split(user).1.into();
    let named_user = || Some(local_user.clone());
    let named_id = || Some(client_id.clone());
    let precedence = [
        QuotaEntity::UserAndClientId(named_user(), named_id()),
        QuotaEntity::UserAndClientId(named_user(), None),
        QuotaEntity::User(named_user()),
        QuotaEntity::UserAndClientId(None, named_id()),
        QuotaEntity::UserAndClientId(None, None),
        QuotaEntity::User(None),
        QuotaEntity::ClientId(named_id()),
        QuotaEntity::ClientId(None),
    ];
    precedence.iter().find_map(|entity| {
        let value = value_of(tables, &scope.stored_quota(entity)?, kind)?;
        let sharers = match entity {
            QuotaEntity::User(_) => QuotaSharers::User(user.clone()),
            QuotaEntity::ClientId(_) => {
                QuotaSharers::ClientId(NamespaceName::of_stored(user), client_id.clone())
            }
            _ => QuotaSharers::UserAndClientId(user.clone(), client_id.clone()),
        };
        Some((sharers, value))
    })
}

/// The connection rates of named addresses, which may be stored in any spelling.
pub(super) fn of_addresses(tables: &SecuritySnapshot) -> impl Iterator<Item = (IpAddr, f64)> {
    tables.quotas().filter_map(|(entity, _)| {
        let QuotaEntity::Ip(Some(address)) = entity else { return None };
        let address = address.parse::<IpAddr>().ok()?.to_canonical();
        Some((address, value_of(tables, entity, QuotaKind::ConnectionCreationRate)?))
    })
}

/// The value of an entity's own quota. A 0, which only earlier releases have accepted, is none: it would lock out
/// the operator who comes to remove it.
pub(super) fn value_of(
    tables: &SecuritySnapshot,
    entity: &QuotaEntity,
    kind: QuotaKind,
) -> Option<f64> {
    tables.quotas_of(entity).get(kind).filter(|value| *value > 0.0)
}
