//! The cuts `monday` and `tuesday` read the same records, and a new one continues their series.

use anyhow::{Result, ensure};
use ottla_tests::ottla::Ottla;

/// The arguments of `ottla topic consume` must select these JSON strings.
async fn check_range(node: &Ottla, arguments: &str, expected: &[&str]) -> Result<()> {
    let printed = node.ask(&format!("topic consume {arguments}")).await?;
    let values = printed.lines().map(|line| line.trim_matches('"'));
    ensure!(values.eq(expected.iter().copied()), "{arguments}: {printed}");
    Ok(())
}

pub async fn check(node: &Ottla) -> Result<()> {
    const BETWEEN: &str = "--from-cut monday --until-cut tuesday";
    check_range(node, &format!("orders {BETWEEN}"), &["second", &"long".repeat(5_000)]).await?;
    // The first record of this topic is of a transaction that was open at the first cut.
    check_range(node, "payments --until-cut monday", &["behind"]).await?;
    check_range(node, &format!("payments {BETWEEN}"), &["open on monday"]).await
}

/// The topic `orders` has one new record by now.
pub async fn create_next(node: &Ottla) -> Result<()> {
    node.ask("cut create wednesday --topic orders").await?;
    let expected = ["after the cuts", "through the alias"];
    check_range(node, "orders --from-cut tuesday --until-cut wednesday", &expected).await
}
