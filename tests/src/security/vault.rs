//! Vault in its development mode, as an issuer of identity tokens.

use std::path::PathBuf;

use anyhow::Result;
use tokio::process::Command;

use super::AUDIENCE;
use crate::ottla::Ottla;
use crate::process::{Process, run};
use crate::wait::{SOON, Wait};
use crate::{Scratch, http, ports, tool};

const ROOT_TOKEN: &str = "root";

/// A running Vault with one entity. Dropping it kills it.
#[derive(Debug)]
pub struct Vault {
    address: String,
    home: PathBuf,
    /// The entity's own token for Vault.
    session: String,
    _process: Process,
}

impl Vault {
    /// Starts it. The entity gets identity tokens with the audience [`AUDIENCE`], and its name in the claim `name`.
    pub async fn start(scratch: &Scratch, entity: &str) -> Result<Self> {
        let (port, home) = (ports::free()?, scratch.path().join("vault"));
        std::fs::create_dir_all(&home)?;
        // With clustering it would also listen on the next port.
        std::fs::write(home.join("server.hcl"), "disable_clustering = true\n")?;
        std::fs::write(
            home.join("policy.hcl"),
            r#"path "identity/oidc/token/kafka" { capabilities = ["read"] }"#,
        )?;
        let mut command = Command::new(tool("bin/vault")?);
        command.env_clear().env("HOME", &home).current_dir(&home);
        command.args(["server", "-dev", "-config=server.hcl", "-dev-no-store-token"]);
        command
            .arg(format!("-dev-root-token-id={ROOT_TOKEN}"))
            .arg(format!("-dev-listen-address=127.0.0.1:{port}"));
        let mut process = Process::start("vault", command, &scratch.path().join("vault.log"))?;
        let wait = Wait::new("Vault", SOON);
        while !process.output().contains("Root Token")
            || !matches!(http::get(port, "/v1/sys/health").await, Ok((200, _)))
        {
            process.check_running()?;
            wait.pause().await?;
        }
        let address = format!("http://127.0.0.1:{port}");
        let mut vault = Self { address, home, session: String::new(), _process: process };
        let template = format!(r#"{{"name":"{entity}"}}"#);
        for command in [
            "policy write kafka policy.hcl".to_owned(),
            "write identity/oidc/key/kafka allowed_client_ids=* algorithm=ES256".to_owned(),
            format!(
                "write identity/oidc/role/kafka key=kafka client_id={AUDIENCE} template={template}"
            ),
            format!(
                "write auth/token/roles/kafka allowed_entity_aliases={entity} allowed_policies=kafka"
            ),
        ] {
            vault.call(ROOT_TOKEN, &command).await?;
        }
        let create = format!("token create -field=token -role=kafka -entity-alias={entity}");
        vault.session = vault.call(ROOT_TOKEN, &create).await?;
        Ok(vault)
    }

    /// Gives a node OAUTHBEARER with this issuer, beside SCRAM-SHA-512.
    pub fn configure(&self, node: Ottla) -> Ottla {
        let issuer = format!("{}/v1/identity/oidc", self.address);
        node.env("OTTLA__SECURITY__SASL_MECHANISMS", "SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER")
            .env("OTTLA__OAUTH__JWKS_URL", &format!("{issuer}/.well-known/keys"))
            .env("OTTLA__OAUTH__ISSUER", &issuer)
            .env("OTTLA__OAUTH__AUDIENCE", AUDIENCE)
            .env("OTTLA__OAUTH__PRINCIPAL_CLAIM", "name")
    }

    /// A new identity token.
    pub async fn token(&self) -> Result<String> {
        self.call(&self.session, "read -field=token identity/oidc/token/kafka").await
    }

    /// Replaces the signing key twice. The first new one was published before.
    pub async fn rotate_key(&self) -> Result<()> {
        for _ in 0..2 {
            self.call(ROOT_TOKEN, "write -force identity/oidc/key/kafka/rotate").await?;
        }
        Ok(())
    }

    async fn call(&self, token: &str, arguments: &str) -> Result<String> {
        let mut command = Command::new(tool("bin/vault")?);
        command.env_clear().env("HOME", &self.home).current_dir(&self.home);
        command
            .env("VAULT_ADDR", &self.address)
            .env("VAULT_TOKEN", token)
            .args(arguments.split(' '));
        Ok(run(command, SOON).await?.trim().to_owned())
    }
}
