//! The spellings that find a version, the number of a version in its metadata, and imports.

use ottla_control_api::DeletedSchema;

use super::*;

fn proto(body: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": format!("syntax = \"proto3\"; {body}")})
}

fn with(mut request: Value, name: &str, value: Value) -> Value {
    request[name] = value;
    request
}

/// Checks that a look-up and a registration both return a version.
async fn finds(registry: &ApiClient, subject: &str, schema: &Value, version: i32) -> Result<()> {
    let found = registry.post(&format!("/subjects/{subject}"), schema).await?.json(200)?;
    ensure!(found["version"] == version, "{schema} finds {found}");
    let registered = register(registry, subject, schema).await?;
    ensure!(registered == found, "{schema} is registered as {registered}");
    Ok(())
}

#[tokio::test]
async fn avro_is_found_with_inlined_references_and_reordered_properties() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let part = json!({"type": "fixed", "name": "Part", "size": 1});
    register(registry, "part", &json!({"schema": part.to_string()})).await?;
    let order = |part: &Value, properties: &str| {
        let price = format!(r#"{{"name":"price","type":{{"type":"bytes",{properties}}}}}"#);
        let fields = format!(r#"[{{"name":"part","type":{part}}},{price}]"#);
        json!({"schema": format!(r#"{{"type":"record","name":"Order","fields":{fields}}}"#)})
    };
    let written = r#""logicalType":"decimal","precision":9,"scale":2"#;
    let reordered = r#""scale":2,"precision":9,"logicalType":"decimal""#;
    let references = json!([{"name": "Part", "subject": "part", "version": 1}]);
    let by_name = |properties: &str| {
        with(order(&json!("Part"), properties), "references", references.clone())
    };
    register(registry, "orders", &by_name(written)).await?;
    for spelling in [order(&part, written), order(&part, reordered), by_name(reordered)] {
        finds(registry, "orders", &spelling, 1).await?;
    }
    let documented = with(part.clone(), "doc", json!("other"));
    for other in [order(&documented, written), by_name(&written.replace('9', "8"))] {
        registry.post("/subjects/orders", &other).await?.error(40403)?;
    }
    // Both spellings are stored, as version 0.4.0 has done, and each keeps its id.
    let mut second = with(order(&part, reordered), "id", json!(77));
    registry.put("/mode/orders?force=true", &json!({"mode": "IMPORT"})).await?.json(200)?;
    register(registry, "orders", &second).await?;
    registry.delete("/mode/orders").await?.json(200)?;
    second["id"] = Value::Null;
    finds(registry, "orders", &second, 2).await?;
    finds(registry, "orders", &by_name(written), 1).await
}

#[tokio::test]
async fn protobuf_is_found_with_its_map_at_another_place() -> Result<()> {
    let (_broker, registry) = &start().await?;
    register(registry, "a", &proto("message A { map<string, B> m = 1; message B {} }")).await?;
    finds(registry, "a", &proto("message A { message B {} map<string, B> m = 1; }"), 1).await?;
    let other = proto("message A { message B {} map<int32, B> m = 1; }");
    registry.post("/subjects/a", &other).await?.error(40403).map(drop)
}

#[tokio::test]
async fn an_import_keeps_the_indexes_of_nested_messages_behind_a_map() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let source =
        proto("message A { map<string, int32> m = 1; message Debit {} message Credit {} }");
    registry.put("/mode/a", &json!({"mode": "IMPORT"})).await?.json(200)?;
    for _ in 0..2 {
        register(registry, "a", &with(source.clone(), "id", json!(7))).await?;
    }
    let stored = registry.get("/schemas/ids/7").await?.json(200)?;
    let text = stored["schema"].as_str().unwrap();
    let places = ["message Debit", "message Credit", "map<"].map(|part| text.find(part));
    ensure!(places[0].is_some() && places.is_sorted(), "{text}");
    ensure!(registry.post("/subjects/a", &source).await?.json(200)?["id"] == 7);
    Ok(())
}

#[tokio::test]
async fn each_version_has_its_own_number_in_its_metadata() -> Result<()> {
    let (_broker, registry) = &start().await?;
    registry.put("/config", &json!({"compatibility": "NONE"})).await?.json(200)?;
    let number = |found: &Value| found["metadata"]["properties"]["confluent:version"].clone();
    let int = json!({"schema": "\"int\""});
    let long = json!({"schema": "\"long\""});
    ensure!(number(&register(registry, "a", &int).await?).is_null());
    register(registry, "a", &long).await?;
    for version in [-1, -1, 3] {
        let found = register(registry, "a", &with(int.clone(), "version", json!(version))).await?;
        ensure!(found["version"] == 3 && number(&found) == "3", "{found}");
    }
    let float = json!({"schema": "\"float\""});
    ensure!(number(&register(registry, "a", &float).await?) == "4");
    finds(registry, "a", &float, 4).await?;
    finds(registry, "a", &with(float, "metadata", json!({})), 4).await?;

    let stating = |number| {
        with(long.clone(), "metadata", json!({"properties": {"confluent:version": number}}))
    };
    finds(registry, "a", &stating(2), 2).await?;
    registry.post("/subjects/a", &stating(5)).await?.error(40403)?;
    ensure!(register(registry, "a", &stating(5)).await?["version"] == 5);
    ensure!(
        register(registry, "a", &stating(1)).await?["version"] == 5,
        "a stale number adds none"
    );
    Ok(())
}

#[tokio::test]
async fn an_import_stores_what_only_another_registry_parses() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let legacy = [
        json!({"schema": r#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#}),
        json!({"schema": r#"{"type":"array","items":"#.repeat(300) + "\"int\"" + &"}".repeat(300)}),
        proto("message A { int32 a = 1; int32 b = 1; }"),
        proto("message A { int32 a = 1 [default = 5]; }"),
        proto("message A { Unknown a = 1; }"),
    ];
    for (id, schema) in (1..).zip(&legacy) {
        let subject = format!("s{id}");
        refuse(registry, &subject, schema, 42201).await?;
        registry.put(&format!("/mode/{subject}"), &json!({"mode": "IMPORT"})).await?.json(200)?;
        for _ in 0..2 {
            register(registry, &subject, &with(schema.clone(), "id", json!(id))).await?;
        }
        registry.delete(&format!("/mode/{subject}")).await?.json(200)?;
        ensure!(
            registry.get(&format!("/schemas/ids/{id}")).await?.json(200)?["schema"]
                == schema["schema"]
        );
        finds(registry, &subject, schema, 1).await?;
    }
    let reason = refuse(registry, "s5", &proto("message A {}"), 40901).await?;
    ensure!(reason.contains("imported as text"), "{reason}");

    registry.put("/mode/new", &json!({"mode": "IMPORT"})).await?.json(200)?;
    for malformed in [json!({"schema": "{"}), json!({"schema": "\"nothing\""}), proto("message {")]
    {
        refuse(registry, "new", &with(malformed, "id", json!(9)), 42201).await?;
    }
    let annotated = json!({
        "schema": "\"int\"",
        "id": 9,
        "metadata": {"properties": {"long": "x".repeat(300_000)}},
        "ruleSet": {"domainRules": [{"name": "twice"}, {"name": "twice"}]},
    });
    ensure!(register(registry, "new", &annotated).await?["ruleSet"] == annotated["ruleSet"]);
    Ok(())
}

#[tokio::test]
async fn an_error_names_the_deletion_and_an_import_undoes_it() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let int = json!({"schema": "\"int\""});
    let saved = register(registry, "a", &int).await?;
    register(registry, "a", &json!({"schema": "\"long\""})).await?;
    registry.delete("/subjects/a/versions/1").await?.json(200)?;
    expect(registry, "/subjects/a/versions?deleted=true&deletedAsNegative=true", json!([-1, 2]))
        .await?;
    ensure!(registry.post("/subjects/a", &int).await?.error(40403)?.contains(DeletedSchema::SOFT));
    ensure!(
        registry.get("/subjects/a/versions/1").await?.error(40402)?.contains(DeletedSchema::SOFT)
    );
    registry.delete("/subjects/a").await?.json(200)?;
    let latest = registry.get("/subjects/a/versions/latest").await?.error(40401)?;
    ensure!(latest.contains(DeletedSchema::SOFT), "{latest}");
    registry.delete("/subjects/a/versions/1?permanent=true").await?.json(200)?;
    ensure!(registry.get("/schemas/ids/1").await?.error(40403)?.contains(DeletedSchema::PERMANENT));
    ensure!(!registry.get("/schemas/ids/3").await?.error(40403)?.contains("deleted"));

    registry.put("/mode/a?force=true", &json!({"mode": "IMPORT"})).await?.json(200)?;
    let hidden = registry.get("/subjects/a/versions/2?deleted=true").await?.json(200)?;
    ensure!(register(registry, "a", &saved).await? == saved);
    ensure!(register(registry, "a", &hidden).await?["id"] == 2);
    expect(registry, "/subjects/a/versions", json!([1, 2])).await
}
