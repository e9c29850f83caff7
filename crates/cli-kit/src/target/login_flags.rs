//! The flags and variables that give a command its credentials.

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use ottla_client::credentials::{ClientOptions, ClientProperty};
use ottla_client::failure::Failure;

use super::CONNECTION_HEADING;
use crate::output::{print_error, printable};

/// The heading of these flags in the help.
pub const SECURITY_HEADING: &str = "Security";

const PROFILE: &str = "profile";
const FILE: &str = "command-config";
const PROPERTY: &str = "command-property";
const TLS: &str = "tls";
const NAMESPACE: &str = "namespace";

pub const PROFILE_VARIABLE: &str = "OTTLA_PROFILE";

/// The flags of single options: name, key, value and help. One without help is hidden.
const OPTIONS: [(&str, ClientProperty, &str, &str); 11] = [
    (
        "user",
        ClientProperty::User,
        "NAME",
        "User to log in as. A terminal is asked for a missing password",
    ),
    (
        "password-file",
        ClientProperty::PasswordFile,
        "FILE",
        "File with the password, or - for standard input. OTTLA_PASSWORD may hold it instead",
    ),
    ("password", ClientProperty::Password, "TEXT", ""),
    (
        "token-file",
        ClientProperty::TokenFile,
        "FILE",
        "File with an OAuth access token, or - for standard input. OTTLA_TOKEN may hold it instead",
    ),
    ("token", ClientProperty::Token, "TEXT", ""),
    (
        "sasl-mechanism",
        ClientProperty::Mechanism,
        "NAME",
        "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER. The default is one that the broker offers",
    ),
    (
        "security-protocol",
        ClientProperty::Protocol,
        "NAME",
        "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. The default follows from the other flags",
    ),
    (
        "tls-ca",
        ClientProperty::Trust,
        "FILE",
        "Trusted certificates in PEM, PKCS#12 or JKS; turns TLS on",
    ),
    (
        "tls-v1-ca",
        ClientProperty::V1Roots,
        "FILE",
        "Trusted roots of X.509 version 1 that are authorities. That version cannot say CA:TRUE",
    ),
    ("tls-cert", ClientProperty::Certificate, "FILE", "Client certificate in PEM; turns TLS on"),
    ("tls-key", ClientProperty::Key, "FILE", "Private key of the client certificate, in PEM"),
];

/// See the module.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoginFlags {
    /// The options of the flags, among them `-X`.
    pub flags: ClientOptions,
    variables: ClientOptions,
    /// The properties file, and whether a flag names it.
    file: Option<(PathBuf, bool)>,
    /// The profile, and whether a flag names it.
    pub profile: Option<(String, bool)>,
    /// Whether the command works inside a namespace. Others ignore that of a profile or a file.
    pub has_namespace: bool,
}

impl LoginFlags {
    /// The options of the variables, the file and the flags, in rising strength.
    ///
    /// # Errors
    /// When the file is invalid.
    pub fn options(&self) -> Result<ClientOptions, Failure> {
        if self.flags.has_secret() {
            print_error(
                "warning: other users of this machine can see a secret in an argument; prefer \
                 --password-file or --command-config",
            );
        }
        let lower = match &self.file {
            None => self.variables.clone(),
            Some((path, true)) => self.variables.clone().below(&ClientOptions::read(path)?),
            Some((path, false)) => ClientOptions::read(path)?.below(&self.variables),
        };
        Ok(lower.below(&self.flags))
    }

    /// Whether a warning about the settings mistakes one of these variables for a misspelled setting.
    pub fn explains(warning: &str) -> bool {
        let variable = warning.strip_prefix("environment ").and_then(|rest| rest.split(' ').next());
        variable.is_some_and(|variable| VARIABLES.contains(&variable))
    }
}

/// The variables, each named after its flag.
const VARIABLES: [&str; 14] = [
    "OTTLA_NAMESPACE",
    "OTTLA_USER",
    "OTTLA_PASSWORD_FILE",
    "OTTLA_PASSWORD",
    "OTTLA_TOKEN_FILE",
    "OTTLA_TOKEN",
    "OTTLA_SASL_MECHANISM",
    "OTTLA_SECURITY_PROTOCOL",
    "OTTLA_TLS_CA",
    "OTTLA_TLS_V1_CA",
    "OTTLA_TLS_CERT",
    "OTTLA_TLS_KEY",
    "OTTLA_COMMAND_CONFIG",
    PROFILE_VARIABLE,
];

fn flag(long: &'static str, value: &'static str, help: &'static str) -> Arg {
    let variable = format!("OTTLA_{}", long.to_ascii_uppercase().replace('-', "_"));
    let variable = VARIABLES.into_iter().find(|known| *known == variable);
    let arg = Arg::new(long).long(long).value_name(value).help(help).hide(help.is_empty());
    arg.env(variable).hide_env_values(true).help_heading(SECURITY_HEADING)
}

/// `--profile`, which `ottla profile create` lacks.
pub fn profile_flag() -> Arg {
    flag(PROFILE, "NAME", "Profile with a cluster's addresses and credentials; see `ottla profile`")
}

/// `--namespace`. Its empty default tells [`LoginFlags`] that the command has it.
pub fn namespace_flag() -> Arg {
    let help = "Namespace to work in, for an operator of the cluster. The default is the user's own. \
                Commands about the whole cluster lack this flag";
    let arg = flag(NAMESPACE, "NAME", help).help_heading(CONNECTION_HEADING);
    arg.default_value("").hide_default_value(true)
}

impl Args for LoginFlags {
    fn augment_args(command: Command) -> Command {
        let tls = Arg::new(TLS).long(TLS).action(ArgAction::SetTrue).help_heading(SECURITY_HEADING);
        let property =
            "One entry of such a file, by its name in Java, librdkafka or rpk; repeatable";
        command
            .arg(flag(FILE, "FILE", "Kafka client.properties, of the Java client or librdkafka"))
            .arg(flag(PROPERTY, "KEY=VALUE", property).short('X').action(ArgAction::Append))
            // A secret may begin with a hyphen, and the parser's error would repeat it.
            .args(OPTIONS.map(|(long, _, value, help)| {
                flag(long, value, help).allow_hyphen_values(help.is_empty())
            }))
            .arg(
                tls.help(
                    "Connect with TLS. Without --tls-ca, the system's authorities are trusted",
                ),
            )
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for LoginFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |id: &str| {
            let value = matches.try_get_one::<String>(id).ok()??.clone();
            let is_flag = matches.value_source(id) == Some(ValueSource::CommandLine);
            // An empty variable is unset. An empty flag is a mistake, which must not select a default.
            (is_flag || !value.is_empty()).then_some((value, is_flag))
        };
        let file = given(FILE).map(|(path, is_flag)| (path.into(), is_flag));
        let mut args = Self { file, profile: given(PROFILE), ..Self::default() };
        let invalid = |reason: &str| {
            clap::Error::raw(ErrorKind::ValueValidation, format!("{}\n", printable(reason)))
        };
        for entry in matches.get_many::<String>(PROPERTY).into_iter().flatten() {
            let (name, value) =
                entry.split_once('=').ok_or_else(|| invalid("-X takes KEY=VALUE"))?;
            if !args.flags.add(name, value).map_err(|reason| invalid(&reason))? {
                return Err(invalid(&format!(
                    "-X {name} is not supported; see docs/security/cli.md"
                )));
            }
        }
        args.has_namespace = matches!(matches.try_get_one::<String>(NAMESPACE), Ok(Some(_)));
        let options = OPTIONS.map(|(id, key, ..)| (id, key));
        for (id, key) in options.into_iter().chain([(NAMESPACE, ClientProperty::Namespace)]) {
            match given(id) {
                Some((value, _)) if value.is_empty() => {
                    return Err(invalid(&format!("--{id} is empty")));
                }
                Some((value, true)) => args.flags.set(key, &value),
                Some((value, false)) => args.variables.set(key, &value),
                None => {}
            }
        }
        if args.variables.get(ClientProperty::Namespace).is_some() {
            args.variables.set(ClientProperty::IsNamespaceOptional, "true");
        }
        // A protocol without TLS in a weaker source must not leave a certificate flag unused.
        let has_files = ClientProperty::TLS.iter().any(|key| args.flags.get(*key).is_some());
        let chooses =
            [ClientProperty::Protocol, ClientProperty::Tls].map(|key| args.flags.get(key));
        if matches.get_flag(TLS) || (has_files && chooses == [None; 2]) {
            args.flags.set(ClientProperty::Tls, "true");
        }
        Ok(args)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_flag_turns_tls_on_unless_a_flag_names_the_protocol() {
        for (line, expected) in [
            ("ottla --tls-ca ca.pem", Some("true")),
            ("ottla -X ssl.keystore.location=store.p12", Some("true")),
            ("ottla --tls-ca ca.pem --security-protocol SASL_PLAINTEXT", None),
            ("ottla --tls-ca ca.pem -X tls.enabled=false", Some("false")),
            ("ottla --user alice", None),
        ] {
            let command = LoginFlags::augment_args(Command::new("ottla"));
            let flags = LoginFlags::from_arg_matches(&command.get_matches_from(line.split(' ')));
            let mut weaker = ClientOptions::default();
            weaker.set(ClientProperty::Protocol, "SASL_PLAINTEXT");
            let options = weaker.below(&flags.unwrap().flags);
            assert_eq!(options.get(ClientProperty::Tls), expected, "{line}");
        }
    }
}
