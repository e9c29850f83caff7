//! The reference page of the command line. Shared flags stand once, and commands link to them.

use clap::{Arg, Command};
use ottla_cli_kit::args::SETTINGS_HEADING;
use ottla_cli_kit::examples::EXAMPLES_HEADING;
use ottla_cli_kit::target::{CONNECTION_HEADING, SECURITY_HEADING};

use crate::cli::conventions::{FLAG_ALIASES, command_aliases};
use crate::exit::EXIT_CODES;

const OUTPUT_HEADING: &str = "Output";

/// The help of the shared `--output`. A command with another text lists the flag itself.
const OUTPUT_HELP: &str = "Output format";

/// The groups of shared flags: the heading of each, and its introduction.
const SHARED: [(&str, &str); 4] = [
    (
        CONNECTION_HEADING,
        "These flags select a running cluster. A command discovers the address that it needs from the \
         other one. A flag overrides both environment variables. The node settings select a cluster too; see \
         [Naming the target](../operations/targets.md).",
    ),
    (
        SECURITY_HEADING,
        "These flags give the credentials for Kafka and admin listeners; see \
         [Credentials of the command line](../security/cli.md).",
    ),
    (OUTPUT_HEADING, "JSON output is one object with the keys `kind`, `apiVersion` and `items`."),
    (
        SETTINGS_HEADING,
        "These flags override the settings file and the environment; [Settings](config.md) lists all \
         settings. The settings of any node name its cluster. The help of a command lists those that it \
         needs. It accepts a node's addresses too, so that a script can pass a server's flags on.",
    ),
];

const TABLE_HEAD: &str = "\n| Argument | Description |\n| --- | --- |\n";

/// The page for `root`, which has its examples.
pub fn cli_page(mut root: Command) -> String {
    root.build();
    let mut page = String::from(
        "# Command line\n\nResults go to standard output; logs and errors go to standard error. \
         `ottla COMMAND --help` prints the help of one command.\n\n\
         | Command | Purpose |\n| --- | --- |\n",
    );
    for noun in subcommands(&root) {
        let (name, about) = (full_name(noun), noun.get_about().unwrap_or_default());
        page.push_str(&format!("| [`{name}`](#{}) | {about} |\n", anchor(name)));
    }
    page.push_str("\n## Exit codes\n\n| Code | Meaning |\n| --- | --- |\n");
    page.extend(EXIT_CODES.map(|(code, meaning)| format!("| {code} | {meaning} |\n")));
    page.push_str("\n## Shared flags\n\nA command has those flags of a group that apply to it.\n");
    for (heading, introduction) in SHARED {
        page.push_str(&format!("\n### {heading}\n\n{introduction}\n{TABLE_HEAD}"));
        let mut flags = Vec::new();
        collect_shared(&root, heading, &mut flags);
        page.extend(flags.into_iter().map(row));
    }
    page.push_str(&spellings());
    for noun in subcommands(&root) {
        add_command(&mut page, noun, "##");
    }
    page
}

/// The section about the words of other tools.
fn spellings() -> String {
    let row = |prefix: &str, (name, aliases): &(&str, &[&str])| {
        let aliases: Vec<String> =
            aliases.iter().map(|alias| format!("`{prefix}{alias}`")).collect();
        format!("| `{prefix}{name}` | {} |\n", aliases.join(", "))
    };
    let flags = FLAG_ALIASES.iter().map(|aliases| row("--", aliases));
    let commands = command_aliases().map(|aliases| row("", aliases));
    format!(
        "\n## Other spellings\n\nA duration has units, as in `500ms`, `30s` or `1h30m`; a bare number is seconds. \
         An address may lack its port, and may be a URL such as `PLAINTEXT://broker:9092` or \
         `http://node:9094/`. The connection and security flags, `--config` and `--output` may stand before the \
         command. `text`, `plain` and `wide` mean the format `table`.\n\n\
         | Name | Also accepted |\n| --- | --- |\n{}",
        flags.chain(commands).collect::<String>()
    )
}

fn add_command(page: &mut String, command: &Command, level: &str) {
    page.push_str(&format!("\n{level} {}\n", full_name(command)));
    if command.has_subcommands() {
        // The table of commands has the short form.
        page.extend(command.get_long_about().map(|about| format!("\n{about}\n")));
        subcommands(command).for_each(|below| add_command(page, below, &format!("{level}#")));
        return;
    }
    let about = command.get_long_about().or(command.get_about()).unwrap_or_default();
    let has = |heading: &str| arguments(command).any(|arg| group_of(arg) == Some(heading));
    let groups = SHARED.iter().map(|(heading, _)| heading).filter(|heading| has(heading));
    let links: Vec<String> = groups
        .map(|heading| format!("[{}](#{})", heading.to_lowercase(), anchor(heading)))
        .collect();
    page.push_str(&format!("\n{}", sentence(&about.to_string())));
    if !links.is_empty() {
        page.push_str(&format!(" Shared flags: {}.", links.join(", ")));
    }
    page.push_str("\n\n```sh\n");
    let examples = command.get_before_help().unwrap_or_default().to_string();
    let examples = examples.lines().filter(|line| *line != EXAMPLES_HEADING);
    page.extend(examples.map(|line| format!("{}\n", line.trim())));
    page.push_str("```\n");
    let own: String = arguments(command).filter(|arg| group_of(arg).is_none()).map(row).collect();
    if !own.is_empty() {
        page.push_str(TABLE_HEAD);
        page.push_str(&own);
    }
}

/// Adds the flags of a group, each from the first command that has it.
fn collect_shared<'a>(command: &'a Command, heading: &str, flags: &mut Vec<&'a Arg>) {
    for arg in arguments(command).filter(|arg| group_of(arg) == Some(heading)) {
        if flags.iter().all(|flag| flag.get_long() != arg.get_long()) {
            flags.push(arg);
        }
    }
    for below in subcommands(command) {
        collect_shared(below, heading, flags);
    }
}

/// The heading of a shared flag; `None` for a command's own argument.
fn group_of(arg: &Arg) -> Option<&str> {
    let is_output = arg.get_help().is_some_and(|help| help.to_string() == OUTPUT_HELP);
    let heading = if is_output { Some(OUTPUT_HEADING) } else { arg.get_help_heading() };
    heading.filter(|heading| SHARED.iter().any(|(shared, _)| shared == heading))
}

fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let help = arg.get_long_help().or(arg.get_help()).unwrap_or_default().to_string();
    let mut text = sentence(&help.replace("\n\n", " "));
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
        if !values.is_empty() {
            text.push_str(&format!(" [values: {}]", values.join(", ")));
        }
        let default = arg.get_default_values().first();
        if let Some(default) = default.filter(|_| !arg.is_hide_default_value_set()) {
            text.push_str(&format!(" [default: {}]", default.display()));
        }
    }
    if let Some(variable) = arg.get_env() {
        text.push_str(&format!(" [env: `{}`]", variable.display()));
    }
    let cells = [format!("`{short}{arg}`"), text].map(|cell| cell.replace('|', "\\|"));
    format!("| {} |\n", cells.join(" | "))
}

/// Restores the full stop that clap removes from a short help.
fn sentence(text: &str) -> String {
    if text.ends_with(['.', ']']) { text.to_owned() } else { format!("{text}.") }
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help")
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| arg.get_id() != "help" && !arg.is_hide_set())
}

fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or_else(|| command.get_name())
}

fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(' ', "-")
}
