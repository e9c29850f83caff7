//! A broker declares its `kafka.offsets_retention`, so that no leader expires offsets earlier.
//!
//! A declaration needs feature level 8, which a cluster can reach while the broker runs. It ends when the cluster forgets
//! the broker's id. So the broker waits for the level, and declares again under each registration.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{CallError, ControlPlane, retry};
use ottla_env::{Random, StoppableTask, compiled_once, delay};
use ottla_model::BrokerAuthor;
use tokio::sync::watch;

use crate::limits::DECLARATION_PAUSE;

/// The name by which `log.filter` selects these lines.
const LOG_TARGET: &str = "ottla::server::offsets_retention";

/// See the module.
pub struct RetentionDeclaration {
    pub control: Arc<dyn ControlPlane>,
    pub author: watch::Receiver<BrokerAuthor>,
    pub retention: Duration,
    pub random: Random,
}

impl RetentionDeclaration {
    /// Declares the retention if the feature level allows it, and starts the task that keeps it declared.
    ///
    /// # Errors
    /// When the control plane refuses it for another reason.
    #[compiled_once]
    pub async fn start(mut self) -> Result<StoppableTask, CallError> {
        let first = match self.declare().await {
            first @ (Ok(()) | Err(CallError::FeatureLevel { .. })) => first,
            Err(error) => return Err(error),
        };
        Ok(StoppableTask::start("the declaration of the offsets retention", |stopped| async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                () = self.keep(first) => {}
            }
        }))
    }

    async fn declare(&mut self) -> Result<(), CallError> {
        let author = *self.author.borrow_and_update();
        let (control, retention) = (&*self.control, self.retention);
        retry(&self.random, None, || control.declare_offsets_retention(author, retention)).await
    }

    /// Declares whenever that is due, until the broker's session ends.
    async fn keep(&mut self, mut last: Result<(), CallError>) {
        loop {
            match &last {
                Ok(()) => {
                    let Ok(()) = self.author.changed().await else { return };
                }
                Err(CallError::FeatureLevel { needed, .. }) => self.until_level(*needed).await,
                Err(_) => delay(DECLARATION_PAUSE).await,
            }
            last = self.declare().await;
            match &last {
                Ok(()) => tracing::info!(target: LOG_TARGET, "declared kafka.offsets_retention"),
                Err(error) => {
                    tracing::debug!(target: LOG_TARGET, %error, "cannot declare kafka.offsets_retention");
                }
            }
        }
    }

    async fn until_level(&self, needed: u16) {
        loop {
            delay(DECLARATION_PAUSE).await;
            if self.control.feature_level().await.is_ok_and(|level| level.0 >= needed) {
                return;
            }
        }
    }
}
