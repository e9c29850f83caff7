//! Client options that another machine can use: the content of each file stands in place of its path.

use std::collections::BTreeMap;
use std::path::Path;

use super::ConnectionSecurity;
use super::keys::{ClientProperty as Key, ClientValueKind};
use super::login::{SecretPrompts, password_of};
use super::options::ClientOptions;
use super::tls::certificates_of;
use crate::failure::Failure;

/// Has no secret.
struct NoPrompts;

impl SecretPrompts for NoPrompts {
    fn read(&self, _: &Path, _: &str) -> Result<String, Failure> {
        Err(Failure::of_usage("these options cannot name a file"))
    }

    fn ask(&self, _: &str) -> Option<Result<String, Failure>> {
        None
    }
}

impl ClientOptions {
    /// The names and values of these options, with their secrets and the contents of their files.
    ///
    /// # Errors
    /// When a file cannot be read, or has no option for its content.
    pub fn portable(
        &self,
        prompts: &dyn SecretPrompts,
    ) -> Result<BTreeMap<String, String>, Failure> {
        let mut options = self.clone();
        if let Some(user) = self.get(Key::User) {
            options.set(Key::Password, &password_of(user, self, prompts)?);
        }
        if let Some(path) = self.path(Key::TokenFile) {
            options.set(Key::Token, prompts.read(&path, "Token")?.trim());
        }
        let pem = certificates_of(self)?;
        let contents = [
            (Key::TrustPem, pem.authorities),
            (Key::V1RootsPem, pem.v1_roots),
            (Key::CertificatePem, pem.certificate),
            (Key::KeyPem, pem.key),
        ];
        for (key, content) in contents {
            options.set(key, &String::from_utf8_lossy(&content.unwrap_or_default()));
        }
        let files = [
            Key::PasswordFile,
            Key::TokenFile,
            Key::Trust,
            Key::V1Roots,
            Key::KeyStore,
            Key::Certificate,
            Key::Key,
        ];
        let passwords = [Key::TrustPassword, Key::KeyStorePassword, Key::KeyPassword];
        let addresses = [Key::Bootstrap, Key::Admin, Key::AdminTls];
        files.into_iter().chain(passwords).chain(addresses).for_each(|key| options.set(key, ""));
        options.check_portable()?;
        Ok(options.values().map(|(key, value)| (key.name().to_owned(), value.to_owned())).collect())
    }

    /// The reverse of [`Self::portable`]. The options come from another machine, so none may name a file of this one.
    ///
    /// # Errors
    /// For such an option, and for an unknown one.
    pub fn of_portable(values: &BTreeMap<String, String>) -> Result<Self, Failure> {
        let mut options = Self::default();
        for (name, value) in values {
            if !options.add(name, value).map_err(|reason| Failure::of_usage(&reason))? {
                return Err(Failure::of_usage(&format!("unknown client option {name:.100}")));
            }
        }
        options.check_portable().map(|()| options)
    }

    fn check_portable(&self) -> Result<(), Failure> {
        match self.values().find(|(key, _)| key.kind() == ClientValueKind::Path) {
            Some((key, _)) => Err(Failure::of_usage(&format!(
                "{} names a file, which the nodes do not read: give its content, or add its \
                 authority to those of their systems",
                key.name()
            ))),
            None => Ok(()),
        }
    }
}

impl ConnectionSecurity {
    /// The security of options from [`ClientOptions::of_portable`].
    ///
    /// # Errors
    /// One line about an option.
    pub fn of_portable(options: &ClientOptions) -> Result<Self, Failure> {
        Self::new(options, None, &NoPrompts)
    }
}
