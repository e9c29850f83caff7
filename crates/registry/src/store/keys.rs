//! The keys of the registry's documents. `docs/formats/registry.md` lists them.
//!
//! A key is a list of parts, each ended by a zero byte, which no name has. Numbers have ten digits, so they sort.

use std::fmt::{Display, Write as _};
use std::sync::Arc;

use ottla_format::command::DocumentRange;
use ottla_format::registry_document::{CONFIG_KIND, MODE_KIND, VERSION_KIND};
use ottla_service::RegistryScope;
use uuid::Uuid;

use crate::subject::{SubjectName, SubjectPrefix};

const END: char = '\0';

/// The keys of one namespace. Namespaces share nothing.
#[derive(Clone, Debug)]
pub(crate) struct RegistryKeys {
    pub scope: RegistryScope,
}

/// The first parts of a key.
pub(crate) struct KeyPath(String);

impl KeyPath {
    fn text(mut self, part: impl Display) -> Self {
        write!(self.0, "{part}{END}").expect("a string grows");
        self
    }

    fn subject(self, subject: &SubjectName) -> Self {
        self.text(subject.context()).text(subject.name())
    }

    pub fn number(self, number: i32) -> Self {
        self.text(format_args!("{number:010}"))
    }

    /// Appends a schema: its context and its id.
    pub fn schema(self, context: &SubjectName, id: i32) -> Self {
        self.text(context.context()).number(id)
    }

    pub fn key(self) -> Arc<str> {
        self.0.into()
    }

    pub fn exactly(self) -> DocumentRange {
        DocumentRange::Key(self.key())
    }

    pub fn below(self) -> DocumentRange {
        DocumentRange::Prefix(self.key())
    }
}

impl RegistryKeys {
    /// Every deletion writes it, so its revision tells brokers when to clear their caches.
    pub fn deletions() -> KeyPath {
        KeyPath(RegistryScope::DELETIONS_KEY.to_owned())
    }

    fn of_kind(&self, kind: &str) -> KeyPath {
        KeyPath(self.scope.prefix()).text(kind)
    }

    pub fn contexts(&self) -> KeyPath {
        self.of_kind("c")
    }

    pub fn context(&self, subject: &SubjectName) -> KeyPath {
        self.contexts().text(subject.context())
    }

    pub fn config(&self, subject: &SubjectName) -> KeyPath {
        self.of_kind(CONFIG_KIND).subject(subject)
    }

    pub fn mode(&self, subject: &SubjectName) -> KeyPath {
        self.of_kind(MODE_KIND).subject(subject)
    }

    /// The document with the charge for a mode, whose own value has no room for it.
    pub fn charge_of_mode(&self, subject: &SubjectName) -> KeyPath {
        self.of_kind("w").subject(subject)
    }

    pub fn schema(&self, context: &SubjectName, id: i32) -> KeyPath {
        self.of_kind("s").schema(context, id)
    }

    /// Followed by a version.
    pub fn versions(&self, subject: &SubjectName) -> KeyPath {
        self.of_kind(VERSION_KIND).subject(subject)
    }

    /// The versions of at least the subjects with a prefix.
    pub fn versions_with_prefix(&self, prefix: &SubjectPrefix) -> DocumentRange {
        self.with_prefix(VERSION_KIND, prefix)
    }

    /// The configs of at least the subjects with a prefix.
    pub fn configs_with_prefix(&self, prefix: &SubjectPrefix) -> DocumentRange {
        self.with_prefix(CONFIG_KIND, prefix)
    }

    /// The modes of a context and of its subjects.
    pub fn modes_in(&self, context: &SubjectName) -> DocumentRange {
        self.of_kind(MODE_KIND).text(context.context()).below()
    }

    fn with_prefix(&self, kind: &str, prefix: &SubjectPrefix) -> DocumentRange {
        let mut path = self.of_kind(kind);
        if let SubjectPrefix::InContext(prefix) = prefix {
            path = path.text(prefix.context());
            path.0.push_str(prefix.name());
        }
        path.below()
    }

    /// The versions that have a schema.
    pub fn uses(&self, context: &SubjectName, id: i32) -> KeyPath {
        self.of_kind("u").schema(context, id)
    }

    pub fn use_of(&self, id: i32, subject: &SubjectName, version: i32) -> KeyPath {
        self.uses(subject, id).subject(subject).number(version)
    }

    /// Followed by a schema that has this GUID or this digest.
    pub fn guid(&self, guid: Uuid) -> KeyPath {
        self.of_kind("g").text(guid.simple())
    }

    /// Followed by a version of the subject, and a schema that refers to that.
    pub fn referrers(&self, subject: &SubjectName) -> KeyPath {
        self.of_kind("r").subject(subject)
    }
}

/// The last parts of a key, in their order.
pub(crate) fn last_parts<const COUNT: usize>(key: &str) -> Option<[&str; COUNT]> {
    let mut from_the_end = key.strip_suffix(END)?.rsplit(END);
    let mut parts = [""; COUNT];
    for part in parts.iter_mut().rev() {
        *part = from_the_end.next()?;
    }
    Some(parts)
}
