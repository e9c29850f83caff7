//! The declaration of pipelines, and their counts.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::ottla::Ottla;
use crate::{Scratch, http};

/// Applies the text of a file through a broker.
pub async fn apply(broker: &Ottla, scratch: &Scratch, file: &str) -> Result<()> {
    let path = scratch.path().join("pipeline.yaml");
    std::fs::write(&path, file)?;
    broker.ask_as_client(&format!("apply -f {}", path.display())).await.map(drop)
}

/// The status of a pipeline, as `ottla pipeline describe` shows it.
pub async fn describe(broker: &Ottla, name: &str) -> Result<Value> {
    let (status, body) =
        http::get(broker.admin_port(), &format!("/v1/pipeline?pipeline={name}")).await?;
    ensure!(status == 200, "describe {name}: {status} {body}");
    Ok(serde_json::from_str(&body)?)
}

/// One of its counts, such as `running` or `completed`.
pub async fn count(broker: &Ottla, name: &str, kind: &str) -> Result<u64> {
    let status = describe(broker, name).await?;
    status["counts"][kind].as_u64().with_context(|| format!("no count of {kind}: {status}"))
}
