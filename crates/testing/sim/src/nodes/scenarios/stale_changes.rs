//! A broker that is cut off from the controllers is asked to delete a topic which it has never seen.
//!
//! SC1: the deletion waits for the leader's topics, and succeeds.

use std::time::Duration;

use ottla_control_api::CallError;
use ottla_env::delay;
use ottla_model::TopicId;
use ottla_service::{Service, ServiceError, TopicDeletion};
use tokio::sync::oneshot;

use super::events::{caller, create_all};
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::fault_events::Repair;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const NEW_TOPIC: &str = "unseen";

/// Longer than a read waits for the leader.
const CUT_MS: u64 = 7_000;

/// That of Kafka's admin client, like the next.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

const RETRY_BACKOFF: Duration = Duration::from_millis(100);

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "deletion_at_cut_off_broker",
    layout: || small_cluster(1, ClientSet::Producers),
    run: World::delete_topic_at_cut_off_broker,
    defect: Some((RuleDefect::CatchUpGivenUp, "SC1")),
}];

/// The cut can end the broker's session. That withdraws the request, and a client repeats it.
async fn delete_new_topic(service: Service) -> Result<(), Violation> {
    let withdrawn = ServiceError::from(CallError::Withdrawn);
    loop {
        let topics = vec![TopicDeletion { name: Some(NEW_TOPIC), id: TopicId::ZERO }];
        let caller = caller();
        let mut results = Box::pin(service.delete_topics(&caller, topics, REQUEST_TIMEOUT)).await;
        match results.pop().ok_or("SC1: the deletion has no result")? {
            (_, Ok(_)) => return Ok(()),
            (_, Err(error)) if error == withdrawn => delay(RETRY_BACKOFF).await,
            (_, Err(error)) => return Err(format!("SC1: the deletion fails: {error}")),
        }
    }
}

impl World {
    fn delete_topic_at_cut_off_broker(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.lose_controllers(self.layout.last_broker());
        self.create_at_first_broker()?;
        let mut deleted = self.at_last_broker(delete_new_topic)?;
        self.pass(CUT_MS)?;
        self.repair(Repair::HealNetwork);
        self.within(RETURN_MS_MAX, "the deletion has not ended", |_| !deleted.is_empty())?;
        deleted.try_recv().map_err(|error| error.to_string())??;
        self.end()
    }

    fn create_at_first_broker(&mut self) -> Result<(), Violation> {
        let broker = &self.servers[self.layout.first_broker()];
        let service = broker.node().and_then(|node| node.service().cloned());
        let creation = create_all(service.ok_or("a broker does not run")?, vec![NEW_TOPIC.into()]);
        let (done, end) = oneshot::channel();
        broker.spawn(async move {
            creation.await;
            let _ = done.send(());
        });
        self.within(RETURN_MS_MAX, "the topic is not created", |_| !end.is_empty())
    }
}
