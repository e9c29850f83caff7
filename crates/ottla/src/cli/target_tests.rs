//! Every command of the definition has a target, and every flag reaches its command.

use std::cell::RefCell;

use clap::{Arg, Command, CommandFactory, FromArgMatches};

use crate::cli::Cli;

/// Commands that work on no existing cluster.
const WITHOUT_TARGET: [&str; 15] = [
    "profile list",
    "profile describe",
    "profile use",
    "profile delete",
    "server",
    "controller prepare",
    "controller restore",
    "object-store check",
    "config print",
    "config check",
    "config reference",
    "api-versions",
    "completions",
    "version",
    "docs",
];

/// The commands that can be run, with their words.
fn leaves(command: &Command, words: &[String]) -> Vec<(Vec<String>, Command)> {
    if !command.has_subcommands() {
        return vec![(words.to_vec(), command.clone())];
    }
    let below = command.get_subcommands().filter(|below| below.get_name() != "help");
    below
        .flat_map(|below| leaves(below, &[words, &[below.get_name().to_owned()]].concat()))
        .collect()
}

fn all_leaves() -> Vec<(Vec<String>, Command)> {
    let mut root = Cli::command();
    root.build();
    leaves(&root, &["ottla".to_owned()])
}

/// Parses with one definition, which takes long to build.
fn parse(words: &[String]) -> Result<Cli, clap::Error> {
    thread_local!(static ROOT: RefCell<Command> = RefCell::new(Cli::command()));
    Cli::from_arg_matches(&ROOT.with_borrow_mut(|root| root.try_get_matches_from_mut(words))?)
}

/// The ways to give an argument, of which its parser accepts at least one.
fn spellings(arg: &Arg) -> Vec<String> {
    let flag = arg.get_long().map(|long| format!("--{long}"));
    if !arg.get_action().takes_values() {
        return flag.into_iter().collect();
    }
    let shown = arg.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
    let mut names = shown.map(|value| value.get_name().to_owned());
    let listed =
        names.rfind(|name| arg.get_default_values().iter().all(|one| one != name.as_str()));
    let of_schemas = ["avro", "full", "http://n:7", "00000000-0000-0000-0000-000000000007"];
    let samples =
        ["7", "n:7", "7@n:7", "get=7", "7m", "user=7", "tag:a"].into_iter().chain(of_schemas);
    let samples = samples.chain(["127.0.0.1:7"]).map(str::to_owned);
    let spell =
        |value: String| flag.as_ref().map_or(value.clone(), |flag| format!("{flag}={value}"));
    listed.into_iter().chain(samples).map(spell).collect()
}

/// The words with the first spelling of an argument that is not refused for its value.
fn with(words: &[String], arg: &Arg) -> Vec<String> {
    use clap::error::ErrorKind::{InvalidValue, ValueValidation};
    let lines = spellings(arg).into_iter().map(|spelling| [words, &[spelling]].concat());
    let is_valid = |line: &Vec<String>| {
        !parse(line).is_err_and(|error| matches!(error.kind(), InvalidValue | ValueValidation))
    };
    lines.into_iter().find(is_valid).unwrap_or_else(|| panic!("{words:?}: no sample fits {arg}"))
}

fn parsed(words: &[String]) -> Option<String> {
    parse(words).ok().map(|cli| format!("{cli:?}"))
}

#[test]
fn every_command_about_a_cluster_takes_every_way_to_name_it() {
    for (words, command) in all_leaves() {
        let name = words[1..].join(" ");
        let has = |flag: &str| command.get_arguments().any(|arg| arg.get_long() == Some(flag));
        if WITHOUT_TARGET.contains(&name.as_str()) {
            assert!(!has("admin") && !has("bootstrap"), "{name} would ignore an address");
            continue;
        }
        assert!(["admin", "bootstrap", "command-config", "user"].into_iter().all(has), "{name}");
        for flag in ["profile", "config"].into_iter().chain(ottla_cli_kit::target::PLACE_FLAGS) {
            // A profile saves addresses, and names no node.
            assert_eq!(has(flag), name != "profile create", "{name} --{flag}");
        }
    }
}

/// A flag changes the parsed command, alone or beside the flags that it requires. A field that nothing reads is dead
/// code to the compiler, so the flag has an effect from there on.
#[test]
fn every_flag_reaches_its_command() {
    for (words, command) in all_leaves() {
        let required = command.get_arguments().filter(|arg| arg.is_required_set());
        let plain = required.fold(words.clone(), |words, arg| with(&words, arg));
        // A command may require one of several arguments.
        let completed = command.get_arguments().map(|arg| with(&plain, arg));
        let mut lines = std::iter::once(plain.clone()).chain(completed);
        let plain =
            lines.find(|line| parsed(line).is_some()).unwrap_or_else(|| panic!("{plain:?}"));
        let is_optional = |arg: &&Arg| !arg.is_required_set() && arg.get_id() != "help";
        let flags: Vec<&Arg> = command.get_arguments().filter(is_optional).collect();
        for flag in &flags {
            let is_heard = |line: &[String]| {
                parsed(&with(line, flag)).is_some_and(|after| Some(after) != parsed(line))
            };
            let own =
                || flags.iter().filter(|arg| arg.get_help_heading().is_none() && arg != &flag);
            let one = || own().map(|first| with(&plain, first));
            let mut two = one().flat_map(|line| own().map(move |second| with(&line, second)));
            // A flag such as `--topic` stands in place of a required argument.
            let is_heard = is_heard(&plain)
                || is_heard(&words)
                || one().any(|line| is_heard(&line))
                || two.any(|line| is_heard(&line));
            assert!(is_heard, "{plain:?} ignores {flag}");
        }
    }
}
