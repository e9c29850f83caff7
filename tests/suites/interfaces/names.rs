//! The names on the generated pages of `docs/reference/`. Another test fails when those pages are stale.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use ottla_tests::ottla::binary;
use ottla_tests::process;
use ottla_tests::wait::SOON;
use tokio::process::Command;

use super::listing::Listing;
use super::read;

/// A row of a table.
struct Row<'a> {
    /// The last heading above the table.
    heading: &'a str,
    /// The cells by the heads of their columns, without backticks.
    cells: BTreeMap<&'a str, String>,
}

impl Row<'_> {
    fn cell(&self, column: &str) -> Option<&str> {
        self.cells.get(column).map(String::as_str)
    }
}

/// The rows of all tables of a page.
fn rows(page: &str) -> Vec<Row<'_>> {
    let mut rows = Vec::new();
    let mut heading = "";
    let mut heads: Vec<&str> = Vec::new();
    for line in page.lines() {
        heading = heading_of(line).unwrap_or(heading);
        let Some(inner) = line.strip_prefix('|').and_then(|rest| rest.strip_suffix(" |")) else {
            heads.clear();
            continue;
        };
        // A bar within a cell follows a backslash.
        let cells = inner.split(" |").map(str::trim);
        if heads.is_empty() {
            heads = cells.collect();
        } else if !inner.starts_with(" ---") {
            let cells = cells.map(|cell| cell.replace('`', ""));
            rows.push(Row { heading, cells: heads.iter().copied().zip(cells).collect() });
        }
    }
    rows
}

fn heading_of(line: &str) -> Option<&str> {
    line.starts_with('#').then(|| line.trim_start_matches(['#', ' ']))
}

/// The entries of a note such as `[values: table, json]` in the description of an argument.
fn noted<'a>(description: &'a str, note: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let rest = description.split_once(&format!("[{note}: ")).map(|(_, rest)| rest);
    let entries = rest.and_then(|rest| rest.split(']').next());
    entries.into_iter().flat_map(|entries| entries.split(", "))
}

/// The commands, their arguments with values and variables, the other spellings, and the exit codes.
fn commands(page: &str) -> Listing {
    let mut listing = Listing::default();
    for command in page.lines().filter_map(heading_of).filter(|name| name.starts_with("ottla ")) {
        listing.add_group(command);
    }
    let mut positions: BTreeMap<&str, usize> = BTreeMap::new();
    for row in rows(page) {
        if let Some(code) = row.cell("Code") {
            listing.add("exit codes", code, [""]);
        }
        if let (Some(name), Some(others)) = (row.cell("Name"), row.cell("Also accepted")) {
            listing.add("other spellings", name, others.split(", "));
        }
        let (Some(argument), Some(text)) = (row.cell("Argument"), row.cell("Description")) else {
            continue;
        };
        // The shared flags may move between the sections of the page.
        let group = if row.heading.starts_with("ottla ") { row.heading } else { "shared flags" };
        let words = argument.split([' ', ',', '[']);
        let mut flags: Vec<&str> = words.filter(|word| word.starts_with('-')).collect();
        let name = flags.pop().map(str::to_owned).unwrap_or_else(|| {
            let position = positions.entry(row.heading).or_default();
            *position += 1;
            format!("argument {position}")
        });
        listing.add(group, &name, flags);
        listing.add(group, &name, noted(text, "values"));
        listing.add(group, &name, noted(text, "env").map(|variable| format!("${variable}")));
    }
    listing
}

/// The words that bash completes after each command. The page does not say which shared flags a command has.
fn completed_flags(script: &str) -> Listing {
    let mut listing = Listing::default();
    // The spellings of each command, by its id in the script.
    let mut commands = BTreeMap::from([("ottla", vec!["ottla".to_owned()])]);
    let lines: Vec<&str> = script.lines().map(str::trim).collect();
    for pair in lines.windows(2) {
        let Some(case) = pair[0].strip_suffix(')') else { continue };
        let assigned = |variable: &str| pair[1].strip_prefix(variable)?.strip_suffix('"');
        // The script names a command after its parent, and lists the flags after all names.
        if let (Some((parent, word)), Some(id)) = (case.split_once(','), assigned("cmd=\""))
            && let Some(parents) = commands.get(parent).filter(|_| word != "help")
        {
            let spellings: Vec<_> =
                parents.iter().map(|parent| format!("{parent} {word}")).collect();
            commands.entry(id).or_default().extend(spellings);
        }
        if let (Some(spellings), Some(words)) = (commands.get(case), assigned("opts=\"")) {
            let is_flag = |word: &&str| word.starts_with('-') && !["-h", "--help"].contains(word);
            // `ottla docs` is hidden: it serves the work on Ottla itself.
            for command in spellings.iter().filter(|command| *command != "ottla docs") {
                listing.add("flags", command, words.split(' ').filter(is_flag));
            }
        }
    }
    listing
}

/// The settings with their types and flags.
fn settings(page: &str) -> Listing {
    let mut listing = Listing::default();
    for row in rows(page) {
        if let Some(key) = row.cell("Key") {
            listing.add(row.heading, key, [row.cell("Type"), row.cell("Flag")].iter().flatten());
        }
    }
    listing
}

/// The names of topic configs, or of broker configs.
fn configs(page: &str) -> Listing {
    let mut listing = Listing::default();
    for row in rows(page) {
        if let Some(name) = row.cell("Config") {
            // A config may gain an effect, but not lose it.
            listing.add("configs", name, row.cell("Effect").filter(|effect| *effect == "honoured"));
        }
    }
    listing
}

/// The metrics with their types and labels.
fn metrics(page: &str) -> Listing {
    let mut listing = Listing::default();
    for row in rows(page) {
        let (Some(name), Some(labels)) = (row.cell("Name"), row.cell("Labels")) else { continue };
        let route =
            if row.heading == "Topics and groups" { "/metrics/cluster" } else { "/metrics" };
        let labels = labels.split(", ").filter(|label| !label.is_empty());
        listing.add(route, name, row.cell("Type"));
        listing.add(route, name, labels.map(|label| format!("{{{label}}}")));
    }
    listing
}

/// The APIs that Ottla serves, with each of their versions.
fn kafka_apis(page: &str) -> Result<Listing> {
    let mut listing = Listing::default();
    for row in rows(page) {
        let cell = |column: &'static str| row.cell(column).context(column);
        let range = cell("Ottla")?.split(' ').next().and_then(|range| range.split_once('–'));
        let Some((first, last)) = range.filter(|(first, _)| !first.is_empty()) else { continue };
        let name = format!("{} ({})", cell("API")?, cell("Key")?);
        listing.add("versions", &name, first.parse::<u16>()?..=last.parse()?);
    }
    Ok(listing)
}

fn page(name: &str) -> Result<String> {
    read(&format!("docs/reference/{name}.md"))
}

#[test]
fn commands_keep_their_names_arguments_and_variables() -> Result<()> {
    commands(&page("cli")?).check("commands.txt")
}

#[tokio::test]
async fn each_command_keeps_its_flags() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut command = Command::new(binary()?);
    command.args(["completions", "bash"]);
    completed_flags(&process::run(command, SOON).await?).check("flags.txt")
}

#[test]
fn settings_keep_their_names_types_and_flags() -> Result<()> {
    settings(&page("config")?).check("settings.txt")
}

#[test]
fn topic_and_broker_configs_keep_their_names_and_effects() -> Result<()> {
    configs(&page("topic-configs")?).check("topic-configs.txt")?;
    configs(&page("broker-configs")?).check("broker-configs.txt")
}

#[test]
fn metrics_keep_their_names_types_and_labels() -> Result<()> {
    metrics(&page("metrics")?).check("metrics.txt")
}

#[test]
fn kafka_apis_keep_their_versions() -> Result<()> {
    kafka_apis(&page("kafka-api")?)?.check("kafka-apis.txt")
}

/// The findings after `old` is replaced by `new` in a text.
fn planted(list: impl Fn(&str) -> Listing, text: &str, [old, new]: [&str; 2]) -> Vec<String> {
    list(text).missing_in(&list(&text.replace(old, new)))
}

#[test]
fn a_removal_from_the_page_of_commands_is_named() -> Result<()> {
    let page = page("cli")?;
    for (change, finding) in [
        (["### ottla topic trim\n", "### ottla topic cut\n"], "ottla topic trim is missing"),
        (["`--prune`", "`--purge`"], "ottla apply: --prune is missing"),
        (["`-b, --bootstrap ", "`--bootstrap "], "shared flags: --bootstrap has lost -b"),
        ([" [env: `OTTLA_ADMIN`]", ""], "shared flags: --admin has lost $OTTLA_ADMIN"),
        (["bash, elvish", "bash"], "ottla completions: argument 1 has lost elvish"),
        ([", `ns`", ""], "other spellings: namespace has lost ns"),
        (["| 6 |", "| 60 |"], "exit codes: 6 is missing"),
    ] {
        let found = planted(commands, &page, change);
        assert!(found.iter().any(|line| line == finding), "{finding}: {found:?}");
    }
    Ok(())
}

#[test]
fn a_flag_that_one_command_has_lost_is_named() {
    let script = "ottla,fsck)\n cmd=\"ottla__fsck\"\n ottla__fsck)\n opts=\"-h --deep --admin\"";
    let found = planted(completed_flags, script, [" --admin", ""]);
    assert_eq!(found, ["flags: ottla fsck has lost --admin"]);
}

#[test]
fn a_removed_setting_config_label_or_version_is_named() -> Result<()> {
    let found = planted(settings, &page("config")?, ["| `data_dir` |", "| `directory` |"]);
    assert_eq!(found, ["[node]: data_dir is missing"]);
    let found = planted(configs, &page("topic-configs")?, ["| `retention.ms` |", "| `age` |"]);
    assert_eq!(found, ["configs: retention.ms is missing"]);
    let found = planted(metrics, &page("metrics")?, ["`version`, `commit`", "`version`"]);
    assert_eq!(found, ["/metrics: ottla_build_info has lost {commit}"]);
    let apis = |page: &str| kafka_apis(page).unwrap_or_default();
    let found = planted(apis, &page("kafka-api")?, ["| Fetch | 4–", "| Fetch | 5–"]);
    assert_eq!(found, ["versions: Fetch (1) has lost 4"]);
    Ok(())
}
