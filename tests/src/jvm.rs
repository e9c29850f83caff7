//! Java programs: those in `tests/clients/java`, and Apache Kafka's own.

use anyhow::Result;
use tokio::process::Command;

use crate::tool;

/// The options of a JVM that lives for seconds: little of its code would repay an optimizing compiler.
pub(crate) const SHORT_LIVED: [&str; 3] =
    ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto"];

/// A JVM with the classes of `tests/clients/java` and all jars in `jars`, a folder that the tools have. More
/// options of the JVM, the main class and its arguments follow.
pub fn command(jars: &str) -> Result<Command> {
    let classes = format!("{}:{}/*", tool("java/classes")?.display(), tool(jars)?.display());
    let mut command = Command::new("java");
    command.args(SHORT_LIVED).args(["-cp", &classes]);
    Ok(command)
}

/// The option without which Kafka's clients fetch no token from this endpoint.
pub fn allow_token_url(url: &str) -> String {
    format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")
}
