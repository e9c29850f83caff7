//! The compatibility level of a subject or a context.

use ottla_client::failure::Failure;
use ottla_client::registry::{RegistryClient, RemoteConfig};
use ottla_model::printable;
use serde::Serialize;

const LEVEL_KEY: &str = "compatibility";

/// The level of a registry in which none is set.
const DEFAULT_LEVEL: &str = "BACKWARD";

/// The level that applies to a subject or a context.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct SubjectLevel {
    /// The subject or the context; empty for the default context.
    pub subject: String,
    /// The level.
    pub compatibility: String,
    /// Whether it has no level of its own. A registry does not tell that of its default context.
    pub inherited: bool,
}

impl SubjectLevel {
    /// Reads the level. A subject needs no versions to have one.
    ///
    /// # Errors
    /// For an alias, whose own level has no effect.
    pub async fn read(registry: &RegistryClient, subject: &str) -> Result<Self, Failure> {
        let config = registry.config(subject).await?;
        let alias = config.get("alias").and_then(|alias| alias.as_str());
        if let Some(other) = alias.filter(|other| !other.is_empty()) {
            let reason = printable(&format!("subject {subject} is an alias of {other}"));
            return Err(Failure::new(reason).with_advice("name that subject"));
        }
        let own = config.get(LEVEL_KEY).and_then(|level| level.as_str());
        let level = match own {
            Some(level) => Some(level.to_owned()),
            None => registry.effective_level(subject).await?,
        };
        let compatibility = level.unwrap_or_else(|| DEFAULT_LEVEL.to_owned());
        Ok(Self { subject: subject.to_owned(), compatibility, inherited: own.is_none() })
    }

    /// Sets the own level, or removes it. The other settings stay. Returns the level that applies then.
    ///
    /// # Errors
    /// If the registry refuses the change, or cannot remove a single setting.
    pub async fn change(
        registry: &RegistryClient,
        subject: &str,
        level: Option<&str>,
    ) -> Result<Self, Failure> {
        let config = registry.config(subject).await?;
        let has_own = config.contains_key(LEVEL_KEY);
        if level.is_none() && has_own && config.len() == 1 {
            registry.delete_config(subject).await?;
        } else if level.is_some() || has_own {
            let change = RemoteConfig::from_iter([(LEVEL_KEY.to_owned(), level.into())]);
            registry.set_config(subject, &change).await?;
        }
        let after = Self::read(registry, subject).await?;
        if level.is_none() && !after.inherited && !subject.is_empty() {
            let failure = Failure::new("this registry cannot remove one of several settings");
            return Err(failure.with_advice("set the level that the subject should have"));
        }
        Ok(after)
    }
}
