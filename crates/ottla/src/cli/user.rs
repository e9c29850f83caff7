//! `ottla user`: the users that log in with a password, over the Kafka protocol (KIP-554).

use std::path::PathBuf;

use clap::{Args, Subcommand};
use ottla_admin::api::Revocation;
use ottla_admin::api::table::REVOKE_USER;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{
    OutputFormat, confirm, counted, print_error, print_json, print_rows, printable,
};
use ottla_cli_kit::prompts::{ask, has_terminal, read_secret};
use ottla_cli_kit::runtime::block_on;
use ottla_client::cluster::ClusterClient;
use ottla_client::credentials::secrets::STANDARD_INPUT;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::topic_changes::confirm_earlier_changes;
use ottla_client::users::{CredentialRow, LIST, delete_user, set_password, users};
use ottla_model::ScramMechanism;
use ottla_operations::rule_flaws::user_flaw;

use crate::cli::topic::change::connect;

const NEW_PASSWORD_VARIABLE: &str = "OTTLA_NEW_PASSWORD";

/// The examples in the help of `ottla user`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla user", &["ottla user list"]),
    ("ottla user list", &["ottla user list", "ottla user list --command-config client.properties"]),
    (
        "ottla user create",
        &[
            "ottla user create alice --new-password-file alice.password",
            "ottla user create bob --mechanism SCRAM-SHA-512 --iterations 8192 < bob.password",
            "ottla namespace create shop && ottla user create sam --namespace shop < bob.password",
        ],
    ),
    ("ottla user describe", &["ottla user describe alice", "ottla user describe alice -o json"]),
    ("ottla user alter", &["ottla user alter bob --new-password-file bob.password"]),
    ("ottla user delete", &["ottla user delete bob --dry-run", "ottla user delete bob --yes"]),
    ("ottla user revoke", &["ottla user revoke alice"]),
];

/// The commands about users.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// List the stored users. The bootstrap user is a setting, and is not among them.
    List(NodeArgs),
    /// Create a user who logs in by SCRAM or PLAIN.
    ///
    /// With --namespace, every client of this user works in that namespace. A name is unique in the
    /// whole cluster.
    Create {
        #[command(flatten)]
        password: NewPasswordArgs,
        /// Succeed if the user exists, and keep the password.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Show a user's mechanisms and iterations.
    Describe {
        /// User name.
        name: String,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Replace a user's password.
    ///
    /// The old password stops working for every mechanism, and the user's console logins, tunnels and
    /// delegation tokens end. Kafka connections continue until they authenticate again, or until
    /// `ottla user revoke`.
    Alter(NewPasswordArgs),
    /// Delete a user's password, and end all its logins; asks for confirmation. The user's ACLs and
    /// quotas stay.
    Delete(DeleteUserArgs),
    /// End a user's connections, console logins, tunnels, delegation tokens and dead letters at once.
    ///
    /// The user can log in again with its password or a new access token. After a leak, run
    /// `ottla user alter` first.
    Revoke {
        /// User name; also one that only tokens or certificates have.
        name: String,
        /// Show the cluster and the user, without ending anything.
        #[arg(long)]
        dry_run: bool,
        /// Accepted for scripts; there is no prompt.
        #[arg(long, hide = true)]
        yes: bool,
        #[command(flatten)]
        node: NodeArgs,
    },
}

/// The user and the password of `ottla user create` and `alter`.
#[derive(Debug, Args)]
pub struct NewPasswordArgs {
    /// User name.
    name: String,
    /// File with the new password. The default is OTTLA_NEW_PASSWORD, or else a prompt or standard input.
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
    /// SCRAM mechanisms of the password. The default is both, or those that the user has.
    #[arg(long, value_name = "NAME", value_delimiter = ',', ignore_case = true)]
    #[arg(value_parser = ["SCRAM-SHA-256", "SCRAM-SHA-512"])]
    mechanism: Vec<String>,
    /// Iterations of the hash, from 4096 to 16384. The default is 4096, or those that the user has.
    #[arg(long, value_name = "COUNT")]
    iterations: Option<u16>,
    #[command(flatten)]
    node: NodeArgs,
}

/// The user that `ottla user delete` deletes.
#[derive(Debug, Args)]
pub struct DeleteUserArgs {
    /// User name.
    name: String,
    /// Succeed if the user does not exist.
    #[arg(long)]
    if_exists: bool,
    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs a command about users.
pub fn run_user(command: &UserCommand) -> Result<(), Failure> {
    match command {
        UserCommand::List(node) => block_on(show(None, node)),
        UserCommand::Describe { name, node } => block_on(show(Some(name), node)),
        UserCommand::Create { password, if_not_exists } => {
            block_on(create(password, *if_not_exists))
        }
        UserCommand::Alter(password) => block_on(alter(password)),
        UserCommand::Delete(args) => block_on(delete(args)),
        UserCommand::Revoke { name, dry_run, node, .. } => block_on(revoke(name, *dry_run, node)),
    }
}

fn missing_user(name: &str) -> Failure {
    Failure::new(printable(&format!("user {name} does not exist; see `{LIST}`")))
        .with_kind(FailureKind::NotFound)
}

async fn show(name: Option<&str>, node: &NodeArgs) -> Result<(), Failure> {
    let users = users(&mut ClusterClient::open(node.address.broker().await?).await?, name).await?;
    if let Some(name) = name.filter(|_| users.is_empty()) {
        return Err(missing_user(name));
    }
    if node.output == OutputFormat::Json {
        return print_json("User", &users);
    }
    let rows = users.iter().flat_map(|user| {
        let credentials = user.credentials.iter();
        credentials.map(|one| [user.name.clone(), one.mechanism.into(), one.iterations.to_string()])
    });
    print_rows(["USER", "MECHANISM", ">ITERATIONS"], rows)
}

async fn create(args: &NewPasswordArgs, if_not_exists: bool) -> Result<(), Failure> {
    let name = &args.name;
    if let Some(bare) = name.strip_prefix("User:") {
        return Err(Failure::of_usage(&format!("{name} is a principal; its user name is {bare}")));
    }
    let mut client = connect(&args.node.address, false).await?;
    let change = match users(&mut client, Some(name)).await?.pop() {
        None => {
            store_password(&mut client, args, &[]).await?;
            ChangeReport::done("create", name)
        }
        Some(_) if if_not_exists => {
            let message = format!("user {name} already exists; nothing was created");
            ChangeReport::unchanged("create", name, message).confirmed(&mut client).await?
        }
        Some(_) => {
            return Err(Failure::new(printable(&format!(
                "user {name} already exists; see `ottla user alter`, or pass --if-not-exists"
            ))));
        }
    };
    change.print(args.node.output)
}

async fn alter(args: &NewPasswordArgs) -> Result<(), Failure> {
    let mut client = connect(&args.node.address, false).await?;
    let user = users(&mut client, Some(&args.name)).await?.pop();
    let user = user.ok_or_else(|| missing_user(&args.name))?;
    store_password(&mut client, args, &user.credentials).await?;
    ChangeReport::done("alter", &args.name).print(args.node.output)
}

async fn store_password(
    client: &mut ClusterClient,
    args: &NewPasswordArgs,
    old: &[CredentialRow],
) -> Result<(), Failure> {
    let had = |hash: ScramMechanism| old.iter().find(|one| one.hash == hash);
    let is_wanted = |hash: ScramMechanism| match args.mechanism.is_empty() {
        true => old.is_empty() || had(hash).is_some(),
        false => args.mechanism.iter().any(|name| name.eq_ignore_ascii_case(hash.name())),
    };
    let wanted = ScramMechanism::ALL.iter().copied().filter(|hash| is_wanted(*hash)).map(|hash| {
        let kept = had(hash).and_then(|one| u16::try_from(one.iterations).ok());
        (hash, args.iterations.or(kept).map_or(ottla_sasl::limits::ITERATIONS_MIN, u32::from))
    });
    set_password(client, &args.name, &new_password(args)?, &wanted.collect::<Vec<_>>(), old).await
}

fn new_password(args: &NewPasswordArgs) -> Result<String, Failure> {
    let prompt = format!("New password of {}", args.name);
    let variable = std::env::var(NEW_PASSWORD_VARIABLE).ok().filter(|text| !text.is_empty());
    match (&args.new_password_file, variable) {
        (Some(path), _) => read_secret(path, &prompt),
        (None, Some(password)) => Ok(password),
        (None, None) if has_terminal() => match (ask(&prompt)?, ask("Repeat it")?) {
            (first, second) if first == second => Ok(first),
            _ => Err(Failure::new("the passwords differ; nothing was changed")),
        },
        (None, None) => read_secret(STANDARD_INPUT.as_ref(), &prompt).map_err(|failure| {
            failure
                .with_advice(&format!("pass --new-password-file, or set {NEW_PASSWORD_VARIABLE}"))
        }),
    }
}

async fn delete(args: &DeleteUserArgs) -> Result<(), Failure> {
    let (name, unchanged) = (&args.name, "nothing was deleted");
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let user = users(&mut client, Some(name)).await?.pop();
    if user.is_none() && !args.dry_run {
        confirm_earlier_changes(&mut client).await?;
    }
    let finding =
        format!("user {name} {}", if user.is_some() { "exists" } else { "does not exist" });
    let message = format!("{finding}; {unchanged}");
    let report = match user {
        None if !args.if_exists => return Err(missing_user(name)),
        _ if args.dry_run => ChangeReport::dry_run("delete", name, message),
        None => ChangeReport::unchanged("delete", name, message),
        Some(user) => {
            if !args.yes {
                confirm(&format!("This deletes the password of user {name}."), name, unchanged)?;
            }
            delete_user(&mut client, &user).await?;
            ChangeReport::done("delete", name)
        }
    };
    report.print(args.node.output)
}

async fn revoke(name: &str, dry_run: bool, node: &NodeArgs) -> Result<(), Failure> {
    let user = name.strip_prefix("User:").unwrap_or(name);
    let admin = node.address.announced_namespace_admin().await?;
    if dry_run {
        let message = format!("the logins of {user} would end; nothing was changed");
        return ChangeReport::dry_run("revoke", user, message).print(node.output);
    }
    let outcome = admin.ask(REVOKE_USER, &Revocation { user: user.to_owned() }).await?;
    if let Some(flaw) = user_flaw(user).filter(|_| !outcome.has_password) {
        return Err(Failure::of_usage(&format!("nobody is likely to be named {user:?}: {flaw}")));
    }
    let tokens = counted(outcome.tokens, "delegation token");
    let mut message = format!("the logins of {user} have ended, with {tokens}");
    if outcome.dead_letter_groups > 0 {
        let groups = counted(outcome.dead_letter_groups, "group");
        message += &format!("; the dead letters of {groups} wait until their topic is set again");
    }
    print_error(&printable(&match outcome.has_password {
        true => {
            "note: the user's password still logs in; `ottla user alter` replaces it".to_owned()
        }
        false => format!("note: {user} has no password here; check the name if it should have one"),
    }));
    ChangeReport::done("revoke", user).saying(message).print(node.output)
}
