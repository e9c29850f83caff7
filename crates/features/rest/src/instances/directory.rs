//! The search for the owner of an instance, and the forwarding to it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_control_api::BrokerInfo;
use ottla_env::VitalTasks;
use ottla_http_server::{HttpCaller, HttpError, HttpResult};
use ottla_model::BrokerId;
use ottla_rpc::{Method, RpcError};
use ottla_service::Caller;
use ottla_service::stop::StopPhase;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::commands::{DeliveryReport, InstanceCommand, InstanceKey, InstanceReply};
use super::consumer::InstanceConsumer;
use super::port::{ForwardedCaller, InstanceMessage, InstancePort, MessagePurpose, decode_reply};
use super::settings::InstanceSettings;
use super::table::{InstanceTable, name_taken};
use super::task::InstanceTask;
use crate::errors::{UNKNOWN_INSTANCE, failure, quoted, unavailable};
use crate::limits::{
    DELIVERY_WAIT, FORWARD_TIMEOUT, KNOWN_OWNERS_MAX, LOCATE_TIMEOUT, RETRY_PAUSE, RETRY_TIME,
};
use crate::reading::{counted_bytes, reserve_page};
use crate::state::RestBackend;

/// The instances of the cluster, as this broker reaches them.
pub struct InstanceDirectory {
    backend: RestBackend,
    tasks: VitalTasks,
    table: Arc<InstanceTable>,
    /// The brokers that have last had instances. A wrong entry costs one call.
    owners: Mutex<BTreeMap<InstanceKey, BrokerId>>,
    /// Each instance holds a receiver until it has ended.
    is_stopping: watch::Sender<bool>,
}

/// The origin of an instance's name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NameOrigin {
    /// A client has chosen it, so another broker may have it.
    Chosen,
    Random,
}

/// The body of a response, with the report that its instance awaits.
pub struct InstanceAnswer {
    pub text: Bytes,
    pub report: Option<PendingReport>,
}

/// Tells an instance the fate of a response when it is dropped: not delivered, unless it was [marked](Self::delivered).
pub struct PendingReport {
    directory: Arc<InstanceDirectory>,
    key: InstanceKey,
    /// `None`: this broker.
    owner: Option<BrokerInfo>,
    report: DeliveryReport,
}

impl InstanceDirectory {
    /// Offers this broker's instances to the others.
    pub(crate) fn start(backend: RestBackend, tasks: VitalTasks) -> Arc<Self> {
        let table = Arc::new(InstanceTable::default());
        if let Some((_, offered)) = backend.service.rpc_port() {
            let own_id = backend.service.options().node_id;
            let service = Arc::downgrade(&backend.service);
            let port = InstancePort { table: Arc::clone(&table), own_id, service };
            offered.offer_consumers(Arc::new(port));
        }
        let is_stopping = watch::Sender::new(false);
        Arc::new(Self { backend, tasks, table, owners: Mutex::default(), is_stopping })
    }

    /// Ends this broker's instances, and waits for that.
    pub async fn stop(&self) {
        self.is_stopping.send_replace(true);
        self.is_stopping.closed().await;
    }

    /// Creates an instance on this broker.
    pub(super) async fn create(
        &self,
        caller: &HttpCaller,
        key: &InstanceKey,
        origin: NameOrigin,
        settings: InstanceSettings,
    ) -> HttpResult<()> {
        let service = &self.backend.service;
        let (claim, inbox) = self.table.claim(caller, key)?;
        if origin == NameOrigin::Chosen {
            let question =
                InstanceMessage::encode(key, MessagePurpose::Claim(service.options().node_id.0));
            if Box::pin(self.ask_all(question, Instant::now() + RETRY_TIME)).await?.is_some() {
                return Err(name_taken(key));
            }
        }
        let is_stopping = self.is_stopping.subscribe();
        if *is_stopping.borrow() || service.stop().has_reached(StopPhase::Farewell) {
            return Err(unavailable("this broker stops; create the instance at another one"));
        }
        claim.confirm()?;
        let login = caller.watch_login();
        let caller = Caller { login: None, request: None, ..Caller::clone(caller) };
        let consumer = InstanceConsumer::new(self.backend.clone(), caller, key.clone(), settings);
        let running = Box::pin(InstanceTask::new(consumer, inbox, login).run(is_stopping));
        drop(self.tasks.spawn("a consumer instance", async move {
            let deletion = running.await;
            // Before the reply, so that the name is free for the client's next request.
            drop(claim);
            drop(deletion.map(|reply| reply.send(Ok(InstanceReply::default()))));
        }));
        Ok(())
    }

    /// Runs a command at the owner of an instance.
    pub(super) async fn run(
        self: &Arc<Self>,
        caller: &Caller,
        key: InstanceKey,
        command: InstanceCommand,
    ) -> HttpResult<InstanceAnswer> {
        if let Some(result) = self.table.run(&key, caller, &command).await {
            return Ok(self.answer(key, None, result?));
        }
        let request = InstanceMessage::encode(
            &key,
            MessagePurpose::Run(ForwardedCaller::of(caller), command),
        );
        let (owner, reply) = Box::pin(self.forward(&key, request)).await?;
        let mut answer = self.answer(key, Some(owner), reply);
        if answer.report.is_some() {
            let memory = reserve_page(&self.backend, caller, answer.text.len()).await?;
            answer.text = counted_bytes(answer.text, memory);
        }
        Ok(answer)
    }

    fn answer(
        self: &Arc<Self>,
        key: InstanceKey,
        owner: Option<BrokerInfo>,
        reply: InstanceReply,
    ) -> InstanceAnswer {
        let report = reply.delivery.map(|delivery| PendingReport {
            directory: Arc::clone(self),
            key,
            owner,
            report: DeliveryReport { delivery, is_delivered: false },
        });
        InstanceAnswer { text: reply.text, report }
    }

    async fn forward(
        &self,
        key: &InstanceKey,
        request: Bytes,
    ) -> HttpResult<(BrokerInfo, InstanceReply)> {
        let known = self.owners.lock().get(key).copied();
        let brokers = self.backend.service.other_brokers();
        let mut known = brokers.into_iter().find(|broker| Some(broker.author.broker) == known);
        // From the first failure on: a poll may have waited for long before it.
        let mut give_up = None;
        loop {
            let owner = match known.take() {
                Some(owner) => owner,
                None => {
                    self.locate(key, give_up.unwrap_or_else(|| Instant::now() + RETRY_TIME)).await?
                }
            };
            let failure = match self.call(&owner, request.clone(), FORWARD_TIMEOUT).await {
                Ok(reply) => match decode_reply(&reply) {
                    Some(result) => return Ok((owner, result?)),
                    None => None,
                },
                Err(error) => Some(error),
            };
            self.owners.lock().remove(key);
            let is_late =
                Instant::now() >= *give_up.get_or_insert_with(|| Instant::now() + RETRY_TIME);
            if let Some(error) = &failure {
                tracing::debug!(group = key.group, %error, "cannot forward a request to a consumer instance");
                ottla_env::delay(RETRY_PAUSE).await;
            }
            if is_late || matches!(failure, Some(RpcError::Refused(_))) {
                return Err(silent(&owner));
            }
        }
    }

    async fn locate(&self, key: &InstanceKey, give_up: Instant) -> HttpResult<BrokerInfo> {
        let found =
            self.ask_all(InstanceMessage::encode(key, MessagePurpose::Locate), give_up).await?;
        let owner = found.ok_or_else(|| unknown_instance(key))?;
        let mut owners = self.owners.lock();
        if owners.len() >= KNOWN_OWNERS_MAX {
            // Most are of deleted instances.
            owners.clear();
        }
        owners.insert(key.clone(), owner.author.broker);
        Ok(owner)
    }

    /// The broker that answers a question with yes. `None`: all have said no. A silent one is asked until it is fenced.
    async fn ask_all(&self, question: Bytes, give_up: Instant) -> HttpResult<Option<BrokerInfo>> {
        let service = &self.backend.service;
        loop {
            let brokers = service.other_brokers();
            let ask = |broker: BrokerInfo| {
                let question = question.clone();
                async move { (self.call(&broker, question, LOCATE_TIMEOUT).await, broker) }
            };
            let mut replies: FuturesUnordered<_> = brokers.iter().cloned().map(ask).collect();
            let mut failure = None;
            while let Some((reply, broker)) = replies.next().await {
                match reply {
                    Ok(reply) if !reply.is_empty() => return Ok(Some(broker)),
                    // An earlier release does not know the method, and has no instances.
                    Ok(_) | Err(RpcError::Refused(_)) => {}
                    Err(_) => failure = Some(silent(&broker)),
                }
            }
            // A broker may have joined a moment ago.
            if failure.is_none()
                && timeout(LOCATE_TIMEOUT, service.reach_leader()).await == Ok(true)
            {
                let was_asked =
                    |broker: &BrokerInfo| brokers.iter().any(|asked| asked.author == broker.author);
                if service.other_brokers().iter().all(was_asked) {
                    return Ok(None);
                }
            }
            if Instant::now() >= give_up {
                return Err(failure.unwrap_or_else(|| {
                    unavailable("this broker cannot reach the controllers; retry")
                }));
            }
            ottla_env::delay(RETRY_PAUSE).await;
        }
    }

    async fn call(
        &self,
        broker: &BrokerInfo,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, RpcError> {
        let no_port = || RpcError::Refused("this broker has no RPC port".to_owned());
        let (peers, _) = self.backend.service.rpc_port().ok_or_else(no_port)?;
        let peers = peers.expecting(broker.author.broker);
        Box::pin(peers.call(&broker.profile.internal, Method::Instance, request, within)).await
    }
}

fn unknown_instance(key: &InstanceKey) -> HttpError {
    let message = format!(
        "this user has no instance {} in the group {}: it was deleted, has expired, or was lost with its broker; \
         create it again",
        quoted(&key.name),
        quoted(&key.group)
    );
    failure(UNKNOWN_INSTANCE, message)
}

fn silent(broker: &BrokerInfo) -> HttpError {
    unavailable(format!(
        "broker {}, which may have the instance, does not answer; retry",
        broker.author.broker
    ))
}

impl PendingReport {
    /// Reports that the client's connection has taken the whole response.
    pub fn delivered(mut self) {
        self.report.is_delivered = true;
    }
}

impl Drop for PendingReport {
    fn drop(&mut self) {
        let Some(owner) = self.owner.take() else {
            return self.directory.table.report(&self.key, self.report);
        };
        let directory = Arc::clone(&self.directory);
        let message = InstanceMessage::encode(&self.key, MessagePurpose::Report(self.report));
        drop(self.directory.tasks.spawn("the report on a poll", async move {
            // Otherwise the records are returned again.
            drop(directory.call(&owner, message, DELIVERY_WAIT).await);
        }));
    }
}
