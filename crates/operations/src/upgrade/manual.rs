//! The facts about feature levels and releases, read from the page about upgrades.
//!
//! The page is their only description, so the plan and the manual cannot disagree.

use std::ops::RangeInclusive;

use ottla_format::feature_level::NEWEST;
use ottla_model::SOFTWARE_VERSION;
use serde::Serialize;

const PAGE: &str = include_str!("../../../../docs/operations/upgrades.md");

/// The headings of the tables that have a level, or a range of levels, in their first column.
pub(super) const ADDITIONS: &str = "Feature levels";
pub(super) const ONE_WAY_CHANGES: &str = "Changes that cannot be undone";

/// All releases with the newest level that each supports. The last one is this program.
pub(super) const RELEASES: [(&str, u16); 5] =
    [("0.1.0", 1), ("0.2.0", 7), ("0.3.0", 14), ("0.4.0", 15), (SOFTWARE_VERSION, NEWEST.0)];

/// A statement about a feature level.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct LevelFact {
    /// The level, or a range such as `1–4`.
    pub level: String,
    /// The statement.
    pub text: String,
}

/// The position of a version in [`RELEASES`], whatever its patch number. `None`: this program does not know it.
pub(super) fn release_number(version: &str) -> Option<usize> {
    let wanted = version.split('.').take(2);
    RELEASES.iter().position(|(release, _)| release.split('.').take(2).eq(wanted.clone()))
}

/// The statements of a table about any of these levels.
pub(super) fn level_facts(heading: &str, levels: &RangeInclusive<u16>) -> Vec<LevelFact> {
    let is_wanted = |cell: &str| {
        let (first, last) = cell.split_once('–').unwrap_or((cell, cell));
        let (Ok(first), Ok(last)) = (first.parse::<u16>(), last.parse::<u16>()) else {
            return false;
        };
        (first..=last).any(|level| levels.contains(&level))
    };
    let wanted = table_rows(heading).into_iter().filter(|(level, _)| is_wanted(level));
    wanted.map(|(level, text)| LevelFact { level, text }).collect()
}

/// The changes since a release, each with its action.
pub(super) fn checklist_rows(release: &str) -> Vec<(String, String)> {
    table_rows(&format!("From {release}"))
}

/// The first two cells of each row in the first table of a section, without link targets.
fn table_rows(heading: &str) -> Vec<(String, String)> {
    let title = format!("## {heading}");
    let after_title = PAGE.lines().skip_while(|line| *line != title).skip(1);
    let section = after_title.take_while(|line| !line.starts_with('#'));
    let table = section.skip_while(|line| !line.starts_with('|'));
    let rows = table.take_while(|line| line.starts_with('|')).skip(2);
    let first_cells = |row: &str| {
        let mut cells = row.split('|').skip(1).map(|cell| without_links(cell.trim()));
        Some((cells.next()?, cells.next()?))
    };
    rows.filter_map(first_cells).collect()
}

fn without_links(mut markdown: &str) -> String {
    let mut text = String::new();
    while let Some((before, target)) = markdown.split_once("](")
        && let Some((plain, label)) = before.rsplit_once('[')
        && let Some((_, rest)) = target.split_once(')')
    {
        text.extend([plain, label]);
        markdown = rest;
    }
    text + markdown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_level_has_one_description() {
        for level in 1..=NEWEST.0 {
            let facts = level_facts(ADDITIONS, &(level..=level));
            assert_eq!(facts.len(), 1, "docs/operations/upgrades.md needs a row for level {level}");
            assert!(!facts[0].text.is_empty() && !facts[0].text.contains("]("), "{facts:?}");
        }
        assert_eq!(level_facts(ADDITIONS, &(NEWEST.0 + 1..=u16::MAX)), []);
    }

    #[test]
    fn every_row_of_one_way_changes_names_a_level() {
        let facts = level_facts(ONE_WAY_CHANGES, &(1..=NEWEST.0));
        assert_eq!(facts.len(), table_rows(ONE_WAY_CHANGES).len());
        assert!(facts.iter().any(|fact| fact.level == "13"), "{facts:?}");
    }

    #[test]
    fn the_page_and_the_program_know_the_same_releases() {
        let supported =
            RELEASES[1..].iter().map(|(release, level)| format!("{release} up to {level}"));
        let sentence = supported.collect::<Vec<_>>().join("; ");
        assert!(PAGE.contains(&sentence), "docs/operations/upgrades.md lacks '{sentence}'");
        for (release, _) in &RELEASES[..RELEASES.len() - 1] {
            assert!(PAGE.contains(&format!("\n## From {release}\n")), "{release}");
        }
        assert_eq!(["0.3.7", "0.30.0", ""].map(release_number), [Some(2), None, None]);
    }

    #[test]
    fn a_link_leaves_its_label() {
        assert_eq!(without_links("a [b](c.md#d), [`e`](f) (g)"), "a b, `e` (g)");
    }
}
