//! `ottla schema import` into a secured cluster, from Ottla and from a registry without contexts and GUIDs.

use std::sync::Mutex;

use anyhow::{Context, Result, bail, ensure};
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD, SecurityFiles};
use ottla_tests::{Scratch, ports};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::commands::Terminal;
use super::{register, start};

/// The header of the user `key` with the password `se/cret`.
const SOURCE_LOGIN: &str = "Basic a2V5OnNlL2NyZXQ=";

fn named(name: &str) -> Value {
    json!({"schema": json!({"type": "fixed", "name": name, "size": 4}).to_string()})
}

fn referring(name: &str, subject: &str) -> Value {
    let references = json!([{"name": name, "subject": subject, "version": 1}]);
    json!({"schema": json!(["null", name]).to_string(), "references": references})
}

/// All versions with their ids, GUIDs, times and annotations.
async fn content(registry: &ApiClient, query: &str) -> Result<Value> {
    registry.get(&format!("/schemas?subjectPrefix=:*:&{query}")).await?.json(200)
}

async fn fill(source: &ApiClient) -> Result<()> {
    source.put("/config", &json!({"compatibility": "NONE"})).await?.json(200)?;
    let mut annotated = named("Unit");
    annotated["metadata"] = json!({"properties": {"owner": "shop"}, "tags": {"Unit": ["PII"]}});
    annotated["ruleSet"] = json!({"domainRules": [{"name": "a", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "true"}]});
    register(source, "units%2Fbase", &annotated).await?;
    register(source, "amounts", &referring("Unit", "units/base")).await?;
    for name in ["First", "Second", "Third"] {
        register(source, "orders-value", &named(name)).await?;
    }
    register(source, ":.eu:units", &named("Metric")).await?;
    register(source, ":.eu:amounts", &referring("Metric", "units")).await?;
    source.delete("/subjects/orders-value/versions/2").await?.json(200)?;
    source.put("/config/amounts", &json!({"compatibility": "FULL"})).await?.json(200)?;
    source.put("/config/:.eu:", &json!({"compatibility": "FORWARD"})).await?.json(200)?;
    source.put("/mode/amounts", &json!({"mode": "READONLY"})).await?.json(200).map(drop)
}

#[tokio::test]
async fn an_import_keeps_ids_can_be_repeated_and_overwrites_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("schema-import")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut server = files.secure(Ottla::new(&scratch, "target")?.with_http()?);
    let (origin, _) = tokio::try_join!(start(&scratch), server.start())?;
    let source = &origin.registry();
    let target = &server.registry().over_tls(files.authority.trusted()).basic(ADMIN, PASSWORD);
    let terminal = &Terminal::new(&scratch, &server);
    let login =
        format!("--tls-ca security/ca.crt --user {ADMIN} --password-file security/password");
    terminal.run(&format!("ottla profile create new {login} && ottla profile use new"), 0).await?;
    fill(source).await?;

    let import = &format!("ottla schema import --from {}", source.url());
    terminal.expect(&format!("{import} --dry-run"), 0, "7 to copy").await?;
    ensure!(target.get("/subjects").await?.json(200)? == json!([]));
    terminal.expect(import, 0, "7 copied and verified").await?;
    for query in ["deleted=true", "deleted=false"] {
        ensure!(content(target, query).await? == content(source, query).await?, "{query}");
    }
    for path in
        ["/config", "/config/amounts", "/config/:.eu:", "/mode/amounts", "/mode/orders-value"]
    {
        ensure!(target.get(path).await?.body == source.get(path).await?.body, "{path}");
    }
    terminal.expect("ottla schema get --id 4", 0, "Second").await?;
    terminal
        .expect(import, 0, "0 copied and verified, 7 already there, 0 deleted; 0 settings")
        .await?;

    // A killed import has left a mode behind, and both registries have given the next id away.
    target.put("/mode/units%2Fbase?force=true", &json!({"mode": "IMPORT"})).await?.json(200)?;
    ensure!(register(target, "late", &named("Ours")).await?["id"] == 6);
    register(source, "late", &named("Theirs")).await?;
    register(source, "later", &referring("Theirs", "late")).await?;
    register(source, "same-id", &named("Theirs")).await?;
    register(source, "orders-value", &named("Fourth")).await?;
    source.delete("/subjects/orders-value/versions/1").await?.json(200)?;
    for flag in ["--dry-run", ""] {
        let report = terminal.json(&format!("{import} {flag}"), 3).await?;
        let conflicts = report["items"].as_array().context("no conflicts")?;
        ensure!(
            conflicts.iter().map(|conflict| &conflict["subject"]).eq(["late", "later", "same-id"]),
            "{report}"
        );
        ensure!(report["result"]["copied"] == 1 && report["result"]["deleted"] == 1, "{report}");
    }
    terminal.expect("ottla schema get late", 0, "Ours").await?;
    ensure!(target.get("/subjects/orders-value/versions").await?.json(200)? == json!([3, 4]));
    for subject in ["units%2Fbase", "later", "same-id", "orders-value"] {
        target.get(&format!("/mode/{subject}")).await?.error(40409)?;
    }

    import_what_is_hidden(terminal, source, target).await?;
    import_from_an_older_registry(terminal, target).await?;
    grant_rights_by_subject(terminal, &target.basic("ada", PASSWORD)).await?;
    scratch.done();
    Ok(())
}

/// Versions behind an alias, a version that the source has replaced, and an id without a schema.
async fn import_what_is_hidden(
    terminal: &Terminal,
    source: &ApiClient,
    target: &ApiClient,
) -> Result<()> {
    let import = &format!("ottla schema import --from {}", source.url());
    register(source, ":.us:old", &named("Old")).await?;
    register(source, ":.us:new", &named("New")).await?;
    source.put("/config/:.us:old", &json!({"alias": "new"})).await?.json(200)?;
    terminal.run(import, 3).await?;
    ensure!(target.get("/schemas/ids/1?subject=:.us:").await?.text().contains("Old"));

    source.delete("/subjects/:.us:new").await?.json(200)?;
    register(source, ":.us:new", &named("New")).await?;
    source.delete("/subjects/:.us:new").await?.json(200)?;
    ensure!(register(source, ":.us:gone", &named("Gone")).await?["id"] == 3);
    source.delete("/subjects/:.us:gone").await?.json(200)?;
    source.delete("/subjects/:.us:gone?permanent=true").await?.json(200)?;
    terminal.run(import, 3).await?;
    target.get("/subjects/:.us:new/versions").await?.error(40401)?;
    ensure!(register(target, ":.us:fresh", &named("Fresh")).await?["id"] == 4);
    Ok(())
}

async fn import_from_an_older_registry(terminal: &Terminal, target: &ApiClient) -> Result<()> {
    let address = format!("127.0.0.1:{}", ports::free()?);
    let listener = TcpListener::bind(&address).await?;
    terminal.write(
        "old.properties",
        &format!("schema.registry.url=http://{address}/api\nbasic.auth.user.info=key:se/cret"),
    )?;
    let logins: Mutex<Vec<Option<String>>> = Mutex::default();
    let take_logins = || std::mem::take(&mut *logins.lock().expect("no holder panics"));
    let importing = async {
        terminal.run(&format!("ottla schema import --from http://{address}/api"), 5).await?;
        ensure!(take_logins() == [None], "the source got the login of the target");
        let import = "ottla schema import --from-config old.properties --keep-global-settings";
        terminal.expect(import, 0, "1 copied and verified").await?;
        terminal.expect(import, 0, "1 already there").await?;
        ensure!(take_logins().iter().all(|login| login.as_deref() == Some(SOURCE_LOGIN)));
        Ok(())
    };
    tokio::select! {
        biased;
        imported = importing => imported?,
        ended = serve_older_registry(&listener, &logins) => bail!("the source has ended: {ended:?}"),
    }
    ensure!(target.get("/subjects/legacy/versions/7").await?.json(200)?["id"] == 100_042);
    ensure!(target.get("/config").await?.json(200)?["compatibilityLevel"] == "NONE");
    target.get("/mode/legacy").await?.error(40409).map(drop)
}

/// Answers one request on each connection, and throttles the third. It notes the login of each.
async fn serve_older_registry(
    listener: &TcpListener,
    logins: &Mutex<Vec<Option<String>>>,
) -> Result<()> {
    for count in 0.. {
        let mut socket = BufReader::new(listener.accept().await?.0);
        let mut head = String::new();
        while socket.read_line(&mut head).await? > "\r\n".len() {}
        let login = head.lines().find_map(|line| line.strip_prefix("authorization: "));
        logins.lock().expect("no holder panics").push(login.map(str::to_owned));
        let path = head.strip_prefix("GET /api").and_then(|rest| rest.split([' ', '?']).next());
        let version = json!({"subject": "legacy", "version": 7, "id": 100_042, "schema": "{ \"type\": \"long\" }", "references": null});
        let (status, body) = match path.context("the import has written to its source")? {
            _ if login != Some(SOURCE_LOGIN) => {
                (401, json!({"error_code": 401, "message": "Unauthorized"}))
            }
            _ if count == 2 => (429, Value::Null),
            "/subjects" => (200, json!(["legacy"])),
            "/subjects/legacy/versions" => (200, json!([7])),
            "/subjects/legacy/versions/7" => (200, version),
            "/config" => (200, json!({"compatibilityLevel": "FULL"})),
            "/mode" | "/mode/legacy" => (200, json!({"mode": "READWRITE"})),
            "/contexts" => (404, Value::Null),
            _ => (404, json!({"error_code": 40401, "message": "Not found"})),
        };
        socket.write_all(format!("HTTP/1.0 {status} -\r\n\r\n{body}").as_bytes()).await?;
    }
    Ok(())
}

/// `ottla acl check` and the registry agree.
async fn grant_rights_by_subject(terminal: &Terminal, ada: &ApiClient) -> Result<()> {
    for line in [
        "user create ada --new-password-file security/password",
        "acl create --allow-principal ada --operation read --topic orders --subject units/base",
        "acl create --allow-principal ada --consumer --subject :.eu: --resource-pattern-type prefixed",
        "acl create --deny-principal ada --operation describe --subject :.eu:units",
    ] {
        terminal.run(&format!("ottla {line}"), 0).await?;
    }
    let readable = json!(["orders-value", "units/base", ":.eu:amounts"]);
    ensure!(ada.get("/subjects").await?.json(200)? == readable);
    for subject in ["orders-value", "units/base", ":.eu:amounts", ":.eu:units", "amounts"] {
        let is_readable = readable.as_array().context("no list")?.contains(&json!(subject));
        let check =
            format!("ottla acl check --principal ada --operation describe --subject {subject}");
        terminal.run(&check, if is_readable { 0 } else { 5 }).await?;
    }
    terminal.run("ottla acl create --allow-principal ada --consumer --subject '*'", 0).await?;
    ada.get("/subjects/amounts/versions").await?.json(200)?;
    terminal.expect("ottla export > state.yaml && ottla apply -f state.yaml", 0, "up to date").await
}
