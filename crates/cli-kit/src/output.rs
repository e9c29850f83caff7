//! Standard output and error. A closed pipe (`ottla … | head`) is no failure, and a server never
//! waits for a reader.

use std::collections::BTreeMap;
use std::io::{self, BufRead, ErrorKind, Write};
use std::thread;

use anyhow::Context as _;
use clap::ValueEnum;
use ottla_client::failure::Failure;
use ottla_config::LogFormat;
use ottla_model::inert_json;
use ottla_telemetry::logs;
use serde::Serialize;

use crate::deadline::DEADLINE;

pub use ottla_model::{counted, human_bytes, printable, quoted};

/// The form of a command's output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable text.
    #[value(aliases = ["text", "plain", "wide"])]
    Table,
    /// JSON, for scripts.
    Json,
}

/// Writes the result of a command, with escapes for all control characters but its line ends.
pub fn print(text: &str) -> Result<(), Failure> {
    print_bytes(printable_lines(text).as_bytes()).map(drop)
}

/// Writes bytes of the user, which need not be text. Returns `false` if nobody reads any more.
pub fn print_bytes(bytes: &[u8]) -> Result<bool, Failure> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(bytes).and_then(|()| stdout.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::new(format!("cannot write to standard output: {error}"))),
    }
}

/// Writes a text from a thread of its own, which may block for ever without a reader.
pub fn print_in_background(text: String) {
    let printing = thread::Builder::new().name("banner".to_owned()).spawn(move || {
        if let Err(failure) = print(&text) {
            tracing::warn!(%failure, "cannot print the banner");
        }
    });
    if let Err(error) = printing {
        tracing::warn!(%error, "cannot print the banner");
    }
}

/// Lets the operator type a name before something is lost for ever.
///
/// # Errors
/// With `refused`, what a refusal means, when it is not the name.
pub fn confirm(question: &str, name: &str, refused: &str) -> Result<(), Failure> {
    print_error(&printable(&format!("{question} Type {name} to confirm:")));
    let mut line = String::new();
    let read = DEADLINE.excluding(|| io::stdin().lock().read_line(&mut line));
    if read.is_err() || line.trim() != name {
        return Err(Failure::new(format!("not confirmed: {refused} (--yes skips the prompt)")));
    }
    Ok(())
}

/// Writes one line to standard error, before the process ends.
pub fn print_error(line: &str) {
    logs::write_last_line(&printable_lines(line));
}

fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// Marks the first cell of a column that is aligned at the right, as numbers are.
const AT_THE_RIGHT: char = '>';

/// A wider cell overflows its column, and does not pad every other line. A topic's name fits.
const COLUMN_CHARS_MAX: usize = 256;

/// Lines with columns as wide as their widest cell. A `>` before the first cell of a column aligns it at the right.
pub fn table<const COLUMNS: usize>(rows: &[[String; COLUMNS]]) -> String {
    let Some((heads, below)) = rows.split_first() else { return String::new() };
    let is_at_the_right = heads.each_ref().map(|head| head.starts_with(AT_THE_RIGHT));
    let heads =
        heads.each_ref().map(|head| head.strip_prefix(AT_THE_RIGHT).unwrap_or(head.as_str()));
    let below: Vec<_> =
        below.iter().map(|row| row.each_ref().map(|cell| printable(cell))).collect();
    let below = below.iter().map(|row| row.each_ref().map(String::as_str));
    let rows: Vec<[&str; COLUMNS]> = [heads].into_iter().chain(below).collect();
    let widths: [usize; COLUMNS] = std::array::from_fn(|column| {
        let widths = rows.iter().map(|row| row[column].chars().count());
        widths.filter(|width| *width <= COLUMN_CHARS_MAX).max().unwrap_or(0)
    });
    let cell = |(column, text): (usize, &&str)| {
        let width = widths[column];
        if is_at_the_right[column] { format!("{text:>width$}") } else { format!("{text:<width$}") }
    };
    let line = |row: &[&str; COLUMNS]| {
        let cells: Vec<String> = row.iter().enumerate().map(cell).collect();
        format!("{}\n", cells.join("  ").trim_end())
    };
    rows.iter().map(line).collect()
}

/// Writes a table with a line of heads.
pub fn print_rows<const COLUMNS: usize>(
    heads: [&str; COLUMNS],
    rows: impl Iterator<Item = [String; COLUMNS]>,
) -> Result<(), Failure> {
    let rows: Vec<_> = [heads.map(str::to_owned)].into_iter().chain(rows).collect();
    print(&table(&rows))
}

/// The form of all output for programs.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JsonOutput<'a, T> {
    kind: &'static str,
    api_version: &'static str,
    items: &'a [T],
}

impl<'a, T> JsonOutput<'a, T> {
    /// Items of a kind.
    pub fn new(kind: &'static str, items: &'a [T]) -> Self {
        Self { kind, api_version: "ottla/v1", items }
    }
}

/// Writes the result of a command for programs.
pub fn print_json<T: Serialize>(kind: &'static str, items: &[T]) -> Result<(), Failure> {
    print_document(&JsonOutput::new(kind, items))
}

/// The same with a summary of the items, under its own key beside them.
pub fn print_json_with<T: Serialize>(
    kind: &'static str,
    items: &[T],
    key: &str,
    summary: &impl Serialize,
) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct Summarized<'a, T, S> {
        #[serde(flatten)]
        output: JsonOutput<'a, T>,
        #[serde(flatten)]
        summary: BTreeMap<&'a str, S>,
    }
    let (output, summary) = (JsonOutput::new(kind, items), [(key, summary)].into());
    print_document(&Summarized { output, summary })
}

/// The same for a [`JsonOutput`] with further keys beside it.
pub fn print_document(output: &impl Serialize) -> Result<(), Failure> {
    print(&json_text(output)?)
}

/// The text of such a document, with escapes for all that a terminal would act on.
pub fn json_text(output: &impl Serialize) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(output).context("cannot encode the output as JSON")?;
    Ok(format!("{}\n", inert_json(&text)))
}

/// A value as JSON on one line, without the line end.
pub fn json_line(value: &impl Serialize) -> Result<String, Failure> {
    Ok(inert_json(&serde_json::to_string(value).context("cannot encode the output as JSON")?))
}

/// The cell of a value that may be missing.
pub fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// The encoding of log lines that a setting selects.
pub fn log_encoding(format: LogFormat) -> logs::LogEncoding {
    match format {
        LogFormat::Text => logs::LogEncoding::Text,
        LogFormat::Json => logs::LogEncoding::Json,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "a\n\u{1b}[2J\u{7f}\u{9b}\u{202e}\u{2028}é";

    #[test]
    fn text_of_others_has_no_active_character_and_is_escaped_once() {
        let escaped = r"a\n\u{1b}[2J\u{7f}\u{9b}\u{202e}\u{2028}é";
        assert_eq!(printable(HOSTILE), escaped);
        assert_eq!(printable(escaped), escaped);
        assert_eq!(printable_lines("a\r\nb\u{7}\n"), "a\\r\nb\\u{7}\n");
    }

    #[test]
    fn json_has_no_active_character_and_keeps_its_value() {
        let line = json_line(&HOSTILE).unwrap();
        assert!(!line.chars().any(ottla_model::acts_on_terminal), "{line}");
        assert_eq!(serde_json::from_str::<String>(&line).unwrap(), HOSTILE);
    }

    #[test]
    fn a_wide_cell_is_whole_and_pads_no_other_line() {
        let wide = "x".repeat(70_000);
        let rows = [["A", "B"], [&wide, "1"], ["cd", "2"]].map(|row| row.map(str::to_owned));
        assert_eq!(table(&rows), format!("A   B\n{wide}  1\ncd  2\n"));
    }

    #[test]
    fn columns_are_as_wide_as_their_characters() {
        let rows = [["A", "B"], ["äöü", "1"]].map(|row| row.map(str::to_owned));
        assert_eq!(table(&rows), "A    B\näöü  1\n");
    }
}
