//! `ottla schema`, and the schemas of `ottla apply` and `ottla export`.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, script};
use serde_json::{Value, json};

use super::start;

const MONEY: &str = "syntax = \"proto3\"; package shop; message Money { int64 cents = 1; }";
const INVOICE: &str =
    "syntax = \"proto3\"; import \"money.proto\"; message Invoice { shop.Money total = 1; }";

const MANIFEST: &str = r#"
schemas:
  - subject: carts-value
    compatibility: full
    schema: '{"properties": {"item": {"$ref": "item.json"}}}'
    references: [{name: item.json, subject: item}]
  - {subject: item, schemaFile: item.json}
"#;

/// A shell in a test's folder, whose commands have one broker as their target.
pub(super) struct Terminal {
    folder: PathBuf,
    bootstrap: String,
}

impl Terminal {
    pub(super) fn new(scratch: &Scratch, server: &Ottla) -> Self {
        Self { folder: scratch.path().to_owned(), bootstrap: server.bootstrap() }
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<()> {
        Ok(fs::write(self.folder.join(name), text)?)
    }

    /// Runs a line that must end with `code`. Returns its output, and after a failure also its errors.
    pub(super) async fn run(&self, line: &str, code: i32) -> Result<String> {
        let mut shell = script::shell(line)?;
        shell.current_dir(&self.folder);
        shell.env("HOME", &self.folder).env("OTTLA_BOOTSTRAP", &self.bootstrap);
        let ended = process::output(shell, b"", SOON).await?;
        let output = String::from_utf8(ended.stdout)?;
        let errors = String::from_utf8(ended.stderr)?;
        ensure!(ended.status.code() == Some(code), "{line}: {}\n{output}{errors}", ended.status);
        Ok(if code == 0 { output } else { output + &errors })
    }

    pub(super) async fn expect(&self, line: &str, code: i32, part: &str) -> Result<()> {
        let printed = self.run(line, code).await?;
        ensure!(printed.contains(part), "{line} does not print {part:?}:\n{printed}");
        Ok(())
    }

    /// The JSON that a line prints before its errors.
    pub(super) async fn json(&self, line: &str, code: i32) -> Result<Value> {
        let printed = self.run(&format!("{line} -o json"), code).await?;
        Ok(serde_json::Deserializer::from_str(&printed)
            .into_iter()
            .next()
            .context("no output")??)
    }
}

#[tokio::test]
async fn schemas_are_registered_checked_exported_applied_and_deleted() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("schema-commands")?;
    let server = start(&scratch).await?;
    let terminal = Terminal::new(&scratch, &server);
    ensure!(!terminal.run("ottla export", 0).await?.contains("schemas"));
    let page = include_str!("../../../docs/operations/schemas.md");
    for step in page.split("```").nth(1).context("no example")?.split("\n$ ").skip(1) {
        let (typed, shown) = step.split_once('\n').context("no output")?;
        let printed = terminal.run(typed, 0).await?;
        ensure!(printed.trim_end() == shown.trim_end(), "{typed}:\n{printed}");
    }
    register_and_check(&terminal).await?;
    change_a_level(&terminal, &server).await?;
    apply_a_manifest(&terminal).await?;

    // The other cluster gives the versions other numbers, and the references follow.
    let mut other = Ottla::new(&scratch, "other")?.with_http()?;
    other.start().await?;
    let copy = Terminal::new(&scratch, &other);
    let registry = server.registry();
    registry.put("/config", &json!({"compatibility": "NONE"})).await?.json(200)?;
    super::register(&registry, "hidden", &json!({"schema": "\"int\""})).await?;
    registry.put("/config/hidden", &json!({"alias": "money"})).await?.json(200)?;
    terminal.run("ottla export > state.yaml && grep NONE state.yaml", 0).await?;
    terminal.expect("ottla apply -f state.yaml --prune", 0, "up to date").await?;
    copy.run("ottla apply -f state.yaml", 0).await?;
    copy.expect("ottla apply -f state.yaml --prune", 0, "up to date").await?;
    let invoice = copy.json("ottla schema get invoices-value", 0).await?;
    ensure!(invoice["items"][0]["references"][0]["version"] == 1, "{invoice}");
    copy.expect("ottla schema get money --version 1", 0, "currency").await?;
    copy.expect("ottla schema get money", 0, "rate").await?;
    let pruning = "echo 'schemas: []' | ottla apply -f - --prune";
    copy.expect(pruning, 2, "--yes").await?;
    copy.expect(&format!("{pruning} --yes"), 0, "5 changes applied").await?;
    ensure!(other.registry().get("/subjects").await?.json(200)? == json!([]));

    delete(&terminal).await?;
    scratch.done();
    Ok(())
}

async fn register_and_check(terminal: &Terminal) -> Result<()> {
    terminal.write("money.proto", MONEY)?;
    terminal.write("invoice.proto", INVOICE)?;
    let money = "ottla schema register money -f money.proto";
    terminal.expect(&format!("{money} --compatibility full"), 0, "version 1 of money").await?;
    let repeated = terminal.json(money, 0).await?;
    ensure!(
        repeated["items"][0]["changed"] == false && repeated["items"][0]["id"] == 2,
        "{repeated}"
    );
    let guid = repeated["items"][0]["guid"].as_str().context("no GUID")?;
    terminal.expect(&format!("ottla schema get --guid {guid}"), 0, "message Money").await?;
    let invoice = "ottla schema register invoices-value -f invoice.proto";
    terminal.expect(invoice, 1, "shop.Money").await?;
    terminal.write("money.proto", &MONEY.replace('}', "string currency = 2; }"))?;
    terminal.expect("ottla schema check money -f money.proto", 0, "compatible").await?;
    terminal.run(&format!("{money} && {invoice} --reference money.proto=money"), 0).await?;
    terminal.write("money.proto", &MONEY.replace('}', "string currency = 2; float rate = 3; }"))?;
    terminal.expect(money, 0, "version 3").await?;
    terminal.write("money.proto", &MONEY.replace("int64", "string"))?;
    terminal.expect("ottla schema check money -f money.proto", 1, "cents").await?;
    terminal.expect(money, 1, "incompatible").await?;
    terminal.expect("ottla schema get money --version 9", 4, "9").await?;
    terminal.expect("ottla schema list absent", 4, "absent").await
}

async fn change_a_level(terminal: &Terminal, server: &Ottla) -> Result<()> {
    let registry = server.registry();
    registry.put("/config/later", &json!({"normalize": true})).await?.json(200)?;
    let level = "ottla schema compatibility later";
    terminal.expect(level, 0, "inherited").await?;
    terminal.expect(&format!("{level} --set full"), 0, "later has the level FULL").await?;
    terminal.expect(&format!("{level} --set full"), 0, "nothing was changed").await?;
    ensure!(terminal.json(level, 0).await?["items"][0]["compatibility"] == "FULL");
    terminal.expect(&format!("{level} --clear"), 0, "later inherits the level BACKWARD").await?;
    ensure!(registry.get("/config/later").await?.json(200)? == json!({"normalize": true}));
    Ok(())
}

async fn apply_a_manifest(terminal: &Terminal) -> Result<()> {
    terminal.write("carts.yaml", MANIFEST)?;
    terminal.write("item.json", r#"{"type": "object", "minProperties": -1}"#)?;
    terminal.expect("ottla apply -f carts.yaml", 1, "#/minProperties").await?;
    terminal.write("item.json", r#"{"type": "object"}"#)?;
    terminal.expect("ottla apply -f carts.yaml --dry-run", 0, "3 changes planned").await?;
    terminal.expect("ottla apply -f carts.yaml", 0, "3 changes applied").await?;
    terminal.expect("ottla apply -f carts.yaml", 0, "up to date").await?;
    let listed = terminal.json("ottla schema list --prefix carts", 0).await?;
    ensure!(
        listed["items"][0]["compatibility"] == "FULL" && listed["items"][0]["schemaType"] == "JSON"
    );
    terminal
        .write("item.json", r#"{"type": "object", "properties": {"sku": {"type": "string"}}}"#)?;
    terminal.write("topic.yaml", "topics: [{name: carts}]")?;
    let rule = "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL";
    terminal.expect("ottla apply -f topic.yaml -f carts.yaml", 1, rule).await?;
    terminal.run("ottla topic describe carts", 4).await?;
    terminal.write("carts.yaml", &MANIFEST.replace("subject: item}", "subject: carts-value}"))?;
    terminal.expect("ottla apply -f carts.yaml", 1, "circle").await
}

async fn delete(terminal: &Terminal) -> Result<()> {
    terminal.expect("ottla schema delete money --yes", 1, "references").await?;
    terminal.expect("ottla schema delete hidden --yes", 1, "an alias of money").await?;
    terminal.expect("ottla schema delete money --version latest --dry-run", 0, "version 3").await?;
    terminal.expect("echo no | ottla schema delete orders-value", 1, "not confirmed").await?;
    terminal.run("echo orders-value | ottla schema delete orders-value", 0).await?;
    terminal.expect("ottla schema list orders-value --deleted", 0, "deleted").await?;
    terminal.expect("ottla schema get --id 1", 0, "Order").await?;
    terminal.run("ottla schema delete orders-value --yes", 4).await?;
    terminal.run("ottla schema delete orders-value --yes --if-exists", 0).await?;
    terminal.run("ottla schema delete orders-value --yes --permanent", 0).await?;
    terminal.run("ottla schema get --id 1", 4).await.map(drop)
}

#[tokio::test]
async fn a_cluster_without_a_registry_needs_none_for_a_file_without_schemas() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("schema-commands-off")?;
    let server = Ottla::start_new(&scratch).await?;
    let terminal = Terminal::new(&scratch, &server);
    terminal.run("echo '{topics: [{name: carts}], schemas: []}' | ottla apply -f -", 0).await?;
    let exported = terminal.run("ottla export 2>&1", 0).await?;
    ensure!(exported.starts_with("topics:") && !exported.contains("schema"), "{exported}");
    terminal.expect("ottla schema list", 1, "registry.listen").await?;
    scratch.done();
    Ok(())
}
