//! The settings file: from its tree to values of settings.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::tree::SettingsTree;
use super::{LayerValue, MergedLayers, format};
use crate::error::ConfigError;
use crate::layers::Origin;
use crate::names;
use crate::notation::text::without_curly_quotes;
use crate::settings::section_names;
use crate::text_file::{read_text, typed_path};
use crate::value::{RawValue, ValueForm};

/// Reads the file at `path`.
pub fn read(path: PathBuf, layers: &mut MergedLayers) {
    match read_tree(&path, layers.home.as_deref()) {
        Ok(SettingsTree::Map(entries)) => {
            let origin = Origin::File(path);
            FileWalk { layers, origin, seen: BTreeSet::new() }.map("", entries);
        }
        Ok(_) => {}
        Err(error) => layers.errors.push(error),
    }
}

fn read_tree(path: &Path, home: Option<&Path>) -> Result<SettingsTree, ConfigError> {
    let unreadable = |reason| ConfigError::Unreadable { path: path.to_owned(), reason };
    let meant = path.to_str().map_or_else(|| Ok(path.to_owned()), |text| typed_path(text, home));
    let text = read_text(&meant.map_err(unreadable)?).map_err(|e| unreadable(e.to_string()))?;
    format::parse(path, &text)
        .map_err(|reason| ConfigError::Syntax { path: path.to_owned(), reason })
}

/// A walk over the tree. A key with dots is the same as nested maps.
struct FileWalk<'a> {
    layers: &'a mut MergedLayers,
    origin: Origin,
    /// The sections and settings so far.
    seen: BTreeSet<String>,
}

impl FileWalk<'_> {
    fn map(&mut self, prefix: &str, entries: Vec<(String, SettingsTree)>) {
        for (key, tree) in entries {
            // The places for YAML's anchors, as in Compose, and for an editor's schema.
            let is_for_others = prefix.is_empty() && (key.starts_with("x-") || key == "$schema");
            if !is_for_others {
                self.entry(format!("{prefix}{key}"), tree);
            }
        }
    }

    fn entry(&mut self, name: String, tree: SettingsTree) {
        let found = names::find(&name);
        if found.is_none() && !section_names().any(|section| section == name) {
            return self.unknown(name, &tree);
        }
        if !self.seen.insert(name.clone()) {
            return self.layers.invalid(&self.origin, &name, "duplicate key; keep one of them");
        }
        match (found, tree) {
            (Some((setting, names_file)), tree) => {
                // The text of a filter is a list, too.
                let form = if name == "log.filter" { ValueForm::List("=") } else { setting.form };
                match value(tree, form) {
                    Ok(value) => {
                        let origin = self.origin.clone();
                        self.layers.add(LayerValue { setting, origin, value, names_file });
                    }
                    Err(problem) => self.layers.invalid(&self.origin, &name, problem),
                }
            }
            (None, SettingsTree::Map(entries)) => self.map(&format!("{name}."), entries),
            (None, SettingsTree::Null) => {}
            (None, _) => {
                self.layers.invalid(&self.origin, &name, "a section of settings is expected here");
            }
        }
    }

    /// Reports the whole names below an unknown one. An unknown section is one error, unless it is the start of
    /// known names, as `num` is of `num.partitions`.
    fn unknown(&mut self, name: String, tree: &SettingsTree) {
        let mut whole = whole_names(&name, tree);
        if !name.contains('.') && whole.iter().all(|one| names::same_setting(one).is_none()) {
            whole = vec![name];
        }
        for name in whole {
            self.layers.unknown(&self.origin, &name);
        }
    }
}

fn whole_names(name: &str, tree: &SettingsTree) -> Vec<String> {
    match tree {
        SettingsTree::Map(entries) if !entries.is_empty() => entries
            .iter()
            .flat_map(|(key, tree)| whole_names(&format!("{name}.{key}"), tree))
            .collect(),
        _ => vec![name.to_owned()],
    }
}

/// The value of a setting. A list or a map becomes the text of a list.
fn value(tree: SettingsTree, form: ValueForm) -> Result<RawValue, &'static str> {
    match (tree, form) {
        (SettingsTree::Null, _) => Ok(RawValue::Text(String::new())),
        (SettingsTree::Scalar(RawValue::Text(text)), _) => {
            Ok(RawValue::Text(without_curly_quotes(&text).to_owned()))
        }
        (SettingsTree::Scalar(_), ValueForm::Text | ValueForm::Path) => Err(NUMBER_AS_TEXT),
        (SettingsTree::Scalar(value), _) => Ok(value),
        (tree, ValueForm::List(sign)) => Ok(RawValue::Text(format!("[{}]", items(tree, sign)?))),
        (SettingsTree::List(list), ValueForm::Principals) => {
            let items: Result<Vec<_>, _> = list.into_iter().map(|item| items(item, ":")).collect();
            Ok(RawValue::Text(items?.join(";")))
        }
        (SettingsTree::Map(entries), _) if entries.is_empty() => Ok(RawValue::Text(String::new())),
        _ => Err("a single value is expected here"),
    }
}

/// JSON's parser keeps no spelling: `1.10` and `1.1` are the same to it.
const NUMBER_AS_TEXT: &str = "a text is expected here; put the number in quotes";

/// The items of a list, with commas between them. `sign` joins a key and its value.
fn items(tree: SettingsTree, sign: &str) -> Result<String, &'static str> {
    let text = |tree| value(tree, ValueForm::Text).map(|value| value.text());
    let items: Result<Vec<String>, _> = match tree {
        SettingsTree::List(list) => list.into_iter().map(|item| items(item, sign)).collect(),
        SettingsTree::Map(entries) => entries
            .into_iter()
            .map(|(key, tree)| Ok(format!("{key}{sign}{}", text(tree)?)))
            .collect(),
        scalar => return text(scalar),
    };
    Ok(items?.join(","))
}
