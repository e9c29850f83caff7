//! What a bucket does to its objects by itself.
//!
//! Ottla deletes its objects when nothing refers to them. A lifecycle rule that deletes older ones, or moves
//! them to a class from which they cannot be read at once, loses records. A bucket with versions or soft
//! delete keeps what Ottla has deleted, and charges for it.
//!
//! Each setting has its own request and permission. One that is hidden does not hide the others.

use std::fmt;
use std::time::Duration;

use ottla_model::TimestampMs;
use thiserror::Error;

use crate::limits::BUCKET_RULES_TIME_MAX;
use crate::{BucketSurcharge, StoreOptions, StoreUrl, backend, open_backend};

/// The settings of a bucket that concern its objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketRules {
    /// Whether deleted objects stay as older versions.
    pub keeps_versions: bool,
    /// Whether versioning is suspended. The versions from before stay.
    pub has_suspended_versions: bool,
    /// The lifecycle rules in force, each with one action.
    pub lifecycle: Vec<LifecycleRule>,
    /// Multipart uploads that were begun and not finished. Ottla begins none.
    pub unfinished_uploads: usize,
    /// The time for which Google keeps and bills deleted objects.
    pub soft_delete: Duration,
    /// The charges of its location, storage class and replication.
    pub surcharges: Vec<BucketSurcharge>,
    /// Its region, if it is in a single one of Amazon or Google.
    pub region: Option<String>,
    /// The store's prefix in the bucket.
    pub prefix: String,
    /// The settings that could not be read.
    pub hidden: Vec<HiddenRules>,
}

/// An action of a lifecycle rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LifecycleRule {
    /// Its id.
    pub id: String,
    /// The beginning of the keys that it is for.
    pub prefix: String,
    /// What it does.
    pub action: LifecycleAction,
}

/// See [`LifecycleRule`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LifecycleAction {
    /// It deletes objects.
    Delete,
    /// It deletes older versions, which nobody needs.
    DeleteVersions,
    /// It moves objects to this storage class.
    Move(String),
}

/// Something about a bucket that an operator should change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketWarning {
    /// The problem.
    pub problem: String,
    /// What to do, as an instruction.
    pub advice: &'static str,
    /// Whether records will be lost.
    pub loses_records: bool,
}

impl fmt::Display for BucketWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. To fix it: {}", self.problem, self.advice)
    }
}

/// A bucket does not tell its settings.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("cannot read the bucket's {setting}: {reason}")]
pub struct HiddenRules {
    /// The setting.
    pub setting: &'static str,
    /// The store's message.
    pub reason: String,
}

impl HiddenRules {
    /// The setting that can lose records.
    pub(crate) const LIFECYCLE: &str = "lifecycle rules";
    /// The setting that can keep deleted objects.
    pub(crate) const VERSIONING: &str = "versioning";
    /// The setting that copies objects to another region.
    pub(crate) const REPLICATION: &str = "replication";
    /// Google shows all settings or none.
    pub(crate) const OF_GOOGLE: &str = "lifecycle rules and soft delete policy";

    /// Whether the hidden setting can keep deleted objects. A store that does not implement it keeps none.
    pub fn may_keep_deleted_objects(&self) -> bool {
        [Self::VERSIONING, Self::OF_GOOGLE].contains(&self.setting) && !self.is_absent()
    }

    /// Whether the store does not implement the setting.
    pub(crate) fn is_absent(&self) -> bool {
        ["NotImplemented", "VersioningNotConfigured", "the store responds with status 501"]
            .iter()
            .any(|start| self.reason.starts_with(start))
    }

    /// Whether the hidden setting costs money unless somebody has changed its default.
    pub fn has_costly_default(&self) -> bool {
        self.setting == Self::OF_GOOGLE
    }

    /// The error with what an operator has to check by hand, for objects below a prefix.
    pub fn warning(&self, prefix: &str) -> String {
        let rules = format!("make sure that no lifecycle rule deletes objects below '{prefix}'");
        match self.setting {
            Self::LIFECYCLE => format!("{self}; {rules}"),
            Self::OF_GOOGLE => format!(
                "{self}; {rules}. Soft delete is on by default, and bills each of a record's three \
                 copies for 7 more days: {SOFT_DELETE_ADVICE}. A bucket is also multi-regional by \
                 default, which bills each written byte: make sure that it has one region and the \
                 class STANDARD"
            ),
            Self::REPLICATION => {
                format!("{self}; make sure that no copy to another region bills each written byte")
            }
            _ => self.to_string(),
        }
    }
}

const SOFT_DELETE_ADVICE: &str =
    "turn it off with `gcloud storage buckets update gs://BUCKET --clear-soft-delete`";

/// Storage classes from which an object has to be restored before it can be read.
const ARCHIVE_CLASSES: [&str; 2] = ["GLACIER", "DEEP_ARCHIVE"];

impl BucketRules {
    /// Reads the settings of the bucket; `None` for a store that shows none.
    pub async fn read(url: &StoreUrl, options: &StoreOptions) -> Option<Self> {
        let (StoreUrl::S3 { prefix, .. }
        | StoreUrl::Google { prefix, .. }
        | StoreUrl::Azure { prefix, .. }) = url
        else {
            return None;
        };
        match open_backend(&url.to_string(), options) {
            Ok(store) => store.cloud()?.rules(BUCKET_RULES_TIME_MAX).await,
            Err(error) => {
                let reason = error.to_string();
                let hidden = vec![HiddenRules { setting: HiddenRules::LIFECYCLE, reason }];
                Some(Self { prefix: prefix.clone(), hidden, ..Self::default() })
            }
        }
    }

    /// Aborts the multipart uploads below a key that were begun before a time and never finished. Returns their
    /// number.
    ///
    /// # Errors
    /// When the store does not know such a request, or does not allow it.
    pub async fn abort_uploads(
        url: &StoreUrl,
        options: &StoreOptions,
        (below, before): (&str, TimestampMs),
    ) -> Result<usize, HiddenRules> {
        let StoreUrl::S3 { bucket, prefix } = url else { return Ok(0) };
        let below = match prefix.as_str() {
            "" => format!("{below}/"),
            prefix => format!("{prefix}/{below}/"),
        };
        backend::abort_s3_uploads(bucket, &options.s3, (&below, before)).await
    }

    /// What is wrong with them for the store's objects.
    pub fn warnings(&self) -> Vec<BucketWarning> {
        let prefix = &self.prefix;
        let ours = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        let concerns_us = |rule: &&LifecycleRule| {
            rule.prefix.starts_with(&ours) || ours.starts_with(&rule.prefix)
        };
        let rules = || self.lifecycle.iter().filter(concerns_us);
        let mut warnings: Vec<BucketWarning> = rules().filter_map(LifecycleRule::warning).collect();
        let deletes_versions = rules().any(|rule| rule.action == LifecycleAction::DeleteVersions);
        if self.keeps_versions && !deletes_versions {
            warnings.push(BucketWarning {
                problem: "bucket versioning keeps deleted objects forever as noncurrent \
                          versions"
                    .to_owned(),
                advice: "suspend versioning, or add a lifecycle rule that deletes noncurrent \
                         versions: they are billed and never read",
                loses_records: false,
            });
        }
        if !self.soft_delete.is_zero() {
            warnings.push(BucketWarning {
                problem: format!(
                    "soft delete bills every deleted object for {} more days, and merges delete \
                     two of a record's three copies",
                    self.soft_delete.as_secs().div_ceil(24 * 3_600)
                ),
                advice: SOFT_DELETE_ADVICE,
                loses_records: false,
            });
        }
        warnings.extend(self.surcharges.iter().map(BucketSurcharge::warning));
        if self.unfinished_uploads > 0 {
            warnings.push(BucketWarning {
                problem: format!("{} multipart uploads are incomplete", self.unfinished_uploads),
                advice: "add a lifecycle rule that aborts incomplete multipart uploads: another \
                         program left them, and they are billed. `ottla fsck --repair` aborts \
                         those under this cluster's prefix",
                loses_records: false,
            });
        }
        warnings
    }
}

impl LifecycleRule {
    fn warning(&self) -> Option<BucketWarning> {
        let Self { id, prefix, action } = self;
        let (does, advice) = match action {
            LifecycleAction::Delete => (
                "deletes objects".to_owned(),
                "remove the rule, or limit it to a prefix without this cluster's objects: Ottla \
                 deletes expired data itself (retention.ms of each topic) and needs every other \
                 object",
            ),
            LifecycleAction::Move(class) if ARCHIVE_CLASSES.contains(&class.as_str()) => (
                format!("moves objects to {class}"),
                "choose a storage class with immediate access, such as STANDARD_IA: otherwise \
                 consumers of older records get errors",
            ),
            LifecycleAction::Move(_) | LifecycleAction::DeleteVersions => return None,
        };
        let problem = format!("the lifecycle rule '{id}' {does} under '{prefix}'");
        Some(BucketWarning { problem, advice, loses_records: true })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(prefix: &str, action: LifecycleAction) -> LifecycleRule {
        LifecycleRule { id: "r".to_owned(), prefix: prefix.to_owned(), action }
    }

    fn problems(rules: &BucketRules) -> Vec<(String, bool)> {
        let warnings =
            BucketRules { prefix: "records/a".to_owned(), ..rules.clone() }.warnings().into_iter();
        warnings.map(|warning| (warning.problem, warning.loses_records)).collect()
    }

    #[test]
    fn a_rule_that_loses_records_is_named_and_others_are_not() {
        use LifecycleAction::{Delete, DeleteVersions, Move};
        let glacier = || Move("GLACIER".to_owned());
        for (prefix, action, found) in [
            ("", Delete, true),
            ("records", Delete, true),
            ("records/a/1/wal", Delete, true),
            ("records/ab", Delete, false),
            ("logs/", Delete, false),
            ("", glacier(), true),
            ("", Move("STANDARD_IA".to_owned()), false),
            ("", DeleteVersions, false),
        ] {
            let rules = BucketRules { lifecycle: vec![rule(prefix, action)], ..Default::default() };
            assert_eq!(problems(&rules).len(), usize::from(found), "{rules:?}");
            assert!(problems(&rules).iter().all(|(_, loses_records)| *loses_records));
        }
    }

    #[test]
    fn versions_and_unfinished_uploads_cost_money_and_no_records() {
        let mut rules =
            BucketRules { keeps_versions: true, unfinished_uploads: 3, ..Default::default() };
        assert_eq!(problems(&rules).len(), 2);
        assert!(problems(&rules).iter().all(|(_, loses_records)| !loses_records));
        rules.lifecycle.push(rule("", LifecycleAction::DeleteVersions));
        assert_eq!(problems(&rules).len(), 1);
    }
}
