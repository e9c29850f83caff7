//! The layers: each is parsed into values of known settings, and errors for unknown ones.

pub mod environment;
pub mod file;
pub mod flags;

use std::fs;
use std::path::PathBuf;

use crate::SettingInfo;
use crate::error::ConfigError;
use crate::layers::{LayerValue, Origin};
use crate::settings::{section_names, settings};
use crate::value::RawValue;

/// The suffix of a secret's key whose value is the name of the secret's file.
const FILE_SUFFIX: &str = "_file";

/// The smallest similarity of a suggested name (Jaro-Winkler, 0 to 1).
const SIMILARITY_MIN: f64 = 0.75;

/// Adds the value of `section.key`, or an error.
fn add(
    (section, key): (&str, &str),
    origin: Origin,
    value: RawValue,
    values: &mut Vec<LayerValue>,
    errors: &mut Vec<ConfigError>,
) {
    let find = |key: &str| settings().find(|s| s.section == section && s.key == key);
    if let Some(setting) = find(key) {
        values.push(LayerValue { setting, origin, value });
        return;
    }
    let secret = key.strip_suffix(FILE_SUFFIX).and_then(find).filter(|setting| setting.secret);
    let Some(setting) = secret else {
        let name = format!("{section}.{key}");
        let nearest = nearest(section, key);
        errors.push(ConfigError::Unknown { origin, name, nearest });
        return;
    };
    match read_secret(&value) {
        Ok(value) => values.push(LayerValue { setting, origin, value }),
        Err(problem) => errors.push(invalid(setting, origin, problem)),
    }
}

fn invalid(setting: &SettingInfo, origin: Origin, problem: String) -> ConfigError {
    ConfigError::Invalid { origin, name: setting.name(), problem }
}

/// Reads the named file without its last line end.
fn read_secret(value: &RawValue) -> Result<RawValue, String> {
    let path = PathBuf::from(value.text());
    let text = fs::read_to_string(&path)
        .map_err(|e| format!("cannot read the secret file {path:?}: {e}"))?;
    Ok(RawValue::SecretFile(text.trim_end_matches(['\n', '\r']).to_owned(), path))
}

/// The setting with the most similar name: in the section if it exists, else in any.
fn nearest(section: &str, key: &str) -> Option<String> {
    let is_known = section_names().any(|name| name == section);
    let similarity = |setting: &SettingInfo| {
        let keys = strsim::jaro_winkler(setting.key, key);
        if is_known && setting.section == section {
            keys
        } else {
            // The key may be right in a wrong section, or both may be misspelt.
            (keys + strsim::jaro_winkler(setting.section, section)) / 2.0
        }
    };
    settings()
        .map(|setting| (similarity(setting), setting))
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .filter(|(similarity, _)| *similarity >= SIMILARITY_MIN)
        .map(|(_, setting)| setting.name())
}

/// The section with the most similar name, or the setting with this key.
fn nearest_section(name: &str) -> Option<String> {
    if let Some(setting) = settings().find(|setting| setting.key == name) {
        return Some(setting.name());
    }
    section_names()
        .map(|section| (strsim::jaro_winkler(section, name), section))
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .filter(|(similarity, _)| *similarity >= SIMILARITY_MIN)
        .map(|(_, section)| section.to_owned())
}
