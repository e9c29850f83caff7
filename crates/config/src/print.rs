//! The settings in force as a settings file.

use std::fmt::Write as _;

use crate::names::FILE_SUFFIX;
use crate::value::RawValue;
use crate::{EffectiveSetting, LoadedConfig};

impl LoadedConfig {
    /// Every setting as TOML; with `origin`, each line has the origin of its value. The text loads as the
    /// same settings. A secret appears as the name of its file, or else as a mask that a load refuses.
    pub fn to_toml(&self, origin: bool) -> String {
        let mut text = String::new();
        let mut section = "";
        for effective in &self.effective {
            if effective.setting.section != section {
                let gap = if section.is_empty() { "" } else { "\n" };
                section = effective.setting.section;
                put(&mut text, format_args!("{gap}[{section}]\n"));
            }
            let line = line(effective);
            if origin {
                let origin = effective.origin.to_string().replace(char::is_control, " ");
                put(&mut text, format_args!("{line:<48} # {origin}\n"));
            } else {
                put(&mut text, format_args!("{line}\n"));
            }
        }
        text
    }
}

impl crate::Config {
    /// Every setting as a line of TOML, without secrets and without the passwords and queries of URLs.
    pub fn to_shareable_toml(&self) -> String {
        let line = |(setting, value): (&crate::SettingInfo, RawValue)| {
            let text = value.text();
            let is_url = setting.section == "object_store" || text.contains("://");
            let text = if is_url { crate::notation::text::redacted(&text) } else { text };
            format!("{} = {}\n", setting.name(), toml::Value::String(text))
        };
        crate::settings().zip(self.shown()).map(line).collect()
    }
}

fn put(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    text.write_fmt(arguments).expect("writing into a String cannot fail");
}

fn line(effective: &EffectiveSetting) -> String {
    let (key, quoted) = (effective.setting.key, toml::Value::String);
    match (&effective.file, &effective.value) {
        (Some(file), _) => format!("{key}{FILE_SUFFIX} = {}", quoted(file.display().to_string())),
        (None, RawValue::Text(_)) => format!("{key} = {}", quoted(effective.value())),
        (None, _) => format!("{key} = {}", effective.value()),
    }
}
