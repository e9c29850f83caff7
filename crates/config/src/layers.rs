//! The layers of settings, and the values in force.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::PathBuf;

use crate::SettingInfo;
use crate::error::{ConfigError, ConfigErrors};
use crate::settings::{Config, settings};
use crate::source;
use crate::value::{RawValue, SettingValue};

/// The origin of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The default.
    Default,
    /// A settings file.
    File(PathBuf),
    /// An environment variable, by its name.
    Environment(String),
    /// A flag, without dashes.
    Flag(&'static str),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File(path) => write!(f, "config file {}", path.display()),
            Self::Environment(variable) => write!(f, "environment {variable}"),
            Self::Flag(flag) => write!(f, "flag --{flag}"),
        }
    }
}

/// The layers above the defaults.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The settings file, if any.
    pub file: Option<PathBuf>,
    /// Environment variables. Those without the prefix `OTTLA__` are ignored.
    pub environment: Vec<(OsString, OsString)>,
    /// Flags without dashes, with their values.
    pub flags: Vec<(&'static str, String)>,
}

/// Settings with their origins.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// The settings.
    pub config: Config,
    /// Every setting, in the order of the definitions.
    pub effective: Vec<EffectiveSetting>,
}

/// A setting with its value in force.
#[derive(Clone, Debug)]
pub struct EffectiveSetting {
    /// Its definition.
    pub setting: &'static SettingInfo,
    /// The origin of the value.
    pub origin: Origin,
    pub(crate) value: RawValue,
}

impl EffectiveSetting {
    /// The value in the notation of a settings file. Secrets are masked; "not set" is empty.
    pub fn value(&self) -> String {
        self.value.text()
    }
}

/// One value of one layer.
pub(crate) struct LayerValue {
    pub setting: &'static SettingInfo,
    pub origin: Origin,
    pub value: RawValue,
}

impl Sources {
    /// Reads all layers and checks every value.
    ///
    /// # Errors
    /// All errors together.
    pub fn load(self) -> Result<LoadedConfig, ConfigErrors> {
        let mut errors = Vec::new();
        let mut values = Vec::new();
        if let Some(path) = self.file {
            source::file::read(&path, &mut values, &mut errors);
        }
        source::environment::read(self.environment, &mut values, &mut errors);
        source::flags::read(self.flags, &mut values);

        // The layers are in order, so later values replace earlier ones.
        let mut merged = BTreeMap::new();
        for value in values {
            merged.insert((value.setting.section, value.setting.key), value);
        }
        let mut reader = SettingReader { merged, errors: &mut errors, effective: Vec::new() };
        let config = Config::read(&mut reader);
        let effective = reader.effective;
        debug_assert_eq!(effective.len(), settings().count());
        if errors.is_empty() {
            Ok(LoadedConfig { config, effective })
        } else {
            Err(ConfigErrors(errors))
        }
    }
}

/// Parses the merged values into their types.
pub(crate) struct SettingReader<'a> {
    merged: BTreeMap<(&'static str, &'static str), LayerValue>,
    errors: &'a mut Vec<ConfigError>,
    effective: Vec<EffectiveSetting>,
}

impl SettingReader<'_> {
    /// The value in force. After an error it is the default, so that the other settings are read as
    /// well.
    pub fn read<T: SettingValue>(&mut self, setting: &'static SettingInfo) -> T {
        let mut origin = Origin::Default;
        let mut value = None;
        if let Some(given) = self.merged.remove(&(setting.section, setting.key)) {
            value = T::parse(&given.value);
            if value.is_none() {
                self.push_error(setting, &given.origin, invalid_value::<T>(&given.value));
            }
            origin = given.origin;
        }
        let value = value.unwrap_or_else(|| default(setting));
        self.effective.push(EffectiveSetting { setting, origin, value: value.show() });
        value
    }

    /// The meaning of a word, if the setting allows one and is set to it.
    pub fn read_word<T>(
        &mut self,
        setting: &'static SettingInfo,
        word: Option<(&str, T)>,
    ) -> Option<T> {
        let ((word, meaning), key) = (word?, (setting.section, setting.key));
        self.merged.get(&key).filter(|given| given.value.text() == word)?;
        let LayerValue { origin, value, .. } = self.merged.remove(&key)?;
        self.effective.push(EffectiveSetting { setting, origin, value });
        Some(meaning)
    }

    /// Checks that `value`, which was read last, is from `low` to `high`. "Not set" is in every
    /// range.
    pub fn check_range<T: SettingValue + PartialOrd>(
        &mut self,
        setting: &'static SettingInfo,
        value: &T,
        low: &'static str,
        high: &'static str,
    ) {
        let is_set = !value.show().text().is_empty();
        let is_within = !is_set || (bound::<T>(low) <= *value && *value <= bound::<T>(high));
        let origin = self.effective.last().map(|setting| setting.origin.clone());
        if let (false, Some(origin)) = (is_within, origin) {
            let problem =
                format!("{} is out of range; expected {low} to {high}", value.show().text());
            self.push_error(setting, &origin, problem);
        }
    }

    fn push_error(&mut self, setting: &SettingInfo, origin: &Origin, problem: String) {
        let (origin, name) = (origin.clone(), setting.name());
        self.errors.push(ConfigError::Invalid { origin, name, problem });
    }
}

fn invalid_value<T: SettingValue>(raw: &RawValue) -> String {
    if T::SECRET {
        return format!("expected {}", T::EXPECTED);
    }
    format!("{:?} is not valid; expected {}", raw.text(), T::EXPECTED)
}

fn default<T: SettingValue>(setting: &SettingInfo) -> T {
    bound(setting.default)
}

/// Parses a default or a bound of a definition.
fn bound<T: SettingValue>(text: &str) -> T {
    T::parse(&RawValue::Text(text.to_owned()))
        .expect("defaults and bounds are constants, and a test reads every one")
}
