//! The step between a value as it was typed and the parser of its type. It refuses the texts that a type would accept
//! with another meaning than the intended one.

use std::path::Path;

use super::LayerValue;
use crate::notation::address::listen_address;
use crate::notation::log_filter;
use crate::notation::text::{MASK, has_placeholder, redacted, trimmed, unquoted};
use crate::text_file::{read_text, typed_path};
use crate::value::{RawValue, Secret, SettingValue, ValueForm};

/// The value that the setting's type parses.
///
/// # Errors
/// The problem, without a secret.
pub fn of(given: &LayerValue, home: Option<&Path>) -> Result<RawValue, String> {
    let setting = given.setting;
    let text = match &given.value {
        _ if given.names_file => return secret_file(&given.value.text(), home),
        RawValue::Text(text) if !text.is_empty() => text.as_str(),
        other => return Ok(other.clone()),
    };
    if setting.secret {
        return check_secret(text).map(|()| given.value.clone());
    }
    if has_placeholder(text) && !Path::new(text).exists() {
        return Err(format!("{:?} has a variable that nothing has replaced", redacted(text)));
    }
    let path = |text| typed_path(text, home).map(|path| path.display().to_string());
    let listen = |port| listen_address(text, Some(port)).map_or(text.into(), |at| at.to_string());
    let meant = match (setting.section, setting.key, setting.form) {
        ("log", "filter", _) => log_filter::normalised(text)?,
        (_, _, ValueForm::Text | ValueForm::Path) if text.contains(char::is_control) => {
            return Err(format!("{:?} has a line break or a control character", redacted(text)));
        }
        ("kafka", "listen", _) => listen(9092),
        ("rpc", "listen", _) => listen(9093),
        ("admin", "listen", _) => listen(9094),
        ("object_store", "url", _) if !text.contains("://") => path(text)?,
        (_, _, ValueForm::Path) if text.contains("://") && !Path::new(text).exists() => {
            return Err(format!("{:?} is a URL; expected a path", redacted(text)));
        }
        (_, _, ValueForm::Path) => path(text)?,
        _ => text.to_owned(),
    };
    Ok(RawValue::Text(meant))
}

/// Whether the whole text is a variable of a shell or a template. A real secret can have any of their marks in it.
fn is_placeholder(text: &str) -> bool {
    let is_name = |name: &str| {
        let is_word = |one: char| one.is_ascii_uppercase() || one == '_';
        let has_words =
            name.contains('_') && name.chars().all(|one| is_word(one) || one.is_ascii_digit());
        name.starts_with(is_word) && (has_words || name.chars().all(is_word))
    };
    let pairs = [("${", "}"), ("$(", ")"), ("{{", "}}")];
    pairs.iter().any(|(open, close)| text.starts_with(open) && text.ends_with(close))
        || text == "<no value>"
        || text.strip_prefix('$').is_some_and(is_name)
}

fn check_secret(text: &str) -> Result<(), String> {
    let problem = match text {
        MASK => "the value is the mask of `ottla config print`; set the real secret, or remove it",
        _ if is_placeholder(text) => "the value is a variable that nothing has replaced",
        _ if text.contains(char::is_control) => {
            "the secret has several lines or a control character"
        }
        _ => return Ok(()),
    };
    Err(problem.to_owned())
}

/// Reads the file of a secret again, after a rotation.
///
/// # Errors
/// The problem, without the secret.
pub fn read_secret(path: &Path) -> Result<Secret, String> {
    let raw = secret_file(&path.to_string_lossy(), None)?;
    Ok(Secret::parse(&raw).expect("the text of a file is a secret"))
}

fn secret_file(name: &str, home: Option<&Path>) -> Result<RawValue, String> {
    let path = typed_path(name, home)?;
    let text = read_text(&path).map_err(|error| match may_be_secret(&path) {
        true => format!("cannot read the secret file: {error}; the value must be a file's name"),
        false => format!("cannot read the secret file {path:?}: {error}"),
    })?;
    let secret = trimmed(&text);
    if secret.is_empty() {
        return Err(format!("the secret file {path:?} is empty"));
    }
    if unquoted(secret) != secret {
        return Err(format!("the secret file {path:?} has quotes around the secret; remove them"));
    }
    check_secret(secret).map_err(|problem| format!("{path:?}: {problem}"))?;
    Ok(RawValue::SecretFile(secret.to_owned(), path))
}

/// Whether the secret itself may stand in place of its file's name: no directory of the path exists. Keys have slashes.
fn may_be_secret(path: &Path) -> bool {
    !path.ancestors().any(|above| above.parent().is_some() && above.exists())
}
