//! Brokers whose views of the cluster lag, each in its own way: some changes arrive late.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::view::WatchEvent;
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_env::Random;
use ottla_format::command::CommandBody;
use tokio::time::{Instant, sleep_until};

/// The lag of a broker's view.
#[derive(Clone, Copy, Debug)]
pub struct ViewLag {
    /// The share of events that are late. Those behind them wait.
    pub share: f64,
    /// The longest lag of one.
    pub ms_max: u64,
}

impl ViewLag {
    /// A lag now and then.
    pub const USUAL: Self = Self { share: 0.02, ms_max: 1_500 };
}

/// A control plane with late watches.
pub struct LaggingControlPlane {
    pub inner: Arc<dyn ControlPlane>,
    pub lag: ViewLag,
    pub random: Random,
}

#[async_trait]
impl ControlPlane for LaggingControlPlane {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.inner.propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.inner.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        let (inner, random) = (self.inner.watch(start), self.random.clone());
        Box::new(LaggingWatch { inner, lag: self.lag, random, next: None })
    }
}

struct LaggingWatch {
    inner: Box<dyn Watch>,
    lag: ViewLag,
    random: Random,
    /// The next event, and the time of its arrival.
    next: Option<(Instant, WatchEvent)>,
}

#[async_trait]
impl Watch for LaggingWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        if self.next.is_none() {
            let event = self.inner.next().await?;
            let ViewLag { share, ms_max } = self.lag;
            let lag_ms = if self.random.chance(share) { self.random.below(ms_max) } else { 0 };
            self.next = Some((Instant::now() + Duration::from_millis(lag_ms), event));
        }
        // Kept while it waits: the caller may give up and ask again.
        let arrives_at = self.next.as_ref()?.0;
        sleep_until(arrives_at).await;
        self.next.take().map(|(_, event)| event)
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.inner.change_interest(change);
    }
}
