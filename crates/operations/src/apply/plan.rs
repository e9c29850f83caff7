//! The steps from the present state of a cluster to the declared one.
//!
//! Deletions come last, so that a failure takes nothing away before its replacement exists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::acls::{create_acls, delete_acls};
use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::quotas::{EntityParts, QuotaRow, alter, alteration, entity_text};
use ottla_client::topic_changes::{
    WantedTopic, create_topic, delete_topic, grow_topic, set_topic_configs,
};
use ottla_client::users::{CredentialRow, UserRow, delete_user, set_password};
use ottla_control_api::topic_configs::GROWTH_MAX;
use ottla_model::{AclBinding, ScramMechanism, counted};
use ottla_sasl::limits::ITERATIONS_MIN;
use serde::Serialize;

use super::manifest::{Declared, DeclaredTopic, DeclaredUser};
use super::present::Present;
use super::resource::{ResourceChange, ResourcePlan};
use super::schemas::SchemaPlan;
use crate::rule_flaws::{acl_flaw, entity_flaw};

/// One change of a cluster.
pub enum PlanStep {
    SetPassword {
        name: String,
        password: String,
        wanted: Vec<(ScramMechanism, u32)>,
        old: Vec<CredentialRow>,
    },
    SetQuotas {
        row: QuotaRow,
        is_new: bool,
    },
    CreateTopic(WantedTopic),
    GrowTopic {
        name: String,
        before: i32,
        after: i32,
    },
    /// Each config with its values before and after.
    SetConfigs {
        name: String,
        configs: Vec<(String, Option<String>, Option<String>)>,
    },
    CreateAcls(Vec<AclBinding>),
    AddSchemas(Arc<SchemaPlan>),
    AddResource(NodeClient, Box<dyn ResourceChange>),
    DeleteResource(NodeClient, Box<dyn ResourceChange>),
    DeleteSchemas(Arc<SchemaPlan>),
    DeleteAcls(Vec<AclBinding>),
    DeleteQuotas(QuotaRow),
    DeleteUser(UserRow),
    DeleteTopic(String),
}

/// A line of a plan.
#[derive(Clone, Debug, Serialize)]
pub struct PlanLine {
    /// `create`, `update` or `delete`.
    pub action: &'static str,
    /// `topic`, `config`, `user`, `acl`, `quota`, `schema`, `compatibility`, `alias`, `namespace`, `limit`, or the kind of a feature.
    pub kind: &'static str,
    /// Its subject.
    pub name: String,
    /// The change, for people.
    pub detail: String,
}

/// The steps, and the reasons why the declaration cannot be applied.
#[derive(Default)]
pub struct ApplyPlan {
    pub steps: Vec<PlanStep>,
    pub errors: Vec<String>,
    /// The parts of the files that have no effect.
    pub notes: Vec<String>,
    deletions: Vec<PlanStep>,
    prunes: bool,
}

impl ApplyPlan {
    /// `changed_passwords` names the present users whose password is not the declared one.
    pub fn new(
        declared: &Declared,
        present: &Present,
        changed_passwords: &BTreeSet<String>,
        prunes: bool,
    ) -> Self {
        let mut plan = Self { prunes, ..Self::default() };
        let skipped = joined(declared.strimzi.skipped.iter().cloned());
        plan.notes.extend(
            (!skipped.is_empty()).then(|| format!("these resources are skipped: {skipped}")),
        );
        declared.users.iter().for_each(|users| plan.add_users(users, present, changed_passwords));
        declared.quotas.iter().for_each(|quotas| plan.add_quotas(quotas, &present.quotas));
        declared.topics.iter().for_each(|topics| plan.add_topics(topics, present));
        declared.acls.iter().for_each(|acls| plan.add_acls(acls, present.acls.as_ref()));
        // ACLs last: the command may need them for the other deletions.
        let mut deletions = std::mem::take(&mut plan.deletions);
        let unmanaged = &declared.strimzi.unmanaged;
        let is_kept = |name: &String| {
            unmanaged.contains(name)
                || declared
                    .resources
                    .iter()
                    .any(|resource| resource.keeps_topic(declared, name, &present.topics))
        };
        deletions.retain(|step| !matches!(step, PlanStep::DeleteTopic(name) if is_kept(name)));
        plan.steps.extend(deletions.into_iter().filter(|_| prunes));
        plan
    }

    /// Adds the changes of the registry. They follow the new ACLs, and precede the other deletions.
    pub fn add_schemas(&mut self, mut schemas: SchemaPlan) {
        self.errors.append(&mut schemas.errors);
        let schemas = Arc::new(schemas);
        self.insert([PlanStep::AddSchemas(Arc::clone(&schemas)), PlanStep::DeleteSchemas(schemas)]);
    }

    /// Adds the changes of a feature, at the same place.
    pub fn add_resource(&mut self, admin: &NodeClient, mut plan: ResourcePlan) {
        self.errors.append(&mut plan.errors);
        self.notes.append(&mut plan.notes);
        let additions =
            plan.additions.into_iter().map(|change| PlanStep::AddResource(admin.clone(), change));
        let deletions = plan
            .deletions
            .into_iter()
            .map(|change| PlanStep::DeleteResource(admin.clone(), change));
        self.insert(additions.chain(deletions));
    }

    /// Inserts steps before the first deletion.
    fn insert(&mut self, steps: impl IntoIterator<Item = PlanStep>) {
        use PlanStep::{DeleteAcls, DeleteQuotas, DeleteResource, DeleteTopic, DeleteUser};
        let is_deletion = |step: &PlanStep| {
            matches!(
                step,
                DeleteResource(..)
                    | DeleteAcls(_)
                    | DeleteQuotas(_)
                    | DeleteUser(_)
                    | DeleteTopic(_)
            )
        };
        let position = self.steps.iter().position(is_deletion).unwrap_or(self.steps.len());
        self.steps.splice(position..position, steps);
    }

    fn add_users(
        &mut self,
        users: &BTreeMap<String, DeclaredUser>,
        present: &Present,
        changed_passwords: &BTreeSet<String>,
    ) {
        let by_name: BTreeMap<_, _> = present.users.iter().map(|one| (&one.name, one)).collect();
        for (name, user) in users {
            let old = by_name.get(name).map(|one| one.credentials.clone()).unwrap_or_default();
            let Some(password) = user.password.clone() else {
                match &user.secret {
                    _ if !old.is_empty() => {}
                    Some(secret) => self.notes.push(format!(
                        "user {name} is not created, because no file has the Secret {secret} with \
                         its password; add that, or run `ottla user create`"
                    )),
                    None => self
                        .errors
                        .push(format!("user {name} does not exist; give it a passwordFile")),
                }
                continue;
            };
            let had =
                |hash| old.iter().find(|one| one.hash == hash).map(|one| one.iterations as u32);
            let is_wanted = |hash: &&ScramMechanism| match user.mechanisms.is_empty() {
                true => old.is_empty() || had(**hash).is_some(),
                false => user.mechanisms.contains(hash),
            };
            let with_iterations =
                |&hash| (hash, user.iterations.or(had(hash)).unwrap_or(ITERATIONS_MIN));
            let wanted: Vec<_> =
                ScramMechanism::ALL.iter().filter(is_wanted).map(with_iterations).collect();
            let is_same = wanted.len() == old.len()
                && wanted.iter().all(|(hash, iterations)| had(*hash) == Some(*iterations));
            if !is_same || changed_passwords.contains(name) {
                self.steps.push(PlanStep::SetPassword {
                    name: name.clone(),
                    password,
                    wanted,
                    old,
                });
            }
        }
        let others = present.users.iter().filter(|one| !users.contains_key(&one.name));
        self.deletions.extend(others.cloned().map(PlanStep::DeleteUser));
    }

    fn add_quotas(
        &mut self,
        quotas: &BTreeMap<EntityParts, BTreeMap<String, f64>>,
        present: &[QuotaRow],
    ) {
        let old: BTreeMap<_, _> = present.iter().map(|row| (&row.entity, &row.quotas)).collect();
        for (entity, values) in quotas {
            let (old, mut quotas) = (old.get(entity), values.clone());
            quotas.retain(|name, value| old.and_then(|old| old.get(name)) != Some(value));
            if let Some(flaw) = entity_flaw(entity).filter(|_| old.is_none()) {
                self.errors.push(format!("{} would never match: {flaw}", entity_text(entity)));
            } else if !quotas.is_empty() {
                let row = QuotaRow { entity: entity.clone(), quotas };
                self.steps.push(PlanStep::SetQuotas { row, is_new: old.is_none() });
            }
        }
        for mut row in present.iter().cloned() {
            let kept = quotas.get(&row.entity);
            row.quotas.retain(|name, _| kept.is_none_or(|kept| !kept.contains_key(name)));
            if !row.quotas.is_empty() {
                self.deletions.push(PlanStep::DeleteQuotas(row));
            }
        }
    }

    fn add_topics(&mut self, topics: &BTreeMap<String, DeclaredTopic>, present: &Present) {
        let mirrors = &present.of_links.mirrors;
        let switched = &present.of_links.switched;
        let waiting = topics.keys().filter(|name| mirrors.contains(*name)).count();
        if waiting > 0 {
            let waiting = counted(waiting, "declared topic");
            self.notes.push(format!("links mirror {waiting}, whose entries apply after a switch"));
        }
        for (name, topic) in topics.iter().filter(|(name, _)| !mirrors.contains(*name)) {
            match present.topics.get(name) {
                Some(old) => self.add_alteration(topic, old),
                None => self.steps.push(PlanStep::CreateTopic(WantedTopic {
                    name: name.clone(),
                    partitions: topic.partitions.unwrap_or(-1),
                    replication_factor: topic.replication_factor.unwrap_or(-1),
                    configs: topic.configs.clone().into_iter().collect(),
                })),
            }
        }
        let others = present.topics.keys().filter(|name| !topics.contains_key(*name));
        let others = others.filter(|name| !mirrors.contains(*name) && !switched.contains(*name));
        let others = others.filter(|name| !present.of_links.aliases.contains(*name));
        self.deletions.extend(others.cloned().map(PlanStep::DeleteTopic));
    }

    fn add_alteration(&mut self, topic: &DeclaredTopic, old: &DeclaredTopic) {
        let name = topic.name.clone();
        match old.partitions.zip(topic.partitions) {
            Some((before, after)) if after > before => {
                self.steps.push(PlanStep::GrowTopic { name: name.clone(), before, after });
            }
            // The number of a topic that grows by itself is its minimum.
            Some(_) if old.configs.contains_key(GROWTH_MAX) => {}
            Some((before, after)) if after < before => self.errors.push(format!(
                "topic {name} has {} and cannot shrink to {after}; declare at least {before}",
                counted(before, "partition")
            )),
            _ => {}
        }
        let pruned = old.configs.keys().filter(|_| self.prunes);
        let names: BTreeSet<&String> = topic.configs.keys().chain(pruned).collect();
        let values = |name: &String| {
            (name.clone(), old.configs.get(name).cloned(), topic.configs.get(name).cloned())
        };
        let configs: Vec<_> = names.into_iter().map(values).filter(|one| one.1 != one.2).collect();
        if !configs.is_empty() {
            self.steps.push(PlanStep::SetConfigs { name, configs });
        }
    }

    fn add_acls(&mut self, acls: &BTreeSet<AclBinding>, present: Option<&BTreeSet<AclBinding>>) {
        let Some(present) = present else {
            let error = "ACLs need security.authorization=true on the nodes";
            return self.errors.extend((!acls.is_empty()).then(|| error.to_owned()));
        };
        let new: Vec<AclBinding> = acls.difference(present).cloned().collect();
        self.errors.extend(new.iter().filter_map(|acl| {
            Some(format!("{} {} would never match: {}", acl.principal, rule(acl), acl_flaw(acl)?))
        }));
        let others: Vec<AclBinding> = present.difference(acls).cloned().collect();
        self.steps.extend((!new.is_empty()).then_some(PlanStep::CreateAcls(new)));
        self.deletions.extend((!others.is_empty()).then_some(PlanStep::DeleteAcls(others)));
    }
}

/// An ACL without its principal.
fn rule(AclBinding { resource, host, operation, permission, .. }: &AclBinding) -> String {
    let (kind, pattern, name) = (resource.kind, resource.pattern, &resource.name);
    format!("{permission} {operation} on {kind} {pattern} {name} from {host}")
}

fn joined(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}

impl PlanStep {
    /// Its lines in a plan.
    pub fn lines(&self) -> Vec<PlanLine> {
        let line =
            |action, kind, name: &str, detail| PlanLine { action, kind, name: name.into(), detail };
        let of_acls = |action, acls: &[AclBinding]| {
            acls.iter().map(|acl| line(action, "acl", acl.principal.as_str(), rule(acl))).collect()
        };
        let of_quotas = |action, QuotaRow { entity, quotas }: &QuotaRow| {
            let values = quotas.iter().map(|(name, value)| format!("{name}={value}"));
            vec![line(action, "quota", &entity_text(entity), joined(values))]
        };
        let setting = |is_new| if is_new { "create" } else { "update" };
        match self {
            Self::SetPassword { name, wanted, old, .. } => {
                let mechanisms = joined(wanted.iter().map(|(hash, _)| hash.to_string()));
                vec![line(
                    setting(old.is_empty()),
                    "user",
                    name,
                    format!("password for {mechanisms}"),
                )]
            }
            Self::SetQuotas { row, is_new } => of_quotas(setting(*is_new), row),
            Self::CreateTopic(WantedTopic { name, partitions, configs, .. }) => {
                let partitions = (*partitions > 0).then(|| counted(partitions, "partition"));
                let configs = configs.iter().map(|(name, value)| format!("{name}={value}"));
                vec![line("create", "topic", name, joined(partitions.into_iter().chain(configs)))]
            }
            Self::GrowTopic { name, before, after } => {
                vec![line("update", "topic", name, format!("partitions: {before} -> {after}"))]
            }
            Self::SetConfigs { name, configs } => {
                let shown = |value: &Option<String>| value.clone().unwrap_or("(default)".into());
                let lines = configs.iter().map(|(config, before, after)| {
                    let action = if after.is_some() { "update" } else { "delete" };
                    let detail = format!("{config}: {} -> {}", shown(before), shown(after));
                    line(action, "config", name, detail)
                });
                lines.collect()
            }
            Self::CreateAcls(acls) => of_acls("create", acls),
            Self::AddSchemas(schemas) => schemas.addition_lines(),
            Self::DeleteSchemas(schemas) => schemas.deletion_lines(),
            Self::AddResource(_, change) | Self::DeleteResource(_, change) => change.lines(),
            Self::DeleteAcls(acls) => of_acls("delete", acls),
            Self::DeleteQuotas(row) => of_quotas("delete", row),
            Self::DeleteUser(user) => vec![line("delete", "user", &user.name, String::new())],
            Self::DeleteTopic(name) => {
                vec![line("delete", "topic", name, "with all its records".into())]
            }
        }
    }

    /// Makes the change, or lets the broker validate it where Kafka's protocol can.
    pub async fn run(
        &self,
        client: &mut ClusterClient,
        validate_only: bool,
    ) -> Result<(), Failure> {
        match self {
            Self::SetQuotas { row, .. } | Self::DeleteQuotas(row) => {
                let request = alteration(row, matches!(self, Self::DeleteQuotas(_)));
                let request = request.with_validate_only(validate_only);
                alter(client, &entity_text(&row.entity), &request).await
            }
            Self::CreateTopic(topic) => match create_topic(client, topic, validate_only).await? {
                true => Ok(()),
                false => Err(Failure::new(format!(
                    "topic {} exists, and was not listed: it is new, internal, an alias, or hidden by ACLs",
                    topic.name
                ))),
            },
            Self::GrowTopic { name, after, .. } => {
                grow_topic(client, name, *after, validate_only).await
            }
            Self::SetConfigs { name, configs } => {
                let configs =
                    configs.iter().map(|(name, _, after)| (name.as_str(), after.as_deref()));
                set_topic_configs(client, name, configs, validate_only).await
            }
            _ if validate_only => Ok(()),
            Self::SetPassword { name, password, wanted, old } => {
                set_password(client, name, password, wanted, old).await
            }
            Self::CreateAcls(acls) => create_acls(client, acls).await,
            Self::AddSchemas(schemas) => Box::pin(schemas.add()).await,
            Self::DeleteSchemas(schemas) => Box::pin(schemas.delete()).await,
            Self::AddResource(admin, change) | Self::DeleteResource(admin, change) => {
                change.run(admin).await
            }
            Self::DeleteAcls(acls) => delete_acls(client, acls).await,
            Self::DeleteUser(user) => delete_user(client, user).await,
            Self::DeleteTopic(name) => delete_topic(client, name).await,
        }
    }
}
