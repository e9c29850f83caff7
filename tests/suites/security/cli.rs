//! The command line against a node with TLS, SASL and ACLs.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::process::{self, Process};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, ports};
use ottla_tls::testing::TestAuthority;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::process::Command;

/// Every password contains this, and no output may.
const SECRET: &str = "hush";

/// An operator's home directory, and the addresses of the node.
struct Desk {
    home: PathBuf,
    /// The SASL_SSL listener.
    kafka: String,
    admin: String,
}

impl Desk {
    fn command(&self, line: &str) -> Result<Command> {
        let line = line.replace("$KAFKA", &self.kafka).replace("$ADMIN", &self.admin);
        let mut words = line.split(' ').peekable();
        let mut command = Command::new(binary()?.canonicalize()?);
        command.env_clear().env("HOME", &self.home).current_dir(&self.home);
        while let Some(variable) = words.next_if(|word| word.starts_with("OTTLA_")) {
            command.envs(variable.split_once('='));
        }
        command.args(words);
        Ok(command)
    }

    /// Runs a line that must end with this code, and have this text in its output or errors.
    async fn typed(&self, line: &str, input: &str, code: i32, text: &str) -> Result<String> {
        let ended = process::output(self.command(line)?, input.as_bytes(), SOON).await?;
        let (output, errors) = (String::from_utf8(ended.stdout)?, String::from_utf8(ended.stderr)?);
        let all = format!("{output}{errors}");
        let is_right = ended.status.code() == Some(code) && all.contains(text);
        ensure!(
            is_right && !all.contains(SECRET),
            "{line}: {}, for {text:?}:\n{all}",
            ended.status
        );
        Ok(output)
    }

    async fn ends(&self, line: &str, code: i32, text: &str) -> Result<()> {
        self.typed(line, "", code, text).await.map(drop)
    }

    /// The items of a command of the bootstrap user.
    async fn items(&self, line: &str) -> Result<Value> {
        let output = self.typed(&format!("--profile root {line} -o json"), "", 0, "").await?;
        Ok(serde_json::from_str::<Value>(&output)?["items"].take())
    }
}

/// Writes the certificates and the files of the node and its clients.
fn write_files(scratch: &Scratch, ssl: u16, plain: u16) -> Result<()> {
    let (home, authority) = (scratch.path(), TestAuthority::new("cluster"));
    authority.write(&authority.server(&["localhost", "127.0.0.1"]), home, "node")?;
    authority.write(&authority.client("carol"), home, "carol")?;
    let at = home.display();
    let settings = format!(
        "kafka.security_protocol = 'SASL_SSL'
        kafka.listeners = 'SSL://127.0.0.1:{ssl},SASL_PLAINTEXT://127.0.0.1:{plain}'
        kafka.listener_client_auth = 'SSL:required'
        tls = {{ certificate_file = '{at}/node.crt', key_file = '{at}/node.key', ca_file = '{at}/node-ca.crt' }}
        [security]
        authorization = true
        super_users = 'User:CN=carol'
        bootstrap_user = 'root'
        bootstrap_password_file = '{at}/root.password'"
    );
    let properties = "security.protocol=SASL_SSL\r\nssl.truststore.location=node-ca.crt\r\n\
        sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\r\n  \
        username=\"alice\" password=\"hush alice\";\r\n";
    for (name, text) in [
        ("node.toml", settings.as_str()),
        ("root.password", "hush-root\n"),
        ("alice.properties", properties),
        ("other.crt", &TestAuthority::new("other").pem()),
    ] {
        fs::write(home.join(name), text)?;
    }
    Ok(())
}

#[tokio::test]
async fn commands_log_in_on_every_port_and_manage_users_acls_and_quotas() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (scratch, ssl, plain) = (Scratch::new("security-cli")?, ports::free()?, ports::free()?);
    write_files(&scratch, ssl, plain)?;
    let settings = scratch.path().join("node.toml");
    let mut node = Ottla::new(&scratch, "ottla")?.flag("--config", &settings.to_string_lossy());
    node.start().await?;
    let (kafka, admin) = (node.bootstrap(), format!("127.0.0.1:{}", node.admin_port()));
    let desk = Desk { home: scratch.path().to_owned(), kafka, admin };

    let profile =
        "profile create root -b $KAFKA --tls-ca node-ca.crt --user root --password-file -";
    desk.typed(profile, "hush-root\n", 0, "done").await?;
    desk.ends("profile describe root -o json", 0, "\"pass\": \"***\"").await?;
    every_port_takes_the_credentials(&desk, ssl, plain).await?;
    mistakes_name_the_next_step(&desk, ssl, plain).await?;
    acls_decide(&desk).await?;
    users_and_quotas_change(&desk).await?;
    a_profile_stays_with_its_cluster(&desk).await?;

    node.stop().await?;
    node.set_env("OTTLA__SECURITY__REAUTHENTICATION_INTERVAL", "3s");
    node.start().await?;
    a_long_command_logs_in_again(&desk, &node).await?;
    scratch.done();
    Ok(())
}

async fn every_port_takes_the_credentials(desk: &Desk, ssl: u16, plain: u16) -> Result<()> {
    let carol = "--tls-ca node-ca.crt --tls-cert carol.crt --tls-key carol.key";
    for line in [
        "topic create orders --profile root",
        // The admin listener is found through the broker, and the RPC port through the admin listener.
        "cluster nodes --profile root",
        "merge status --profile root",
        "topic list --profile root --sasl-mechanism plain",
        "topic list --config node.toml -b $KAFKA",
        "merge status --config node.toml --admin $ADMIN",
        &format!("topic list --config node.toml -b 127.0.0.1:{plain}"),
        &format!("OTTLA_USER=root OTTLA_PASSWORD=hush-root acl list -b 127.0.0.1:{plain}"),
        &format!("acl list -b SSL://localhost:{ssl} {carol}"),
        &format!("acl list --admin https://$ADMIN {carol}"),
    ] {
        desk.ends(line, 0, "").await?;
    }
    Ok(())
}

async fn mistakes_name_the_next_step(desk: &Desk, ssl: u16, plain: u16) -> Result<()> {
    let wrong = "OTTLA_PASSWORD=hush-wrong --user root --tls-ca node-ca.crt";
    for (line, code, text) in [
        ("topic list -b $KAFKA --tls-ca node-ca.crt", 5, "requires a SASL login"),
        ("topic list -b $KAFKA --tls-ca other.crt", 5, "--tls-ca"),
        (&format!("topic list -b 127.0.0.1:{plain}"), 5, "requires a SASL login"),
        (&format!("topic list -b 127.0.0.1:{ssl} --tls-ca node-ca.crt"), 5, "--tls-cert"),
        (&format!("{wrong} topic list -b $KAFKA"), 5, "check the user name and the password"),
        (&format!("{wrong} cluster health --wait --admin $ADMIN"), 5, ""),
        ("node drain 1 --admin $ADMIN", 5, "--user"),
        ("OTTLA_TOKEN=hush topic list -b $KAFKA --tls-ca node-ca.crt", 5, "offers only"),
        ("topic list -b $KAFKA --user root", 2, "OTTLA_PASSWORD"),
    ] {
        desk.ends(line, code, text).await?;
    }
    // A probe has seconds for its answer, which a busy machine can exceed.
    for (line, text) in [
        ("topic list -b $KAFKA", "--tls"),
        (&format!("topic list -b 127.0.0.1:{plain} --tls-ca node-ca.crt"), "without TLS"),
    ] {
        let wait = Wait::new("the name of a wrong protocol", SOON);
        while let Err(error) = desk.ends(line, 1, text).await {
            wait.pause().await.map_err(|_| error)?;
        }
    }
    Ok(())
}

async fn acls_decide(desk: &Desk) -> Result<()> {
    let create = "user create alice --mechanism scram-sha-512 --profile root";
    desk.typed(create, "hush alice\r\n", 0, "done").await?;
    let alice = "--command-config alice.properties";
    let produce = format!("topic produce orders -b $KAFKA {alice}");
    desk.typed(&produce, "one\n", 5, "ottla acl check").await?;
    desk.ends(&format!("cluster nodes --admin $ADMIN {alice}"), 5, "").await?;

    let grant = "acl create --allow-principal alice --producer --topic ord --pattern-type prefixed";
    ensure!(desk.items(grant).await?[0]["target"] == "3 ACLs");
    ensure!(desk.items(grant).await?[0]["changed"] == false);
    desk.typed(&produce, "one\n", 0, "").await?;
    desk.ends(&format!("topic describe orders -b $KAFKA {alice}"), 0, "DESCRIBE_CONFIGS").await?;
    desk.items("acl create --deny-principal alice --deny-host 10.0.0.7 --topic * --operation all")
        .await?;
    let check = "acl check --profile root --topic orders --operation write --principal";
    desk.ends(&format!("{check} alice"), 0, "For other hosts").await?;
    desk.ends(&format!("{check} alice --host 10.0.0.7"), 5, "DENY").await?;
    desk.ends(&format!("{check} root -o json"), 0, "super_user").await?;

    desk.items("acl create --allow-principal alice --cluster --operation describe").await?;
    desk.ends(&format!("topic consume orders -b $KAFKA {alice}"), 5, "ottla acl check").await?;
    desk.ends(&format!("merge status --admin $ADMIN {alice}"), 5, "super_users").await?;

    let delete = "acl delete --allow-principal alice --profile root";
    desk.typed(delete, "no\n", 1, "PREFIXED").await?;
    ensure!(desk.items("acl list").await?.as_array().map(Vec::len) == Some(5));
    desk.typed(delete, "delete\n", 0, "done").await?;
    let left = desk.items("acl list").await?;
    ensure!(left[0]["permission"] == "DENY" && left[1].is_null(), "{left}");
    desk.ends(delete, 4, "no ACL matches").await?;
    desk.ends("acl delete --yes --profile root", 2, "--all").await
}

async fn users_and_quotas_change(desk: &Desk) -> Result<()> {
    let alter =
        "OTTLA_NEW_PASSWORD=hush-2 user alter alice --mechanism SCRAM-SHA-256 --profile root";
    desk.ends(alter, 0, "done").await?;
    let credentials = json!([{"mechanism": "SCRAM-SHA-256", "iterations": 4096}]);
    ensure!(
        desk.items("user list").await? == json!([{"name": "alice", "credentials": credentials}])
    );
    desk.ends("topic list -b $KAFKA --command-config alice.properties", 5, "user alice").await?;
    desk.ends("OTTLA_PASSWORD=hush-2 topic list --profile root --user alice", 0, "").await?;
    desk.items("user delete alice --yes").await?;
    desk.ends("user describe alice --profile root", 4, "does not exist").await?;

    let entity = "--name user=a\u{1b}[2J --default client-id";
    desk.items(&format!("quota set {entity} producer_byte_rate=1KiB request_percentage=5")).await?;
    desk.items(&format!("quota delete {entity} request_percentage")).await?;
    let quota = json!({
        "entity": {"user": "a\u{1b}[2J", "client-id": null},
        "quotas": {"producer_byte_rate": 1024.0},
    });
    ensure!(desk.items("quota list").await? == json!([quota]));
    desk.ends("quota list --profile root", 0, r"a\u{1b}[2J  <default>").await
}

async fn a_profile_stays_with_its_cluster(desk: &Desk) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let other = listener.local_addr()?;
    desk.ends(&format!("topic list --profile root -b {other}"), 1, "two targets").await?;
    let variables = format!("OTTLA_PROFILE=root OTTLA_ADMIN={other} topic list");
    desk.ends(&variables, 1, "two targets").await?;
    let listener = listener.into_std()?;
    ensure!(listener.accept().is_err(), "a command has connected to the other address");

    // Without the profile's credentials, the admin listener refuses.
    desk.ends("OTTLA_PROFILE=root cluster nodes --admin $ADMIN", 5, "is not used").await?;
    desk.ends("profile use root", 0, "done").await?;
    desk.ends("cluster nodes --admin $ADMIN", 5, "--user").await?;
    desk.ends("topic create second -b $KAFKA", 0, "(profile root)").await
}

async fn a_long_command_logs_in_again(desk: &Desk, node: &Ottla) -> Result<()> {
    let consume = desk.command("topic consume orders --profile root")?;
    let mut consume = Process::start("ottla", consume, &desk.home.join("consume.log"))?;
    let wait = Wait::new("a second login on one connection", SOON);
    loop {
        let metrics = node.scrape().await?;
        let logins = metrics.sum("ottla_authentications_total", &[("outcome", "ok")]);
        if logins > metrics.sum("ottla_tls_handshakes_total", &[("port", "kafka")]) {
            return consume.kill().await;
        }
        consume.check_running()?;
        wait.pause().await?;
    }
}

#[tokio::test]
async fn the_admin_port_is_found_under_the_only_name_of_its_certificate() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (scratch, authority) = (Scratch::new("security-cli-name")?, TestAuthority::new("cluster"));
    let home = scratch.path().to_owned();
    authority.write(&authority.server(&["localhost"]), &home, "node")?;
    let file = |name: &str| home.join(name).display().to_string();
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_SSL")
        .env("OTTLA__TLS__CERTIFICATE_FILE", &file("node.crt"))
        .env("OTTLA__TLS__KEY_FILE", &file("node.key"))
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", "root")
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", "hush-root");
    let kafka = node.bootstrap().replace("127.0.0.1", "localhost");
    node.set_env("OTTLA__KAFKA__ADVERTISE", &kafka);
    node.start().await?;
    let desk = Desk { home, kafka, admin: String::new() };
    let line = "OTTLA_PASSWORD=hush-root cluster nodes -b $KAFKA --tls-ca node-ca.crt --user root";
    desk.ends(line, 0, "localhost").await?;
    node.stop().await?;
    scratch.done();
    Ok(())
}
