//! Strimzi's KafkaTopic and KafkaUser as entries of a manifest.
//!
//! A user's password is in a Secret of any file, so it is looked up after the last one. Other resources are skipped.
//! An unknown kind of Strimzi is an error: with `--prune`, a misspelt one would delete its topic.
//!
//! Source: the schemas of `kafka.strimzi.io`, from `v1beta1` to `v1`.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_client::credentials::secrets::one_line;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_yaml_ng::{Mapping, Value};

use super::document::{join_lists, refuse_nulls, typed, whole_number};
use super::manifest::{AclEntry, DeclaredTopic, Manifest, QuotaEntry, UserEntry};

const GROUP: &str = "kafka.strimzi.io/";

/// Strimzi's kinds that describe servers.
const SERVER_KINDS: &str = "Kafka KafkaNodePool KafkaConnect KafkaConnector KafkaBridge \
    KafkaMirrorMaker KafkaMirrorMaker2 KafkaRebalance";

/// Kafka's own topics, for which older topic operators create resources.
const INTERNAL_TOPICS: [&str; 3] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// The parts of all resources that are no entries. It has no `Debug`, because of the passwords.
#[derive(Default)]
pub struct StrimziResources {
    /// The place of each SCRAM user's password.
    password_keys: BTreeMap<String, SecretKeyRef>,
    /// The data of each Secret, by its name. Several namespaces may have one name.
    secrets: BTreeMap<String, Vec<Value>>,
    /// The kinds and topics that were skipped.
    pub skipped: BTreeSet<String>,
    /// The topics that Strimzi would leave as they are. They are not pruned either.
    pub unmanaged: BTreeSet<String>,
}

#[derive(Deserialize)]
struct StrimziSpec<T> {
    spec: T,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct StrimziTopic {
    topic_name: Option<String>,
    #[serde(default, deserialize_with = "whole_number")]
    partitions: Option<i32>,
    #[serde(default, deserialize_with = "whole_number")]
    replicas: Option<i16>,
    #[serde(default)]
    config: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StrimziUser {
    authentication: Option<StrimziAuthentication>,
    authorization: Option<StrimziAuthorization>,
    quotas: Option<BTreeMap<String, String>>,
    /// The labels of the Secret that Strimzi would write.
    #[serde(rename = "template")]
    _template: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct StrimziAuthentication {
    #[serde(rename = "type")]
    kind: String,
    password: Option<StrimziPassword>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct StrimziPassword {
    value_from: StrimziPasswordSource,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct StrimziPasswordSource {
    secret_key_ref: SecretKeyRef,
}

#[derive(Deserialize)]
struct SecretKeyRef {
    name: String,
    key: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StrimziAuthorization {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    acls: Vec<StrimziAcl>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StrimziAcl {
    #[serde(rename = "type")]
    permission: Option<String>,
    resource: StrimziAclResource,
    host: Option<String>,
    operation: Option<String>,
    #[serde(default)]
    operations: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct StrimziAclResource {
    #[serde(rename = "type")]
    kind: String,
    name: Option<String>,
    pattern_type: Option<String>,
}

/// The resources in a document: the items of a list, as `kubectl get -o yaml` prints it, or itself.
pub fn resources_in(document: &Value) -> &[Value] {
    let is_list = document["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
    match document["items"].as_sequence() {
        Some(items) if is_list => items,
        _ => std::slice::from_ref(document),
    }
}

/// The kind and name of a resource, for errors.
pub fn title(resource: &Value) -> String {
    let kind = resource["kind"].as_str().unwrap_or("a resource");
    format!("{kind} {}", resource["metadata"]["name"].as_str().unwrap_or("without a name"))
}

/// Whether Strimzi's operator would apply a KafkaTopic.
fn is_managed(resource: &Value) -> bool {
    let annotations = &resource["metadata"]["annotations"];
    let is = |name: &str, wanted: bool| {
        let value = &annotations[name];
        value.as_bool().or_else(|| value.as_str()?.parse().ok()) == Some(wanted)
    };
    !is("strimzi.io/managed", false) && !is("strimzi.io/pause-reconciliation", true)
}

impl StrimziResources {
    /// The entries that a resource declares.
    pub fn add(&mut self, resource: &Value) -> Result<Manifest, String> {
        let kind = resource["kind"].as_str().ok_or("kind is missing")?;
        let version = resource["apiVersion"].as_str().unwrap_or_default();
        let name = resource["metadata"]["name"].as_str();
        let name = name.ok_or("metadata.name is missing, or needs quotes");
        match (kind, version.starts_with(GROUP)) {
            ("KafkaTopic", true) => {
                return Ok(self.topic(name?, spec(resource)?, is_managed(resource)));
            }
            ("KafkaUser", true) => return self.user(name?, spec(resource)?),
            ("KafkaTopic" | "KafkaUser" | "Topic" | "User", false) => {
                return Err(format!(
                    "only Strimzi's resources are read; expected apiVersion {GROUP}…"
                ));
            }
            (_, true) if !SERVER_KINDS.split(' ').any(|known| known == kind) => {
                return Err("unknown kind; expected KafkaTopic or KafkaUser".to_owned());
            }
            ("Secret", false) => {
                self.secrets.entry(name?.to_owned()).or_default().push(resource.clone())
            }
            _ => drop(self.skipped.insert(kind.to_owned())),
        }
        Ok(Manifest::default())
    }

    fn topic(&mut self, name: &str, spec: StrimziTopic, is_managed: bool) -> Manifest {
        let name = spec.topic_name.unwrap_or_else(|| name.to_owned());
        if INTERNAL_TOPICS.contains(&name.as_str()) {
            self.skipped.insert(format!("the internal topic {name}"));
            return Manifest::default();
        }
        if !is_managed {
            self.skipped.insert(format!("the unmanaged topic {name}"));
            self.unmanaged.insert(name);
            return Manifest { topics: Some(Vec::new()), ..Manifest::default() };
        }
        let topic = DeclaredTopic {
            name,
            partitions: spec.partitions,
            replication_factor: spec.replicas,
            configs: spec.config,
        };
        Manifest { topics: Some(vec![topic]), ..Manifest::default() }
    }

    fn user(&mut self, name: &str, spec: StrimziUser) -> Result<Manifest, String> {
        let mut manifest = Manifest::default();
        let mut user = name.to_owned();
        match spec.authentication {
            None => {}
            Some(login) if ["tls", "tls-external"].contains(&login.kind.as_str()) => {
                user = format!("CN={name}");
            }
            Some(login) if login.kind == "scram-sha-512" => {
                // Strimzi writes a password that it generates to this place.
                let generated = SecretKeyRef { name: name.to_owned(), key: "password".to_owned() };
                let key = login.password.map_or(generated, |given| given.value_from.secret_key_ref);
                self.password_keys.insert(name.to_owned(), key);
                manifest.users = Some(vec![UserEntry {
                    name: name.to_owned(),
                    password_file: None,
                    mechanisms: Vec::new(),
                    iterations: None,
                }]);
            }
            Some(_) => {
                return Err(
                    "spec.authentication.type must be scram-sha-512, tls or tls-external".into()
                );
            }
        }
        if let Some(StrimziAuthorization { kind, acls }) = spec.authorization {
            if kind != "simple" {
                return Err("spec.authorization.type must be simple".to_owned());
            }
            manifest.acls = Some(acls.into_iter().map(|acl| acl.entry(&user)).collect());
        }
        if let Some(quotas) = spec.quotas.filter(|quotas| !quotas.is_empty()) {
            let limits =
                quotas.into_iter().map(|(name, value)| (snake_case(&name), value)).collect();
            manifest.quotas =
                Some(vec![QuotaEntry { user: Some(user), limits, ..QuotaEntry::default() }]);
        }
        Ok(manifest)
    }

    /// The name of the Secret with the password of a KafkaUser.
    pub fn secret_of(&self, user: &str) -> Option<&str> {
        self.password_keys.get(user).map(|key| key.name.as_str())
    }

    /// The password of a KafkaUser, if a file has its Secret.
    pub fn password_of(&self, user: &str) -> Result<Option<String>, String> {
        let Some(SecretKeyRef { name, key }) = self.password_keys.get(user) else {
            return Ok(None);
        };
        let invalid =
            |reason: &str| format!("KafkaUser {user}: Secret {name}, key {key}: {reason}");
        let secret = match self.secrets.get(name).map(Vec::as_slice) {
            None => return Ok(None),
            Some([secret]) => secret,
            Some(_) => return Err(invalid("the Secret is declared twice; keep one")),
        };
        let bytes = match (secret["stringData"][key].as_str(), secret["data"][key].as_str()) {
            (Some(text), _) => text.as_bytes().to_vec(),
            (None, Some(encoded)) => {
                BASE64_STANDARD.decode(encoded.trim()).map_err(|_| invalid("it is not base64"))?
            }
            (None, None) => return Err(invalid("the Secret has no such key")),
        };
        if secret.get("sops").is_some() {
            return Err(invalid("it is encrypted with SOPS; decrypt the file first"));
        }
        one_line(&bytes).map(Some).map_err(|reason| invalid(&reason))
    }
}

impl StrimziAcl {
    fn entry(self, user: &str) -> AclEntry {
        let StrimziAclResource { kind, name, pattern_type } = self.resource;
        let is_named = kind != "cluster";
        let prefixed =
            |pattern: String| if pattern == "prefix" { "prefixed".to_owned() } else { pattern };
        AclEntry {
            principal: format!("User:{user}"),
            permission: self.permission,
            host: self.host,
            resource_type: kind,
            resource_name: name.filter(|_| is_named),
            pattern_type: pattern_type.filter(|_| is_named).map(prefixed),
            operations: self.operation.into_iter().chain(self.operations).collect(),
        }
    }
}

/// The `spec` of a resource. Kubernetes reads an empty `spec` or `config` as a missing one.
fn spec<T: serde::de::DeserializeOwned>(resource: &Value) -> Result<T, String> {
    let mut spec = match &resource["spec"] {
        Value::Null => Mapping::new().into(),
        spec => spec.clone(),
    };
    if let Some(fields) = spec.as_mapping_mut() {
        fields.retain(|key, value| key != "config" || !value.is_null());
        fields.get_mut("config").into_iter().for_each(join_lists);
    }
    refuse_nulls(&spec, "spec")?;
    let wrapped = Mapping::from_iter([("spec".into(), spec)]);
    typed(&wrapped.into()).map(|StrimziSpec { spec }| spec)
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
