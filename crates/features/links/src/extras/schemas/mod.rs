//! The copy of schemas with their ids, GUIDs and version numbers, and of the configs of their subjects.
//!
//! # Requests
//!
//! A round asks the source for its outline: the subjects, and the highest id of each context. It compares the subjects
//! that are new or have a new id, and a few others in turn, which finds the soft deletion of one version and a changed
//! config. A look for new schemas asks only for the highest ids, and is followed by a round if they differ.
//!
//! # Conflicts
//!
//! No version and no id is overwritten. A subject whose versions differ here gets no further ones, and neither do the
//! schemas that refer to it. Modes and permanent deletions do not follow.
//!
//! After a reversal, such a subject is one that both sites have continued. It gets the source's schemas as further
//! versions, because the source's records need their ids.
//!
//! | Module | Task |
//! | --- | --- |
//! | `names` | the name of a subject here |
//! | `outline` | the subjects and the highest ids of the source, and their changes |
//! | `versions` | compares the versions of one subject, and writes the difference |

mod names;
mod outline;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_client::failure::Failure;
use ottla_client::registry::{RegistryClient, RegistryFailure, RegistryUrl, RemoteConfig};
use ottla_model::printable;
use ottla_registry::{
    Registry, RegistryCall, RegistryError, RegistryErrorKind, SettingSource, SubjectConfig,
    SubjectName,
};
use serde_json::Value;

use self::names::SubjectNames;
use self::outline::RegistryOutline;
use self::versions::SubjectWork;
use super::ledger::{CopyLedger, EntryChanges};
use super::{ExtrasTarget, RoundDepth};
use crate::error::{LinkError, LinkResult};
use crate::inventory::check_active;
use crate::limits::{REGISTRY_CALLS_AT_ONCE, SUBJECTS_PER_ROUND};
use crate::settings::CheckedLink;

/// The knowledge that one round leaves for the next.
#[derive(Default)]
pub struct SchemaFollower {
    source: Option<RegistryClient>,
    /// That of the last round that has succeeded.
    outline: Option<RegistryOutline>,
    /// The place of the next subject to compare.
    turn: usize,
    /// The subjects whose versions differ here, by their names at the source.
    foreign: BTreeSet<String>,
    /// The lines of each subject or context, as of its last comparison.
    problems: BTreeMap<String, Vec<String>>,
}

/// Both registries in one round.
struct RegistryPair<'a> {
    source: &'a RegistryClient,
    here: RegistryCall<'a>,
    names: SubjectNames<'a>,
    target: ExtrasTarget<'a>,
    is_reversed: bool,
}

impl SchemaFollower {
    /// Returns a line for each version and each config that cannot be copied.
    pub async fn round(
        &mut self,
        link: &CheckedLink,
        target: ExtrasTarget<'_>,
        depth: RoundDepth,
    ) -> LinkResult<Vec<String>> {
        let source = self.source.clone().map_or_else(|| client_of(link), Ok)?;
        self.source = Some(source.clone());
        let caller = target.mirrors.unrestricted().1;
        let registry = Registry::new(target.service_of(link).clone());
        let names = SubjectNames { link: &link.name, prefix: &link.settings.prefix };
        let pair = RegistryPair {
            source: &source,
            here: registry.call(caller),
            names,
            target,
            is_reversed: link.is_reversed,
        };
        if let Some(outline) = self.outline.as_ref().filter(|_| depth == RoundDepth::NewSchemas)
            && Box::pin(outline.has_all_ids(&source)).await?
        {
            return Ok(self.lines());
        }
        let was_complete = self.outline.is_some();
        let before = self.lines().len();
        Box::pin(self.compare(&pair)).await?;
        if was_complete && self.lines().len() > before {
            // A new schema may refer to a version that has no new id.
            self.outline = None;
            Box::pin(self.compare(&pair)).await?;
        }
        Ok(self.lines())
    }

    fn lines(&self) -> Vec<String> {
        self.problems.values().flatten().cloned().collect()
    }

    async fn compare(&mut self, pair: &RegistryPair<'_>) -> LinkResult<()> {
        let source = pair.source;
        let mut ledger = CopyLedger::<String, String>::open(pair.target, "schema-config").await?;
        let outline =
            Box::pin(RegistryOutline::take(source, pair.names, self.outline.as_ref())).await?;
        Box::pin(pair.raise_last_ids(&outline)).await?;
        let changed = match &self.outline {
            Some(earlier) => Box::pin(outline.changed_since(earlier, source)).await?,
            None => None,
        };
        let subjects = self.due(&outline, changed);
        let mut comparisons = Vec::new();
        for subject in &subjects {
            comparisons.push(Box::pin(pair.compare(subject)));
        }
        let mut work: Vec<SubjectWork> =
            stream::iter(comparisons).buffered(REGISTRY_CALLS_AT_ONCE).try_collect().await?;
        self.foreign
            .retain(|subject| outline.subjects.contains(subject) && !subjects.contains(subject));
        self.foreign
            .extend(work.iter().filter(|one| one.is_foreign).map(|one| one.subject.clone()));
        Box::pin(pair.write(&mut work, &self.foreign)).await?;

        let mut configs = BTreeMap::new();
        for context in outline.last_ids.keys() {
            configs.insert(context.clone(), source.config(context).await?);
        }
        self.problems.retain(|scope, _| outline.subjects.contains(scope));
        for one in work {
            // The config of a foreign subject would apply to this cluster's own versions.
            configs.extend((!one.is_foreign).then(|| (one.subject.clone(), one.config)));
            self.problems.insert(one.subject, one.problems);
        }
        let (changes, mut lines) = Box::pin(pair.plan_configs(configs, &mut ledger.copied)).await?;
        ledger.prepare(&changes).await?;
        lines.extend(Box::pin(pair.write_configs(changes)).await?);
        for (scope, reason) in lines {
            let name = if scope.is_empty() { "the registry" } else { &scope };
            let line = printable(&format!("the config of {name:.255}: {reason}"));
            self.problems.entry(scope).or_default().push(line);
        }
        self.outline = Some(outline);
        Ok(())
    }

    /// The subjects to compare in this round. `changed` is `None` if any may have changed.
    fn due(
        &mut self,
        outline: &RegistryOutline,
        changed: Option<BTreeSet<String>>,
    ) -> BTreeSet<String> {
        let count = outline.subjects.len();
        let Some(mut due) = changed.filter(|_| count > SUBJECTS_PER_ROUND) else {
            return outline.subjects.clone();
        };
        let first = self.turn % count;
        self.turn = first + SUBJECTS_PER_ROUND;
        due.extend(outline.subjects.iter().cycle().skip(first).take(SUBJECTS_PER_ROUND).cloned());
        due
    }
}

fn client_of(link: &CheckedLink) -> Result<RegistryClient, Failure> {
    let urls =
        RegistryUrl::parse_list(link.settings.schema_registry.as_deref().unwrap_or_default())?;
    RegistryClient::new(&link.context, urls, &link.context.security.registry, true)
}

/// Reasons, each with its subject or context at the source.
type ConfigProblems = Vec<(String, String)>;

impl RegistryPair<'_> {
    /// Records may have any id that the source has assigned, so this registry must not assign it.
    async fn raise_last_ids(&self, outline: &RegistryOutline) -> LinkResult<()> {
        for (context, id) in &outline.last_ids {
            // The subjects of a context with an invalid name have their own lines.
            let (Ok(context), Some(id)) = (self.names.here(context), *id) else { continue };
            if self.here.last_id(&context).await? < i64::from(id) {
                check_active(self.target.mirrors, self.target.link).await?;
                self.here.raise_last_id(&context, id).await?;
            }
        }
        Ok(())
    }

    /// Compares the configs of some subjects and contexts. It leaves only these in `copied`.
    async fn plan_configs(
        &self,
        configs: BTreeMap<String, RemoteConfig>,
        copied: &mut BTreeMap<String, Vec<String>>,
    ) -> LinkResult<(EntryChanges<String, String>, ConfigProblems)> {
        let mut compared = BTreeSet::new();
        let mut wanted = BTreeMap::new();
        let mut present = BTreeMap::new();
        let mut problems = Vec::new();
        for (scope, remote) in configs {
            let Ok(name) = self.names.here(&scope) else { continue };
            match self.config_of(remote) {
                Ok(config) => wanted.extend(text_of(&config).map(|text| (scope.clone(), text))),
                Err(error) => {
                    problems.push((scope, format!("Ottla cannot read it: {error}")));
                    continue;
                }
            }
            if wanted.contains_key(&scope) || copied.contains_key(&scope) {
                let own = text_of(&self.own_config(&name).await?);
                present.extend(own.map(|text| (scope.clone(), text)));
            }
            compared.insert(scope);
        }
        copied.retain(|scope, _| compared.contains(scope));
        let changes = EntryChanges::plan(&wanted, &present, copied);
        let own = "it has another value here: delete that to follow the source";
        problems.extend(changes.conflicts.iter().map(|scope| (scope.clone(), own.to_owned())));
        Ok((changes, problems))
    }

    fn config_of(&self, mut remote: RemoteConfig) -> serde_json::Result<SubjectConfig> {
        if let Some(level) = remote.remove("compatibility") {
            remote.insert("compatibilityLevel".to_owned(), level);
        }
        let config: SubjectConfig = serde_json::from_value(Value::Object(remote))?;
        let alias = config.alias.as_deref().map(|alias| self.names.renamed(alias));
        Ok(SubjectConfig { alias, ..config })
    }

    async fn own_config(&self, name: &SubjectName) -> LinkResult<SubjectConfig> {
        match self.here.config(name, SettingSource::Own).await {
            Err(error) if error.kind == RegistryErrorKind::NoConfig => Ok(SubjectConfig::default()),
            own => Ok(own?),
        }
    }

    async fn write_configs(
        &self,
        changes: EntryChanges<String, String>,
    ) -> LinkResult<ConfigProblems> {
        let mut edits: Vec<(String, Option<SubjectConfig>)> =
            changes.removals.into_iter().map(|scope| (scope, None)).collect();
        for (scope, text) in changes.puts {
            edits.push((
                scope,
                Some(serde_json::from_str(&text).expect("it is the text of a config")),
            ));
        }
        let mut problems = Vec::new();
        for (scope, config) in edits {
            let name = self.names.here(&scope)?;
            let changed = self.here.replace_config(&name, config).await;
            problems.extend(objection(changed)?.map(|reason| (scope, reason)));
        }
        Ok(problems)
    }
}

/// `None` for a config without fields.
fn text_of(config: &SubjectConfig) -> Option<String> {
    let text = || serde_json::to_string(config).expect("it has only texts as keys");
    (*config != SubjectConfig::default()).then(text)
}

/// The reason why this registry refuses one change. An error if it would fail for any.
fn objection<T>(result: Result<T, RegistryError>) -> LinkResult<Option<String>> {
    match result {
        Ok(_) => Ok(None),
        Err(error) if error.is_retriable() || error.kind == RegistryErrorKind::Internal => {
            Err(error.into())
        }
        Err(error) => Ok(Some(error.message)),
    }
}

impl From<RegistryError> for LinkError {
    fn from(error: RegistryError) -> Self {
        Self::invalid(error)
    }
}

impl From<RegistryFailure> for LinkError {
    fn from(refused: RegistryFailure) -> Self {
        refused.failure.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_subjects_are_compared_in_turns_and_changed_ones_at_once() {
        let subjects: BTreeSet<String> = (0..25).map(|number| format!("s{number}")).collect();
        let outline = RegistryOutline { subjects: subjects.clone(), ..RegistryOutline::default() };
        let mut follower = SchemaFollower::default();
        let rounds = [(); 3].map(|()| follower.due(&outline, Some(BTreeSet::new())));
        assert!(rounds.iter().all(|due| due.len() == SUBJECTS_PER_ROUND));
        assert_eq!(rounds.into_iter().flatten().collect::<BTreeSet<_>>(), subjects);
        assert!(follower.due(&outline, Some(["s9".to_owned()].into())).contains("s9"));
        assert_eq!(follower.due(&outline, None), subjects);
    }
}
