//! A listener with SASL, with kcat as its client. Its librdkafka may be one that repeats its nonce.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::{Scratch, kcat, process};

const WITHIN: Duration = Duration::from_secs(60);

fn kcat_as_root(node: &Ottla, mechanism: &str, password: &str) -> Result<tokio::process::Command> {
    let arguments = format!(
        "-b {} -t t -p 0 -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism={mechanism} \
         -X sasl.username=root -X sasl.password={password}",
        node.bootstrap()
    );
    let mut command = kcat::command()?;
    command.args(arguments.split_whitespace());
    Ok(command)
}

#[tokio::test]
async fn the_bootstrap_user_logs_in_by_every_mechanism_and_strangers_are_closed() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("sasl")?;
    let (file, next) = (scratch.path().join("password"), scratch.path().join("next"));
    fs::write(&file, "first-secret\n")?;
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .env("OTTLA__SECURITY__SASL_MECHANISMS", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER")
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", "root")
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD_FILE", &file.display().to_string())
        .env("OTTLA__OAUTH__ISSUER", "https://issuer.example")
        .env("OTTLA__OAUTH__AUDIENCE", "kafka")
        .env("OTTLA__LOG__FILTER", "info,ottla_broker=debug,ottla_sasl=debug");
    // The issuer is down.
    let keys = format!("http://127.0.0.1:{}/keys", ottla_tests::ports::free()?);
    node.set_env("OTTLA__OAUTH__JWKS_URL", &keys);
    node.start().await?;
    let mut silent = RawClient::connect(&node.bootstrap()).await?;
    ensure!(RawClient::connect(&node.bootstrap()).await?.brokers().await.is_err());

    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let mut produce = kcat_as_root(&node, mechanism, "first-secret")?;
        produce.arg("-P");
        let written = process::output(produce, mechanism.as_bytes(), WITHIN).await?;
        ensure!(written.status.success(), "{}", String::from_utf8_lossy(&written.stderr));
    }

    fs::write(&next, "second-secret\n")?;
    fs::rename(&next, &file)?;
    node.until_logged(&["security.bootstrap_password has changed"]).await?;
    let mut consume = kcat_as_root(&node, "SCRAM-SHA-512", "second-secret")?;
    consume.args(["-C", "-e", "-q"]);
    let read = process::run(consume, WITHIN).await?;
    ensure!(read.split_whitespace().eq(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]), "{read}");
    let mut outdated = kcat_as_root(&node, "SCRAM-SHA-512", "first-secret")?;
    outdated.args(["-L", "-m", "2"]);
    ensure!(!process::output(outdated, b"", WITHIN).await?.status.success());

    silent.expect_close().await?;
    node.until_logged(&["cannot fetch the keys of oauth.jwks_url"]).await?;
    ensure!(!node.output().contains("-secret"), "a password is in the log");
    Ok(())
}
