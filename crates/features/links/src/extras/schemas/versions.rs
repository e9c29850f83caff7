//! The versions of subjects: their comparison, their import and their soft deletion.
//!
//! The registry refuses an import before its references, and a deletion before its referrers. So the writes run in
//! passes, each of which repeats the refused ones, until a pass achieves nothing.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use ottla_client::registry::{RemoteConfig, RemoteVersion, RemoteVisibility, VersionChoice};
use ottla_model::printable;
use ottla_registry::{
    NewSchema, RegistryErrorKind, SchemaDeletion, SchemaListing, SubjectName, SubjectPrefix,
    VersionSelector, Visibility,
};

use super::{RegistryPair, objection};
use crate::error::LinkResult;
use crate::inventory::check_active;
use crate::limits::{REFERENCE_PASSES_MAX, REGISTRY_CALLS_AT_ONCE};

/// The difference of one subject.
#[derive(Default)]
pub(super) struct SubjectWork {
    /// Its name at the source.
    pub subject: String,
    name: SubjectName,
    /// Its own config at the source.
    pub config: RemoteConfig,
    /// Whether a version differs here, or the name is invalid.
    pub is_foreign: bool,
    pub problems: Vec<String>,
    imports: Vec<RemoteVersion>,
    /// Whether the imports get the next version numbers here, instead of their own.
    is_renumbered: bool,
    deletions: Vec<i32>,
    /// The reason of the last refusal of each version.
    refusals: BTreeMap<i32, String>,
}

/// A version that this registry has.
#[derive(Clone, Copy)]
struct PresentVersion {
    id: i32,
    is_live: bool,
}

/// The versions of a subject at the source.
struct SourceVersions {
    all: BTreeSet<i32>,
    live: BTreeSet<i32>,
    /// Those whose schemas the comparison needs.
    read: Vec<RemoteVersion>,
}

#[derive(Clone, Copy, PartialEq)]
enum VersionWrite {
    Import,
    Deletion,
}

impl SubjectWork {
    fn note(&mut self, version: i32, reason: &str) {
        let line = format!("version {version} of subject {:.255}: {reason}", self.subject);
        self.problems.push(printable(&line));
    }

    fn pending(&self, write: VersionWrite) -> usize {
        match write {
            VersionWrite::Import => self.imports.len(),
            VersionWrite::Deletion => self.deletions.len(),
        }
    }
}

impl RegistryPair<'_> {
    /// Reads one subject on both sides. It changes nothing.
    pub(super) async fn compare(&self, subject: &str) -> LinkResult<SubjectWork> {
        let mut work = SubjectWork { subject: subject.to_owned(), ..SubjectWork::default() };
        work.name = match self.names.here(subject) {
            Ok(name) => name,
            Err(error) => {
                let problems = vec![printable(&format!("subject {subject:.255}: {error}"))];
                return Ok(SubjectWork { is_foreign: true, problems, ..work });
            }
        };
        work.config = self.source.config(subject).await?;
        let present = self.present(&work.name).await?;
        let SourceVersions { all, live, read } = Box::pin(self.read(&work, &present)).await?;
        let mut ids: BTreeMap<i32, i32> = present.iter().map(|(at, own)| (*at, own.id)).collect();
        for version in read {
            let number = version.version;
            let own = present.get(&number);
            if let Some(own) = own
                && let Some(reason) = Box::pin(self.difference(&work.name, &version, *own)).await?
            {
                if self.is_reversed && own.id != version.id {
                    return Box::pin(self.continued_at_both_sites(work, &present)).await;
                }
                work.note(
                    number,
                    &format!("{reason}: delete the subject here permanently to copy it"),
                );
                return Ok(SubjectWork {
                    is_foreign: true,
                    imports: Vec::new(),
                    deletions: Vec::new(),
                    ..work
                });
            }
            ids.insert(number, version.id);
            match (own.map(|own| own.is_live), live.contains(&number)) {
                (None | Some(true), false) => work.deletions.push(number),
                (Some(false), true) => work.note(
                    number,
                    "only this cluster has soft-deleted it: delete it here permanently to copy it again",
                ),
                _ => {}
            }
            work.imports.extend(own.is_none().then_some(version));
        }
        // A registry removes a soft-deleted version when its schema is registered again.
        for (number, own) in present.iter().filter(|(at, own)| own.is_live && !all.contains(at)) {
            let is_replaced = all.range(number..).any(|later| ids.get(later) == Some(&own.id));
            work.deletions.extend(is_replaced.then_some(*number));
        }
        Ok(work)
    }

    /// The work on a subject to which each site has added other versions since a failover.
    async fn continued_at_both_sites(
        &self,
        work: SubjectWork,
        present: &BTreeMap<i32, PresentVersion>,
    ) -> LinkResult<SubjectWork> {
        let mut imports =
            self.source.own_versions(&work.subject, RemoteVisibility::WithDeleted).await?;
        imports.retain(|version| present.values().all(|own| own.id != version.id));
        imports.sort_by_key(|version| version.version);
        Ok(SubjectWork {
            is_foreign: true,
            is_renumbered: true,
            imports,
            deletions: Vec::new(),
            ..work
        })
    }

    /// The versions of a subject here. Only a list of schemas follows no alias.
    async fn present(&self, name: &SubjectName) -> LinkResult<BTreeMap<i32, PresentVersion>> {
        let listing = SchemaListing {
            prefix: SubjectPrefix::InContext(name.clone()),
            visibility: Visibility::All,
            is_latest_only: false,
            offset: 0,
            limit: usize::MAX,
        };
        let listed = self.here.schemas(&listing).await?.into_iter();
        let own = listed.filter(|version| version.subject == *name);
        Ok(own
            .map(|own| (own.version, PresentVersion { id: own.id, is_live: !own.deleted }))
            .collect())
    }

    /// Reads the versions whose state differs here. Of the others it reads the first and the last, which show a subject
    /// of this cluster, and one that the source has begun again.
    async fn read(
        &self,
        work: &SubjectWork,
        present: &BTreeMap<i32, PresentVersion>,
    ) -> LinkResult<SourceVersions> {
        let subject = work.subject.as_str();
        if work.config.contains_key("alias") {
            let read = self.source.own_versions(subject, RemoteVisibility::WithDeleted).await?;
            let live = self.source.own_versions(subject, RemoteVisibility::Live).await?;
            let numbers =
                |versions: &[RemoteVersion]| versions.iter().map(|one| one.version).collect();
            return Ok(SourceVersions { all: numbers(&read), live: numbers(&live), read });
        }
        // In this order, a version that is registered meanwhile does not look deleted.
        let all = self.source.versions(subject, RemoteVisibility::WithDeleted).await?;
        let live = self.source.versions(subject, RemoteVisibility::Live).await?;
        let (same, mut wanted): (Vec<i32>, Vec<i32>) = all.iter().partition(|number| {
            present.get(number).is_some_and(|own| own.is_live == live.contains(number))
        });
        wanted.extend(same.first().into_iter().chain(same.last()));
        let mut read = Vec::new();
        for number in BTreeSet::from_iter(wanted) {
            let choice = VersionChoice::Number(number);
            match self.source.version(subject, choice, RemoteVisibility::WithDeleted).await {
                // A registry may answer with the subject of this name in another context.
                Ok(version) if version.subject == subject => read.push(version),
                Err(refused) if !refused.failure.is_not_found() => return Err(refused.into()),
                _ => {}
            }
        }
        Ok(SourceVersions { all, live, read })
    }

    /// The way in which a present version differs from that of the source.
    async fn difference(
        &self,
        name: &SubjectName,
        version: &RemoteVersion,
        own: PresentVersion,
    ) -> LinkResult<Option<String>> {
        if own.id != version.id {
            return Ok(Some(format!(
                "it has the id {} here, and {} at the source",
                own.id, version.id
            )));
        }
        if !own.is_live {
            return Ok(None);
        }
        // Each registry prints a schema in its own way. The import of a live version only compares.
        let refusal = self.import(name, version).await?;
        Ok(refusal.map(|_| "it has another schema here".to_owned()))
    }

    /// Returns the reason of a refusal.
    async fn import(
        &self,
        name: &SubjectName,
        version: &RemoteVersion,
    ) -> LinkResult<Option<String>> {
        let request = serde_json::to_value(version).and_then(serde_json::from_value::<NewSchema>);
        let mut request = match request {
            Ok(request) => request,
            Err(error) => return Ok(Some(format!("Ottla cannot read it: {error}"))),
        };
        for reference in &mut request.references {
            reference.subject = self.names.renamed(&reference.subject);
        }
        objection(Box::pin(self.here.import(name, &request)).await)
    }

    /// Imports, and then deletes. `foreign` has the subjects that no import may refer to.
    pub(super) async fn write(
        &self,
        work: &mut [SubjectWork],
        foreign: &BTreeSet<String>,
    ) -> LinkResult<()> {
        for one in work.iter_mut() {
            one.imports.retain(|version| {
                let references = version.content.references.iter();
                let mut subjects = references.map(|reference| reference.subject_from(&one.subject));
                let Some(other) = subjects.find(|other| foreign.contains(other)) else {
                    return true;
                };
                one.refusals
                    .insert(version.version, format!("it refers to {other}, which differs here"));
                false
            });
        }
        Box::pin(self.write_in_passes(work, VersionWrite::Import)).await?;
        for one in work.iter_mut() {
            one.deletions.retain(|number| !one.refusals.contains_key(number));
        }
        Box::pin(self.write_in_passes(work, VersionWrite::Deletion)).await?;
        for one in work {
            for (number, reason) in std::mem::take(&mut one.refusals) {
                one.note(number, &reason);
            }
        }
        Ok(())
    }

    async fn write_in_passes(
        &self,
        work: &mut [SubjectWork],
        write: VersionWrite,
    ) -> LinkResult<()> {
        let pending =
            |work: &[SubjectWork]| work.iter().map(|one| one.pending(write)).sum::<usize>();
        for _ in 0..REFERENCE_PASSES_MAX {
            let before = pending(work);
            let mut writes = Vec::new();
            for one in work.iter_mut() {
                if one.pending(write) > 0 {
                    writes.push(Box::pin(self.write_subject(one, write)));
                }
            }
            let mut results = stream::iter(writes).buffer_unordered(REGISTRY_CALLS_AT_ONCE);
            while let Some(result) = results.next().await {
                result?;
            }
            drop(results);
            if pending(work) == before {
                break;
            }
        }
        Ok(())
    }

    /// Leaves the refused versions pending.
    async fn write_subject(&self, work: &mut SubjectWork, write: VersionWrite) -> LinkResult<()> {
        check_active(self.target.mirrors, self.target.link).await?;
        if write == VersionWrite::Import {
            for version in std::mem::take(&mut work.imports) {
                work.refusals.remove(&version.version);
                let number = if work.is_renumbered { 0 } else { version.version };
                let numbered = RemoteVersion { version: number, ..version.clone() };
                if let Some(reason) = self.import(&work.name, &numbered).await? {
                    work.refusals.insert(version.version, reason);
                    work.imports.push(version);
                }
            }
            return Ok(());
        }
        for number in std::mem::take(&mut work.deletions) {
            work.refusals.remove(&number);
            let selector = Some(VersionSelector::Number(number));
            let refusal = match self.here.delete(&work.name, selector, SchemaDeletion::Soft).await {
                Err(error) if error.kind == RegistryErrorKind::VersionDeleted => None,
                deleted => objection(deleted)?,
            };
            if let Some(reason) = refusal {
                work.refusals.insert(number, reason);
                work.deletions.push(number);
            }
        }
        Ok(())
    }
}
