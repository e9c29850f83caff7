//! The bucket's own settings, as far as they matter to an operator.

use ottla_env::compiled_once;
use ottla_object_io::{BucketRules, BucketWarning, StoreOptions, StoreUrl};

/// See the module.
#[derive(Debug, Default)]
pub struct BucketSettings {
    /// Settings that lose records.
    pub problems: Vec<BucketWarning>,
    /// Settings that could not be read, and may lose records.
    pub warnings: Vec<String>,
    /// Settings that cost money.
    pub notes: Vec<String>,
    /// The bucket's region, if it is known.
    pub region: Option<String>,
}

impl BucketSettings {
    /// Reads the settings of the bucket at this URL. Other stores have none.
    #[compiled_once]
    pub async fn read(url: &StoreUrl, options: &StoreOptions) -> Self {
        Self::new(&BucketRules::read(url, options).await.unwrap_or_default())
    }

    fn new(rules: &BucketRules) -> Self {
        let (problems, others): (Vec<_>, Vec<_>) =
            rules.warnings().into_iter().partition(|warning| warning.loses_records);
        let note = |warning: BucketWarning| format!("{}: {}", warning.problem, warning.advice);
        let warnings = rules.hidden.iter().map(|hidden| hidden.warning(&rules.prefix)).collect();
        let notes = others.into_iter().map(note).collect();
        Self { problems, warnings, notes, region: rules.region.clone() }
    }
}

#[cfg(test)]
mod tests {
    use ottla_object_io::{HiddenRules, LifecycleAction, LifecycleRule};

    use super::*;

    #[test]
    fn a_rule_that_deletes_records_is_a_problem_and_hidden_rules_are_a_warning() {
        let (id, prefix) = ("monthly".to_owned(), String::new());
        let rule = LifecycleRule { id, prefix, action: LifecycleAction::Delete };
        let rules = BucketRules { lifecycle: vec![rule], ..BucketRules::default() };
        let settings = BucketSettings::new(&rules);
        assert!(settings.problems[0].to_string().contains("'monthly' deletes objects"));
        assert!(settings.warnings.is_empty() && settings.notes.is_empty());
        let hidden = HiddenRules { setting: "lifecycle rules", reason: "AccessDenied".to_owned() };
        let settings =
            BucketSettings::new(&BucketRules { hidden: vec![hidden], ..Default::default() });
        assert!(settings.problems.is_empty() && settings.notes.is_empty());
        assert!(settings.warnings[0].contains("cannot read the bucket's lifecycle rules"));
    }
}
