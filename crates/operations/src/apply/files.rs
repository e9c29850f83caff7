//! The files and directories that `ottla apply` reads.
//!
//! A directory counts with all folders below it: with `--prune`, a file that is overlooked deletes its topics.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use ottla_client::credentials::secrets::{STANDARD_INPUT, file_failure};
use ottla_client::failure::Failure;
use ottla_config::ByteSize;
use ottla_model::decode_text;

use super::manifest::Declared;
use super::resource::Resources;
use crate::limits::{APPLY_BYTES_MAX, APPLY_ENTRIES_MAX, APPLY_FILE_BYTES_MAX};

/// Reads files, directories, and standard input for `-`.
pub fn read_declared(paths: &[PathBuf], resources: Resources) -> Result<Declared, Failure> {
    let mut declared = Declared::new(resources);
    let mut refused = Vec::new();
    for path in paths {
        if path == Path::new(STANDARD_INPUT) || !path.is_dir() {
            add_file(&mut declared, path)?;
            continue;
        }
        for file in files_below(path)? {
            if let Err(failure) = add_file(&mut declared, &file) {
                refused.push((file, failure));
            }
        }
    }
    // A schema may be a JSON file beside the manifest that names it.
    let named = declared.nested().chain([&declared]).flat_map(|lists| &lists.schema_files);
    let schemas: BTreeSet<PathBuf> = named.flat_map(fs::canonicalize).collect();
    let is_schema = |file: &Path| fs::canonicalize(file).is_ok_and(|file| schemas.contains(&file));
    if let Some((_, failure)) = refused.into_iter().find(|(file, _)| !is_schema(file)) {
        return Err(failure);
    }
    declared.complete().map_err(Failure::new)?;
    Ok(declared)
}

fn add_file(declared: &mut Declared, path: &Path) -> Result<(), Failure> {
    let text = read_file(path).map_err(|error| file_failure(path, error))?;
    let directory = path.parent().unwrap_or(Path::new(""));
    declared.add_text(&text, directory).map_err(|error| file_failure(path, error))
}

/// The YAML and JSON files below a directory, in order, and each once.
fn files_below(root: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    let mut pending = vec![root.to_owned()];
    let mut visited = BTreeSet::new();
    let mut entries = 0;
    let mut bytes = 0;
    while let Some(path) = pending.pop() {
        let unreadable = |error: io::Error| file_failure(&path, format!("cannot read it: {error}"));
        let is_directory = path.is_dir();
        let is_wanted = is_directory || is_manifest(&path);
        // Links may lead to one file twice, or in a circle.
        if !is_wanted || !visited.insert(fs::canonicalize(&path).map_err(unreadable)?) {
            continue;
        }
        if is_directory {
            let listed = fs::read_dir(&path).map_err(unreadable)?.take(APPLY_ENTRIES_MAX + 1);
            let names: io::Result<BTreeSet<_>> =
                listed.map(|entry| Ok(entry?.file_name())).collect();
            let names = names.map_err(unreadable)?;
            entries += names.len();
            // A mounted ConfigMap has each file a second time in a hidden folder.
            let shown =
                names.iter().rev().filter(|name| !name.as_encoded_bytes().starts_with(b"."));
            pending.extend(shown.map(|name| path.join(name)));
        } else {
            let metadata = fs::metadata(&path).map_err(unreadable)?;
            if !metadata.is_file() {
                return Err(file_failure(&path, "it is no regular file; name it with its own -f"));
            }
            bytes += metadata.len().min(APPLY_BYTES_MAX + 1);
            files.push(path);
        }
        if entries > APPLY_ENTRIES_MAX || bytes > APPLY_BYTES_MAX {
            let reason = format!(
                "the directory has more than {APPLY_ENTRIES_MAX} entries or {} of YAML and JSON; \
                 name a smaller one",
                ByteSize(APPLY_BYTES_MAX)
            );
            return Err(file_failure(root, reason));
        }
    }
    match files.is_empty() {
        true => Err(file_failure(root, "the directory has no .yaml, .yml or .json file")),
        false => Ok(files),
    }
}

fn is_manifest(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    ["yaml", "yml", "json"].iter().any(|known| extension == *known)
        && path.file_stem().is_some_and(|stem| stem != "kustomization")
}

fn read_file(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = match path == Path::new(STANDARD_INPUT) {
        true => io::stdin().take(APPLY_FILE_BYTES_MAX + 1).read_to_end(&mut bytes),
        false => File::open(path)
            .and_then(|file| file.take(APPLY_FILE_BYTES_MAX + 1).read_to_end(&mut bytes)),
    };
    if read.map_err(|error| format!("cannot read the file: {error}"))? as u64 > APPLY_FILE_BYTES_MAX
    {
        return Err(format!(
            "the file is larger than {}; split it",
            ByteSize(APPLY_FILE_BYTES_MAX)
        ));
    }
    decode_text(&bytes).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_counts_with_its_folders_and_without_its_other_files() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let read = || {
            read_declared(&[root.path().to_owned()], Resources::default())
                .map_err(|error| error.to_string())
        };
        assert!(read().err().unwrap().contains("has no .yaml"));
        write("a.json", r#"{"type": "string"}"#);
        write("b.yaml", "topics: [{name: b}]\nschemas: [{subject: s, schemaFile: a.json}]");
        write("team/c.YML", "topics: [{name: c}]");
        write("..data/d.yaml", "topics: [{name: d}]");
        write("kustomization.yaml", "resources: [b.yaml]");
        write("later.yaml", "# No topics yet.");
        write("anchors.yaml", "x-a: &a {partitions: 1}");
        write("README.md", "# Topics");
        std::os::unix::fs::symlink("..", root.path().join("team/up")).unwrap();
        std::os::unix::fs::symlink("..data/d.yaml", root.path().join("d.yaml")).unwrap();
        assert!(read().unwrap().topics.unwrap().keys().eq(["b", "c", "d"]));
        write("team/e.yaml", "topic: [{name: e}]");
        assert!(read().err().unwrap().contains("team/e.yaml: unknown field `topic`"));
    }
}
