//! Credentials and quotas as configs of their clients: their form below feature level 10.
//!
//! ```text
//! SCRAM-SHA-256 = iterations=4096,salt=<hex>,stored_key=<hex>,server_key=<hex>      of a named user
//! producer_byte_rate = 1000000               of a user, a client id, both, or an address
//! ```
//!
//! The raise to level 10 moves the configs that this file can read, so its rules never change.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use ottla_model::ScramMechanism;

use super::{QuotaEntity, QuotaKind, ScramCredential, SecurityChange, SecurityEntry, SecurityKey};
use crate::command::{ChangeEntityConfigs, ConfigEntity, EntityConfigs, EntityKind};

impl SecurityChange {
    /// The change that sets or removes this config; `None` when the config is neither a credential nor a quota.
    pub fn of_config(entity: &ConfigEntity, name: &str, value: Option<&str>) -> Option<Self> {
        let change = match (config_key(entity, name)?, value) {
            (key, None) => Self::Remove(key),
            (SecurityKey::Credential { user, mechanism }, Some(text)) => {
                let credential = Arc::new(parse_credential(text)?);
                Self::Put(SecurityEntry::Credential { user, mechanism, credential })
            }
            (SecurityKey::Quota { entity, kind }, Some(text)) => {
                let value = text.parse().ok().filter(|value: &f64| value.is_finite())?;
                Self::Put(SecurityEntry::Quota { entity, kind, value })
            }
            (_, Some(_)) => return None,
        };
        change.check().is_ok().then_some(change)
    }

    /// The same change as one of a config; `None` unless it is about a credential or a quota.
    pub fn to_config(&self) -> Option<ChangeEntityConfigs> {
        let (key, value) = match self {
            Self::Put(entry @ SecurityEntry::Credential { credential, .. }) => {
                (entry.key(), Some(credential_text(credential)))
            }
            Self::Put(entry @ SecurityEntry::Quota { value, .. }) => {
                (entry.key(), Some(value.to_string()))
            }
            Self::Remove(key) => (key.clone(), None),
            Self::Put(_)
            | Self::RenewToken { .. }
            | Self::ConfigureGroup(_)
            | Self::ChangeNamespace(_) => return None,
        };
        let (entity, name) = match key {
            SecurityKey::Credential { user, mechanism } => {
                (QuotaEntity::User(Some(user)), mechanism.name())
            }
            SecurityKey::Quota { entity, kind } => (entity, kind.name()),
            _ => return None,
        };
        let changes = [(name.to_owned(), value)].into();
        Some(ChangeEntityConfigs::new(config_entity(entity), changes))
    }
}

/// The credentials and quotas among configs, each with the entity and the name of its config.
pub fn security_in_configs(
    configs: &EntityConfigs,
) -> impl Iterator<Item = (&ConfigEntity, &str, SecurityEntry)> {
    configs.iter().flat_map(|(entity, of_entity)| {
        of_entity.iter().filter_map(move |(name, value)| {
            match SecurityChange::of_config(entity, name, Some(value))? {
                SecurityChange::Put(entry) => Some((entity, name.as_str(), entry)),
                _ => None,
            }
        })
    })
}

/// The configs of an entity for `Debug`, without the values of credentials.
pub struct ShownConfigs<'a, V>(pub &'a BTreeMap<String, V>);

impl<V: fmt::Debug> fmt::Debug for ShownConfigs<'_, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for (name, value) in self.0 {
            match mechanism_named(name) {
                Some(_) => map.entry(name, &format_args!("..")),
                None => map.entry(name, value),
            };
        }
        map.finish()
    }
}

fn mechanism_named(name: &str) -> Option<ScramMechanism> {
    [ScramMechanism::Sha256, ScramMechanism::Sha512].into_iter().find(|one| one.name() == name)
}

fn config_key(entity: &ConfigEntity, name: &str) -> Option<SecurityKey> {
    let mut parts = entity.iter().map(|(kind, name)| (*kind, name.as_deref().map(Arc::from)));
    let entity = match (parts.next()?, parts.next(), parts.next()) {
        ((EntityKind::User, user), None, _) => QuotaEntity::User(user),
        ((EntityKind::ClientId, client_id), None, _) => QuotaEntity::ClientId(client_id),
        ((EntityKind::Ip, address), None, _) => QuotaEntity::Ip(address),
        ((EntityKind::User, user), Some((EntityKind::ClientId, client_id)), None) => {
            QuotaEntity::UserAndClientId(user, client_id)
        }
        _ => return None,
    };
    match (mechanism_named(name), entity) {
        (Some(mechanism), QuotaEntity::User(Some(user))) => {
            Some(SecurityKey::Credential { user, mechanism })
        }
        (_, entity) => Some(SecurityKey::Quota { entity, kind: QuotaKind::of_name(name)? }),
    }
}

fn config_entity(entity: QuotaEntity) -> ConfigEntity {
    let parts = match entity {
        QuotaEntity::User(user) => vec![(EntityKind::User, user)],
        QuotaEntity::ClientId(client_id) => vec![(EntityKind::ClientId, client_id)],
        QuotaEntity::UserAndClientId(user, client_id) => {
            vec![(EntityKind::User, user), (EntityKind::ClientId, client_id)]
        }
        QuotaEntity::Ip(address) => vec![(EntityKind::Ip, address)],
    };
    parts.into_iter().map(|(kind, name)| (kind, name.as_deref().map(str::to_owned))).collect()
}

fn credential_text(credential: &ScramCredential) -> String {
    let ScramCredential { iterations, salt, stored_key, server_key } = credential;
    let to_hex = |bytes: &Bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let [salt, stored_key, server_key] = [salt, stored_key, server_key].map(to_hex);
    format!("iterations={iterations},salt={salt},stored_key={stored_key},server_key={server_key}")
}

fn parse_credential(text: &str) -> Option<ScramCredential> {
    let mut fields = text.split(',');
    let mut field = |prefix: &str| fields.next()?.strip_prefix(prefix);
    let credential = ScramCredential {
        iterations: field("iterations=")?.parse().ok()?,
        salt: parse_hex(field("salt=")?)?,
        stored_key: parse_hex(field("stored_key=")?)?,
        server_key: parse_hex(field("server_key=")?)?,
    };
    fields.next().is_none().then_some(credential)
}

fn parse_hex(text: &str) -> Option<Bytes> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from(digit(pair.first()?)? * 16 + digit(pair.get(1)?)?).ok();
    text.as_bytes().chunks(2).map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CREDENTIAL: &str = "iterations=4096,salt=73616c74,stored_key=00ff10,server_key=c1f3";

    fn entity(parts: &[(EntityKind, Option<&str>)]) -> ConfigEntity {
        parts.iter().map(|(kind, name)| (*kind, name.map(str::to_owned))).collect()
    }

    #[test]
    fn configs_of_earlier_releases_are_read_and_written_again_as_they_were() {
        use EntityKind::{ClientId, Ip, User};
        for (parts, name, value) in [
            (&[(User, Some("alice"))][..], "SCRAM-SHA-256", CREDENTIAL),
            (&[(User, Some("a"))], "SCRAM-SHA-512", "iterations=1,salt=,stored_key=,server_key="),
            (&[(User, None)], "request_percentage", "12.5"),
            (&[(ClientId, Some("app"))], "consumer_byte_rate", "0"),
            (&[(User, Some("alice")), (ClientId, None)], "producer_byte_rate", "1000000"),
            (&[(ClientId, None)], "controller_mutation_rate", "0.1"),
            (&[(Ip, Some("::1"))], "connection_creation_rate", "7"),
        ] {
            for value in [Some(value), None] {
                let entity = entity(parts);
                let change = SecurityChange::of_config(&entity, name, value).unwrap();
                let changes = [(name.to_owned(), value.map(str::to_owned))].into();
                assert_eq!(change.to_config(), Some(ChangeEntityConfigs::new(entity, changes)));
            }
        }
        let credential = parse_credential(CREDENTIAL).unwrap();
        assert_eq!((credential.iterations, &credential.salt[..]), (4_096, &b"salt"[..]));
        assert_eq!(credential.stored_key[..], [0, 0xff, 0x10]);
        assert_eq!(credential.server_key[..], [0xc1, 0xf3]);
    }

    #[test]
    fn other_configs_are_no_entries() {
        use EntityKind::{Broker, ClientId, Group, User};
        for (parts, name, value) in [
            (&[(Broker, None), (ClientId, Some("metrics"))][..], "producer_byte_rate", "1"),
            (&[(Group, Some("g"))], "producer_byte_rate", "1"),
            (&[], "producer_byte_rate", "1"),
            (&[(User, None)], "SCRAM-SHA-256", CREDENTIAL),
            (&[(User, Some("a"))], "scram-sha-256", CREDENTIAL),
            (&[(User, Some("a"))], "SCRAM-SHA-256", &CREDENTIAL[..CREDENTIAL.len() - 1]),
            (&[(User, Some("a"))], "SCRAM-SHA-256", "iterations=1,salt=é,stored_key=,server_key="),
            (&[(User, Some("a"))], "producer_byte_rate", "NaN"),
        ] {
            assert_eq!(SecurityChange::of_config(&entity(parts), name, Some(value)), None);
        }
    }

    #[test]
    fn debug_shows_no_key_in_either_form() {
        let alice = entity(&[(EntityKind::User, Some("alice"))]);
        let change = SecurityChange::of_config(&alice, "SCRAM-SHA-256", Some(CREDENTIAL)).unwrap();
        for shown in [format!("{change:?}"), format!("{:?}", change.to_config())] {
            assert!(shown.contains("alice"), "{shown}");
            assert!(!shown.contains("salt") && !shown.contains("key"), "{shown}");
        }
    }
}
