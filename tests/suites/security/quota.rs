//! A real client is throttled. The tests of the broker have precedence and rates, in paused time.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::process::output;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, kcat, ports, quota, topic};
use tokio::time::Instant;

const TOPIC: &str = "limited";
const RATE: f64 = 100_000.0;
/// Three seconds of the quota, in lines of a kilobyte.
const LINES: usize = 300;
/// No machine is faster than this under the quota.
const TIME_MIN: Duration = Duration::from_secs(2);

/// Runs kcat to its end. Returns its time, its output and its messages.
async fn kcat_as(
    server: &Ottla,
    client_id: &str,
    arguments: &[&str],
    input: &str,
) -> Result<(Duration, String, String)> {
    let mut command = kcat::command()?;
    command.args(["-b", &server.bootstrap(), "-t", TOPIC, "-X", &format!("client.id={client_id}")]);
    command.args(arguments);
    let began = Instant::now();
    let ended = output(command, input.as_bytes(), SOON).await?;
    let messages = String::from_utf8(ended.stderr)?;
    ensure!(ended.status.success(), "kcat: {}\n{messages}", ended.status);
    Ok((began.elapsed(), String::from_utf8(ended.stdout)?, messages))
}

#[tokio::test]
async fn kcat_is_throttled_by_stored_quotas_and_loses_nothing() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("security-quota")?;
    let mut server = Ottla::start_new(&scratch).await?;
    topic::create(&server.bootstrap(), TOPIC, 1).await?;
    quota::set(&server.bootstrap(), "tenant", "producer_byte_rate", RATE).await?;
    quota::set(&server.bootstrap(), "tenant", "consumer_byte_rate", RATE).await?;
    quota::set(&server.bootstrap(), "slow", "producer_byte_rate", 100.0).await?;
    server.stop().await?;
    server.start().await?;

    let lines: String = (0..LINES).map(|line| format!("{line:999}\n")).collect();
    let (took, ..) = kcat_as(&server, "tenant", &["-P", "-X", "batch.size=20000"], &lines).await?;
    ensure!(took >= TIME_MIN, "produced in {took:?}");
    let all = ["-C", "-o", "beginning", "-c", &LINES.to_string()];
    let (took, read, _) = kcat_as(&server, "tenant", &all, "").await?;
    ensure!(took >= TIME_MIN, "consumed in {took:?}");
    ensure!(read == lines, "consumed other records: {} bytes", read.len());

    let large = "v".repeat(100_000) + "\n";
    let (.., messages) = kcat_as(&server, "slow", &["-P"], &large).await?;
    ensure!(messages.contains("throttled request for 30000ms"), "{messages}");
    let (.., messages) = kcat_as(&server, "another", &["-P"], &large).await?;
    ensure!(!messages.contains("throttled"), "{messages}");
    let throttles = [("quota", "producer_byte_rate")];
    ensure!(server.scrape().await?.sum("ottla_quota_throttles_total", &throttles) > 0.0);
    server.stop().await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_quota_of_a_user_follows_its_login() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("security-user-quota")?;
    let address = format!("127.0.0.1:{}", ports::free()?);
    let mut server = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__LISTENERS", &format!("SASL_PLAINTEXT://{address}"))
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", "root")
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", "secret");
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, 1).await?;
    server.ask_as_client("quota set --name user=root producer_byte_rate=100").await?;

    let large = "v".repeat(100_000) + "\n";
    let (.., messages) = kcat_as(&server, "app", &["-P"], &large).await?;
    ensure!(!messages.contains("throttled"), "{messages}");
    let login = format!(
        "-P -b {address} -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 \
         -X sasl.username=root -X sasl.password=secret"
    );
    let login: Vec<&str> = login.split_whitespace().collect();
    let (.., messages) = kcat_as(&server, "app", &login, &large).await?;
    ensure!(messages.contains("throttled request for 30000ms"), "{messages}");
    server.stop().await?;
    scratch.done();
    Ok(())
}
