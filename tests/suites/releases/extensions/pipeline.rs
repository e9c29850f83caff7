//! The pipeline `shop` finishes its running instances, retries its failed one, and starts a new one.
//!
//! The stage `price` outputs a total, and the stage `bill` an invoice that quotes it. The value of a source record
//! says how far its instance came in the release.

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::pipeline;
use ottla_tests::wait::{SOON, Wait};
use serde_json::{Value, json};

use crate::releases::responses::{produce, values};

/// One for each instance, sorted. A `new total` is from this test's worker.
const INVOICES: [&str; 7] = [
    "bill with new total of added",
    "bill with new total of begun in the log",
    "bill with new total of begun in the snapshot",
    "bill with new total of failed",
    "bill with total of completed",
    "bill with total of priced in the log",
    "bill with total of priced in the snapshot",
];

/// The worker's result. It fails each stored task of `bill` once, so that the engine reads the stored total again.
fn result_of(task: &Value) -> Result<Value> {
    let token = &task["task"];
    let cart = task["source"]["value"].as_str().context("a task without its source record")?;
    let result = match task["inputs"]["price"]["total"].as_str() {
        None => json!({"task": token, "outputs": {"total": format!("new total of {cart}")}}),
        Some(_) if cart.starts_with("priced") && task["attempt"] == 1 => {
            json!({"task": token, "error": "once more"})
        }
        Some(total) => json!({"task": token, "outputs": {"invoice": format!("bill with {total}")}}),
    };
    Ok(result)
}

/// Answers every task, also those whose result the release has counted. The engine must ignore these.
pub async fn finish_instances(node: &Ottla) -> Result<()> {
    let stored = pipeline::describe(node, "shop").await?;
    let counts = ["running", "failed", "completed"].map(|kind| stored["counts"][kind].clone());
    ensure!(counts == [4, 1, 1], "{stored}");
    let admin = node.admin_api().header("ottla-command", "test");
    admin.post("/v1/pipeline-retry", &json!({"pipeline": "shop"})).await?.json(200)?;
    produce(node, "/topics/carts", "added").await?;

    let mut answered = [0, 0];
    let wait = Wait::new("the end of all instances", SOON);
    while pipeline::count(node, "shop", "completed").await? < INVOICES.len() as u64 {
        for (stage, answered) in ["price", "bill"].into_iter().zip(&mut answered) {
            let tasks = values(node, &format!("/topics/pipeline.shop.{stage}.tasks")).await?;
            for task in &tasks[*answered..] {
                let results = format!("/topics/pipeline.shop.{stage}.results");
                produce(node, &results, result_of(task)?).await?;
            }
            *answered = tasks.len();
        }
        wait.pause().await.with_context(|| format!("after {answered:?} tasks"))?;
    }
    // Each stage has a task for each instance, and for each repetition. So no stored task was replaced.
    ensure!(answered == [INVOICES.len() + 1, INVOICES.len() + 2], "{answered:?} tasks");
    check_invoices(node).await
}

/// Each instance has published one invoice.
pub async fn check_invoices(node: &Ottla) -> Result<()> {
    let mut invoices = values(node, "/topics/pipeline.shop.bill.out.invoice").await?;
    invoices.sort_by(|first, second| first.as_str().cmp(&second.as_str()));
    ensure!(invoices == INVOICES, "{invoices:?}");
    let status = pipeline::describe(node, "shop").await?;
    let counts = ["running", "failed", "completed"].map(|kind| status["counts"][kind].clone());
    ensure!(counts == [0, 0, INVOICES.len()], "{status}");
    Ok(())
}
