//! The commands that findings suggest.

use ottla_model::{NamespaceName, shell_word};

/// A command about the stored form of a name that a client has chosen: one word, and never a flag. `listing` stands in for
/// a name that no quoting keeps whole in all shells.
pub fn command(words: &str, stored_name: &str, listing: &str) -> String {
    let (namespace, name) = NamespaceName::split(stored_name);
    let within =
        if namespace.is_default() { String::new() } else { format!(" --namespace {namespace}") };
    match shell_word(name) {
        Some(word) if name.starts_with('-') => format!("ottla {words}{within} -- {word}"),
        Some(word) => format!("ottla {words} {word}{within}"),
        None => format!("ottla {listing}{within}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_names_the_namespace_with_its_flag() {
        let lag = |stored| command("group lag", stored, "group list");
        assert_eq!(lag("g"), "ottla group lag g");
        assert_eq!(lag("~ottla~blue~g"), "ottla group lag g --namespace blue");
        assert_eq!(lag("~ottla~blue~-g"), "ottla group lag --namespace blue -- -g");
    }
}
