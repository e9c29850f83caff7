//! The conventions hold for every command of the tree, also for those that are added later.

use std::cell::RefCell;

use clap::error::ErrorKind;

use super::*;
use crate::cli::command;

/// All commands that are shown, with their names.
fn tree(command: &Command, name: &str) -> Vec<(String, Command)> {
    let shown = command.get_subcommands().filter(|below| !below.is_hide_set());
    let below = shown.flat_map(|below| tree(below, &format!("{name} {}", below.get_name())));
    [(name.to_owned(), command.clone())].into_iter().chain(below).collect()
}

fn flag<'a>(command: &'a Command, long: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| arg.get_long() == Some(long))
}

fn parse(line: &str) -> Result<ArgMatches, clap::Error> {
    // Building the tree takes far longer than parsing a line.
    thread_local!(static ROOT: RefCell<Command> = RefCell::new(command()));
    ROOT.with_borrow_mut(|root| {
        let words = in_parsing_order(root, line.split(' ').map(OsString::from));
        root.try_get_matches_from_mut(words)
    })
}

/// Whether a command takes these flags. It may lack its required arguments.
fn accepts(name: &str, flags: &str) -> bool {
    parse(&format!("{name} {flags}"))
        .map_or_else(|error| error.kind() == ErrorKind::MissingRequiredArgument, |_| true)
}

/// The parsed command, without the spelling.
fn meaning(line: &str) -> String {
    use clap::FromArgMatches as _;
    let matches = parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    format!("{:?} {:?}", crate::cli::Cli::from_arg_matches(&matches).unwrap(), timeout_of(&matches))
}

#[test]
fn no_alias_or_flag_collides() {
    command().debug_assert();
}

#[test]
fn every_command_takes_the_spellings_of_its_flags() {
    let spellings = [
        (
            "bootstrap",
            "-b a --bootstrap-server PLAINTEXT://b:1,c:2 --brokers [::1] --admin http://d:3/ \
             --timeout 1m",
        ),
        ("output", "-ojson"),
        ("output", "--format=JSON"),
        ("output", "-o wide"),
        ("yes", "-y"),
    ];
    for (name, command) in tree(&command(), "ottla") {
        for (_, flags) in spellings.iter().filter(|(long, _)| flag(&command, long).is_some()) {
            assert!(accepts(&name, flags), "{name} {flags}");
        }
        // `fsck` without `--repair` is its dry run.
        if flag(&command, "yes").is_some() && name != "ottla fsck" {
            assert!(flag(&command, "dry-run").is_some(), "{name} destroys without a dry run");
        }
    }
}

#[test]
fn every_duration_takes_units_and_bare_seconds() {
    for (name, command) in tree(&command(), "ottla") {
        for arg in command.get_arguments() {
            let long = arg.get_long().unwrap_or_default();
            let value =
                arg.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
            assert_ne!(value, "SECONDS", "{name} --{long}");
            assert!(value == DURATION || !["wait", TIMEOUT].contains(&long), "{name} --{long}");
            for time in ["30s", "1m30s", "500ms", "30"].iter().filter(|_| value == DURATION) {
                assert!(accepts(&name, &format!("--{long} {time}")), "{name} --{long} {time}");
            }
        }
    }
    let seconds = |text| duration(text).map(|time| time.as_secs_f64());
    assert_eq!(["90", "1m30s", "0.5", "0"].map(seconds), [90.0, 90.0, 0.5, 0.0].map(Ok));
    assert!(["-1", "soon", "", "NaN"].iter().all(|text| duration(text).is_err()));
    assert_eq!(duration(&u64::MAX.to_string()), duration("1e30"));
}

#[test]
fn names_are_in_kebab_case_and_every_argument_has_help() {
    let is_kebab = |name: &str| name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-'));
    for (name, command) in tree(&command(), "ottla") {
        assert!(is_kebab(command.get_name()) && command.get_about().is_some(), "{name}");
        for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
            assert!(arg.get_long().is_none_or(is_kebab), "{name} {}", arg.get_id());
            assert!(arg.get_help().is_some(), "{name} {}", arg.get_id());
        }
    }
}

#[test]
fn every_noun_with_commands_has_its_plural() {
    let root = command();
    for noun in root.get_subcommands().filter(|noun| noun.has_subcommands()) {
        let name = noun.get_name();
        let has_none = ["quorum", "debug", "bench"].contains(&name);
        let plural =
            if name.ends_with(['s', 'x']) { format!("{name}es") } else { format!("{name}s") };
        assert!(has_none || root.find_subcommand(plural).is_some(), "{name}");
    }
}

#[test]
fn only_the_commands_about_settings_list_the_flags_of_a_server() {
    for (name, mut command) in tree(&command(), "ottla") {
        let help = command.render_long_help().to_string();
        let lists = |flag: &str| help.contains(&format!("  --{flag} <"));
        let is_about_settings = name == "ottla server" || name.starts_with("ottla config ");
        for hidden in ["kafka-listen", "kafka-advertise", "rpc-listen", "admin-listen", "zone"] {
            let is_taken = flag(&command, hidden).is_some();
            assert_eq!(lists(hidden), is_about_settings && is_taken, "{name} --{hidden}");
        }
        if ["topic", "group", "cluster"]
            .iter()
            .any(|noun| name.starts_with(&format!("ottla {noun}")))
        {
            assert!(!lists("data-dir") && !lists("object-store"), "{name}");
        }
    }
    assert!(accepts("ottla topic list", "--kafka-listen 127.0.0.1:1 --data-dir here"));
}

#[test]
fn other_spellings_mean_the_same() {
    for (line, other) in [
        ("topic list --bootstrap localhost:9092", "topics ls --bootstrap-server localhost"),
        ("topic list -b a:1,b:9092 -o json", "-b a:1 topic --brokers=b -oJSON list"),
        (
            "user list --tls --tls-ca c --user a --command-config f --profile p",
            "--tls -X user=a --profile=p users ls --tls-truststore c --consumer.config f",
        ),
        ("topic list --namespace red", "--namespace=red topic list"),
        ("topic delete a --yes", "topic rm a -y"),
        ("object ls --admin a:9094", "--admin http://a/ objects list"),
        ("cluster health --wait 90 --timeout 120", "--timeout 2m cluster health --wait=1m30s"),
        ("topic add-partitions a --num 5", "topic add-partitions a --count 5"),
        ("topic trim a --to-offset 5", "topic trim a --before-offset 5"),
        ("topic trim a --to-time 2025-12-23", "topic trim a --before-time 1766448000000"),
        (
            "topic consume a --from-time 2025-12-23",
            "topic consume a --from-timestamp 1766448000000",
        ),
        ("quorum remove 7 --yes", "quorum rm 7 --no-confirm"),
    ] {
        assert_eq!(meaning(&format!("ottla {line}")), meaning(&format!("ottla {other}")));
    }
}

#[test]
fn only_the_commands_inside_a_namespace_take_one() {
    for name in ["topic list", "user create", "alias list", "export", "profile create"] {
        assert!(accepts(&format!("ottla {name}"), "--namespace red"), "{name}");
    }
    for name in ["doctor", "fsck", "namespace list", "link list", "cut list", "profile list"] {
        assert!(!accepts(&format!("ottla {name}"), "--namespace red"), "{name}");
    }
    assert_ne!(meaning("ottla topic list --namespace red"), meaning("ottla topic list"));
}

#[test]
fn leading_flags_do_not_hide_help_or_a_wrong_word() {
    for (line, kind) in [
        ("ottla -b a topic --help", ErrorKind::DisplayHelp),
        ("ottla -b a topic", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
        ("ottla -b a topic lisst", ErrorKind::InvalidSubcommand),
        ("ottla -b a server", ErrorKind::UnknownArgument),
    ] {
        assert_eq!(parse(line).unwrap_err().kind(), kind, "{line}");
    }
}

#[test]
fn a_tip_names_no_hidden_setting() {
    let has_tip = |line: &str| {
        let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        let error = without_hidden_tip(parse(line).unwrap_err(), &command(), &words);
        error.get(ContextKind::SuggestedArg).is_some()
    };
    assert!(!has_tip("ottla topic list --controlers"));
    assert!(has_tip("ottla server --controlers") && has_tip("ottla topic describe --topik"));
}

#[test]
fn the_timeout_of_a_stream_bounds_each_request() {
    let scope = |line| timeout_of(&parse(line).unwrap()).map(|(_, scope)| scope);
    assert_eq!(scope("ottla topics produce a --timeout 5"), Some(TimeoutScope::Request));
    assert_eq!(scope("ottla fsck --timeout 5"), Some(TimeoutScope::Command));
    assert_eq!((scope("ottla fsck"), scope("ottla server")), (None, None));
}
