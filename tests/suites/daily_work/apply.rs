//! `ottla apply` and `ottla export`, on a cluster with security.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, SecurityFiles};
use serde_json::json;

use super::{Operator, column};

const STATE: &str = "
topics:
  - {name: orders, partitions: 2, configs: {retention.ms: 7d, preallocate: True}}
  - {name: 2024}
users:
  - {name: alice, passwordFile: alice.password}
acls:
  - {principal: alice, resourceType: topic, resourceName: orders, operations: [read, write]}
quotas:
  - {user: alice, default: [clientId], limits: {producer_byte_rate: 1MiB}}
";

#[tokio::test]
async fn a_file_is_applied_once_validated_first_and_pruned_only_on_request() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-apply")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut server = files.secure(Ottla::new(&scratch, "ottla")?);
    server.start().await?;
    let operator = Operator { bootstrap: server.bootstrap() };
    let login = |user: &str, file: &str| {
        format!(
            "--tls-ca {} --user {user} --password-file {}",
            files.path("ca.crt"),
            files.path(file)
        )
    };
    let admin = login(ADMIN, "password");
    let apply = format!("apply -f {} {admin}", files.path("state.yaml"));
    let actions = async |flags: &str| {
        anyhow::Ok(column(&operator.json(&format!("{apply}{flags}")).await?, "action"))
    };
    files.replace("alice.password", "first\n")?;

    files.replace("state.yaml", &STATE.replace("True", "perhaps"))?;
    operator.refuses(&apply, 1, "preallocate").await?;
    files.replace("state.yaml", STATE)?;
    ensure!(actions(" --dry-run").await? == json!(vec!["create"; 6]));
    ensure!(
        actions("").await? == json!(vec!["create"; 6]),
        "a refusal and a dry run change nothing"
    );
    operator.prints(&apply, "up to date; nothing was changed\n").await?;

    files.replace("alice.password", "second")?;
    ensure!(actions("").await? == json!(["update"]));
    let alice = login("alice", "alice.password");
    operator.run(&format!("topic produce orders {alice}"), b"hello\n", 0).await?;
    operator.refuses(&format!("export {alice}"), 5, "authorization failed").await?;

    for format in ["yaml", "json"] {
        let exported = operator.ask(&format!("export -o {format} {admin}")).await?;
        ensure!(exported.contains("604800000") && !exported.contains("second"), "{exported}");
        fs::write(files.path("state.yaml"), exported)?;
        ensure!(actions(" --prune").await? == json!([]));
    }

    files.replace("state.yaml", "topics: [{name: orders, partitions: 3}]\nquotas: []")?;
    ensure!(actions("").await? == json!(["update"]));
    operator.run(&format!("{apply} --prune"), b"yes\n", 1).await?;
    ensure!(actions(" --prune --yes").await? == json!(vec!["delete"; 4]));
    ensure!(actions(" --prune").await? == json!([]));
    operator
        .ask(&format!("acl create --allow-principal alice --cluster --operation all {admin}"))
        .await?;
    files.replace("state.yaml", "users: []")?;
    let by_alice = apply.replace(&admin, &alice);
    operator.refuses(&format!("{by_alice} --prune --yes"), 1, "who runs this command").await?;
    operator.prints(&format!("topic consume orders --exit {alice}"), "hello\n").await?;
    scratch.done();
    Ok(())
}
