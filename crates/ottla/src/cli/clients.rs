//! `ottla client`: the connected clients of all brokers.

use clap::Subcommand;
use ottla_admin::api::table::LIST_CLIENTS;
use ottla_admin::api::{ClientList, ListQuery};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, human_bytes, print_error, print_json_with, print_rows};
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;
use ottla_monitor::activity::ConnectedClient;
use ottla_monitor::client_failure::ClientFailure;

/// The examples in the help of `ottla client`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla client", &["ottla client list"]),
    ("ottla client list", &["ottla client list", "ottla client list --search librdkafka -o json"]),
];

/// The commands about clients.
#[derive(Debug, Subcommand)]
pub enum ClientCommand {
    /// List the connected clients with their library, zone, user and rates, the busiest first.
    ///
    /// A client has a row for each broker. Rates are of the last 5 to 20 seconds. The errors and throttles that
    /// clients keep getting follow on standard error, and are the `failures` of the JSON.
    List {
        /// Only clients with this text in their id, user, host, library or zone.
        #[arg(long, value_name = "TEXT")]
        search: Option<String>,
        #[command(flatten)]
        node: NodeArgs,
    },
}

/// Runs a command about clients.
pub fn run_client(ClientCommand::List { search, node }: &ClientCommand) -> Result<(), Failure> {
    let query = ListQuery::longest_page(search.as_deref().unwrap_or_default());
    let ClientList { items, total, failures, errors } =
        block_on(async { node.address.admin().await?.ask(LIST_CLIENTS, &query).await })?;
    match node.output {
        OutputFormat::Json => print_json_with("Client", &items, "failures", &failures)?,
        OutputFormat::Table => {
            let heads = [
                "CLIENT-ID",
                "USER",
                "HOST",
                "LIBRARY",
                "ZONE",
                ">BROKER",
                ">CONNECTIONS",
                ">REQUESTS/S",
                ">PRODUCED/S",
                ">FETCHED/S",
                ">BATCH",
            ];
            print_rows(heads, items.iter().map(row))?;
            failures.iter().for_each(|failure| print_error(&warning(failure)));
        }
    }
    if total > items.len() {
        print_error(&format!(
            "note: {} of {total} clients; --search finds the others",
            items.len()
        ));
    }
    Failure::if_partial(&errors)
}

fn warning(failure: &ClientFailure) -> String {
    let ClientFailure { broker, count, seconds, cause, remedy, .. } = failure;
    format!(
        "warning: {}: {cause} ({}, {count} times in {seconds} s at broker {broker}); {remedy}",
        failure.client(),
        failure.summary()
    )
}

fn row(client: &ConnectedClient) -> [String; 11] {
    let text = |text: &str| if text.is_empty() { "-" } else { text }.to_owned();
    let bytes = |bytes: f64| if bytes >= 1.0 { human_bytes(bytes as u64) } else { text("") };
    [
        text(&client.client_id),
        text(&client.user),
        text(&client.host),
        text(&client.library),
        text(&client.zone),
        client.broker.to_string(),
        client.connections.to_string(),
        format!("{:.1}", client.requests_per_second),
        bytes(client.produced_bytes_per_second),
        bytes(client.fetched_bytes_per_second),
        bytes(client.produced_bytes_per_second / client.batches_per_second),
    ]
}
