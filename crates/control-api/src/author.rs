//! The registration that a broker's commands carry.

use ottla_model::BrokerAuthor;
use tokio::sync::watch;

/// The broker's current registration; cheap to clone. A fenced broker gets another one, so every command
/// reads it here instead of keeping a copy.
#[derive(Clone, Debug)]
pub struct AuthorSource(watch::Receiver<BrokerAuthor>);

impl AuthorSource {
    /// Follows a registration.
    pub fn new(current: watch::Receiver<BrokerAuthor>) -> Self {
        Self(current)
    }

    /// A registration that never changes.
    pub fn fixed(author: BrokerAuthor) -> Self {
        Self(watch::channel(author).1)
    }

    /// Follows the registration, for parts that do not know this crate.
    pub fn subscribe(&self) -> watch::Receiver<BrokerAuthor> {
        self.0.clone()
    }

    /// The registration to put into commands now.
    pub fn author(&self) -> BrokerAuthor {
        *self.0.borrow()
    }

    /// Waits until the broker has another registration than `author`; for ever when it gets none.
    pub async fn replaced(&self, author: BrokerAuthor) {
        let mut current = self.0.clone();
        if current.wait_for(|current| *current != author).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
