//! The session of a node that serves no clients and only runs background jobs.
//!
//! It registers like a broker, without an endpoint. Its session holds the leases of its jobs: they pass to
//! another node when it ends.

use std::sync::Arc;

use ottla_control_api::BrokerSessions;
use ottla_env::{Random, compiled_once};
use ottla_format::command::RegisterBroker;
use ottla_model::{BrokerAuthor, BrokerId, BrokerProfile, ProcessNonce};
use tokio::sync::watch;

use super::{BrokerEnd, HeldSession, SessionHolder};
use crate::registration::{RegisterError, register};

/// See the module. Dropping it leaves the session to its end; [`JobSession::leave`] is the orderly way.
pub struct JobSession(HeldSession);

impl JobSession {
    /// Registers a node with a profile that has no endpoints. Repeated until there is a reply.
    ///
    /// # Errors
    /// When the control plane refuses it for good.
    #[compiled_once]
    pub async fn start(
        sessions: Arc<dyn BrokerSessions>,
        node: BrokerId,
        profile: BrokerProfile,
        random: Random,
    ) -> Result<Self, RegisterError> {
        let nonce = ProcessNonce(random.u64());
        let request = RegisterBroker { broker: node, nonce, profile: profile.into() };
        let registration = register(&*sessions, &random, &request).await?;
        Ok(Self(SessionHolder::new(sessions, random, request, registration).start(None)))
    }

    /// Its present registration.
    pub fn author(&self) -> watch::Receiver<BrokerAuthor> {
        self.0.author.subscribe()
    }

    /// Waits until the session has ended by itself. The process should then end.
    pub async fn ended(&self) -> BrokerEnd {
        self.0.ended().await
    }

    /// Ends the session at once, and with it the leases.
    pub async fn leave(self) {
        self.0.leave().await;
    }
}
