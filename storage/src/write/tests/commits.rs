//! Commits that fail together.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_control_api::{CallError, CallFuture, ObjectCommits, ProducerStatus};
use ottla_format::command::{AbandonObject, CommitObjects, ObjectOutcome};
use ottla_model::{PartitionId, ProducerId};
use ottla_test_kit::MemoryControl;
use tokio::sync::watch;
use tokio::time::Instant;

use super::world::{World, all_stored, ms};
use crate::limits::COMMITS_IN_FLIGHT_MAX;

/// A stream of commands that breaks once. Until then no commit is answered.
struct BreakingStream {
    control: MemoryControl,
    is_broken: watch::Sender<bool>,
}

impl ObjectCommits for BreakingStream {
    fn commit_objects(&self, command: CommitObjects) -> CallFuture<Vec<ObjectOutcome>> {
        let mut is_broken = self.is_broken.subscribe();
        if *is_broken.borrow() {
            return self.control.commit_objects(command);
        }
        Box::pin(async move {
            let _ = is_broken.wait_for(|is_broken| *is_broken).await;
            Err(CallError::OutcomeUnknown("the stream broke".to_owned()))
        })
    }

    fn abandon_object(&self, command: AbandonObject) -> CallFuture<ObjectOutcome> {
        self.control.abandon_object(command)
    }

    fn commit_inline(
        &self,
        command: ottla_format::command::CommitInline,
    ) -> CallFuture<ObjectOutcome> {
        self.control.commit_inline(command)
    }

    fn flush_stager(&self) -> Option<Arc<dyn ottla_control_api::FlushStager>> {
        None
    }

    fn await_upload_call(
        &self,
        author: ottla_model::BrokerAuthor,
        first: ottla_model::ObjectSeq,
    ) -> BoxFuture<'_, Result<Option<ottla_model::ObjectSeq>, CallError>> {
        self.control.await_upload_call(author, first)
    }

    fn commit_upload(&self, command: ottla_format::command::CommitUpload) -> CallFuture<()> {
        self.control.commit_upload(command)
    }

    fn find_producers(
        &self,
        producers: Vec<(PartitionId, ProducerId)>,
    ) -> BoxFuture<'_, Result<Vec<Option<ProducerStatus>>, CallError>> {
        self.control.find_producers(producers)
    }
}

#[tokio::test(start_paused = true)]
async fn commits_that_fail_together_cause_one_short_pause() {
    let mut world = World::on_free_store(|_| {});
    let (control, is_broken) = (world.control.clone(), watch::Sender::new(false));
    let stream = Arc::new(BreakingStream { control, is_broken });
    world.replace_writer(|parts| parts.control = stream.clone());
    let mut tickets = Vec::new();
    for _ in 0..COMMITS_IN_FLIGHT_MAX {
        tickets.push(world.append_one(None));
        tokio::time::sleep_until(Instant::now() + ms(20)).await;
    }
    assert_eq!(stream.is_broken.receiver_count(), COMMITS_IN_FLIGHT_MAX, "each has its commit");
    stream.is_broken.send_replace(true);
    let start = Instant::now();
    for ticket in tickets {
        assert!(all_stored(&ticket.await));
    }
    assert!(start.elapsed() <= ms(20), "{:?}", start.elapsed());
}
