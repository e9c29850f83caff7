//! An OpenID provider on loopback (`tests/clients/node/oidc-provider.js`).

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_model::SaslMechanism;
use tokio::process::Command;

use super::{AUDIENCE, Login, PASSWORD, SecurityFiles};
use crate::ottla::Ottla;
use crate::process::{Process, run};
use crate::wait::{SOON, Wait};
use crate::{Scratch, http, ports, tool};

/// Prints a token. Its arguments are the endpoint, the client and its secret.
const FETCH_TOKEN: &str = "
    const [url, client, secret] = process.argv.slice(1)
    const headers = { authorization: `Basic ${btoa(`${client}:${secret}`)}` }
    const body = new URLSearchParams({ grant_type: 'client_credentials' })
    console.log((await (await fetch(url, { method: 'POST', headers, body })).json()).access_token ?? '')";

/// A running provider with one client. Dropping it kills it.
#[derive(Debug)]
pub struct OidcProvider {
    issuer: String,
    _process: Process,
}

impl OidcProvider {
    /// The id of its client, and the subject of its tokens.
    pub const CLIENT: &'static str = "service";

    /// Starts a provider whose tokens have this lifetime.
    pub async fn start(scratch: &Scratch, lifetime: Duration) -> Result<Self> {
        Self::start_with_console(scratch, lifetime, "").await
    }

    /// The same with the client `console` at this URL, whose secret is [`PASSWORD`].
    pub async fn start_with_console(
        scratch: &Scratch,
        lifetime: Duration,
        url: &str,
    ) -> Result<Self> {
        let port = ports::free()?;
        let mut command = Command::new("node");
        command.arg(tool("node/oidc-provider.js")?).arg(port.to_string());
        command.args([AUDIENCE, Self::CLIENT, PASSWORD, &lifetime.as_secs().to_string(), url]);
        let mut process =
            Process::start("oidc-provider", command, &scratch.path().join("oidc.log"))?;
        let wait = Wait::new("the OpenID provider", SOON);
        while !matches!(http::get(port, "/jwks").await, Ok((200, _))) {
            process.check_running()?;
            wait.pause().await?;
        }
        Ok(Self { issuer: format!("http://127.0.0.1:{port}"), _process: process })
    }

    /// Gives a node all mechanisms, and this issuer.
    pub fn configure(&self, node: Ottla) -> Ottla {
        node.env(
            "OTTLA__SECURITY__SASL_MECHANISMS",
            "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        )
        .env("OTTLA__OAUTH__JWKS_URL", &format!("{}/jwks", self.issuer))
        .env("OTTLA__OAUTH__ISSUER", &self.issuer)
        .env("OTTLA__OAUTH__AUDIENCE", AUDIENCE)
    }

    /// The endpoint that issues tokens.
    pub fn token_url(&self) -> String {
        format!("{}/token", self.issuer)
    }

    /// The login of its client, with a new token.
    pub async fn login(&self, files: &SecurityFiles) -> Result<Login> {
        let mut command = Command::new("node");
        command.args([
            "--input-type=module",
            "-e",
            FETCH_TOKEN,
            &self.token_url(),
            Self::CLIENT,
            PASSWORD,
        ]);
        let printed = run(command, SOON).await?;
        let token = printed.split_whitespace().next().context("no token")?.to_owned();
        let token_url = Some(self.token_url());
        Ok(Login { token_url, token, ..files.login(Self::CLIENT, SaslMechanism::OauthBearer) })
    }
}
