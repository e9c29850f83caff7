//! The parts of the schema registry's documents that the state machine reads, to write events about them.
//!
//! The registry encodes these documents (`docs/formats/registry.md`). Every controller must derive the same event from a
//! command, whatever its release. So this module searches the JSON for fixed text, and that search never changes. The
//! registry's tests check it against the encoder.

/// The beginning of a namespace's keys, behind the namespace's prefix. Each further part ends with a zero byte.
pub const REGISTRY_KEY_PREFIX: &str = "sr\0\0";

/// The first part of the key of a version.
pub const VERSION_KIND: &str = "v";
/// The first part of the key of a subject's config.
pub const CONFIG_KIND: &str = "k";
/// The first part of the key of a subject's mode.
pub const MODE_KIND: &str = "m";

/// A document about one subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubjectDocument<'a> {
    /// The subject's context; empty for the default one.
    pub context: &'a str,
    /// The subject's name within its context.
    pub name: &'a str,
    /// The content of the document.
    pub kind: SubjectDocumentKind<'a>,
}

/// The content of a [`SubjectDocument`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectDocumentKind<'a> {
    /// The version with these digits.
    Version(&'a str),
    /// The subject's config.
    Config,
    /// The subject's mode.
    Mode,
}

impl<'a> SubjectDocument<'a> {
    /// Reads a key without its namespace's prefix. `None`: it belongs to another kind of document.
    pub fn of_key(key: &'a str) -> Option<Self> {
        let parts: Vec<&str> =
            key.strip_prefix(REGISTRY_KEY_PREFIX)?.split_terminator('\0').collect();
        let [kind, context, name, ref rest @ ..] = parts[..] else { return None };
        let kind = match (kind, rest) {
            (VERSION_KIND, [version]) => SubjectDocumentKind::Version(version),
            (CONFIG_KIND, []) => SubjectDocumentKind::Config,
            (MODE_KIND, []) => SubjectDocumentKind::Mode,
            _ => return None,
        };
        Some(Self { context, name, kind })
    }
}

/// The digits of the schema's id in the value of a version.
pub fn schema_id_in(json: &str) -> Option<&str> {
    word_after(json, r#""id":"#)
}

/// Whether the value of a version says that it is deleted softly.
pub fn is_deleted_in(json: &str) -> bool {
    word_after(json, r#""deleted":"#) == Some("true")
}

/// The compatibility level in the value of a config.
pub fn compatibility_in(json: &str) -> Option<&str> {
    word_after(json, r#""compatibilityLevel":""#)
}

/// The name in the value of a mode.
pub fn mode_in(json: &str) -> Option<&str> {
    word_after(json, "\"")
}

/// The letters, digits and underscores behind the first `marker`.
fn word_after<'a>(json: &'a str, marker: &str) -> Option<&'a str> {
    let (_, rest) = json.split_once(marker)?;
    rest.split(|character: char| !character.is_ascii_alphanumeric() && character != '_').next()
}
