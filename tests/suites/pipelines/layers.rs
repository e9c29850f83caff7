//! The generic calls under a pipeline give a client nothing that the pipeline's own commands do not.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{DescribeTransactionsRequest, EndTxnRequest, TransactionalId};
use ottla_library::owned::{OwnedChange, OwnedClient, OwnedVersion};
use ottla_tests::raw::RawClient;

use super::*;

const ENGINE: &str = "pipeline.p.engine";

#[tokio::test]
async fn no_client_changes_the_documents_the_transaction_or_the_state_of_a_pipeline() -> Result<()>
{
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-layers")?;
    let (server, pipeline) = start(&scratch).await?;
    let instance = ottla::connect(&server.bootstrap()).await?;
    let mut documents = OwnedClient::new(&instance);
    let forged = OwnedChange::new("pipeline", OwnedVersion::NONE).put("progress", "forged");
    ensure!(documents.change(ENGINE, &forged).await.is_err(), "a client has made a pipeline");
    pipeline.apply(&chain()).await?;
    pipeline.operate("pause", json!({})).await?.json(200)?;

    let stored = documents.read(ENGINE, "").await?;
    ensure!(stored.get("owner").is_some(), "{stored:?}");
    for kind in ["pipeline", "source"] {
        let change = OwnedChange::new(kind, stored.version).put("version/1", "{}");
        let refusal = documents.change(ENGINE, &change).await.err().context("it has changed")?;
        ensure!(refusal.to_string().contains("only through its commands"), "{refusal}");
    }
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    let id = TransactionalId(ENGINE.into());
    let describe = DescribeTransactionsRequest::default().with_transactional_ids(vec![id.clone()]);
    let engine = client.call(0, &describe).await?.transaction_states.remove(0);
    let commit = EndTxnRequest::default()
        .with_transactional_id(id)
        .with_producer_id(engine.producer_id)
        .with_producer_epoch(engine.producer_epoch)
        .with_committed(true);
    let denied = ResponseError::TransactionalIdAuthorizationFailed.code();
    ensure!(client.call(3, &commit).await?.error_code == denied);
    server.ask("alias create hidden pipeline.p.state").await?;
    for name in ["pipeline.p.state", "hidden"] {
        let written = pipeline.produce(name, json!([{"key": "k", "value": 1}])).await;
        let refusal = written.err().context("a client has written the state")?;
        ensure!(format!("{refusal:#}").contains("only its pipeline writes"), "{refusal:#}");
    }

    // Names of that form without a pipeline are ordinary ones.
    let own = OwnedChange::new("notes", OwnedVersion::NONE).put("key", "value");
    documents.change("pipeline.q.engine", &own).await?;
    topic::create(&server.bootstrap(), "pipeline.q.state", 1).await?;
    pipeline.produce("pipeline.q.state", json!([{"value": 1}])).await?;

    pipeline.operate("resume", json!({})).await?.json(200)?;
    pipeline.order(0..1).await?;
    pipeline.tasks("a", 1).await?;
    scratch.done();
    Ok(())
}
