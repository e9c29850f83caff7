//! The format of a settings file, and the causes of its syntax errors.

use std::path::Path;

use super::tree::SettingsTree;

const PROPERTIES: &str = "Ottla does not read Kafka's properties files: write TOML, YAML or JSON; \
                          docs/reference/broker-configs.md has the setting for each of Kafka's configs";

const VARIABLES: &str = "this is a file of environment variables: load it into the environment, \
                         as docker run --env-file does, or write TOML, YAML or JSON";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SettingsFormat {
    Toml,
    Yaml,
    Json,
}

impl SettingsFormat {
    fn of_extension(extension: &str) -> Option<Self> {
        match extension {
            "toml" => Some(Self::Toml),
            "yaml" | "yml" => Some(Self::Yaml),
            "json" => Some(Self::Json),
            _ => None,
        }
    }

    /// The format of a file with this first line, comments aside.
    fn of_line(line: &str) -> Self {
        match line.chars().find(|one| "{[=:".contains(*one)) {
            Some('{') => Self::Json,
            Some('[' | '=') => Self::Toml,
            _ => Self::Yaml,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Toml => "TOML",
            Self::Yaml => "YAML",
            Self::Json => "JSON",
        }
    }
}

/// Parses a file by its extension, or by its content if the extension names no format.
///
/// # Errors
/// The cause and its line, without any value of the file.
pub fn parse(path: &Path, text: &str) -> Result<SettingsTree, String> {
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let text = with_plain_spaces(text);
    let mut lines = text.lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
    let (named, found) =
        (SettingsFormat::of_extension(&extension), first.map(SettingsFormat::of_line));
    if extension == "properties" {
        return Err(PROPERTIES.to_owned());
    }
    let (Some(first), Some(found)) = (first, found) else { return Ok(SettingsTree::Null) };
    if first.trim_start_matches("export ").starts_with("OTTLA_") && found == SettingsFormat::Toml {
        return Err(VARIABLES.to_owned());
    }
    if first.starts_with("```") {
        return Err(
            "the file begins with a code fence of Markdown; remove the ``` lines".to_owned()
        );
    }
    let format = named.unwrap_or(found);
    let tree = match format {
        SettingsFormat::Toml => parse_toml(&text),
        SettingsFormat::Yaml => parse_yaml(&text),
        SettingsFormat::Json => parse_json(&text),
    };
    let tree = tree.and_then(|tree| match tree {
        SettingsTree::Map(_) | SettingsTree::Null => Ok(tree),
        _ => Err("the top level must be a map of sections".to_owned()),
    });
    tree.map_err(|reason| match named {
        None => format!(
            "{reason} (read as {}; a name that ends in .toml, .yaml or .json selects the format)",
            found.name()
        ),
        Some(named) if named != found && !first.starts_with("//") => {
            format!(
                "{reason} (the name says {}, the content looks like {})",
                named.name(),
                found.name()
            )
        }
        Some(_) => reason,
    })
}

/// Text that is copied from a web page has no-break spaces, which no format takes for spaces. Values keep theirs.
fn with_plain_spaces(text: &str) -> String {
    let plain = |line: &str| {
        let value = line.split_once([':', '=']).map_or(line, |(_, value)| value).trim_start();
        line[..line.len() - value.len()].replace('\u{a0}', " ") + value
    };
    text.split_inclusive('\n').map(plain).collect()
}

fn parse_toml(text: &str) -> Result<SettingsTree, String> {
    SettingsTree::from_toml(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        format!("line {line}: {}{}", error.message().replace('\n', ", "), toml_advice(text, line))
    })
}

fn toml_advice(text: &str, line: usize) -> &'static str {
    let value = line_of(text, line).split_once('=').map(|(_, value)| value.trim());
    match value {
        Some("" | "null") => "; TOML has no null: write \"\" for a setting that is not set",
        Some(value) if value.starts_with(['"', '\'', '[', '{']) => "",
        Some(value) if SettingsTree::from_toml(&format!("key = {value}")).is_err() => {
            "; put the value in double quotes"
        }
        _ => "",
    }
}

fn parse_yaml(text: &str) -> Result<SettingsTree, String> {
    crate::check_yaml_bounds(text)?;
    let mut documents = SettingsTree::from_yaml(text).map_err(|error| {
        let line = line_of(text, error.location().map_or(0, |at| at.line()));
        let value = line.split_once(": ").map_or("", |(_, value)| value.trim_start());
        let advice = match line {
            _ if line.trim_start_matches(' ').starts_with('\t') => "; indent with spaces, not tabs",
            _ if line.contains("{{") => "; the file is a template that nothing has rendered",
            _ if value.starts_with(['[', '*', '@', '%', '`']) || value.ends_with(':') => {
                "; put the value in quotes"
            }
            _ => "",
        };
        format!("{error}{advice}")
    })?;
    match documents.len() {
        0 | 1 => Ok(documents.pop().unwrap_or(SettingsTree::Null)),
        count => Err(format!("the file has {count} YAML documents; remove the --- between them")),
    }
}

fn parse_json(text: &str) -> Result<SettingsTree, String> {
    SettingsTree::from_json(text).map_err(|error| {
        let rest = line_of(text, error.line()).get(error.column().saturating_sub(1)..);
        let advice = match rest.and_then(|rest| rest.chars().next()) {
            Some('/' | '#') => "; JSON has no comments",
            Some('\'' | '“') => "; JSON needs plain double quotes",
            _ => "",
        };
        format!("{error}{advice}")
    })
}

/// The line with this number, from 1. Empty if there is none.
fn line_of(text: &str, number: usize) -> &str {
    number.checked_sub(1).and_then(|index| text.lines().nth(index)).unwrap_or_default()
}
