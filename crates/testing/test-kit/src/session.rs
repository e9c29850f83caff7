//! A broker's session, whose renewals a test makes.

use std::time::Duration;

use ottla_control_api::SessionStatus;
use tokio::sync::watch;
use tokio::time::Instant;

/// A status that follows a session of nine seconds, with the sender of its renewals.
pub fn followed_session() -> (SessionStatus, watch::Sender<Instant>) {
    let status = SessionStatus::default();
    let renewed = watch::Sender::new(Instant::now());
    let follower = status.clone();
    let renewals = renewed.subscribe();
    tokio::spawn(async move { follower.follow(renewals, Duration::from_secs(9)).await });
    (status, renewed)
}
