//! Pipelines within a small memory budget, and the deletion of a pipeline that stalls at each of its waits.

use std::future::poll_fn;
use std::task::Poll;

use ottla_pipelines::{PIPELINE_KIND, PipelineDefinition, Pipelines, StageDefinition};
use ottla_service::{AddressedBatch, BatchWrite, TopicKey};
use ottla_test_kit::batch::gzipped;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn pipelines_start_each_record_once_within_a_budget_that_is_smaller_than_a_batch() {
    const BUDGET: usize = 1 << 20;
    let mut options = options(&[]);
    options.jobs.memory_bytes = BUDGET;
    let node = start(&options).await;
    let service = node.service().unwrap();
    let operator = caller(service, Principal::anonymous());
    create(service, &operator, "orders", 2).await;
    let value = "an order ".repeat(10_000);
    let channel = service.open_channel(&operator);
    // The second batch has more than the whole budget after its decompression.
    for (partition, count) in [(0, 2), (0, 14), (1, 1), (1, 3)] {
        let bytes = gzipped(&vec![(service.now().0, value.as_bytes()); count]);
        let batches = vec![AddressedBatch { topic: TopicKey::Name("orders"), partition, bytes }];
        let write = BatchWrite { batches, transactional_id: None, timeout: WITHIN };
        let pending = service.write_batches(&operator, &channel, write).await.unwrap();
        assert!(pending.outcomes().await.into_iter().flatten().all(|(_, outcome)| outcome.is_ok()));
    }
    let pipelines = Pipelines::new(service.clone());
    let names = ["p", "q", "r"];
    for name in names {
        let definition = PipelineDefinition::new(name, "orders", vec![StageDefinition::new("a")]);
        Box::pin(pipelines.apply(&operator, &definition, false)).await.unwrap();
    }
    let used = service.metrics().memory.bytes.with(["jobs"]);
    let all_started = async {
        for name in names {
            loop {
                let status = Box::pin(pipelines.describe(&operator, name)).await.unwrap();
                if status.source_lag == Some(0) && status.stages[0].waiting == 20 {
                    assert_eq!((status.counts.running, status.counts.filtered), (20, 0));
                    break;
                }
                ottla_env::delay(POLL).await;
            }
        }
        // Their instances stay, and their records do not.
        while !(1..BUDGET as i64 / 2).contains(&used.get()) {
            ottla_env::delay(POLL).await;
        }
    };
    timeout(WITHIN, Box::pin(all_started)).await.unwrap();
    node.stop().await.unwrap();
}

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
