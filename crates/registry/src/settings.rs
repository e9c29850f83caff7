//! The config and the mode of a subject or a context.

use ottla_schemas::CompatibilityPolicy;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::content::{SchemaMetadata, json_of};
use crate::error::{RegistryErrorKind, RegistryResult};
use crate::limits::CONFIG_BYTES_MAX;
use crate::rule_set::RuleSet;
use crate::subject::SubjectName;

/// The changes that a subject accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum CompatibilityLevel {
    /// All.
    None,
    /// The new schema reads the data of the latest version.
    #[default]
    Backward,
    /// It reads the data of all versions.
    BackwardTransitive,
    /// The latest version reads its data.
    Forward,
    /// All versions read its data.
    ForwardTransitive,
    /// Backward and forward.
    Full,
    /// Both, with all versions.
    FullTransitive,
}

impl CompatibilityLevel {
    const ALL: [Self; 7] = [
        Self::None,
        Self::Backward,
        Self::BackwardTransitive,
        Self::Forward,
        Self::ForwardTransitive,
        Self::Full,
        Self::FullTransitive,
    ];

    /// Reads its name in any case.
    pub fn parse(text: &str) -> RegistryResult<Self> {
        let level = Self::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(text));
        level.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            let text = format!("Invalid compatibility level. Valid values are {names}");
            RegistryErrorKind::InvalidConfig.saying(text)
        })
    }

    /// Its name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Backward => "BACKWARD",
            Self::BackwardTransitive => "BACKWARD_TRANSITIVE",
            Self::Forward => "FORWARD",
            Self::ForwardTransitive => "FORWARD_TRANSITIVE",
            Self::Full => "FULL",
            Self::FullTransitive => "FULL_TRANSITIVE",
        }
    }

    pub(crate) fn is_backward(self) -> bool {
        !matches!(self, Self::None | Self::Forward | Self::ForwardTransitive)
    }

    pub(crate) fn is_forward(self) -> bool {
        !matches!(self, Self::None | Self::Backward | Self::BackwardTransitive)
    }

    pub(crate) fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }
}

/// The kinds of write that a subject accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RegistryMode {
    /// Registrations, whose ids the registry assigns.
    #[default]
    #[serde(rename = "READWRITE")]
    ReadWrite,
    /// None.
    #[serde(rename = "READONLY")]
    ReadOnly,
    /// None, whatever mode the subjects below it have.
    #[serde(rename = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    /// Registrations with their ids, without a check of compatibility.
    #[serde(rename = "IMPORT")]
    Import,
}

impl RegistryMode {
    /// Reads its name in any case.
    pub fn parse(text: &str) -> RegistryResult<Self> {
        serde_json::from_value(text.to_ascii_uppercase().into()).map_err(|_| {
            let names = "READWRITE, READONLY, READONLY_OVERRIDE and IMPORT";
            RegistryErrorKind::InvalidMode.saying(format!("Invalid mode. Valid values are {names}"))
        })
    }

    pub(crate) fn check_writable(self, subject: &SubjectName) -> RegistryResult<()> {
        match self {
            Self::ReadWrite | Self::Import => Ok(()),
            Self::ReadOnly | Self::ReadOnlyOverride => Err(RegistryErrorKind::NotPermitted.saying(
                format!("Subject '{subject}' is in read-only mode: change it under /mode"),
            )),
        }
    }
}

/// A field that is not set has the value of the context, and then that of `:.__GLOBAL:`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubjectConfig {
    /// Requests about this subject go to another one. It is not inherited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// Whether all schemas are normalized.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    /// Whether a new schema must pass the strict checks, such as of Avro's defaults. True if it is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_new_schemas: Option<bool>,
    /// Whether the names in the property `confluent:reserved` are refused as fields, and must stay reserved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_fields: Option<bool>,
    /// Whether the names and modes of new rules are checked. True if it is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_rules: Option<bool>,
    /// The changes that are accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_level: Option<CompatibilityLevel>,
    /// `STRICT`, the default, or `LENIENT`, under which a JSON Schema may gain and lose optional properties.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<String>,
    /// A property of the metadata. Only versions with the same value of it are compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    /// Merged below the metadata of each new version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<SchemaMetadata>,
    /// Merged above it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<SchemaMetadata>,
    /// Merged below the rule set of each new version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<RuleSet>,
    /// Merged above it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<RuleSet>,
}

impl SubjectConfig {
    /// The names of its fields in JSON.
    pub(crate) const FIELDS: [&str; 12] = [
        "alias",
        "normalize",
        "validateNewSchemas",
        "validateFields",
        "validateRules",
        "compatibilityLevel",
        "compatibilityPolicy",
        "compatibilityGroup",
        "defaultMetadata",
        "overrideMetadata",
        "defaultRuleSet",
        "overrideRuleSet",
    ];

    /// This config without some of its [`Self::FIELDS`].
    pub(crate) fn without(mut self, names: &[&str]) -> Self {
        for name in names {
            match *name {
                "alias" => self.alias = None,
                "normalize" => self.normalize = None,
                "validateNewSchemas" => self.validate_new_schemas = None,
                "validateFields" => self.validate_fields = None,
                "validateRules" => self.validate_rules = None,
                "compatibilityLevel" => self.compatibility_level = None,
                "compatibilityPolicy" => self.compatibility_policy = None,
                "compatibilityGroup" => self.compatibility_group = None,
                "defaultMetadata" => self.default_metadata = None,
                "overrideMetadata" => self.override_metadata = None,
                "defaultRuleSet" => self.default_rule_set = None,
                "overrideRuleSet" => self.override_rule_set = None,
                _ => unreachable!("{name} is one of the fields"),
            }
        }
        self
    }

    /// This config, with the fields of `base` where it has none.
    pub(crate) fn over(self, base: Self) -> Self {
        Self {
            alias: self.alias.or(base.alias),
            normalize: self.normalize.or(base.normalize),
            validate_new_schemas: self.validate_new_schemas.or(base.validate_new_schemas),
            validate_fields: self.validate_fields.or(base.validate_fields),
            validate_rules: self.validate_rules.or(base.validate_rules),
            compatibility_level: self.compatibility_level.or(base.compatibility_level),
            compatibility_policy: self.compatibility_policy.or(base.compatibility_policy),
            compatibility_group: self.compatibility_group.or(base.compatibility_group),
            default_metadata: self.default_metadata.or(base.default_metadata),
            override_metadata: self.override_metadata.or(base.override_metadata),
            default_rule_set: self.default_rule_set.or(base.default_rule_set),
            override_rule_set: self.override_rule_set.or(base.override_rule_set),
        }
    }

    /// The level that applies if this is the whole config.
    pub fn level(&self) -> CompatibilityLevel {
        self.compatibility_level.unwrap_or_default()
    }

    /// The policy that applies if this is the whole config.
    pub(crate) fn policy(&self) -> CompatibilityPolicy {
        self.compatibility_policy.as_deref().and_then(policy_named).unwrap_or_default()
    }

    pub(crate) fn check_rule_sets(&self) -> RegistryResult<()> {
        self.default_rule_set.iter().chain(&self.override_rule_set).try_for_each(RuleSet::check)
    }

    pub(crate) fn check(&self) -> RegistryResult<()> {
        if self.compatibility_policy.as_deref().is_some_and(|name| policy_named(name).is_none()) {
            let text = "Invalid compatibility policy. Valid values are STRICT and LENIENT";
            return Err(RegistryErrorKind::InvalidConfig.saying(text));
        }
        self.alias.as_deref().map(SubjectName::parse).transpose()?;
        if json_of(self).len() > CONFIG_BYTES_MAX {
            let text = format!("a config has at most {CONFIG_BYTES_MAX} bytes");
            return Err(RegistryErrorKind::InvalidConfig.saying(text));
        }
        Ok(())
    }
}

fn policy_named(name: &str) -> Option<CompatibilityPolicy> {
    match name.to_ascii_uppercase().as_str() {
        "STRICT" => Some(CompatibilityPolicy::Strict),
        "LENIENT" => Some(CompatibilityPolicy::Lenient),
        _ => None,
    }
}
