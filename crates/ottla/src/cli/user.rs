//! `ottla user`: the users that log in with a password, over the Kafka protocol (KIP-554).
//!
//! A password never leaves this process: brokers get it salted and hashed.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};
use ottla_model::ScramMechanism;
use ottla_sasl::{new_salt, salted_password};
use serde::Serialize;

use crate::cli::args::NodeArgs;
use crate::cli::change_report::ChangeReport;
use crate::cli::examples::Examples;
use crate::cli::topic::change::connect;
use crate::client::cluster::{ClusterClient, check_code};
use crate::client::kafka::text;
use crate::credentials::secrets::{STANDARD_INPUT, ask, has_terminal, read_secret};
use crate::exit::{Failure, NOT_FOUND, PARTLY_DONE};
use crate::output::{OutputFormat, confirm, print_json, print_rows, printable};
use crate::runtime::block_on;

const VERSION: i16 = 0;
const NO_SUCH_USER: i16 = ResponseError::ResourceNotFound.code();

const LIST: &str = "ottla user list";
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
        ],
    ),
    ("ottla user describe", &["ottla user describe alice", "ottla user describe alice -o json"]),
    ("ottla user alter", &["ottla user alter bob --new-password-file bob.password"]),
    ("ottla user delete", &["ottla user delete bob --dry-run", "ottla user delete bob --yes"]),
];

/// The commands about users.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// List the stored users. The bootstrap user is a setting, and is not among them.
    List(NodeArgs),
    /// Create a user who logs in by SCRAM or PLAIN.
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
    /// The old password stops working for every mechanism. Open connections continue until they
    /// authenticate again.
    Alter(NewPasswordArgs),
    /// Delete a user's password; asks for confirmation. The user's ACLs and quotas stay.
    Delete(DeleteUserArgs),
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

#[derive(Serialize)]
struct UserRow {
    name: String,
    credentials: Vec<CredentialRow>,
}

#[derive(Serialize)]
struct CredentialRow {
    mechanism: &'static str,
    iterations: i32,
    #[serde(skip)]
    hash: ScramMechanism,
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
    }
}

/// The user with this name, or all.
async fn users(client: &mut ClusterClient, name: Option<&str>) -> Result<Vec<UserRow>, Failure> {
    let asked = name.map(|name| vec![UserName::default().with_name(text(name))]);
    let request = DescribeUserScramCredentialsRequest::default().with_users(asked);
    let response = client.read(VERSION, &request).await?;
    check_code("cannot read the users", response.error_code, &response.error_message)?;
    let mut users = Vec::new();
    for one in response.results.iter().filter(|one| one.error_code != NO_SUCH_USER) {
        check_code(format_args!("user {}", one.user), one.error_code, &one.error_message)?;
        let credentials = one.credential_infos.iter().filter_map(|info| {
            let hash = ScramMechanism::of_code(info.mechanism)?;
            Some(CredentialRow { mechanism: hash.name(), iterations: info.iterations, hash })
        });
        users.push(UserRow { name: one.user.to_string(), credentials: credentials.collect() });
    }
    users.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(users)
}

fn missing_user(name: &str) -> Failure {
    Failure::new(printable(&format!("user {name} does not exist; see `{LIST}`")))
        .with_code(NOT_FOUND)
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
            ChangeReport::unchanged("create", name, message)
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

/// Stores the new password, and then deletes the credentials that still have the old one.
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
    let password = new_password(args)?;
    let upsertions =
        ScramMechanism::ALL.iter().copied().filter(|hash| is_wanted(*hash)).map(|hash| {
            let kept = had(hash).and_then(|one| u16::try_from(one.iterations).ok());
            let iterations =
                args.iterations.or(kept).map_or(ottla_sasl::limits::ITERATIONS_MIN, u32::from);
            let salt = new_salt();
            let upsertion = ScramCredentialUpsertion::default()
                .with_name(text(&args.name))
                .with_mechanism(hash.code())
                .with_iterations(iterations.cast_signed())
                .with_salted_password(salted_password(hash, &password, &salt, iterations).into())
                .with_salt(salt.into());
            AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])
        });
    let deletions =
        old.iter().filter(|one| !is_wanted(one.hash)).map(|one| deletion(&args.name, one));
    change(client, &args.name, upsertions.chain(deletions).collect()).await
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

fn deletion(name: &str, credential: &CredentialRow) -> AlterUserScramCredentialsRequest {
    let deletion = ScramCredentialDeletion::default().with_name(text(name));
    let deletion = deletion.with_mechanism(credential.hash.code());
    AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])
}

/// Sends the requests in order. Kafka's protocol changes one credential of a user at a time.
async fn change(
    client: &mut ClusterClient,
    name: &str,
    requests: Vec<AlterUserScramCredentialsRequest>,
) -> Result<(), Failure> {
    for (done, request) in requests.iter().enumerate() {
        let result = client.change(VERSION, request, LIST).await.and_then(|response| {
            let result = response.results.first();
            let result = result.ok_or_else(|| Failure::new("the broker reports no result"))?;
            check_code(format_args!("user {name}"), result.error_code, &result.error_message)
        });
        result.map_err(|failure| match done {
            0 => failure,
            _ => failure.with_advice("one mechanism is already changed").with_code(PARTLY_DONE),
        })?;
    }
    Ok(())
}

async fn delete(args: &DeleteUserArgs) -> Result<(), Failure> {
    let (name, unchanged) = (&args.name, "nothing was deleted");
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let user = users(&mut client, Some(name)).await?.pop();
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
            let deletions = user.credentials.iter().map(|one| deletion(name, one));
            change(&mut client, name, deletions.collect()).await?;
            ChangeReport::done("delete", name)
        }
    };
    report.print(args.node.output)
}
