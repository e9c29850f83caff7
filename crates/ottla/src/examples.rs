//! The examples of all commands. They come first in the help of a command, before its arguments.

use clap::{Command, CommandFactory, FromArgMatches};

use crate::cli::Cli;

/// clap's own order, with the examples before the usage instead of before the description.
const TEMPLATE: &str = "\
{about-with-newline}
{before-help}{usage-heading} {usage}

{all-args}";

/// The examples of each command, by its name.
const EXAMPLES: &[(&str, &[&str])] = &[
    (
        "ottla",
        &["ottla server", "echo hello | ottla topic produce greetings", "ottla cluster status"],
    ),
    (
        "ottla server",
        &[
            "ottla server",
            "ottla server --data-dir /var/lib/ottla --kafka-listen 0.0.0.0:9092 --kafka-advertise me:9092",
            "ottla server --config ottla.toml --object-store s3://bucket/prefix",
        ],
    ),
    ("ottla topic", &["ottla topic list", "ottla topic create orders --partitions 12"]),
    (
        "ottla topic list",
        &["ottla topic list", "ottla topic list -o json --bootstrap 10.0.0.1:9092"],
    ),
    (
        "ottla topic create",
        &[
            "ottla topic create orders --partitions 12",
            "ottla topic create events --config retention.ms=86400000 --bootstrap 10.0.0.1:9092",
            "ottla topic create orders --partitions 12 --if-not-exists --dry-run",
        ],
    ),
    (
        "ottla topic describe",
        &[
            "ottla topic describe orders --bootstrap 10.0.0.1:9092",
            "ottla topic describe orders --storage --config ottla.toml",
        ],
    ),
    (
        "ottla topic delete",
        &["ottla topic delete orders --dry-run", "ottla topic delete orders --yes"],
    ),
    (
        "ottla topic produce",
        &[
            "echo hello | ottla topic produce greetings",
            "ottla topic produce orders --key-separator : < orders.txt",
        ],
    ),
    (
        "ottla topic consume",
        &[
            "ottla topic consume orders --exit",
            "ottla topic consume orders --from end --count 10 -o json",
        ],
    ),
    ("ottla group", &["ottla group list", "ottla group lag billing"]),
    ("ottla group list", &["ottla group list", "ottla group list -o json --admin 10.0.0.1:9094"]),
    (
        "ottla group describe",
        &["ottla group describe billing", "ottla group describe billing -o json"],
    ),
    (
        "ottla group lag",
        &["ottla group lag billing", "ottla group lag billing -o json --bootstrap 10.0.0.1:9092"],
    ),
    ("ottla cluster", &["ottla cluster status", "ottla cluster health --wait"]),
    (
        "ottla cluster status",
        &["ottla cluster status", "ottla cluster status --admin 10.0.0.1:9094"],
    ),
    ("ottla cluster nodes", &["ottla cluster nodes", "ottla cluster nodes -o json"]),
    (
        "ottla cluster zones",
        &["ottla cluster zones", "ottla cluster zones --bootstrap 10.0.0.11:9092"],
    ),
    (
        "ottla cluster health",
        &[
            "ottla cluster health",
            "ottla cluster health --wait=120 --admin 10.0.0.1:9094 && echo continue",
        ],
    ),
    (
        "ottla cluster cost",
        &[
            "ottla cluster cost --config ottla.toml",
            "ottla cluster cost --config ottla.toml --admin 10.0.0.11:9094,10.0.0.12:9094 --price get=0.0005",
        ],
    ),
    ("ottla node", &["ottla node drain 11 --wait", "ottla node undrain 11"]),
    (
        "ottla node drain",
        &[
            "ottla node drain 11 --dry-run",
            "ottla node drain 11 --wait --admin 10.0.0.1:9094 && ssh broker-11 systemctl stop ottla",
        ],
    ),
    ("ottla node undrain", &["ottla node undrain 11"]),
    ("ottla node forget", &["ottla node forget 11 --dry-run", "ottla node forget 11 --yes"]),
    ("ottla quorum", &["ottla quorum status", "ottla quorum promote 4711"]),
    ("ottla quorum status", &["ottla quorum status", "ottla quorum status --admin 10.0.0.1:9094"]),
    (
        "ottla quorum add-learner",
        &[
            "ottla quorum add-learner 4@10.0.0.4:9093",
            "ottla quorum add-learner 4@10.0.0.4:9093 --wait 600 --admin 10.0.0.1:9094",
        ],
    ),
    ("ottla quorum promote", &["ottla quorum promote 4711"]),
    (
        "ottla quorum remove",
        &["ottla quorum remove 4711 --dry-run", "ottla quorum remove 4711 --yes"],
    ),
    ("ottla quorum transfer-leader", &["ottla quorum transfer-leader 4711"]),
    (
        "ottla controller",
        &[
            "ottla controller backup /mnt/backups --config ottla.toml",
            "ottla controller restore --config ottla.toml --dry-run",
        ],
    ),
    (
        "ottla controller backup",
        &[
            "ottla controller backup s3://backups/ottla --object-store s3://records/ottla",
            "ottla controller backup /mnt/backups --config ottla.toml",
        ],
    ),
    (
        "ottla controller restore",
        &[
            "ottla controller restore --from s3://records/ottla --data-dir /var/lib/ottla --dry-run",
            "ottla controller restore --config ottla.toml && ottla server --config ottla.toml",
            "ottla controller restore --from s3://records/ottla --at 2026-12-23T14:00:00Z \
             --object-store s3://records/copy --data-dir /var/lib/copy",
        ],
    ),
    (
        "ottla object",
        &["ottla object usage --config ottla.toml", "ottla object ls --config ottla.toml"],
    ),
    ("ottla object ls", &["ottla object ls --config ottla.toml"]),
    (
        "ottla object inspect",
        &[
            "ottla object inspect 1-5-00000000deadbeef-42.0 --object-store s3://records/ottla",
            "ottla object inspect ./downloaded-object -o json",
        ],
    ),
    ("ottla object usage", &["ottla object usage --config ottla.toml"]),
    ("ottla object orphans", &["ottla object orphans --config ottla.toml -o json"]),
    (
        "ottla object verify",
        &[
            "ottla object verify --sample 100 --config ottla.toml",
            "ottla object verify --config ottla.toml",
        ],
    ),
    (
        "ottla merge",
        &["ottla merge status --config ottla.toml", "ottla merge pause --config ottla.toml"],
    ),
    ("ottla merge status", &["ottla merge status --config ottla.toml"]),
    ("ottla merge plan", &["ottla merge plan --config ottla.toml"]),
    ("ottla merge pause", &["ottla merge pause --config ottla.toml"]),
    ("ottla merge resume", &["ottla merge resume --config ottla.toml"]),
    ("ottla merge run", &["ottla merge run --config ottla.toml"]),
    (
        "ottla sweep",
        &["ottla sweep status --config ottla.toml", "ottla sweep pause --config ottla.toml"],
    ),
    ("ottla sweep status", &["ottla sweep status --config ottla.toml"]),
    ("ottla sweep plan", &["ottla sweep plan --config ottla.toml"]),
    ("ottla sweep pause", &["ottla sweep pause --config ottla.toml"]),
    ("ottla sweep resume", &["ottla sweep resume --config ottla.toml"]),
    (
        "ottla sweep run",
        &[
            "ottla sweep run --config ottla.toml",
            "ottla sweep run --force --config ottla.toml",
            "ottla sweep run --foreign --dry-run --config ottla.toml",
        ],
    ),
    (
        "ottla fsck",
        &[
            "ottla fsck --data-dir /var/lib/ottla",
            "ottla fsck --deep --controllers 1@10.0.0.1:9093 --object-store s3://records/ottla",
            "ottla fsck --repair --config ottla.toml",
        ],
    ),
    ("ottla object-store", &["ottla object-store check s3://records/ottla"]),
    (
        "ottla object-store check",
        &[
            "ottla object-store check s3://records/ottla",
            "ottla object-store check --config ottla.toml",
            "OTTLA__OBJECT_STORE__ENDPOINT=https://s3.example ottla object-store check s3://records -o json",
        ],
    ),
    ("ottla config", &["ottla config check --config ottla.toml", "ottla config reference"]),
    (
        "ottla config print",
        &[
            "ottla config print > ottla.toml",
            "OTTLA__PRODUCE__LINGER=50ms ottla config print --origin --config ottla.toml",
        ],
    ),
    ("ottla config check", &["ottla config check --config ottla.toml"]),
    ("ottla config reference", &["ottla config reference | less"]),
    ("ottla api-versions", &["ottla api-versions"]),
    (
        "ottla completions",
        &[
            "ottla completions bash > ~/.local/share/bash-completion/completions/ottla",
            "ottla completions zsh > \"${fpath[1]}/_ottla\"",
        ],
    ),
    ("ottla version", &["ottla version"]),
];

/// The command line with all examples.
pub fn command() -> Command {
    with_examples(Cli::command(), "ottla")
}

/// The command that the arguments of this process ask for. Ends the process after a wrong usage, or after help.
pub fn parse() -> Cli {
    Cli::from_arg_matches(&command().get_matches()).unwrap_or_else(|error| error.exit())
}

/// Adds their examples to the command `name` and to those below it.
fn with_examples(command: Command, name: &str) -> Command {
    let examples = EXAMPLES.iter().find(|(of, _)| *of == name);
    let examples = examples.map(|(_, all)| format!("Examples:\n  {}", all.join("\n  ")));
    command.help_template(TEMPLATE).before_help(examples.unwrap_or_default()).mut_subcommands(
        |below| {
            let name = format!("{name} {}", below.get_name());
            with_examples(below, &name)
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names of a command and of those below it.
    fn names(command: &Command, name: &str) -> Vec<String> {
        let shown = command.get_subcommands().filter(|below| !below.is_hide_set());
        let below = shown.flat_map(|below| names(below, &format!("{name} {}", below.get_name())));
        [name.to_owned()].into_iter().chain(below).collect()
    }

    #[test]
    fn every_command_has_examples() {
        let with_examples: Vec<&str> = EXAMPLES.iter().map(|(name, _)| *name).collect();
        assert_eq!(names(&command(), "ottla"), with_examples);
    }

    #[test]
    fn examples_are_valid_and_of_their_command() {
        for (name, examples) in EXAMPLES {
            for example in *examples {
                let words = example.split(' ').skip_while(|word| *word != "ottla");
                let words: Vec<&str> =
                    words.take_while(|word| !["|", "<", ">", "&&"].contains(word)).collect();
                assert!(words.join(" ").starts_with(name), "{example}");
                if let Err(error) = command().try_get_matches_from(words) {
                    panic!("{example}: {error}");
                }
            }
        }
    }

    #[test]
    fn examples_come_before_the_arguments() {
        let mut command = command();
        let drain =
            command.find_subcommand_mut("node").and_then(|node| node.find_subcommand_mut("drain"));
        let help = drain.unwrap().render_long_help().to_string();
        let places = [
            "Send the clients",
            "Examples:\n  ottla node drain 11 --dry-run\n",
            "Usage:",
            "Arguments:",
        ];
        let places = places.map(|part| help.find(part));
        assert!(places.is_sorted() && places[0] == Some(0), "{places:?}: {help}");
    }
}
