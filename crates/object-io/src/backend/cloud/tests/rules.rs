//! The settings of a bucket, and its unfinished uploads.

use ottla_model::TimestampMs;

use super::*;
use crate::{BucketRules, LifecycleAction, LifecycleRule};

/// A rule that deletes records, and one for objects with a tag.
const LIFECYCLE: &str = "<LifecycleConfiguration>\
    <Rule><ID>monthly</ID><Filter><Prefix>ottla/</Prefix></Filter><Status>Enabled</Status>\
    <Expiration><Days>30</Days></Expiration></Rule>\
    <Rule><ID>drafts</ID><Filter><Tag><Key>draft</Key><Value>yes</Value></Tag></Filter>\
    <Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>\
    </LifecycleConfiguration>";

/// The response about a bucket with versions and that rule. Its uploads come after an empty page, one on each page.
fn about_bucket(request: &MockRequest) -> Option<MockResponse> {
    let upload = |key: &str, begun: &str| {
        format!(
            "<Upload><Key>ottla/c/{key}</Key><UploadId>id-of-{key}</UploadId>\
             <Initiated>{begun}T00:00:00.000Z</Initiated></Upload>"
        )
    };
    let next = |key| format!("<IsTruncated>true</IsTruncated><NextKeyMarker>{key}</NextKeyMarker>");
    let body = if request.has("lifecycle") {
        LIFECYCLE.to_owned()
    } else if request.has("versioning") {
        "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>".to_owned()
    } else if request.has("uploads") {
        let page = match request.query.get("key-marker").map(String::as_str) {
            None => next("a"),
            Some("a") => next("b") + &upload("old", "2026-01-01"),
            Some(_) => upload("young", "2026-12-18"),
        };
        format!("<ListMultipartUploadsResult>{page}</ListMultipartUploadsResult>")
    } else {
        return None;
    };
    Some(MockResponse::new(200, body))
}

#[tokio::test]
async fn a_denied_question_hides_only_its_own_setting() {
    let s3 = MockS3::start().await;
    let (id, prefix) = ("monthly".to_owned(), "ottla/".to_owned());
    let rule = LifecycleRule { id, prefix, action: LifecycleAction::Delete };
    for denied in ["nothing", "lifecycle", "versioning", "uploads", "replication"] {
        s3.intercept(move |request| match request.has(denied) {
            true => Some(MockResponse::error(403, "AccessDenied")),
            false => about_bucket(request),
        });
        let rules = BucketRules::read(&URL.parse().unwrap(), &s3.options()).await.unwrap();
        assert_eq!(rules.lifecycle, Vec::from_iter((denied != "lifecycle").then(|| rule.clone())));
        assert_eq!(rules.keeps_versions, denied != "versioning");
        assert_eq!(rules.unfinished_uploads, if denied == "uploads" { 0 } else { 2 });
        assert_eq!(rules.hidden.len(), usize::from(denied != "nothing"));
        assert!(rules.hidden.iter().all(|hidden| hidden.setting.contains(denied)));
    }
}

#[tokio::test]
async fn a_refusal_without_a_code_is_named_by_its_status() {
    let s3 = MockS3::start().await;
    s3.intercept(|request| request.has("versioning").then(|| MockResponse::new(403, "")));
    let rules = BucketRules::read(&URL.parse().unwrap(), &s3.options()).await.unwrap();
    let reason = &rules.hidden[0].reason;
    assert!(reason.contains("status 403") && !reason.contains('{'), "{reason}");
}

#[tokio::test]
async fn old_uploads_are_aborted_and_young_ones_are_not() {
    let s3 = MockS3::start().await;
    s3.intercept(|request| about_bucket(request));
    let (url, june) = (URL.parse().unwrap(), TimestampMs(1_780_272_000_000));
    assert_eq!(BucketRules::abort_uploads(&url, &s3.options(), ("c", june)).await, Ok(1));
    let aborts: Vec<_> = s3.requests().into_iter().filter(|one| one.method == "DELETE").collect();
    let [aborted] = &aborts[..] else { panic!("{aborts:?}") };
    assert_eq!(
        (&*aborted.path, &*aborted.query["uploadId"]),
        ("/records/ottla/c/old", "id-of-old")
    );
}

#[tokio::test]
async fn soft_delete_is_named_whether_google_shows_it_or_not() {
    let s3 = MockS3::start().await;
    let store = open_google(&s3);
    let rules = async || store.cloud().unwrap().rules(PATIENCE).await.unwrap();
    s3.intercept(|request| {
        let is_asked = request.path == "/storage/v1/b/records"
            && request.header("authorization") == Some("Bearer token");
        let policy = r#"{"softDeletePolicy": {"retentionDurationSeconds": "604800"}}"#;
        is_asked.then(|| MockResponse::new(200, policy))
    });
    assert!(rules().await.warnings()[0].to_string().contains("--clear-soft-delete"));
    s3.intercept(|_| Some(MockResponse::new(403, "")));
    let warning = rules().await.hidden[0].warning("ottla");
    assert!(
        warning.contains("storage.buckets.get") && warning.contains("Soft delete"),
        "{warning}"
    );
}

async fn surcharges(url: &str, s3: &MockS3) -> Vec<String> {
    let rules = BucketRules::read(&url.parse().unwrap(), &s3.options()).await.unwrap();
    assert_eq!(rules.hidden, []);
    rules.surcharges.into_iter().map(|surcharge| surcharge.cause).collect()
}

#[tokio::test]
async fn replication_and_an_early_transition_of_s3_count_only_for_the_own_prefix() {
    let s3 = MockS3::start().await;
    for (prefix, expected) in [
        ("ottla/", vec!["the replication rule r", "the storage class GLACIER_IR"]),
        ("logs/", vec![]),
    ] {
        let rule =
            format!("<ID>r</ID><Status>Enabled</Status><Filter><Prefix>{prefix}</Prefix></Filter>");
        s3.intercept(move |request| {
            let body = if request.has("replication") {
                format!(
                    "<ReplicationConfiguration><Role>a</Role><Rule>{rule}<Destination><Bucket>b\
                     </Bucket></Destination></Rule></ReplicationConfiguration>"
                )
            } else if request.has("lifecycle") {
                format!(
                    "<LifecycleConfiguration><Rule>{rule}<Transition><Days>0</Days><StorageClass>\
                     GLACIER_IR</StorageClass></Transition></Rule></LifecycleConfiguration>"
                )
            } else {
                return None;
            };
            Some(MockResponse::new(200, body))
        });
        assert_eq!(surcharges(URL, &s3).await, expected);
    }
}

#[tokio::test]
async fn azure_shows_its_redundancy_and_the_default_tier_of_a_blob() {
    let s3 = MockS3::start().await;
    for (sku, tier, expected) in [
        ("Standard_RAGRS", "Cool", vec!["the geo-redundancy RAGRS", "the storage class Cool"]),
        ("Standard_ZRS", "Hot", vec![]),
    ] {
        s3.intercept(move |request| {
            assert!(
                request.header("authorization").is_some_and(|key| key.starts_with("SharedKey"))
            );
            let page = format!(
                "<Blob><AccessTier>Cold</AccessTier></Blob><Blob><AccessTier>{tier}</AccessTier>\
                 <AccessTierInferred>true</AccessTierInferred></Blob>"
            );
            Some(match request.query.get("prefix").map(String::as_str) {
                Some("ottla/") => MockResponse::new(200, page),
                _ => MockResponse::new(200, "").with_header("x-ms-sku-name", sku),
            })
        });
        assert_eq!(surcharges("az://records/ottla", &s3).await, expected);
    }
}
