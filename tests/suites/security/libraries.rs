//! Every client library, Connect and Kafka's shell tools work over SASL_SSL, with each mechanism that they have.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_model::SaslMechanism::{OauthBearer, Plain, ScramSha256, ScramSha512};
use ottla_tests::connect::ConnectWorker;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, Login, OidcProvider, SecurityFiles, Vault};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, kcat, process};
use serde_json::json;
use tokio::task::JoinSet;

const USER: &str = "alice";
/// The topics and groups that the users may use begin with it.
const PREFIX: &str = "app-";
const RECORDS: u64 = 20;
const HOUR: Duration = Duration::from_secs(3_600);

/// A server with all mechanisms, and a login for each.
struct Secured {
    files: SecurityFiles,
    provider: OidcProvider,
    server: Ottla,
    logins: [Login; 4],
}

impl Secured {
    async fn start(scratch: &Scratch, token_lifetime: Duration) -> Result<Self> {
        let (files, provider) =
            (SecurityFiles::new(scratch)?, OidcProvider::start(scratch, token_lifetime).await?);
        let server = provider.configure(files.secure(Ottla::new(scratch, "ottla")?));
        // Each group has one member, which need not wait for others.
        let mut server = server.env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0ms");
        server.start().await?;
        files.create_user(&server, USER).await?;
        for user in [USER, OidcProvider::CLIENT] {
            files.allow(&server, user, PREFIX).await?;
        }
        let [plain, short, long] =
            [Plain, ScramSha256, ScramSha512].map(|one| files.login(USER, one));
        let logins = [plain, short, long, provider.login(&files).await?];
        Ok(Self { files, provider, server, logins })
    }

    async fn create_topic(&self, name: &str) -> Result<String> {
        let name = format!("{PREFIX}{name}");
        self.files.ask(&self.server, &format!("topic create {name}")).await?;
        Ok(name)
    }
}

fn write<'a>(client: Client, bootstrap: &'a str, topic: &'a str) -> Write<'a> {
    let (idempotent, pause) = (client.has_idempotence(), Duration::ZERO);
    Write {
        bootstrap,
        topic,
        partitions: 1,
        count: RECORDS,
        seed: 1,
        codec: "none",
        idempotent,
        pause,
    }
}

/// Writes with each login, and reads all of it with the last one.
async fn write_and_read(
    client: Client,
    bootstrap: &str,
    topic: &str,
    logins: &[Login],
) -> Result<()> {
    let files = logins.iter().map(|login| login.file(client)).collect::<Result<Vec<_>>>()?;
    let (last, count) = (files.last().context("no login")?, RECORDS * files.len() as u64);
    if client == Client::Kcat {
        return with_kcat(bootstrap, topic, &files).await;
    }
    for file in &files {
        client
            .produce_with(&write(client, bootstrap, topic), &["--login", file])
            .await
            .context(file.clone())?;
    }
    let read = Read { bootstrap, topic, partitions: 1, count };
    let mode = if client == Client::Rskafka { "consume" } else { "group" };
    let report = client.read(mode, &read, &["--group", topic, "--login", last]).await?;
    ensure!(report.ranges == [(0, (0, count as i64))].into(), "{report:?}");
    Ok(())
}

async fn with_kcat(bootstrap: &str, topic: &str, files: &[String]) -> Result<()> {
    for (offset, file) in files.iter().enumerate() {
        let mut command = kcat::command()?;
        command.args(["-F", file, "-b", bootstrap, "-P", "-t", topic]);
        let output = process::output(command, b"value\n", SOON).await?;
        ensure!(output.status.success(), "{file}: {output:?}");
        let mut command = kcat::command()?;
        command.args([
            "-F",
            file,
            "-b",
            bootstrap,
            "-C",
            "-t",
            topic,
            "-o",
            &offset.to_string(),
            "-c",
            "1",
        ]);
        ensure!(process::run(command, SOON).await? == "value\n", "{file}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn every_library_works_with_each_mechanism_that_it_has() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "old-confluent", "java", "go", "node");
    use_each_mechanism(Client::every().filter(|client| !client.is_slow_to_install())).await
}

#[tokio::test]
#[ignore = "make test-long"]
async fn rskafka_and_confluent_javascript_work_with_each_mechanism() -> Result<()> {
    ottla_tests::isolate!(Light, "node", "node-native", "rskafka");
    use_each_mechanism(Client::every().filter(|client| client.is_slow_to_install())).await
}

async fn use_each_mechanism(libraries: impl Iterator<Item = Client>) -> Result<()> {
    let scratch = Scratch::new("security-libraries")?;
    let secured = Secured::start(&scratch, HOUR).await?;
    let mut clients = JoinSet::new();
    for (turn, client) in libraries.enumerate() {
        let (bootstrap, topic) =
            (secured.server.bootstrap(), secured.create_topic(client.name()).await?);
        let mut logins: Vec<_> =
            secured.logins.iter().filter(|login| login.suits(client)).cloned().collect();
        let shift = turn % logins.len();
        logins.rotate_left(shift);
        clients.spawn(async move {
            write_and_read(client, &bootstrap, &topic, &logins).await.context(client.name())
        });
        if clients.len() == 4 {
            clients.join_next().await.context("no client")???;
        }
    }
    clients.join_all().await.into_iter().collect::<Result<()>>()?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn connect_and_the_shell_tools_work_with_each_mechanism() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka", "node");
    let scratch = Scratch::new("security-tools")?;
    let secured = Secured::start(&scratch, HOUR).await?;
    let topic = secured.create_topic("lines").await?;
    tokio::try_join!(copy_with_connect(&scratch, &secured, &topic), use_tools(&secured, &topic))?;
    scratch.done();
    Ok(())
}

/// The worker and the three kinds of its connectors' clients have a mechanism each.
async fn copy_with_connect(scratch: &Scratch, secured: &Secured, topic: &str) -> Result<()> {
    let Secured { files, server, provider, logins: [plain, short, long, bearer] } = secured;
    files.allow(server, USER, "connect").await?;
    let clients = [(long, ""), (bearer, "producer."), (short, "consumer."), (plain, "admin.")];
    let settings: String = clients.map(|(login, prefix)| login.for_java(prefix)).concat();
    let token_url = provider.token_url();
    let mut worker =
        ConnectWorker::spawn_secured(scratch, &server.bootstrap(), &settings, &token_url)?;
    worker.until_ready().await?;
    let [from, to] = ["source.txt", "sink.txt"].map(|name| scratch.path().join(name));
    std::fs::write(&from, "one\ntwo\n")?;
    let class = |kind| format!("org.apache.kafka.connect.file.FileStream{kind}Connector");
    let source = json!({ "connector.class": class("Source"), "file": from, "topic": topic });
    worker.call("PUT", "/connectors/source/config", &source).await?;
    let sink = json!({ "connector.class": class("Sink"), "file": to, "topics": topic });
    worker.call("PUT", "/connectors/sink/config", &sink).await?;
    let wait = Wait::new("the lines in the sink", 2 * SOON);
    while std::fs::read_to_string(&to).unwrap_or_default() != "one\ntwo\n" {
        wait.pause().await?;
    }
    // The worker reads a sink's offsets with the admin client.
    worker.call("GET", "/connectors/sink/offsets", &serde_json::Value::Null).await.map(drop)
}

async fn use_tools(secured: &Secured, topic: &str) -> Result<()> {
    let mut tools =
        KafkaTools::start_secured(&secured.server.bootstrap(), &secured.provider.token_url())?;
    let as_user =
        |login: &Login| login.file(Client::Java).map(|file| format!("--command-config {file}"));
    for login in &secured.logins {
        tools.expect("topics", &format!("--list {}", as_user(login)?), &[topic]).await?;
    }
    let denied = tools
        .run("topics", &format!("--create --topic other {}", as_user(&secured.logins[0])?))
        .await?;
    ensure!(denied.status != 0 && denied.text.contains("Authorization failed"), "{denied:?}");

    let admin = as_user(&secured.files.login(ADMIN, ScramSha512))?;
    for (tool, arguments, printed) in [
        (
            "configs",
            "--alter --user bob --add-config SCRAM-SHA-256=[password=correct-horse]",
            "Completed",
        ),
        ("configs", "--alter --user bob --add-config producer_byte_rate=1000000", "Completed"),
        ("configs", "--describe --user bob", "producer_byte_rate=1000000"),
        (
            "acls",
            &format!("--add --allow-principal User:bob --producer --topic {topic}"),
            "User:bob",
        ),
        ("acls", "--list --principal User:bob", "operation=WRITE"),
        (
            "delegation-tokens",
            "--create --max-life-time-period -1 --owner-principal User:bob",
            "User:bob",
        ),
        ("delegation-tokens", "--describe --owner-principal User:bob", "User:bob"),
    ] {
        tools.expect(tool, &format!("{arguments} {admin}"), &[printed]).await?;
    }
    let bob = as_user(&secured.files.login("bob", ScramSha256))?;
    ensure!(
        tools.output("topics", &format!("--list {bob}")).await?.trim() == topic,
        "bob sees other topics"
    );
    Ok(())
}

#[tokio::test]
async fn a_producer_outlives_several_of_its_tokens_on_one_connection() -> Result<()> {
    ottla_tests::isolate!(Light, "node");
    let scratch = Scratch::new("security-reauthentication")?;
    let secured = Secured::start(&scratch, Duration::from_secs(5)).await?;
    let (bootstrap, topic) = (secured.server.bootstrap(), secured.create_topic("slow").await?);
    let write = Write {
        count: 600,
        pause: Duration::from_millis(200),
        ..write(Client::Rdkafka, &bootstrap, &topic)
    };
    let end = scratch.path().join("end");
    let options = [
        "--login",
        &secured.logins[3].file(Client::Rdkafka)?,
        "--pause-until",
        &end.to_string_lossy(),
    ];
    let renewed = async {
        let wait = Wait::new("two further logins on a connection", 2 * SOON);
        loop {
            let now = secured.server.scrape().await?;
            let logins = now.sum("ottla_authentications_total", &[("outcome", "ok")]);
            if logins >= now.sum("ottla_tls_handshakes_total", &[("port", "kafka")]) + 2.0 {
                return Ok(std::fs::write(&end, "")?);
            }
            wait.pause().await?;
        }
    };
    tokio::try_join!(Client::Rdkafka.produce_with(&write, &options), renewed)?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn tokens_of_vault_are_accepted_before_and_after_its_key_rotates() -> Result<()> {
    ottla_tests::isolate!(Light, "vault", "go");
    let scratch = Scratch::new("security-vault")?;
    let (files, vault) = (SecurityFiles::new(&scratch)?, Vault::start(&scratch, USER).await?);
    let mut server = vault.configure(files.secure(Ottla::new(&scratch, "ottla")?));
    server.start().await?;
    files.allow(&server, USER, PREFIX).await?;
    files.ask(&server, "topic create app-events").await?;
    let bootstrap = server.bootstrap();
    let produce = async || {
        let login = Login { token: vault.token().await?, ..files.login(USER, OauthBearer) };
        let write = write(Client::FranzGo, &bootstrap, "app-events");
        Client::FranzGo.produce_with(&write, &["--login", &login.file(Client::FranzGo)?]).await
    };
    produce().await?;
    vault.rotate_key().await?;
    produce().await.context("with a new key")?;
    scratch.done();
    Ok(())
}
