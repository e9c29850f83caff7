//! The part of the source's registry that few requests tell.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::registry::{
    RegistryClient, RemoteVersion, RemoteVisibility, VersionChoice, context_prefix,
};

use super::names::SubjectNames;
use crate::error::LinkResult;
use crate::limits::NEW_IDS_MAX;

#[derive(Default)]
pub struct RegistryOutline {
    /// With the soft-deleted ones.
    pub subjects: BTreeSet<String>,
    pub live: BTreeSet<String>,
    /// The highest id of each context, by its prefix, if the registry tells it.
    pub last_ids: BTreeMap<String, Option<i32>>,
    /// A registry tells the highest id of a context together with any of its schemas.
    pub samples: BTreeMap<String, RemoteVersion>,
    /// The prefixes of all contexts but the default one.
    pub contexts: Vec<String>,
}

impl RegistryOutline {
    /// Its subjects include those of all ids up to the highest ones.
    pub async fn take(
        source: &RegistryClient,
        names: SubjectNames<'_>,
        earlier: Option<&Self>,
    ) -> LinkResult<Self> {
        let mut outline = Self { contexts: source.context_prefixes().await?, ..Self::default() };
        outline.list_subjects(source, names).await?;
        let mut sampled = BTreeMap::new();
        for subject in outline.subjects.iter().chain(outline.subjects.intersection(&outline.live)) {
            sampled.insert(context_prefix(subject).to_owned(), subject.clone());
        }
        outline.last_ids.insert(String::new(), None);
        for (context, subject) in sampled {
            let mut last_id = None;
            match source
                .version(&subject, VersionChoice::Latest, RemoteVisibility::WithDeleted)
                .await
            {
                Err(refused) if refused.failure.is_not_found() => {}
                sample => {
                    let sample = sample?;
                    last_id = source.last_id(&sample).await?;
                    outline.samples.insert(context.clone(), sample);
                }
            }
            outline.last_ids.insert(context, last_id);
        }
        if earlier.is_none_or(|earlier| earlier.last_ids != outline.last_ids) {
            outline.list_subjects(source, names).await?;
        }
        Ok(outline)
    }

    async fn list_subjects(
        &mut self,
        source: &RegistryClient,
        names: SubjectNames<'_>,
    ) -> LinkResult<()> {
        self.subjects = source.subjects(RemoteVisibility::WithDeleted).await?;
        self.subjects.retain(|subject| names.follows(subject));
        self.live = source.subjects(RemoteVisibility::Live).await?;
        Ok(())
    }

    /// Whether the source is known to have assigned no id since.
    pub async fn has_all_ids(&self, source: &RegistryClient) -> LinkResult<bool> {
        for (context, last_id) in &self.last_ids {
            let Some(sample) = self.samples.get(context).filter(|_| last_id.is_some()) else {
                return Ok(false);
            };
            if source.last_id(sample).await? != *last_id {
                return Ok(false);
            }
        }
        Ok(source.context_prefixes().await? == self.contexts)
    }

    /// The subjects that are new, deleted or restored, or have a new id. `None` if the source does not tell them.
    pub async fn changed_since(
        &self,
        earlier: &Self,
        source: &RegistryClient,
    ) -> LinkResult<Option<BTreeSet<String>>> {
        let new = self.subjects.difference(&earlier.subjects);
        let mut changed: BTreeSet<String> =
            new.chain(self.live.symmetric_difference(&earlier.live)).cloned().collect();
        for (context, last_id) in &self.last_ids {
            let before = earlier.last_ids.get(context).copied().flatten();
            if before == *last_id {
                continue;
            }
            let ids = before
                .zip(*last_id)
                .filter(|(before, last)| (1..=NEW_IDS_MAX).contains(&last.saturating_sub(*before)));
            let Some((before, last)) = ids else { return Ok(None) };
            for id in before + 1..=last {
                let Some(subjects) = source.subjects_of(id, context).await? else {
                    return Ok(None);
                };
                changed.extend(subjects);
            }
        }
        changed.retain(|subject| self.subjects.contains(subject));
        Ok(Some(changed))
    }
}
