//! Environment variables named `OTTLA__SECTION__KEY`.
//!
//! Docker passes each line of an env file on as it is: with quotes, spaces, a comment, and the CR of Windows.

use std::ffi::OsString;

use super::{LayerValue, MergedLayers};
use crate::layers::Origin;
use crate::names;
use crate::notation::text::{trimmed, unquoted};
use crate::settings::section_names;
use crate::value::{RawValue, ValueForm};

/// The prefix of all variables for settings. It has two underscores because container platforms set
/// variables such as `OTTLA_SERVICE_HOST` themselves.
const PREFIX: &str = "OTTLA__";

/// The texts that templates write for a missing value.
const NULLS: [&str; 4] = ["null", "Null", "NULL", "<nil>"];

/// The variables of the command line that resemble settings. A node's container has them for its commands.
const OF_COMMANDS: [&str; 3] = ["OTTLA_TLS_CA", "OTTLA_TLS_CERT", "OTTLA_TLS_KEY"];

/// Parses the variables.
pub fn read(variables: Vec<(OsString, OsString)>, layers: &mut MergedLayers) {
    for (variable, value) in variables {
        let Some(variable) = variable.to_str().map(trimmed) else { continue };
        let Some(path) = variable.strip_prefix(PREFIX) else {
            layers.warnings.extend(near_miss(variable));
            continue;
        };
        let origin = Origin::Environment(variable.to_owned());
        let name = path.to_ascii_lowercase().replacen("__", ".", 1);
        let Some((setting, names_file)) = names::find(&name) else {
            layers.unknown(&origin, &name);
            continue;
        };
        let Some(mut text) = value.to_str() else {
            layers.invalid(&origin, &name, "the value is not UTF-8 text");
            continue;
        };
        // The value stays out of the message: the other lines may have secrets.
        if text.split_whitespace().skip(1).any(|word| word.starts_with(PREFIX))
            || trimmed(text).replace("\r\n", "").contains('\r')
        {
            let problem =
                "the value has further variables in it; give each its own line, ended by LF";
            layers.invalid(&origin, &name, problem);
            continue;
        }
        let is_free_text = matches!(setting.form, ValueForm::Text | ValueForm::Path);
        if let Some(before) = before_comment(text) {
            if is_free_text && unquoted(before) == trimmed(before) {
                layers.warnings.push(format!(
                    "{origin}: the text from # on is part of the value; put a comment on its own \
                     line, or the value in quotes"
                ));
            } else {
                text = before;
            }
        }
        let is_null =
            NULLS.contains(&trimmed(text)) || (text == "~" && setting.form != ValueForm::Path);
        let value = RawValue::Text(if is_null { "" } else { unquoted(text) }.to_owned());
        layers.add(LayerValue { setting, origin, value, names_file });
    }
}

/// The text before a `#` that follows a space, unless the whole value is in quotes.
fn before_comment(text: &str) -> Option<&str> {
    let start = text.find(" #").or_else(|| text.find("\t#"))?;
    (unquoted(text) == trimmed(text)).then(|| &text[..start])
}

/// The warning about a variable that looks like a setting and is none.
fn near_miss(variable: &str) -> Option<String> {
    if OF_COMMANDS.contains(&variable) {
        return None;
    }
    let upper = variable.to_ascii_uppercase().replace(['.', '-'], "_");
    // Kubernetes sets these for each service, such as one named `ottla-admin`.
    if upper.split('_').any(|word| matches!(word, "PORT" | "SERVICE")) {
        return None;
    }
    let meant = if let Some(name) = upper.strip_prefix("KAFKA_") {
        names::by_kafka_name(name.strip_prefix("CFG_").unwrap_or(name))?
    } else {
        let name = upper.strip_prefix("OTTLA_")?.trim_start_matches('_').to_ascii_lowercase();
        if matches!(name.as_str(), "config" | "config_file") {
            return Some(format!("environment {variable} is ignored; pass the file with --config"));
        }
        let in_section = section_names().find_map(|section| {
            let key = name.strip_prefix(section)?.strip_prefix('_')?.trim_start_matches('_');
            names::nearest(&format!("{section}.{key}"))
        });
        names::same_setting(&name).or(in_section)?
    };
    Some(format!("environment {variable} is ignored; did you mean {}?", names::variable(&meant)))
}
