//! The definition of a link: as an administrator gives it, as its job stores it, and as its code uses it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_client::address::kafka_address;
use ottla_client::context::ClientContext;
use ottla_client::credentials::{ClientOptions, ClientProperty, ConnectionSecurity};
use ottla_client::deadline::Deadline;
use ottla_client::registry::RegistryUrl;
use ottla_format::limits::JOB_DATA_BYTES_MAX;
use ottla_model::{HostPort, TopicName, printable};
use regex::{RegexSet, RegexSetBuilder};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::{LinkError, LinkResult};
use crate::limits::{NAME_BYTES_MAX, PATTERNS_BYTES_MAX, RATE_MIN};
use crate::sealing::LinkSecret;

const CLIENT_ID: &str = "ottla-link";

/// The settings of a link. None is a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LinkSettings {
    /// Brokers of the source, each as HOST:PORT.
    pub source: Vec<String>,
    /// Regular expressions for whole names of the source's topics. None: all but the internal ones.
    pub topics: Vec<String>,
    /// Expressions for topics to leave out.
    pub exclude_topics: Vec<String>,
    /// Expressions for the groups whose offsets follow. None: all, but no group under a prefix.
    pub groups: Vec<String>,
    /// Expressions for groups to leave out.
    pub exclude_groups: Vec<String>,
    /// Precedes the name of each topic here. Such a link takes no mirrors, so two sites can mirror each other.
    pub prefix: String,
    /// Whether ACLs follow.
    pub acls: bool,
    /// Whether quotas follow.
    pub quotas: bool,
    /// The URL of the source's schema registry, whose schemas follow with their ids.
    pub schema_registry: Option<String>,
    /// The most bytes of records in a second.
    pub rate: Option<u64>,
    /// Whether the log start follows, so that records which the source deletes are deleted here too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub log_start: bool,
}

/// A link to create.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkDefinition {
    /// Its name.
    pub name: String,
    /// Its settings.
    pub settings: LinkSettings,
    /// The options of a Kafka client for the source, such as `security.protocol`. None may name a file.
    #[serde(default)]
    pub client: BTreeMap<String, String>,
}

/// The specification of a link's job, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredLink {
    pub settings: LinkSettings,
    /// The id of the source's cluster.
    pub cluster: String,
    pub client: StoredClient,
    /// Whether schemas and quotas follow with the owner's own rights. A link from below level 16 needs only ALTER on the
    /// cluster for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_owner_rights: bool,
    /// Whether the source has taken over from this cluster, so that its history replaces the one here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reversed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StoredClient {
    /// No option is a secret.
    Plain(BTreeMap<String, String>),
    Sealed(String),
}

/// A link whose definition is valid.
pub(crate) struct CheckedLink {
    pub name: Arc<str>,
    pub settings: LinkSettings,
    /// The id of the source's cluster; `None` before the link is created.
    pub cluster: Option<String>,
    pub bootstrap: Vec<HostPort>,
    pub context: Arc<ClientContext>,
    pub topics: NameSelection,
    pub groups: NameSelection,
    /// See [`StoredLink::uses_owner_rights`].
    pub uses_owner_rights: bool,
    /// See [`StoredLink::is_reversed`].
    pub is_reversed: bool,
}

/// The names that match one set of expressions, and not another.
pub(crate) struct NameSelection {
    pub included: RegexSet,
    pub excluded: RegexSet,
}

impl NameSelection {
    fn new(included: &[String], excluded: &[String]) -> LinkResult<Self> {
        Ok(Self { included: whole_names(included)?, excluded: whole_names(excluded)? })
    }

    pub fn has(&self, name: &str) -> bool {
        (self.included.is_empty() || self.included.is_match(name)) && !self.excluded.is_match(name)
    }
}

fn whole_names(patterns: &[String]) -> LinkResult<RegexSet> {
    let build = |patterns: Vec<String>| {
        RegexSetBuilder::new(patterns).size_limit(PATTERNS_BYTES_MAX).build().map_err(|error| {
            let reason = printable(error.to_string().lines().last().unwrap_or_default());
            LinkError::invalid(format!(
                "a pattern is a regular expression, such as orders.*: {reason:.300}"
            ))
        })
    };
    // A pattern with an unopened parenthesis would leave its group.
    build(patterns.to_vec())?;
    build(patterns.iter().map(|pattern| format!("^(?s:{pattern})$")).collect())
}

impl LinkDefinition {
    pub(crate) fn check(&self) -> LinkResult<CheckedLink> {
        let Self { name, settings, client } = self;
        if name.len() > NAME_BYTES_MAX || TopicName::new(name).is_err() {
            return Err(LinkError::invalid(format!(
                "the name of a link has 1 to {NAME_BYTES_MAX} letters, digits, '.', '_' and '-'"
            )));
        }
        check_size(&serde_json::to_vec(self).expect("it has only texts as keys"))?;
        settings.check()?;
        let mut options = ClientOptions::of_portable(client).map_err(LinkError::invalid)?;
        options.note_schemes(ClientProperty::Bootstrap, &settings.source.join(","));
        let mut security = ConnectionSecurity::of_portable(&options).map_err(LinkError::invalid)?;
        security.client_id.get_or_insert_with(|| CLIENT_ID.to_owned());
        let bootstrap = settings.source.iter().map(|address| kafka_address(address));
        Ok(CheckedLink {
            name: name.as_str().into(),
            settings: settings.clone(),
            cluster: None,
            bootstrap: bootstrap.collect::<Result<_, _>>().map_err(LinkError::invalid)?,
            context: ClientContext::new(security, Deadline::default(), |_| ()),
            topics: NameSelection::new(&settings.topics, &settings.exclude_topics)?,
            groups: NameSelection::new(&settings.groups, &settings.exclude_groups)?,
            uses_owner_rights: true,
            is_reversed: false,
        })
    }

    /// The stored form of a valid definition.
    pub(crate) fn stored(&self, cluster: &str, secret: &LinkSecret) -> LinkResult<StoredLink> {
        let options = ClientOptions::of_portable(&self.client).map_err(LinkError::invalid)?;
        let client = match options.has_secret() {
            true => {
                let plain = serde_json::to_vec(&self.client).expect("it has only texts");
                StoredClient::Sealed(secret.seal(&self.settings.source.join(","), plain)?)
            }
            false => StoredClient::Plain(self.client.clone()),
        };
        Ok(StoredLink {
            settings: self.settings.clone(),
            cluster: cluster.to_owned(),
            client,
            uses_owner_rights: true,
            is_reversed: false,
        })
    }
}

impl LinkSettings {
    /// Whether any offsets follow. At two active sites a group has one name, and must read all records at each.
    pub(crate) fn copies_groups(&self) -> bool {
        self.prefix.is_empty() || !self.groups.is_empty()
    }

    fn check(&self) -> LinkResult<()> {
        let refuse = |message: &str| Err(LinkError::invalid(message));
        if self.source.is_empty() {
            return refuse("a link needs a source: pass --source HOST:PORT");
        }
        let mut addresses = self.source.iter().chain(&self.schema_registry);
        if addresses.any(|address| address.contains('@')) {
            return refuse(
                "an address is stored in the clear: give its credentials as client options",
            );
        }
        if TopicName::new(&format!("{}t", self.prefix)).is_err() {
            return refuse("a prefix has only letters, digits, '.', '_' and '-'");
        }
        if self.acls && !self.prefix.is_empty() {
            return refuse("ACLs cannot follow under a prefix: they name the source's topics");
        }
        if self.rate.is_some_and(|rate| rate < RATE_MIN) {
            return refuse(&format!("a rate is at least {RATE_MIN} bytes a second"));
        }
        let registry = self.schema_registry.as_deref().map(RegistryUrl::parse_list);
        registry.transpose().map(drop).map_err(LinkError::invalid)
    }
}

impl StoredLink {
    pub fn encode(&self) -> LinkResult<Bytes> {
        let bytes = serde_json::to_vec(self).expect("it has only texts as keys");
        check_size(&bytes).map(|()| bytes.into())
    }

    pub fn decode(spec: &[u8]) -> LinkResult<Self> {
        serde_json::from_slice(spec).map_err(|error| {
            LinkError::invalid(format!("cannot read the link, perhaps of a later release: {error}"))
        })
    }

    /// Whether both have the same source, settings and credentials.
    pub fn has_definition_of(&self, other: &Self) -> bool {
        (&self.settings, &self.cluster, &self.client)
            == (&other.settings, &other.cluster, &other.client)
    }

    pub fn open(&self, name: &str, secret: &LinkSecret) -> LinkResult<CheckedLink> {
        let client = match &self.client {
            StoredClient::Plain(client) => client.clone(),
            StoredClient::Sealed(sealed) => {
                let plain = secret.open(&self.settings.source.join(","), sealed)?;
                serde_json::from_slice(&plain)
                    .map_err(|_| LinkError::invalid("damaged credentials"))?
            }
        };
        let definition =
            LinkDefinition { name: name.to_owned(), settings: self.settings.clone(), client };
        Ok(CheckedLink {
            cluster: Some(self.cluster.clone()),
            uses_owner_rights: self.uses_owner_rights,
            is_reversed: self.is_reversed,
            ..definition.check()?
        })
    }
}

fn check_size(bytes: &[u8]) -> LinkResult<()> {
    match bytes.len() {
        ..=JOB_DATA_BYTES_MAX => Ok(()),
        length => Err(LinkError::invalid(format!(
            "the link has {length} bytes, and {JOB_DATA_BYTES_MAX} are allowed: shorten its \
             patterns, or trust only the source's authority"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(client: &[(&str, &str)]) -> LinkDefinition {
        LinkDefinition {
            name: "a".into(),
            settings: LinkSettings { source: vec!["127.0.0.1:9".into()], ..Default::default() },
            client: client
                .iter()
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
        }
    }

    #[test]
    fn a_password_is_stored_encrypted_and_only_with_a_secret() {
        let definition = definition(&[("sasl.username", "u"), ("sasl.password", "hunter2")]);
        let secret = LinkSecret::new(Some("secret"));
        let spec = definition.stored("c", &secret).unwrap().encode().unwrap();
        assert!(!String::from_utf8_lossy(&spec).contains("hunter2"));
        let opened = StoredLink::decode(&spec).unwrap().open("a", &secret).unwrap();
        assert!(opened.context.security.login.is_some());
        assert!(definition.stored("c", &LinkSecret::default()).is_err());
    }

    #[test]
    fn no_option_reads_a_file_of_the_node() {
        for option in [
            ("pass.file", "/etc/hostname"),
            ("ssl.ca.location", "/etc/hostname"),
            ("sasl.oauthbearer.token.endpoint.url", "file:/etc/hostname"),
            ("config.providers", "file"),
        ] {
            assert!(definition(&[option]).check().is_err(), "{option:?}");
        }
    }

    #[test]
    fn patterns_match_whole_names() {
        let selection = NameSelection::new(&["a|b.*".into()], &["b2".into()]).unwrap();
        let selected = ["a", "ab", "b1", "b2", "cb"].map(|name| selection.has(name));
        assert_eq!(selected, [true, false, true, false, false]);
        assert!(whole_names(&["a)|(b".into()]).is_err());
    }
}
