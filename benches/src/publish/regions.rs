//! The generated parts of a Markdown page, between `<!-- bench:NAME -->` and `<!-- /bench:NAME -->`.

use anyhow::{Result, bail, ensure};

/// The page with other content in one region. Each marker must stand in the page exactly once.
pub fn replace(page: &str, name: &str, content: &str) -> Result<String> {
    let (open, close) = (format!("<!-- bench:{name} -->"), format!("<!-- /bench:{name} -->"));
    for marker in [&open, &close] {
        let count = page.matches(marker).count();
        ensure!(count == 1, "expected {marker} once, found it {count} times");
    }
    let parts = page
        .split_once(&open)
        .and_then(|(before, rest)| Some((before, rest.split_once(&close)?.1)));
    let Some((before, after)) = parts else { bail!("{close} stands before {open}") };
    // Without the empty lines, a table would join the markers.
    Ok(format!("{before}{open}\n\n{}\n\n{close}{after}", content.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_region_changes_and_a_second_time_nothing() -> Result<()> {
        let other = "<!-- bench:ab -->\nkept\n<!-- /bench:ab -->\n";
        let page = format!("{other}<!-- bench:a -->old<!-- /bench:a -->\nend\n");
        let once = replace(&page, "a", "new\n")?;
        assert_eq!(once, format!("{other}<!-- bench:a -->\n\nnew\n\n<!-- /bench:a -->\nend\n"));
        assert_eq!(replace(&once, "a", "new\n")?, once);
        Ok(())
    }

    #[test]
    fn missing_repeated_and_swapped_markers_are_errors() {
        let (open, close) = ("<!-- bench:a -->", "<!-- /bench:a -->");
        for markers in [&[][..], &[open], &[close], &[close, open], &[open, close, open, close]] {
            assert!(replace(&markers.concat(), "a", "new").is_err(), "{markers:?}");
        }
    }
}
