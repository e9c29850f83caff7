//! The planted defect. It breaks no invariant, and a small cluster does not notice it.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch};
use ottla_control_api::{ControlPlane, Query};
use tokio::task::JoinSet;

/// A watch that asks the leader for all brokers whenever one of them changes.
pub(in crate::nodes) struct RereadingWatch {
    inner: Box<dyn Watch>,
    control: Arc<dyn ControlPlane>,
    queries: JoinSet<()>,
}

impl RereadingWatch {
    pub fn new(inner: Box<dyn Watch>, control: Arc<dyn ControlPlane>) -> Self {
        Self { inner, control, queries: JoinSet::new() }
    }
}

#[async_trait]
impl Watch for RereadingWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        let event = self.inner.next().await?;
        if let WatchEvent::Changes { changes, .. } = &event {
            for change in changes.iter() {
                if matches!(change, Change::Broker(_) | Change::BrokerGone(_)) {
                    let control = Arc::clone(&self.control);
                    self.queries.spawn(async move { drop(control.query(Query::Brokers).await) });
                }
            }
        }
        Some(event)
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.inner.change_interest(change);
    }
}
