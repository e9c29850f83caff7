//! The entries of topics, users, ACLs and quotas as a file spells them, and their checks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ottla_client::acls::principal;
use ottla_client::credentials::secrets::read_secret_file;
use ottla_client::quotas::{EntityParts, assignment, entity_parts};
use ottla_client::topic_changes::without_unit;
use ottla_control_api::topic_configs;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, ResourceType, ScramMechanism,
};
use ottla_sasl::limits::{ITERATIONS_MAX, ITERATIONS_MIN};
use serde::{Deserialize, Serialize};

use super::document::whole_number;

/// A topic.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct DeclaredTopic {
    /// Its name.
    pub name: String,
    /// `None`: the default of the brokers, or as many as it has.
    #[serde(default, deserialize_with = "whole_number")]
    pub partitions: Option<i32>,
    /// Applies when the topic is created.
    #[serde(default, deserialize_with = "whole_number")]
    pub replication_factor: Option<i16>,
    /// Its own configs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, String>,
}

/// A user. Without a password it must exist, and stays as it is.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct UserEntry {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
    #[serde(default)]
    pub mechanisms: Vec<String>,
    #[serde(default, deserialize_with = "whole_number")]
    pub iterations: Option<u32>,
}

/// The ACLs of one principal on one resource.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct AclEntry {
    pub principal: String,
    pub permission: Option<String>,
    pub host: Option<String>,
    pub resource_type: String,
    pub resource_name: Option<String>,
    pub pattern_type: Option<String>,
    pub operations: Vec<String>,
}

/// The quotas of one entity.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct QuotaEntry {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
    /// The parts of the entity that stand for everybody without a quota of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default: Vec<String>,
    pub limits: BTreeMap<String, String>,
}

/// A declared user. It has no `Debug`, because of its password.
pub struct DeclaredUser {
    pub password: Option<String>,
    /// The Secret with the password of a KafkaUser.
    pub secret: Option<String>,
    /// Empty: both, or those that the user has.
    pub mechanisms: Vec<ScramMechanism>,
    pub iterations: Option<u32>,
}

/// The topic with its configs as brokers store them. The broker judges those that this release does not accept.
pub fn stored_topic(mut topic: DeclaredTopic) -> DeclaredTopic {
    for (name, value) in &mut topic.configs {
        *value = without_unit(name, value);
        let stored = topic_configs::check([(name.as_str(), Some(value.as_str()))]).ok();
        if let Some(stored) = stored.and_then(|stored| stored.into_values().next()) {
            *value = stored;
        }
    }
    topic
}

/// The value of this name among all.
fn one_of<T: std::fmt::Display>(
    key: &str,
    name: &str,
    all: &[T],
    of_name: fn(&str) -> Option<T>,
) -> Result<T, String> {
    of_name(name).ok_or_else(|| {
        let all: Vec<String> = all.iter().map(T::to_string).collect();
        format!("{key} has {name:?}; expected one of {}", all.join(", "))
    })
}

impl UserEntry {
    pub fn declared(&self, directory: &Path) -> Result<DeclaredUser, String> {
        if self.name.is_empty() || self.name.starts_with("User:") {
            return Err("name must be a user's name, without User:".to_owned());
        }
        if self.iterations.is_some_and(|count| !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&count))
        {
            return Err(format!("iterations must be from {ITERATIONS_MIN} to {ITERATIONS_MAX}"));
        }
        let mechanism = |name: &String| {
            one_of("mechanisms", name, ScramMechanism::ALL, ScramMechanism::of_name)
        };
        let mechanisms = self.mechanisms.iter().map(mechanism).collect::<Result<_, _>>()?;
        let path =
            self.password_file.as_ref().map(|file| Path::new(".").join(directory).join(file));
        let password = path.map(|path| read_secret_file(&path)).transpose();
        let password = password.map_err(|failure| failure.to_string())?;
        Ok(DeclaredUser { password, secret: None, mechanisms, iterations: self.iterations })
    }
}

impl AclEntry {
    pub fn bindings(&self) -> Result<Vec<AclBinding>, String> {
        let kind =
            one_of("resourceType", &self.resource_type, ResourceType::ALL, ResourceType::of_name)?;
        let name = match (&self.resource_name, kind) {
            (Some(name), _) => name.as_str().into(),
            (None, ResourceType::Cluster) => AclResource::CLUSTER_NAME.into(),
            (None, _) => return Err("resourceName is missing; '*' stands for all".to_owned()),
        };
        let pattern = self.pattern_type.as_deref().unwrap_or("literal");
        let pattern = one_of("patternType", pattern, PatternType::ALL, PatternType::of_name)?;
        let permission = self.permission.as_deref().unwrap_or("allow");
        let permission =
            one_of("permission", permission, AclPermission::ALL, AclPermission::of_name)?;
        let principal = principal(&self.principal).map_err(|failure| failure.to_string())?;
        if self.operations.is_empty() {
            return Err("operations is empty; list some, such as read or all".to_owned());
        }
        let binding = |operation: &String| {
            Ok(AclBinding {
                resource: AclResource { kind, pattern, name: Clone::clone(&name) },
                principal: principal.clone(),
                host: self.host.as_deref().unwrap_or(AclBinding::WILDCARD).into(),
                operation: one_of(
                    "operations",
                    operation,
                    AclOperation::ALL,
                    AclOperation::of_name,
                )?,
                permission,
            })
        };
        self.operations.iter().map(binding).collect()
    }
}

impl QuotaEntry {
    pub fn entity(&self) -> Result<EntityParts, String> {
        let named = [("user", &self.user), ("client-id", &self.client_id), ("ip", &self.ip)];
        let name =
            named.iter().filter_map(|(kind, name)| Some(format!("{kind}={}", name.as_ref()?)));
        let default = self.default.iter().map(|kind| kind.replace("clientId", "client-id"));
        let parts = entity_parts(&Vec::from_iter(name), &Vec::from_iter(default));
        parts.ok().filter(|parts| !parts.is_empty()).ok_or_else(|| {
            "name each of user, clientId and ip at most once, as a key or in the list default"
                .into()
        })
    }

    pub fn values(&self) -> Result<BTreeMap<String, f64>, String> {
        let values = self.limits.iter().map(|(name, value)| assignment(&format!("{name}={value}")));
        values.collect::<Result<_, _>>().map_err(|failure| failure.to_string())
    }
}
