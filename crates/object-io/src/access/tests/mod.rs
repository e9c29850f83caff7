//! Tests that send requests run their client in a process of its own, because the SDK reads the real
//! environment. That process has only the test's variables and home directory. One mock plays the store and every
//! service of credentials, and it is the proxy for all other hosts.

mod addresses;
mod amazon;
mod azure;
mod google;
mod https;
mod mistakes;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use super::variables::CloudVariables;
use crate::limits::CREDENTIAL_CHECK_EVERY;
use crate::testing::{MockRequest, MockResponse, MockS3};
use crate::{S3Credentials, S3Options, Store, StoreError, StoreOptions, open_backend};

/// Names and values. In a value, `{mock}` stands for the mock's URL and `{home}` for the home directory.
type Pairs<'a> = &'a [(&'a str, &'a str)];

/// The variable with the mock's URL, which only a client's process has.
const MOCK: &str = "OTTLA_TEST_MOCK";

/// The exit code of a client's process that reached its end.
const CLIENT_PASSED: i32 = 42;

/// Runs `client` in a new process of the calling test. Returns the requests that the mock received.
async fn isolated<F: AsyncFnOnce()>(
    files: Pairs<'_>,
    variables: Pairs<'_>,
    client: F,
) -> Vec<MockRequest> {
    if std::env::var_os(MOCK).is_some() {
        client().await;
        std::process::exit(CLIENT_PASSED);
    }
    let mock = MockS3::start().await;
    let mut issued = ["FIRST", "SECOND"].into_iter();
    mock.intercept(move |request| Some(respond(request, &mut issued)));
    let (home, url) = (Home::new(files, &mock.endpoint()), mock.endpoint());
    let test = std::any::type_name::<F>().trim_start_matches("ottla_object_io::");
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test.split("::{{").next().unwrap()]).env_clear();
    command.envs([MOCK, "ALL_PROXY"].map(|name| (name, &url))).env("NO_PROXY", "127.0.0.1");
    command
        .envs(["AWS_EC2_METADATA_SERVICE_ENDPOINT", "GCE_METADATA_HOST"].map(|name| (name, &url)));
    command.env("AZURE_MSI_ENDPOINT", format!("{url}/machine/token"));
    command.envs(home.variables(variables, &url));
    let output = ottla_env::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    let said = [output.stdout, output.stderr].concat();
    assert_eq!(output.status.code(), Some(CLIENT_PASSED), "{}", String::from_utf8_lossy(&said));
    mock.requests()
}

/// A home directory with files.
struct Home(tempfile::TempDir);

impl Home {
    fn new(files: Pairs<'_>, mock: &str) -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        for (name, text) in files {
            let path = home.0.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, home.fill(text, mock)).unwrap();
        }
        home
    }

    fn fill(&self, text: &str, mock: &str) -> String {
        text.replace("{mock}", mock).replace("{home}", self.0.path().to_str().unwrap())
    }

    fn variables(&self, variables: Pairs<'_>, mock: &str) -> Vec<(String, String)> {
        let all = [("HOME", "{home}")].iter().chain(variables);
        all.map(|(name, value)| ((*name).to_owned(), self.fill(value, mock))).collect()
    }
}

/// Resolves an access with these files and variables alone. It sends no request.
fn resolved<T>(
    files: Pairs<'_>,
    variables: Pairs<'_>,
    resolve: impl Fn(&CloudVariables) -> T,
) -> T {
    let (mock, home) = ("http://127.0.0.1:9", Home::new(files, "http://127.0.0.1:9"));
    resolve(&CloudVariables::new(home.variables(variables, mock)))
}

/// The content of an object is its reader's identity. The services issue the next of `issued` and fail after the
/// last. Credentials have expired already, so that each question is a request.
fn respond(request: &MockRequest, issued: &mut impl Iterator<Item = &'static str>) -> MockResponse {
    let (path, body) = (request.path.as_str(), String::from_utf8_lossy(&request.body));
    let authorization = request.header("authorization").unwrap_or_default();
    let text = if path.ends_with("/key") {
        let signer = authorization.split_once("Credential=").map_or(authorization, |(_, id)| id);
        let signer = signer.trim_start_matches("Bearer ").split(['/', ':']).next().unwrap();
        request.query.get("sig").map_or(signer, |signature| signature).to_owned()
    } else if request.has("versioning") {
        "<VersioningConfiguration/>".to_owned()
    } else if path == "/latest/api/token" || path.ends_with("/security-credentials/") {
        "name".to_owned()
    } else if path == "/base/token" {
        r#"{"access_token":"BASE","expires_in":3600}"#.to_owned()
    } else if let Some(key) = issued.next() {
        let expiry = "2020-01-01T00:00:00Z";
        match body.strip_prefix("Action=").and_then(|rest| rest.split('&').next()) {
            Some(action) => format!(
                "<{action}Response><{action}Result><Credentials><AccessKeyId>{key}</AccessKeyId>\
                 <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
                 <Expiration>{expiry}</Expiration></Credentials></{action}Result></{action}Response>"
            ),
            None if path.ends_with("/federation/credentials") => format!(
                r#"{{"roleCredentials":{{"accessKeyId":"{key}","secretAccessKey":"s","sessionToken":"t","expiration":1}}}}"#
            ),
            None if path.ends_with(":generateAccessToken") => {
                format!(r#"{{"accessToken":"{key}","expireTime":"{expiry}"}}"#)
            }
            None if path.ends_with("/token") => {
                format!(r#"{{"access_token":"{key}","expires_in":0,"expires_on":"0"}}"#)
            }
            None => format!(
                r#"{{"AccessKeyId":"{key}","SecretAccessKey":"s","Token":"t","Expiration":"{expiry}"}}"#
            ),
        }
    } else {
        return MockResponse::new(400, r#"{"error":"invalid_grant"}"#);
    };
    MockResponse::new(200, text)
        .with_header("etag", "\"e\"")
        .with_header("last-modified", "Fri, 18 Dec 2026 00:00:00 GMT")
        .with_header("x-aws-ec2-metadata-token-ttl-seconds", "21600")
}

/// The options of a client's process: the mock is the endpoint.
fn options() -> S3Options {
    S3Options { endpoint: std::env::var(MOCK).ok(), allow_http: true, ..S3Options::default() }
}

fn keys_of_settings() -> Option<S3Credentials> {
    let (key_id, secret) = ("SETTINGS".to_owned(), "cw==".to_owned());
    Some(S3Credentials { key_id, secret, key_id_file: None, secret_file: None })
}

fn store(url: &str, s3: S3Options) -> Arc<dyn Store> {
    open_backend(url, &StoreOptions { s3, ..StoreOptions::default() }).unwrap()
}

fn in_home(name: &str) -> PathBuf {
    Path::new(&std::env::var("HOME").unwrap()).join(name)
}

/// Reads an object; returns the identity of the request.
async fn signer(store: &Arc<dyn Store>) -> Result<String, StoreError> {
    Ok(String::from_utf8(store.get("key").await?.into()).unwrap())
}

/// Lets the time pass after which the source is asked again. The clock stands still only in here: a runtime with
/// a standing clock does not wait for sockets.
async fn pass_time() {
    tokio::time::pause();
    tokio::time::advance(CREDENTIAL_CHECK_EVERY + Duration::from_secs(1)).await;
    tokio::time::resume();
}

/// Asserts that new credentials of a service are used, and known ones while it fails.
async fn assert_renewed(url: &str) {
    let store = store(url, options());
    assert_eq!(signer(&store).await.unwrap(), "FIRST");
    assert_eq!(signer(&store).await.unwrap(), "FIRST", "asked too often");
    for _ in 0..3 {
        pass_time().await;
        assert_eq!(signer(&store).await.unwrap(), "SECOND", "not renewed, or lost in an outage");
    }
}

/// Asserts that no request is sent without credentials, and that the error names their source.
async fn assert_missing(url: &str, source: &str) {
    for _ in 0..2 {
        signer(&store(url, options())).await.unwrap();
    }
    let error = signer(&store(url, options())).await.unwrap_err();
    assert!(matches!(error, StoreError::Unavailable { .. }), "{error:?}");
    assert!(error.to_string().contains(&format!("no credentials from {source}")), "{error}");
}

/// Asserts that a request's body has these parts.
fn assert_sent(request: &MockRequest, parts: &[&str]) {
    let body = String::from_utf8_lossy(&request.body);
    assert!(parts.iter().all(|part| body.contains(part)), "{body}");
}

/// Asserts that a description or a refusal has the expected words, and not the word of all secrets here.
fn assert_says(found: Result<String, String>, expected: Result<&str, &str>) {
    let (text, words) = match (&found, expected) {
        (Ok(text), Ok(words)) | (Err(text), Err(words)) => (text, words),
        _ => panic!("{found:?}, expected {expected:?}"),
    };
    assert!(text.contains(words) && !text.contains("hush"), "{found:?}, expected {expected:?}");
}
