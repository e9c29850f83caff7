//! A subject follows its own ACLs, and those of its topic.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD, SecurityFiles};
use ottla_tests::wait::{SOON, Wait};
use serde_json::json;

use super::register;

#[tokio::test]
async fn a_user_sees_and_changes_only_its_subjects() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("registry-rights")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut server = files.secure(Ottla::new(&scratch, "server")?.with_http()?);
    server.start().await?;
    files.create_user(&server, "ada").await?;
    files.ask(&server, "acl create --allow-principal ada --topic orders --operation write").await?;
    let secured = server.registry().over_tls(files.authority.trusted());
    let admin = &secured.basic(ADMIN, PASSWORD);
    let ada = &secured.basic("ada", PASSWORD);
    let shared = json!({"schema": "\"string\""});
    let secret = json!({"schema": r#"{"type":"fixed","name":"Salary","size":8}"#});
    register(admin, "payroll-key", &shared).await?;
    register(admin, "payroll-value", &secret).await?;

    ensure!(secured.get("/subjects").await?.status == 401);
    ada.get("/schemas/ids/1").await?.error(40301)?;
    ensure!(register(ada, "orders-value", &shared).await?["id"] == 1);
    ensure!(
        ada.get("/schemas/ids/1?subject=payroll-key").await?.json(200)?["subject"]
            == "orders-value"
    );
    for path in ["/subjects", "/schemas/ids/1/subjects"] {
        ensure!(ada.get(path).await?.json(200)? == json!(["orders-value"]), "{path}");
    }
    ensure!(!ada.get("/schemas").await?.text().contains("payroll"));
    ensure!(!ada.get("/schemas/ids/2").await?.error(40301)?.contains("payroll"));
    let reference = json!([{"name": "Salary", "subject": "payroll-value", "version": 1}]);
    let referring = json!({"schema": "[\"null\",\"Salary\"]", "references": reference});
    admin.put("/config/nickname", &json!({"alias": "payroll-value"})).await?.json(200)?;
    admin.put("/mode/orders-key", &json!({"mode": "IMPORT"})).await?.json(200)?;
    let mut imported = referring.clone();
    imported["id"] = json!(3);
    register(admin, "orders-key", &imported).await?;
    ada.get("/schemas/ids/3").await?.json(200)?;
    for refused in [
        ada.get("/schemas/ids/3?format=resolved").await?,
        ada.put("/last-id/:.:", &json!({"id": 99})).await?,
        ada.get("/subjects/payroll-value/versions/1").await?,
        ada.get("/subjects/nickname/versions/1").await?,
        ada.post("/subjects/payroll-value", &secret).await?,
        ada.post("/subjects/orders-value/versions", &referring).await?,
        ada.post("/subjects/orders-key/versions", &json!({"schema": "\"int\"", "id": 9})).await?,
        ada.delete("/subjects/orders-value").await?,
        ada.put("/config/orders-value", &json!({"compatibility": "NONE"})).await?,
        ada.put("/mode", &json!({"mode": "READONLY"})).await?,
    ] {
        refused.error(40301)?;
    }

    files
        .ask(
            &server,
            "acl create --deny-principal ada --topic @subject:orders-value --operation describe",
        )
        .await?;
    let wait = Wait::new("the refusal of a cached schema", SOON);
    while ada.get("/schemas/ids/1").await?.status != 403 {
        wait.pause().await?;
    }
    server.until_logged(&["RegisterSchema", "@subject:orders-value", "User:ada"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_user_of_default_has_a_share_of_the_schemas_and_gets_it_back() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("registry-user-share")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut server = files.secure(Ottla::new(&scratch, "server")?.with_http()?);
    server.start().await?;
    files.create_user(&server, "ada").await?;
    files.ask(&server, "acl create --allow-principal ada --topic * --operation all").await?;
    files.ask(&server, "namespace alter default --set schema.bytes=10KB").await?;
    let secured = server.registry().over_tls(files.authority.trusted());
    let ada = &secured.basic("ada", PASSWORD);
    let schema = |size: u32| json!({"schema": json!({"type": "fixed", "name": "F", "size": size}).to_string()});
    register(ada, "t0-value", &schema(1)).await?;
    ada.put("/config/t0-value", &json!({"compatibility": "NONE"})).await?.json(200)?;
    ada.put("/mode/t0-value", &json!({"mode": "READWRITE"})).await?.json(200)?;
    ensure!(ada.get("/config/t0-value").await?.json(200)? == json!({"compatibilityLevel": "NONE"}));
    let mut stored = 1;
    let refusal = loop {
        let reply =
            ada.post(&format!("/subjects/t{stored}-value/versions"), &schema(stored + 1)).await?;
        if reply.status != 200 {
            break reply.error(42205)?;
        }
        stored += 1;
        ensure!(stored < 10, "no schema is refused");
    };
    ensure!(refusal.contains("this user would exceed its share"), "{refusal}");
    register(&secured.basic(ADMIN, PASSWORD), "other-value", &schema(100)).await?;
    for path in ["/subjects/t0-value", "/subjects/t0-value?permanent=true"] {
        ada.delete(path).await?.json(200)?;
    }
    register(ada, "again-value", &schema(200)).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_rights_on_an_alias_reach_the_subjects_of_its_topic() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("registry-alias-rights")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut server = files.secure(Ottla::new(&scratch, "server")?.with_http()?);
    server.start().await?;
    files.create_user(&server, "ada").await?;
    let secured = server.registry().over_tls(files.authority.trusted());
    let ada = &secured.basic("ada", PASSWORD);
    let schema = json!({"schema": "\"long\""});
    register(&secured.basic(ADMIN, PASSWORD), "orders-value", &schema).await?;
    files.ask(&server, "topic create orders").await?;
    files.ask(&server, "acl create --allow-principal ada --topic sales --operation all").await?;
    ada.get("/schemas/ids/1?subject=sales-value").await?.error(40301)?;

    files.ask(&server, "alias create sales orders").await?;
    ada.get("/schemas/ids/1?subject=sales-value").await?.json(200)?;
    ensure!(register(ada, "sales-value", &schema).await?["id"] == 1);
    ada.delete("/subjects/orders-value").await?.error(40301)?;
    ada.put("/config/orders-value", &json!({"compatibility": "NONE"})).await?.error(40301)?;
    let deny = "acl create --deny-principal ada --topic @subject:orders-value --operation write";
    files.ask(&server, deny).await?;
    ada.post("/subjects/sales-value/versions", &schema).await?.error(40301)?;
    scratch.done();
    Ok(())
}
