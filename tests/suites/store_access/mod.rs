//! A node's address and identity in its store. Each process has only the test's variables and home directory.

mod conditions;
mod https;

use std::fs;

use anyhow::{Result, ensure};
use ottla_env::Clock;
use ottla_object_io::testing::{MockResponse, MockS3};
use ottla_tests::ottla::Ottla;
use ottla_tests::scratch::Scratch;
use ottla_tests::topic;
use ottla_tests::versitygw::{ACCESS_KEY, BUCKET, SECRET_KEY, Versitygw};

const ROLE: &str = "arn:aws:iam::111122223333:role/broker";

/// A node whose only credentials are the default profile's. It has no CA certificates.
fn node(scratch: &Scratch, s3: &Versitygw, sts: &MockS3) -> Result<Ottla> {
    let in_scratch = |name: &str| scratch.path().join(name).to_string_lossy().into_owned();
    fs::create_dir_all(in_scratch(".aws"))?;
    let profiles = format!(
        "[default]\nrole_arn = {ROLE}\nsource_profile = person\nregion = us-east-1\n\
         [profile person]\naws_access_key_id = UNKNOWN-TO-THE-STORE\naws_secret_access_key = private\n"
    );
    fs::write(in_scratch(".aws/config"), profiles)?;
    fs::write(in_scratch("none.pem"), "")?;
    Ok(Ottla::new(scratch, "node")?
        .without_inherited_variables()
        .flag("--object-store", &format!("s3://{BUCKET}/records"))
        .env("HOME", &in_scratch(""))
        .env("SSL_CERT_FILE", &in_scratch("none.pem"))
        .env("OTTLA__OBJECT_STORE__ENDPOINT", &s3.endpoint())
        .env("OTTLA__OBJECT_STORE__ALLOW_HTTP", "true")
        .env("OTTLA__OBJECT_STORE__PATH_STYLE", "false")
        .env("AWS_ENDPOINT_URL_S3", &sts.endpoint())
        .env("AWS_ENDPOINT_URL_STS", &sts.endpoint()))
}

/// A token service that grants every role the store's keys.
async fn token_service() -> MockS3 {
    let sts = MockS3::start().await;
    let granted = format!(
        "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>{ACCESS_KEY}</AccessKeyId>\
         <SecretAccessKey>{SECRET_KEY}</SecretAccessKey><SessionToken></SessionToken>\
         <Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult>\
         </AssumeRoleResponse>"
    );
    sts.intercept(move |_| Some(MockResponse::new(200, granted.clone())));
    sts
}

#[tokio::test]
async fn a_node_uses_its_role_and_its_bucket_or_says_why_not() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("store-access")?;
    let (s3, sts) = (Versitygw::start_new(&scratch).await?, token_service().await);
    let mut server = node(&scratch, &s3, &sts)?;
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    let batch = topic::batch(&["one".to_owned()], Clock::system().now().0, None)?;
    let request = topic::produce_request("orders", 0, batch);
    ensure!(topic::produce_one(&server.bootstrap(), &request).await? == (0, 0));
    server.stop().await?;
    ensure!(scratch.path().join("s3").join(BUCKET).join("records/ottla-cluster").exists());
    ensure!(sts.requests().iter().all(|request| request.body.starts_with(b"Action=AssumeRole&")));
    let log = server.output();
    ensure!(log.contains(ROLE) && log.contains("no cluster was found"), "{log}");
    ensure!(!log.contains("UNKNOWN-TO") && !log.contains(SECRET_KEY), "{log}");

    let with_tls = s3.endpoint().replace("http:", "https:");
    for (name, value, cause) in [
        ("AWS_REGION", "eu-west-3", "set object_store.region to us-east-1"),
        ("AWS_PROFILE", "other", "profile 'other' (AWS_PROFILE) does not exist"),
        ("OTTLA__OBJECT_STORE__ENDPOINT", &with_tls, "no CA certificates"),
        ("OTTLA__OBJECT_STORE__ENDPOINT", &s3.address().to_string(), "http:// or https://"),
    ] {
        let (status, said) = node(&scratch, &s3, &sts)?.env(name, value).start_refused().await?;
        ensure!(status.code() == Some(1) && said.contains(cause), "{name}: {status}: {said}");
    }

    // The cluster has records, so it does not start on a place without them.
    server = server.flag("--object-store", &format!("s3://{BUCKET}/empty"));
    let (_, said) = server.start_refused().await?;
    ensure!(said.contains("is new, but cluster") && said.contains("up to 0.2.0"), "{said}");

    // The SDK's client reads the bucket's settings, and versitygw verifies its signature too.
    let report = node(&scratch, &s3, &sts)?.succeed("object-store check --requests 1").await?;
    ensure!(report.contains(ROLE) && !report.contains("SignatureDoesNotMatch"), "{report}");
    scratch.done();
    Ok(())
}
