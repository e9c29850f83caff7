//! The documents and holds that a transactional id owns. Sources, steps and the outbox build on them.
//!
//! This module is for Ottla's own crates, and no part of the released interface.
//!
//! A change that fails may still apply. The writer then starts a new producer, which fences a commit in flight, and reads.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::ApiVersionsRequest;
use kafka_protocol::protocol::StrBytes;
use ottla_client::kafka::text;
use ottla_env::{Random, compiled_once};
use ottla_format::command::OwnedReceipt;
pub use ottla_format::owned::{
    DocumentEntry, DocumentWrite, OwnedChange, OwnedCommit, OwnedDocuments, OwnedHold,
    OwnedOutcome, OwnedVersion, OwnerQuery, OwnerSummary, ProgressUnit, WorkerReport,
};
use ottla_format::owned::{OwnedAnswer, OwnedCall};
use ottla_model::ProducerIdAndEpoch;
use ottla_service::limits::OWNED_ATTEMPTS_MAX;
use ottla_wire::owned::{OWNED_KEY, OWNED_SOFTWARE, OWNED_VERSION, OwnedRequest, OwnedResponse};

use crate::error::{Error, ErrorKind, Result, check, incomplete};
use crate::handle::Ottla;
use crate::instance::Destination;
use crate::link::{Link, LinkTarget, Retries};
use crate::producer::Producer;

/// The first version with the client's software.
const API_VERSIONS_VERSION: i16 = 3;

/// Reads and changes the documents of transactional ids, over one connection.
pub struct OwnedClient {
    link: Link,
    ottla: Ottla,
}

impl OwnedClient {
    /// It connects with its first call.
    pub fn new(ottla: &Ottla) -> Self {
        Self { link: Link::new(ottla.instance(), LinkTarget::Any), ottla: ottla.clone() }
    }

    /// The documents of an id whose keys begin with `prefix`, at one version.
    ///
    /// # Errors
    /// Without DESCRIBE on the id, or when the cluster has no such documents.
    #[compiled_once]
    pub async fn read(&mut self, id: &str, prefix: &str) -> Result<OwnedDocuments> {
        self.ottla.instance().run(self.link.read_owned(id, prefix)).await
    }

    /// Changes them, and leaves the id's transaction alone.
    ///
    /// # Errors
    /// Without WRITE on the id or READ on a held topic, beyond a bound, or when the outcome is unknown.
    #[compiled_once]
    pub async fn change(&mut self, id: &str, change: &OwnedChange) -> Result<OwnedOutcome> {
        self.ottla.instance().run(self.link.change_owned(id, change)).await
    }

    /// Waits until a restore would keep a version. Returns false if a restore may have undone it.
    ///
    /// # Errors
    /// When the archive stays late.
    #[compiled_once]
    pub async fn await_archive(&mut self, id: &str, version: OwnedVersion) -> Result<bool> {
        self.ottla.instance().run(self.link.await_owned_archive(id, version)).await
    }

    /// The ids of a kind, each with its document `key`. An empty kind lists all, and an empty key no document.
    ///
    /// # Errors
    /// When no broker answers.
    #[compiled_once]
    pub async fn list(&mut self, kind: &str, key: &str) -> Result<Vec<OwnerSummary>> {
        self.ottla.instance().run(self.link.list_owners(kind, key)).await
    }

    /// Removes all documents and holds of an id.
    ///
    /// # Errors
    /// When it has none, or its writer keeps changing them.
    #[compiled_once]
    pub async fn delete(&mut self, id: &str) -> Result<()> {
        self.ottla.instance().run(self.link.delete_owned(id)).await
    }
}

/// Commits a producer's transaction, which may be empty, together with a change of its id's documents.
///
/// # Errors
/// Those of [`OwnedClient::change`] and of [`Producer::commit`]. Unless the documents are [full](is_full), the producer
/// cannot commit any more.
pub async fn commit(producer: &mut Producer, change: &OwnedChange) -> Result<OwnedOutcome> {
    producer.commit_with(change).await
}

/// Whether a change was refused because documents or holds are at their bound. It has changed nothing.
pub fn is_full(error: &Error) -> bool {
    error.is(Kafka::PolicyViolation)
}

/// The same calls on any connection. They run within [`Instance::run`](crate::instance::Instance::run).
impl Link {
    pub async fn read_owned(&mut self, id: &str, prefix: &str) -> Result<OwnedDocuments> {
        'attempts: for _ in 0..OWNED_ATTEMPTS_MAX {
            let mut found = self.read_owned_page(id, prefix, None).await?;
            while let Some(after) = found.next_page() {
                if !found.extend(self.read_owned_page(id, prefix, Some(&after)).await?) {
                    continue 'attempts;
                }
            }
            return Ok(found);
        }
        let message = format!("{}: {}", subject(id), OwnedDocuments::KEEPS_CHANGING);
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    pub async fn change_owned(&mut self, id: &str, change: &OwnedChange) -> Result<OwnedOutcome> {
        let receipt = self.send_change(id, None, change).await?;
        Ok(receipt.map_or(OwnedOutcome::Conflict, |receipt| OwnedOutcome::Applied(receipt.version)))
    }

    /// `None` is a conflict.
    pub async fn commit_owned(
        &mut self,
        id: &str,
        producer: ProducerIdAndEpoch,
        change: &OwnedChange,
    ) -> Result<Option<OwnedCommit>> {
        let receipt = self.send_change(id, Some(producer), change).await?;
        receipt.map(|receipt| OwnedCommit::of(receipt).ok_or_else(incomplete)).transpose()
    }

    pub async fn await_owned_archive(&mut self, id: &str, version: OwnedVersion) -> Result<bool> {
        let call = OwnedCall::AwaitArchive { id: id.to_owned(), version };
        match self.call_owned(&subject(id), &call).await? {
            OwnedAnswer::Archived(is_kept) => Ok(is_kept),
            _ => Err(incomplete()),
        }
    }

    pub async fn list_owners(&mut self, kind: &str, key: &str) -> Result<Vec<OwnerSummary>> {
        let mut owners: Vec<OwnerSummary> = Vec::new();
        loop {
            let after = owners.last().map(|last| last.id.clone()).unwrap_or_default();
            let query = OwnerQuery { after, kind: kind.to_owned(), key: key.to_owned() };
            match self.call_owned("cannot list transactional ids", &OwnedCall::List(query)).await? {
                OwnedAnswer::Listed(page) if page.is_empty() => return Ok(owners),
                OwnedAnswer::Listed(page) => owners.extend(page),
                _ => return Err(incomplete()),
            }
        }
    }

    pub async fn delete_owned(&mut self, id: &str) -> Result<()> {
        self.call_owned(&subject(id), &OwnedCall::Delete(id.to_owned())).await.map(drop)
    }

    async fn read_owned_page(
        &mut self,
        id: &str,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<OwnedDocuments> {
        let call = OwnedCall::Read {
            id: id.to_owned(),
            prefix: prefix.to_owned(),
            after: after.map(Into::into),
        };
        match self.call_owned(&subject(id), &call).await? {
            OwnedAnswer::Read(page) => Ok(page),
            _ => Err(incomplete()),
        }
    }

    async fn send_change(
        &mut self,
        id: &str,
        producer: Option<ProducerIdAndEpoch>,
        change: &OwnedChange,
    ) -> Result<Option<OwnedReceipt>> {
        if let Some(excess) = change.excess() {
            return Err(Error::invalid(format!("{}: {excess}", subject(id))));
        }
        let nonce = Random::system().u64();
        let call = OwnedCall::Change { id: id.to_owned(), nonce, producer, change: change.clone() };
        match self.call_owned(&subject(id), &call).await? {
            OwnedAnswer::Changed(receipt) => Ok(receipt),
            _ => Err(incomplete()),
        }
    }

    /// Repeats a call while it fails for now.
    async fn call_owned(&mut self, subject: &str, call: &OwnedCall) -> Result<OwnedAnswer> {
        if let Destination::Bucket { .. } = self.instance.destination {
            return Err(Error::invalid(
                "this instance is read-only: sources and steps need a node or a cluster",
            ));
        }
        let request = OwnedRequest { call: call.encode() };
        let mut retries = Retries::new(self.instance.timeout);
        loop {
            let response = retries.bound(self.send_owned(&request)).await;
            match response.and_then(|response| answer_of(subject, response)) {
                Ok(answer) => return Ok(answer),
                // Only a deletion gets this error, and an earlier attempt may have succeeded.
                Err(error) if error.is(Kafka::ResourceNotFound) && retries.has_failed => {
                    return Ok(OwnedAnswer::Deleted);
                }
                Err(error) => retries.pause(error).await?,
            }
            self.disconnect();
        }
    }

    /// A broker without the API closes the connection, as one that stops does. Its list of APIs tells them apart.
    async fn send_owned(&mut self, request: &OwnedRequest) -> Result<OwnedResponse> {
        let error = match self.call(OWNED_VERSION, request).await {
            Err(error) if error.is_transient() => error,
            result => return result,
        };
        let greeting = ApiVersionsRequest::default()
            .with_client_software_name(text(OWNED_SOFTWARE))
            .with_client_software_version(text(env!("CARGO_PKG_VERSION")));
        let Ok(listed) = self.call(API_VERSIONS_VERSION, &greeting).await else {
            return Err(error);
        };
        if listed.error_code != 0 || listed.api_keys.iter().any(|api| api.api_key == OWNED_KEY) {
            return Err(error);
        }
        Err(Error::invalid(
            "the broker cannot store positions with records: it is Apache Kafka, or an earlier \
             release of Ottla; connect to a cluster of this release",
        ))
    }
}

fn subject(id: &str) -> String {
    format!("transactional id {}", ottla_model::printable(id))
}

fn answer_of(subject: &str, response: OwnedResponse) -> Result<OwnedAnswer> {
    let message = StrBytes::from_utf8(response.message).ok();
    check(subject, response.error_code, message.as_ref()).map_err(|error| {
        match Kafka::try_from_code(response.error_code) {
            Some(Kafka::ResourceNotFound) => error.with_kind(ErrorKind::NotFound),
            Some(Kafka::UnsupportedVersion) => error.with_kind(ErrorKind::Invalid),
            // The id has expired, or its producer is from before a restore.
            Some(Kafka::InvalidProducerIdMapping) => error.with_kind(ErrorKind::Fenced),
            _ => error,
        }
    })?;
    OwnedAnswer::decode(&response.answer).map_err(|error| Error::of(ErrorKind::Other, &error))
}
