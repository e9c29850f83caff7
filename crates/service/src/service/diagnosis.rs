//! The broker's knowledge for `ottla doctor`, and its faults for tests. These operations have no caller: they are for the node itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_groups::GroupChurn;
use ottla_model::HostPort;
use parking_lot::Mutex;

use super::{Caller, Service};
use crate::client_errors::{ClientErrors, ErrorResource, LastingError};
use crate::injected_faults::InjectedFaults;
use crate::options::ListenerOptions;

/// The client ids of probes that have not arrived.
pub(super) type AwaitedProbes = Mutex<BTreeSet<Arc<str>>>;

/// An ApiVersions request that this node sends to one of its own advertised addresses.
pub struct ExpectedProbe {
    /// The request's client id, which nobody else can guess.
    pub client_id: Arc<str>,
    awaited: Arc<AwaitedProbes>,
}

impl ExpectedProbe {
    /// Whether this broker has answered it.
    pub fn has_arrived(&self) -> bool {
        !self.awaited.lock().contains(&self.client_id)
    }
}

impl Drop for ExpectedProbe {
    fn drop(&mut self) {
        self.awaited.lock().remove(&self.client_id);
    }
}

impl Service {
    /// The table in which front ends note the errors of their clients.
    pub fn client_errors(&self) -> &Arc<ClientErrors> {
        &self.client_errors
    }

    /// The faults that a test has asked for.
    pub fn injected_faults(&self) -> &Arc<InjectedFaults> {
        &self.injected_faults
    }

    /// Its lasting errors, with the names of the topics that exist.
    pub fn lasting_errors(&self) -> Vec<LastingError> {
        let mut errors = self.client_errors.lasting();
        for error in &mut errors {
            if let ErrorResource::TopicId(id) = error.key.resource
                && let Some(topic) = self.context.view.topic(id)
            {
                error.key.resource = ErrorResource::named("topic", topic.name.as_str());
            }
        }
        errors
    }

    /// The recent changes of members in the groups that this broker coordinates.
    pub fn group_churn(&self) -> Vec<GroupChurn> {
        self.context.groups.churn()
    }

    /// The listeners, each with the address that this broker has registered for it.
    pub fn advertised_addresses(&self) -> Vec<(ListenerOptions, HostPort)> {
        let options = &self.context.options;
        let brokers = self.context.view.brokers();
        let own = brokers.iter().find(|broker| broker.author.broker == options.node_id);
        let advertised = |listener: &ListenerOptions| {
            Some((listener.clone(), own?.profile.endpoint(&listener.name)?.clone()))
        };
        options.listeners.iter().filter_map(advertised).collect()
    }

    /// Waits for a probe from now on.
    pub fn expect_probe(&self) -> ExpectedProbe {
        let client_id: Arc<str> = format!("ottla-probe-{:032x}", self.random().u128()).into();
        self.probes.lock().insert(Arc::clone(&client_id));
        ExpectedProbe { client_id, awaited: Arc::clone(&self.probes) }
    }

    /// Notes an ApiVersions request, which may be a probe.
    pub fn note_greeting(&self, caller: &Caller) {
        self.probes.lock().remove(&caller.client_id);
    }
}
