//! The names of the source's subjects here.
//!
//! They stay, unless the link has a prefix. Two active sites assign the same ids to different schemas, so such a link
//! copies into the context that has its name. The subjects `TOPIC-key` and `TOPIC-value` get the prefix of their topics. A
//! deserializer that sends its subject with an id then finds the schema in that context.
//!
//! A link with a prefix takes only the source's default context, so no schema returns to its site.

use ottla_client::registry::context_prefix;
use ottla_registry::{RegistryResult, SubjectName};

#[derive(Clone, Copy)]
pub struct SubjectNames<'a> {
    pub link: &'a str,
    pub prefix: &'a str,
}

impl SubjectNames<'_> {
    pub fn follows(self, subject: &str) -> bool {
        self.prefix.is_empty() || context_prefix(subject).is_empty()
    }

    /// The name of a subject or a context. The empty one is the default context.
    pub fn here(self, scope: &str) -> RegistryResult<SubjectName> {
        match self.prefix.is_empty() {
            true => SubjectName::parse(scope),
            false => SubjectName::of_context(&format!(".{}", self.link))?
                .parse_relative(&self.renamed(scope)),
        }
    }

    /// The subject as a reference or an alias names it here.
    pub fn renamed(self, subject: &str) -> String {
        if self.prefix.is_empty() || !self.follows(subject) {
            return subject.to_owned();
        }
        let name = subject.strip_prefix(":.:").unwrap_or(subject);
        let is_of_topic = name.ends_with("-key") || name.ends_with("-value");
        format!("{}{name}", if is_of_topic { self.prefix } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_moves_subjects_into_the_context_of_the_link() {
        let here =
            |prefix, scope| SubjectNames { link: "a", prefix }.here(scope).unwrap().to_string();
        for scope in ["", "orders-value", ":.test:", ":.test:Address"] {
            assert_eq!(here("", scope), scope);
        }
        assert_eq!(here("east.", "orders-value"), ":.a:east.orders-value");
        assert_eq!(here("east.", "Address"), ":.a:Address");
        assert_eq!(here("east.", ""), ":.a:");
        assert!(!SubjectNames { link: "a", prefix: "east." }.follows(":.b:west.orders-value"));
    }
}
