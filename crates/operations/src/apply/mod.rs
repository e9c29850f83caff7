//! Topics, users, ACLs, quotas, schemas, aliases, namespaces and the [`Resource`]s of features as a file: its export, and the plan that brings a cluster to it.

mod aliases;
mod document;
mod entries;
mod events;
mod files;
mod lists;
mod manifest;
mod migration;
mod mirrors;
mod namespaces;
mod plan;
mod present;
mod resource;
mod schemas;
mod strimzi;
#[cfg(test)]
mod tests;
mod whole;

use std::collections::{BTreeMap, BTreeSet};

use mirrors::TopicsOfLinks;
use ottla_admin::api::DependentList;
use ottla_client::address::find_admin_listener;
use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::credentials::ClientLogin;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::registry::RegistryClient;
use ottla_client::sasl::has_password;
use ottla_model::{counted, inert_json, printable};
use ottla_sasl::ClientCredentials;
use plan::{ApplyPlan, PlanStep};
use present::Present;
use schemas::SchemaPlan;

use crate::rule_flaws::{entity_warning, warn_of_doubts};

pub use document::{drop_extensions, entries_of, split_words, switch, whole_number};
pub use events::export_events;
pub use files::read_declared;
pub use lists::{DocumentKeys, ReadList};
pub use manifest::{Declared, DeclaredTopic, Manifest, PrunedKind};
pub use migration::MigrationPhase;
pub use mirrors::{has_mirrors, is_pruned};
pub use namespaces::{export_aliases, export_namespaces};
pub use plan::PlanLine;
pub use resource::{
    Resource, ResourceChange, ResourceEntry, ResourcePhase, ResourcePlan, ResourceSurvey, Resources,
};
pub use whole::{ApplyInput, ScopedPlanLine, WholePlan};

/// The steps to a declared state, which the brokers have validated.
struct CheckedPlan(Vec<PlanStep>);

impl CheckedPlan {
    /// Its changes, for people.
    fn lines(&self) -> Vec<PlanLine> {
        self.0.iter().flat_map(PlanStep::lines).collect()
    }
}

/// The manifest of a cluster.
pub async fn export(
    client: &mut ClusterClient,
    migration: Option<MigrationPhase>,
) -> Result<Manifest, Failure> {
    Ok(Present::read(client, None, migration).await?.into_manifest())
}

/// Adds the schemas of a registry to a manifest. A registry without any adds no list.
pub async fn export_schemas(
    registry: &RegistryClient,
    manifest: &mut Manifest,
) -> Result<(), Failure> {
    manifest.schemas =
        Some(schemas::export_schemas(registry).await?).filter(|entries| !entries.is_empty());
    Ok(())
}

/// Plans the way to the declared state. With `prunes`, it deletes what is not declared.
/// The caller passes a `registry` if [`Declared::needs_registry`], and `admin` if [`Declared::needs_admin`].
async fn checked_plan(
    client: &mut ClusterClient,
    registry: Option<&RegistryClient>,
    admin: Option<&NodeClient>,
    declared: &Declared,
    prunes: bool,
) -> Result<CheckedPlan, Failure> {
    let mut present = Present::read(client, Some(declared), None).await?;
    let mut declared_topics = declared.topics.iter().flat_map(BTreeMap::keys);
    let may_lack_topics = declared_topics.any(|name| !present.topics.contains_key(name));
    let mut of_features = Vec::new();
    let resources = declared.planned_resources(prunes);
    for resource in resources.filter(|resource| resource.phase() == ResourcePhase::AmongTopics) {
        let admin = admin.expect("the list of a feature needs an admin listener");
        let survey = ResourceSurvey { client, admin, declared, prunes, may_lack_topics };
        of_features.push((admin, resource.plan(survey).await?));
    }
    present.of_links = topics_of_links(client, declared, &present, prunes).await?;
    for (_, changes) in &mut of_features {
        present.of_links.mirrors.append(&mut changes.pending_mirrors);
    }
    let changed = changed_passwords(client, declared, &present).await?;
    let mut plan = ApplyPlan::new(declared, &present, &changed, prunes);
    let mut importer = None;
    for (admin, mut changes) in of_features {
        importer = changes.schema_importer.take().or(importer);
        plan.add_resource(admin, changes);
    }
    assert_eq!(registry.is_some(), declared.needs_registry(prunes), "schemas need a registry");
    if let Some((registry, schemas)) = registry.zip(declared.schemas.as_ref()) {
        let mut schemas = Box::pin(SchemaPlan::new(registry, schemas, prunes)).await?;
        if let Some(link) = &importer {
            schemas.yield_to(link);
        }
        plan.add_schemas(schemas);
    }
    let ApplyPlan { steps, mut errors, notes, .. } = plan;
    for note in notes {
        client.note(&printable(&format!("note: {note}")));
    }
    errors.extend(lockout(client, &steps));
    for step in &steps {
        match step.run(client, true).await {
            Err(failure) if failure.is_denied() || failure.is_timeout() => return Err(failure),
            checked => errors.extend(checked.err().map(|failure| failure.to_string())),
        }
    }
    if !errors.is_empty() {
        errors.push("nothing was changed".to_owned());
        return Err(Failure::of_lines(&errors));
    }
    for step in &steps {
        let note = client.context().note;
        match step {
            PlanStep::CreateAcls(acls) => warn_of_doubts(acls, note),
            PlanStep::SetQuotas { row, is_new: true } => {
                entity_warning(&row.entity).iter().for_each(|warning| note(warning));
            }
            _ => {}
        }
    }
    Box::pin(warn_of_dependents(client, &steps)).await;
    Ok(CheckedPlan(steps))
}

/// Names what uses the topics that a plan deletes.
async fn warn_of_dependents(client: &ClusterClient, steps: &[PlanStep]) {
    let mut admin = None;
    for step in steps {
        let PlanStep::DeleteTopic(topic) = step else { continue };
        let found = async {
            if admin.is_none() {
                let broker = std::slice::from_ref(client.address());
                admin = Some(find_admin_listener(client.context(), broker).await?);
            }
            Ok(admin.clone().expect("it was found"))
        };
        match DependentList::ask(found, topic).await.map(|list| list.in_words()) {
            Ok(None) => {}
            Ok(Some(words)) => client.note(&format!("warning: topic {topic} is in use: {words}")),
            Err(failure) => {
                return client
                    .note(&format!("note: what uses topic {topic} is unknown: {failure}"));
            }
        }
    }
}

/// The topics of links among those that a plan could create, change or delete.
async fn topics_of_links(
    client: &mut ClusterClient,
    declared: &Declared,
    present: &Present,
    prunes: bool,
) -> Result<TopicsOfLinks, Failure> {
    let mut names: BTreeSet<&String> = present.topics.keys().filter(|_| prunes).collect();
    // A link may have created a declared topic since the cluster's topics were read.
    let is_among_topics = |resource: &&dyn Resource| {
        resource.phase() == ResourcePhase::AmongTopics
            && declared.lists.contains_key(resource.key())
    };
    let may_mirror = declared.resources.iter().any(is_among_topics);
    let is_concerned = |name: &&String| may_mirror || present.topics.contains_key(*name);
    names.extend(declared.topics.iter().flat_map(|topics| topics.keys()).filter(is_concerned));
    TopicsOfLinks::read(client, &Vec::from_iter(names), |link| declared.has_mirror_writer(link))
        .await
}

/// The present users whose declared password does not log in. Brokers disclose no hash to compare with.
async fn changed_passwords(
    client: &ClusterClient,
    declared: &Declared,
    present: &Present,
) -> Result<BTreeSet<String>, Failure> {
    let broker = client.address();
    let (mut changed, mut unchecked) = (BTreeSet::new(), 0);
    for user in &present.users {
        let wanted = declared.users.as_ref().and_then(|users| users.get(&user.name));
        let Some(password) = wanted.and_then(|wanted| wanted.password.as_ref()) else { continue };
        match Box::pin(has_password(client.context(), broker, user, password)).await? {
            Some(true) => {}
            Some(false) => drop(changed.insert(user.name.clone())),
            None => unchecked += 1,
        }
    }
    if unchecked > 0 {
        client.note(&format!(
            "note: {broker} offers no login for {}, whose passwords stay as they are; use a \
             listener with SCRAM, or `ottla user alter`",
            counted(unchecked, "user")
        ));
    }
    Ok(changed)
}

/// The error for a plan that deletes the command's own user, and so could neither finish nor be repeated.
fn lockout(client: &ClusterClient, steps: &[PlanStep]) -> Option<String> {
    let Some(ClientLogin::Fixed(ClientCredentials::Password { user, .. })) =
        &client.context().security.login
    else {
        return None;
    };
    let is_own = |step: &PlanStep| matches!(step, PlanStep::DeleteUser(one) if one.name == *user);
    let error = || format!("--prune would delete {user}, who runs this command; declare that user");
    steps.iter().any(is_own).then(error)
}

/// Makes the changes of a plan, in order.
async fn carry_out(
    client: &mut ClusterClient,
    CheckedPlan(steps): &CheckedPlan,
) -> Result<(), Failure> {
    let mut done = 0;
    for step in steps {
        step.run(client, false).await.map_err(|failure| match done {
            0 => failure,
            _ => failure
                .with_advice(&format!(
                    "the first {done} of the plan are applied; rerun the command"
                ))
                .with_kind(FailureKind::Partial),
        })?;
        done += step.lines().len();
    }
    Ok(())
}

/// YAML that is safe to print. The library writes some characters raw that a terminal would act on. JSON has escapes for
/// all of them, and is YAML too.
pub fn yaml(manifest: &Manifest) -> Result<String, Failure> {
    let text = serde_yaml_ng::to_string(manifest).map_err(Failure::new)?;
    if text.split('\n').all(|line| printable(line) == line) {
        return Ok(text);
    }
    Ok(format!("{}\n", inert_json(&serde_json::to_string_pretty(manifest).map_err(Failure::new)?)))
}
