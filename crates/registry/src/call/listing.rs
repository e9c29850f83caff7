//! Lists the versions of many subjects with their schemas.

use std::collections::BTreeMap;

use super::RegistryCall;
use crate::content::SchemaContent;
use crate::error::{RegistryErrorKind, RegistryResult};
use crate::limits::{LISTED_AT_ONCE, LISTED_BYTES_MAX};
use crate::store::RegistryTransaction;
use crate::store::values::StoredVersion;
use crate::subject::{SubjectName, SubjectPrefix};
use crate::version::{SubjectVersion, Visibility};

/// The choice of a list of schemas.
#[derive(Clone, Debug)]
pub struct SchemaListing {
    /// The subjects.
    pub prefix: SubjectPrefix,
    /// Their versions.
    pub visibility: Visibility,
    /// Only the highest of those in each subject.
    pub is_latest_only: bool,
    /// The rows that are skipped.
    pub offset: usize,
    /// The most rows.
    pub limit: usize,
}

/// The further conditions of a list.
#[derive(Clone, Debug, Default)]
pub(crate) struct SchemaSearch {
    /// Only the schemas that have a rule of this type.
    pub rule_type: Option<String>,
    /// Whether the prefix also matches the aliases of a subject. The rows then name those aliases.
    pub follows_aliases: bool,
}

impl SchemaSearch {
    fn accepts(&self, content: &SchemaContent) -> bool {
        let has_type =
            |wanted| content.rule_set.as_ref().is_some_and(|rules| rules.has_type(wanted));
        self.rule_type.as_deref().is_none_or(has_type)
    }
}

/// The aliases of each subject that has some.
type SubjectAliases = BTreeMap<SubjectName, Vec<String>>;

impl RegistryCall<'_> {
    /// Versions of many subjects with their schemas.
    pub async fn schemas(&self, listing: &SchemaListing) -> RegistryResult<Vec<SubjectVersion>> {
        self.search(listing, &SchemaSearch::default()).await
    }

    /// The same with further conditions.
    pub(crate) async fn search(
        &self,
        listing: &SchemaListing,
        search: &SchemaSearch,
    ) -> RegistryResult<Vec<SubjectVersion>> {
        let _turn = self.parts.list_turns.acquire(self.caller.key()).await;
        let transaction = &mut self.begin();
        let mut versions = transaction.versions_with_prefix(&listing.prefix).await?;
        let aliases = match search.follows_aliases {
            true => self.add_alias_targets(transaction, &listing.prefix, &mut versions).await?,
            false => SubjectAliases::new(),
        };
        versions.retain(|version| listing.visibility.shows(version.value.deleted));
        let mut rows = self.readable_rows(&versions, listing);
        // With a type of rules, only its schema tells whether a row counts.
        let mut skipped = listing.offset;
        if search.rule_type.is_none() {
            rows = rows.into_iter().skip(skipped).take(listing.limit).collect();
            skipped = 0;
        }
        if let Some(newest) = rows.iter().map(|version| version.revision).max() {
            self.confirm(transaction, newest).await?;
        }
        let mut listed = Vec::new();
        let mut bytes = 0;
        for part in rows.chunks(LISTED_AT_ONCE) {
            let places: Vec<_> = part.iter().map(|version| version.schema()).collect();
            let read = part.iter().zip(transaction.schemas(&places).await?);
            for (version, schema) in read.filter(|(_, schema)| search.accepts(&schema.content)) {
                if skipped > 0 {
                    skipped -= 1;
                } else if listed.len() < listing.limit {
                    let aliases = aliases.get(&version.subject).cloned();
                    bytes += schema.json().len()
                        + aliases.iter().flatten().map(String::len).sum::<usize>();
                    listed.push(SubjectVersion { aliases, ..version.with(schema) });
                }
                check_size(bytes)?;
            }
            if listed.len() == listing.limit {
                break;
            }
        }
        Ok(listed)
    }

    fn readable_rows<'v>(
        &self,
        versions: &'v [StoredVersion],
        listing: &SchemaListing,
    ) -> Vec<&'v StoredVersion> {
        let subjects = versions.chunk_by(|left, right| left.subject == right.subject);
        let shown = subjects.filter(|versions| self.may_read(&versions[0].subject));
        let skipped = |versions: &[StoredVersion]| {
            if listing.is_latest_only { versions.len() - 1 } else { 0 }
        };
        shown.flat_map(|versions| &versions[skipped(versions)..]).collect()
    }

    /// Adds the versions of the subjects that have an alias with the prefix, and returns those aliases.
    async fn add_alias_targets(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        prefix: &SubjectPrefix,
        versions: &mut Vec<StoredVersion>,
    ) -> RegistryResult<SubjectAliases> {
        let mut aliases = SubjectAliases::new();
        for (subject, config) in transaction.configs_with_prefix(prefix).await? {
            let target = config.alias.filter(|alias| !alias.is_empty());
            if let Some(target) =
                target.filter(|_| !subject.is_context() && self.may_read(&subject))
            {
                aliases
                    .entry(subject.parse_relative(&target)?)
                    .or_default()
                    .push(subject.to_string());
            }
        }
        let ranges = aliases.keys().map(|target| self.keys.versions(target).below());
        versions.retain(|version| !aliases.contains_key(&version.subject));
        versions.extend(transaction.versions_in(ranges.collect()).await?.into_iter().flatten());
        versions.sort_by(|left, right| left.subject.cmp(&right.subject));
        Ok(aliases)
    }
}

fn check_size(bytes: usize) -> RegistryResult<()> {
    if bytes > LISTED_BYTES_MAX {
        return Err(RegistryErrorKind::NotPermitted.saying(format!(
            "the list has more than {LISTED_BYTES_MAX} bytes: read it in parts, with offset and limit"
        )));
    }
    Ok(())
}
