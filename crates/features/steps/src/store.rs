//! The documents of one endpoint in the cluster, and the errors that concern them.
//!
//! A change applies only to the version that the endpoint knows. After a conflict the endpoint reads: its own change with
//! a lost response has taken effect, a successor has opened, or a restore has moved the documents back.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use ottla_env::{Clock, Random};
use ottla_library::owned::{
    OwnedChange, OwnedClient, OwnedDocuments, OwnedOutcome, OwnedVersion, WorkerReport, is_full,
};
use ottla_library::{Error, ErrorKind, Ottla, Result};

use crate::documents::{EndpointHead, HEAD_KEY, StepDocument, step_of_key};
use crate::limits::STEP_NUMBER_MAX;

/// The kinds of the ids that endpoints have.
pub(crate) const INPUT_KIND: &str = ottla_format::owned::STEP_INPUT_KIND;
pub(crate) const OUTPUT_KIND: &str = ottla_format::owned::STEP_OUTPUT_KIND;

/// The end of a message about an alias that an open endpoint has lost.
pub(crate) const ALIAS_LOST: &str =
    "was deleted or replaced: open the endpoint again, with a name of the same topic";

/// The kind and the name of an endpoint. Its messages begin with them.
#[derive(Clone, Debug)]
pub(crate) struct EndpointName {
    pub kind: &'static str,
    pub name: Arc<str>,
}

impl fmt::Display for EndpointName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

impl EndpointName {
    pub fn new(kind: &'static str, name: &str) -> Result<Self> {
        match name.is_empty() {
            true => Err(Error::new(ErrorKind::Invalid, format!("a {kind} needs a name"))),
            false => Ok(Self { kind, name: name.into() }),
        }
    }

    pub fn error(&self, kind: ErrorKind, message: impl fmt::Display) -> Error {
        Error::new(kind, format!("{self}: {message}"))
    }

    pub fn invalid(&self, message: impl fmt::Display) -> Error {
        self.error(ErrorKind::Invalid, message)
    }

    pub fn incompatible(&self, reason: impl fmt::Display) -> Error {
        self.invalid(format_args!("the config is not compatible with its steps: {reason}"))
    }

    pub fn expired(&self, step: u64, first: u64) -> Error {
        let message = format!("step {step} has expired; the first unexpired step is {first}");
        self.error(ErrorKind::NotFound, message)
    }

    pub fn restored(&self) -> Error {
        let message = "the cluster was restored: open the endpoint again, and continue from the last \
                       checkpoint";
        self.error(ErrorKind::Conflict, message)
    }

    pub fn contended(&self) -> Error {
        let message = "other endpoints or producers of this name keep changing it: stop them";
        self.error(ErrorKind::Unavailable, message)
    }

    pub fn check_number(&self, step: u64) -> Result<()> {
        match step <= STEP_NUMBER_MAX {
            true => Ok(()),
            false => Err(self.invalid(format_args!("step {step} is above {STEP_NUMBER_MAX}"))),
        }
    }

    /// Adds the remedy to the cluster's refusal of more documents.
    pub fn with_remedy(&self, error: Error) -> Error {
        match is_full(&error) {
            true => self.invalid(format_args!("{error}; expire steps, or delete unused endpoints")),
            false => error,
        }
    }

    /// Fails unless documents with the head belong to the endpoint of this epoch.
    pub fn check_owner(&self, documents: &OwnedDocuments, epoch: u64) -> Result<()> {
        let head = documents.get(HEAD_KEY).and_then(|value| EndpointHead::decode(value).ok());
        let reason = match head {
            Some(head) if head.epoch == epoch => return Ok(()),
            Some(_) => "another endpoint of this name has opened, or a restore has undone this one",
            None => "it was deleted",
        };
        Err(self.error(ErrorKind::Fenced, format_args!("it is fenced: {reason}")))
    }

    pub fn decode<T: StepDocument>(&self, documents: &OwnedDocuments, key: &str) -> Result<T> {
        let value = documents.get(key).map_or(&[][..], |value| &value[..]);
        T::decode(value).map_err(|error| {
            let remedy = "use the release of the library that wrote it, or delete the endpoint";
            self.error(ErrorKind::Other, format_args!("cannot read `{key}`: {error}; {remedy}"))
        })
    }
}

/// The numbers of the steps among some documents, in order.
pub(crate) fn steps_in(documents: &OwnedDocuments) -> impl Iterator<Item = u64> {
    documents.documents.iter().filter_map(|document| step_of_key(&document.key))
}

/// Reads and changes the documents of one endpoint.
pub(crate) struct EndpointStore {
    pub endpoint: EndpointName,
    /// The version that the next change expects.
    pub version: OwnedVersion,
    pub client: OwnedClient,
    pub epoch: u64,
    /// The status for `ottla job list`, as the next change with progress stores it.
    pub report: WorkerReport,
}

impl EndpointStore {
    pub fn new(ottla: &Ottla, endpoint: EndpointName) -> Self {
        let client = OwnedClient::new(ottla);
        let epoch = Random::system().u64();
        Self {
            endpoint,
            version: OwnedVersion::NONE,
            client,
            epoch,
            report: WorkerReport::default(),
        }
    }

    /// All documents, for an opening. `None`: the endpoint is new.
    pub async fn read_any(&mut self) -> Result<Option<OwnedDocuments>> {
        let documents = self.client.read(&self.endpoint.name, "").await?;
        self.version = documents.version;
        if documents.version.exists() && &*documents.kind != self.endpoint.kind {
            let message = format!("its name is that of a {}: choose another", documents.kind);
            return Err(self.endpoint.invalid(message));
        }
        let stored = documents.get(WorkerReport::KEY).map_or(&[][..], |value| &value[..]);
        self.report = WorkerReport::continuing(stored, self.epoch, Random::system().u64());
        Ok(documents.version.exists().then_some(documents))
    }

    /// The documents with a prefix that covers the head, if the endpoint still owns them. The caller adopts their version.
    pub async fn read_own(&mut self, prefix: &str) -> Result<OwnedDocuments> {
        let documents = self.client.read(&self.endpoint.name, prefix).await?;
        self.endpoint.check_owner(&documents, self.epoch)?;
        Ok(documents)
    }

    /// A change without writes.
    pub fn change(&self) -> OwnedChange {
        OwnedChange::new(self.endpoint.kind, self.version)
    }

    /// A change that writes the head.
    pub fn change_with_head(&self, steps: Range<u64>) -> OwnedChange {
        self.change().put(HEAD_KEY, EndpointHead { epoch: self.epoch, steps }.encode())
    }

    /// Adds the report to a change that brings the endpoint to a position.
    pub fn reporting(&mut self, change: OwnedChange, position: u64) -> OwnedChange {
        self.report.advance(position, Clock::system().now());
        change.put(WorkerReport::KEY, self.report.encode())
    }

    /// Returns false after a conflict.
    pub async fn apply(&mut self, change: &OwnedChange) -> Result<bool> {
        let outcome = self.client.change(&self.endpoint.name, change).await;
        match outcome.map_err(|error| self.endpoint.with_remedy(error))? {
            OwnedOutcome::Applied(version) => {
                self.version = version;
                Ok(true)
            }
            OwnedOutcome::Conflict => Ok(false),
        }
    }
}
