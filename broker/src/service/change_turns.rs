//! The turns of the changes in one request, which are made one after the other.

use tokio::time::Instant;

use crate::limits;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// Bounds how long a request with many changes takes, and with it how long it holds the memory that requests share.
pub(crate) struct ChangeTurns {
    begun: Instant,
    count: usize,
}

impl ChangeTurns {
    /// The turns of a request that begins now.
    pub fn new() -> Self {
        Self { begun: Instant::now(), count: 0 }
    }

    /// Begins the next change. The other connections of this thread have their turn before it: a change that is refused
    /// or only checked waits for nothing, and may take long.
    ///
    /// # Errors
    /// When there were too many, or they have taken too long. The client sends the rest again.
    pub async fn next(&mut self) -> Result<(), ServiceError> {
        self.count += 1;
        if self.count > limits::TOPICS_PER_REQUEST_MAX {
            let message = format!(
                "too many changes in one request; the limit is {}",
                limits::TOPICS_PER_REQUEST_MAX
            );
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
        tokio::task::yield_now().await;
        if self.begun.elapsed() >= limits::REQUEST_WAIT_MAX {
            return Err(Kind::TimedOut.into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_makes_so_many_changes_in_so_much_time() {
        let mut turns = ChangeTurns::new();
        for _ in 0..limits::TOPICS_PER_REQUEST_MAX {
            assert!(turns.next().await.is_ok());
        }
        assert_eq!(turns.next().await.unwrap_err().kind, Kind::InvalidRequest);
        let mut turns = ChangeTurns::new();
        assert!(turns.next().await.is_ok());
        tokio::time::advance(limits::REQUEST_WAIT_MAX).await;
        assert_eq!(turns.next().await.unwrap_err().kind, Kind::TimedOut);
    }

    #[tokio::test]
    async fn others_have_their_turn_before_each_change() {
        let mut turns = ChangeTurns::new();
        for _ in 0..3 {
            let other = tokio::spawn(async {});
            assert!(turns.next().await.is_ok());
            assert!(other.is_finished());
        }
    }
}
