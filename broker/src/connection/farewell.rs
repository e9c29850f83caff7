//! The end of a producer's connection when its broker stops, and others stay.
//!
//! A producer that follows refusals has left during the hand-over. The others remain: the broker stores their records
//! ([`ottla_service::routing::libraries`]), and only a closed connection or their periodic refresh moves them.
//!
//! | Producer | Its connection closes | Reason |
//! | --- | --- | --- |
//! | may be KafkaJS | in a pause of [`limits::FAREWELL_PAUSE`], once the listeners are closed | see below |
//! | any other | after [`limits::FAREWELL_MAX`] | kafka-go and @platformatic/kafka have refreshed their metadata by then |
//!
//! KafkaJS loses records when one broker's part of a `send` fails, and another's succeeds. It is safe when it cannot
//! connect before a `send`. So its connection must close between two requests, and it must notice that in time. The
//! brokers make such a pause together. The stopping one uploads at once. It raises the leader epoch, on which the others
//! hold their responses for [`limits::FAREWELL_HOLD`]. A `send` to several brokers then waits for them, with this
//! connection idle. A `send` to this broker alone has no such pause, and needs none: it fails whole, and is repeated.
//!
//! # Late requests
//!
//! The broker closes its sending side first, behind the last response, and reads on. A socket that closed with unread
//! bytes would be reset, and the client could lose responses. Of the requests that arrive meanwhile, the broker stores
//! those that the client will not repeat (`api::producer_workarounds`), and drops the rest.

use std::future::pending;

use ottla_service::ProducerHabits;
use ottla_service::stop::{StopPhase, StopProgress};
use tokio::sync::Semaphore;

use crate::limits;

/// Waits until the connection of a remaining producer should close; for ever for any other. `in_flight` has the
/// permits of its requests. Cancel safe, and each call waits for a whole pause.
pub(super) async fn until_due(stop: &StopProgress, habits: &ProducerHabits, in_flight: &Semaphore) {
    if habits.remaining.is_none() {
        return pending().await;
    }
    let pause = async {
        if !habits.may_be_kafkajs {
            return pending().await;
        }
        stop.until(StopPhase::Holding).await;
        until_answered(in_flight).await;
        // The parts of an earlier `send` are not held, so the next one may begin at any moment.
        let is_held = habits.waits_for_others;
        ottla_env::delay(if is_held { limits::FAREWELL_PAUSE } else { limits::FAREWELL_IDLE })
            .await;
    };
    tokio::select! {
        biased;
        () = stop.until(StopPhase::Parting) => {}
        () = pause => {}
    }
}

/// Waits until all responses of a connection are written. Cancel safe.
pub(super) async fn until_answered(in_flight: &Semaphore) {
    drop(in_flight.acquire_many(limits::IN_FLIGHT_MAX as u32).await);
}
