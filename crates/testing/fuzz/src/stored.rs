//! Inputs from files.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// The files of a target's corpus.
pub(crate) fn corpus(target: &str) -> io::Result<Vec<Vec<u8>>> {
    let folder = own_folder().join("corpus").join(target);
    if folder.exists() { files(&folder, "") } else { Ok(Vec::new()) }
}

/// The golden files of a format, one for each version.
pub(crate) fn golden(format: &str) -> io::Result<Vec<Vec<u8>>> {
    files(&own_folder().join("../../format/golden"), &format!("{format}_v"))
}

/// The files of Ottla 0.1.0 whose names begin with `prefix`.
pub(crate) fn golden_of_format_1(prefix: &str) -> io::Result<Vec<Vec<u8>>> {
    files(&own_folder().join("../../legacy-format/golden"), prefix)
}

fn own_folder() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The files of a folder whose names begin with `prefix`, in the order of their names.
fn files(folder: &Path, prefix: &str) -> io::Result<Vec<Vec<u8>>> {
    let paths: io::Result<Vec<PathBuf>> =
        folder.read_dir()?.map(|entry| Ok(entry?.path())).collect();
    let named = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix))
    };
    let mut paths: Vec<PathBuf> = paths?.into_iter().filter(named).collect();
    paths.sort();
    paths.iter().map(fs::read).collect()
}
