//! The definition of the command line, and its examples.

use super::*;

#[test]
fn the_definition_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn flags_reach_the_settings() {
    let cli = Cli::try_parse_from(["ottla", "server", "--node-id", "7", "--config", "a.toml"]);
    let Subcommands::Server(args) = cli.unwrap().command else { panic!("not the server") };
    assert_eq!(args.file, Some(PathBuf::from("a.toml")));
    assert_eq!(args.flags, [("node-id", "7".to_owned())]);
}

/// The names of a command and of those below it.
fn names(command: &Command, name: &str) -> Vec<String> {
    let shown = command.get_subcommands().filter(|below| !below.is_hide_set());
    let below = shown.flat_map(|below| names(below, &format!("{name} {}", below.get_name())));
    [name.to_owned()].into_iter().chain(below).collect()
}

#[test]
fn every_command_has_examples() {
    let mut with_examples: Vec<&str> = all_examples().iter().map(|(name, _)| *name).collect();
    let mut names = names(&command(), "ottla");
    with_examples.sort_unstable();
    names.sort_unstable();
    assert_eq!(names, with_examples);
}

/// The call of `ottla` in a pipeline, with samples for its variables.
fn call_in(pipeline: &str) -> Vec<&str> {
    let words = pipeline.split(' ').skip_while(|word| *word != "ottla");
    let words = words.take_while(|word| !["|", "<", ">"].contains(word));
    // The first word of a quoted text stands for all of it.
    let mut quotes = 0;
    let words = words.filter(move |word| {
        let is_outside = quotes % 2 == 0;
        quotes += word.matches('\'').count();
        is_outside
    });
    let sample = |word| match word {
        "\"$RAFT_ID\"" => "7",
        "\"$TIME\"" => "10m",
        word => word,
    };
    words.map(sample).collect()
}

#[test]
fn examples_are_valid_and_of_their_command() {
    let mut root = command();
    for (name, examples) in all_examples() {
        for example in examples {
            let calls: Vec<Vec<&str>> = example.split(" && ").map(call_in).collect();
            assert!(calls.iter().any(|words| words.join(" ").starts_with(name)), "{example}");
            for words in calls.into_iter().filter(|words| !words.is_empty()) {
                if let Err(error) = root.try_get_matches_from_mut(words) {
                    panic!("{example}: {error}");
                }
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
        "Move a broker's clients",
        "Examples:\n  ottla node drain 1 --dry-run\n",
        "Usage:",
        "Arguments:",
    ];
    let places = places.map(|part| help.find(part));
    assert!(places.is_sorted() && places[0] == Some(0), "{places:?}: {help}");
}

#[test]
fn the_reference_has_every_command_and_each_shared_flag_once() {
    let page = docs::cli_page::cli_page(command());
    for name in names(&command(), "ottla").iter().skip(1) {
        assert_eq!(page.matches(&format!("# {name}\n")).count(), 1, "{name}");
    }
    for flag in [
        "| `--data-dir ",
        "| `-b, --bootstrap ",
        "| Output format. ",
        "| `--if-not-exists` | Succeed if the topic",
    ] {
        assert_eq!(page.matches(flag).count(), 1, "{flag}");
    }
}
