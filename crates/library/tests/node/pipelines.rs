//! The deletion of a pipeline that stalls at each of its waits.

use std::future::poll_fn;
use std::task::Poll;

use ottla_pipelines::{PIPELINE_KIND, PipelineDefinition, Pipelines, StageDefinition};
use ottla_service::TopicKey;

use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-long"]
async fn a_deletion_that_wakes_leaves_a_later_pipeline_whole() {
    let node = start(&options(&[])).await;
    let service = node.service().unwrap();
    let operator = caller(service, Principal::anonymous());
    create(service, &operator, "orders", 1).await;
    let pipelines = Pipelines::new(service.clone());
    let definition = PipelineDefinition::new("p", "orders", vec![StageDefinition::new("a")]);
    let apply = async || Box::pin(pipelines.apply(&operator, &definition, false)).await.unwrap();
    apply().await;
    // Its first read decides which pipeline it deletes.
    for waits in 3.. {
        let mut stalled = Box::pin(pipelines.delete(&operator, "p"));
        let mut left = waits;
        let until_stall = poll_fn(|context| match stalled.as_mut().poll(context) {
            Poll::Ready(_) => Poll::Ready(false),
            Poll::Pending if left == 0 => Poll::Ready(true),
            Poll::Pending => {
                left -= 1;
                Poll::Pending
            }
        });
        if !until_stall.await {
            break;
        }
        // The documents may be gone already.
        drop(Box::pin(pipelines.delete(&operator, "p")).await);
        apply().await;
        drop(stalled.await);

        let names = ["pipeline.p.state", "pipeline.p.a.tasks"].map(TopicKey::Name);
        let topics = service.describe_topics(&operator, names.into(), false).await;
        assert!(topics.iter().all(Result::is_ok), "after {waits} waits");
        let job = service.owned_job(&operator, PIPELINE_KIND, "pipeline.p.engine").await;
        assert!(job.unwrap().is_some(), "after {waits} waits");
        Box::pin(pipelines.describe(&operator, "p")).await.unwrap();
    }
}
