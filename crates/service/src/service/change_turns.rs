//! The turns of the changes in one request, which are made one after the other or a slice at a time.

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::late_requests::deadlines::has_passed;
use crate::limits;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// Bounds how long a request with many changes takes, and with it how long it holds the memory that requests share.
pub struct ChangeTurns {
    deadline: Instant,
    count: usize,
}

impl Default for ChangeTurns {
    fn default() -> Self {
        Self::new()
    }
}

impl ChangeTurns {
    /// The turns of a request that begins now.
    pub fn new() -> Self {
        Self { deadline: Instant::now() + limits::REQUEST_WAIT_MAX, count: 0 }
    }

    /// The same for a client that may wait for longer.
    pub fn until(deadline: Instant) -> Self {
        Self { deadline: deadline.max(Self::new().deadline), count: 0 }
    }

    /// Makes the changes with the positions below `count`, up to [`limits::CHANGES_AT_ONCE`] at a time. Changes of
    /// the same `resource` follow each other. Returns the results in order.
    pub async fn in_slices<K: PartialEq, T, F: Future<Output = Result<T, ServiceError>>>(
        mut self,
        count: usize,
        resource: impl Fn(usize) -> K,
        change: impl Fn(usize) -> F,
    ) -> Vec<Result<T, ServiceError>> {
        let mut results = Vec::with_capacity(count);
        let (mut resources, mut slice) = (Vec::new(), Vec::new());
        for at in 0..count {
            let resource = resource(at);
            if slice.len() == limits::CHANGES_AT_ONCE || resources.contains(&resource) {
                results.extend(join_all(std::mem::take(&mut slice)).await);
                resources.clear();
            }
            if let Err(error) = self.next().await {
                results.extend(join_all(slice).await);
                results.resize_with(count, || Err(error.clone()));
                return results;
            }
            resources.push(resource);
            slice.push(change(at));
        }
        results.extend(join_all(slice).await);
        results
    }

    /// Begins the next change. The other connections of this thread have their turn before it: a change that is refused
    /// or only checked waits for nothing, and may take long.
    ///
    /// # Errors
    /// When there were too many, or they have taken too long. The client sends the rest again.
    pub async fn next(&mut self) -> Result<(), ServiceError> {
        self.count += 1;
        if self.count > limits::CHANGES_PER_REQUEST_MAX {
            let message = format!(
                "too many changes in one request; the limit is {}",
                limits::CHANGES_PER_REQUEST_MAX
            );
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
        tokio::task::yield_now().await;
        if has_passed(self.deadline) {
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
        for _ in 0..limits::CHANGES_PER_REQUEST_MAX {
            assert!(turns.next().await.is_ok());
        }
        assert_eq!(turns.next().await.unwrap_err().kind, Kind::InvalidRequest);
        let mut turns = ChangeTurns::new();
        assert!(turns.next().await.is_ok());
        tokio::time::advance(limits::REQUEST_WAIT_MAX).await;
        assert_eq!(turns.next().await.unwrap_err().kind, Kind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn changes_overlap_unless_they_are_of_one_resource() {
        const STEP: std::time::Duration = std::time::Duration::from_millis(10);
        let change = |at: usize| async move {
            ottla_env::delay(STEP).await;
            Ok(at)
        };
        let most = limits::CHANGES_PER_REQUEST_MAX;
        let began = Instant::now();
        let mut results = ChangeTurns::new().in_slices(most + 2, |at| at, change).await;
        assert_eq!(began.elapsed(), STEP * most.div_ceil(limits::CHANGES_AT_ONCE) as u32);
        let refused = results.split_off(most).into_iter().map(|result| result.unwrap_err().kind);
        assert!(refused.eq([Kind::InvalidRequest; 2]));
        assert!(results.into_iter().eq((0..most).map(Ok)));

        let began = Instant::now();
        let results = ChangeTurns::new().in_slices(6, |at| at % 2, change).await;
        assert_eq!((results.len(), began.elapsed()), (6, STEP * 3));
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
