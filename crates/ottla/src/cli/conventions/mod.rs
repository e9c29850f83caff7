//! The spellings that all commands share.
//!
//! Users come from Kafka's scripts, `rpk` and `kubectl`. These rules apply to the whole tree of commands, so a new
//! command accepts their words without declaring them.

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::time::Duration;

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgMatches, Command};
use ottla_cli_kit::args::{DURATION, SETTINGS_HEADING, duration};
use ottla_cli_kit::feature::CommandAliases;
use ottla_cli_kit::target::{CONNECTION_HEADING, namespace_flag};
use ottla_client::deadline::TimeoutScope;

use super::features::{CLI_FEATURES, feature_of};

/// Other names of commands, by the last words of the command.
const COMMAND_ALIASES: &[CommandAliases] = &[
    ("topic", &["topics"]),
    ("group", &["groups", "consumer-groups"]),
    ("txn", &["txns", "transaction", "transactions"]),
    ("cut", &["cuts"]),
    ("job", &["jobs"]),
    ("node", &["nodes", "broker", "brokers"]),
    ("namespace", &["namespaces", "ns"]),
    ("alias", &["aliases"]),
    ("user", &["users"]),
    ("acl", &["acls"]),
    ("quota", &["quotas"]),
    ("schema", &["schemas"]),
    ("profile", &["profiles"]),
    ("client", &["clients"]),
    ("bench", &["benchmark"]),
    ("cluster", &["clusters"]),
    ("controller", &["controllers"]),
    ("object", &["objects"]),
    ("object-store", &["object-stores"]),
    ("merge", &["merges"]),
    ("sweep", &["sweeps"]),
    ("config", &["configs"]),
    ("completions", &["completion"]),
    ("list", &["ls"]),
    ("ls", &["list"]),
    ("describe", &["show", "get"]),
    ("inspect", &["describe", "show", "get"]),
    ("delete", &["rm", "remove"]),
    ("remove", &["rm", "delete"]),
    ("forget", &["rm", "remove", "delete"]),
    ("alter", &["alter-config"]),
    ("trim", &["trim-prefix", "delete-records"]),
    ("reset-offsets", &["seek"]),
    ("user alter", &["update"]),
    ("acl create", &["add"]),
    ("acl list", &["describe"]),
    ("quota list", &["describe"]),
    ("quota set", &["alter"]),
    ("schema get", &["describe", "show"]),
    ("schema register", &["create", "add"]),
    ("schema check", &["check-compatibility"]),
    ("cluster status", &["info", "describe"]),
    ("cluster nodes", &["brokers"]),
    ("quorum status", &["list", "ls", "describe"]),
    ("config print", &["show", "view"]),
    ("config check", &["validate"]),
];

/// Other names of flags.
pub const FLAG_ALIASES: &[(&str, &[&str])] = &[
    ("bootstrap", &["bootstrap-server", "bootstrap-servers", "brokers", "broker-list"]),
    ("admin", &["admin-url", "api-urls"]),
    ("command-config", &["consumer.config", "producer.config"]),
    ("user", &["username", "sasl-username"]),
    ("tls", &["tls-enabled"]),
    ("tls-ca", &["tls-truststore"]),
    ("output", &["format"]),
    (TIMEOUT, &["request-timeout"]),
    ("yes", &["no-confirm"]),
];

const TIMEOUT: &str = "timeout";

/// Commands without an address that wait for an object store.
const WAITING_FOR_A_STORE: [&str; 3] =
    ["ottla controller restore", "ottla controller prepare", "ottla object-store check"];

/// The commands that work inside one namespace, by their first words. All others are about the whole cluster.
const WITHIN_A_NAMESPACE: [&str; 13] = [
    "topic", "group", "txn", "schema", "alias", "user", "acl", "quota", "apply", "export", "bench",
    "profile", "job",
];

/// Commands that run as long as their input, their topic or their own duration.
const STREAMING: [&str; 5] = [
    "ottla topic produce",
    "ottla topic consume",
    "ottla bench produce",
    "ottla bench consume",
    "ottla bench end-to-end",
];

/// The flags that may stand before the last word of a command. Each takes a value.
const LEADING_FLAGS: &[&str] = &[
    "bootstrap",
    "admin",
    "schema-registry",
    "config",
    "output",
    TIMEOUT,
    "profile",
    "namespace",
    "command-config",
    "command-property",
    "user",
    "password-file",
    "password",
    "token-file",
    "token",
    "sasl-mechanism",
    "security-protocol",
    "tls-ca",
    "tls-cert",
    "tls-key",
];

/// The same for the flags without a value.
const LEADING_SWITCHES: [&str; 2] = ["--tls", "--tls-enabled"];

/// The other names of all commands, also of those of features.
pub fn command_aliases() -> impl Iterator<Item = &'static CommandAliases> {
    COMMAND_ALIASES.iter().chain(CLI_FEATURES.iter().flat_map(|feature| feature.aliases))
}

/// Adds the shared spellings to the command `name` and to those below it.
pub fn with_conventions(mut command: Command, name: &str) -> Command {
    let aliases = command_aliases().filter(|(words, _)| name.ends_with(&format!(" {words}")));
    for alias in aliases.flat_map(|(_, aliases)| *aliases) {
        if command.get_all_aliases().all(|present| present != *alias) {
            command = command.alias(alias);
        }
    }
    let has_address = command.get_arguments().any(|arg| arg.get_long() == Some("admin"));
    if has_address || WAITING_FOR_A_STORE.contains(&name) {
        command =
            command.arg(timeout_flag().help_heading(has_address.then_some(CONNECTION_HEADING)));
    }
    let noun = name.split(' ').nth(1).unwrap_or_default();
    let is_within_namespace = feature_of(noun)
        .map_or(WITHIN_A_NAMESPACE.contains(&noun), |feature| feature.is_within_namespace);
    if has_address && is_within_namespace {
        command = command.arg(namespace_flag());
    }
    command.mut_args(|arg| conventional(arg, name)).mut_subcommands(|below| {
        let name = format!("{name} {}", below.get_name());
        with_conventions(below, &name)
    })
}

fn timeout_flag() -> Arg {
    Arg::new(TIMEOUT).long(TIMEOUT).value_name(DURATION).value_parser(duration).help(
        "Give up after DURATION, such as 30s, and exit 6. While records stream, it bounds each \
         request",
    )
}

fn conventional(mut arg: Arg, command: &str) -> Arg {
    let Some(long) = arg.get_long().map(str::to_owned) else { return arg };
    for alias in aliases_of(&long) {
        if !arg.get_all_aliases().unwrap_or_default().contains(alias) {
            let is_shown = ["bootstrap-server", "brokers"].contains(alias);
            arg = if is_shown { arg.visible_alias(alias) } else { arg.alias(alias) };
        }
    }
    match long.as_str() {
        "yes" => arg.short('y'),
        "output" => arg.ignore_case(true),
        _ if arg.get_help_heading() == Some(SETTINGS_HEADING) => {
            arg.hide(!lists_setting(command, &long))
        }
        _ => arg,
    }
}

fn aliases_of(flag: &str) -> &'static [&'static str] {
    FLAG_ALIASES.iter().find(|(of, _)| *of == flag).map_or(&[], |(_, aliases)| aliases)
}

/// Whether the help of a command lists the flag of a setting. The others are accepted, so that a script can pass a
/// server's flags on.
fn lists_setting(command: &str, flag: &str) -> bool {
    let words: Vec<&str> = command.split(' ').skip(1).collect();
    let listed: &[&str] = match words[..] {
        ["server" | "config", ..] => return true,
        ["controller", "restore" | "prepare"] => {
            &["node-id", "controllers", "data-dir", "object-store"]
        }
        ["controller", ..] | ["object", "inspect"] => &["data-dir", "object-store"],
        ["fsck"] | ["merge" | "sweep", "run"] | ["object", "verify" | "orphans"] => {
            &["controllers", "data-dir", "object-store"]
        }
        ["merge" | "sweep" | "object", ..] => &["controllers", "data-dir"],
        _ => &[],
    };
    flag == "config" || listed.contains(&flag)
}

/// Drops the tip about a similar flag if that is a setting which the command's help does not list.
pub fn without_hidden_tip(
    mut error: clap::Error,
    root: &Command,
    words: &[OsString],
) -> clap::Error {
    let command =
        words.iter().skip(1).fold(root, |at, word| at.find_subcommand(word).unwrap_or(at));
    let Some(ContextValue::String(tip)) = error.get(ContextKind::SuggestedArg) else {
        return error;
    };
    let suggested = command.get_arguments().find(|arg| arg.get_long() == tip.strip_prefix("--"));
    if suggested
        .is_some_and(|arg| arg.is_hide_set() && arg.get_help_heading() == Some(SETTINGS_HEADING))
    {
        error.remove(ContextKind::SuggestedArg);
    }
    error
}

/// The value of `--timeout`, and the part of the command that it bounds.
pub fn timeout_of(mut matches: &ArgMatches) -> Option<(Duration, TimeoutScope)> {
    let mut name = "ottla".to_owned();
    while let Some((word, below)) = matches.subcommand() {
        (name, matches) = (format!("{name} {word}"), below);
    }
    let is_streaming = STREAMING.contains(&name.as_str())
        || CLI_FEATURES.iter().any(|feature| feature.streaming.contains(&name.as_str()));
    let scope = if is_streaming { TimeoutScope::Request } else { TimeoutScope::Command };
    Some((*matches.try_get_one(TIMEOUT).ok()??, scope))
}

/// Moves shared flags behind the last word of the command: `ottla -b HOST topic list`.
pub fn in_parsing_order(
    root: &Command,
    mut words: impl Iterator<Item = OsString>,
) -> Vec<OsString> {
    let (mut ordered, mut moved): (Vec<_>, Vec<_>) = (words.next().into_iter().collect(), vec![]);
    let mut command = root;
    while command.has_subcommands()
        && let Some(word) = words.next()
    {
        if let Some(has_value) = word.to_str().and_then(leading_flag) {
            moved.push(word);
            moved.extend(if has_value { None } else { words.next() });
            continue;
        }
        let below = command.find_subcommand(&word);
        ordered.push(word);
        let Some(below) = below else {
            // The parser prints the help, or names the unknown word.
            return ordered.into_iter().chain(words).collect();
        };
        command = below;
    }
    // Without its last word, a command prints its help.
    if !command.has_subcommands() {
        ordered.extend(moved);
    }
    ordered.into_iter().chain(words).collect()
}

/// Whether the word needs no value after it, if it is one of [`LEADING_FLAGS`].
fn leading_flag(word: &str) -> Option<bool> {
    if LEADING_SWITCHES.contains(&word) {
        return Some(true);
    }
    if let Some(value) = ["-b", "-o", "-X"].iter().find_map(|short| word.strip_prefix(short)) {
        return Some(!value.is_empty());
    }
    let name = word.strip_prefix("--")?.split('=').next()?;
    let is_it = |flag: &&str| *flag == name || aliases_of(flag).contains(&name);
    LEADING_FLAGS.iter().any(is_it).then(|| word.contains('='))
}
