//! Requests about a bucket itself, for which `object_store` has no calls.

use std::time::Duration;

use async_trait::async_trait;
use aws_sdk_s3::Client;
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_s3::types::{
    BucketVersioningStatus, ExpirationStatus, LifecycleRule as S3Rule, MultipartUpload,
    ReplicationRule, ReplicationRuleStatus,
};
use ottla_model::TimestampMs;
use tokio::time::timeout;

use crate::access::{S3Access, error_chain};
use crate::backend::cloud::RuleSource;
use crate::bucket_rules::{BucketRules, HiddenRules, LifecycleAction, LifecycleRule};
use crate::limits::{LIST_ENTRIES_MAX, LIST_PAGES_MAX, READ_TIMEOUT};
use crate::surcharge::BETWEEN_REGIONS;
use crate::{BucketSurcharge, S3Options};

const VERSIONING: &str = HiddenRules::VERSIONING;
const UPLOADS: &str = "unfinished uploads";

/// The unfinished uploads from which a count says enough.
const UPLOADS_COUNTED: usize = 1_000;

/// The source of the settings that concern the objects below a prefix.
pub(super) struct S3Rules {
    access: S3Access,
    bucket: String,
    prefix: String,
}

impl S3Rules {
    pub(super) fn new(access: S3Access, bucket: &str, prefix: &str) -> Self {
        Self { access, bucket: bucket.to_owned(), prefix: prefix.to_owned() }
    }
}

#[async_trait]
impl RuleSource for S3Rules {
    async fn read(&self, patience: Duration) -> BucketRules {
        let Self { access, bucket, prefix } = self;
        let client = access.sdk_client(READ_TIMEOUT);
        let lifecycle = async {
            match client.get_bucket_lifecycle_configuration().bucket(bucket).send().await {
                Ok(found) => Ok(found.rules.unwrap_or_default()),
                Err(error) if error.code() == Some("NoSuchLifecycleConfiguration") => {
                    Ok(Vec::new())
                }
                Err(error) => Err(hidden(HiddenRules::LIFECYCLE, error)),
            }
        };
        let versioning = async {
            let found = client.get_bucket_versioning().bucket(bucket).send().await;
            let found = found.map_err(|error| hidden(VERSIONING, error))?;
            Ok(found.status)
        };
        let below = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        let uploads = list_uploads(&client, bucket, &below, UPLOADS_COUNTED);
        let (lifecycle, versioning, uploads, replication) = tokio::join!(
            within(patience, HiddenRules::LIFECYCLE, Box::pin(lifecycle)),
            within(patience, VERSIONING, Box::pin(versioning)),
            within(patience, UPLOADS, Box::pin(uploads)),
            within(
                patience,
                HiddenRules::REPLICATION,
                Box::pin(replication(&client, bucket, &below))
            ),
        );
        let keeps_versions = versioning == Ok(Some(BucketVersioningStatus::Enabled));
        // Replication needs versioning.
        let unknown =
            replication.as_ref().err().filter(|error| keeps_versions && !error.is_absent());
        let errors =
            [lifecycle.as_ref().err(), versioning.as_ref().err(), uploads.as_ref().err(), unknown];
        let hidden = errors.into_iter().flatten().cloned().collect();
        let lifecycle = lifecycle.unwrap_or_default();
        let class = lifecycle.iter().find_map(|rule| early_transition(rule, &below));
        // Other services have regions in name only.
        let is_amazon = access.bucket_url().contains(".amazonaws.com");
        BucketRules {
            hidden,
            surcharges: replication.ok().flatten().into_iter().chain(class).collect(),
            region: is_amazon.then(|| access.region().to_owned()),
            prefix: prefix.clone(),
            lifecycle: lifecycle.iter().flat_map(actions).collect(),
            keeps_versions,
            has_suspended_versions: versioning == Ok(Some(BucketVersioningStatus::Suspended)),
            unfinished_uploads: uploads.unwrap_or_default().len(),
            ..BucketRules::default()
        }
    }
}

/// The first rule that replicates the objects below a key. S3 does not tell the region of its destination.
async fn replication(
    client: &Client,
    bucket: &str,
    below: &str,
) -> Result<Option<BucketSurcharge>, HiddenRules> {
    let found = match client.get_bucket_replication().bucket(bucket).send().await {
        Ok(found) => found.replication_configuration,
        Err(error) if error.code() == Some("ReplicationConfigurationNotFoundError") => None,
        Err(error) => return Err(hidden(HiddenRules::REPLICATION, error)),
    };
    let rules = found.map(|found| found.rules).unwrap_or_default();
    let advice = "unless you need that copy, limit the rule to other prefixes. A destination in the \
                  same region costs requests and storage instead";
    Ok(rules.iter().find(|rule| replicates(rule, below)).map(|rule| {
        let id = ottla_model::outside_reason(rule.id().unwrap_or("without an id"), &[""; 0]);
        BucketSurcharge::replication(format!("the replication rule {id}"), BETWEEN_REGIONS, advice)
    }))
}

fn replicates(rule: &ReplicationRule, below: &str) -> bool {
    let filter = rule.filter();
    let all = filter.and_then(|filter| filter.and());
    let has_tags = filter.is_some_and(|filter| filter.tag().is_some())
        || all.is_some_and(|all| !all.tags().is_empty());
    #[expect(deprecated, reason = "older rules have their prefix there")]
    let of_rule = rule.prefix();
    let of_filter = filter.and_then(|filter| filter.prefix()).or(all.and_then(|all| all.prefix()));
    let prefix = of_filter.or(of_rule).unwrap_or_default();
    rule.status() == &ReplicationRuleStatus::Enabled && !has_tags && overlaps(prefix, below)
}

/// The cold class to which a rule moves objects within a day. A bucket of S3 has no default class.
fn early_transition(rule: &S3Rule, below: &str) -> Option<BucketSurcharge> {
    actions(rule).first().filter(|action| overlaps(&action.prefix, below))?;
    let is_early = |days: Option<i32>| days.is_some_and(|days| days <= 1);
    let early = rule.transitions().iter().filter(|transition| is_early(transition.days()));
    let advice = "let the lifecycle rule move only objects that will stay for that long";
    early
        .filter_map(|transition| transition.storage_class())
        .find_map(|class| BucketSurcharge::of_class(class.as_str(), advice))
}

/// Whether a key can begin with both.
fn overlaps(prefix: &str, other: &str) -> bool {
    prefix.starts_with(other) || other.starts_with(prefix)
}

async fn within<T>(
    patience: Duration,
    setting: &'static str,
    question: impl Future<Output = Result<T, HiddenRules>>,
) -> Result<T, HiddenRules> {
    timeout(patience, question).await.unwrap_or_else(|_| {
        Err(HiddenRules { setting, reason: format!("no response within {} s", patience.as_secs()) })
    })
}

/// Lists the unfinished uploads below a key, until it has `enough` of them. Pages may be empty.
async fn list_uploads(
    client: &Client,
    bucket: &str,
    below: &str,
    enough: usize,
) -> Result<Vec<MultipartUpload>, HiddenRules> {
    let (mut uploads, mut after) = (Vec::new(), (None, None));
    for _ in 0..LIST_PAGES_MAX {
        let request = client.list_multipart_uploads().bucket(bucket).prefix(below);
        let request = request.set_key_marker(after.0.clone()).set_upload_id_marker(after.1.clone());
        let page = request.send().await.map_err(|error| hidden(UPLOADS, error))?;
        uploads.extend(page.uploads.unwrap_or_default());
        let next = (page.next_key_marker, page.next_upload_id_marker);
        let is_last = page.is_truncated != Some(true) || next.0.is_none() || next == after;
        if is_last || uploads.len() >= enough {
            break;
        }
        after = next;
    }
    Ok(uploads)
}

/// Aborts the multipart uploads below a key that were begun before a time. Returns their number.
pub(in crate::backend) async fn abort_uploads(
    bucket: &str,
    options: &S3Options,
    (below, before): (&str, TimestampMs),
) -> Result<usize, HiddenRules> {
    let access = S3Access::open(bucket, options);
    let access = access.map_err(|reason| HiddenRules { setting: UPLOADS, reason })?;
    let (client, mut aborted) = (access.sdk_client(READ_TIMEOUT), 0);
    for upload in list_uploads(&client, bucket, below, LIST_ENTRIES_MAX).await? {
        let begun = upload.initiated().map_or(i64::MAX, |begun| begun.secs().saturating_mul(1_000));
        if begun < before.0 {
            let abort = client.abort_multipart_upload().bucket(bucket);
            let abort = abort.set_key(upload.key).set_upload_id(upload.upload_id);
            abort.send().await.map_err(|error| hidden(UPLOADS, error))?;
            aborted += 1;
        }
    }
    Ok(aborted)
}

fn hidden<E>(setting: &'static str, error: SdkError<E>) -> HiddenRules
where
    SdkError<E>: ProvideErrorMetadata + std::error::Error,
{
    HiddenRules { setting, reason: error_text(error) }
}

/// An error in the words of the service.
pub(super) fn error_text<E>(error: SdkError<E>) -> String
where
    SdkError<E>: ProvideErrorMetadata + std::error::Error,
{
    match (error.code(), error.message()) {
        (Some(code), Some(message)) => format!("{code}: {message}"),
        (Some(code), None) => code.to_owned(),
        _ => {
            match error.raw_response().map(|raw| raw.status()).filter(|status| !status.is_success())
            {
                Some(status) => format!("the store responds with status {}", status.as_u16()),
                None => error_chain(&error),
            }
        }
    }
}

/// What a rule does to objects like Ottla's, which have no tags.
fn actions(rule: &S3Rule) -> Vec<LifecycleRule> {
    let filter = rule.filter();
    let has_tags = filter.is_some_and(|filter| {
        filter.tag().is_some() || filter.and().is_some_and(|all| !all.tags().is_empty())
    });
    if rule.status() != &ExpirationStatus::Enabled || has_tags {
        return Vec::new();
    }
    #[expect(deprecated, reason = "older rules have their prefix there")]
    let of_rule = rule.prefix();
    let of_filter = filter
        .and_then(|filter| filter.prefix().or_else(|| filter.and().and_then(|all| all.prefix())));
    let prefix = of_filter.or(of_rule).unwrap_or_default().to_owned();
    let deletes = rule
        .expiration()
        .is_some_and(|expiration| expiration.days().is_some() || expiration.date().is_some());
    let moves = rule.transitions().iter().filter_map(|transition| transition.storage_class());
    let moves = moves.map(|class| LifecycleAction::Move(class.as_str().to_owned()));
    let versions = rule.noncurrent_version_expiration().map(|_| LifecycleAction::DeleteVersions);
    let actions =
        deletes.then_some(LifecycleAction::Delete).into_iter().chain(versions).chain(moves);
    let id = rule.id().unwrap_or("without an id");
    actions
        .map(|action| LifecycleRule { id: id.to_owned(), prefix: prefix.clone(), action })
        .collect()
}

#[cfg(test)]
mod tests {
    use aws_sdk_s3::types::{
        LifecycleExpiration, LifecycleRuleFilter, NoncurrentVersionExpiration, Tag, Transition,
        TransitionStorageClass,
    };

    use super::*;

    #[test]
    fn rules_are_read_with_their_prefix_and_those_for_tags_are_left_out() {
        let expiration = LifecycleExpiration::builder().days(30).build();
        let rule = |filter: LifecycleRuleFilter, status| {
            S3Rule::builder()
                .id("old")
                .status(status)
                .filter(filter)
                .expiration(expiration.clone())
                .transitions(
                    Transition::builder().storage_class(TransitionStorageClass::Glacier).build(),
                )
                .noncurrent_version_expiration(
                    NoncurrentVersionExpiration::builder().noncurrent_days(1).build(),
                )
                .build()
                .unwrap()
        };
        let of_prefix = LifecycleRuleFilter::builder().prefix("records/").build();
        let found = actions(&rule(of_prefix.clone(), ExpirationStatus::Enabled));
        let kinds: Vec<_> = found.iter().map(|rule| rule.action.clone()).collect();
        let glacier = LifecycleAction::Move("GLACIER".to_owned());
        assert_eq!(kinds, [LifecycleAction::Delete, LifecycleAction::DeleteVersions, glacier]);
        assert!(found.iter().all(|rule| rule.prefix == "records/" && rule.id == "old"));

        let tag = Tag::builder().key("temporary").value("yes").build().unwrap();
        let of_tag = LifecycleRuleFilter::builder().tag(tag).build();
        assert_eq!(actions(&rule(of_tag, ExpirationStatus::Enabled)), []);
        assert_eq!(actions(&rule(of_prefix, ExpirationStatus::Disabled)), []);
    }
}
