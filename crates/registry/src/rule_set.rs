//! The rules of a data contract. Serializers execute them; the registry only stores and merges them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::content::or_default;
use crate::error::{RegistryErrorKind, RegistryResult};

/// Rules by the phase in which they run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RuleSet {
    /// Convert records between versions.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub migration_rules: Vec<ContractRule>,
    /// Check or transform fields.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub domain_rules: Vec<ContractRule>,
    /// Transform the serialized record.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub encoding_rules: Vec<ContractRule>,
    /// Where the rules run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_at: Option<String>,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ContractRule {
    /// Unique in its list.
    #[serde(default, deserialize_with = "or_default")]
    pub name: String,
    /// Its kind, mode, expression and other fields.
    #[serde(flatten)]
    pub fields: BTreeMap<String, Value>,
}

impl ContractRule {
    /// Whether its mode is one of a migration; `None` without a mode.
    fn migrates(&self) -> Option<bool> {
        Some(matches!(self.fields.get("mode")?.as_str()?, "UPGRADE" | "DOWNGRADE" | "UPDOWN"))
    }
}

impl RuleSet {
    pub(crate) fn check(&self) -> RegistryResult<()> {
        for rules in [&self.migration_rules, &self.domain_rules, &self.encoding_rules] {
            let mut names = BTreeSet::new();
            if !rules.iter().all(|rule| !rule.name.is_empty() && names.insert(&rule.name)) {
                let text = "Invalid rule set: give each rule a name that is unique in its list";
                return Err(RegistryErrorKind::InvalidRuleSet.saying(text));
            }
        }
        let mut others = self.domain_rules.iter().chain(&self.encoding_rules);
        if self.migration_rules.iter().any(|rule| rule.migrates() == Some(false))
            || others.any(|rule| rule.migrates() == Some(true))
        {
            let text = "Invalid rule set: migration rules, and only they, have the mode UPGRADE, DOWNGRADE or UPDOWN";
            return Err(RegistryErrorKind::InvalidRuleSet.saying(text));
        }
        Ok(())
    }

    /// Whether any rule has a type, such as `ENCRYPT`.
    pub(crate) fn has_type(&self, wanted: &str) -> bool {
        let mut rules =
            self.migration_rules.iter().chain(&self.domain_rules).chain(&self.encoding_rules);
        rules.any(|rule| rule.fields.get("type").is_some_and(|own| own == wanted))
    }

    /// A rule of a later layer replaces one with its name. `None` if the result is empty.
    pub(crate) fn merged(layers: [Option<&Self>; 3]) -> Option<Self> {
        let mut merged = Self::default();
        for layer in layers.into_iter().flatten() {
            add_rules(&mut merged.migration_rules, &layer.migration_rules);
            add_rules(&mut merged.domain_rules, &layer.domain_rules);
            add_rules(&mut merged.encoding_rules, &layer.encoding_rules);
            merged.enable_at = layer.enable_at.clone().or(merged.enable_at);
        }
        (merged != Self::default()).then_some(merged)
    }
}

/// Clients differ in whether they send a field that has no value.
fn add_rules(rules: &mut Vec<ContractRule>, later: &[ContractRule]) {
    let replaced: BTreeSet<&String> = later.iter().map(|rule| &rule.name).collect();
    rules.retain(|rule| !replaced.contains(&rule.name));
    for mut rule in later.iter().cloned() {
        rule.fields.retain(|_, value| !value.is_null());
        rules.push(rule);
    }
}
