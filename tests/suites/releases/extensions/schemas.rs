//! The registry continues its ids, versions, references, configs and modes.

use anyhow::{Result, ensure};
use ottla_tests::ottla::Ottla;
use serde_json::{Value, json};

/// The id of the version that [`register_next`] adds to `sales-value`. Id 6 is of a permanently deleted schema.
pub const NEXT_ID: u64 = 7;

const SALES: &str = "/subjects/sales-value/versions";

/// A version of `sales-value` with these fields after those of the first.
fn sale(added: &[Value]) -> Value {
    let first =
        [json!({"name": "item", "type": "string"}), json!({"name": "price", "type": "Money"})];
    let fields = [&first[..], added].concat();
    let schema = json!({"type": "record", "name": "Sale", "fields": fields});
    let references = json!([{"name": "Money", "subject": "money", "version": 1}]);
    json!({"schema": schema.to_string(), "references": references})
}

pub async fn register_next(node: &Ottla) -> Result<()> {
    let registry = node.registry();
    let optional = |name: &str| json!({"name": name, "type": "string", "default": ""});
    let known = registry.post(SALES, &sale(&[optional("note")])).await?.json(200)?;
    ensure!(known["id"] == 3, "{known}");

    // The registry's level FORWARD would accept a required field, but the subject has its own.
    let required = json!({"name": "till", "type": "string"});
    registry.post(SALES, &sale(&[required])).await?.json(409)?;
    // The subject is read-only.
    registry
        .post("/subjects/money/versions", &json!({"schema": "\"long\""}))
        .await?
        .error(42205)?;
    let referrers = registry.get("/subjects/money/versions/1/referencedby").await?.json(200)?;
    ensure!(referrers == json!([2, 3, 5]), "{referrers}");
    registry.get("/schemas/ids/6").await?.json(404)?;

    let next = registry.post(SALES, &sale(&["note", "shop", "till"].map(optional))).await?;
    let next = next.json(200)?;
    ensure!(next["id"] == NEXT_ID && next["version"] == 4, "{next}");

    // A namespace has its own ids.
    let union = json!({"schema": r#"["string", "long"]"#});
    let next = registry.post("/namespaces/red/subjects/orders-value/versions", &union).await?;
    let next = next.json(200)?;
    ensure!(next["id"] == 2 && next["version"] == 2, "{next}");
    Ok(())
}
