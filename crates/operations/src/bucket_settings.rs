//! The bucket's own settings, as far as they matter to an operator.

use ottla_object_io::{BucketRules, BucketWarning, HiddenRules, StoreOptions, StoreUrl};

/// See the module.
#[derive(Debug, Default)]
pub struct BucketSettings {
    /// Settings that lose records.
    pub problems: Vec<BucketWarning>,
    /// Settings that could not be read, and may lose records.
    pub warnings: Vec<String>,
    /// Settings that cost money.
    pub notes: Vec<String>,
}

impl BucketSettings {
    /// Reads the settings of the bucket at this URL. Other stores have none.
    pub async fn read(url: &StoreUrl, options: &StoreOptions) -> Self {
        let StoreUrl::S3 { prefix, .. } = url else { return Self::default() };
        Self::new(prefix, BucketRules::read(url, options).await)
    }

    fn new(prefix: &str, rules: Result<Option<BucketRules>, HiddenRules>) -> Self {
        let rules = match rules {
            Ok(rules) => rules.unwrap_or_default(),
            Err(error) => {
                let warning = format!(
                    "{error}; make sure that no lifecycle rule deletes objects below '{prefix}'"
                );
                return Self { warnings: vec![warning], ..Self::default() };
            }
        };
        let (problems, others): (Vec<_>, Vec<_>) =
            rules.warnings(prefix).into_iter().partition(|warning| warning.loses_records);
        let note = |warning: BucketWarning| format!("{}: {}", warning.problem, warning.advice);
        let notes = others.into_iter().map(note).collect();
        Self { problems, warnings: Vec::new(), notes }
    }
}

#[cfg(test)]
mod tests {
    use ottla_object_io::{LifecycleAction, LifecycleRule};

    use super::*;

    #[test]
    fn a_rule_that_deletes_records_is_a_problem_and_hidden_rules_are_a_warning() {
        let (id, prefix) = ("monthly".to_owned(), String::new());
        let rule = LifecycleRule { id, prefix, action: LifecycleAction::Delete };
        let rules = BucketRules { lifecycle: vec![rule], ..BucketRules::default() };
        let settings = BucketSettings::new("records", Ok(Some(rules)));
        assert!(settings.problems[0].to_string().contains("'monthly' deletes objects"));
        assert!(settings.warnings.is_empty() && settings.notes.is_empty());
        let hidden = HiddenRules { setting: "lifecycle rules", reason: "AccessDenied".to_owned() };
        let settings = BucketSettings::new("records", Err(hidden));
        assert!(settings.problems.is_empty() && settings.notes.is_empty());
        assert!(settings.warnings[0].contains("cannot read the bucket's lifecycle rules"));
    }
}
