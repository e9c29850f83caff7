//! Subjects, versions, references, modes and contexts, with the codes of Confluent's registry.

mod look_ups;
mod settings;

use anyhow::{Result, ensure};
use ottla_route_kit::MemoryBroker;
use ottla_route_kit::api_client::ApiClient;
use ottla_service::NewAlias;
use serde_json::{Value, json};

use crate::{Registry, http_api};

async fn start() -> Result<(MemoryBroker, ApiClient)> {
    let broker = MemoryBroker::start().await?;
    let client = broker.serve(http_api(Registry::new(broker.service())));
    Ok((broker, client))
}

/// The request for an Avro record with these fields.
fn record(fields: Value) -> Value {
    json!({"schema": json!({"type": "record", "name": "Order", "fields": fields}).to_string()})
}

async fn register(registry: &ApiClient, subject: &str, schema: &Value) -> Result<Value> {
    registry.post(&format!("/subjects/{subject}/versions"), schema).await?.json(200)
}

async fn expect(registry: &ApiClient, path: &str, expected: Value) -> Result<()> {
    let found = registry.get(path).await?.json(200)?;
    ensure!(found == expected, "{path}: {found}, not {expected}");
    Ok(())
}

async fn refuse(registry: &ApiClient, subject: &str, schema: &Value, code: u32) -> Result<String> {
    registry.post(&format!("/subjects/{subject}/versions"), schema).await?.error(code)
}

#[tokio::test]
async fn equal_schemas_share_an_id() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let first = register(registry, "a", &json!({"schema": "{ \"type\": \"string\" }"})).await?;
    ensure!(
        first["id"] == 1 && first["version"] == 1 && first["schema"] == "\"string\"",
        "{first}"
    );
    // The MD5 of the stored text.
    ensure!(first["guid"] == "095d71cf-1255-6b9d-5e33-0ad575b3df5d", "{first}");
    let plain = json!({"schema": "\"string\"", "references": null, "id": -1, "version": 0});
    ensure!(register(registry, "a", &plain).await?["version"] == 1);
    ensure!(register(registry, "b%2Fc.proto", &plain).await?["id"] == 1);
    expect(registry, "/schemas/ids/1/subjects", json!(["a", "b/c.proto"])).await?;
    expect(registry, "/schemas/ids/1/schema", json!("string")).await?;
    let by_guid =
        registry.get("/schemas/guids/095d71cf-1255-6b9d-5e33-0ad575b3df5d").await?.json(200)?;
    ensure!(by_guid["schema"] == "\"string\"" && by_guid["schemaType"] == "AVRO", "{by_guid}");
    ensure!(registry.post("/subjects/a", &plain).await?.json(200)?["id"] == 1);
    registry.post("/subjects/a", &json!({"schema": "\"int\""})).await?.error(40403)?;
    registry.post("/subjects/none", &plain).await?.error(40401)?;
    registry.get("/subjects/a/versions/2").await?.error(40402)?;
    registry.get("/subjects/a/versions/0").await?.error(42202)?;
    registry.get("/schemas/ids/99").await?.error(40403)?;
    refuse(registry, "a", &json!({"schema": "{"}), 42201).await?;
    refuse(registry, "a%00", &plain, 42208).await?;
    expect(registry, "/associations/resources/-/orders?resourceType=topic", json!([])).await
}

#[tokio::test]
async fn each_level_has_its_directions_and_versions() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let with_default = json!([{"name": "n", "type": "int", "default": 0}]);
    let required = json!([{"name": "n", "type": "int"}]);
    // The third schema breaks one direction, and only against the first.
    let histories = [
        (
            [json!([]), with_default.clone(), required.clone()],
            ["BACKWARD_TRANSITIVE", "FULL_TRANSITIVE"],
        ),
        ([required, with_default, json!([])], ["FORWARD_TRANSITIVE", "FULL_TRANSITIVE"]),
    ];
    let levels = [
        "NONE",
        "BACKWARD",
        "FORWARD",
        "FULL",
        "BACKWARD_TRANSITIVE",
        "FORWARD_TRANSITIVE",
        "FULL_TRANSITIVE",
    ];
    for (at, (history, refusing)) in histories.into_iter().enumerate() {
        let subject = format!("levels{at}");
        let [first, second, third] = history.map(record);
        register(registry, &subject, &first).await?;
        register(registry, &subject, &second).await?;
        for level in levels {
            registry
                .put(&format!("/config/{subject}"), &json!({"compatibility": level}))
                .await?
                .json(200)?;
            let path = format!("/compatibility/subjects/{subject}/versions?verbose=true");
            let verdict = registry.post(&path, &third).await?.json(200)?;
            ensure!(verdict["is_compatible"] == !refusing.contains(&level), "{level}: {verdict}");
        }
        let reason = refuse(registry, &subject, &third, 40901).await?;
        ensure!(
            reason.contains("READER_FIELD_MISSING_DEFAULT_VALUE") && reason.contains("version 1"),
            "{reason}"
        );
        ensure!(register(registry, &subject, &first).await?["version"] == 1);
    }
    registry.put("/config", &json!({"compatibility": "SIDEWAYS"})).await?.error(42203)?;
    registry.get("/config/a").await?.error(40408)?;
    expect(registry, "/config/a?defaultToGlobal=true", json!({"compatibilityLevel": "BACKWARD"}))
        .await
}

#[tokio::test]
async fn a_deletion_has_two_steps_and_respects_references() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let part = json!({"schema": r#"{"type":"fixed","name":"Part","size":1}"#});
    let part_id = register(registry, "part", &part).await?["id"].clone();
    let mut whole = record(json!([{"name": "part", "type": "Part"}]));
    refuse(registry, "whole", &whole, 42201).await?;
    whole["references"] = json!([{"name": "Part", "subject": "part", "version": -1}]);
    let registered = register(registry, "whole", &whole).await?;
    ensure!(registered["references"][0]["version"] == 1, "{registered}");
    expect(registry, "/subjects/part/versions/1/referencedby", json!([registered["id"]])).await?;
    let resolved =
        registry.get("/subjects/whole/versions/1/schema?format=resolved").await?.json(200)?;
    ensure!(resolved["fields"][0]["type"]["size"] == 1, "{resolved}");
    registry.delete("/subjects/part").await?.error(42206)?;
    registry.delete("/subjects/whole?permanent=true").await?.error(40405)?;
    registry.delete("/subjects/whole/versions/1?permanent=true").await?.error(40407)?;
    ensure!(registry.delete("/subjects/whole/versions/latest").await?.json(200)? == 1);
    registry.delete("/subjects/whole/versions/1").await?.error(40406)?;
    registry.delete("/subjects/whole").await?.error(40404)?;
    expect(registry, "/subjects?subjectPrefix=wh", json!([])).await?;
    expect(registry, "/subjects?subjectPrefix=wh&deleted=true", json!(["whole"])).await?;
    let by_id = format!("/schemas/ids/{}", registered["id"]);
    ensure!(registry.get(&by_id).await?.json(200)?["deleted"] == true);
    let next = register(registry, "whole", &json!({"schema": "\"long\""})).await?;
    ensure!(next["version"] == 2, "a soft-deleted version keeps its number, and is not compared");

    ensure!(registry.delete("/subjects/part").await?.json(200)? == json!([1]));
    registry.delete("/subjects/part?permanent=true").await?.error(42206)?;
    registry.delete("/subjects/whole/versions/1?permanent=true").await?.json(200)?;
    registry.get(&by_id).await?.error(40403)?;
    registry.delete("/subjects/part?permanent=true").await?.json(200)?;
    let again = register(registry, "part", &part).await?;
    ensure!(again["version"] == 1 && again["id"] != part_id, "{again}");
    Ok(())
}

#[tokio::test]
async fn an_import_keeps_ids_and_overwrites_nothing() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let guid = "00000000-0000-4000-8000-000000000001";
    let imported = json!({"schema": "\"bytes\"", "id": 500, "version": 7, "guid": guid});
    refuse(registry, "old", &imported, 42205).await?;
    register(registry, "a", &json!({"schema": "\"string\""})).await?;
    registry.put("/mode/a", &json!({"mode": "IMPORT"})).await?.error(42205)?;
    registry.put("/mode/old", &json!({"mode": "IMPORT"})).await?.json(200)?;
    for _ in 0..2 {
        let found = register(registry, "old", &imported).await?;
        ensure!(found["id"] == 500 && found["version"] == 7 && found["guid"] == guid, "{found}");
    }
    refuse(registry, "old", &json!({"schema": "\"float\"", "id": 500}), 42205).await?;
    refuse(registry, "old", &json!({"schema": "\"float\"", "id": 501, "version": 7}), 42205)
        .await?;
    refuse(registry, "old", &json!({"schema": "\"float\"", "id": 501, "guid": guid}), 42205)
        .await?;
    expect(registry, &format!("/schemas/guids/{guid}/ids"), json!([{"context": ".", "id": 500}]))
        .await?;
    ensure!(register(registry, "new", &json!({"schema": "\"bytes\""})).await?["guid"] == guid);
    ensure!(register(registry, "newer", &json!({"schema": "\"float\""})).await?["id"] == 501);

    registry.put("/mode", &json!({"mode": "READONLY"})).await?.json(200)?;
    refuse(registry, "other", &json!({"schema": "\"int\""}), 42205).await?;
    registry.delete("/subjects/new").await?.error(42205)?;
    ensure!(register(registry, "new", &json!({"schema": "\"bytes\""})).await?["id"] == 500);
    registry.put("/mode", &json!({"mode": "READWRITE"})).await?.json(200).map(drop)
}

#[tokio::test]
async fn a_context_has_its_own_ids() -> Result<()> {
    let (_broker, registry) = &start().await?;
    register(registry, "a", &json!({"schema": "\"string\""})).await?;
    let schema = json!({"schema": "\"double\""});
    ensure!(register(registry, ":.eu:prices", &schema).await?["id"] == 1);
    expect(registry, "/contexts", json!([".", ".eu"])).await?;
    expect(registry, "/contexts/.eu/subjects", json!([":.eu:prices"])).await?;
    expect(registry, "/contexts/.eu/schemas/ids/1/schema", json!("double")).await?;
    expect(registry, "/schemas/ids/1/schema?subject=prices", json!("double")).await?;
    expect(registry, "/schemas/ids/1/schema", json!("string")).await?;
    registry.delete("/contexts/.eu").await?.error(42211).map(drop)
}

#[tokio::test]
async fn annotations_are_merged_and_inherited() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let config = json!({"defaultMetadata": {"properties": {"owner": "shop"}}, "compatibilityGroup": "major"});
    registry.put("/config/contract", &config).await?.json(200)?;
    let rules =
        json!({"domainRules": [{"name": "positive", "kind": "CONDITION", "expr": "message > 0"}]});
    let first =
        json!({"schema": "\"int\"", "metadata": {"properties": {"major": "1"}}, "ruleSet": rules});
    register(registry, "contract", &first).await?;
    let second = register(registry, "contract", &json!({"schema": "\"long\""})).await?;
    ensure!(
        second["metadata"] == json!({"properties": {"major": "1", "owner": "shop"}}),
        "{second}"
    );
    ensure!(second["ruleSet"] == rules, "{second}");
    let mut breaking = json!({"schema": "\"boolean\""});
    refuse(registry, "contract", &breaking, 40901).await?;
    breaking["metadata"] = json!({"properties": {"major": "2"}});
    register(registry, "contract", &breaking).await?;
    ensure!(
        registry.get("/subjects/contract/metadata?key=major&value=1").await?.json(200)?["version"]
            == 2
    );
    let bare =
        registry.post("/subjects/contract", &json!({"schema": "\"int\""})).await?.json(200)?;
    ensure!(bare["version"] == 1, "{bare}");
    let flawed = record(json!([{"name": "n", "type": "int", "default": "none"}]));
    refuse(registry, "flawed", &flawed, 42201).await?;
    registry.put("/config/flawed", &json!({"validateNewSchemas": false})).await?.json(200)?;
    register(registry, "flawed", &flawed).await?;
    registry.put("/config/nickname", &json!({"alias": "contract"})).await?.json(200)?;
    expect(registry, "/subjects/nickname/versions", json!([1, 2, 3])).await?;
    registry.put("/config/flawed", &json!({"alias": "contract"})).await?.json(200)?;
    ensure!(registry.delete("/subjects/flawed").await?.json(200)? == json!([1]));
    expect(registry, "/subjects/contract/versions", json!([1, 2, 3])).await
}

#[tokio::test]
async fn normalization_ignores_order() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let spellings = [
        ("JSON", r#"{"type":"string","minLength":1}"#, r#"{"minLength":1,"type":"string"}"#),
        (
            "PROTOBUF",
            "syntax = \"proto3\"; message A { int32 a = 1; int32 b = 2; }",
            "syntax = \"proto3\"; message A { int32 b = 2; int32 a = 1; }",
        ),
    ];
    for (format, first, second) in spellings {
        register(registry, format, &json!({"schemaType": format, "schema": first})).await?;
        let second = json!({"schemaType": format, "schema": second});
        let path = format!("/subjects/{format}/versions?normalize=true");
        ensure!(registry.post(&path, &second).await?.json(200)?["version"] == 1, "{format}");
        ensure!(register(registry, format, &second).await?["version"] == 2, "{format}");
    }
    let descriptor =
        registry.get("/subjects/PROTOBUF/versions/2?format=serialized").await?.json(200)?;
    let request = json!({"schemaType": "PROTOBUF", "schema": descriptor["schema"]});
    ensure!(register(registry, "PROTOBUF", &request).await?["version"] == 2);
    Ok(())
}

#[tokio::test]
async fn the_subjects_of_a_topic_apply_under_its_aliases() -> Result<()> {
    let (broker, registry) = &start().await?;
    let total = |kind| record(json!([{"name": "total", "type": kind}]));
    broker.create_topic("orders", 1, &[]).await?;
    let first = register(registry, "orders-value", &total("long")).await?;
    register(registry, "earlier-value", &total("boolean")).await?;
    for name in ["sales", "earlier"] {
        let alias = NewAlias { name, topic: "orders", topic_namespace: None };
        Box::pin(broker.service().create_alias(&broker.caller(), alias)).await.unwrap();
    }

    refuse(registry, "sales-value", &total("string"), 40901).await?;
    ensure!(register(registry, "sales-value", &total("long")).await?["id"] == first["id"]);
    register(registry, "sales-value", &total("double")).await?;
    register(registry, "sales-key", &json!({"schema": "\"string\""})).await?;
    for subject in ["orders-value", "sales-value"] {
        expect(registry, &format!("/subjects/{subject}/versions"), json!([1, 2])).await?;
    }
    registry.delete("/subjects/sales-value").await?.error(40401)?;
    // A subject that had versions before the alias keeps them.
    expect(registry, "/subjects/earlier-value/versions", json!([1])).await?;
    expect(registry, "/subjects", json!(["earlier-value", "orders-key", "orders-value"])).await
}
