//! A secured set-up: certificates, the settings of nodes, the logins of clients, and issuers of tokens.

mod login;
mod oidc;
mod vault;

pub use login::Login;
pub use oidc::OidcProvider;
pub use vault::Vault;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use ottla_model::SaslMechanism;
use ottla_tls::testing::TestAuthority;

use crate::Scratch;
use crate::ottla::Ottla;

/// The bootstrap user.
pub const ADMIN: &str = "admin";
/// The password of every user.
pub const PASSWORD: &str = "correct-horse";
/// The audience of tokens.
pub const AUDIENCE: &str = "ottla";

impl Ottla {
    /// Turns authorization on, with [`ADMIN`] and [`PASSWORD`] as the bootstrap user.
    pub fn with_acls(self) -> Self {
        self.env("OTTLA__SECURITY__AUTHORIZATION", "true")
            .env("OTTLA__SECURITY__BOOTSTRAP_USER", ADMIN)
            .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", PASSWORD)
    }
}

/// The files of a secured cluster, in one folder: `tls.crt`, `tls.key`, `ca.crt` and `password`.
pub struct SecurityFiles {
    folder: PathBuf,
    /// The authority of the first certificates.
    pub authority: TestAuthority,
}

impl SecurityFiles {
    /// Writes the files.
    pub fn new(scratch: &Scratch) -> Result<Self> {
        let files = Self {
            folder: scratch.path().join("security"),
            authority: TestAuthority::new("first"),
        };
        fs::create_dir_all(&files.folder)?;
        files.trust(&[&files.authority])?;
        files.renew(&files.authority)?;
        files.replace("password", PASSWORD)?;
        Ok(files)
    }

    /// The folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of a file in it.
    pub fn path(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    /// Replaces the authorities.
    pub fn trust(&self, authorities: &[&TestAuthority]) -> Result<()> {
        self.replace("ca.crt", &authorities.iter().map(|one| one.pem()).collect::<String>())
    }

    /// Replaces the certificate and the key of all nodes.
    pub fn renew(&self, authority: &TestAuthority) -> Result<()> {
        let issued = authority.server(&["localhost", "127.0.0.1"]);
        self.replace("tls.crt", &issued.certificate)?;
        self.replace("tls.key", &issued.key)
    }

    /// Writes a file at once.
    pub fn replace(&self, name: &str, text: &str) -> Result<()> {
        let next = self.folder.join(format!("{name}.next"));
        fs::write(&next, text)?;
        Ok(fs::rename(next, self.folder.join(name))?)
    }

    /// Gives a node SASL_SSL with the password mechanisms, authorization, and the bootstrap user.
    pub fn secure(&self, node: Ottla) -> Ottla {
        node.env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_SSL")
            .env("OTTLA__TLS__CERTIFICATE_FILE", &self.path("tls.crt"))
            .env("OTTLA__TLS__KEY_FILE", &self.path("tls.key"))
            .env("OTTLA__TLS__CA_FILE", &self.path("ca.crt"))
            .env("OTTLA__SECURITY__AUTHORIZATION", "true")
            .env("OTTLA__SECURITY__BOOTSTRAP_USER", ADMIN)
            .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD_FILE", &self.path("password"))
    }

    /// The login of a user with [`PASSWORD`].
    pub fn login(&self, user: &str, mechanism: SaslMechanism) -> Login {
        Login {
            ca_file: self.folder.join("ca.crt"),
            mechanism,
            user: user.to_owned(),
            password: PASSWORD.to_owned(),
            token_url: None,
            token: String::new(),
        }
    }

    /// Runs a command of the binary at a broker, as the bootstrap user.
    pub async fn ask(&self, broker: &Ottla, command: &str) -> Result<String> {
        let (ca, password) = (self.path("ca.crt"), self.path("password"));
        let login = format!("--tls-ca {ca} --user {ADMIN} --password-file {password}");
        broker.ask_as_client(&format!("{command} {login}")).await
    }

    /// Creates a user with [`PASSWORD`] for both SCRAM mechanisms.
    pub async fn create_user(&self, broker: &Ottla, user: &str) -> Result<()> {
        let command = format!("user create {user} --new-password-file {}", self.path("password"));
        self.ask(broker, &command).await.map(drop)
    }

    /// Lets a user do everything with the topics and groups that have a prefix.
    pub async fn allow(&self, broker: &Ottla, user: &str, prefix: &str) -> Result<()> {
        let resources =
            format!("--topic {prefix} --group {prefix} --resource-pattern-type prefixed");
        let command =
            format!("acl create --allow-principal User:{user} --operation all {resources}");
        self.ask(broker, &command).await.map(drop)
    }
}
