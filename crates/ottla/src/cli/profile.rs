//! `ottla profile`: the addresses and credentials of clusters, by name.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{OutputFormat, print_json, print_rows};
use ottla_cli_kit::profiles::ProfileStore;
use ottla_cli_kit::prompts::{TerminalPrompts, read_secret};
use ottla_cli_kit::target::{ProfileFlags, RegistryFlag};
use ottla_client::credentials::secrets::STANDARD_INPUT;
use ottla_client::credentials::{ClientOptions, ClientProperty, ConnectionSecurity};
use ottla_client::failure::Failure;
use ottla_client::registry::RegistryUrl;
use serde::Serialize;

/// The examples in the help of `ottla profile`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla profile", &["ottla profile list"]),
    ("ottla profile list", &["ottla profile list", "ottla profile list -o json"]),
    (
        "ottla profile create",
        &[
            "ottla profile create dev -b localhost --user admin --password-file admin.password",
            "ottla profile create prod -b 10.0.0.1 --command-config client.properties",
        ],
    ),
    ("ottla profile describe", &["ottla profile describe dev"]),
    (
        "ottla profile use",
        &["ottla profile use dev && ottla topic list", "ottla profile use --none"],
    ),
    ("ottla profile delete", &["ottla profile delete dev"]),
];

/// The commands about profiles.
#[derive(Debug, Subcommand)]
pub enum ProfileCommand {
    /// List the profiles.
    List(ProfileOutput),
    /// Save addresses and credentials under a name, without connecting.
    ///
    /// The profile refers to the files of the flags. It holds the secrets of standard input, of
    /// variables and of a properties file. Without a password, each command asks for it.
    Create(Box<CreateProfileArgs>),
    /// Show a profile, without its secrets.
    Describe {
        /// Profile name.
        name: String,
        #[command(flatten)]
        format: ProfileOutput,
    },
    /// Choose the profile of commands that name no other target.
    Use {
        /// Profile name.
        #[arg(required = true)]
        name: Option<String>,
        /// Choose no profile.
        #[arg(long, conflicts_with = "name")]
        none: bool,
        #[command(flatten)]
        format: ProfileOutput,
    },
    /// Delete a profile.
    Delete {
        /// Profile name.
        name: String,
        #[command(flatten)]
        format: ProfileOutput,
    },
}

/// The form of the answer.
#[derive(Clone, Copy, Debug, Args)]
pub struct ProfileOutput {
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// The profile that `ottla profile create` saves.
#[derive(Debug, Args)]
pub struct CreateProfileArgs {
    /// Profile name.
    name: String,
    /// Replace a profile of this name.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    flags: ProfileFlags,
    #[command(flatten)]
    registry: RegistryFlag,
    #[command(flatten)]
    format: ProfileOutput,
}

#[derive(Serialize)]
struct ProfileRow {
    name: String,
    current: bool,
    file: String,
    /// Secrets are masked.
    properties: BTreeMap<&'static str, String>,
}

/// Runs a command about profiles.
pub fn run_profile(command: &ProfileCommand) -> Result<(), Failure> {
    let store = ProfileStore::of_user()?;
    match command {
        ProfileCommand::List(format) => list(&store, format.output),
        ProfileCommand::Create(args) => create(&store, args),
        ProfileCommand::Describe { name, format } => {
            let row = row_of(&store, name)?;
            match format.output {
                OutputFormat::Json => print_json("Profile", &[row]),
                OutputFormat::Table => {
                    let rows = row.properties.into_iter().map(|(key, value)| [key.into(), value]);
                    print_rows(["PROPERTY", "VALUE"], rows)
                }
            }
        }
        ProfileCommand::Use { name, none, format } => {
            let name = name.as_deref().filter(|_| !none);
            name.map(|name| store.read(name)).transpose()?;
            let target = name.unwrap_or_default();
            if store.current().as_deref() == name {
                let message = "already chosen; nothing was changed".to_owned();
                return ChangeReport::unchanged("use", target, message).print(format.output);
            }
            store.set_current(name)?;
            ChangeReport::done("use", target).print(format.output)
        }
        ProfileCommand::Delete { name, format } => {
            store.delete(name)?;
            ChangeReport::done("delete", name).print(format.output)
        }
    }
}

fn row_of(store: &ProfileStore, name: &str) -> Result<ProfileRow, Failure> {
    let options = store.read(name)?;
    Ok(ProfileRow {
        name: name.to_owned(),
        current: store.current().as_deref() == Some(name),
        file: store.path(name)?.display().to_string(),
        properties: options.shown().into_iter().map(|(key, value)| (key, value.into())).collect(),
    })
}

fn list(store: &ProfileStore, output: OutputFormat) -> Result<(), Failure> {
    let rows: Result<Vec<_>, _> = store.names()?.iter().map(|name| row_of(store, name)).collect();
    let rows = rows?;
    if output == OutputFormat::Json {
        return print_json("Profile", &rows);
    }
    let cells = rows.iter().map(|row| {
        let [bootstrap, admin, user] =
            [ClientProperty::Bootstrap, ClientProperty::Admin, ClientProperty::User]
                .map(|key| cell(row.properties.get(key.name())));
        [row.name.clone(), cell(row.current.then_some("yes")), bootstrap, admin, user]
    });
    print_rows(["PROFILE", "CURRENT", "BOOTSTRAP", "ADMIN", "USER"], cells)
}

fn create(store: &ProfileStore, args: &CreateProfileArgs) -> Result<(), Failure> {
    let name = &args.name;
    if store.path(name)?.exists() && !args.force {
        return Err(Failure::new(format!("profile {name} already exists; --force replaces it")));
    }
    let mut options = args.flags.options()?;
    if let Some(urls) = args.registry.given() {
        RegistryUrl::parse_list(urls)?;
        options.set(ClientProperty::RegistryUrl, urls);
    }
    // Standard input and pipes have their secrets only once.
    for (file, key, prompt) in [
        (ClientProperty::PasswordFile, ClientProperty::Password, "Password"),
        (ClientProperty::TokenFile, ClientProperty::Token, "Token"),
    ] {
        let Some(path) = options.path(file) else { continue };
        if path.as_os_str() == STANDARD_INPUT || !path.is_file() {
            options.set(key, &read_secret(&path, prompt)?);
            options.set(file, "");
        }
    }
    // The check must not ask for a password that the profile leaves out.
    let mut any_password = ClientOptions::default();
    any_password.set(ClientProperty::Password, "unused");
    ConnectionSecurity::new(&any_password.below(&options), None, &TerminalPrompts)?;
    store.write(name, &options)?;
    ChangeReport::done("create", name).print(args.format.output)
}
