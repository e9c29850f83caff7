//! Ordered appends: named sources, which store their position with their records. `ottla_appends` has the rules.

pub(crate) mod blocking;
mod port;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use ottla_appends::limits::NOTE_BYTES_MAX;
use ottla_appends::{
    AppendCondition, AppendReceipt, OrderedAppend, PositionedRecord, SOURCE_KEY, SOURCE_KIND,
    SourceCause, SourceError, SourcePosition, SourceRefusal, SourceSummary, SourceWriter,
    WriterSurroundings, listed_summary, read_summary,
};
use ottla_client::kafka::text;
use ottla_env::Random;

use self::port::KafkaSourcePort;
use crate::error::{Error, ErrorKind, Result, check};
use crate::handle::Ottla;
use crate::link::{Link, LinkTarget, Retries};
use crate::record::Record;

/// A record with its topic and its position in a source.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceRecord {
    /// Its place in the source. Each record has its own.
    pub position: SourcePosition,
    /// Its topic.
    pub topic: Arc<str>,
    /// Its content.
    pub record: Record,
}

impl SourceRecord {
    /// A record for a topic. A position is a number, a pair of numbers, or a [`SourcePosition`].
    pub fn new(
        position: impl Into<SourcePosition>,
        topic: impl Into<Arc<str>>,
        record: Record,
    ) -> Self {
        Self { position: position.into(), topic: topic.into(), record }
    }

    fn borrowed(&self) -> PositionedRecord<'_> {
        PositionedRecord {
            position: &self.position,
            topic: &self.topic,
            key: self.record.key.as_deref(),
            value: self.record.value.as_deref(),
            headers: &self.record.headers,
            timestamp: self.record.timestamp,
            partition: self.record.partition,
        }
    }
}

/// The one writer of a named source. Ottla stores its last position with its records, and skips those that it has.
///
/// Each append is a transaction, so only readers of committed records see each record once. All calls are cancel safe.
pub struct OrderedSource {
    name: Arc<str>,
    writer: SourceWriter<KafkaSourcePort>,
    ottla: Ottla,
}

impl Ottla {
    /// Opens a source, and creates it if it is new. Its earlier writer is fenced.
    ///
    /// # Errors
    /// Without the right to write the transactional id `name`, or when that id has another use.
    pub async fn open_source(&self, name: &str) -> Result<OrderedSource> {
        let name: Arc<str> = name.into();
        let timeout = self.instance().timeout;
        let port = KafkaSourcePort::new(self.source_link(), Arc::clone(&name));
        let surroundings = WriterSurroundings { random: Random::system(), timeout };
        let opening = async {
            SourceWriter::open(port, surroundings).await.map_err(|error| of_source(&name, error))
        };
        let bounded = async { Retries::new(timeout).bound(opening).await };
        let writer = self.instance().run(bounded).await?;
        Ok(OrderedSource { name, writer, ottla: self.clone() })
    }

    /// A source as it is now; `None` if there is none. It fences nobody.
    ///
    /// # Errors
    /// Without the right to describe the transactional id `name`, or when that id has another use.
    pub async fn describe_source(&self, name: &str) -> Result<Option<SourceSummary>> {
        let owned = self.instance().run(self.source_link().read_owned(name, SOURCE_KEY)).await?;
        read_summary(name, &owned).map_err(|refusal| of_source(name, refusal.into()))
    }

    /// The position of a source; `None` before its first append. It fences nobody.
    ///
    /// # Errors
    /// As [`Self::describe_source`].
    pub async fn source_position(&self, name: &str) -> Result<Option<SourcePosition>> {
        Ok(self.describe_source(name).await?.and_then(|source| source.position))
    }

    /// Reads the position of a source, and returns it once the archive has it. The records up to there outlast the loss
    /// of all controllers' disks. Each call can cost a write to the bucket, so make at most one in a second.
    ///
    /// # Errors
    /// As [`Self::describe_source`], and when the archive is late.
    pub async fn archived_source_position(&self, name: &str) -> Result<Option<SourcePosition>> {
        let mut link = self.source_link();
        let archived = async {
            // Only a restore repeats this.
            loop {
                let owned = link.read_owned(name, SOURCE_KEY).await?;
                let source = read_summary(name, &owned);
                let source = source.map_err(|refusal| of_source(name, refusal.into()))?;
                let Some(position) = source.and_then(|source| source.position) else {
                    return Ok(None);
                };
                if link.await_owned_archive(name, owned.version).await? {
                    return Ok(Some(position));
                }
            }
        };
        let bounded = async { Retries::new(self.instance().timeout).bound(archived).await };
        self.instance().run(bounded).await
    }

    /// The sources that this client may describe, by name.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub async fn sources(&self) -> Result<Vec<SourceSummary>> {
        let mut link = self.source_link();
        let listing = async {
            let mut sources = Vec::new();
            for owner in link.list_owners(SOURCE_KIND, SOURCE_KEY).await? {
                let mut source = listed_summary(&owner.id, owner.value.as_deref());
                if source.is_none() {
                    let owned = link.read_owned(&owner.id, SOURCE_KEY).await?;
                    // One unreadable source does not hide the others.
                    source = read_summary(&owner.id, &owned).unwrap_or_default();
                }
                sources.extend(source);
            }
            Ok(sources)
        };
        self.instance().run(listing).await
    }

    /// Forgets a source and its position, and fences its writer. Its records stay.
    ///
    /// # Errors
    /// When there is none, and without the right to write the transactional id `name`.
    pub async fn delete_source(&self, name: &str) -> Result<()> {
        let mut link = self.source_link();
        let deletion = async {
            match read_summary(name, &link.read_owned(name, SOURCE_KEY).await?) {
                Err(refusal @ SourceRefusal::OtherKind(_)) => Err(of_source(name, refusal.into())),
                _ => link.delete_owned(name).await,
            }
        };
        self.instance().run(deletion).await
    }

    fn source_link(&self) -> Link {
        Link::new(self.instance(), LinkTarget::Any)
    }
}

impl OrderedSource {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The epoch of this writer. Each opening has a higher one.
    pub fn epoch(&self) -> u64 {
        self.writer.epoch()
    }

    /// Its position, as of the opening or the last append; `None` before the first.
    pub fn position(&self) -> Option<&SourcePosition> {
        self.writer.position()
    }

    /// The bytes that are stored with the position; empty at first.
    pub fn note(&self) -> &[u8] {
        self.writer.note()
    }

    /// Sets those bytes, such as the identity of a file. The next append stores them, even one without records.
    ///
    /// # Errors
    /// For more than 8 KiB.
    pub fn set_note(&mut self, note: impl Into<Bytes>) -> Result<()> {
        let note = note.into();
        if note.len() > NOTE_BYTES_MAX {
            let name = &self.name;
            return Err(Error::invalid(format!(
                "source {name}: a note has at most {NOTE_BYTES_MAX} bytes"
            )));
        }
        self.writer.set_note(note);
        Ok(())
    }

    /// Stores the records that the source lacks, all or none. They may have several topics, and a missing one is created
    /// unless the cluster's settings forbid that. Without records, it checks that this writer is not fenced.
    ///
    /// # Errors
    /// With [`Error::refused_record`], that record cannot be produced. After [`ErrorKind::Unavailable`], repeat the append.
    /// With [`Error::exceeds_quota`], send fewer records at once.
    /// After [`ErrorKind::Fenced`], stop. After [`ErrorKind::Conflict`], a restore has lost appends: open the source again.
    pub async fn append(&mut self, records: &[SourceRecord]) -> Result<AppendReceipt> {
        self.append_on(AppendCondition::Always, records).await
    }

    /// The same, but only if the source is at `expected`.
    ///
    /// # Errors
    /// Also [`ErrorKind::Conflict`] at another position, which [`Self::position`] then returns.
    pub async fn append_if(
        &mut self,
        expected: Option<&SourcePosition>,
        records: &[SourceRecord],
    ) -> Result<AppendReceipt> {
        self.append_on(AppendCondition::At(expected), records).await
    }

    /// Raises the position without records. A position that the source has changes nothing.
    ///
    /// # Errors
    /// As [`Self::append`].
    pub async fn advance(&mut self, position: impl Into<SourcePosition>) -> Result<AppendReceipt> {
        let position = position.into();
        self.run(OrderedAppend { advance_to: Some(&position), ..OrderedAppend::default() }).await
    }

    /// After [`Error::refused_record`]: that record and the further ones that the broker has named, each with its reason.
    #[doc(hidden)]
    pub fn take_refusals(&mut self) -> BTreeMap<usize, String> {
        std::mem::take(&mut self.writer.port().refusals)
    }

    /// Discards a note that no append has stored. For the outbox relay, whose note counts the rows of its append.
    #[doc(hidden)]
    pub fn keep_stored_note(&mut self) {
        self.writer.keep_stored_note();
    }

    async fn append_on(
        &mut self,
        condition: AppendCondition<'_>,
        records: &[SourceRecord],
    ) -> Result<AppendReceipt> {
        let records: Vec<_> = records.iter().map(SourceRecord::borrowed).collect();
        self.run(OrderedAppend { records: &records, advance_to: None, condition }).await
    }

    async fn run(&mut self, append: OrderedAppend<'_>) -> Result<AppendReceipt> {
        let Self { name, writer, ottla } = self;
        writer.port().refusals.clear();
        let appending = async {
            let outcome = writer.append(append).await;
            if let Err(SourceError { record: Some(index), cause }) = &outcome {
                writer.port().refusals.entry(*index).or_insert_with(|| match cause {
                    SourceCause::Cluster(error) | SourceCause::TimedOut(error) => error.to_string(),
                    SourceCause::Rule(refusal) => refusal.to_string(),
                });
            }
            outcome.map_err(|error| of_source(name, error))
        };
        let bounded = async { Retries::new(ottla.instance().timeout).bound(appending).await };
        ottla.instance().run(bounded).await.map_err(|error| match error.is_transient() {
            true => error.with_advice("the append may or may not be stored: repeat it"),
            false => error,
        })
    }
}

impl Error {
    /// After an append: whether a quota keeps so many records from fitting into one transaction. Nothing is committed.
    pub fn exceeds_quota(&self) -> bool {
        self.is(Kafka::ThrottlingQuotaExceeded)
    }
}

fn of_source(name: &str, failure: SourceError<Error>) -> Error {
    match (failure.cause, failure.record) {
        (SourceCause::Cluster(error), None) => error,
        (SourceCause::Cluster(error), Some(index)) => {
            let advice =
                format!("source {name} has committed nothing: change or remove record {index}");
            error.with_advice(&advice).with_refused_record(index)
        }
        // A refused producer is no fence of the source.
        (SourceCause::TimedOut(error), _) => Error::new(ErrorKind::Unavailable, error.to_string()),
        (SourceCause::Rule(refusal @ SourceRefusal::Throttled(_)), _) => {
            let code = Kafka::ThrottlingQuotaExceeded.code();
            let reason = text(&refusal.to_string());
            let checked = check(format_args!("source {name}"), code, Some(&reason));
            checked.expect_err("the code is that of an error").with_kind(kind_of_refusal(&refusal))
        }
        (SourceCause::Rule(refusal), None) => {
            Error::new(kind_of_refusal(&refusal), format!("source {name}: {refusal}"))
        }
        (SourceCause::Rule(refusal), Some(index)) => {
            let message = format!("source {name}, record {index}: {refusal}");
            Error::new(kind_of_refusal(&refusal), message).with_refused_record(index)
        }
    }
}

fn kind_of_refusal(refusal: &SourceRefusal) -> ErrorKind {
    match refusal {
        SourceRefusal::Fenced | SourceRefusal::Missing => ErrorKind::Fenced,
        SourceRefusal::MovedBack(_)
        | SourceRefusal::UnknownEpoch(_)
        | SourceRefusal::Unexpected(_) => ErrorKind::Conflict,
        SourceRefusal::Contended => ErrorKind::Unavailable,
        SourceRefusal::UnknownPartition(_) => ErrorKind::NotFound,
        SourceRefusal::OutOfOrder(_)
        | SourceRefusal::MixedPositions { .. }
        | SourceRefusal::Throttled(_)
        | SourceRefusal::NegativeTimestamp
        | SourceRefusal::TooLarge
        | SourceRefusal::OtherKind(_) => ErrorKind::Invalid,
        SourceRefusal::Undecided | SourceRefusal::Unreadable => ErrorKind::Other,
    }
}
