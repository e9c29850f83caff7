//! The files that clients import but never upload.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message;
use prost_reflect::DescriptorPool;

use super::descriptor::FileDeclaration;
use super::source;
use crate::WorkBudget;

/// The files beside `google/protobuf/`. Each begins with a line `// file: <import path>`.
const DECLARATIONS: &str = include_str!("builtin.proto.txt");

static FILES: LazyLock<BTreeMap<String, FileDeclaration>> = LazyLock::new(|| {
    let mut files = BTreeMap::new();
    for file in DescriptorPool::global().files() {
        let declaration = FileDeclaration::decode(file.encode_to_vec().as_slice());
        files.insert(file.name().to_owned(), declaration.expect("the library's files are valid"));
    }
    for section in DECLARATIONS.split("// file: ").skip(1) {
        let (path, text) = section.split_once('\n').expect("a path has a line of its own");
        let text = format!("syntax = \"proto3\";{text}");
        let declaration = source::read(&text, &mut WorkBudget::for_schema());
        files.insert(path.to_owned(), declaration.expect("a test reads every built-in file"));
    }
    files
});

/// The built-in file with this import path.
pub(super) fn file(path: &str) -> Option<&'static FileDeclaration> {
    FILES.get(path)
}

/// The import paths of all built-in files.
#[cfg(test)]
pub(super) fn paths() -> impl Iterator<Item = &'static str> {
    FILES.keys().map(String::as_str)
}
