//! The instances of this broker, and the names that it claims for new ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_http_server::{HttpError, HttpResult};
use ottla_model::NamespaceName;
use ottla_service::Caller;
use parking_lot::Mutex;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::commands::{DeliveryReport, InstanceCommand, InstanceKey, InstanceReply};
use super::task::{InstanceInbox, InstanceRequest};
use crate::errors::{NAME_TAKEN, TOO_MANY, failure, quoted};
use crate::limits::{INSTANCE_REQUESTS_MAX, INSTANCES_MAX, USER_INSTANCES_MAX};

/// The instances by their names.
#[derive(Default)]
pub struct InstanceTable(Mutex<BTreeMap<InstanceKey, InstanceEntry>>);

struct InstanceEntry {
    phase: InstancePhase,
    namespace: NamespaceName,
    requests: mpsc::Sender<InstanceRequest>,
    reports: watch::Sender<Option<DeliveryReport>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum InstancePhase {
    /// The other brokers are asked whether the name is free.
    Claimed,
    /// Another broker has claimed the name at the same time, and has won.
    Outbid,
    Live,
}

/// A name in the table. Dropping it frees the name.
pub struct InstanceClaim {
    table: Arc<InstanceTable>,
    key: InstanceKey,
}

/// The error of a name that an instance has.
pub fn name_taken(key: &InstanceKey) -> HttpError {
    failure(
        NAME_TAKEN,
        format!(
            "the group has an instance {} already; choose another name. Polling or deleting that instance confirms its \
             last records, so after a crash set its positions back to the committed offsets first",
            quoted(&key.name)
        ),
    )
}

impl InstanceTable {
    /// Reserves a name and a place. Anonymous callers are many users, and have only the broker's limit. A namespace other
    /// than `default` holds at most as many places as it leaves free.
    pub fn claim(
        self: &Arc<Self>,
        caller: &Caller,
        key: &InstanceKey,
    ) -> HttpResult<(InstanceClaim, InstanceInbox)> {
        let mut entries = self.0.lock();
        if entries.contains_key(key) {
            return Err(name_taken(key));
        }
        let of_user = entries.keys().filter(|other| other.principal == key.principal).count();
        let is_user_full = of_user >= USER_INSTANCES_MAX && !caller.principal.is_anonymous();
        if is_user_full || entries.len() >= INSTANCES_MAX {
            let message = format!(
                "a broker has at most {INSTANCES_MAX} consumer instances, and {USER_INSTANCES_MAX} of one user; DELETE unused ones"
            );
            return Err(failure(TOO_MANY, message));
        }
        let namespace = caller.namespace();
        let of_namespace = || entries.values().filter(|entry| entry.namespace == namespace).count();
        if !namespace.is_default() && of_namespace() >= INSTANCES_MAX - entries.len() {
            let message = format!(
                "namespace {namespace} has its share of this broker's consumer instances; DELETE unused ones"
            );
            return Err(failure(TOO_MANY, message));
        }
        let (requests, received) = mpsc::channel(INSTANCE_REQUESTS_MAX);
        let (reports, reported) = watch::channel(None);
        entries.insert(
            key.clone(),
            InstanceEntry { phase: InstancePhase::Claimed, namespace, requests, reports },
        );
        let claim = InstanceClaim { table: Arc::clone(self), key: key.clone() };
        Ok((claim, InstanceInbox { requests: received, reports: reported }))
    }

    /// Whether an instance has the name here.
    pub fn has(&self, key: &InstanceKey) -> bool {
        self.0.lock().get(key).is_some_and(|entry| entry.phase == InstancePhase::Live)
    }

    /// The same for another broker that claims the name. Of two claims, this broker's stands only if it `outranks` that one.
    pub fn contest(&self, key: &InstanceKey, outranks: bool) -> bool {
        let mut entries = self.0.lock();
        let Some(entry) = entries.get_mut(key) else { return false };
        if entry.phase == InstancePhase::Claimed && !outranks {
            entry.phase = InstancePhase::Outbid;
        }
        entry.phase != InstancePhase::Outbid
    }

    /// Runs a command in its turn. `None`: this broker does not have the instance.
    pub async fn run(
        &self,
        key: &InstanceKey,
        caller: &Caller,
        command: &InstanceCommand,
    ) -> Option<HttpResult<InstanceReply>> {
        let requests = self
            .0
            .lock()
            .get(key)
            .filter(|entry| entry.phase == InstancePhase::Live)?
            .requests
            .clone();
        let (reply, replied) = oneshot::channel();
        // The instance outlives the login and the connection of this request.
        let caller = Caller { login: None, request: None, ..caller.clone() };
        let request =
            InstanceRequest { caller, command: command.clone(), reply, arrived: Instant::now() };
        let sent = requests.try_send(request);
        if matches!(sent, Err(TrySendError::Full(_))) {
            return Some(Err(failure(
                TOO_MANY,
                "the instance is busy; send it one request at a time",
            )));
        }
        drop(sent);
        replied.await.ok()
    }

    /// Tells an instance the fate of a response.
    pub fn report(&self, key: &InstanceKey, report: DeliveryReport) {
        if let Some(entry) = self.0.lock().get(key) {
            entry.reports.send_replace(Some(report));
        }
    }
}

impl InstanceClaim {
    /// Makes the instance visible, unless another broker has won the name.
    pub fn confirm(&self) -> HttpResult<()> {
        let mut entries = self.table.0.lock();
        let entry =
            entries.get_mut(&self.key).filter(|entry| entry.phase == InstancePhase::Claimed);
        entry.ok_or_else(|| name_taken(&self.key))?.phase = InstancePhase::Live;
        Ok(())
    }
}

impl Drop for InstanceClaim {
    fn drop(&mut self) {
        self.table.0.lock().remove(&self.key);
    }
}
