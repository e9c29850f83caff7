//! Namespaces and aliases through the command line, `apply` and the admin port.

mod aliased;
mod commands;
mod declared;
mod routes;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD};
use ottla_tests::{Scratch, script};

/// Defines `as USER COMMAND…`, and `lead NAMESPACE USER`, which creates an administrator of a namespace.
const FUNCTIONS: &str = r#"
as() { user=$1; shift; OTTLA_USER=$user "$@"; }
lead() {
    ottla user create $2 --namespace $1 --new-password-file password
    ottla acl create --namespace $1 --allow-principal User:$2 --operation all \
        --topic '*' --group '*' --transactional-id '*' --cluster
}
"#;

/// A node with logins, ACLs and a schema registry. All users have one password.
struct TenantSite {
    node: Ottla,
    folder: PathBuf,
}

impl TenantSite {
    async fn start(scratch: &Scratch) -> Result<Self> {
        let folder = scratch.path().to_owned();
        std::fs::write(folder.join("password"), PASSWORD)?;
        let mut node = Ottla::new(scratch, "ottla")?
            .with_http()?
            .env("OTTLA__MONITORING__INTERVAL", "500ms")
            // A purge waits for a sweep.
            .env("OTTLA__SWEEP__INTERVAL", "1s")
            .env("OTTLA__SWEEP__CONDEMNED_DELAY", "1s")
            .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
            .with_acls();
        node.start().await?;
        Ok(Self { node, folder })
    }

    /// Runs a script as the operator. It must end with this code. Returns its output, and after a failure its errors.
    async fn run(&self, script: &str, code: i32) -> Result<String> {
        let mut shell = script::shell(&format!("{FUNCTIONS}{script}"))?;
        shell.current_dir(&self.folder).env("HOME", &self.folder);
        shell.env("OTTLA_BOOTSTRAP", self.node.bootstrap());
        shell.env("OTTLA_USER", ADMIN).env("OTTLA_PASSWORD", PASSWORD);
        script::exits_with(shell, code).await
    }

    async fn says(&self, script: &str, code: i32, part: &str) -> Result<()> {
        let printed = self.run(script, code).await?;
        ensure!(printed.contains(part), "{script} does not print {part:?}:\n{printed}");
        Ok(())
    }

    /// Compares the first column of a table.
    async fn lists(&self, script: &str, expected: &[&str]) -> Result<()> {
        let printed = self.run(script, 0).await?;
        let names = printed.lines().skip(1).filter_map(|line| line.split(' ').next());
        ensure!(names.eq(expected.iter().copied()), "{script} lacks {expected:?}:\n{printed}");
        Ok(())
    }

    fn api(&self, user: &str) -> ApiClient {
        self.node.admin_api().header("ottla-command", "1").basic(user, PASSWORD)
    }
}
