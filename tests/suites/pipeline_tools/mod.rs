//! Pipelines in `apply`, the command line and the API.

mod commands;
mod declared;
mod dependents;
mod previews;
mod signals;

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, script};
use serde_json::Value;

/// Defines `answer PIPELINE.STAGE COUNT FIELDS`, which gives the first tasks of a stage a result with these fields.
const FUNCTIONS: &str = r#"
answer() {
    ottla topic consume pipeline.$1.tasks --count $2 |
        sed 's/.*"task":"\([^"]*\)".*/{"task": "\1", '"$3"'}/' |
        ottla topic produce pipeline.$1.results
}
"#;

const BILLING: &str = "
topics: [{name: payments, partitions: 1}]
pipelines:
  - name: billing
    source: payments
    stages:
      - {name: price, outputs: [total]}
      - {name: invoice, dependencies: [price.total]}
";

/// A node, and the folder of its operator with `billing.yaml`.
struct PipelineSite {
    node: Ottla,
    folder: PathBuf,
    /// The variables of the operator's login.
    login: Vec<[&'static str; 2]>,
}

impl PipelineSite {
    async fn start(scratch: &Scratch) -> Result<Self> {
        Self::start_with(scratch, Ottla::new(scratch, "ottla")?, Vec::new()).await
    }

    /// With logins and ACLs. All users have the password in the file `password`.
    async fn start_secured(scratch: &Scratch) -> Result<Self> {
        std::fs::write(scratch.path().join("password"), PASSWORD)?;
        let node = Ottla::new(scratch, "ottla")?
            .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
            .with_acls();
        let login = vec![["OTTLA_USER", ADMIN], ["OTTLA_PASSWORD", PASSWORD]];
        Self::start_with(scratch, node, login).await
    }

    async fn start_with(
        scratch: &Scratch,
        node: Ottla,
        login: Vec<[&'static str; 2]>,
    ) -> Result<Self> {
        let folder = scratch.path().to_owned();
        std::fs::write(folder.join("billing.yaml"), BILLING)?;
        let mut node = node.with_http()?;
        node.start().await?;
        Ok(Self { node, folder, login })
    }

    /// Runs a script that must end with this code. Returns its output, and after a failure its errors.
    async fn run(&self, script: &str, code: i32) -> Result<String> {
        let mut shell = script::shell(&format!("{FUNCTIONS}{script}"))?;
        shell.current_dir(&self.folder).env("HOME", &self.folder);
        shell.env("OTTLA_BOOTSTRAP", self.node.bootstrap());
        shell.env("OTTLA_ADMIN", format!("127.0.0.1:{}", self.node.admin_port()));
        shell.envs(self.login.iter().map(|[name, value]| (name, value)));
        script::exits_with(shell, code).await
    }

    /// The script must print all these parts. Runs of spaces count as one.
    async fn says(&self, script: &str, code: i32, parts: &[&str]) -> Result<()> {
        let printed = self.run(script, code).await?;
        let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in parts {
            ensure!(words.contains(part), "{script} does not print {part:?}:\n{printed}");
        }
        Ok(())
    }

    /// The items of a command's JSON.
    async fn items(&self, command: &str) -> Result<Vec<Value>> {
        let printed: Value =
            serde_json::from_str(&self.run(&format!("{command} -o json"), 0).await?)?;
        printed["items"].as_array().cloned().context("no items")
    }

    /// Waits until a value in the description of `billing` has this number.
    async fn until_counted(&self, pointer: &str, number: u64) -> Result<()> {
        let wait = Wait::new("a count of the pipeline", SOON);
        loop {
            let status = self.api().get("/v1/pipeline?pipeline=billing").await?.json(200)?;
            if status.pointer(pointer).is_some_and(|value| *value == number) {
                return Ok(());
            }
            wait.pause().await.with_context(|| format!("{pointer} is not {number}: {status}"))?;
        }
    }

    fn api(&self) -> ApiClient {
        let client = self.node.admin_api().header("ottla-command", "1");
        if self.login.is_empty() { client } else { client.basic(ADMIN, PASSWORD) }
    }
}
