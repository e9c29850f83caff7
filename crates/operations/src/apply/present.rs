//! The topics, users, ACLs and quotas that a cluster has, and their manifest.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::MetadataRequest;
use ottla_client::acls::all_acls;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::quotas::{EntityParts, QuotaRow, quotas};
use ottla_client::topics::{METADATA_VERSION, check, configs};
use ottla_client::users::{UserRow, users};
use ottla_model::AclBinding;

use super::aliases::ALIAS_OF_CONFIG;
use super::manifest::{AclEntry, Declared, DeclaredTopic, Manifest, QuotaEntry, UserEntry};
use super::migration::MigrationPhase;
use super::mirrors::TopicsOfLinks;

/// See the module. A kind that was not read is empty.
#[derive(Debug, Default)]
pub struct Present {
    /// Without internal ones.
    pub topics: BTreeMap<String, DeclaredTopic>,
    pub users: Vec<UserRow>,
    /// `None`: the cluster has no authorization.
    pub acls: Option<BTreeSet<AclBinding>>,
    pub quotas: Vec<QuotaRow>,
    /// Only a plan reads them.
    pub of_links: TopicsOfLinks,
}

impl Present {
    /// Reads what concerns a declaration, which needs no other rights; without one, everything.
    pub async fn read(
        client: &mut ClusterClient,
        declared: Option<&Declared>,
        migration: Option<MigrationPhase>,
    ) -> Result<Self, Failure> {
        let mut present = Self::default();
        if declared.is_none_or(|it| it.topics.is_some()) {
            present.topics =
                topics(client, declared.and_then(|it| it.topics.as_ref()), migration).await?;
        }
        if declared.is_none_or(|it| it.users.is_some()) {
            present.users = users(client, None).await?;
        }
        if declared.is_none_or(|it| it.acls.is_some()) {
            present.acls = all_acls(client).await?;
        }
        if declared.is_none_or(|it| it.quotas.is_some()) {
            present.quotas = quotas(client, &EntityParts::new(), false).await?;
            // Brokers ignore a stored 0.
            present.quotas.iter_mut().for_each(|row| row.quotas.retain(|_, value| *value > 0.0));
            present.quotas.retain(|row| !row.quotas.is_empty());
        }
        Ok(present)
    }

    /// The manifest that declares all of it but the passwords.
    pub fn into_manifest(self) -> Manifest {
        let user = |UserRow { name, credentials }| UserEntry {
            name,
            password_file: None,
            mechanisms: credentials.iter().map(|one| one.mechanism.to_owned()).collect(),
            iterations: credentials.iter().map(|one| one.iterations.cast_unsigned()).max(),
        };
        Manifest {
            topics: Some(self.topics.into_values().collect()),
            users: Some(self.users.into_iter().map(user).collect()),
            acls: self.acls.map(|acls| acl_entries(&acls)),
            quotas: Some(self.quotas.into_iter().map(quota_entry).collect()),
            ..Manifest::default()
        }
    }
}

/// All topics. Only the `wanted` ones have their configs.
async fn topics(
    client: &mut ClusterClient,
    wanted: Option<&BTreeMap<String, DeclaredTopic>>,
    migration: Option<MigrationPhase>,
) -> Result<BTreeMap<String, DeclaredTopic>, Failure> {
    let request = MetadataRequest::default().with_topics(None);
    let mut topics = BTreeMap::new();
    for topic in client.read(METADATA_VERSION, &request).await?.topics {
        let Some(name) = topic.name.filter(|_| !topic.is_internal) else { continue };
        let name = name.to_string();
        check(&name, topic.error_code, None)?;
        let all = match wanted.is_none_or(|wanted| wanted.contains_key(&name)) {
            true => configs(client, &name).await,
            false => Ok(BTreeMap::new()),
        };
        // A shared topic is listed under its alias.
        let is_alias = all.as_ref().is_ok_and(|all| all.contains_key(ALIAS_OF_CONFIG));
        if is_alias || all.as_ref().is_err_and(Failure::is_not_found) {
            continue;
        }
        let configs = if let Some(phase) = migration {
            phase.configs(all?)
        } else {
            let own = all?.into_iter().filter(|(_, config)| config.is_own());
            own.filter_map(|(name, config)| Some((name, config.value?))).collect()
        };
        let replicas = topic.partitions.first().map_or(1, |first| first.replica_nodes.len());
        let entry = DeclaredTopic {
            name: name.clone(),
            partitions: i32::try_from(topic.partitions.len()).ok(),
            replication_factor: i16::try_from(replicas).ok(),
            configs,
        };
        topics.insert(name, entry);
    }
    Ok(topics)
}

/// One entry for the ACLs that differ only in their operation.
fn acl_entries(acls: &BTreeSet<AclBinding>) -> Vec<AclEntry> {
    let mut operations: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for AclBinding { resource, principal, host, operation, permission } in acls {
        let key = (principal, resource, permission, host);
        operations.entry(key).or_default().push(operation.name().to_lowercase());
    }
    let entries =
        operations.into_iter().map(|((principal, resource, permission, host), operations)| {
            AclEntry {
                principal: principal.to_string(),
                permission: Some(permission.name().to_lowercase()),
                host: Some(host.to_string()),
                resource_type: resource.kind.name().to_lowercase(),
                resource_name: Some(resource.name.to_string()),
                pattern_type: Some(resource.pattern.name().to_lowercase()),
                operations,
            }
        });
    entries.collect()
}

fn quota_entry(QuotaRow { entity, quotas }: QuotaRow) -> QuotaEntry {
    let limits = quotas.into_iter().map(|(name, value)| (name, value.to_string())).collect();
    let mut entry = QuotaEntry { limits, ..QuotaEntry::default() };
    for (kind, name) in entity {
        match (kind.as_str(), name) {
            (_, None) => entry.default.push(kind.replace("client-id", "clientId")),
            ("user", name) => entry.user = name,
            ("ip", name) => entry.ip = name,
            (_, name) => entry.client_id = name,
        }
    }
    entry
}
