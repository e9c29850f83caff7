//! A control plane that repeats each call until a leader has answered it.
//!
//! The client of the controllers learns the leader from a failed call, but sends no command twice. A broker repeats its
//! commands itself. The work of operators does not, so every one of its calls passes through here. All commands are
//! idempotent, and this work waits for each reply before it sends a command that depends on it.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult, retry,
};
use ottla_env::Random;
use ottla_format::command::CommandBody;
use tokio::time::Instant;

use crate::limits::LEADER_WITHIN;

/// See the module.
pub struct LeaderCalls {
    pub plane: Arc<dyn ControlPlane>,
    pub random: Random,
}

#[async_trait]
impl ControlPlane for LeaderCalls {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let (plane, random) = (Arc::clone(&self.plane), self.random.clone());
        let deadline = Some(Instant::now() + LEADER_WITHIN);
        // The first attempt is handed over before this returns, as the trait demands.
        let mut first = Some(plane.propose(command.clone()));
        Box::pin(async move {
            let attempt = move || first.take().unwrap_or_else(|| plane.propose(command.clone()));
            retry(&random, deadline, attempt).await
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let deadline = Some(Instant::now() + LEADER_WITHIN);
        retry(&self.random, deadline, || self.plane.query(query.clone())).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.plane.watch(start)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use ottla_format::command::CommandReply;
    use ottla_model::AppliedIndex;

    use super::*;

    /// Fails with each of the errors, the last first, and then applies the command.
    struct Electing(Mutex<Vec<CallError>>);

    #[async_trait]
    impl ControlPlane for Electing {
        fn propose(&self, _: CommandBody) -> CallFuture<AppliedCommand> {
            let applied = AppliedCommand { index: AppliedIndex(1), reply: CommandReply::Done };
            Box::pin(std::future::ready(self.0.lock().unwrap().pop().map_or(Ok(applied), Err)))
        }

        async fn query(&self, _: Query) -> Result<QueryResult, CallError> {
            Err(CallError::NotLeader { leader: None })
        }

        fn watch(&self, _: WatchStart) -> Box<dyn Watch> {
            panic!("no command watches");
        }
    }

    fn calls(errors: Vec<CallError>) -> LeaderCalls {
        LeaderCalls { plane: Arc::new(Electing(Mutex::new(errors))), random: Random::seeded(1) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_outlasts_followers_dead_controllers_and_lost_replies() {
        let calls = calls(vec![
            CallError::OutcomeUnknown("lost".to_owned()),
            CallError::NotLeader { leader: Some("c:2".to_owned()) },
            CallError::Unavailable("refused".to_owned()),
        ]);
        assert_eq!(calls.propose(CommandBody::Tick).await.unwrap().reply, CommandReply::Done);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lasting_error_ends_a_call_at_once_and_a_missing_leader_in_time() {
        let (refusal, began) = (CallError::FeatureLevel { needed: 4, level: 3 }, Instant::now());
        let calls = calls(vec![refusal.clone()]);
        assert_eq!(calls.propose(CommandBody::Tick).await, Err(refusal));
        assert!(began.elapsed().is_zero());
        assert!(calls.query(Query::Brokers).await.is_err());
        assert!((LEADER_WITHIN / 2..LEADER_WITHIN).contains(&began.elapsed()));
    }
}
