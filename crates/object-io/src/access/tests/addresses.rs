//! The address and region of an S3 bucket, and the authorities that connections trust.

use super::*;
use crate::access::{CloudAccess, S3Access, s3};
use crate::advice::NO_CERTIFICATES;
use crate::limits::READ_TIMEOUT;
use crate::{StoreErrorKind, advice};

const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "ID"), ("AWS_SECRET_ACCESS_KEY", "hush")];

fn access(bucket: &str, options: &S3Options, config: &str, variables: Pairs<'_>) -> CloudAccess {
    let resolve = |variables: &CloudVariables| s3::resolve(bucket, options, variables);
    resolved(&[(".aws/config", config)], &[&KEYS, variables].concat(), resolve).unwrap().1
}

fn at(endpoint: &str, path_style: bool) -> S3Options {
    let endpoint = Some(endpoint.to_owned()).filter(|endpoint| !endpoint.is_empty());
    S3Options { endpoint, path_style, allow_http: true, ..S3Options::default() }
}

#[test]
fn the_address_names_the_bucket_once() {
    // The last column: releases up to 0.2.0 had another address.
    for (bucket, endpoint, path_style, address, has_moved) in [
        ("logs", "", true, "https://s3.us-east-1.amazonaws.com/logs", false),
        ("logs", "", false, "https://logs.s3.us-east-1.amazonaws.com", false),
        ("a.logs", "", false, "https://s3.us-east-1.amazonaws.com/a.logs", false),
        ("logs", "http://s.example:81/", true, "http://s.example:81/logs", false),
        ("logs", "http://s.example/gate/", true, "http://s.example/gate/logs", false),
        ("logs", "https://s.example/", false, "https://logs.s.example", true),
        ("logs", "https://logs.s.example/", false, "https://logs.s.example", false),
        ("logs", "https://logs2.example", false, "https://logs.logs2.example", true),
        ("logs", "https://s.example/logs/", false, "https://s.example/logs", false),
        ("logs", "https://s.example/logs", true, "https://s.example/logs", true),
        ("logs", "https://logs.s3.amazonaws.com", true, "https://logs.s3.amazonaws.com", true),
        ("minio", "http://minio.data.svc:9000", true, "http://minio.data.svc:9000/minio", false),
        ("minio", "http://minio:9000", false, "http://minio.minio:9000", true),
        ("logs", "http://10.0.0.1:9000", false, "http://10.0.0.1:9000/logs", true),
        ("logs", "http://[::1]:9000", false, "http://[::1]:9000/logs", true),
        ("logs", "http://localhost:9000", false, "http://localhost:9000/logs", true),
        ("a.logs", "https://s.example", false, "https://s.example/a.logs", true),
        ("a.logs", "http://s.example", false, "http://a.logs.s.example", true),
        ("a.example", "https://a.example", false, "https://a.example", false),
        ("My_Logs", "http://s.example", false, "http://s.example/My_Logs", true),
    ] {
        let found = access(bucket, &at(endpoint, path_style), "", &[]);
        assert_eq!((&*found.address, found.moved.is_some()), (address, has_moved), "{endpoint}");
    }
}

#[test]
fn a_host_that_may_be_the_services_own_is_named_outside_amazon() {
    let warnings = |endpoint| access("storage", &at(endpoint, false), "", &[]).warnings.concat();
    let warning = warnings("https://storage.example.com");
    assert!(warning.contains("endpoint = \"https://storage.example.com/storage\""), "{warning}");
    for endpoint in [
        "https://storage.example.com/storage",
        "https://example.com",
        "https://storage.s3.eu-west-1.amazonaws.com",
        "https://storage.s3.cn-north-1.amazonaws.com.cn",
    ] {
        assert_eq!(warnings(endpoint), "");
    }
}

#[test]
fn a_setting_precedes_variables_and_these_precede_the_profile() {
    let config = "[default]\nregion = profile\nendpoint_url = http://profile\nservices = own\n\
                  [services own]\ns3 =\n  endpoint_url = http://services\n";
    let mut variables = vec![
        ("AWS_BUCKET", "other"),
        ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true"),
        ("AWS_ENDPOINT", "http://last"),
        ("AWS_ENDPOINT_URL", "http://all"),
        ("AWS_DEFAULT_REGION", "default"),
        ("AWS_ENDPOINT_URL_S3", "http://s3"),
        ("AWS_REGION", "variable"),
    ];
    let settings = S3Options { region: Some("setting".to_owned()), ..at("http://setting", true) };
    let found = access("logs", &settings, config, &variables);
    assert_eq!(
        (&*found.address, found.region.as_deref()),
        ("http://setting/logs", Some("setting"))
    );
    assert!(found.moved.unwrap().contains("set object_store.endpoint = \"http://s3/logs\""));
    for (count, host, region) in [
        (7, "s3", "variable"),
        (5, "all", "default"),
        (3, "last", "profile"),
        (2, "services", "profile"),
    ] {
        variables.truncate(count);
        let found = access("logs", &at("", true), config, &variables);
        assert_eq!(found.address, format!("http://{host}/logs"));
        assert_eq!((found.region.as_deref(), found.moved.is_some()), (Some(region), count == 2));
    }
    let found = access("logs", &at("", true), "[default]\nendpoint_url = http://profile", &[]);
    assert_eq!(found.address, "http://profile/logs");
    let own_keys = S3Options { credentials: keys_of_settings(), ..at("", true) };
    assert_eq!(
        access("logs", &own_keys, config, &[]).address,
        "https://s3.us-east-1.amazonaws.com/logs"
    );
}

#[test]
fn amazons_variables_choose_among_its_endpoints() {
    for (variable, value, address) in [
        ("AWS_REGION", "cn-north-1", "https://s3.cn-north-1.amazonaws.com.cn/logs"),
        ("AWS_USE_FIPS_ENDPOINT", "true", "https://logs.s3-fips.us-east-1.amazonaws.com"),
        ("AWS_USE_DUALSTACK_ENDPOINT", "true", "https://s3.dualstack.us-east-1.amazonaws.com/logs"),
        ("AWS_ENDPOINT_URL", " ", "https://s3.us-east-1.amazonaws.com/logs"),
    ] {
        assert_eq!(access("logs", &at("", true), "", &[(variable, value)]).address, address);
    }
    let ignored =
        [("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true"), ("AWS_ENDPOINT_URL", "http://a")];
    assert!(access("logs", &at("", true), "", &ignored).address.contains("amazonaws.com"));
    let express = access("logs--use1-az4--x-s3", &at("", true), "", &[("AWS_S3_EXPRESS", "true")]);
    assert_eq!(
        express.address,
        "https://logs--use1-az4--x-s3.s3express-use1-az4.us-east-1.amazonaws.com"
    );
}

#[tokio::test]
async fn both_clients_use_one_address_and_need_no_certificates_for_http() {
    let variables = [
        ("AWS_ENDPOINT_URL_S3", "http://other.invalid"),
        ("AWS_BUCKET", "other"),
        ("AWS_REGION", "other"),
        ("SSL_CERT_FILE", "{home}/none.pem"),
    ];
    let requests = isolated(&[("none.pem", "")], &variables, async || {
        let (region, credentials) = (Some("own".to_owned()), keys_of_settings());
        let options = S3Options { region, credentials, ..at("http://store.invalid", false) };
        signer(&store("s3://logs/prefix", options.clone())).await.unwrap();
        let client = S3Access::open("logs", &options).unwrap().sdk_client(READ_TIMEOUT);
        client.get_bucket_versioning().bucket("logs").send().await.unwrap();
        let with_tls = S3Options { endpoint: Some("https://store.invalid".to_owned()), ..options };
        let error = S3Access::open("logs", &with_tls).unwrap_err();
        assert!(
            error.contains(NO_CERTIFICATES) && error.contains("none.pem (SSL_CERT_FILE)"),
            "{error}"
        );
    })
    .await;
    let paths: Vec<_> = requests.iter().map(|request| &request.path).collect();
    assert_eq!(paths, ["http://logs.store.invalid/prefix/key", "http://logs.store.invalid/"]);
    let is_own =
        |signature: &str| signature.contains("=SETTINGS/") && signature.contains("/own/s3/");
    assert!(requests.iter().all(|request| request.header("authorization").is_some_and(is_own)));
}

#[test]
fn a_bundle_without_certificates_is_refused_by_name_where_tls_needs_it() {
    for (path, cause) in [("{home}/text", "has no certificates"), ("{home}/none", "cannot be read")]
    {
        let variables = [KEYS[0], KEYS[1], ("AWS_CA_BUNDLE", path)];
        let resolve = |endpoint| {
            resolved(&[("text", "text")], &variables, |found| {
                s3::resolve("logs", &at(endpoint, true), found)
            })
        };
        let error = resolve("https://s.example").unwrap_err();
        assert!(error.starts_with("AWS_CA_BUNDLE: ") && error.contains(cause), "{error}");
        resolve("http://s.example").unwrap();
    }
}

#[tokio::test]
async fn the_remedy_for_a_wrong_region_has_the_right_one() {
    let malformed = |rest| {
        MockResponse::new(
            400,
            format!("<Error><Code>AuthorizationHeaderMalformed</Code>{rest}</Error>"),
        )
    };
    let with_header =
        |response: MockResponse| response.with_header("x-amz-bucket-region", "ap-south-1");
    let mock = MockS3::start().await;
    let store = open_backend("s3://records", &mock.options()).unwrap();
    let client = S3Access::open("records", &mock.options().s3).unwrap().sdk_client(READ_TIMEOUT);
    for (response, remedy) in [
        (with_header(MockResponse::error(301, "PermanentRedirect")), "region to ap-south-1,"),
        (with_header(MockResponse::new(400, "")), "region to ap-south-1,"),
        (malformed("<Region>ap-south-1</Region>"), "region to ap-south-1,"),
        (
            malformed("<Message>wrong; expecting &#34;ap-south-1&#34;</Message>"),
            "region to ap-south-1,",
        ),
        (MockResponse::new(301, ""), "region to the bucket's region"),
        (with_header(MockResponse::error(400, "InvalidArgument")), "another store"),
    ] {
        mock.intercept(move |_| Some(response.clone()));
        let error = store.get("key").await.unwrap_err();
        assert_eq!(error.kind(), StoreErrorKind::Invalid, "{error}");
        assert!(advice(&error).contains(remedy), "{error}: {}", advice(&error));
        let error = client.get_bucket_versioning().bucket("records").send().await.unwrap_err();
        assert_eq!(
            format!("{error:?}").contains("in region ap-south-1"),
            remedy.contains("ap-south-1")
        );
    }
}
