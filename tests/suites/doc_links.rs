//! Links and paths in the Markdown pages lead somewhere.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use ottla_tests::root;

use super::walk;

fn pages() -> Result<Vec<PathBuf>> {
    let mut pages =
        ["README.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md"].map(PathBuf::from).to_vec();
    walk(&root().join("docs"), "md", &mut pages)?;
    ensure!(pages.len() > 30, "only {} pages found", pages.len());
    Ok(pages)
}

/// The lines of a page outside of its code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        !in_code && !is_fence
    })
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    let headings = prose(page).filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let text = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        text.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    headings.map(anchor).collect()
}

fn is_sound(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    if anchor.is_empty() {
        return target.exists();
    }
    std::fs::read_to_string(target).is_ok_and(|text| anchors(&text).contains(anchor))
}

#[test]
fn relative_links_name_pages_and_headings_that_exist() -> Result<()> {
    let mut broken = Vec::new();
    for path in pages()? {
        let page = root().join(&path);
        let text = std::fs::read_to_string(&page)?;
        let links = prose(&text).flat_map(|line| line.split("](").skip(1));
        for link in links.filter_map(|rest| Some(rest.split_once(')')?.0)) {
            if !link.contains("://") && !is_sound(&page, link) {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    ensure!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
    Ok(())
}

/// Decisions are records of their time, and may name code that has moved.
#[test]
fn the_manual_names_files_that_exist() -> Result<()> {
    let folders =
        ["benches/", "broker/", "control-plane/", "crates/", "deploy/", "storage/", "tests/"];
    let mut missing = Vec::new();
    for path in pages()?.iter().filter(|path| !path.starts_with("docs/adr")) {
        let text = std::fs::read_to_string(root().join(path))?;
        for name in prose(&text).flat_map(|line| line.split('`').skip(1).step_by(2)) {
            let is_path = folders.iter().any(|folder| name.starts_with(folder))
                && !name.contains([' ', '<', '*', '{']);
            if is_path && !root().join(name).exists() {
                missing.push(format!("{}: {name}", path.display()));
            }
        }
    }
    ensure!(missing.is_empty(), "no such files:\n{}", missing.join("\n"));
    Ok(())
}
