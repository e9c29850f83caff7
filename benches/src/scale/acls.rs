//! The CPU time of small produces and fetches without authorization, and with 10,000 users and 100,000 ACLs.
//!
//! Small requests are the worst case, because a decision costs the same for any size. Both servers run at once, and
//! take turns under the same load. The figures are medians.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, FetchRequest, ProduceRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use ottla_benches::latency::median;
use ottla_model::{AclOperation, AclPermission, PatternType, ResourceType, ScramMechanism};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, ports, topic};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::table::{Table, one_digit};

const USERS: usize = 10_000;
const ACLS_PER_USER: usize = 10;
/// The users that log in. Each has a connection and a topic.
const CLIENTS: usize = 16;
/// The users of one request.
const CHUNK: usize = 500;
const PASSWORD: &str = "secret";
const ITERATIONS: u32 = 4_096;
/// The produces that a client has in flight.
const IN_FLIGHT: usize = 5;
const ROUNDS: usize = 15;
const LOAD: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
enum MeasuredApi {
    Produce,
    Fetch,
}

/// A server and its clients, by the numbers of their users.
struct Tenancy {
    server: Ottla,
    clients: Vec<(usize, RawClient)>,
    scratch: Scratch,
}

/// See the module.
pub async fn run() -> Result<()> {
    let mut sides = [Tenancy::start(false).await?, Tenancy::start(true).await?];
    let table =
        Table::begin(&["CPU of a request", "without ACLs (µs)", "with ACLs (µs)", "growth (%)"]);
    for api in [MeasuredApi::Produce, MeasuredApi::Fetch] {
        let mut samples = [Vec::new(), Vec::new()];
        for round in 0..ROUNDS {
            for side in [round % 2, 1 - round % 2] {
                samples[side].push(sides[side].microseconds(api).await?);
            }
        }
        // Each round is compared in itself, because the machine's speed drifts.
        let rounds = samples[0].iter().zip(&samples[1]);
        let growths: Vec<f64> =
            rounds.map(|(without, with)| 100.0 * (with / without - 1.0)).collect();
        let [without, with] = samples;
        let [without, with, growth] = [without, with, growths].map(|mut figures| {
            figures.sort_by(f64::total_cmp);
            median(&figures).map(one_digit).unwrap_or_default()
        });
        table.row(&[format!("{api:?}"), without, with, growth]);
    }
    for mut side in sides {
        side.server.stop().await?;
        side.scratch.done();
    }
    Ok(())
}

impl Tenancy {
    async fn start(has_acls: bool) -> Result<Self> {
        let scratch = Scratch::new(&format!("scale-acls-{has_acls}"))?;
        let address = format!("127.0.0.1:{}", ports::free()?);
        let mut server = Ottla::new(&scratch, "ottla")?
            .env("OTTLA__KAFKA__LISTENERS", &format!("SASL_PLAINTEXT://{address}"))
            .env("OTTLA__SECURITY__AUTHORIZATION", &has_acls.to_string())
            .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS")
            .env("OTTLA__LOG__FILTER", "warn,ottla::audit=off");
        server.start().await?;
        let mut operator = RawClient::connect(&server.bootstrap()).await?;
        let users: Vec<usize> = (0..if has_acls { USERS } else { CLIENTS }).collect();
        for users in users.chunks(CHUNK) {
            create_users(&mut operator, users).await?;
            if has_acls {
                create_acls(&mut operator, users).await?;
            }
        }
        let mut clients = Vec::new();
        for user in 0..CLIENTS {
            topic::create(&server.bootstrap(), &topic_of(user), 1).await?;
            clients.push((user, log_in(&address, user).await?));
        }
        Ok(Self { server, clients, scratch })
    }

    /// The server's CPU time for one request.
    async fn microseconds(&mut self, api: MeasuredApi) -> Result<f64> {
        let before = self.server.process()?.cpu_seconds()?;
        let mut running = JoinSet::new();
        for (user, mut client) in self.clients.drain(..) {
            running.spawn(async move { (send(&mut client, user, api).await, (user, client)) });
        }
        let mut requests = 0;
        while let Some(ended) = running.join_next().await {
            let (count, client) = ended?;
            requests += count?;
            self.clients.push(client);
        }
        Ok(1e6 * (self.server.process()?.cpu_seconds()? - before) / requests as f64)
    }
}

fn topic_of(user: usize) -> String {
    format!("team-{user}.orders")
}

async fn create_users(operator: &mut RawClient, users: &[usize]) -> Result<()> {
    let salted = ottla_sasl::salted_password(ScramMechanism::Sha256, PASSWORD, b"salt", ITERATIONS);
    let upsertion = |user: &usize| {
        ScramCredentialUpsertion::default()
            .with_name(format!("user-{user}").into())
            .with_mechanism(ScramMechanism::Sha256.code())
            .with_iterations(ITERATIONS as i32)
            .with_salt("salt".into())
            .with_salted_password(salted.clone().into())
    };
    let upsertions = users.iter().map(upsertion).collect();
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(upsertions);
    let refused =
        operator.call(0, &request).await?.results.into_iter().find(|it| it.error_code != 0);
    ensure!(refused.is_none(), "{refused:?}");
    Ok(())
}

/// Each user may read and write its own prefix. Its other ACLs are on the topics of the clients, so that each decision
/// has thousands of ACLs of other users on its resource.
async fn create_acls(operator: &mut RawClient, users: &[usize]) -> Result<()> {
    let acl = |user: usize, at: usize| {
        let (pattern, name, operation) = match at {
            0 => (PatternType::Prefixed, format!("team-{user}."), AclOperation::Read),
            1 => (PatternType::Prefixed, format!("team-{user}."), AclOperation::Write),
            _ => (PatternType::Literal, topic_of((user + at) % CLIENTS), AclOperation::Describe),
        };
        AclCreation::default()
            .with_resource_type(ResourceType::Topic.code())
            .with_resource_pattern_type(pattern.code())
            .with_resource_name(name.into())
            .with_principal(format!("User:user-{user}").into())
            .with_host("*".into())
            .with_operation(operation.code())
            .with_permission_type(AclPermission::Allow.code())
    };
    let acls = users.iter().flat_map(|user| (0..ACLS_PER_USER).map(move |at| acl(*user, at)));
    let request = CreateAclsRequest::default().with_creations(acls.collect());
    let refused =
        operator.call(3, &request).await?.results.into_iter().find(|it| it.error_code != 0);
    ensure!(refused.is_none(), "{refused:?}");
    Ok(())
}

async fn log_in(address: &str, user: usize) -> Result<RawClient> {
    let mut client = RawClient::connect(address).await?;
    client.call(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into())).await?;
    let message = format!("\0user-{user}\0{PASSWORD}");
    let login = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let response = client.call(2, &login).await?;
    ensure!(response.error_code == 0, "{response:?}");
    Ok(client)
}

/// Sends requests of one record for the time of a load. Returns their number.
async fn send(client: &mut RawClient, user: usize, api: MeasuredApi) -> Result<usize> {
    let (name, end, mut count) = (topic_of(user), Instant::now() + LOAD, 0);
    let now = ottla_env::Clock::system().now().0;
    let produce = topic::produce_request(&name, 0, topic::batch(&["v".repeat(100)], now, None)?);
    let last = topic::end(client, &name, 0).await? - 1;
    let fetch = topic::fetch_request(&name, 0, last);
    while Instant::now() < end {
        for _ in 0..IN_FLIGHT {
            match api {
                MeasuredApi::Produce => client.send(version::PRODUCE, &produce).await?,
                MeasuredApi::Fetch => client.send(version::FETCH, &fetch).await?,
            }
        }
        for _ in 0..IN_FLIGHT {
            let code = match api {
                MeasuredApi::Produce => {
                    let response = client.receive::<ProduceRequest>().await?;
                    response.responses[0].partition_responses[0].error_code
                }
                MeasuredApi::Fetch => {
                    client.receive::<FetchRequest>().await?.responses[0].partitions[0].error_code
                }
            };
            ensure!(code == 0, "{api:?} failed with {code}");
        }
        count += IN_FLIGHT;
    }
    Ok(count)
}
