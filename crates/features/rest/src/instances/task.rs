//! The life of one instance: its requests in turn, heartbeats between them, and its end.

use std::pin::pin;

use ottla_http_server::{HttpLoginWatch, HttpResult};
use ottla_service::stop::StopPhase;
use ottla_service::{Caller, Service};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::commands::{DeliveryReport, InstanceCommand, InstanceReply};
use super::consumer::InstanceConsumer;
use crate::limits::{DELIVERY_WAIT, INSTANCE_IDLE_MAX, INSTANCES_STOP_MAX, LOGIN_CHECK_INTERVAL};

/// The way back to the sender of a request. Dropping it says that the instance has ended.
pub type ReplySender = oneshot::Sender<HttpResult<InstanceReply>>;

/// A request that waits for its instance.
pub struct InstanceRequest {
    pub caller: Caller,
    pub command: InstanceCommand,
    pub reply: ReplySender,
    pub arrived: Instant,
}

/// The inputs of an instance.
pub struct InstanceInbox {
    pub requests: mpsc::Receiver<InstanceRequest>,
    pub reports: watch::Receiver<Option<DeliveryReport>>,
}

/// One instance with its inputs.
pub struct InstanceTask {
    consumer: InstanceConsumer,
    inbox: InstanceInbox,
    /// A request that has arrived during a poll.
    next: Option<InstanceRequest>,
    /// The login that has created it.
    login: Option<HttpLoginWatch>,
}

impl InstanceTask {
    pub fn new(
        consumer: InstanceConsumer,
        inbox: InstanceInbox,
        login: Option<HttpLoginWatch>,
    ) -> Self {
        Self { consumer, inbox, next: None, login }
    }

    /// Runs until the instance has ended, and has left its group. Returns the request that has deleted it.
    pub async fn run(mut self, mut is_stopping: watch::Receiver<bool>) -> Option<ReplySender> {
        let service = self.consumer.backend.service.clone();
        let lost_sessions = *service.fence().lost_sessions.borrow();
        let login = self.login.clone();
        let namespace = self.consumer.caller.namespace();
        tokio::select! {
            biased;
            // The other brokers have declared it lost, and its successor may have its member id.
            () = service.fence().until_session_lost(lost_sessions) => return None,
            // Its group is deleted too, and an operator's login would outlive both.
            () = service.until_namespace_ends(&namespace) => return None,
            () = until_stopping(&service, &mut is_stopping) => {}
            () = until_login_ended(login) => {}
            deletion = Box::pin(self.serve()) => return deletion,
        }
        if self.has_lost_login() {
            drop(timeout(INSTANCES_STOP_MAX, Box::pin(self.consumer.leave())).await);
            return None;
        }
        self.take_report();
        // Otherwise its partitions wait for the end of its session.
        drop(timeout(INSTANCES_STOP_MAX, Box::pin(self.consumer.commit_and_leave())).await);
        None
    }

    fn has_lost_login(&self) -> bool {
        self.login.as_ref().is_some_and(HttpLoginWatch::has_ended)
    }

    async fn serve(&mut self) -> Option<ReplySender> {
        let mut expiry = Instant::now() + INSTANCE_IDLE_MAX;
        loop {
            if self.consumer.next_heartbeat().is_some_and(|due| due <= Instant::now()) {
                self.take_report();
                self.consumer.beat().await;
            }
            let wake_at = self.consumer.next_heartbeat().unwrap_or(expiry).min(expiry);
            let request = match self.next.take() {
                Some(request) => request,
                None => tokio::select! {
                    biased;
                    request = self.inbox.requests.recv() => request?,
                    () = sleep_until(wake_at) => {
                        if wake_at < expiry {
                            continue;
                        }
                        // Without a commit: the client may have crashed before it has processed its last records.
                        self.consumer.leave().await;
                        return None;
                    }
                },
            };
            // The request may be that of a new user with the same name.
            if self.has_lost_login() {
                self.consumer.leave().await;
                return None;
            }
            if let Some(deletion) = self.answer(request).await {
                return Some(deletion);
            }
            expiry = Instant::now() + INSTANCE_IDLE_MAX;
        }
    }

    /// Answers a request, or returns a deletion that is complete but for its reply.
    async fn answer(&mut self, request: InstanceRequest) -> Option<ReplySender> {
        let InstanceRequest { caller, command, mut reply, arrived } = request;
        self.wait_for_report().await;
        if reply.is_closed() {
            return None;
        }
        self.consumer.begin_request(caller.clone(), arrived);
        let is_poll = matches!(command, InstanceCommand::Poll(_));
        let is_deletion = matches!(command, InstanceCommand::Delete);
        let service = self.consumer.backend.service.clone();
        let result = {
            let mut running = pin!(service.timed(&caller, self.consumer.run(command)));
            loop {
                tokio::select! {
                    biased;
                    result = &mut running => break result,
                    () = reply.closed(), if is_poll => return None,
                    next = self.inbox.requests.recv(), if is_poll && self.next.is_none() => {
                        self.next = next;
                        // A commit or a deletion does not wait for a long poll. Another poll does.
                        if !matches!(self.next, Some(InstanceRequest { command: InstanceCommand::Poll(_), .. })) {
                            break Ok(InstanceReply::json(&[(); 0]));
                        }
                    }
                }
            }
        };
        if is_deletion {
            return Some(reply);
        }
        if reply.send(result).is_err() {
            self.consumer.settle(false);
        }
        None
    }

    /// Applies the report on the pending response, if it has arrived.
    fn take_report(&mut self) {
        let report = *self.inbox.reports.borrow();
        if let Some(report) =
            report.filter(|report| Some(report.delivery) == self.consumer.delivery)
        {
            self.consumer.settle(report.is_delivered);
        }
    }

    /// Decides the fate of the pending response. The client's next request may overtake the report.
    async fn wait_for_report(&mut self) {
        let Some(pending) = self.consumer.delivery else { return };
        let is_of_pending = |report: &Option<DeliveryReport>| {
            report.is_some_and(|report| report.delivery == pending)
        };
        drop(timeout(DELIVERY_WAIT, self.inbox.reports.wait_for(is_of_pending)).await);
        self.take_report();
        self.consumer.settle(false);
    }
}

async fn until_login_ended(login: Option<HttpLoginWatch>) {
    let Some(login) = login else { return std::future::pending().await };
    while !login.has_ended() {
        ottla_env::delay(LOGIN_CHECK_INTERVAL).await;
    }
}

async fn until_stopping(service: &Service, is_stopping: &mut watch::Receiver<bool>) {
    tokio::select! {
        biased;
        () = service.stop().until(StopPhase::Farewell) => {}
        // An error means that the API is gone.
        _ = is_stopping.wait_for(|is_stopping| *is_stopping) => {}
    }
}
