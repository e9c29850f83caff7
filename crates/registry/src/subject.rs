//! The names of subjects and contexts: `name`, or `:.context:name`.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::error::{RegistryErrorKind, RegistryResult};
use crate::limits::{CONTEXT_BYTES_MAX, SUBJECT_BYTES_MAX};

/// The context whose config and mode are the defaults of all others. It has no subjects.
const GLOBAL_CONTEXT: &str = "__GLOBAL";

/// A subject in its context. Without a name it stands for the context, which has a config and a mode too.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SubjectName {
    /// Without its leading dot; empty for the default context.
    context: String,
    name: String,
}

impl SubjectName {
    /// Reads a subject as clients spell it.
    pub fn parse(text: &str) -> RegistryResult<Self> {
        Self::default().parse_relative(text)
    }

    /// Reads the name of a context, with or without its dot and its colons.
    pub fn of_context(text: &str) -> RegistryResult<Self> {
        let context = text.trim_matches(':');
        Self::checked(context.strip_prefix('.').unwrap_or(context), "")
    }

    /// Reads a subject that is in the context of this one, unless it names its own.
    pub fn parse_relative(&self, text: &str) -> RegistryResult<Self> {
        match text.strip_prefix(":.") {
            Some(qualified) => {
                let (context, name) = qualified.split_once(':').unwrap_or((qualified, ""));
                Self::checked(context, name)
            }
            None => Self::checked(&self.context, text),
        }
    }

    fn checked(context: &str, name: &str) -> RegistryResult<Self> {
        let is_of_context =
            |character: char| character.is_alphanumeric() || "._-".contains(character);
        let flaw = if context.len() > CONTEXT_BYTES_MAX || !context.chars().all(is_of_context) {
            format!(
                "a context has at most {CONTEXT_BYTES_MAX} letters, digits, dots, hyphens and underscores"
            )
        } else if name.len() > SUBJECT_BYTES_MAX || name.chars().any(char::is_control) {
            format!("a subject has at most {SUBJECT_BYTES_MAX} bytes, and no control character")
        } else {
            return Ok(Self::stored(context, name));
        };
        Err(RegistryErrorKind::InvalidSubject.saying(format!("Invalid subject: {flaw}")))
    }

    /// A name that was checked before it was stored.
    pub(crate) fn stored(context: &str, name: &str) -> Self {
        Self { context: context.to_owned(), name: name.to_owned() }
    }

    pub(crate) fn global() -> Self {
        Self::stored(GLOBAL_CONTEXT, "")
    }

    /// The context without its dot; empty for the default one.
    pub fn context(&self) -> &str {
        &self.context
    }

    /// The name in the context.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether it names a context and no subject.
    pub fn is_context(&self) -> bool {
        self.name.is_empty()
    }

    /// Whether it is `<topic>-key` or `<topic>-value` of any topic.
    pub(crate) fn is_of_a_topic(&self) -> bool {
        matches!(self.name.rsplit_once('-'), Some((_, "key" | "value")))
    }

    /// The topic of a subject `<topic>-key` or `<topic>-value` in the default context.
    pub(crate) fn topic(&self) -> Option<&str> {
        let name = self.context.is_empty().then_some(self.name())?;
        let topic = name.strip_suffix("-value").or_else(|| name.strip_suffix("-key"))?;
        (!topic.is_empty() && !topic.starts_with('@')).then_some(topic)
    }

    /// The same subject of another name of its [topic](Self::topic).
    pub(crate) fn with_topic(&self, topic: &str) -> Self {
        let own = self.topic().expect("it is the subject of a topic");
        Self::stored("", &[topic, &self.name[own.len()..]].concat())
    }

    /// The record name in a subject `<topic>-<record name>` of the default context.
    pub(crate) fn record_name_in(&self, topic: &str) -> Option<&str> {
        let name = self.name.strip_prefix(topic)?.strip_prefix('-')?;
        // "orders-eu-value" belongs to the topic "orders-eu", whatever the title of its schema.
        (self.context.is_empty() && !self.is_of_a_topic()).then_some(name)
    }

    /// The context of this subject.
    pub(crate) fn parent(&self) -> Self {
        Self::stored(&self.context, "")
    }

    /// Refuses a name under which nothing can be registered.
    pub(crate) fn check_registrable(&self) -> RegistryResult<()> {
        let is_reserved = matches!(self.name(), "" | "*" | GLOBAL_CONTEXT | "__EMPTY")
            || self.name.starts_with(":*:")
            || self.name.starts_with(":.")
            || self.context == GLOBAL_CONTEXT;
        if is_reserved {
            let text = format!("Invalid subject: '{self}' is reserved; choose another name");
            return Err(RegistryErrorKind::InvalidSubject.saying(text));
        }
        Ok(())
    }
}

impl fmt::Display for SubjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.context() {
            "" => f.write_str(&self.name),
            context => write!(f, ":.{context}:{}", self.name),
        }
    }
}

impl Serialize for SubjectName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The subjects whose names begin with a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubjectPrefix {
    /// In one context.
    InContext(SubjectName),
    /// In all contexts: `:*:text`.
    Anywhere(String),
}

impl SubjectPrefix {
    /// All subjects.
    pub const ALL: Self = Self::Anywhere(String::new());

    /// Reads a prefix that is in the context of `base`, unless it names its own.
    pub fn parse(base: &SubjectName, text: &str) -> RegistryResult<Self> {
        match text.strip_prefix(":*:") {
            Some(name) if base.context().is_empty() => Ok(Self::Anywhere(name.to_owned())),
            Some(name) => base.parse_relative(name).map(Self::InContext),
            None => base.parse_relative(text).map(Self::InContext),
        }
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Self::InContext(prefix) => prefix.name(),
            Self::Anywhere(name) => name,
        }
    }
}
