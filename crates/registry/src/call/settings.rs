//! Reads and changes the config and the mode of subjects and contexts.
//!
//! A change needs ALTER_CONFIGS on the subject, or on the cluster for a context.

use ottla_control_api::topic_configs::SCHEMA_SETTINGS_FROM;
use ottla_env::compiled_once;
use ottla_schemas::CompatibilityPolicy;

use super::RegistryCall;
use crate::content::json_of;
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::settings::{RegistryMode, SubjectConfig};
use crate::store::values::StoredVersion;
use crate::subject::{SubjectName, SubjectPrefix};

/// The source of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingSource {
    /// Only the subject itself.
    Own,
    /// Also its context, and the defaults.
    Inherited,
}

/// The fields of a config that stay beside those of a change.
#[derive(Clone, Copy)]
enum KeptFields<'a> {
    None,
    /// All but those with these names.
    Except(&'a [&'a str]),
}

impl RegistryCall<'_> {
    /// The config. That with inherited fields always has a level.
    pub async fn config(
        &self,
        subject: &SubjectName,
        source: SettingSource,
    ) -> RegistryResult<SubjectConfig> {
        self.require_to_read_settings(subject)?;
        let settings = self.begin().settings(subject).await?;
        match source {
            SettingSource::Own => settings.own_config.ok_or_else(|| {
                let text = format!(
                    "Subject '{subject}' does not have subject-level compatibility configured"
                );
                RegistryErrorKind::NoConfig.saying(text)
            }),
            SettingSource::Inherited => Ok(with_level(settings.config)),
        }
    }

    /// Sets the fields that `change` has, and keeps the others. `None` removes the config. Returns the one before.
    pub async fn change_config(
        &self,
        subject: &SubjectName,
        change: Option<SubjectConfig>,
    ) -> RegistryResult<SubjectConfig> {
        self.edit_config(subject, change, KeptFields::Except(&[])).await
    }

    /// The same, but it first removes the fields with some names.
    pub(crate) async fn change_config_without(
        &self,
        subject: &SubjectName,
        change: SubjectConfig,
        removed: &[&str],
    ) -> RegistryResult<SubjectConfig> {
        self.edit_config(subject, Some(change), KeptFields::Except(removed)).await
    }

    /// The same, but it keeps no field.
    #[compiled_once]
    pub async fn replace_config(
        &self,
        subject: &SubjectName,
        config: Option<SubjectConfig>,
    ) -> RegistryResult<SubjectConfig> {
        self.edit_config(subject, config, KeptFields::None).await
    }

    async fn edit_config(
        &self,
        subject: &SubjectName,
        change: Option<SubjectConfig>,
        kept: KeptFields<'_>,
    ) -> RegistryResult<SubjectConfig> {
        self.require_to_change_settings(subject)?;
        let described =
            String::from_utf8_lossy(&json_of(&change.as_ref().map(summary))).into_owned();
        let mut audit = self.audit("AlterSchemaConfig", subject).with("config", described);
        if let KeptFields::Except(removed @ [_, ..]) = kept {
            audit = audit.with("removed", removed.join(","));
        }
        let changed = self.write_config(subject, change, kept).await;
        audit.finish(&changed);
        changed
    }

    async fn write_config(
        &self,
        subject: &SubjectName,
        change: Option<SubjectConfig>,
        kept: KeptFields<'_>,
    ) -> RegistryResult<SubjectConfig> {
        // A broker of an earlier release would ignore the policy, and drop it in its next change.
        if change.as_ref().is_some_and(|change| change.policy() == CompatibilityPolicy::Lenient)
            && !self.service().has_level(SCHEMA_SETTINGS_FROM).await?
        {
            return Err(RegistryErrorKind::InvalidConfig.saying(format!(
                "the compatibility policy LENIENT needs feature level {}: run `ottla cluster upgrade finalize`",
                SCHEMA_SETTINGS_FROM.0
            )));
        }
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            let settings = transaction.settings(subject).await?;
            if change.is_none() && settings.own_config.is_none() && !subject.is_context() {
                return Err(RegistryError::unknown_subject(subject));
            }
            settings.mode.check_writable(subject)?;
            let base = match kept {
                KeptFields::None => SubjectConfig::default(),
                KeptFields::Except(removed) => {
                    settings.own_config.unwrap_or_default().without(removed)
                }
            };
            let config = change.clone().map(|change| change.over(base));
            config.iter().try_for_each(SubjectConfig::check)?;
            if let Some(change) = &change
                && change.validate_rules.or(settings.config.validate_rules) != Some(false)
            {
                change.check_rule_sets()?;
            }
            transaction.put(self.keys.config(subject), config.as_ref());
            if self.commit(transaction).await? {
                return Ok(with_level(settings.config));
            }
            attempts.after_conflict().await?;
        }
    }

    /// The mode.
    pub async fn mode(
        &self,
        subject: &SubjectName,
        source: SettingSource,
    ) -> RegistryResult<RegistryMode> {
        self.require_to_read_settings(subject)?;
        let settings = self.begin().settings(subject).await?;
        match source {
            SettingSource::Own => settings.own_mode.ok_or_else(|| {
                let text =
                    format!("Subject '{subject}' does not have subject-level mode configured");
                RegistryErrorKind::NoMode.saying(text)
            }),
            SettingSource::Inherited => Ok(settings.mode),
        }
    }

    /// Sets the mode, or removes it. Returns the one before. IMPORT needs `is_forced` where live versions exist.
    pub async fn change_mode(
        &self,
        subject: &SubjectName,
        mode: Option<RegistryMode>,
        is_forced: bool,
    ) -> RegistryResult<RegistryMode> {
        self.require_to_change_settings(subject)?;
        let described = String::from_utf8_lossy(&json_of(&mode)).replace('"', "");
        let audit = self.audit("AlterSchemaMode", subject).with("mode", described);
        let changed = self.write_mode(subject, mode, is_forced).await;
        audit.finish(&changed);
        changed
    }

    /// Removes the modes of all subjects of a context. Needs the right to change each, and that on the context.
    pub(crate) async fn remove_modes_in(&self, context: &SubjectName) -> RegistryResult<()> {
        self.require_to_change_settings(context)?;
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            let subjects = transaction.subjects_with_mode(context).await?;
            for subject in &subjects {
                self.require_to_change_settings(subject)?;
                transaction.set_mode(subject, None);
            }
            if subjects.is_empty() || self.commit(transaction).await? {
                for subject in &subjects {
                    self.audit("AlterSchemaMode", subject).with("mode", "null").succeed();
                }
                return Ok(());
            }
            attempts.after_conflict().await?;
        }
    }

    async fn write_mode(
        &self,
        subject: &SubjectName,
        mode: Option<RegistryMode>,
        is_forced: bool,
    ) -> RegistryResult<RegistryMode> {
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            let settings = transaction.settings(subject).await?;
            if mode.is_none() && settings.own_mode.is_none() && !subject.is_context() {
                return Err(RegistryError::unknown_subject(subject));
            }
            if mode == Some(RegistryMode::Import)
                && settings.mode != RegistryMode::Import
                && !is_forced
            {
                let versions = match subject.is_context() {
                    true => {
                        transaction
                            .versions_with_prefix(&SubjectPrefix::InContext(subject.clone()))
                            .await?
                    }
                    false => transaction.versions(subject).await?,
                };
                if versions.iter().any(StoredVersion::is_live) {
                    let text = "Cannot import since found existing subjects: set force=true to import beside them";
                    return Err(RegistryErrorKind::NotPermitted.saying(text));
                }
            }
            transaction.set_mode(subject, mode.as_ref());
            if self.commit(transaction).await? {
                return Ok(settings.own_mode.unwrap_or(settings.mode));
            }
            attempts.after_conflict().await?;
        }
    }
}

fn with_level(config: SubjectConfig) -> SubjectConfig {
    SubjectConfig { compatibility_level: Some(config.level()), ..config }
}

/// The fields for the audit log. Metadata and rules are long, and may be sensitive.
fn summary(config: &SubjectConfig) -> SubjectConfig {
    SubjectConfig {
        alias: config.alias.clone(),
        normalize: config.normalize,
        compatibility_level: config.compatibility_level,
        validate_fields: config.validate_fields,
        compatibility_policy: config
            .compatibility_policy
            .as_ref()
            .map(|name| format!("{name:.20}")),
        compatibility_group: config.compatibility_group.clone(),
        ..SubjectConfig::default()
    }
}
