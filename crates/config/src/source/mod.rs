//! The layers: each is parsed into values of known settings, and errors for unknown ones.

pub mod environment;
pub mod file;
pub mod flags;
mod format;
pub mod meaning;
mod tree;

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::path::PathBuf;

use crate::SettingInfo;
use crate::error::ConfigError;
use crate::layers::Origin;
use crate::names::{self, FILE_SUFFIX};
use crate::value::RawValue;

const STORE_URL: (&str, &str) = ("object_store", "url");

/// One value of one layer.
pub struct LayerValue {
    pub setting: &'static SettingInfo,
    pub origin: Origin,
    pub value: RawValue,
    /// The value is the name of a secret's file.
    pub names_file: bool,
}

impl LayerValue {
    fn is_empty(&self) -> bool {
        self.value.text().is_empty()
    }

    fn is_bucket_url(&self) -> bool {
        let text = self.value.text();
        (self.setting.section, self.setting.key) == STORE_URL
            && text.split_once("://").is_some_and(|(scheme, _)| {
                !["file", "memory"].iter().any(|local| scheme.eq_ignore_ascii_case(local))
            })
    }
}

/// The layers that were read so far.
#[derive(Default)]
pub struct MergedLayers {
    /// The last value of each setting, by section and key.
    pub values: BTreeMap<(&'static str, &'static str), LayerValue>,
    pub errors: Vec<ConfigError>,
    pub warnings: Vec<String>,
    /// The directory that `~` stands for.
    pub home: Option<PathBuf>,
    /// The origins of an empty `object_store.url` that is in force, and of the bucket's URL below it.
    pub cleared_bucket: Option<(Origin, Origin)>,
}

impl MergedLayers {
    /// Adds a value above the earlier ones.
    ///
    /// An empty value is skipped, with two exceptions. It clears a setting that has no default. And an empty flag
    /// reaches the parser: `--data-dir "$UNSET"` must not select the default directory.
    fn add(&mut self, new: LayerValue) {
        let (setting, origin) = (new.setting, &new.origin);
        let (key, name) = ((setting.section, setting.key), setting.name());
        let earlier = self.values.get(&key).filter(|earlier| !earlier.is_empty());
        let twin = earlier.filter(|earlier| {
            discriminant(&earlier.origin) == discriminant(origin)
                && earlier.names_file != new.names_file
        });
        if new.is_empty() {
            let is_kept = setting.default.is_empty() || matches!(origin, Origin::Flag(_));
            if !is_kept || new.names_file || twin.is_some() {
                return;
            }
            if let Some(bucket) = earlier.filter(|earlier| earlier.is_bucket_url()) {
                self.cleared_bucket = Some((origin.clone(), bucket.origin.clone()));
            } else if let Some(LayerValue { origin: earlier, .. }) = earlier {
                self.warnings.push(format!("{origin} is empty, and clears {name} of {earlier}"));
            }
        } else if key == STORE_URL {
            self.cleared_bucket = None;
        } else if twin.is_some() {
            let warning =
                format!("{origin}: {name} is ignored, because {name}{FILE_SUFFIX} is set");
            self.warnings.push(warning);
            if !new.names_file {
                return;
            }
        }
        self.values.insert(key, new);
    }

    fn unknown(&mut self, origin: &Origin, name: &str) {
        let (origin, nearest) = (origin.clone(), names::nearest(name));
        self.errors.push(ConfigError::Unknown { origin, name: names::shown(name), nearest });
    }

    fn invalid(&mut self, origin: &Origin, name: &str, problem: impl Into<String>) {
        let (origin, name, problem) = (origin.clone(), name.to_owned(), problem.into());
        self.errors.push(ConfigError::Invalid { origin, name, problem });
    }

    /// Replaces each value by what it stands for, such as the content of a secret's file.
    pub fn resolve(&mut self) {
        if let Some((origin, earlier)) = self.cleared_bucket.take() {
            let undo = match origin {
                Origin::Flag(_) => "omit the flag",
                _ => "unset the variable",
            };
            let problem = format!(
                "the empty value would send records to the local disk, not to the bucket of \
                 {earlier}; {undo} to use the bucket, or give a file:// URL"
            );
            self.invalid(&origin, "object_store.url", problem);
        }
        for (key, mut given) in std::mem::take(&mut self.values) {
            match meaning::of(&given, self.home.as_deref()) {
                Ok(value) => {
                    given.value = value;
                    self.values.insert(key, given);
                }
                Err(problem) => self.invalid(&given.origin, &given.setting.name(), problem),
            }
        }
    }
}
